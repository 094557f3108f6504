import CacheNode
import ClusterCore
import ClusterLog
import Membership
import PeerProtocol

/// Every generation of every member that this node has heard of, by peer number, with its connections and its last
/// report. Number 0 is nobody and 1 is this node. Entries are never removed, so a number stays valid.
struct PeerTable: RandomAccessCollection, Sendable {
    /// What is known of one generation of a member.
    struct Peer {
        var nodeGeneration: NodeGeneration
        /// Nil if the member is gone, or gossip has not delivered its record.
        var record: MemberRecord?
        /// A later generation of the same node exists, or it left: this one serves nothing any more.
        var isGone = false
        /// The member has announced a stop, and gets no more slices.
        var isStopping = false
        /// The newest cluster version that its program supports; nil until it has called.
        var supported: ClusterVersion?
        var isControlConnected = false
        /// When the control connection was lost; nil if it is up or never was.
        var disconnectedSince: Instant?
        /// Data lanes that work, one bit a worker.
        var dataLanes: UInt64 = 0
        var isReplicationConnected = false
        var report = NodeReport()
        var suspectSince: Instant?
        var downSince: Instant?
        /// When a late replica on this peer was last reported.
        var lateAt: Instant?
        /// The number of such reports. It rises at most once a second while replicas are late.
        var lateCount: UInt64 = 0

        var name: String { record?.name ?? hexadecimal(nodeGeneration.node.high) }
    }

    /// A member that is down, or whose generation has ended.
    struct Loss: Equatable {
        var peer: PeerNumber
        var isRetired: Bool
    }

    static let ownIndex = 1
    static let ownNumber = PeerNumber(UInt32(ownIndex))
    /// A late replica is reported at most this often.
    static let lateReportMilliseconds: UInt64 = 1000

    private var peers: [Peer]
    private var numbers: [NodeGeneration: PeerNumber]
    /// For each node, the index of the last generation that gossip has shown.
    private var latest: [NodeID: Int] = [:]
    /// One bit for each worker.
    private let allLanes: UInt64
    /// The last report that was sent to all peers, and whether one of them has got another since.
    private var sentReport: NodeReport?
    private var doReportsDiffer = false
    private var pacer = ReportPacer()
    /// Rises whenever a member is added, changes its record or is retired.
    private(set) var revision = 0
    /// When the members or their ring last changed.
    private(set) var changedAt: Instant
    /// The relays through which this node reaches members, and the number of gateways that reach it through one.
    private(set) var relaying = RelayReport()
    /// This node's disk tier; nil without one.
    private(set) var diskTier: DiskTierReport?
    /// The nodes that the log has quarantined. It always equals `QuarantineJudge.nodes`.
    private(set) var quarantinedNodes: [NodeID] = []

    init(own: MemberRecord, workers: Int, now: Instant) {
        let nodeGeneration = NodeGeneration(node: own.id, generation: own.generation)
        peers = [
            Peer(nodeGeneration: NodeGeneration(node: NodeID(high: 0, low: 0), generation: 0)),
            Peer(nodeGeneration: nodeGeneration, record: own),
        ]
        numbers = [nodeGeneration: PeerNumber(UInt32(Self.ownIndex))]
        allLanes = workers >= 64 ? UInt64.max : (UInt64(1) << UInt64(workers)) - 1
        changedAt = now
    }

    // MARK: - Queries

    var startIndex: Int { 0 }
    var endIndex: Int { peers.count }
    var own: Peer { _read { yield peers[Self.ownIndex] } }
    /// The indices of all other nodes' generations, past ones included.
    var others: Range<Int> { (Self.ownIndex + 1)..<peers.count }

    /// Whether another member stores items, or did until it went down.
    var hasStoringPeer: Bool {
        others.contains { !peers[$0].isGone && peers[$0].record.map { !$0.isTombstone && !$0.isWitness } == true }
    }

    subscript(index: Int) -> Peer { _read { yield peers[index] } }
    subscript(number: PeerNumber) -> Peer { _read { yield peers[Int(number.value)] } }

    func number(of nodeGeneration: NodeGeneration) -> PeerNumber? { numbers[nodeGeneration] }

    /// The index of another node; nil for nobody, for this node and for an unknown number.
    func index(ofOther number: PeerNumber) -> Int? { others.contains(Int(number.value)) ? Int(number.value) : nil }

    /// The generation of a node to which control frames can be sent.
    func connectedNumber(of node: NodeID) -> PeerNumber? {
        guard let index = latest[node], !peers[index].isGone, peers[index].isControlConnected else { return nil }
        return PeerNumber(UInt32(index))
    }

