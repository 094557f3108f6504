import Accounts
import ClusterCore
import Encryption
import HengeCommands
import Reactor
import Settings

// Keeps the applications' records in the users file and the gateways file. See `ApplicationSeed.swift`.

extension ClusterDirectory {
    private var unixMilliseconds: UInt64 { SystemClock.read().unixMilliseconds }

    private func parsed() throws -> (users: Users, keys: GatewayKeys) {
        func parse<Content>(_ file: File, _ parser: (String) throws -> Content) throws -> Content {
            do {
                return try parser(try read(file.rawValue))
            } catch let error as UsersError {
                throw CommandError(.usage, "\(path)/\(file.rawValue), \(error)")
            }
        }
        return (try parse(.users, Users.init), try parse(.gateways, GatewayKeys.init))
    }

    /// Changes one record. An application that has none is older than all stamps.
    private mutating func changeRecord(of name: String, _ change: (inout ApplicationRecord) -> Void) throws {
        var list = try parsed().keys.seed
        var record = list[name] ?? ApplicationRecord(takingOver: name)
        change(&record)
        list.merge(record)
        try write(seed: list)
    }

    mutating func recordAddition(of name: String, _ secrets: ApplicationSecrets) throws {
        if let obstacle = try parsed().keys.seed.obstacle(toAdding: name) { throw CommandError(.usage, obstacle) }
        let access = ApplicationRecord.Access(users: [secrets.userLine], gatewayKeys: [secrets.gatewayLine])
        let (now, port) = (unixMilliseconds, try gatewayPort(of: name))
        try changeRecord(of: name) {
            $0.add(access, flushes: false, unixMilliseconds: now)
            $0.port = port
        }
    }

    mutating func recordRemoval(of name: String) throws {
        let now = unixMilliseconds
        try changeRecord(of: name) { $0.remove(unixMilliseconds: now) }
    }

    /// Gives each application whose lines the operator has edited a new revision.
    mutating func recordEditedLines() throws {
        let (users, keys) = try parsed()
        // Files without records get them with their first change, so that an upgrade alone changes no bundle.
        if keys.seed.isEmpty,
            let present = try? SetupBundle(reading: "\(path)/\(SetupBundle.fileName(application: nil))"),
            try present.files.allSatisfy({
                try ![.users, .gateways].contains($0.file) || $0.text == read($0.file.rawValue)
            })
        {
            return
        }
        var list = keys.seed
        for name in inventory.applications {
            func lines(_ entries: [some AccessEntry]) -> [String] {
                entries.filter { $0.application == name }.suffix(ApplicationRecord.Access.linesMax).map(\.line)
            }
            var record = list[name] ?? ApplicationRecord(takingOver: name)
            let access = ApplicationRecord.Access(users: lines(users.credentials), gatewayKeys: lines(keys.keys))
            record.set(access, unixMilliseconds: unixMilliseconds)
            if record.port == 0 { record.port = try gatewayPort(of: name) }
            list.merge(record)
        }
        try write(seed: list)
    }

    /// Takes the changes that the cluster has and the directory lacks.
    mutating func merge(_ cluster: ApplicationList) throws {
        try recordEditedLines()
        let (users, keys) = try parsed()
        let list = ApplicationList(keys.seed.records + cluster.records)
        try keep(list.entries(file: users.credentials, seed: users.seed, admits: \.exists), in: .users)
        try keep(list.entries(file: keys.keys, seed: keys.seed, admits: \.exists), in: .gateways)
        try write(seed: list)
        for record in list.records {
            let (name, known) = (record.name, keys.seed[record.name]?.added ?? ApplicationRecord.takeoverStamp)
            let isListed = inventory.applications.contains(name)
            guard record.exists else {
                if isListed { try remove(application: name) }
                continue
            }
            guard !isListed || known != record.added, record.port > 0,
                let key = GatewayKey.entries(of: record).last.flatMap({ ClusterKey(material: $0.material) })
            else { continue }
            inventory.adopt(application: name)
            // The bundles from here must replace that of `henge app add`, whose revision is its time in seconds.
            inventory.revision = max(inventory.revision, Int(unixMilliseconds / 1000))
            changed["apps/\(name)/password"] = ""
            changed[Self.name(.gatewayKey, of: name)] = ClusterKeyText.text(of: key) + "\n"
            changed[Self.name(.gatewaySettings, of: name)] =
                Inventory.gatewaySettings(
                    of: name,
                    port: Int(record.port),
                    cluster: inventory.name,
                    seeds: inventory.seeds
                )
        }
    }

    /// 0 if its gateways have no TCP port.
    private func gatewayPort(of application: String) throws -> UInt16 {
        let name = Self.name(.gatewaySettings, of: application)
        let settings = try SettingsFile(name: "\(path)/\(name)", text: read(name)).resolved(isGateway: true)
        return settings.clientAddresses.first?.place.port ?? 0
    }

    /// Makes these the file's entries. Its comments stay.
    private mutating func keep<Entry: AccessEntry>(_ entries: [Entry], in file: File) throws {
        let present = try lines(of: file).map { (text: String($0), entry: Entry(line: String($0))) }
        let (wanted, known) = (Set(entries), Set(present.compactMap(\.entry)))
        guard wanted != known else { return }
        let kept = present.filter { $0.entry.map(wanted.contains) ?? true }.map(\.text)
        changed[file.rawValue] = (kept + entries.filter { !known.contains($0) }.map(\.line)).map { $0 + "\n" }.joined()
    }

    /// Replaces the records, which follow each file's first comments.
    private mutating func write(seed: ApplicationList) throws {
        // The users file may be readable by all.
        let withoutKeys = ApplicationList(seed.records.map(\.withoutGatewayKeys))
        for (file, records) in [(File.users, withoutKeys.seedLines), (.gateways, seed.seedLines)] {
            var lines = try lines(of: file).map(String.init)
            guard lines.filter({ $0.hasPrefix(ApplicationList.seedMark) }) != records else { continue }
            lines.removeAll { $0.hasPrefix(ApplicationList.seedMark) }
            lines.insert(contentsOf: records, at: lines.prefix { $0.hasPrefix("#") }.count)
            changed[file.rawValue] = lines.map { $0 + "\n" }.joined()
        }
    }
}
