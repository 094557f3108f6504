import CacheNode
import ClusterCore
package import Encryption
import Membership
import PeerProtocol

// The cluster's keys: an operator's changes, and what members tell each other of them (`KeyExchange`).

extension ControlPlane {
    /// Gives the node its keys, before it runs.
    package mutating func begin(with ring: KeyRing) { keys.begin(with: ring) }

    /// The keys and who has them; nil where the cluster has none.
    package func keyRingView() -> KeyRingView? {
        guard let ring = keys.ring else { return nil }
        var members: [KeyRingView.Member] = []
        for index in peers.indices where index > 0 && !peers[index].isGone {
            guard let record = peers[index].record, !record.isTombstone else { continue }
            let isOwn = index == PeerTable.ownIndex
            members.append(
                KeyRingView.Member(
                    name: record.name,
                    isLiving: isOwn || record.isLiving,
                    keys: isOwn ? ring.ids : keys.keys(of: PeerNumber(UInt32(index)))
                )
            )
        }
        members.sort { $0.name < $1.name }
        return KeyRingView(keys: ring.ids, members: members)
    }

    /// Applies an operator's change on this node, from which it spreads to the others.
    package mutating func change(_ change: KeyRingChange, _ call: inout ControlCall) -> OrderOutcome {
        guard let view = keyRingView() else { return .refused(.noClusterKey) }
        do throws(AdminRefusal) {
            if let ring = try keys.change(change, view) { call.effects.append(.storeKeys(ring)) }
            return .accepted
        } catch {
            return .refused(error)
        }
    }

    /// A member's ring.
    mutating func receive(_ ring: KeyRing, from peer: PeerNumber, _ call: inout ControlCall) {
        let (toStore, knowsMore) = keys.receive(ring, from: peer)
        if let toStore { call.effects.append(.storeKeys(toStore)) }
        if knowsMore { sendKeys(to: Int(peer.value), &call.turn) }
    }

    /// Called once the key ring is on disk. This node then uses it and sends it to the others.
    package mutating func stored(_ ring: KeyRing, _ call: inout ControlCall) {
        guard keys.stored(ring) else { return }
        call.effects.append(.useKeys(ring))
        let ids = ring.ids.map(\.description).joined(separator: " ")
        follow([.event(.keysChanged(ids: ids))], &call)
        for index in peers.others { sendKeys(to: index, &call.turn) }
    }

    /// Tells a member this node's keys.
    func sendKeys(to index: Int, _ turn: inout Turn) {
        guard let ring = keys.ring, peers[index].isControlConnected, !peers[index].isGone else { return }
        turn.send(.keyRing(ring), to: PeerNumber(UInt32(index)))
    }
}
