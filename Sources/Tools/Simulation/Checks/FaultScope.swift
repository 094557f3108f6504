import CacheNode
import ClusterControl
import ClusterCore
import Membership

/// A request that has failed, as far as `FaultScope` needs it.
struct FailedRequest {
    var sentAt: UInt64
    /// The node or gateway that took the request; nil if that is unknown.
    var coordinator: SimulatedNode?
    /// The keys have the names that `History` uses. Nil: the request concerns all keys.
    var keys: [String]?
    /// The timeout of its client or of its coordinator, if the schedule has shortened that.
    var timeoutMilliseconds: UInt64?
}

/// Records which nodes and slices the faults and planned changes affect, so that they excuse no other request.
///
/// A period lasts from one settled state of the cluster to the next. In it, a slice is affected if it belongs to an
/// affected node, or if its placement changes: a fault can hold up the log, and with it every handoff.
struct FaultScope {
    enum Subject: Hashable {
        /// The process or a disk of that machine.
        case node(Int)
        /// The power or the network port of that machine, on which its gateway depends too.
        case machine(Int)
        case gateways
        /// The whole network, or a quorum of the voters.
        case everything
    }

    /// What has affected a request. The later cases excuse more.
    enum Cause: Comparable {
        case nothing
        /// One planned change without any fault, which must cost no request.
        case loneChange
        /// A fault, or several planned changes at once.
        case fault
    }

    private struct Period {
        var faulty: Set<Subject> = []
        var changing: Set<Subject> = []
        /// One topology for each ring that a serving node has had.
        var rings: [Topology] = []
        /// Requests that are sent from then on do not belong to the period.
        var end = UInt64.max

        var isLoneChange: Bool { faulty.isEmpty && changing.count <= 1 }

        func affects(_ subject: Subject) -> Bool { faulty.contains(subject) || changing.contains(subject) }

        func affects(slice: Int, machine: (NodeID) -> Int?) -> Bool {
            let placements = rings.map { ring in
                ring.desiredOwners(of: slice).map { ring.peer($0).flatMap { machine($0.nodeGeneration.node) } }
            }
            guard let owners = placements.first, placements.allSatisfy({ $0 == owners }) else { return true }
            return owners.contains { $0.map { affects(.node($0)) } ?? true }
        }
    }

    /// After a cluster has settled, gateways need this long to follow.
    static let aftermathNanoseconds: UInt64 = 300_000_000
    /// No request lasts longer.
    private static let keptNanoseconds: UInt64 = 60_000_000_000

    /// The first period is that in which the cluster forms.
    private var present = Period(faulty: [.everything])
    private var past: [Period] = []

    mutating func noteFault(of subject: Subject) { present.faulty.insert(subject) }

    mutating func noteChange(of subject: Subject) { present.changing.insert(subject) }

    mutating func noteRing(_ topology: Topology) {
        if !present.rings.contains(where: { $0.ringHash == topology.ringHash }) { present.rings.append(topology) }
    }

    /// The cluster has settled in this placement. The caller notes the faults that continue.
    mutating func beginPeriod(_ topology: Topology, at time: UInt64) {
        present.end = time + Self.aftermathNanoseconds
        past = past.filter { $0.end + Self.keptNanoseconds > time } + [present]
        present = Period(rings: [topology])
    }

    var affectsEverything: Bool { present.faulty.contains(.everything) }

    func isFaulty(_ index: Int) -> Bool { affectsEverything || present.faulty.contains(.node(index)) }

    /// Whether the node is expected to work. A lone planned change must not cost its vote.
    func isReliable(_ index: Int) -> Bool { present.isLoneChange || !present.affects(.node(index)) }

    /// - Parameters:
    ///   - coordinator: what the request's node or gateway depends on.
    ///   - slices: nil for all.
    ///   - machine: finds the machine that has a node id.
    func cause(since start: UInt64, coordinator: [Subject], slices: [Int]?, machine: (NodeID) -> Int?) -> Cause {
        var cause = Cause.nothing
        for period in past + [present] where start < period.end {
            let isAffected =
                (coordinator + [.everything]).contains(where: period.affects)
                || (slices ?? Array(0..<Slice.count)).contains { period.affects(slice: $0, machine: machine) }
            if isAffected { cause = max(cause, period.isLoneChange ? .loneChange : .fault) }
        }
        return cause
    }

    /// Describes the present period, for the message of a failure.
    var summary: String {
        func names(_ subjects: Set<Subject>) -> String {
            let names = subjects.map { subject in
                switch subject {
                case .node(let index): "n\(index + 1)"
                case .machine(let index): "machine \(index + 1)"
                case .gateways, .everything: "\(subject)"
                }
            }
            return names.isEmpty ? "none" : names.sorted().joined(separator: ", ")
        }
        return "faulty: \(names(present.faulty)); changing: \(names(present.changing))"
    }
}

extension World {
    /// Follows the rings and the quorum.
    func watchFaultScope() {
        guard !faults.affectsEverything, monitor.isDisturbed || !monitor.impaired.isEmpty else { return }
        func isReliable(_ node: SimulatedNode) -> Bool {
            node.isMember && (node.process != nil || node.handoff != nil) && faults.isReliable(node.index)
        }
        for process in runningMembers where process.hasHadLease {
            if isServing(process) { faults.noteRing(process.control.topology) }
            guard isReliable(process.node) else { continue }
            if !process.control.cluster.isQuorum({ id in nodes.contains { $0.id == id && isReliable($0) } }) {
                faults.noteFault(of: .everything)
            }
        }
        if !nodes.contains(where: { isReliable($0) && weight(of: $0.index) > 0 && $0.process?.drainFinished != true }) {
            faults.noteFault(of: .everything)
        }
        // A new gateway knows no node but its seeds.
        if !(gatewaySeeds ?? seeds).contains(where: { isReliable(nodes[$0]) }), hasBlankGateway {
            faults.noteFault(of: .gateways)
        }
    }

    /// Where the partition policy allows forks, a node stops serving until a member that returns has reported its fork.
    func watchReturns(_ event: MembershipEvent, at process: Process) {
        switch event {
        case .down(let id, _): process.downMembers.insert(id)
        case .restarted(let record): process.downMembers.remove(record.id)
        case .refuted(let id, _):
            if process.downMembers.remove(id) != nil, !process.control.snapshot(now: now(process)).isSafe {
                faults.noteFault(of: .node(process.node.index))
            }
        default: break
        }
    }

    /// The cluster has settled, but some faults may continue.
    func beginFaultPeriod(_ topology: Topology) {
        faults.beginPeriod(topology, at: time)
        if network.isDegraded || network.isSplit { faults.noteFault(of: .everything) }
        for node in members {
            let isSick = network.sick[node.index] != nil
            if isSick || node.syncMilliseconds > 0 || node.process?.slowThread != nil {
                faults.noteFault(of: .node(node.index))
            }
            if isSick { faults.noteFault(of: .machine(node.index)) }
        }
    }

    func cause(of request: FailedRequest) -> FaultScope.Cause {
        watchFaultScope()
        let coordinator: [FaultScope.Subject]? = request.coordinator.map { node in
            gatewayMachines.contains { $0 === node } ? [.gateways, .machine(node.index)] : [.node(node.index)]
        }
        return faults.cause(
            since: request.sentAt,
            coordinator: coordinator ?? [],
            slices: request.keys?.map { Slice.index(of: hash(of: $0)) },
            machine: { id in nodes.firstIndex { $0.id == id } }
        )
    }
}
