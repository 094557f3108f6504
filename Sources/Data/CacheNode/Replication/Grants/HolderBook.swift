import ClusterCore
import PeerProtocol

/// The shell's lock around the `HolderBook`. No other is taken under it.
package protocol HolderLock: AnyObject, Sendable {
    func lock()
    func unlock()
}

/// A link from a holder, by the node's worker that serves it.
struct HolderLink: Hashable {
    let worker: UInt16
    let number: UInt32
}

/// What one thread asks of a worker about local reads. It travels as a completion that belongs to no request.
enum HolderNotice {
    /// The link has revocations to be sent.
    case revocations(link: UInt32)
    /// The holders of the key have confirmed.
    case confirmed(hash: UInt64)

    private static var id: UInt64 { .max }

    @inline(__always)
    init?(_ completion: Turn.Completion) {
        guard completion.origin.id == Self.id, completion.origin.link == 0, completion.origin.peer == .none else {
            return nil
        }
        let head = completion.reply.head
        self = head.flags == 0 ? .confirmed(hash: head.number) : .revocations(link: UInt32(head.number))
    }

    func post(to worker: UInt16, _ turn: inout Turn) {
        let head =
            switch self {
            case .revocations(let link): ReplyHead(.done, number: UInt64(link), flags: 1)
            case .confirmed(let hash): ReplyHead(.done, number: hash)
            }
        turn.completions.append(
            Turn.Completion(origin: Origin(worker: worker, link: 0, id: Self.id), reply: Reply(head))
        )
    }
}

