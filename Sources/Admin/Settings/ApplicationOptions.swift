package import ClusterCore

/// Reads the values of `--sessions`, `--cache-aside` and `--reserve` of `henge app`.
package enum ApplicationOptions {
    /// `all`, `default`, or prefixes as in `sessions.prefixes`.
    package static func sessions(_ text: String) throws(SettingsError) -> TenantSessions {
        let prefixes = try SettingValue.text(text).asPrefixes()
        if prefixes == ["default"] { return .prefixes(.empty) }
        if prefixes == ["all"] { return .all }
        guard !prefixes.isEmpty, !prefixes.contains(CacheAsideSettings.allKeys),
            !prefixes.contains(where: PrefixAdvice.isSwitch)
        else {
            throw SettingsError("--sessions: write 'all', 'default', or key prefixes separated by commas")
        }
        try PrefixAdvice.check(prefixes)
        return .prefixes(SessionPrefixes(prefixes))
    }

    /// `default` for none, or prefixes as in `cache-aside.prefixes`.
    package static func cacheAside(_ text: String) throws(SettingsError) -> [String] {
        let prefixes = try SettingValue.text(text).asPrefixes()
        if prefixes == ["default"] { return [] }
        guard !prefixes.isEmpty, !prefixes.contains(where: PrefixAdvice.isSwitch) else {
            throw SettingsError("--cache-aside: write '*', 'default', or key prefixes separated by commas")
        }
        try PrefixAdvice.check(prefixes, of: "cache-aside")
        return prefixes
    }

    /// A percentage in tenths; 0 for `default`.
    package static func permille(_ text: String) throws(SettingsError) -> Int {
        if text == "default" { return 0 }
        let range = Reservation.permilleMin...(Reservation.whole - Reservation.permilleMin)
        guard let share = Units.percentThousandths(text), share.isMultiple(of: 100), range.contains(share / 100) else {
            throw SettingsError(
                """
                --reserve: write 'default', or a percentage from \(Reservation.percent(range.lowerBound)) to \
                \(Reservation.percent(range.upperBound)) with at most one decimal
                """
            )
        }
        return share / 100
    }
}

extension NodeSettings {
    package var isFromInit: Bool { Self.isFromInit(cluster: clusterName) }

    /// Whether it is a name such as `henge init` draws.
    package static func isFromInit(cluster name: String) -> Bool {
        name.hasPrefix("henge-") && name.count == 18 && name.dropFirst(6).allSatisfy(\.isHexDigit)
    }
}
