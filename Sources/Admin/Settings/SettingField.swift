import ClusterCore

/// Where `NodeSettings` keeps a setting's value, and how the value is parsed and printed.
struct SettingField: Sendable {
    typealias Path<Value> = any WritableKeyPath<NodeSettings, Value> & Sendable

    let kind: Setting.Kind
    /// What the help calls a value; empty if the flag takes none.
    let valueName: String
    /// The value as the file writes it.
    let show: @Sendable (NodeSettings) -> String
    /// Throws if the value is invalid. The error does not include its origin.
    let apply: @Sendable (SettingValue, inout NodeSettings) throws(SettingsError) -> Void
    let copy: @Sendable (_ from: NodeSettings, _ to: inout NodeSettings) -> Void
    /// Nil if the value is not a path.
    private(set) var pathUse: GivenPath.Use?
    /// The path of a file that must exist before the process starts; nil for other settings.
    private(set) var inputFile: (@Sendable (NodeSettings) -> String?)?

    /// - Parameter parse: also gets the settings so far.
    init<Value: Sendable>(
        _ path: Path<Value>,
        _ kind: Setting.Kind,
        _ valueName: String,
        show: @escaping @Sendable (Value) -> String,
        parse: @escaping @Sendable (SettingValue, NodeSettings) throws(SettingsError) -> Value
    ) {
        (self.kind, self.valueName) = (kind, valueName)
        self.show = { show($0[keyPath: path]) }
        apply = { value, settings throws(SettingsError) in
            let parsed = try parse(value, settings)
            settings[keyPath: path] = parsed
        }
        copy = { from, to in to[keyPath: path] = from[keyPath: path] }
    }

    /// The same field, with a value that `GivenPath` cleans.
    func asPath(_ use: GivenPath.Use) -> Self {
        var field = self
        field.pathUse = use
        return field
    }

    static func text(_ path: Path<String>, _ valueName: String) -> Self {
        Self(path, .text, valueName, show: quoted) { value, _ throws(SettingsError) in try value.asString() }
    }

    /// - Parameter unset: the text that stands for nil.
    static func optionalText(_ path: Path<String?>, _ valueName: String, unset: String = "") -> Self {
        Self(
            path,
            .text,
            valueName,
            show: { quoted($0 ?? unset) },
            parse: { value, _ throws(SettingsError) in
                let text = try value.asString()
                return text == unset ? nil : text
            }
        )
    }

    /// A file that the process reads.
    static func file(_ path: Path<String?>) -> Self {
        var field = optionalText(path, "FILE").asPath(.input)
        field.inputFile = { $0[keyPath: path] }
        return field
    }

    /// Without a `valueName`, the flag takes no value and means true.
    static func boolean(_ path: Path<Bool>, _ valueName: String = "") -> Self {
        Self(
            path,
            .word,
            valueName,
            show: { String($0) },
            parse: { value, _ throws(SettingsError) in try value.asBoolean() }
        )
    }

    /// True, false or `auto`, which is nil. The flag takes no value and means true.
    static func booleanOrAuto(_ path: Path<Bool?>) -> Self {
        Self(
            path,
            .word,
            "",
            show: { $0.map { String($0) } ?? quoted(SettingValue.auto) },
            parse: { value, _ throws(SettingsError) in try value.asBooleanOrAuto() }
        )
    }

    static func integer(_ path: Path<Int>, in range: ClosedRange<Int>) -> Self {
        Self(
            path,
            .word,
            "N",
            show: { String($0) },
            parse: { value, _ throws(SettingsError) in try value.asInteger(in: range) }
        )
    }

    static func bytes(_ path: Path<Int>, in range: ClosedRange<Int>) -> Self {
        Self(
            path,
            .word,
            "SIZE",
            show: { quoted(Units.text(bytes: $0)) },
            parse: { value, _ throws(SettingsError) in try value.asBytes(in: range) }
        )
    }