    /// Whether everything can be sent to the peer.
    func isReachable(_ index: Int) -> Bool {
        peers[index].isControlConnected && peers[index].dataLanes & allLanes == allLanes
            && peers[index].isReplicationConnected && !peers[index].isGone
    }

    /// Whether this node calls the peer through a relay.
    func isRelayed(_ index: Int) -> Bool { relaying.relays[peers[index].nodeGeneration.node] != nil }

    func isQuarantined(_ index: Int) -> Bool { quarantinedNodes.contains(peers[index].nodeGeneration.node) }

    func isAway(_ index: Int) -> Bool {
        if index == Self.ownIndex { return false }
        return peers[index].isGone || peers[index].downSince != nil || peers[index].record == nil
    }

    /// Whether a member can have replicas, as far as gossip tells.
    func isOwnerExpected(_ owner: PeerNumber) -> Bool {
        guard let record = peers[Int(owner.value)].record, record.liveness == .alive, !record.isWitness else {
            return false
        }
        return (record.lifecycle == .up || record.lifecycle == .joining) && !isQuarantined(Int(owner.value))
    }

    /// Whether another member could take what a node that stops still holds.
    var isAnyoneLeft: Bool {
        peers.indices.contains { index in
            guard index > 1, !peers[index].isStopping, isReachable(index) else {
                return false
            }
            return isOwnerExpected(PeerNumber(UInt32(index)))
        }
    }

    /// The present generation of the member with that name, id or address; tombstones are no members.
    func member(called name: String) -> Int? {
        peers.indices.first { index in
            guard !peers[index].isGone, let record = peers[index].record else { return false }
            return !record.isTombstone && record.isCalled(name)
        }
    }

    /// A member as the cluster log sees it. The last two parameters describe this node.
    func logMember(_ record: MemberRecord, isDeparting: Bool, hasDiskFailed: Bool) -> LogMember {
        var member = LogMember(
            nodeGeneration: NodeGeneration(node: record.id, generation: record.generation),
            zone: record.zone,
            isSettled: record.lifecycle == .up,
            isDown: record.liveness == .down
        )
        member.isSuspect = record.liveness == .suspect
        member.isDraining = record.lifecycle == .draining
        member.isWitness = record.isWitness
        guard let index = numbers[member.nodeGeneration].map({ Int($0.value) }) else { return member }
        let isOwn = index == Self.ownIndex
        member.isStopping = isOwn ? isDeparting : peers[index].isStopping
        member.isImpaired = isQuarantined(index) || (isOwn ? hasDiskFailed : peers[index].report.hasDiskFailed)
        return member
    }

    // MARK: - Membership

    /// The number of a generation of a member, known or new.
    mutating func number(for nodeGeneration: NodeGeneration) -> PeerNumber {
        if let number = numbers[nodeGeneration] { return number }
        let number = PeerNumber(UInt32(peers.count))
        numbers[nodeGeneration] = number
        peers.append(Peer(nodeGeneration: nodeGeneration))
        return number
    }

    /// Takes gossip's list of members, and retires the generations that it no longer has.
    ///
    /// - Returns: the other members that are down, and then those that this call has retired.
    mutating func follow(_ members: [MemberRecord], _ membership: Membership, now: Instant) -> [Loss] {
        var losses: [Loss] = []
        var listed: Set<PeerNumber> = []
        for record in members {
            let number = number(for: NodeGeneration(node: record.id, generation: record.generation))
            listed.insert(number)
            let index = Int(number.value)
            guard !peers[index].isGone else { continue }
            update(index, record: record, now: now)
            if record.liveness == .down, index != Self.ownIndex { losses.append(Loss(peer: number, isRetired: false)) }
        }
        for index in others where peers[index].record != nil && !peers[index].isGone {
            guard !listed.contains(PeerNumber(UInt32(index))) else { continue }
            retire(index)
            losses.append(Loss(peer: PeerNumber(UInt32(index)), isRetired: true))
        }
        // A later generation retires the earlier ones, including those for which gossip has no record.
        for index in others where !peers[index].isGone && peers[index].record == nil {
            let nodeGeneration = peers[index].nodeGeneration
            guard let record = membership.record(of: nodeGeneration.node), !record.isTombstone,
                record.generation > nodeGeneration.generation
            else { continue }
            retire(index)
            losses.append(Loss(peer: PeerNumber(UInt32(index)), isRetired: true))
        }
        return losses
    }

    /// Takes gossip's record of a member.
    mutating func update(_ index: Int, record: MemberRecord, now: Instant) {
        if peers[index].record == nil { latest[record.id] = index }
        revision += 1
        peers[index].record = record
        peers[index].suspectSince = record.liveness == .suspect ? peers[index].suspectSince ?? now : nil
        peers[index].downSince = record.liveness == .down ? peers[index].downSince ?? now : nil
    }

