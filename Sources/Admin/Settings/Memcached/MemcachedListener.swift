/// One element of memcached's `-l`: an address after the prefixes `notls:`, `btls:`, `mtls:`, `proto[…]:` and `tag[…]:`.
struct MemcachedListener {
    enum Security: String {
        case plain = "notls"
        /// TLS without a client certificate.
        case basic = "btls"
        /// TLS with a client certificate.
        case mutual = "mtls"
    }

    /// Nil if `-Z` and `ssl_verify_mode` decide.
    private(set) var security: Security?
    /// The prefixes that have no effect in Henge.
    private(set) var ignored: [String] = []
    private(set) var address: String

    var hasPrefix: Bool { security != nil || !ignored.isEmpty }

    /// The elements of the values of `-l`, which `;` separates too.
    static func list(_ values: [String]) throws(SettingsError) -> [MemcachedListener] {
        var listeners: [MemcachedListener] = []
        for part in try SettingValue.list(values).asList().flatMap({ $0.split(separator: ";") }) {
            listeners.append(try MemcachedListener(String(part)))
        }
        return listeners
    }

    private init(_ text: String) throws(SettingsError) {
        address = text
        while let colon = address.firstIndex(of: ":") {
            let (prefix, rest) = (String(address[..<colon]), String(address[colon...].dropFirst()))
            // Before a port, the word is the name of a host.
            if let named = Security(rawValue: prefix), security == nil, UInt16(rest) == nil {
                security = named
            } else if prefix.hasPrefix("tag[") && prefix.hasSuffix("]")
                || ["proto[ascii]", "proto[binary]", "proto[negotiating]"].contains(prefix)
            {
                ignored.append(prefix)
            } else if prefix == "proto[proxy]" {
                throw SettingsError("-l \(prefix) is not supported: \(MemcachedOption.useSeeds)")
            } else if prefix.hasPrefix("proto[") {
                throw SettingsError("-l \(prefix) names no protocol: use ascii, binary or negotiating")
            } else {
                return
            }
            address = rest
        }
    }
}
