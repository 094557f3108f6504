package import ClusterCore

extension ClusterVersion {
    /// Every member's program must support this version, that of release 0.5, also in a cluster of a lower one.
    package static let oldestMember = fourth

    /// The version that a program must support to be a member of a cluster of this version.
    package var requiredOfMembers: ClusterVersion { max(self, .oldestMember) }
}

/// The detail of a refusal for an unsupported cluster version. Later releases must keep this wording.
///
/// Release 0.2 knows no such reason. It therefore travels as `.configuration`, for which 0.2 prints the words of the
/// detail that are not among its own settings.
enum VersionRefusal {
    private static let detailBytesMax = 200

    static func detail(required: ClusterVersion, joinerSettings: String) -> String {
        let text = "cluster version \(required), which this henge program does not support: upgrade this node"
        let whole = "\(joinerSettings) \(text)"
        return whole.utf8.count <= detailBytesMax ? whole : text
    }

    /// The version that a detail names; nil if it only lists settings.
    static func requiredVersion(in detail: String) -> ClusterVersion? {
        let words = detail.split(separator: " ").drop { $0 != "cluster" }.dropFirst()
        guard words.first == "version", let number = words.dropFirst().first?.prefix(while: { $0 != "," }) else {
            return nil
        }
        return UInt16(number).map { ClusterVersion($0) }
    }
}
