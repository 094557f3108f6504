import ClusterCore

/// The detail of a refusal for an unsupported cluster version. Later releases must keep this wording.
///
/// Programs of peer protocol 14 know no such reason. It therefore travels as `.configuration`, for which they print the
/// words of the detail that are not among their own settings.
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