/// A node's leases for local reads, and the revocations that their holders have yet to confirm.
///
/// Sendable although it is mutable: every access holds `lock`, or the caller is alone because that is nil.
package final class HolderBook: @unchecked Sendable {
    /// A key's revocation at its holders.
    struct Revocation {
        fileprivate let serial: UInt64
        fileprivate let holders: HolderSet
        /// When the last lease ends that may lack it.
        let until: Instant

        /// A revocation that ends only when both have ended.
        func joining(_ earlier: Revocation) -> Revocation {
            Revocation(serial: serial, holders: holders.union(earlier.holders), until: max(until, earlier.until))
        }
    }

    package struct Statistics: Sendable {
        /// The links that have asked for a lease recently.
        package var holders = 0
        /// Links that got no record, because there were too many.
        package var overflows: UInt64 = 0
        /// How often one holder, and how often all of them, were denied leases for a while.
        package var suspensions: UInt64 = 0
        package var totalSuspensions: UInt64 = 0

        package init() {}
    }

    private struct Holder {
        let link: HolderLink
        /// Those that its key allows; nil for all.
        let tenants: [UInt32]?
        var seenAt: Instant
        var leaseUntil = Instant(nanoseconds: 0)
        /// Revocations that are not sent yet. The list is empty while `revokesAll` is set.
        var unsent: [UInt64] = []
        var revokesAll: Bool
        /// Whether its worker has a notice to send them.
        var isNoticed = false
        /// The serials of the revocations that it has not confirmed lie in this range.
        var owed: ClosedRange<UInt64>?
        /// Since when a write may have waited for its next confirmation.
        var awaitedSince: Instant?
        var suspendedUntil = Instant(nanoseconds: 0)
        var suspensionMilliseconds: UInt64 = 0

        func delays(_ serial: UInt64, _ now: Instant) -> Bool { now < leaseUntil && owed?.lowerBound ?? .max <= serial }
    }

    /// A worker to notify when a revocation is confirmed.
    private struct WaitingWorker {
        let hash: UInt64
        let worker: UInt16
        let revocation: Revocation
        /// The index of the holder that has sent the write, which does not wait for it.
        let writer: Int?
        /// The lowest holder that delayed it at the last check. The next check begins there, so that all confirmations
        /// together pass over the holders once.
        var awaited: Int
    }

    private enum State {
        case unused
        /// A holder has asked. No lease is given until the control plane is told.
        case wanted
        case open
        /// The node stops or restarts.
        case ended
    }

    private static let holdersMax = 32_768
    /// With more unsent revocations, a holder loses all its grants.
    private static let unsentMax = 256
    /// A silent holder is forgotten after its grants have run out.
    private static let idleMilliseconds = ShardGrants.longMilliseconds + 1000
    /// A holder's suspension doubles within this range, unless the previous one ended `pauseMilliseconds` ago.
    private static let suspensionMilliseconds: ClosedRange<UInt64> = 1000...64_000
    /// The suspension of all holders, and the pause of one that can expect no lease.
    private static let pauseMilliseconds: UInt64 = 10_000
    /// All are suspended if in one second this many writes have had a long wait, and over one in a hundred.
    private static let longWaitsMax: UInt64 = 10

    private let lock: (any HolderLock)?
    private let rules: ReplicationRules
    private var state: State
    private var holders: [Holder?] = []
    private var indices: [HolderLink: Int] = [:]
    private var free: [Int] = []
    private var serial: UInt64 = 0
    private var waiters: [WaitingWorker] = []
    private var second = (end: Instant(nanoseconds: 0), writes: UInt64(0), longWaits: UInt64(0))
    private var suspendedUntil = Instant(nanoseconds: 0)
    private var counts = Statistics()

    init(_ configuration: ReplicationConfiguration, lock: (any HolderLock)?) {
        (self.lock, rules) = (lock, configuration.rules)
        state = configuration.grantsMax > 0 ? .unused : .ended
    }

    private func locked<Result>(_ body: () -> Result) -> Result {
        lock?.lock()
        defer { lock?.unlock() }
        return body()
    }

    package var statistics: Statistics {
        locked {
            counts.holders = indices.count
            return counts
        }
    }

    // MARK: - Leases

    /// Takes a confirmation, and returns the answer if the request asks for a lease.
    func serve(_ request: LeaseRequest, on link: HolderLink, tenants: [UInt32]?, _ turn: inout Turn) -> LeaseFrame? {
        let context = turn.context
        return locked {
            if let index = indices[link] {
                confirm(request.link == link.number ? request.confirmed : 0, by: index, &turn)
            }
            guard request.token != 0 else { return nil }
            if state == .unused { state = .wanted }
            if state == .open, indices[link] == nil { register(link, tenants: tenants, now: context.now.instant) }
            var frame = LeaseFrame(link: link.number, serial: 0)
            var pause = state == .wanted ? LocalLease.milliseconds : Self.pauseMilliseconds
            if let index = indices[link] {
                if rules.leasesCarryRevocations || holders[index]?.owed == nil { frame = takeUnsent(index) }
                if state == .open { pause = renew(index, &frame, context) }
            }
            frame.token = request.token
            frame.pauseMilliseconds = UInt32(clamping: pause)
            return frame
        }
    }

    /// A new record cannot know what the link's holder has, so it begins by revoking all.
    private func register(_ link: HolderLink, tenants: [UInt32]?, now: Instant) {
        guard indices.count < Self.holdersMax else {
            counts.overflows += 1
            return
        }
        let index = free.popLast() ?? holders.count
        if index == holders.count { holders.append(nil) }
        holders[index] = Holder(link: link, tenants: tenants, seenAt: now, revokesAll: rules.newLinksEndGrants)
        indices[link] = index
    }

    /// Puts a lease into the frame, or returns for how many milliseconds there will be none.
    private func renew(_ index: Int, _ frame: inout LeaseFrame, _ context: Context) -> UInt64 {
        let now = context.latestInstant
        holders[index]?.seenAt = now
        if let until = holders[index].map({ max($0.suspendedUntil, suspendedUntil) }), now < until {
            return until.milliseconds(since: now) + 1
        }
        let length = rules.leasesAllowClockRates ? LocalLease.nodeMilliseconds : LocalLease.milliseconds
        let end = now.advanced(byMilliseconds: length)
        guard end < context.leaseUntil || !rules.leasesNeedServingLease else { return LocalLease.milliseconds }
        holders[index]?.leaseUntil = end
        (frame.endMilliseconds, frame.unixMilliseconds) = (
            end.nanoseconds / 1_000_000 + 1, context.now.unixMilliseconds
        )
        return 0
    }

    /// The link's holder; nil unless it may get grants.
    func grantee(on link: HolderLink, now: Instant) -> HolderSet? {
        locked {
            guard state == .open, suspendedUntil <= now, let index = indices[link],
                holders[index].map({ $0.suspendedUntil <= now }) == true
            else { return nil }
            holders[index]?.seenAt = now
            return HolderSet(index: index)
        }
    }

    /// The index of the link's holder, which stops reading a key locally before it sends a write of it.
    func writer(on link: HolderLink) -> Int? { locked { indices[link] } }

    // MARK: - Revocations

    /// Queues a key's revocation for its holders, and has it sent to those that have a lease.
    ///
    /// - Parameter keeper: the index of a holder that keeps its grant.
    func revoke(
        _ hash: UInt64,
        tenant: UInt32,
        at set: HolderSet,
        besides keeper: Int? = nil,
        _ turn: inout Turn
    ) -> Revocation {
        locked {
            serial += 1
            var until = Instant(nanoseconds: 0)
            for index in set.indices(below: holders.count)
            where index != keeper && holders[index].map({ $0.tenants?.contains(tenant) ?? true }) == true {
                until = max(until, queue(hash, for: index, &turn))
            }
            return Revocation(serial: serial, holders: set, until: until)
        }
    }

    /// Queues the present `serial`, for all keys if `hash` is nil. Returns the end of the holder's lease.
    private func queue(_ hash: UInt64?, for index: Int, _ turn: inout Turn) -> Instant {
        guard var holder = holders[index].take() else { return Instant(nanoseconds: 0) }
        defer { holders[index] = holder }
        if let hash, !holder.revokesAll, holder.unsent.count < Self.unsentMax {
            holder.unsent.append(hash)
        } else {
            (holder.unsent, holder.revokesAll) = ([], true)
        }
        holder.owed = (holder.owed?.lowerBound ?? serial)...serial
        guard turn.now.instant < holder.leaseUntil else { return holder.leaseUntil }
        holder.awaitedSince = holder.awaitedSince ?? turn.context.latestInstant
        if !exchange(&holder.isNoticed, with: true) {
            HolderNotice.revocations(link: holder.link.number).post(to: holder.link.worker, &turn)
        }
        return holder.leaseUntil
    }

    /// The revocations that a notice has announced; nil if they have left with a lease meanwhile.
    func takeRevocations(of link: HolderLink) -> LeaseFrame? {
        locked {
            guard let index = indices[link] else { return nil }
            holders[index]?.isNoticed = false
            let frame = takeUnsent(index)
            return frame.revokesAll || !frame.revoked.isEmpty ? frame : nil
        }
    }

    private func takeUnsent(_ index: Int) -> LeaseFrame {
        guard var holder = holders[index].take() else { preconditionFailure("holder \(index) has no record") }
        var frame = LeaseFrame(link: holder.link.number, serial: serial)
        frame.revoked = exchange(&holder.unsent, with: [])
        frame.revokesAll = exchange(&holder.revokesAll, with: false)
        holders[index] = holder
        return frame
    }

    /// Whether a holder other than `writer` may still use a revoked key.
    ///
    /// - Parameter waiter: if so, this worker gets a `HolderNotice` for this key when they have confirmed.
    func isPending(
        _ revocation: Revocation,
        besides writer: Int? = nil,
        waiter: (hash: UInt64, worker: UInt16)? = nil,
        now: Instant
    ) -> Bool {
        guard now < revocation.until else { return false }
        return locked {
            guard let awaited = firstHolder(delaying: revocation, besides: writer, now) else { return false }
            guard let (hash, worker) = waiter else { return true }
            let isKnown = waiters.contains {
                $0.hash == hash && $0.worker == worker && $0.writer == writer && now < $0.revocation.until
            }
            if !isKnown {
                waiters.append(
                    WaitingWorker(hash: hash, worker: worker, revocation: revocation, writer: writer, awaited: awaited)
                )
            }
            return true
        }
    }

    /// The index of the first holder from `start` on that may still use the key.
    private func firstHolder(
        delaying revocation: Revocation,
        from start: Int = 0,
        besides writer: Int?,
        _ now: Instant
    ) -> Int? {
        guard rules.confirmationsEndWaits else { return start }
        return revocation.holders.indices(from: start, below: holders.count).first(where: { index in
            index != writer && holders[index]?.delays(revocation.serial, now) == true
        })
    }

    private func confirm(_ confirmed: UInt64, by index: Int, _ turn: inout Turn) {
        let now = turn.now.instant
        guard let owed = holders[index]?.owed else { return }
        if let since = holders[index]?.awaitedSince, now.milliseconds(since: since) >= LocalLease.milliseconds {
            suspend(index, now: now)
        }
        guard confirmed >= owed.lowerBound else { return }
        let isComplete = confirmed >= owed.upperBound
        holders[index]?.owed = isComplete ? nil : (confirmed + 1)...owed.upperBound
        if holders[index]?.awaitedSince != nil { holders[index]?.awaitedSince = isComplete ? nil : now }
        var keptCount = 0
        for position in waiters.indices {
            var waiter = waiters[position]
            guard now < waiter.revocation.until else { continue }
            if waiter.revocation.holders.contains(index) {
                // A holder that was passed over without a lease may have a new one.
                let awaited =
                    firstHolder(delaying: waiter.revocation, from: waiter.awaited, besides: waiter.writer, now)
                    ?? firstHolder(delaying: waiter.revocation, besides: waiter.writer, now)
                guard let awaited else {
                    HolderNotice.confirmed(hash: waiter.hash).post(to: waiter.worker, &turn)
                    continue
                }
                waiter.awaited = awaited
            }
            waiters[keptCount] = waiter
            keptCount += 1
        }
        waiters.removeLast(waiters.count - keptCount)
    }

    // MARK: - Slow holders

    private func suspend(_ index: Int, now: Instant) {
        guard rules.suspendsSlowHolders, var holder = holders[index] else { return }
        let (range, isRepeated) = (
            Self.suspensionMilliseconds, now.milliseconds(since: holder.suspendedUntil) < Self.pauseMilliseconds
        )
        let doubled = isRepeated ? 2 * holder.suspensionMilliseconds : 0
        holder.suspensionMilliseconds = min(max(doubled, range.lowerBound), range.upperBound)
        (holder.suspendedUntil, holder.awaitedSince) = (
            now.advanced(byMilliseconds: holder.suspensionMilliseconds), nil
        )
        holders[index] = holder
        counts.suspensions += 1
    }

    /// Takes a shard's counts since its last call.
    func note(writes: UInt64, longWaits: UInt64) {
        locked { (second.writes, second.longWaits) = (second.writes + writes, second.longWaits + longWaits) }
    }

    // MARK: - The node

    /// Call it in each timer tick. Returns whether a holder may read locally now or later, which the caller reports to the
    /// control plane.
    @discardableResult
    package func advance(_ context: Context) -> Bool {
        let now = context.now.instant
        return locked {
            if state == .wanted { state = .open }
            if second.end <= now { endSecond(now) }
            return state == .open || holders.contains { $0?.delays(serial, now) == true }
        }
    }

    private func endSecond(_ now: Instant) {
        if second.longWaits >= Self.longWaitsMax, second.longWaits * 100 > second.writes, rules.limitsLongWaits {
            suspendedUntil = now.advanced(byMilliseconds: Self.pauseMilliseconds)
            counts.totalSuspensions += 1
        }
        second = (now.advanced(byMilliseconds: 1000), 0, 0)
        waiters.removeAll { $0.revocation.until <= now }
        for index in holders.indices {
            guard let holder = holders[index], now.milliseconds(since: holder.seenAt) >= Self.idleMilliseconds else {
                continue
            }
            (holders[index], indices[holder.link]) = (nil, nil)
            free.append(index)
        }
    }

    /// Revokes all grants, and gives no lease any more.
    func end(_ turn: inout Turn) {
        locked {
            guard exchange(&state, with: .ended) == .open else { return }
            serial += 1
            for index in holders.indices { _ = queue(nil, for: index, &turn) }
        }
    }
}
