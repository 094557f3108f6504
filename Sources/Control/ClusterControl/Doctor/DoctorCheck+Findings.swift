import ClusterCore
import Membership
import PeerProtocol

// What a doctor check's results mean, and what to open or change.

/// A problem that a doctor check found, described for the operator.
package struct DoctorFinding: Hashable, Sendable {
    /// What was looked at.
    package enum Check: String, Hashable, Sendable, CaseIterable {
        case liveness
        case tcp
        case udp
        /// Round trips take far longer than they should.
        case latency
        case clock
        case settings
        case key
        case seed
        case disk
        /// A member is sick or quarantined, or is reached through a relay.
        case impairment
        /// Clients are not served.
        case service
    }

    package var check: Check
    /// The member that it is about; nil where it is about the checking node.
    package var member: String?
    /// What is wrong, and after a colon what to do.
    package var text: String
}

/// The result of a connectivity check in one direction.
package enum CheckedReachability: String, Hashable, Sendable, CaseIterable {
    case passes
    case fails
    /// Unknown, because the other end did not report.
    case unknown
    /// Not used: gossip goes over TCP alone.
    case unused
}

extension CheckedMember {
    /// TCP to the member. An established connection without a reply counts as a failure.
    package var tcpOut: CheckedReachability { isConnected && reply != nil && !isPathOutBroken ? .passes : .fails }

    /// TCP from the member, as it reports.
    package var tcpBack: CheckedReachability {
        if isPathBackBroken { return .fails }
        guard let reply, !isPathOutBroken else { return .unknown }
        return reply.isConnected ? .passes : .fails
    }
}

extension DoctorCheck {
    /// UDP to the member.
    package func udpOut(_ member: CheckedMember) -> CheckedReachability {
        guard usesDatagrams, member.reply?.usesDatagrams != false else { return .unused }
        if member.hasHeardDatagram { return .passes }
        return hasAnsweredEarly(member) ? .fails : .unknown
    }

    /// UDP from the member. Unless it was told over TCP to send some, its silence says nothing.
    package func udpBack(_ member: CheckedMember) -> CheckedReachability {
        guard usesDatagrams, member.reply?.usesDatagrams != false else { return .unused }
        if member.isHeardByDatagram { return .passes }
        return hasAnsweredEarly(member) ? .fails : .unknown
    }

    /// Whether the member has answered over TCP so quickly that its datagrams have had the time to arrive too.
    private func hasAnsweredEarly(_ member: CheckedMember) -> Bool {
        member.reply != nil && (member.roundTripMicroseconds ?? 0) / 1000 <= waitedMilliseconds / 2
    }

    /// Whether the member's common settings equal this node's; nil if it has not reported them.
    package func hasEqualSettings(_ member: CheckedMember) -> Bool? {
        guard member.reply != nil else { return nil }
        return differences(from: member).isEmpty
            && (isUpgrading || member.record.protocolVersion == own.protocolVersion)
    }

    /// The groups in which a member differs, with the words of both nodes.
    private func differences(
        from member: CheckedMember
    ) -> [(group: CommonSettings.Group, here: [String], there: [String])] {
        guard let reply = member.reply else { return [] }
        let ours = CommonSettings(commonSettings: settings, all: allSettings, further: furtherCompared)
        let theirs = CommonSettings(commonSettings: reply.settings, all: reply.allSettings, further: furtherCompared)
        let hasWitness = member.record.isWitness || own.isWitness
        return CommonSettings.Group.allCases.compactMap { group in
            let here = ours.words(of: group, comparedWith: theirs, isUpgrading: isUpgrading)
            let there = theirs.words(of: group, comparedWith: ours, isUpgrading: isUpgrading)
            return here == there || (hasWitness && !group.concernsWitnesses) ? nil : (group, here, there)
        }
    }

    /// All problems: this node's first, then by member.
    package var findings: [DoctorFinding] {
        var found: [DoctorFinding] = []
        noteSeeds(&found)
        for member in members {
            noteConnections(of: member, &found)
            noteDatagrams(of: member, &found)
            noteClock(of: member, &found)
            noteSettings(of: member, &found)
            if member.hasKeyInUse == false {
                found.append(
                    DoctorFinding(
                        check: .key,
                        member: member.record.name,
                        text:
                            """
                            \(member.record.name) does not have the active cluster key. It receives the key \
                            automatically if it shares another key with the cluster; run 'henge keyring list' to \
                            see which nodes lack which keys
                            """
                    )
                )
            }
        }
        found += pathFindings + latencyFindings
        if let text = condition?.clockWarning { found.append(DoctorFinding(check: .clock, member: nil, text: text)) }
        for member in condition?.members ?? [] where member.isLiving && member.hasDiskFailed {
            let text = """
                \(member.name) cannot write the cluster log and does not vote: repair the disk or free space; no \
                restart is needed
                """
            found.append(DoctorFinding(check: .disk, member: member.name, text: text))
        }
        // `pathFindings` has the cause of a relay between members.
        for impairment in condition?.impairments ?? [] where impairment.state != .relayed || pathFindings.isEmpty {
            found.append(DoctorFinding(check: .impairment, member: impairment.member, text: impairment.warning))
        }
        return (outage(beside: found).map { [$0] } ?? []) + found
    }

