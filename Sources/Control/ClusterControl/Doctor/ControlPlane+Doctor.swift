import CacheNode
import ClusterCore
import Encryption
import Membership
import PeerProtocol

// What this node does for doctor checks: its own (`DoctorChecker`), and those of others.

extension ControlPlane {
    /// Begins a doctor check of all members. If one is already running, both callers share its result.
    package mutating func runDoctorCheck(_ call: inout ControlCall) {
        guard requests.checker == nil else { return }
        let number = drawRandom()
        requests.runDoctorCheck(peers, number: number, configuration, now: call.now.instant)
        advanceDoctorCheck(&call)
    }

    /// A finished doctor check, once.
    package mutating func takeDoctorCheck() -> DoctorCheck? { requests.takeDoctorCheck() }

    /// Ends the doctor check if it is complete or has timed out; otherwise starts another round.
    mutating func advanceDoctorCheck(_ call: inout ControlCall) {
        guard let checker = requests.checker else { return }
        let sights = checker.members.map { member in
            let shown = membership.udpCheckResult(with: member.record.id, number: checker.number)
            return DoctorChecker.Sight(
                isConnected: peers.isReachable(Int(member.number.value)),
                isHeardByDatagram: shown.isHeard,
                hasHeardDatagram: shown.isAnswered
            )
        }
        guard let (round, asked) = requests.advanceDoctorCheck(sights, now: call.now.instant) else {
            finishDoctorCheck(call.now)
            return
        }
        for member in asked {
            if configuration.usesDatagrams {
                withMembership(&call) {
                    $0.tryDatagrams(to: member.record.id, number: checker.number, now: $1, effects: &$2)
                }
            }
            call.turn.send(.doctorCheck(number: checker.number, round: round), to: member.number)
        }
    }

    private mutating func finishDoctorCheck(_ now: Now) {
        guard let checker = requests.checker else { return }
        var result = DoctorCheck(
            own: membership.ownRecord,
            settings: configuration.changeable.commonSettings,
            allSettings: configuration.changeable.all,
            furtherCompared: configuration.changeable.furtherCompared,
            usesDatagrams: configuration.usesDatagrams,
            members: checker.members,
            seeds: membership.seedContacts,
            clockDistanceMax: configuration.clockDistanceMaxMilliseconds,
            waitedMilliseconds: checker.waitedMilliseconds(now.instant)
        )
        result.isUpgrading = upgradeView(now: now.instant).isPending
        if case .seeking(let seeking) = membership.phase { result.seeking = seeking }
        for place in result.members.indices {
            let number = result.members[place].number
            if let record = peers[number].record { result.members[place].record = record }
            if let ring = keys.ring {
                result.members[place].hasKeyInUse = keys.keys(of: number)?.contains(ring.active)
            }
        }
        requests.finishDoctorCheck(result)
    }

    /// Another node checks this one.
    mutating func answerDoctorCheck(
        _ number: UInt64,
        _ round: UInt8,
        from peer: PeerNumber,
        link: UInt32?,
        _ call: inout ControlCall
    ) {
        let index = Int(peer.value)
        var heard = false
        if configuration.usesDatagrams {
            let node = peers[index].nodeGeneration.node
            heard = membership.udpCheckResult(with: node, number: number).isHeard
            withMembership(&call) { $0.tryDatagrams(to: node, number: number, now: $1, effects: &$2) }
        }
        let reply = ControlMessage.doctorReply(
            DoctorReply(
                number: number,
                round: round,
                unixMilliseconds: clock.wall.unixMilliseconds,
                hasHeardDatagrams: heard,
                usesDatagrams: configuration.usesDatagrams,
                isConnected: peers.isReachable(index),
                settings: configuration.changeable.commonSettings,
                allSettings: configuration.changeable.all
            )
        )
        // Reply on the incoming connection, because this node's outgoing one may be broken.
        call.turn.send(to: link.map { .link($0) } ?? .peer(peer)) { reply.append(to: &$0) }
    }
}