    /// Marks a member's generation as ended.
    mutating func retire(_ index: Int) {
        revision += 1
        peers[index].isGone = true
        peers[index].isControlConnected = false
        peers[index].dataLanes = 0
    }

    /// This node's next generation keeps its number.
    mutating func beginOwnGeneration(_ generation: UInt64) {
        let old = own.nodeGeneration
        let nodeGeneration = NodeGeneration(node: old.node, generation: generation)
        numbers[old] = nil
        numbers[nodeGeneration] = PeerNumber(UInt32(Self.ownIndex))
        peers[Self.ownIndex].nodeGeneration = nodeGeneration
    }

    mutating func noteChange(now: Instant) { changedAt = now }

    mutating func note(quarantined: [NodeID]) { quarantinedNodes = quarantined }

    // MARK: - Connections

    mutating func setControlLane(_ index: Int, isUp: Bool, now: Instant) {
        if isUp != peers[index].isControlConnected { peers[index].disconnectedSince = isUp ? nil : now }
        peers[index].isControlConnected = isUp
        // A new connection gets the present report, which may be newer than the one that the others have.
        if isUp, own.report != sentReport { doReportsDiffer = true }
    }

    mutating func setDataLane(_ index: Int, worker: UInt8, isUp: Bool) {
        guard worker != Hello.replicationWorker else {
            peers[index].isReplicationConnected = isUp
            return
        }
        let bit = UInt64(1) << UInt64(worker & 63)
        if isUp { peers[index].dataLanes |= bit } else { peers[index].dataLanes &= ~bit }
    }

    mutating func note(relays: [NodeID: NodeID]) { relaying.relays = relays }

    mutating func noteRelayedGateways(change: Int) {
        relaying.gatewayCount = UInt16(clamping: Int(relaying.gatewayCount) + change)
    }

    mutating func noteSupported(_ version: ClusterVersion, by number: PeerNumber) {
        peers[Int(number.value)].supported = version
    }

    // MARK: - Reports

    mutating func note(_ report: NodeReport, of index: Int) { peers[index].report = report }

    mutating func note(diskTier: DiskTierReport) { self.diskTier = diskTier }

    mutating func noteStopping(_ index: Int) { peers[index].isStopping = true }

    /// A replica at the peer is late. Returns whether that is to be logged.
    mutating func noteLate(_ number: PeerNumber, now: Instant) -> Bool {
        let index = Int(number.value)
        if let last = peers[index].lateAt, now.milliseconds(since: last) < Self.lateReportMilliseconds { return false }
        peers[index].lateAt = now
        peers[index].lateCount += 1
        return true
    }

    /// Whether the cluster's pace admits this node's report now.
    func mayReport(_ pace: ClusterPace, now: Instant) -> Bool { pacer.admits(own.report, pace, now: now) }

    /// Whether this node's report has to be sent to all peers. It counts as sent afterwards.
    mutating func takeReportChange() -> Bool {
        guard own.report != sentReport || doReportsDiffer else { return false }
        (sentReport, doReportsDiffer) = (own.report, false)
        return true
    }

    /// Whether the last report that was sent had moving or under-replicated slices.
    var hasReportedUnsettled: Bool { sentReport.map { $0.settled < $0.primaries } ?? false }

    /// Sends this node's report to all connected members, if it has changed.
    mutating func sendReportIfChanged(_ pace: ClusterPace, _ turn: inout Turn) {
        guard takeReportChange() else { return }
        pacer.noteSent(own.report, pace, now: turn.context.now.instant)
        for index in others { sendReport(to: index, &turn) }
    }

    func sendReport(to index: Int, _ turn: inout Turn) {
        guard peers[index].isControlConnected, !peers[index].isGone else { return }
        turn.send(.report(own.report), to: PeerNumber(UInt32(index)))
    }

    /// Announces this node's stop to all connected members.
    func announceStop(_ turn: inout Turn) {
        for index in others where peers[index].isControlConnected && !peers[index].isGone {
            turn.send(.stopping, to: PeerNumber(UInt32(index)))
        }
    }

    /// The number of the member that has sent the hello; nil unless gossip has that generation as a member.
    func number(ofCaller hello: Hello) -> PeerNumber? {
        guard let number = numbers[hello.nodeGeneration], !self[number].isGone, self[number].record != nil else {
            return nil
        }
        return number
    }

    /// Whether a member's new report differs from its last one in something that the workers or the shards use.
    func changesTopology(_ report: NodeReport, of index: Int) -> Bool {
        peers[index].report.readsReplicas != report.readsReplicas
            || peers[index].report.diskTier?.sizeBytes != report.diskTier?.sizeBytes
    }
}