    private var latencyFindings: [DoctorFinding] {
        let samples = members.compactMap { member in
            member.roundTripMicroseconds.map {
                SlowMembers.Sample(record: member.record, microseconds: $0, isSteady: member.replyCount > 1)
            }
        }
        guard let slow = SlowMembers(samples, own: own, impairments: condition?.impairments ?? []) else { return [] }
        return [DoctorFinding(check: .latency, member: slow.names.first, text: slow.warning)]
    }

    /// Why clients are not served; nil if they are, or if another finding already gives the cause and the remedy.
    private func outage(beside found: [DoctorFinding]) -> DoctorFinding? {
        guard let condition, case let health = condition.health, health.level >= .degraded else { return nil }
        let causes: [DoctorFinding.Check] =
            switch condition.quorumTrouble {
            case .unreadable, .outdatedPeers, .recovering, .forked: []
            case .missing, .electing, nil:
                condition.seeking != nil ? [.seed] : condition.hasLease ? [.tcp, .liveness] : [.tcp]
            }
        if condition.awaitedSlices == nil, found.contains(where: { causes.contains($0.check) }) { return nil }
        let text = health.sentence + (health.reason.map { " (\($0))" } ?? "")
        return DoctorFinding(check: .service, member: nil, text: text + (health.advice.map { ": " + $0 } ?? ""))
    }

    private func noteSeeds(_ found: inout [DoctorFinding]) {
        func note(_ text: String) { found.append(DoctorFinding(check: .seed, member: nil, text: text)) }
        let known = Set(members.map(\.record.cluster)).union([own.cluster])
        let names = Set(members.map(\.record.name)).union([own.name])
        if let delay = seeking?.delay {
            note("\(own.name) is not part of a cluster: \(delay)")
        } else if let seeking {
            let form = ", or force bootstrap with 'henge form' if they are permanently lost"
            note(
                seeking.needed > 0
                    ? """
                    \(own.name) is not part of a cluster: \(seeking.agreeing) of the \(seeking.needed) seeds \
                    needed to bootstrap agree; start the other seeds\(condition?.mayForceBootstrap == false ? "" : form)
                    """
                    : "\(own.name) is not part of a cluster, and neither are its seeds: start them, or correct --seeds"
            )
        }
        for seed in seeds {
            let place = seed.endpoint.map { "\($0)" == seed.label ? seed.label : "\(seed.label) (\($0))" } ?? seed.label
            switch seed.answer {
            case .itself: break
            case .unresolved: note("seed \(place) does not resolve: correct DNS or --seeds")
            case .foreign(let name):
                note(
                    "seed \(place) belongs to another cluster, \(name): correct --seeds or --cluster-name"
                )
            case .seeking(let name, let agrees):
                if seeking != nil, !agrees {
                    note("seed \(place) (node \(name)) has different seeds or settings: use the same on both nodes")
                }
            case .joined(let name):
                if seeking == nil, !names.contains(name), seed.endpoint.map({ !known.contains($0) }) ?? false {
                    note("seed \(place) last answered as \(name), which is not a member: correct --seeds")
                }
            case .silent:
                if seeking != nil {
                    note(
                        """
                        seed \(place) does not answer: check that a node is running there, that UDP and TCP port \
                        \(port(seed)) is open in both directions, and that both nodes have the same cluster key
                        """
                    )
                } else if let endpoint = seed.endpoint, !known.contains(endpoint) {
                    note("seed \(place) is not a member: start a node there, or correct --seeds")
                }
            }
        }
    }

    private func port(_ seed: MembershipSeeking.Contact) -> String { seed.endpoint.map { "\($0.port)" } ?? "" }

    /// `from 10.0.0.1 to 10.0.0.2:11212`.
    private static func way(_ from: MemberRecord, _ to: MemberRecord) -> String {
        "from \(from.cluster.address) to \(to.cluster)"
    }

