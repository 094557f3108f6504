package import CacheNode
import CacheStore
import ClusterCore
package import PeerProtocol
import Reactor
import Synchronization

/// A process's counts by tenant, its gateways, and what has yet to become an event. Any thread may use it.
package final class TenantRegister: Sendable {
    package enum Note: Sendable {
        /// `gateway` is nil for a client of this process.
        case flush(ClientFlush, gateway: String?)
        case gateway(GatewayRoster.Gateway)
        /// This node has flushed an application that was added or removed, in these milliseconds of cluster time.
        case applicationFlush(name: String, during: ClosedRange<UInt64>)
    }

    package struct State: Sendable {
        package var ledger = TenantLedger(now: SystemClock.monotonic())
        package var roster = GatewayRoster()
        /// Notes that were left out because `notesMax` were waiting.
        package fileprivate(set) var droppedNotes: UInt64 = 0
        fileprivate var notes: [Note] = []
        fileprivate var prefixes = NamedPrefixes()

        fileprivate mutating func add(_ note: Note) {
            if notes.count < TenantRegister.notesMax { notes.append(note) } else { droppedNotes += 1 }
        }
    }

    private static let notesMax = 1024

    private let state = Mutex(State())

    package func withState<Result: Sendable>(_ body: (inout State) -> Result) -> Result { state.withLock { body(&$0) } }

    package func takeNotes() -> [Note] { withState { exchange(&$0.notes, with: []) } }

    func add(_ usages: [ClientUsage], worker: Int, now: Instant) {
        withState { $0.ledger.add(usages, worker: worker, now: now) }
    }

    func note(_ ended: ClientFlush, via gateway: String?, now: Instant) {
        withState { state in
            let flush = state.prefixes.limit(ended, now: now)
            for case (let index, .flush(var known, gateway)) in state.notes.enumerated() {
                guard known.absorb(flush) else { continue }
                state.notes[index] = .flush(known, gateway: gateway)
                return
            }
            state.add(.flush(flush, gateway: gateway))
        }
    }

    func note(_ summary: GatewayNews.Summary, from link: GatewayLink, address: String, now: Instant) {
        withState { state in
            let (all, changed) = state.roster.note(summary, from: link, address: address, now: now)
            for (tenant, counts) in all {
                state.ledger.add(counts, to: .init(tenant: tenant, source: .gateway(link.caller)), now: now)
            }
            if let changed { state.add(.gateway(changed)) }
        }
    }

    func noteFlush(ofApplication name: String, during: ClosedRange<UInt64>) {
        withState { $0.add(.applicationFlush(name: name, during: during)) }
    }

    func noteClose(of link: GatewayLink) { withState { $0.roster.noteClose(of: link.caller) } }

    func noteRefusal(at link: GatewayLink, now: Instant) {
        withState { $0.roster.noteRefusal(at: link.caller, now: now) }
    }

    /// Nil before the gateway's first summary.
    func name(of link: GatewayLink) -> String? { withState { $0.roster.gateways[link.caller]?.name } }
}

extension SharedState {
    package var hasLease: Bool { SystemClock.monotonic().nanoseconds < leaseUntil.load(ordering: .relaxed) }

    /// Moves the shards' evictions to the ledger, and returns what each tenant has in the store.
    package func collectTenantShares() -> [UInt32: (items: Int, bytes: Int)] {
        guard let (shares, evictions) = shards?.takeTenantStatistics() else { return [:] }
        let now = SystemClock.monotonic()
        tenantRegister.withState { state in
            for (tenant, count) in evictions {
                var counts = TenantCounts()
                counts.evictions = count
                state.ledger.add(counts, to: .init(tenant: tenant, source: .node), now: now)
            }
        }
        return shares.mapValues { (max(0, $0.items), max(0, $0.bytes)) }
    }

    @discardableResult
    package func withWatchQueues<Result>(_ body: (inout WatchQueues) -> Result) -> Result {
        var result: Result?
        watchers.withQueues { result = body(&$0) }
        guard let result else { preconditionFailure("the hub has not called the body") }
        return result
    }
}
