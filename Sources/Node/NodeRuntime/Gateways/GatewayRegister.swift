import Accounts
package import CacheNode
package import ClusterCore
import Encryption
package import PeerProtocol
import Synchronization

/// Which gateways a node admits, and how many it serves. Any thread may use it.
package final class GatewayRegister: Sendable {
    package struct Statistics: Sendable {
        package var gateways: Int
        package var links: Int
        package var linksMax: Int
        package var refusedLinks: UInt64
        package var latencies: GatewayLatencies
    }

    /// What the gateways have reported.
    package struct Problems: Sendable {
        package var falseMissReports: UInt64 = 0
        package var deleteDroppedAt: Instant?
        /// When a gateway last reported deletes that its disk had not taken.
        package var deletesUnsavedAt: Instant?
    }

    /// A gateway's question about a key that it may read.
    package struct KeyQuestion: Sendable {
        package let tenant: String
        package let key: [UInt8]
        package let reply: @Sendable (PeerAnswer) -> Void
    }

    /// How many questions may wait. The gateways of further ones get no answer.
    private static let questionsMax = 64

    let questions = AsyncStream.makeStream(
        of: KeyQuestion.self,
        bufferingPolicy: .bufferingOldest(GatewayRegister.questionsMax)
    )
    /// Each gateway's first worker has a link to every node that has slices.
    let gatewayCount = Atomic<Int>(0)
    let linkCount = Atomic<Int>(0)
    let linksMax = Atomic<Int>(0)
    /// Links that were closed because of the limit, or because of a frame that a gateway may not send.
    let refusedCount = Atomic<UInt64>(0)
    /// The refusals that the limit caused.
    let overLimitCount = Atomic<UInt64>(0)
    private let keys = Mutex<[ClusterKey: GatewayKey]>([:])
    private let latencies = Mutex(GatewayLatencies())
    private let reported = Mutex(Problems())

    /// Read it once.
    package var keyQuestions: AsyncStream<KeyQuestion> { questions.stream }

    func adopt(_ admitted: [GatewayKey]) {
        var all: [ClusterKey: GatewayKey] = [:]
        for key in admitted { if let secret = ClusterKey(material: key.material) { all[secret] = key } }
        keys.withLock { $0 = all }
    }

    /// The keys that the handshake accepts.
    var secrets: [ClusterKey] { keys.withLock { Array($0.keys) } }

    func key(with secret: ClusterKey) -> GatewayKey? { keys.withLock { $0[secret] } }

    /// Whether the gateways file still has this line. Nil, of a cluster without a key, needs none.
    func admits(_ key: GatewayKey?) -> Bool {
        key.map { ClusterKey(material: $0.material).flatMap(self.key(with:)) == $0 } ?? true
    }

    /// The names of the tenants that the keys list, by number. A gateway's users file may have more than the node's.
    package var tenants: [UInt32: String] {
        let names = keys.withLock { $0.values.flatMap { $0.tenants ?? [] } }.compactMap { $0 }
        return Dictionary(names.map { (StoredKey.number(ofTenant: $0), $0) }) { first, _ in first }
    }

    package var problems: Problems { reported.withLock { $0 } }

    func add(_ report: GatewayReport, now: Instant) {
        latencies.withLock { $0.add(report) }
        reported.withLock { problems in
            if report.hasFalseMisses { problems.falseMissReports += 1 }
            if report.hasUnsavedDeletes { problems.deletesUnsavedAt = now }
            guard let age = report.droppedDeleteAgeMilliseconds.map({ UInt64($0) * 1_000_000 }) else { return }
            let droppedAt = Instant(nanoseconds: now.nanoseconds - min(age, now.nanoseconds))
            problems.deleteDroppedAt = max(droppedAt, problems.deleteDroppedAt ?? droppedAt)
        }
    }

    /// Counts a new link; false if there are too many.
    func reserveLink() -> Bool {
        if linkCount.add(1, ordering: .relaxed).newValue <= linksMax.load(ordering: .relaxed) { return true }
        linkCount.subtract(1, ordering: .relaxed)
        refusedCount.add(1, ordering: .relaxed)
        overLimitCount.add(1, ordering: .relaxed)
        return false
    }

    package var statistics: Statistics {
        Statistics(
            gateways: gatewayCount.load(ordering: .relaxed),
            links: linkCount.load(ordering: .relaxed),
            linksMax: linksMax.load(ordering: .relaxed),
            refusedLinks: refusedCount.load(ordering: .relaxed),
            latencies: latencies.withLock { $0 }
        )
    }
}
