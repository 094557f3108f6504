package import CacheNode
import ClusterCore

/// The test of every pair of members for `henge doctor`.
///
/// One node probes each member directly, and then through every member that has passed. The second kind tests the path
/// between those two.
package struct PathSurvey: Hashable, Sendable {
    package enum Outcome: Hashable, Sendable {
        case passes
        /// The hellos pass, and the payload does not.
        case losesLargePackets
        case fails
    }

    package static let concurrentProbesMax = 32
    /// No probe starts later.
    package static let millisecondsMax: UInt64 = 6000
    private static let probeMilliseconds: UInt64 = 1000

    private let own: Topology.Peer
    private let members: [Topology.Peer]
    /// The last is next.
    private var waiting: [PathProbe]
    /// A failure counts only if the probe fails again.
    private var repeated: Set<PathProbe> = []
    private var failures: [PathProbe: Outcome] = [:]

    /// - Parameter members: the others that are known to run.
    package init(own: Topology.Peer, members: [Topology.Peer]) {
        (self.own, self.members) = (own, members.sorted { $0.name < $1.name })
        waiting = members.map { Self.probe(of: $0, through: nil) }
    }

    private static func probe(of target: Topology.Peer, through relay: Topology.Peer?) -> PathProbe {
        PathProbe(target: target, relay: relay, milliseconds: probeMilliseconds)
    }

    package mutating func next() -> PathProbe? { waiting.popLast() }

    package mutating func finish(_ probe: PathProbe, _ outcome: Outcome) {
        if outcome != .passes {
            if repeated.insert(probe).inserted { waiting.append(probe) } else { failures[probe] = outcome }
        } else if probe.relay == nil {
            let targets = (members + [own]).filter { $0 != probe.target }
            waiting.insert(contentsOf: targets.map { Self.probe(of: $0, through: probe.target) }, at: 0)
        }
    }

    /// Nil unless the time was too short.
    package var warning: String? {
        waiting.isEmpty ? nil : "\(waiting.count) paths were not tested in time: run 'henge doctor' on other nodes too"
    }

    /// Whether the direct path from this node to a member has failed, or the one back.
    func hasFailed(_ member: String, isBack: Bool = false) -> Bool {
        failures.keys.contains {
            isBack ? $0.relay?.name == member && $0.target == own : $0.relay == nil && $0.target.name == member
        }
    }

    private func failure(from source: Topology.Peer, to target: Topology.Peer) -> Outcome? {
        failures[Self.probe(of: target, through: source == own ? nil : source)]
    }

    private func losesLargePackets(_ left: Topology.Peer, _ right: Topology.Peer) -> Bool {
        [failure(from: left, to: right), failure(from: right, to: left)].contains(.losesLargePackets)
    }

    var findings: [DoctorFinding] {
        if failures.isEmpty { return [] }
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
                } else if failure(from: source, to: target) != nil {
                    let text = "\(source.name) cannot reach \(target.name) over TCP: open TCP \(way)"
                    note(target == own ? source : target, text)
                }
            }
        }
        return found
    }
}
