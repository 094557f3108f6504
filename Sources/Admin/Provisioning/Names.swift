import ClusterCore
import HengeCommands
import Settings

/// The rules for names, which end up in paths, unit names, settings and certificates.
enum Names {
    static func checkApplication(_ name: String) throws(CommandError) {
        if let problem = ApplicationRecord.problem(name: name) { throw CommandError(.usage, problem) }
    }

    /// The canonical form of a node's host name or IP address.
    static func host(_ given: String) throws(CommandError) -> String {
        if let host = address(given) ?? domain(given) { return host }
        throw CommandError(
            .usage,
            "invalid node '\(given)': use the host name or IP address under which clients reach it, without a port"
        )
    }

    /// The canonical form of a group's DNS name.
    static func group(_ given: String) throws(CommandError) -> String {
        if let name = domain(given) { return name }
        throw CommandError(.usage, "invalid group '\(given)': use one DNS name that lists its machines, without a port")
    }

    /// The canonical form of a further name in the certificate. TLS clients reject a wildcard for a top-level domain.
    static func tlsName(_ given: String) throws(CommandError) -> String {
        if let host = address(given) ?? domain(given) { return host }
        if given.hasPrefix("*."), let parent = domain(String(given.dropFirst(2))), parent.contains(".") {
            return "*." + parent
        }
        throw CommandError(
            .usage,
            """
            invalid TLS name '\(given)': use a host name in ASCII, an IP address or a wildcard such as \
            '*.cache.example.com', without a port
            """
        )
    }

    private static func address(_ given: String) -> String? {
        let bare = given.hasPrefix("[") && given.hasSuffix("]") ? given.dropFirst().dropLast() : given[...]
        return IPAddress(bare).flatMap { $0.isUnspecified ? nil : $0.description }
    }

    private static func domain(_ given: String) -> String? {
        let name = (given.hasSuffix(".") ? String(given.dropLast()) : given).lowercased()
        let labels = name.split(separator: ".", omittingEmptySubsequences: false)
        let isName = IPAddress(name) == nil && HostAndPort(host: name, port: 0).hasValidHost
        let isValid = isName && name.utf8.count <= 253 && labels.allSatisfy(isLabel)
        return isValid ? name : nil
    }

    static func isLoopback(_ host: String) -> Bool { host == "localhost" || IPAddress(host)?.isLoopback == true }

    private static func isLabel(_ text: Substring) -> Bool {
        func isAlphanumeric(_ byte: UInt8?) -> Bool {
            byte.map { (0x61...0x7a).contains($0) || (0x30...0x39).contains($0) } ?? false
        }
        let bytes = text.utf8
        return bytes.count <= 63 && isAlphanumeric(bytes.first) && isAlphanumeric(bytes.last)
            && bytes.allSatisfy { isAlphanumeric($0) || $0 == UInt8(ascii: "-") || $0 == UInt8(ascii: "_") }
    }
}
