package import ClusterCore

// On-demand checks of UDP connectivity in each direction.
//
// Probes are slow and ambiguous: they fall back to TCP, and a missing reply does not show which direction failed. A
// check pings by UDP only. A reply proves both directions, and any other UDP datagram proves the inbound one. The other
// node is asked over TCP to do the same, so each direction is observed at its receiver. A check never causes a
// suspicion.

/// A check of UDP connectivity between this node and one member.
struct UDPCheck: Sendable {
    let subject: NodeID
    let number: UInt64
    let endsAt: Instant
    /// The pings' sequences, as many as were sent.
    var sequences: [UInt32] = []
    var isHeard = false
    var isAnswered = false
}

/// What a check has shown so far.
package struct UDPCheckResult: Hashable, Sendable {
    /// Something came from the member by UDP since the check began.
    package var isHeard = false
    /// The member answered by UDP what this node sent by UDP: both ways pass.
    package var isAnswered = false

    package init() {}
}

extension Membership {
    /// Checks at most, of all members together; beyond it the oldest is dropped, and shows nothing any more.
    static let udpChecksMax = 4096
    /// Pings of one check at most.
    static let udpCheckPingsMax = 8
    /// How long a check listens.
    static let udpCheckMilliseconds: UInt64 = 5000

    /// Sends the member a ping by UDP and starts to listen. `number` identifies the check: another call with the same
    /// number continues it. An unknown member is ignored.
    package mutating func tryDatagrams(
        to id: NodeID,
        number: UInt64,
        now: Instant,
        effects: inout [MembershipEffect]
    ) {
        guard stage == .joined, let record = table[id]?.record, !record.isTombstone else { return }
        let index: Int
        if let running = udpChecks.firstIndex(where: { $0.subject == id && $0.number == number }) {
            index = running
        } else {
            udpChecks.removeAll { $0.endsAt <= now }
            if udpChecks.count == Self.udpChecksMax { udpChecks.removeFirst() }
            let endsAt = now.advanced(byMilliseconds: Self.udpCheckMilliseconds)
            udpChecks.append(UDPCheck(subject: id, number: number, endsAt: endsAt))
            index = udpChecks.count - 1
        }
        guard udpChecks[index].sequences.count < Self.udpCheckPingsMax else { return }
        let sequence = makeSequence()
        udpChecks[index].sequences.append(sequence)
        sendByDatagram(.ping(GossipProbe(sequence: sequence, hash: gossipedHash)), to: record, effects: &effects)
        finish(now, effects: &effects)
    }

    /// The check's result so far; empty if the check is not running.
    package func udpCheckResult(with id: NodeID, number: UInt64) -> UDPCheckResult {
        var result = UDPCheckResult()
        if let udpCheck = udpChecks.first(where: { $0.subject == id && $0.number == number }) {
            result.isHeard = udpCheck.isHeard
            result.isAnswered = udpCheck.isAnswered
        }
        return result
    }

    /// A datagram came by UDP.
    mutating func noteUDPChecks(of datagram: GossipDatagram, now: Instant) {
        udpChecks.removeAll { $0.endsAt <= now }
        for index in udpChecks.indices where udpChecks[index].subject == datagram.sender {
            udpChecks[index].isHeard = true
            if case .ack(let probe) = datagram.message, udpChecks[index].sequences.contains(probe.sequence) {
                udpChecks[index].isAnswered = true
            }
        }
    }
}
