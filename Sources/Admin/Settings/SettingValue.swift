import Accounts
package import ClusterCore

/// A value as a layer gave it: text from a flag or the environment, a typed value from the file.
package enum SettingValue: Hashable, Sendable {
    /// From a flag or the environment: any kind.
    case text(String)
    case string(String)
    case integer(Int)
    case number(Double)
    case boolean(Bool)
    case list([String])
    /// A type that no setting has, by its name.
    case other(String)

    private func mismatch(_ wanted: String) -> SettingsError {
        switch self {
        case .text(let text): SettingsError("'\(text)' is not \(wanted)")
        case .string(let text): SettingsError("\"\(text)\" is not \(wanted)")
        case .integer(let value): SettingsError("\(value) is not \(wanted)")
        case .number(let value): SettingsError("\(value) is not \(wanted)")
        case .boolean(let value): SettingsError("\(value) is not \(wanted)")
        case .list: SettingsError("a list is not \(wanted)")
        case .other(let type): SettingsError("a \(type) is not \(wanted)")
        }
    }

    /// The value as text, for the kinds whose values have no spaces or quotes at their ends.
    private var words: String? {
        switch self {
        case .text(let text), .string(let text): text.unwrapped
        case .integer(let value): String(value)
        case .number(let value): String(value)
        case .boolean(let value): String(value)
        case .list, .other: nil
        }
    }

    /// A character that is valid in a key of the text protocol.
    func asCharacter() throws(SettingsError) -> UInt8 {
        let bytes = Array(try asString().utf8)
        guard bytes.count == 1, (0x21...0x7e).contains(bytes[0]) else {
            throw mismatch("one printable, non-space ASCII character")
        }
        return bytes[0]
    }

    /// Any text, unchanged.
    func asString() throws(SettingsError) -> String {
        switch self {
        case .text(let text), .string(let text): return text
        default: throw mismatch("a string")
        }
    }

    /// Permissions of a file, in octal.
    func asMode() throws(SettingsError) -> Int {
        // TOML's 0o770 arrives as 504, like the digits 504. No octal literal of a mode reaches 600.
        if case .integer(let value) = self, value < 600 {
            throw SettingsError("a file mode as a number is ambiguous: write it in quotes, such as \"0770\"")
        }
        guard let words, let mode = Int(words, radix: 8), (0...0o777).contains(mode) else {
            throw mismatch("an octal file mode such as 0700 or 0770")
        }
        return mode
    }

    /// True or false.
    func asBoolean() throws(SettingsError) -> Bool {
        switch words?.lowercased() {
        case "true", "yes", "on", "1": return true
        case "false", "no", "off", "0": return false
        default: throw mismatch("true or false")
        }
    }

    /// The word that leaves a setting to the process.
    static let auto = "auto"

    /// Nil for `auto`.
    func asBooleanOrAuto() throws(SettingsError) -> Bool? {
        if words?.lowercased() == Self.auto { return nil }
        guard let value = try? asBoolean() else { throw mismatch("auto, true or false") }
        return value
    }

    /// Nil for `auto`.
    func asChoiceOrAuto<Choice: RawRepresentable<String> & CaseIterable>(
        _ type: Choice.Type
    ) throws(SettingsError) -> Choice? {
        if words?.lowercased() == Self.auto { return nil }
        guard let choice = try? asChoice(type) else {
            throw mismatch("one of \(([Self.auto] + Choice.allCases.map(\.rawValue)).joined(separator: ", "))")
        }
        return choice
    }

    /// A whole number within `range`.
    func asInteger(in range: ClosedRange<Int>) throws(SettingsError) -> Int {
        guard let value = words.flatMap({ Int($0) }), range.contains(value) else {
            throw mismatch("a whole number from \(range.lowerBound) to \(range.upperBound)")
        }
        return value
    }

    /// A decimal number, in thousandths, within `range` of thousandths.
    func asThousandths(in range: ClosedRange<Int>) throws(SettingsError) -> Int {
        let value = words.flatMap { Double($0) }
        let wanted =
            "a number from \(Units.decimal(thousandths: range.lowerBound)) to "
            + "\(Units.decimal(thousandths: range.upperBound)) with at most three decimals"
        guard let value, value.isFinite, abs(value) < 1e12 else { throw mismatch(wanted) }
        let thousandths = (value * 1000).rounded()
        guard abs(thousandths - value * 1000) < 1e-6, range.contains(Int(thousandths)) else { throw mismatch(wanted) }
        return Int(thousandths)
    }

    /// A size with a unit, or a plain number of bytes; with `whole` also a share of that, such as 75%.
    func asBytes(in range: ClosedRange<Int>, of whole: Int? = nil) throws(SettingsError) -> Int {
        let value: Int?
        if let whole, let words, words.hasSuffix("%") {
            guard let share = Units.percentThousandths(words), (1000...100_000).contains(share) else {
                throw mismatch("a percentage from 1% to 100%")
            }
            value = Int(Int128(whole / 100) * Int128(share) / 1000)
        } else {
            value = words.flatMap(Units.bytes)
        }
        guard let value else { throw mismatch("a size such as 512K, 64M, 1GiB or a number of bytes") }
        guard range.contains(value) else {
            throw mismatch(
                "a size from \(Units.text(bytes: range.lowerBound)) to \(Units.text(bytes: range.upperBound))"
            )
        }
        return value
    }

    /// The same, or 0.
    func asBytes(zeroOrIn range: ClosedRange<Int>) throws(SettingsError) -> Int {
        words.flatMap(Units.bytes) == 0 ? 0 : try asBytes(in: range)
    }

    /// A time with a unit, or a plain number of seconds.
    func asSeconds(in range: ClosedRange<Int>) throws(SettingsError) -> Int {
        guard let value = words.flatMap(Units.seconds), range.contains(value) else {
            throw mismatch("a duration such as 30s, 5m or 1h, from \(range.lowerBound) to \(range.upperBound) seconds")
        }
        return value
    }

    /// A time with a unit; a plain number other than 0 could be seconds or milliseconds.
    func asMilliseconds(in range: ClosedRange<UInt64>) throws(SettingsError) -> UInt64 {
        guard let value = words == "0" ? 0 : words.flatMap(Units.milliseconds), range.contains(value) else {
            let (least, most) = (Units.text(milliseconds: range.lowerBound), Units.text(milliseconds: range.upperBound))
            throw mismatch("a duration such as 1500ms or 2s, from \(least) to \(most)")
        }
        return value
    }

    /// An address or a name, with a port, which must be given where there is no default.
    ///
    /// - Parameter isListener: a missing host, `*` and `0` stand for all addresses.
    func asPlace(defaultPort: UInt16?, isListener: Bool = true) throws(SettingsError) -> HostAndPort {
        let wanted = defaultPort == nil ? "HOST:PORT or [IPv6]:PORT" : "HOST, HOST:PORT, [IPv6] or [IPv6]:PORT"
        guard var text = words else { throw mismatch(wanted) }
        if text != "0", UInt16(text) != nil {
            throw SettingsError(
                "'\(text)' is a number, not an address: write \(isListener ? "0.0.0.0" : "HOST"):\(text)"
            )
        }
        if isListener, text.hasPrefix(":"), !text.hasPrefix("::") { text = "*" + text }
        guard var place = HostAndPort(text, defaultPort: defaultPort) else { throw mismatch(wanted) }
        if isListener, place.host == "*" || place.host == "0" { place.host = "0.0.0.0" }
        guard place.hasValidHost else {
            let isNumeric = place.host.first?.isNumber == true
            throw mismatch(
                wanted + (isNumeric ? "; an IPv4 address has four decimal numbers without leading zeros" : "")
            )
        }
        return place
    }

    /// The elements of a list. Commas and whitespace separate them, also within the strings of a TOML array.
    func asList() throws(SettingsError) -> [String] {
        let texts: [String]
        switch self {
        case .text(let text), .string(let text): texts = [text]
        case .list(let elements): texts = elements
        default: throw mismatch("a list of strings")
        }
        func parts(_ text: String) -> [String] { text.split { $0 == "," || $0.isWhitespace }.map(\.unwrapped) }
        // Quotes may be around the whole list, or around each element.
        return texts.flatMap { parts($0.unwrapped.contains { $0 == "\"" || $0 == "'" } ? $0 : $0.unwrapped) }
    }

    /// Key prefixes, sorted and distinct. Commas separate them, also within the strings of a TOML array.
    func asPrefixes() throws(SettingsError) -> [String] {
        let texts: [String]
        switch self {
        case .text(let text), .string(let text): texts = text.unwrapped.isEmpty ? [] : [text]
        case .list(let elements): texts = elements
        default: throw mismatch("a list of key prefixes such as \"user:,page:\", or \"*\" for all keys")
        }
        // Quotes may be around the whole list, or around each element.
        let parts = texts.map { $0.unwrapped.contains { $0 == "\"" || $0 == "'" } ? $0 : $0.unwrapped }
            .flatMap { $0.unicodeScalars.split(separator: ",", omittingEmptySubsequences: false) }
        let prefixes = CacheAsideSettings.sorted(parts.map { String($0).unwrapped })
        for prefix in prefixes { try Self.check(prefix: prefix) }
        guard prefixes.count <= CacheAsideSettings.prefixesMax else {
            throw SettingsError(
                """
                too many prefixes: \(prefixes.count), but the limit is \(CacheAsideSettings.prefixesMax); use shorter \
                ones that cover several
                """
            )
        }
        // Their counters would be confused.
        guard Set(prefixes).count == prefixes.count else {
            throw SettingsError(
                "two prefixes differ only in their Unicode normalization: keep the one that clients send"
            )
        }
        return prefixes
    }

    func asSessionPrefixes() throws(SettingsError) -> SessionPrefixes {
        let prefixes = try asPrefixes()
        guard !prefixes.contains(CacheAsideSettings.allKeys) else {
            throw SettingsError(
                "'*' is not a prefix of sessions: name their keys, or set cluster.after-outage to keep to spare all items"
            )
        }
        try PrefixAdvice.check(prefixes)
        return SessionPrefixes(prefixes)
    }

    private static func check(prefix: String) throws(SettingsError) {
        guard !prefix.isEmpty else {
            throw SettingsError("a prefix is empty: remove it or the extra comma, or write '*' for all keys")
        }
        guard prefix.utf8.count <= CacheAsideSettings.prefixBytesMax else {
            throw SettingsError(
                """
                a prefix has \(prefix.utf8.count) bytes, but a key has at most \(CacheAsideSettings.prefixBytesMax): \
                shorten it
                """
            )
        }
        // Flags and variables arrive with this character in place of invalid bytes.
        guard !prefix.unicodeScalars.contains("\u{fffd}") else {
            throw SettingsError("the prefix '\(prefix)' is not valid UTF-8: shorten it to the part that is")
        }
        let unprintable = prefix.unicodeScalars.first {
            $0.properties.isWhitespace || $0.properties.generalCategory == .control
        }
        if let unprintable {
            throw SettingsError(
                """
                a prefix contains a space or control character (code \(unprintable.value)): \
                remove it, and separate prefixes with commas
                """
            )
        }
        guard prefix != CacheAsideSettings.allKeys, prefix.unicodeScalars.contains("*") else { return }
        let start = String(prefix.unicodeScalars.prefix { $0 != "*" })
        let remedy = start.isEmpty ? "'*' alone for all keys" : "'\(start)' for all keys that begin with it"
        throw SettingsError("'\(prefix)' is a pattern, not a prefix: write \(remedy)")
    }

    /// Addresses of other nodes.
    func asPlaces(defaultPort: UInt16, atMost limit: Int) throws(SettingsError) -> [HostAndPort] {
        try Self.places(try asList(), defaultPort: defaultPort, atMost: limit, areListeners: false)
    }

    /// Places to listen for clients, without and with a tenant. `none` removes those before it.
    func asListeners(
        isSecured: Bool,
        defaultPort: UInt16
    ) throws(SettingsError) -> (plain: [HostAndPort], tenants: [TenantListener]) {
        var (plain, tenants): ([String], [TenantListener]) = ([], [])
        for part in try listenerParts().reversed().prefix(while: { $0.lowercased() != "none" }).reversed() {
            if let listener = try TenantListener(part, isSecured: isSecured, defaultPort: defaultPort) {
                if !tenants.contains(listener) { tenants.append(listener) }
            } else {
                plain.append(part)
            }
            guard tenants.count <= TenantListener.countMax else {
                throw SettingsError("too many listeners of tenants: the limit is \(TenantListener.countMax)")
            }
        }
        let limit = NodeSettings.listenersMax
        return (try Self.places(plain, defaultPort: defaultPort, atMost: limit, areListeners: true), tenants)
    }

    /// As `asList`, but in an array, an element such as `shop=/my files/shop.sock` is one socket.
    private func listenerParts() throws(SettingsError) -> [String] {
        guard case .list(let elements) = self else { return try asList() }
        var all: [String] = []
        for element in elements {
            let parts = try SettingValue.text(element).asList()
            let isSocket = element.hasSuffix(".sock") && parts.first?.contains("=/") == true
            all += isSocket && parts.last?.contains("=") == false ? [element] : parts
        }
        return all
    }

    private static func places(
        _ parts: [String],
        defaultPort: UInt16,
        atMost limit: Int,
        areListeners: Bool
    ) throws(SettingsError) -> [HostAndPort] {
        var places: [HostAndPort] = []
        for part in parts {
            let place = try SettingValue.text(part).asPlace(defaultPort: defaultPort, isListener: areListeners)
            guard !places.contains(place) else { continue }
            guard places.count < limit else {
                throw SettingsError("too many addresses: \(parts.count), but the limit is \(limit)")
            }
            places.append(place)
        }
        return places
    }

    /// One of a few words, in any case.
    ///
    /// - Parameter aliases: other words for some of them, in lower case.
    func asChoice<Choice: RawRepresentable & CaseIterable>(
        _ type: Choice.Type,
        aliases: [String: Choice] = [:]
    ) throws(SettingsError) -> Choice where Choice.RawValue == String {
        guard let word = words?.lowercased(), let choice = Choice(rawValue: word) ?? aliases[word] else {
            throw mismatch("one of \(Choice.allCases.map(\.rawValue).joined(separator: ", "))")
        }
        return choice
    }
}

