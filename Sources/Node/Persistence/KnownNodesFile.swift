import AdminServer
package import CacheNode
import ClusterCore
import Dispatch
import FoundationEssentials
import Glibc
package import Logging
import Reactor

/// The nodes that a gateway knew last, so that it finds its cluster after a stop or a kill although the seeds are gone.
package struct KnownNodesFile: Sendable {
    private struct Contents: Codable {
        var cluster: String
        var clusterId: String?
        var seeds: [String]
        var addresses: [String]
        var ids: [NodeID]
    }

    static let name = "nodes.json"
    private static let bytesMax = 1 << 20

    private let directory: String
    private let clusterName: String
    private let logger: Logger
    private var path: String { directory + "/" + Self.name }

    package init(in directory: String, clusterName: String, logger: Logger) {
        (self.directory, self.clusterName, self.logger) = (directory, clusterName, logger)
    }

    /// A gateway can start from its seeds alone, so a file that cannot be used counts as none.
    package func load() -> KnownNodes {
        guard access(path, F_OK) == 0 else { return KnownNodes() }
        guard let bytes = try? WholeFile.read(path, bytesMax: Self.bytesMax),
            let saved = try? JSONDecoder().decode(Contents.self, from: Data(bytes))
        else {
            logger.warning("cannot read the saved nodes; using only the seeds", metadata: ["path": "\(path)"])
            return KnownNodes()
        }
        guard saved.cluster == clusterName else { return KnownNodes() }
        var known = KnownNodes(
            addresses: saved.addresses.compactMap { Endpoint($0) },
            seeds: saved.seeds,
            ids: saved.ids
        )
        (known.clusterID, known.isSaved) = (saved.clusterId.flatMap { UInt64($0, radix: 16) }, true)
        return known
    }

    /// Saves each change, until the task is cancelled.
    package func follow(_ changes: AsyncStream<KnownNodes>) async {
        var hasFailed = false
        for await known in changes {
            let failure: SystemError? = await withCheckedContinuation { continuation in
                DispatchQueue.global().async { continuation.resume(returning: save(known)) }
            }
            guard !exchange(&hasFailed, with: failure != nil), let failure else { continue }
            logger.notice(
                "cannot save the cluster's nodes, so the next start needs a seed: set a writable data-dir",
                metadata: ["error": "\(failure)"]
            )
        }
    }

    func save(_ known: KnownNodes) -> SystemError? {
        let contents = Contents(
            cluster: clusterName,
            clusterId: known.clusterID.map { hexadecimal($0) },
            seeds: known.seeds,
            addresses: known.addresses.map(\.description),
            ids: known.ids
        )
        guard let encoded = try? JSONEncoder().encode(contents) else { preconditionFailure("cannot encode \(known)") }
        do throws(SystemError) {
            try WholeFile.makeDirectory(directory, mode: 0o700)
            try WholeFile.replace(path, with: Array(encoded), mode: 0o600)
            return nil
        } catch {
            return error
        }
    }
}