    static func bytes(_ path: Path<Int>, zeroOrIn range: ClosedRange<Int>) -> Self {
        Self(
            path,
            .word,
            "SIZE",
            show: { quoted(Units.text(bytes: $0)) },
            parse: { value, _ throws(SettingsError) in try value.asBytes(zeroOrIn: range) }
        )
    }

    /// - Parameter showsSeconds: prints `900s`, and not `15m`.
    static func seconds(_ path: Path<Int>, in range: ClosedRange<Int>, showsSeconds: Bool = false) -> Self {
        Self(
            path,
            .word,
            "TIME",
            show: { quoted(showsSeconds ? "\($0)s" : Units.text(seconds: $0)) },
            parse: { value, _ throws(SettingsError) in try value.asSeconds(in: range) }
        )
    }

    static func milliseconds(_ path: Path<UInt64>, in range: ClosedRange<UInt64>) -> Self {
        Self(
            path,
            .word,
            "TIME",
            show: { quoted(Units.text(milliseconds: $0)) },
            parse: { value, _ throws(SettingsError) in try value.asMilliseconds(in: range) }
        )
    }

    static func choice<Choice: RawRepresentable<String> & CaseIterable & Sendable>(
        _ path: Path<Choice>,
        _ valueName: String,
        aliases: [String: Choice] = [:]
    ) -> Self {
        Self(
            path,
            .word,
            valueName,
            show: { quoted($0.rawValue) },
            parse: { value, _ throws(SettingsError) in try value.asChoice(Choice.self, aliases: aliases) }
        )
    }

    /// A choice or `auto`, which is nil.
    static func choiceOrAuto<Choice: RawRepresentable<String> & CaseIterable & Sendable>(
        _ path: Path<Choice?>,
        _ valueName: String
    ) -> Self {
        Self(
            path,
            .word,
            valueName,
            show: { quoted($0?.rawValue ?? SettingValue.auto) },
            parse: { value, _ throws(SettingsError) in try value.asChoiceOrAuto(Choice.self) }
        )
    }

    static func place(_ path: Path<HostAndPort>, defaultPort: UInt16) -> Self {
        Self(
            path,
            .word,
            "ADDR",
            show: { quoted($0.description) },
            parse: { value, _ throws(SettingsError) in try value.asPlace(defaultPort: defaultPort) }
        )
    }

    static func listeners(isSecured: Bool, defaultPort: UInt16) -> Self {
        Self(
            \.[listenersWithTLS: isSecured],
            .list,
            "ADDR,…",
            show: { list($0.plain.map(\.description) + $0.tenants.map(\.description)) },
            parse: { value, _ throws(SettingsError) in
                try value.asListeners(isSecured: isSecured, defaultPort: defaultPort)
            }
        )
    }

    static func prefixes(_ path: Path<[String]>) -> Self {
        Self(
            path,
            .list,
            "PREFIX,…",
            show: { list($0) },
            parse: { value, _ throws(SettingsError) in try value.asPrefixes() }
        )
    }

    /// A TOML basic string.
    static func quoted(_ text: String) -> String {
        var result = "\""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"": result += "\\\""
            case "\\": result += "\\\\"
            case _ where scalar.value < 0x20 || scalar.value == 0x7f:
                let digits = String(scalar.value, radix: 16)
                result += "\\u" + String(repeating: "0", count: 4 - digits.count) + digits
            default: result.unicodeScalars.append(scalar)
            }
        }
        return result + "\""
    }

    static func list(_ texts: [String]) -> String { "[" + texts.map(quoted).joined(separator: ", ") + "]" }
}

extension NodeSettings {
    /// The value of `client.listen-tls` or `client.listen`.
    fileprivate subscript(listenersWithTLS isSecured: Bool) -> (plain: [HostAndPort], tenants: [TenantListener]) {
        get { (isSecured ? tlsListen : clientListen, tenantListeners.filter { $0.isSecured == isSecured }) }
        set {
            if isSecured { tlsListen = newValue.plain } else { clientListen = newValue.plain }
            let others = tenantListeners.filter { $0.isSecured != isSecured }
            tenantListeners = isSecured ? others + newValue.tenants : newValue.tenants + others
        }
    }
}
