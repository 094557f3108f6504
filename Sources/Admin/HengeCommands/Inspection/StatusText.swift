import AdminServer
import ClusterCore
import Settings

/// `henge status` as text.
struct StatusText {
    /// `henge status` lists all members of a cluster up to this size, however few rows the terminal has.
    static let membersMax = 24

    let status: ClusterStatus
    /// Milliseconds since 1970.
    let now: UInt64
    let columns: Int
    /// Shows every fact, adds addresses, zones, weights and round-trip times, and never truncates the table.
    var isWide = false

    /// The health, a line for each member, the slices and the tasks. If rows run out, members that are up are omitted.
    func lines(rowsMax: Int = .max) -> [Line] {
        let (head, wholeFoot) = (head, foot())
        // In a large cluster, one warning for each node would leave no row for the members.
        let isCrowded = status.members.count > max(Self.membersMax, rowsMax - head.count - wholeFoot.count - 1)
        let foot = isCrowded ? foot(warningsMax: 2) : wholeFoot
        let room = rowsMax - head.count - foot.count - 1
        if status.members.count <= room { return head + table(status.members) + foot }
        let members = status.members.sorted { $0.urgency > $1.urgency }
        let count = max(0, room - 1)
        return head + table(Array(members.prefix(count))) + [summary(of: members.dropFirst(count))] + foot
    }

    private func summary(of members: ArraySlice<MemberStatus>) -> Line {
        guard status.members.count > Self.membersMax else { return Line("and \(members.count) more") }
        let states = Dictionary(grouping: members, by: Self.state).sorted { $0.key < $1.key }.map {
            "\($1.count) \($0)"
        }
        return Line("and \(members.count) more: \(states.joined(separator: ", ")); 'henge status -o wide' lists all")
            .cut(to: columns)
    }

    private var head: [Line] {
        func fact(_ title: String, prefixes: [String]?) -> String? {
            guard let prefixes, !prefixes.isEmpty else { return nil }
            return title + " " + PlainText.shortened(prefixes.joined(separator: ","), to: 60)
        }
        // While requests fail, operators compare the answers of several nodes.
        let isFailing = status.clusterId != nil && (status.level == .degraded || status.level == .down)
        let showsIdentity = isWide || isFailing
        let showsPartition = isWide || status.partition == "available"
        let showsVersion = isWide || status.upgrade?.pending == true
        let facts: [String?] = [
            "cluster \(status.cluster)", Self.nodesUp(status),
            status.gateways.map { $0 == 1 ? "1 gateway" : "\($0) gateways" },
            status.$replicas.map { "replicas \($0)" },
            showsPartition ? "partition \(status.partition)" : nil,
            showsIdentity ? "ring \(status.ring.hash.description.prefix(8))" : nil,
            showsIdentity ? status.clusterId.map { "id \($0)" } : nil,
            showsVersion ? status.clusterVersion.map { "cluster version \($0)" } : nil,
            fact("cache-aside", prefixes: status.cacheAside?.prefixes),
            fact("observing", prefixes: status.cacheAside?.observed),
        ]
        return Self.healthLines(status, columns: columns) + Line.facts(facts.compactMap { $0 }, columns: columns)
    }

    private func table(_ members: [MemberStatus]) -> [Line] {
        let hasRoundTrips = isWide && status.members.contains { $0.roundTripMicroseconds != nil }
        var table = TextTable(
            ["NODE", "STATE", "PRIMARY", "STORED", "ITEMS", "MEMORY"] + (status.hasDiskTier ? ["DISK"] : [])
                + (isWide ? ["ADDRESS", "ADMIN", "ZONE", "WEIGHT"] : []) + (hasRoundTrips ? ["RTT"] : [])
        )
        for member in members {
            let numbers =
                [member.$primaries, member.$copies, member.$items].map { $0.map(Readable.count) ?? "-" }
                + [Self.memory(member)] + (status.hasDiskTier ? [Self.disk(member)] : [])
            // The last counts of a member that is down are stale: other members have its slices by now.
            let row =
                [Self.name(member, in: status), Self.state(member)]
                + numbers.map { member.liveness == .down ? "-" : $0 }
            let places = [
                member.$weight == 0 ? "-" : member.client, member.admin, member.zone.isEmpty ? "-" : member.zone,
                member.$weight.map(Self.weight) ?? "-",
            ]
            let roundTrip = CompactText.latency(microseconds: member.roundTripMicroseconds.map(Double.init))
            table.add(row + (isWide ? places : []) + (hasRoundTrips ? [roundTrip] : []), Self.tint(member))
        }
        return table.lines(columns: isWide ? .max : columns)
    }

