import ClusterCore

/// Completes additions and removals of applications. One node of the cluster does that, for one application at a time.
///
/// It first waits until every generation that may hold a lease has confirmed that it refuses the application. A generation that
/// the log records later has applied the record before its first lease. Then it flushes the tenant, and notes that in the
/// record. That acknowledges a removal, and admits an added application.
struct ApplicationFlusher: Sendable {
    enum Action: Equatable {
        /// Send the record to the members that have not confirmed it.
        case ask(ApplicationRecord)
        case flush(ApplicationRecord)
    }

    private static let askMilliseconds: UInt64 = 20
    /// A flush ends by its deadline, well before this. A failed one is repeated after `retryMilliseconds`.
    private static let flushMillisecondsMax: UInt64 = 20_000
    private static let retryMilliseconds: UInt64 = 500

    private var record: ApplicationRecord?
    private(set) var confirmed: Set<NodeGeneration> = []
    private var began = Instant(nanoseconds: 0)
    private var nextAction = Instant(nanoseconds: 0)

    /// - Parameters:
    ///   - due: a record of the log that needs a flush; nil if there is none, or it is another node's task.
    ///   - awaited: the other generations that may hold a lease.
    ///   - isApplied: whether this node enforces the record.
    mutating func advance(due: ApplicationRecord?, awaited: [NodeGeneration], isApplied: Bool, now: Instant) -> Action?
    {
        if due != record { (record, confirmed, began, nextAction) = (due, [], now, now) }
        guard let record, nextAction <= now else { return nil }
        guard isApplied, awaited.allSatisfy(confirmed.contains) else {
            // A member that keeps the others waiting is asked less and less often.
            let pause = min(Self.askMilliseconds + now.milliseconds(since: began) / 8, Self.retryMilliseconds)
            nextAction = now.advanced(byMilliseconds: pause)
            return .ask(record)
        }
        nextAction = now.advanced(byMilliseconds: Self.flushMillisecondsMax)
        return .flush(record)
    }

    /// - Parameter digest: of the list that the member was sent.
    mutating func noteConfirmation(_ digest: UInt64, from member: NodeGeneration) {
        if record.map({ ApplicationList([$0]).digest }) == digest { confirmed.insert(member) }
    }

    mutating func noteFailedFlush(of failed: ApplicationRecord, now: Instant) {
        if failed == record { nextAction = now.advanced(byMilliseconds: Self.retryMilliseconds) }
    }
}

extension ApplicationList {
    var digest: UInt64 { KeyHash.hash(encoded) }
}