extension HostAndPort {
    /// Whether the host is an IP address or has the form of a host name. That does not end with a number, because the
    /// resolver would take `127.1`, `127.0.0.010` or `0x7f000001` for an address.
    package var hasValidHost: Bool {
        if IPAddress(host) != nil { return true }
        let labels = (host.hasSuffix(".") ? host.dropLast() : host[...]).split(
            separator: ".",
            omittingEmptySubsequences: false
        )
        let last = labels.last?.lowercased() ?? ""
        let isNumber = last.hasPrefix("0x") ? last.dropFirst(2).allSatisfy(\.isHexDigit) : last.allSatisfy(\.isNumber)
        return !isNumber
            && labels.allSatisfy { label in
                !label.isEmpty && label.first != "-"
                    && label.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-" || $0 == "_") }
            }
    }
}

extension SettingValue {
    /// Elements such as `tenant:blog=10%`, `prefix:page:=12.5%` and `sessions=10%`.
    func asReservations() throws(SettingsError) -> Reservations {
        var list: [Reservation] = []
        for element in try asList() { list.append(try Self.reservation(element)) }
        do throws(Reservations.Problem) {
            return try Reservations(list)
        } catch {
            throw SettingsError(Self.text(of: error))
        }
    }

    private static func reservation(_ element: String) throws(SettingsError) -> Reservation {
        // A prefix may contain an equals sign.
        guard let equals = element.lastIndex(of: "="), let keys = Reservation.Keys(name: String(element[..<equals]))
        else {
            throw SettingsError(
                "'\(element)' is not a reservation: write tenant:NAME=10%, prefix:PREFIX=10% or sessions=10%, without spaces"
            )
        }
        guard let share = Units.percentThousandths(String(element[equals...].dropFirst())), share.isMultiple(of: 100),
            share <= 100_000
        else {
            throw SettingsError(
                "'\(element)' has no valid share: write a percentage of the memory with at most one decimal, such as 10%"
            )
        }
        switch keys {
        case .tenant(let name) where !Users.isName(name):
            throw SettingsError("'\(element)' does not name a tenant: use \(Users.nameRule)")
        case .prefix(let prefix) where prefix.isEmpty || prefix == CacheAsideSettings.allKeys:
            throw SettingsError("'\(element)' has no prefix: name one; all other keys share what is not reserved")
        case .prefix(let prefix): try check(prefix: prefix)
        case .tenant, .sessions, .tenantSessions: break
        }
        return Reservation(keys, permille: share / 100)
    }

    private static func text(of problem: Reservations.Problem) -> String {
        let least = Reservation.percent(Reservation.permilleMin)
        return switch problem {
        case .tooMany: "too many reservations: the limit is \(Reservations.countMax); use prefixes that cover several"
        case .tooSmall(let reservation): "'\(reservation.text)' is too small: reserve at least \(least)"
        case .badLength(let reservation):
            "'\(reservation.text)' is too long: shorten its name to \(Reservation.textBytesMax) bytes"
        case .repeated(let reservation): "'\(reservation.name)' is reserved twice: keep one share"
        case .tooLarge(let permille):
            "the reservations add up to \(Reservation.percent(permille)): leave at least \(least) for all other keys"
        }
    }
}