    /// Empty while every slice is in place, unless the output is wide.
    private var sliceCounts: [Line] {
        let slices = status.ring.slices
        guard isWide || slices.moving > 0 || slices.short > 0 || slices.unavailable > 0 else { return [] }
        let facts = [
            "slices \(Readable.count(slices.total))", "rebalancing \(Readable.count(slices.moving))",
            "under-replicated \(Readable.count(slices.short))", "unavailable \(Readable.count(slices.unavailable))",
        ]
        return Line.facts(facts, columns: columns)
    }

    private func foot(warningsMax: Int = .max) -> [Line] {
        var notes = status.ring.brake.map { ["rebalance paused: " + Self.rebalancePauseText($0)] } ?? []
        var warnings = status.members.filter(\.diskFailed).map {
            "\($0.name): cannot write the cluster log to disk; the node does not vote until it can"
        }
        warnings += Self.warnings(of: status).map { "warning: " + $0 }
        notes += warnings.prefix(warningsMax)
        if warnings.count > warningsMax {
            notes.append("\(warningsMax) of \(warnings.count) warnings are shown; 'henge status -o wide' lists all")
        }
        notes += (status.withoutLocalReads ?? []).map(\.summary)
        if let outage = status.lastOutage, outage.flushed { notes.append(outage.summary) }
        if let upgrade = status.upgrade.flatMap(UpgradeText.summary) { notes.append(upgrade) }
        if !status.ready { notes.append("\(status.node) is not ready to serve") }
        return sliceCounts + notes.flatMap { Line.sentence($0, columns: columns) }
            + status.tasks.flatMap { TaskText.summary($0, now: now, columns: columns) }
    }

    /// A header and a line for each member, with full names and plain numbers.
    static func tabSeparated(_ status: ClusterStatus) -> String {
        let head = [
            "node", "state", "primaries", "copies", "items", "bytes", "memory", "address", "admin", "zone", "weight",
        ]
        let diskHead = status.hasDiskTier ? ["disk_state", "disk_items", "disk_bytes", "disk_size"] : []
        var table = TextTable(head + diskHead)
        for member in status.members {
            let numbers = [member.$primaries, member.$copies, member.$items, member.$bytes, member.$memory].map {
                $0?.description ?? "-"
            }
            let weight = member.$weight?.description ?? "-"
            let places = [member.client, member.admin, member.zone.isEmpty ? "-" : member.zone, weight]
            let disk = member.diskTier.map { disk in
                [disk.state.rawValue] + [disk.$items, disk.$bytes, disk.$size].map { $0?.description ?? "-" }
            }
            table.add([member.name, state(member)] + numbers + places + (disk ?? diskHead.map { _ in "-" }))
        }
        return table.tabSeparated()
    }

    // MARK: - Parts

    /// The health summary, its cause, the failure tolerance and the advice.
    static func healthLines(_ status: ClusterStatus, columns: Int) -> [Line] {
        guard let health = status.health else {
            let text = "\(status.node) has stopped"
            return Line.sentence(text, label: "health unknown: ", .yellow, columns: columns)
        }
        let parts: [(String, String?, Line.Tint?)] = [
            (health.level.rawValue, health.sentence, tint(health.level)), ("cause", health.reason, nil),
            ("failure tolerance", health.reserve, nil), ("action", health.advice, .bold),
        ]
        return parts.flatMap { label, text, tint in
            text.map { Line.sentence($0, label: label + ": ", tint, columns: columns) } ?? []
        }
    }

