import ClusterCore
import PeerProtocol

/// The helper's side of `IndirectProbes`: it probes the members that others ask about, and measures their silence.
///
/// Times are by a clock that stops while this node is paused, so that its own pause is not blamed on a suspect.
struct SuspectWatch: Sendable {
    private struct Watch {
        var probedAt: Instant
        /// When the first probe since the last echo was sent.
        var silentSince: Instant?
    }

    private static let intervalMilliseconds: UInt64 = 10
    /// After this long without a question, an unanswered probe may have been lost with an old connection.
    private static let forgetMilliseconds: UInt64 = 1000

    /// Iterated only where the order has no effect.
    private var watches: [NodeID: Watch] = [:]

    /// Answers a question about a suspect, and returns the probe that is to be sent to it, if one is due.
    mutating func ask(about suspect: NodeID, now: Instant) -> (silentMilliseconds: UInt16, probe: HealthProbe?) {
        watches = watches.filter { now.milliseconds(since: $0.value.probedAt) < Self.forgetMilliseconds }
        let since = watches[suspect]?.silentSince ?? now
        let silence = UInt16(clamping: now.milliseconds(since: since))
        if let last = watches[suspect]?.probedAt, now.milliseconds(since: last) < Self.intervalMilliseconds {
            return (silence, nil)
        }
        watches[suspect] = Watch(probedAt: now, silentSince: since)
        return (silence, HealthProbe(number: IndirectProbes.firstNumber, isFullSize: false))
    }

    mutating func noteEcho(from node: NodeID) { watches[node]?.silentSince = nil }
}
