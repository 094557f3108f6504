import Accounts
import ClusterCore
import Encryption
import HengeCommands
import Reactor
import Settings

// The directory's copy of the cluster's list, which only a new cluster uses, and the files of its applications.

extension ClusterDirectory {
    private static let standInComment = """
        # This directory was rebuilt, so this file began with the defaults. Installed gateways keep their settings until
        # you edit it. Include your earlier changes in the first edit.

        """

    /// Nil in a directory of release 0.7, until `henge app export`.
    func list() throws -> ApplicationList? {
        has(File.access.rawValue) ? try ApplicationList(file: read(File.access.rawValue), name: "\(path)/access") : nil
    }

    /// The applications in a directory of release 0.7.
    private func formerList() throws -> ApplicationList {
        var access = LocalAccess()
        access.files[.gatewayKey] = try LocalAccess.File(read(File.gateways.rawValue), .gatewayKey, isFormer: true)
        return access.offer(beside: ApplicationList()).list
    }

    /// Gives a new cluster its admin token and its applications.
    mutating func createList(applications: [String]) throws {
        let (token, now) = (Tokens.text(of: .random(Tokens.bytes)), SystemClock.read().unixMilliseconds)
        let admin = CredentialRecord(.token, line: "\(TokenHolder(name: "admin", role: .admin, token: token))")
        var list = ApplicationList(credentials: [admin])
        changed[Self.tokenName] = token + "\n"
        var passwords: [String: String] = [:]
        for name in applications where list[name] == nil {
            if let obstacle = list.obstacle(toAdding: name) { throw CommandError(.usage, obstacle) }
            var (record, secrets) = (ApplicationRecord(takingOver: name), try ApplicationSecrets(for: name))
            record.add(
                .init(users: [secrets.userLine], gatewayKeys: [secrets.gatewayLine]),
                flushes: false,
                unixMilliseconds: list.stamp(now)
            )
            record.port = try inventory.takePort()
            list.merge(record)
            passwords[Self.passwordName(of: name)] = secrets.password + "\n"
        }
        try adopt(list)
        changed.merge(passwords) { $1 }
    }

    /// Replaces the list, and makes the applications' files agree with it.
    mutating func adopt(_ list: ApplicationList) throws {
        // An export also repairs a damaged list.
        let before = try? self.list() ?? formerList()
        changed[File.access.rawValue] = list.fileText
        removedFiles += File.former.map(\.rawValue)
        for name in inventory.applications where list[name]?.exists != true {
            inventory.applications.removeAll { $0 == name }
            removedFiles += [SetupBundle.fileName(application: name), "apps/\(name)"]
        }
        let admitted = list.admitted
        for record in list.existing.sorted(by: { $0.added < $1.added }) {
            let (name, own) = (record.name, admitted.filter { $0.name == record.name })
            guard let key = own.gatewayKeys.last.flatMap({ ClusterKey(material: $0.material) }) else { continue }
            let isKnown = inventory.applications.contains(name)
            guard isKnown || record.port > 0 else { continue }
            if !isKnown { inventory.applications.append(name) }
            // An application that was removed and added again may have another port.
            if !isKnown || (before?[name]?.added ?? record.added) != record.added, record.port > 0 {
                changed[Self.name(.access, of: name)] = ApplicationList().fileText
                var settings = Inventory.gatewaySettings(
                    of: name,
                    port: Int(record.port),
                    cluster: inventory.name,
                    seeds: inventory.seeds
                )
                if !isKnown, inventory.standInSettings != nil {
                    settings = Self.standInComment + settings
                    inventory.standInSettings?[name] = Array(settings.utf8).sha256
                }
                changed[Self.name(.gatewaySettings, of: name)] = settings
            }
            if isKnown,
                let password = try? read(Self.passwordName(of: name)).split(whereSeparator: \.isWhitespace).first,
                !own.users.credentials.contains(where: { $0.password?.matches(Array(password.utf8)) == true })
            {
                removedFiles.append(Self.passwordName(of: name))
            }
            changed[Self.name(.gatewayKey, of: name)] = ClusterKeyText.text(of: key) + "\n"
        }
    }

    static func passwordName(of application: String) -> String { "apps/\(application)/password" }

    /// Throws if the operator has changed or created a file by which release 0.7 changed the access.
    func requireNoAccessEdits() throws {
        let present = try? SetupBundle(reading: "\(path)/\(SetupBundle.fileName(application: nil))")
        let hasList = try list() != nil
        for file in File.former where has(file.rawValue) {
            guard try hasList || present?[file].map({ try $0 != read(file.rawValue) }) == true else {
                continue
            }
            throw CommandError(
                .refused,
                """
                \(path)/\(file.rawValue) was edited, but no bundle changes the access of a cluster: use 'henge app', 'henge \
                user', 'henge token' or 'henge gateway-key' at a node; then 'henge app export' brings this directory up to date
                """
            )
        }
    }

    /// The users file of a gateway of release 0.7, which counts until the cluster's list has begun.
    func formerUsers(of application: String) throws -> String {
        let lines = try has(File.users.rawValue) ? read(File.users.rawValue).split(whereSeparator: \.isNewline) : []
        let own = lines.filter { line in
            let fields = AccessLine.fields(line)
            return fields.dropFirst().first == application[...] && fields.first != Users.defaultName[...]
        }
        return "# The users of \(application), from the file 'users' in the directory of 'henge init'.\n"
            + own.map { $0 + "\n" }.joined()
    }
}
