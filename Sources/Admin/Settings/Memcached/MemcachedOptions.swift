import ClusterCore

/// memcached's options from a command line or from Debian's memcached.conf, translated to settings.
package struct MemcachedOptions: Sendable {
    private(set) var values: [FlagValue] = []
    /// `-p`, if it applies to the listeners of another layer.
    private(set) var port: UInt16?
    private(set) var warnings: [String] = []
    /// `-u`, if root is to become that user.
    private(set) var user: String?
    /// `-P`.
    var pidFile: String? { given["-P"]?.last }
    /// `-e`.
    var memoryFile: String? { given["-e"]?.last }
    /// `-o ext_path`.
    private(set) var extstore: ExtstorePath?
    /// Whether `--listen` was read as memcached's `-l`, so that `values` replace it.
    private(set) var hasListenFlag = false

    /// The options of `.special` treatment: all values, by short name or word.
    private var given: [String: [String]] = [:]
    private var ignored: [String] = []

    /// Separates memcached's options, with their values, from the other arguments of a command line.
    ///
    /// - Parameter reserved: options that the command has itself.
    package static func split(_ arguments: [String], reserved: Set<String>) -> (memcached: [String], others: [String]) {
        let reserved = reserved.union(SettingsTable.all.map(\.flag))
        var (memcached, others, rest): ([String], [String], ArraySlice<String>) = ([], [], arguments[...])
        while let argument = rest.first {
            let name = argument.hasPrefix("--") ? argument.prefix { $0 != "=" } : argument.prefix(2)
            var after = rest
            if !reserved.contains(String(name)), take(&after) != nil {
                memcached += rest[..<after.startIndex]
                rest = after
            } else {
                others.append(rest.removeFirst())
            }
        }
        return (memcached, others)
    }

    /// Whether these arguments of `split` have `-V`.
    package static func asksForVersion(_ arguments: [String]) -> Bool {
        var rest = arguments[...]
        while let options = take(&rest) {
            if options.contains(where: { $0.option.name == "-V" }) { return true }
        }
        return false
    }

    private typealias Use = (option: MemcachedOption, spelling: String, value: String?)

    /// Takes one argument as getopt does, and the next one if it is a value. Nil if it is not made of memcached's options.
    private static func take(_ arguments: inout ArraySlice<String>) -> [Use]? {
        guard let argument = arguments.popFirst(), argument.count > 1, argument.hasPrefix("-") else { return nil }
        if argument.hasPrefix("--") {
            let name = String(argument.prefix { $0 != "=" && !$0.isWhitespace })
            guard let option = MemcachedOption.options.first(where: { $0.longName == name }) else { return nil }
            if name == argument { return [(option, name, option.hasValue ? arguments.popFirst() : nil)] }
            return option.hasValue ? [(option, name, String(argument.dropFirst(name.count + 1)))] : nil
        }
        var (uses, letters): ([Use], Substring) = ([], argument.dropFirst())
        while let letter = letters.popFirst() {
            guard let option = MemcachedOption.options.first(where: { $0.name == "-\(letter)" }) else { return nil }
            if option.hasValue {
                let joined = letters.first == "=" && letters.count > 1 ? letters.dropFirst() : letters
                return uses + [(option, option.name, joined.isEmpty ? arguments.popFirst() : String(joined))]
            }
            uses.append((option, option.name, nil))
        }
        return uses
    }

    /// Reads the options of a command line.
    ///
    /// - Parameter listen: the value of `--listen`. It means `-l` if it has that syntax, or if another option needs it.
    package init(arguments: [String], listen: String?, host: HostFacts) throws(SettingsError) {
        try read(arguments)
        if let listen, given["-l"] == nil {
            let hasPrefix = try MemcachedListener.list([listen]).contains(where: \.hasPrefix)
            hasListenFlag = hasPrefix || listen.contains(";") || ["-p", "-s", "-Z"].contains { given[$0] != nil }
            if hasListenFlag { given["-l"] = [listen] }
        }
        if given["-d"] != nil {
            throw SettingsError("-d is not supported: Henge runs in the foreground; start it with systemd")
        }
        try translate(host)
    }

    /// Reads a memcached.conf. As in Debian's wrapper, its `-d` does nothing.
    package init(file name: String, text: String, host: HostFacts) throws(SettingsError) {
        for (index, words) in TextFile.words(of: text).enumerated() {
            if words.first == "logfile" {
                ignored.append("logfile")
                continue
            }
            do {
                try read(words.map(String.init))
            } catch {
                throw error.at("\(name):\(index + 1)")
            }
        }
        do {
            try translate(host)
        } catch {
            throw error.at(name)
        }
        for index in values.indices { values[index].flag += " in \(name)" }
        warnings = warnings.map { "\(name): \($0)" }
    }

    private mutating func read(_ arguments: [String]) throws(SettingsError) {
        var rest = arguments[...]
        while let argument = rest.first {
            guard let uses = Self.take(&rest) else {
                throw SettingsError("'\(argument)' is not an option of memcached")
            }
            for (option, spelling, value) in uses {
                guard value != nil || !option.hasValue else { throw SettingsError("\(spelling) needs a value") }
                guard option.name == "-o" else {
                    try note(option.name, spelling, value?.unwrapped ?? "", option.treatment)
                    continue
                }
                for part in (value?.unwrapped ?? "").split(separator: ",").map(\.unwrapped) {
                    let word = String(part.prefix { $0 != "=" })
                    guard let treatment = MemcachedOption.treatment(ofWord: word) else {
                        throw SettingsError("'\(word)' is not a word of memcached's -o")
                    }
                    try note(word, "-o \(word)", String(part.dropFirst(word.count + 1)), treatment)
                }
            }
        }
    }

    private mutating func note(
        _ name: String,
        _ spelling: String,
        _ value: String,
        _ treatment: MemcachedOption.Treatment
    ) throws(SettingsError) {
        if name == "-c" || name == "-f", Double(value) == nil, value.contains(where: { $0 == "." || $0 == "/" }) {
            throw SettingsError("\(spelling) takes a number, as in memcached: pass '\(value)' with --config")
        }
        switch treatment {
        case .setting(let key): set(key, spelling, value)
        case .special: given[name, default: []].append(value)
        case .ignored: ignore(spelling)
        case .refused(let reason): throw SettingsError("\(spelling) is not supported: \(reason)")
        }
    }

    private mutating func ignore(_ spelling: String) {
        if !ignored.contains(spelling) { ignored.append(spelling) }
    }

    /// As in memcached, the last value counts.
    private mutating func set(_ key: String, _ flag: String, _ text: String) {
        values.removeAll { $0.key == key }
        values.append(FlagValue(key: key, flag: flag, text: text))
    }

    private mutating func translate(_ host: HostFacts) throws(SettingsError) {
        if let size = given["-m"]?.last { set("store.memory", "-m", Double(size) == nil ? size : size + "MiB") }
        if let count = given["-v"]?.count { set("log.level", "-v", count == 1 ? "debug" : "trace") }
        if given["-F"] != nil { set("client.disable-flush-all", "-F", "true") }
        if given["-W"] != nil { set("client.disable-watch", "-W", "true") }
        if given["-X"] != nil { set("client.listings", "-X", "none") }
        if memoryFile != nil { set("store.save-on-stop", "-e", "true") }
        if let port = given["-U"]?.last, port != "0" {
            throw SettingsError("-U \(port) is not supported: Henge serves clients over TCP only; use -U 0")
        }
        if let name = given["-u"]?.last {
            if host.isRoot { user = name }
            if !host.isRoot || name == "root" { ignore("-u") }
        }
        let secured = try translateListeners(hasIPv6: host.hasIPv6)
        try translateTLS()
        try translateClientCertificates(at: secured)
        try translateExtstore()
        if !ignored.isEmpty {
            warnings.append("these options of memcached are ignored: \(ignored.joined(separator: ", "))")
        }
    }

    /// Returns the listeners that use TLS.
    private mutating func translateListeners(hasIPv6: Bool) throws(SettingsError) -> [MemcachedListener] {
        if let text = given["-p"]?.last {
            guard let number = UInt16(text) else { throw SettingsError("-p: '\(text)' is not a port from 0 to 65535") }
            port = number
        }
        if let path = given["-s"]?.last {
            set("client.unix-socket", "-s", path)
            set("client.listen", "-s", "none")
            port = nil
            return []
        }
        let isSecured = given["-Z"] != nil
        guard given["-l"] != nil || isSecured || port == 0 else { return [] }
        var (plain, secured): ([String], [String]) = ([], [])
        var securedListeners: [MemcachedListener] = []
        for listener in try MemcachedListener.list(given["-l"] ?? (port == 0 ? [] : ["*"])) {
            if let security = listener.security, security != .plain, !isSecured {
                throw SettingsError("-l \(security.rawValue): needs -Z")
            }
            for prefix in listener.ignored { ignore("-l \(prefix)") }
            let text = listener.address
            let tenant = try? TenantListener(text, isSecured: false, defaultPort: port ?? 11211)
            let place = text == "none" || text.contains("=") ? nil : HostAndPort(text, defaultPort: port ?? 11211)
            if place?.port == 0 { continue }
            // An invalid address stays as it is, for the error message.
            let full = Int(text) == nil || text == "0" ? place?.description ?? text : text
            var all = [tenant?.description ?? full]
            if let place, place.host == "*", hasIPv6 { all.append("[::]:\(place.port)") }
            if isSecured, listener.security != .plain {
                secured += all
                securedListeners.append(listener)
            } else {
                plain += all
            }
        }
        set(
            "client.listen",
            hasListenFlag ? "--listen" : given["-l"] != nil ? "-l" : isSecured ? "-Z" : "-p",
            (["none"] + plain).joined(separator: ",")
        )
        if isSecured { set("client.listen-tls", "-Z", secured.joined(separator: ",")) }
        port = nil
        return securedListeners
    }

    /// In Henge, either all TLS listeners require a client certificate, or none does.
    private mutating func translateClientCertificates(at listeners: [MemcachedListener]) throws(SettingsError) {
        let mode = given["ssl_verify_mode"]?.last ?? "0"
        guard ["0", "1", "2", "3"].contains(mode) else {
            throw SettingsError("-o ssl_verify_mode=\(mode) is not a mode: use 0, or 2 to require a client certificate")
        }
        // 1 admits clients without a certificate, so it protects no more than 0. 3 differs from 2 only in a renegotiation.
        if mode == "1" { ignore("-o ssl_verify_mode=1") }
        let isDefault = mode == "2" || mode == "3"
        let requirements = listeners.map { $0.security == nil ? isDefault : $0.security == .mutual }
        guard Set(requirements).count <= 1 else {
            throw SettingsError(
                """
                -l: a client certificate cannot be required at only some TLS listeners: use mtls: for all of them, or \
                --users-file with --tls-client-ca to accept a password in place of a certificate
                """
            )
        }
        switch (requirements.first ?? isDefault, given["ssl_ca_cert"]?.last) {
        case (false, let authority): if authority != nil { ignore("-o ssl_ca_cert") }
        case (true, let authority?): set("client.tls-client-ca", "-o ssl_ca_cert", authority)
        case (true, nil):
            throw SettingsError("\(isDefault ? "-o ssl_verify_mode=\(mode)" : "-l mtls:") needs -o ssl_ca_cert")
        }
    }

    private mutating func translateExtstore() throws(SettingsError) {
        guard let paths = given["ext_path"] else { return }
        guard Set(paths).count == 1 else {
            throw SettingsError(
                "-o ext_path: the disk tier has one file: name one, and join several disks with RAID 0 or LVM"
            )
        }
        let path = try ExtstorePath(paths[0])
        if let bucket = path.bucket, bucket != "default" { ignore("the bucket of -o ext_path") }
        set("disk.path", "-o ext_path", path.directory)
        set("disk.size", "-o ext_path", path.size)
        extstore = path
    }

    private mutating func translateTLS() throws(SettingsError) {
        if let chain = values.first(where: { $0.key == "client.tls-certificate" }),
            !values.contains(where: { $0.key == "client.tls-key" })
        {
            set("client.tls-key", chain.flag, chain.text)
        }
        if let version = given["ssl_min_version"]?.last {
            set(
                "client.tls-minimum",
                "-o ssl_min_version",
                ["0": "1.0", "1": "1.1", "2": "1.2", "3": "1.3"][version] ?? version
            )
        }
        if let format = given["ssl_keyformat"]?.last, !["1", "pem"].contains(format.lowercased()) {
            throw SettingsError("-o ssl_keyformat=\(format) is not supported: convert the key to PEM")
        }
    }
}
