import ClusterCore
import PeerProtocol

/// Finds out whether a late replica is at fault, or this node. `RemovalGate` explains why that matters.
///
/// As in SWIM's indirect probes, two other members are asked to probe the replica's node. Its removal is confirmed if one of
/// them finds it silent too. A replica whose control thread answers may still be stuck, or cut off from this node alone. Its
/// removal is confirmed later, once so many probes of a helper have come back promptly that this node's network must be sound.
struct IndirectProbes: Sendable {
    enum Action: Equatable {
        case send(HealthProbe, to: PeerNumber)
        case confirm(PeerNumber, until: Instant)
    }

    /// A member that is asked about a suspect.
    private struct Helper {
        var peer: PeerNumber
        var open: (number: UInt64, sentAt: Instant)?
        /// All probes that were sent since then have come back promptly.
        var promptSince: Instant
        var hasFullSizeEcho = false
    }

    private struct Inquiry {
        var suspect: PeerNumber
        var waitsSince: Instant
        var reportedAt: Instant
        /// The last report has named the suspect, and no confirmation has followed. The inquiry does not expire meanwhile,
        /// because a slow replication thread reports rarely.
        var isPending = false
        /// Whether a removal has been confirmed at any time.
        var wasConfirmed = false
        var helpers: [Helper] = []
        var nextRound: Instant
    }

    /// Sets these probes apart from those of the `Prober`.
    static let firstNumber: UInt64 = 1 << 63
    static let helpersMax = 2
    /// How long a confirmation lasts, and an inquiry that is not pending after the last report of its wait.
    static let validMilliseconds: UInt64 = 200
    /// A helper's probe of a working member takes far less than this.
    static let silenceMilliseconds: UInt64 = 60
    /// Less than the shortest retransmission timeout of TCP, so that a lost packet always shows.
    private static let promptMilliseconds: UInt64 = 100
    /// About 150 probes, of which a loss of 2% spares all in one case of 400.
    static let proofMilliseconds: UInt64 = 600
    /// Between two probes of a helper: until the confirmation, and afterwards.
    private static let intervalMilliseconds: (open: UInt64, confirmed: UInt64) = (4, 40)

    private var inquiries: [Inquiry] = []
    private var lastNumber = Self.firstNumber

    var nextDeadline: Instant { inquiries.lazy.map(\.nextRound).min() ?? .distantFuture }

    /// Takes all members for which writes wait, and since when.
    mutating func noteWaits(
        _ waits: [PeerNumber: Instant],
        pace: ClusterPace = ClusterPace(),
        rules: ClusterRules = .all,
        now: Instant
    ) {
        // Under load, brief waits for any member are common. If each left an inquiry running, the probes would grow with the
        // square of the members, and cause further waits.
        if pace.isLarge { inquiries.removeAll { !$0.wasConfirmed && waits[$0.suspect] == nil } }
        for (suspect, since) in waits.sorted(by: { $0.key < $1.key }) { noteWait(for: suspect, since: since, now: now) }
        for index in inquiries.indices where rules.inquiriesOutlastSlowTicks {
            inquiries[index].isPending = waits[inquiries[index].suspect] != nil
        }
    }

    private mutating func noteWait(for suspect: PeerNumber, since: Instant, now: Instant) {
        guard let index = inquiries.firstIndex(where: { $0.suspect == suspect }) else {
            return inquiries.append(Inquiry(suspect: suspect, waitsSince: since, reportedAt: now, nextRound: now))
        }
        (inquiries[index].waitsSince, inquiries[index].reportedAt) = (since, now)
    }

    /// - Parameter members: the id of a suspect, and the connected members that can be asked about it, the best first.
    mutating func advance(to now: Instant, members: (PeerNumber) -> (id: NodeID, helpers: [PeerNumber])) -> [Action] {
        inquiries.removeAll { !$0.isPending && now.milliseconds(since: $0.reportedAt) >= Self.validMilliseconds }
        var actions: [Action] = []
        for index in inquiries.indices where inquiries[index].nextRound <= now {
            var inquiry = inquiries[index]
            let (id, candidates) = members(inquiry.suspect)
            let waited = now.milliseconds(since: inquiry.waitsSince)
            inquiry.nextRound = now.advanced(byMilliseconds: Self.intervalMilliseconds.open)
            inquiry.helpers = candidates.prefix(Self.helpersMax).map { peer in
                var helper = inquiry.helpers.first { $0.peer == peer } ?? Helper(peer: peer, promptSince: now)
                if let open = helper.open {
                    // It may have been lost with its connection.
                    guard now.milliseconds(since: open.sentAt) >= Self.validMilliseconds else { return helper }
                    helper.promptSince = now
                }
                lastNumber += 1
                // Only a large packet shows a wrong MTU.
                let isFullSize = !helper.hasFullSizeEcho && waited >= Self.promptMilliseconds
                var probe = HealthProbe(number: lastNumber, isFullSize: isFullSize)
                probe.suspect = id
                actions.append(.send(probe, to: peer))
                helper.open = (lastNumber, now)
                return helper
            }
            inquiries[index] = inquiry
        }
        return actions
    }

    mutating func receive(_ echo: HealthProbe, now: Instant) -> Action? {
        for index in inquiries.indices {
            guard let place = inquiries[index].helpers.firstIndex(where: { $0.open?.number == echo.number }) else {
                continue
            }
            var helper = inquiries[index].helpers[place]
            let isPrompt =
                helper.open.take().map { now.milliseconds(since: $0.sentAt) < Self.promptMilliseconds } == true
            if !isPrompt { helper.promptSince = now }
            if echo.isFullSize { helper.hasFullSizeEcho = true }
            inquiries[index].helpers[place] = helper
            let provenSince = max(helper.promptSince, inquiries[index].waitsSince)
            let isSound = helper.hasFullSizeEcho && now.milliseconds(since: provenSince) >= Self.proofMilliseconds
            guard isPrompt, isSound || echo.silentMilliseconds >= Self.silenceMilliseconds else { return nil }
            inquiries[index].nextRound = now.advanced(byMilliseconds: Self.intervalMilliseconds.confirmed)
            inquiries[index].isPending = false
            inquiries[index].wasConfirmed = true
            return .confirm(inquiries[index].suspect, until: now.advanced(byMilliseconds: Self.validMilliseconds))
        }
        return nil
    }
}