    private func noteConnections(of member: CheckedMember, _ found: inout [DoctorFinding]) {
        let record = member.record
        func note(_ check: DoctorFinding.Check, _ text: String) {
            found.append(DoctorFinding(check: check, member: record.name, text: "\(record.name) \(text)"))
        }
        let both = "\(own.cluster) and \(record.cluster)"
        let isSilent = member.reply == nil && !member.isHeardByDatagram
        if record.liveness == .down || (isSilent && !member.isConnected) {
            let state = record.liveness == .down ? "is down" : "does not answer"
            if isSilent {
                // Forgetting is refused without a quorum, and until the member is down.
                let mayForget = record.liveness == .down && condition?.hasLease != false
                let otherwise = mayForget ? "; run 'henge forget \(record.name)' if it will not return" : ""
                note(
                    .liveness,
                    """
                    \(state): restart it or, if it is running, open TCP\(usesDatagrams ? " and UDP" : "") in both \
                    directions between \(both)\(otherwise)
                    """
                )
                return
            }
            note(.liveness, "is marked down but responds: restart it if it is still down in a minute")
        }
        // `pathFindings` has the cause.
        if member.isPathOutBroken || member.isPathBackBroken { return }
        let load = "check whether its process is paused or overloaded"
        if member.isPathOutOpen, member.tcpOut == .fails {
            note(.tcp, "accepts new TCP connections, but does not answer on all those of \(own.name): \(load)")
        } else if !member.isConnected {
            note(.tcp, "is unreachable over TCP: open TCP \(Self.way(own, record))")
        } else if member.reply == nil {
            note(
                .tcp,
                """
                has not answered over TCP within \(waitedMilliseconds) ms, although the connection is open: \(load), \
                or open TCP in both directions between \(both)
                """
            )
        }
        if member.isPathBackOpen, member.tcpBack == .fails {
            note(.tcp, "can reach \(own.name) over TCP, but lacks some of its connections: \(load)")
        } else if member.tcpBack == .fails {
            note(.tcp, "cannot reach \(own.name) over TCP: open TCP \(Self.way(record, own))")
        }
    }

    private func noteDatagrams(of member: CheckedMember, _ found: inout [DoctorFinding]) {
        let record = member.record
        func note(_ text: String) {
            found.append(DoctorFinding(check: .udp, member: record.name, text: "\(record.name): \(text)"))
        }
        let otherwise = ", or start all nodes with --gossip tcp"
        switch (udpOut(member), udpBack(member)) {
        case (.fails, .fails):
            note(
                """
                UDP is blocked in both directions, but TCP works: open UDP in both directions between \
                \(own.cluster) and \(record.cluster)\(otherwise)
                """
            )
        case (.fails, _):
            note(
                """
                UDP from \(own.name) is blocked, but the reverse direction works: open UDP \
                \(Self.way(own, record))\(otherwise)
                """
            )
        case (_, .fails):
            note(
                """
                UDP to \(own.name) is blocked, but the reverse direction works: open UDP \
                \(Self.way(record, own))\(otherwise)
                """
            )
        default: break
        }
    }

    private func noteClock(of member: CheckedMember, _ found: inout [DoctorFinding]) {
        // The member may have read its clock at any moment of the round trip.
        let error = (member.roundTripMicroseconds ?? 0) / 2000
        guard let distance = member.clockMilliseconds, distance.magnitude > clockDistanceMax + error else { return }
        let seconds = "\(distance.magnitude / 1000).\(distance.magnitude % 1000 / 100) s"
        found.append(
            DoctorFinding(
                check: .clock,
                member: member.record.name,
                text:
                    """
                    \(member.record.name)'s clock is \(seconds) \(distance > 0 ? "ahead of" : "behind") \
                    \(own.name)'s: synchronize both with NTP; the cluster time is wrong if most voters start with \
                    a wrong clock
                    """
            )
        )
    }

    private func noteSettings(of member: CheckedMember, _ found: inout [DoctorFinding]) {
        let name = member.record.name
        func note(_ text: String) { found.append(DoctorFinding(check: .settings, member: name, text: text)) }
        if !isUpgrading, member.record.protocolVersion != own.protocolVersion {
            note(
                """
                \(name) uses peer protocol version \(member.record.protocolVersion), but \(own.name) uses version \
                \(own.protocolVersion): run the same version of henge on all nodes
                """
            )
        }
        let differences = differences(from: member)
        for kind in differences.compactMap(\.group.file) {
            note(
                """
                \(name)'s \(kind) file differs from \(own.name)'s, or one of them has none: copy the same file to all \
                nodes, then run 'henge reload' on the changed nodes, or restart those that had none
                """
            )
        }
        let others = differences.filter { $0.group.file == nil }
        if others.isEmpty { return }
        func only(_ own: [String], notIn other: [String]) -> String {
            let words = own.filter { !other.contains($0) }
            return words.isEmpty ? "nothing" : words.joined(separator: " ")
        }
        let (here, there) = (others.flatMap(\.here), others.flatMap(\.there))
        let difference = "here \(only(here, notIn: there)), there \(only(there, notIn: here))"
        note(
            """
            \(name)'s settings differ from \(own.name)'s: \(difference): use the same settings on all nodes, then \
            restart the changed nodes
            """
        )
    }
}
