import ClusterCore
import Logging
import Reactor

/// The node's copy of the application list, in its data directory; readable by its user only.
///
/// The list follows a checksum of eight bytes. That covers the cluster's name too, so that a directory which is reused for
/// another cluster brings no applications along.
struct ApplicationsFile {
    static let name = "applications"

    private let path: String
    private let clusterName: String

    init(in directory: String, clusterName: String) {
        (path, self.clusterName) = (directory + "/" + Self.name, clusterName)
    }

    private func checksum(_ body: [UInt8]) -> [UInt8] {
        withUnsafeBytes(of: KeyHash.hash(Array(clusterName.utf8) + body).littleEndian) { Array($0) }
    }

    func save(_ list: ApplicationList) throws(SystemError) {
        let body = list.encoded
        try WholeFile.replace(path, with: checksum(body) + body, mode: 0o600)
    }

    /// An unusable file counts as empty, because the log and the other nodes have the list too.
    func load(logger: Logger) -> ApplicationList {
        var reason = "it is damaged, or of another cluster"
        do {
            guard let bytes = try WholeFile.read(path) else { return ApplicationList() }
            let body = Array(bytes.dropFirst(8))
            if bytes.starts(with: checksum(body)), let list = ApplicationList(encoded: body) { return list }
        } catch {
            reason = "\(error)"
        }
        logger.warning(
            "cannot use the stored applications; fetching them from the cluster",
            metadata: ["file": "\(path)", "reason": "\(reason)"]
        )
        return ApplicationList()
    }
}
