/// The secret that the nodes of a cluster share. Any process that has it is trusted as a member.
///
/// It encrypts nothing itself. The keys of packets and connections are derived from it.
package struct ClusterKey: Hashable, Sendable {
    /// The length of a key.
    package static let bytes = 32

    package let material: [UInt8]
    /// Identifies the key to operators and in packets. It is a prefix of the key's hash, and does not reveal the key.
    package let id: ClusterKeyID

    /// Nil unless `material` has the length `bytes`.
    package init?(material: [UInt8]) {
        guard material.count == Self.bytes else { return nil }
        self.material = material
        let hash = Sodium.hash(Array("henge cluster key".utf8) + material)
        id = ClusterKeyID(hash.prefix(4).reduce(0) { $0 << 8 | UInt32($1) })
    }

    /// Draws a new key.
    package init(using random: inout some RandomNumberGenerator) {
        var material: [UInt8] = []
        while material.count < Self.bytes {
            let word: UInt64 = random.next()
            withUnsafeBytes(of: word) { material.append(contentsOf: $0) }
        }
        guard let key = ClusterKey(material: material) else { preconditionFailure("a key of the wrong length") }
        self = key
    }
}

extension ClusterKey: CustomStringConvertible {
    /// Only the id, so that the key material is never printed.
    package var description: String { id.description }
}

/// The name of a cluster key.
package struct ClusterKeyID: Hashable, Comparable, Sendable {
    package let value: UInt32

    package init(_ value: UInt32) {
        self.value = value
    }

    /// Reads what `description` writes.
    package init?(_ text: String) {
        guard text.utf8.count == 8, let value = UInt32(text, radix: 16), text.first != "+" else { return nil }
        self.value = value
    }

    package static func < (left: ClusterKeyID, right: ClusterKeyID) -> Bool { left.value < right.value }
}

extension ClusterKeyID: CustomStringConvertible {
    /// 8 lower-case hexadecimal digits.
    package var description: String {
        let digits = String(value, radix: 16)
        return String(repeating: "0", count: 8 - digits.count) + digits
    }
}
