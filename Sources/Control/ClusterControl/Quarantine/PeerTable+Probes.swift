import ClusterCore
import Membership

extension PeerTable {
    /// The members to ask about a suspect. Without any, the suspect's own echoes can still show that this node is sound.
    func helpers(about suspect: PeerNumber) -> [PeerNumber] {
        let connected = others.filter { self[$0].isControlConnected && !self[$0].isGone }
        let id = self[suspect].nodeGeneration.node
        let helpers = connected.filter { self[$0].nodeGeneration.node != id && self[$0].record?.isLiving == true }
        // Each node prefers other helpers, so that the questions about a dead member are spread over a large cluster.
        func rank(_ index: Int) -> UInt64 { self[index].nodeGeneration.node.low ^ own.nodeGeneration.node.low }
        return (helpers.isEmpty ? connected : helpers).sorted { rank($0) < rank($1) }.map { PeerNumber(UInt32($0)) }
    }
}
