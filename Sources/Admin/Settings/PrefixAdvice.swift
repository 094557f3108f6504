package import ClusterCore

/// Recognizes prefixes that are probably mistakes. Those of cache-aside only get a warning, because a key may begin with
/// one. Those of sessions are refused, because the mistake would show only when a flush has taken the sessions.
package enum PrefixAdvice {
    private static let switches = ["true", "false", "yes", "no", "on", "off", "1", "0", "all", "none", "default"]

    package static func warnings(for settings: CacheAsideSettings) -> [String] {
        let lists = [
            ("prefixes", settings.prefixes), ("except", settings.exceptions), ("observe", settings.observed),
            ("no-wait", settings.noWaitPrefixes),
        ]
        var warnings = lists.flatMap { name, prefixes in
            prefixes.compactMap { prefix in
                remedy(for: prefix).map {
                    "cache-aside.\(name) takes '\(prefix)' literally as the start of a key: \($0)"
                }
            }
        }
        if settings.holdOffMilliseconds > 0, !settings.isProtecting {
            warnings.append(
                "cache-aside.hold-off is set, but no keys are protected unless an application has --cache-aside: set cache-aside.prefixes"
            )
        }
        if !settings.exceptions.isEmpty, !settings.isOn {
            warnings.append(
                "cache-aside.except has no effect alone: set cache-aside.prefixes, cache-aside.observe or an application's --cache-aside"
            )
        }
        return warnings
    }

    static func check(_ prefixes: [String], of kind: String = "sessions") throws(SettingsError) {
        for prefix in prefixes {
            guard let remedy = remedy(for: prefix) else { continue }
            throw SettingsError("'\(prefix)' is not a prefix of \(kind): \(remedy)")
        }
    }

    static func isSwitch(_ prefix: String) -> Bool { switches.contains(prefix.lowercased()) }

    private static func remedy(for prefix: String) -> String? {
        if isSwitch(prefix) {
            return "it is not a switch, so name prefixes such as 'product:', or leave it empty"
        }
        if prefix.first == "[" || prefix.last == "]" { return "write a list without brackets, as in 'product:,views/'" }
        if prefix.contains(";") { return "separate prefixes with commas" }
        let decoded = percentDecoded(prefix)
        return decoded == prefix ? nil : "'watch' and key listings print keys percent-encoded, so write '\(decoded)'"
    }

    /// Only printable ASCII is decoded. Rails really sends other bytes percent-encoded.
    private static func percentDecoded(_ text: String) -> String {
        var (decoded, rest) = ("", text[...])
        while let character = rest.popFirst() {
            if character == "%", let code = UInt8(rest.prefix(2), radix: 16), (0x21...0x7e).contains(code) {
                decoded.unicodeScalars.append(Unicode.Scalar(code))
                rest = rest.dropFirst(2)
            } else {
                decoded.append(character)
            }
        }
        return decoded
    }
}
