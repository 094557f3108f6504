import ClusterCore
import HengeCommands

/// The rules for names, which end up in paths, unit names, settings and certificates.
enum Names {
    private static let applicationBytesMax = 32
    /// `node.bundle` is the nodes' bundle, and the user `default` needs no login.
    private static let reserved = ["node", "default"]

    static func checkApplication(_ name: String) throws(CommandError) {
        guard isLabel(name[...]), name.utf8.count <= applicationBytesMax else {
            throw CommandError(
                .usage,
                """
                invalid application name '\(name)': use 1 to \(applicationBytesMax) lowercase letters, digits, '-' or \
                '_', with a letter or digit at each end
                """
            )
        }
        if reserved.contains(name) {
            throw CommandError(.usage, "the application name '\(name)' is reserved: choose another")
        }
    }

    /// The canonical form of a node's host name or IP address.
    static func host(_ given: String) throws(CommandError) -> String {
        let bare = given.hasPrefix("[") && given.hasSuffix("]") ? given.dropFirst().dropLast() : given[...]
        if let address = IPAddress(bare), !address.isUnspecified { return address.description }
        let name = (given.hasSuffix(".") ? String(given.dropLast()) : given).lowercased()
        let labels = name.split(separator: ".", omittingEmptySubsequences: false)
        // A numeric last label is a mistyped address.
        guard name.utf8.count <= 253, labels.allSatisfy(isLabel), labels.last?.allSatisfy(\.isNumber) == false else {
            throw CommandError(
                .usage,
                "invalid node '\(given)': use the host name or IP address under which clients reach it, without a port"
            )
        }
        return name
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
