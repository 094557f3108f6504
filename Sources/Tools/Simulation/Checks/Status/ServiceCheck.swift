/// Checks that the cluster serves without an operator if every fault was within the tolerance that `status` showed.
struct ServiceCheck {
    /// What `status` shows on the healthy members; the least that any of them promises.
    struct Tolerance {
        var losses = 0
        var coversZone = false
        /// The healthy members that are up and have a lease.
        var readyCount = 0
        /// Whether it lists further members.
        var hasAbsentMembers = false
    }

    struct Outage {
        var text: String
        /// When it began, if that is known better than from the times of the calls.
        var since: UInt64?
        /// Whether a healthy member has no lease.
        var lacksLease = false
    }

    /// In ascending strength.
    private enum Promise: Comparable {
        case nothing
        /// New machines have replaced the lost ones, so the earlier tolerance holds again, though not for all items.
        case quorum
        case service
    }

    private struct Failure {
        var machine: Int
        var zone: Int?
        var time: UInt64
        /// What was shown just before it, and what the replacements had restored.
        var shown: Tolerance
        var restoredLosses: Int
    }

    /// `status` may take so long to notice a fault. Faults within this time count as simultaneous.
    private static let noticeNanoseconds: UInt64 = 3_000_000_000
    /// Service must have returned this long after the fence delay. That is less than the deadline of a request.
    private static let recoveryNanoseconds: UInt64 = 4_000_000_000

    private var shown = Tolerance()
    /// The last tolerance that was shown while no member was absent.
    private var complete = Tolerance()
    /// The failures that `status` may not have counted, oldest first.
    private var failures: [Failure] = []
    private var promise = Promise.nothing
    private var unservedSince: UInt64?

    var expectsService: Bool { promise != .nothing }

    mutating func note(_ tolerance: Tolerance) {
        shown = tolerance
        if !tolerance.hasAbsentMembers { complete = tolerance }
    }

    mutating func noteFailure(of machine: Int, zone: Int?, _ faults: FaultRecord, at time: UInt64) {
        // The tolerance does not count a node that still runs, however badly.
        failures = Array(failures.drop { $0.time + Self.noticeNanoseconds < time && !faults.isDegraded($0.machine) })
        let restored = shown.hasAbsentMembers && shown.readyCount >= complete.readyCount ? complete.losses : 0
        failures.append(Failure(machine: machine, zone: zone, time: time, shown: shown, restoredLosses: restored))
        promise = failures.indices.map { promise(for: failures[$0...]) }.min() ?? .nothing
        unservedSince = nil
    }

    private func promise(for simultaneous: ArraySlice<Failure>) -> Promise {
        guard let first = simultaneous.first else { return .service }
        let count = Set(simultaneous.map(\.machine)).count
        if count <= first.shown.losses { return .service }
        if first.shown.coversZone, simultaneous.allSatisfy({ $0.zone == first.zone }) { return .service }
        return count <= first.restoredLosses ? .quorum : .nothing
    }

    /// Reports an outage once, when it has lasted too long since the faults last changed.
    mutating func judge(
        _ outage: Outage?,
        _ faults: FaultRecord,
        fenceDelayMilliseconds: UInt64,
        at time: UInt64
    ) -> Finding? {
        guard let outage, promise == .service || promise == .quorum && outage.lacksLease else {
            unservedSince = nil
            return nil
        }
        if outage.since == nil { unservedSince = unservedSince ?? time } else { unservedSince = nil }
        let waited = time - max(outage.since ?? unservedSince ?? time, faults.changedAt, failures.last?.time ?? 0)
        guard waited > fenceDelayMilliseconds * 1_000_000 + Self.recoveryNanoseconds else { return nil }
        let isByReplacement = exchange(&promise, with: .nothing) == .quorum
        return Finding(
            kind: .liveness,
            text:
                "SERVICE: \(outage.text) after \(waited / 1_000_000) ms, although every fault was within the tolerance"
                + (isByReplacement ? " of a cluster with as many ready members" : " that status showed")
        )
    }
}
