package import CacheNode
import ClusterCore

/// The test of every pair of members for `henge doctor`.
///
/// One node probes each member directly, and then through every member that has passed. The second kind tests the path
/// between those two. A probe that times out names no cause by itself, because a slow member or network does that too.
package struct PathSurvey: Hashable, Sendable {
    package enum Outcome: Hashable, Sendable {
        case passes
        /// The hellos pass quickly, and the payload does not.
        case losesLargePackets
        /// The target's port is open, but small packets are too slow to show more.
        case isLate
        /// No connection to the target was made, or it was closed.
        case fails

        /// The outcome of a probe whose hellos took so long, and whose payload has not returned within its time.
        package init(lackingPayloadOf probe: PathProbe, helloMilliseconds: UInt64) {
            // The hellos take more round trips than the payload.
            self = 4 * helloMilliseconds <= probe.milliseconds ? .losesLargePackets : .isLate
        }
    }

    package static let concurrentProbesMax = 32
    /// No probe starts later.
    package static let millisecondsMax: UInt64 = 6000
    /// A failure counts only if the probe fails again, with more time.
    private static let probeMilliseconds: (first: UInt64, repeated: UInt64) = (1000, 2000)

    private struct Path: Hashable, Sendable {
        var source: String
        var target: String
    }

    private let own: Topology.Peer
    private let members: [Topology.Peer]
    /// The last is next.
    private var waiting: [PathProbe]
    /// The outcomes of the first probes that did not pass.
    private var firstFailures: [Path: Outcome] = [:]
    private var outcomes: [Path: Outcome] = [:]

    /// - Parameter members: the others that are known to run.
    package init(own: Topology.Peer, members: [Topology.Peer]) {
        (self.own, self.members) = (own, members.sorted { $0.name < $1.name })
        waiting = members.map { Self.probe(of: $0, through: nil) }
    }

    private static func probe(of target: Topology.Peer, through relay: Topology.Peer?) -> PathProbe {
        PathProbe(target: target, relay: relay, milliseconds: probeMilliseconds.first)
    }

    package mutating func next() -> PathProbe? { waiting.popLast() }

    package mutating func finish(_ probe: PathProbe, _ outcome: Outcome) {
        let path = Path(source: (probe.relay ?? own).name, target: probe.target.name)
        if outcome != .passes, firstFailures[path] == nil {
            firstFailures[path] = outcome
            var again = probe
            again.milliseconds = Self.probeMilliseconds.repeated
            return waiting.append(again)
        }
        // A fault of the path shows both times, and a relay that was late itself may fail for that reason alone.
        let isRelayLate = probe.relay != nil && firstFailures[Path(source: own.name, target: path.source)] == .isLate
        let isConclusive = outcome == .passes || (outcome == firstFailures[path] && !isRelayLate)
        outcomes[path] = isConclusive ? outcome : .isLate
        if outcome == .passes, probe.relay == nil {
            let targets = (members + [own]).filter { $0 != probe.target }
            waiting.insert(contentsOf: targets.map { Self.probe(of: $0, through: probe.target) }, at: 0)
        }
    }

    /// Nil unless the time was too short.
    package var warning: String? {
        let count = waiting.count + outcomes.count { $0.value == .isLate && $0.key.source != own.name }
        return count == 0 ? nil : "\(count) paths were not tested in time: run 'henge doctor' on other nodes too"
    }

    /// Whether the direct path from this node to a member has failed, or the one back.
    func hasFailed(_ member: String, isBack: Bool = false) -> Bool {
        guard let outcome = outcome(with: member, isBack: isBack) else { return false }
        // The probe of the way back passes this node's own path twice, so its lateness says nothing.
        return outcome != .passes && !(isBack && outcome == .isLate)
    }

    func hasPassed(_ member: String, isBack: Bool = false) -> Bool { outcome(with: member, isBack: isBack) == .passes }

    private func outcome(with member: String, isBack: Bool) -> Outcome? {
        outcomes[isBack ? Path(source: member, target: own.name) : Path(source: own.name, target: member)]
    }

    private func outcome(from source: Topology.Peer, to target: Topology.Peer) -> Outcome? {
        outcomes[Path(source: source.name, target: target.name)]
    }

    private func losesLargePackets(_ left: Topology.Peer, _ right: Topology.Peer) -> Bool {
        [outcome(from: left, to: right), outcome(from: right, to: left)].contains(.losesLargePackets)
    }

    var findings: [DoctorFinding] {
        if firstFailures.isEmpty { return [] }
        let all = [own] + members
        var found: [DoctorFinding] = []
        func note(_ peer: Topology.Peer, _ text: String) {
            found.append(DoctorFinding(check: .tcp, member: peer == own ? nil : peer.name, text: text))
        }
        let cause = "small packets pass, so packet size is the cause: check the MTU"
        let culprits = all.filter { peer in
            all.count > 2 && all.allSatisfy { $0 == peer || losesLargePackets(peer, $0) }
        }
        for peer in culprits {
            note(peer, "\(peer.name) loses large packets with every member; \(cause) of its interface and switch port")
        }
        for (place, source) in all.enumerated() {
            for (other, target) in all.enumerated() where other != place {
                let way = "from \(source.cluster.address) to \(target.cluster)"
                if losesLargePackets(source, target) {
                    guard place < other, !culprits.contains(source), !culprits.contains(target) else { continue }
                    note(target, "large packets are lost between \(source.name) and \(target.name); \(cause) \(way)")
                } else if outcome(from: source, to: target) == .fails {
                    let text = "\(source.name) cannot reach \(target.name) over TCP: open TCP \(way)"
                    note(target == own ? source : target, text)
                } else if source == own, outcome(from: source, to: target) == .isLate {
                    note(
                        target,
                        """
                        \(target.name) accepts TCP connections, but did not complete a test in \
                        \(Self.probeMilliseconds.repeated / 1000) s: check its CPU load, and the delay and loss \(way)
                        """
                    )
                }
            }
        }
        return found
    }
}
