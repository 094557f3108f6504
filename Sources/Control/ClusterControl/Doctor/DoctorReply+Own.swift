import ClusterCore
import Membership
import PeerProtocol

extension DoctorReply {
    /// This node's answer to a member's doctor check.
    init(number: UInt64, round: UInt8, to peer: PeerNumber, _ cluster: borrowing ClusterState) {
        let (node, usesDatagrams) = (cluster.peers[peer].nodeGeneration.node, cluster.configuration.usesDatagrams)
        let isHeard = usesDatagrams && cluster.membership.udpCheckResult(with: node, number: number).isHeard
        self.init(
            number: number,
            round: round,
            unixMilliseconds: cluster.clock.wall.unixMilliseconds,
            hasHeardDatagrams: isHeard,
            usesDatagrams: usesDatagrams,
            isConnected: cluster.peers.isReachable(Int(peer.value)),
            settings: cluster.configuration.changeable.commonSettings,
            allSettings: cluster.configuration.changeable.all
        )
    }
}
