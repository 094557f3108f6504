import ClusterCore
import Reactor
import Synchronization

/// A worker's open client connections, for `stats conns`. Any thread may read them.
///
/// A worker removes a connection before its descriptor can be reused, so the addresses of a listed descriptor can
/// safely be queried under the lock.
final class OpenConnections: Sendable {
    /// When a client last sent something, in nanoseconds of the monotonic clock. Written at every read.
    final class Activity: Sendable {
        let at: Atomic<UInt64>
        /// The connection comes from this host, by a unix socket, and has no address.
        let isLocal: Bool

        init(_ now: Instant, isLocal: Bool) {
            at = Atomic(now.nanoseconds)
            self.isLocal = isLocal
        }
    }

    struct Entry {
        var descriptor: Int32
        var client: Endpoint?
        var listener: Endpoint?
        var isLocal: Bool
        var activeAt: Instant
    }

    private let activities = Mutex<[Int32: Activity]>([:])

    func add(_ descriptor: Int32, _ activity: Activity) {
        activities.withLock { $0[descriptor] = activity }
    }

    func remove(_ descriptor: Int32) {
        activities.withLock { $0[descriptor] = nil }
    }

    /// In the order of the descriptors.
    var all: [Entry] {
        activities.withLock { activities in
            activities.map { descriptor, activity in
                Entry(
                    descriptor: descriptor,
                    client: try? Socket.peerEndpoint(of: descriptor),
                    listener: try? Socket.localEndpoint(of: descriptor),
                    isLocal: activity.isLocal,
                    activeAt: Instant(nanoseconds: activity.at.load(ordering: .relaxed))
                )
            }.sorted { $0.descriptor < $1.descriptor }
        }
    }
}
