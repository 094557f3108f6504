import CAddressText

/// An IP address.
public enum IPAddress: Hashable, Comparable, Sendable {
    /// Four bytes in network order, as one number.
    case v4(UInt32)
    /// Sixteen bytes in network order, as two numbers.
    case v6(UInt64, UInt64)

    public static func < (left: IPAddress, right: IPAddress) -> Bool {
        switch (left, right) {
        case (.v4(let a), .v4(let b)): a < b
        case (.v6(let a, let b), .v6(let c, let d)): (a, b) < (c, d)
        case (.v4, .v6): true
        case (.v6, .v4): false
        }
    }

    public var isV4: Bool { if case .v4 = self { true } else { false } }

    /// 0.0.0.0 or ::, "every address of this host".
    public var isUnspecified: Bool {
        switch self {
        case .v4(let bits): bits == 0
        case .v6(let high, let low): high == 0 && low == 0
        }
    }

    /// 127.0.0.0/8 or ::1.
    public var isLoopback: Bool {
        switch self {
        case .v4(let bits): bits >> 24 == 127
        case .v6(let high, let low): high == 0 && low == 1
        }
    }
}

extension IPAddress: CustomStringConvertible {
    /// Dotted decimal for IPv4, and the form of RFC 5952 for IPv6.
    public var description: String {
        var text = [CChar](repeating: 0, count: Int(CADDRESS_TEXT_BYTES))
        switch self {
        case .v4(let bits): caddress_print(false, [bits.bigEndian], &text)
        case .v6(let high, let low): caddress_print(true, [high.bigEndian, low.bigEndian], &text)
        }
        return String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(truncatingIfNeeded:)), as: UTF8.self)
    }

    /// Parses an address; names, zones and shortened IPv4 forms are refused. So is `010.0.0.1`, which a resolver
    /// reads as octal.
    public init?(_ text: some StringProtocol) {
        // C would ignore what follows a zero byte.
        guard !text.utf8.contains(0) else { return nil }
        let text = String(text)
        var (bits, halves) = (UInt32(0), [UInt64(0), 0])
        if caddress_parse(false, text, &bits) {
            self = .v4(UInt32(bigEndian: bits))
        } else if caddress_parse(true, text, &halves) {
            self = .v6(UInt64(bigEndian: halves[0]), UInt64(bigEndian: halves[1]))
        } else {
            return nil
        }
    }
}

/// An address and a port: where a socket is.
public struct Endpoint: Hashable, Comparable, Sendable {
    public var address: IPAddress
    public var port: UInt16

    public init(_ address: IPAddress, port: UInt16) {
        self.address = address
        self.port = port
    }

    public static func < (left: Endpoint, right: Endpoint) -> Bool {
        (left.address, left.port) < (right.address, right.port)
    }
}

extension Endpoint: CustomStringConvertible {
    /// `10.0.0.1:11212` or `[::1]:11212`.
    public var description: String {
        switch address {
        case .v4: "\(address):\(port)"
        case .v6: "[\(address)]:\(port)"
        }
    }

    /// Parses what `description` prints.
    public init?(_ text: some StringProtocol) {
        guard let parts = HostAndPort(String(text), defaultPort: nil), let address = IPAddress(parts.host) else {
            return nil
        }
        self.init(address, port: parts.port)
    }
}

/// A host name or an address, and a port, as a person writes them: `db1:11212`, `[::1]:11212`, `10.0.0.1`.
public struct HostAndPort: Hashable, Sendable {
    public var host: String
    public var port: UInt16

    public init(host: String, port: UInt16) {
        self.host = host
        self.port = port
    }

    /// Parses `host`, `host:port`, `address`, `[v6]`, `[v6]:port` and a bare v6 address; nil where the port is missing
    /// and `defaultPort` is nil, or where the text has another form.
    public init?(_ text: String, defaultPort: UInt16?) {
        var host = Substring(text)
        var portText: Substring?
        if host.first == "[" {
            guard let end = host.firstIndex(of: "]") else { return nil }
            let rest = host[host.index(after: end)...]
            if !rest.isEmpty {
                guard rest.first == ":" else { return nil }
                portText = rest.dropFirst()
            }
            host = host[host.index(after: host.startIndex)..<end]
            // Brackets may hold an IPv4 address too, because a template such as `[$(POD_IP)]:11215` must fit both
            // families.
            guard IPAddress(host) != nil else { return nil }
        } else if let colon = host.lastIndex(of: ":"), host.firstIndex(of: ":") == colon {
            portText = host[host.index(after: colon)...]
            host = host[..<colon]
        } else if host.contains(":") {
            guard case .v6? = IPAddress(host) else { return nil }
        }
        guard !host.isEmpty, host.utf8.count <= 255, !host.contains(where: { $0 == " " || $0 == "/" }) else {
            return nil
        }
        if let portText {
            guard portText.utf8.allSatisfy({ (48...57).contains($0) }), let port = UInt16(portText), port > 0 else {
                return nil
            }
            self.init(host: String(host), port: port)
        } else if let defaultPort {
            self.init(host: String(host), port: defaultPort)
        } else {
            return nil
        }
    }
}

extension HostAndPort: CustomStringConvertible {
    public var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}
