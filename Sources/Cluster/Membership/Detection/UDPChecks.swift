import ClusterCore

/// What a check has shown so far.
package struct UDPCheckResult: Hashable, Sendable {
    /// Something came from the member by UDP since the check began.
    package var isHeard = false
    /// The member answered by UDP what this node sent by UDP: both ways pass.
    package var isAnswered = false

    package init() {}
}

/// On-demand checks of UDP connectivity in each direction.
///
/// Probes are slow and ambiguous: they fall back to TCP, and a missing reply does not show which direction failed. A
/// check pings by UDP only. A reply proves both directions, and any other UDP datagram proves the inbound one. The other
/// node is asked over TCP to do the same, so each direction is observed at its receiver. A check never causes a
/// suspicion.
struct UDPChecks: Sendable {
    /// A check between this node and one member.
    struct Check: Sendable {
        let subject: NodeID
        let number: UInt64
        let endsAt: Instant
        /// The sequence numbers of the pings that were sent.
        var sequences: [UInt32] = []
        var result = UDPCheckResult()
    }

    /// The most checks of all members together. At the limit, the oldest check and its result are dropped.
    static let checksMax = 4096
    /// The most pings that one check sends.
    static let pingsMax = 8
    /// How long a check listens.
    static let listenMilliseconds: UInt64 = 5000

    /// The running checks, oldest first.
    private(set) var running: [Check] = []

    /// Starts or continues a check. Returns the sequence number of the ping to send; nil if all its pings are sent.
    mutating func nextPing(to id: NodeID, number: UInt64, now: Instant, using numbers: inout NumberSource) -> UInt32? {
        let index = self.index(of: id, number: number) ?? begin(id, number: number, now: now)
        guard running[index].sequences.count < Self.pingsMax else { return nil }
        let sequence = numbers.nextSequence()
        running[index].sequences.append(sequence)
        return sequence
    }

    /// The check's result so far; empty if the check is not running.
    func result(with id: NodeID, number: UInt64) -> UDPCheckResult {
        index(of: id, number: number).map { running[$0].result } ?? UDPCheckResult()
    }

    /// Records a message that came by UDP.
    mutating func noteDatagram(_ message: GossipMessage, from sender: NodeID, now: Instant) {
        if running.isEmpty { return }
        running.removeAll { $0.endsAt <= now }
        for index in running.indices where running[index].subject == sender {
            running[index].result.isHeard = true
            if case .ack(let probe) = message, running[index].sequences.contains(probe.sequence) {
                running[index].result.isAnswered = true
            }
        }
    }

    private func index(of id: NodeID, number: UInt64) -> Int? {
        running.firstIndex { $0.subject == id && $0.number == number }
    }

    private mutating func begin(_ id: NodeID, number: UInt64, now: Instant) -> Int {
        running.removeAll { $0.endsAt <= now }
        if running.count == Self.checksMax { running.removeFirst() }
        running.append(
            Check(subject: id, number: number, endsAt: now.advanced(byMilliseconds: Self.listenMilliseconds))
        )
        return running.count - 1
    }
}
