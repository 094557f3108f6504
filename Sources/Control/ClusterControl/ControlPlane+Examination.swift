import CacheNode
import ClusterCore
import Encryption
import Membership
import PeerProtocol

// What this node does for examinations: its own (`Examiner`), and those of others.

extension ControlPlane {
    /// Begins an examination of all members. Where one runs already, that one's result is for both who ask.
    package mutating func examine(_ call: inout ControlCall) {
        guard requests.examiner == nil else { return }
        let number = drawRandom()
        requests.examine(peers, number: number, configuration, now: call.now.instant)
        advanceExamination(&call)
    }

    /// A finished examination, once.
    package mutating func takeExamination() -> Examination? { requests.takeExamination() }

    /// Ends the examination where all is shown or its time is over; asks again otherwise.
    mutating func advanceExamination(_ call: inout ControlCall) {
        guard let examiner = requests.examiner else { return }
        let sights = examiner.members.map { member in
            let shown = membership.udpCheckResult(with: member.record.id, number: examiner.number)
            return Examiner.Sight(
                isConnected: peers.isReachable(Int(member.number.value)),
                isHeardByDatagram: shown.isHeard,
                hasHeardDatagram: shown.isAnswered
            )
        }
        guard let (round, asked) = requests.advanceExamination(sights, now: call.now.instant) else {
            finishExamination(call.now)
            return
        }
        for member in asked {
            if configuration.usesDatagrams {
                withMembership(&call) {
                    $0.tryDatagrams(to: member.record.id, number: examiner.number, now: $1, effects: &$2)
                }
            }
            call.turn.send(.examine(number: examiner.number, round: round), to: member.number)
        }
    }

    private mutating func finishExamination(_ now: Now) {
        guard let examiner = requests.examiner else { return }
        var result = Examination(
            own: membership.ownRecord,
            settings: configuration.changeable.compared,
            allSettings: configuration.changeable.all,
            usesDatagrams: configuration.usesDatagrams,
            members: examiner.members,
            seeds: membership.seedContacts,
            clockDistanceMax: configuration.clockDistanceMaxMilliseconds,
            waitedMilliseconds: examiner.waitedMilliseconds(now.instant)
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
        requests.finishExamination(result)
    }

    /// Another node examines this one.
    mutating func answerExamination(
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
        let isKnown = peers[index].record.map { $0.protocolVersion >= ExaminationReply.allSettingsVersion } ?? false
        let reply = ControlMessage.examined(
            ExaminationReply(
                number: number,
                round: round,
                unixMilliseconds: clock.wall.unixMilliseconds,
                hasHeardDatagrams: heard,
                usesDatagrams: configuration.usesDatagrams,
                isConnected: peers.isReachable(index),
                settings: configuration.changeable.compared,
                allSettings: isKnown ? configuration.changeable.all : nil
            )
        )
        // Back where it came from: this node's own connection to the other may be what does not work.
        call.turn.send(to: link.map { .link($0) } ?? .peer(peer)) { reply.append(to: &$0) }
    }
}