    /// Leaves out a warning that only repeats the cause and the action of `healthLines`.
    static func warnings(of status: ClusterStatus) -> [String] {
        guard let reason = status.health?.reason, let advice = status.health?.advice else {
            return status.warnings ?? []
        }
        return (status.warnings ?? []).filter { $0 != "\(reason); \(advice)" }
    }

    private static func tint(_ level: HealthReport.Level) -> Line.Tint {
        switch level {
        case .ok: .green
        case .changing: .cyan
        case .degraded, .down: .red
        default: .yellow
        }
    }

    static func tint(_ member: MemberStatus) -> Line.Tint? {
        if member.lifecycle == .left { return .faint }
        if member.stopped == true { return .cyan }
        switch member.liveness {
        case .alive: return member.isImpaired ? .yellow : member.isUp ? nil : .cyan
        case .down: return .red
        default: return .yellow
        }
    }

    static func memory(_ member: MemberStatus) -> String {
        guard let bytes = member.$bytes else { return "-" }
        return member.$memory.map { CompactText.memory(bytes, of: $0) } ?? Readable.bytes(bytes)
    }

    /// `12G/500G`, followed by the state unless the tier is working.
    static func disk(_ member: MemberStatus) -> String {
        guard let disk = member.diskTier else { return "-" }
        let use = [disk.$bytes, disk.$size].map { $0.map(Readable.bytes) ?? "-" }.joined(separator: "/")
        return disk.state == .working ? use : "\(use) \(disk.state)"
    }

    static func nodesUp(_ status: ClusterStatus) -> String {
        let up = status.members.count(where: \.isUp)
        return up == 1 ? "1 node up" : "\(up) nodes up"
    }

    /// The member's name, with a star for the node that answers.
    static func name(_ member: MemberStatus, in status: ClusterStatus) -> String {
        member.name + (member.name == status.node ? " *" : "")
    }

    /// A member's lifecycle while it is alive, and otherwise its liveness.
    static func state(_ member: MemberStatus) -> String {
        if member.stopped == true { return "stopped, expected back" }
        guard member.liveness == .alive || member.lifecycle == .left else { return member.liveness.rawValue }
        let state = member.$weight == 0 && member.lifecycle == .up ? "witness" : member.lifecycle.rawValue
        return state + (member.damped ? " damped" : "") + (member.impairment.map { " " + $0 } ?? "")
    }

    private static func rebalancePauseText(_ brake: RebalancePauseStatus) -> String {
        let names = brake.lost.count > 5 ? brake.lost.prefix(4) + ["\(brake.lost.count - 4) more"] : brake.lost[...]
        let reason =
            brake.lost.isEmpty
            ? "this node is unhealthy"
            : "\(names.joined(separator: ", ")) (of \(brake.members) members) went down together"
        guard let left = brake.left else { return reason + "; removal of down members from the ring is delayed" }
        return reason + "; resumes in \((left + 999) / 1000) s, or run 'henge brake release'"
    }

    /// `1.0`, `0.125`, `witness`; an invalid weight is shown as 0.
    private static func weight(_ value: Double) -> String {
        if value == 0 { return "witness" }
        return Units.decimal(thousandths: value > 0 && value <= 1e6 ? Int((value * 1000).rounded()) : 0)
    }
}

extension MemberStatus {
    /// Whether the member has joined, is alive, and is neither leaving nor stopped.
    var isUp: Bool { lifecycle == .up && liveness == .alive && stopped != true }

    var isImpaired: Bool { impairment != nil || diskTier?.isImpaired == true }

    /// Orders short lists: 2 for a fault, 1 for a planned change, and otherwise 0.
    var urgency: Int {
        if lifecycle == .left { return 0 }
        if stopped == true { return 1 }
        if liveness != .alive || damped || diskFailed || isImpaired { return 2 }
        return isUp ? 0 : 1
    }
}
