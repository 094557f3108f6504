import CacheNode
import ClusterCore
import ClusterLog
import PeerProtocol
import Raft
import SliceTable

// Below `ClusterVersion.oldest`, a node votes but does not serve. If the whole cluster was stopped, its first leader raises
// the version. If members of an older release still run, this node exits instead, and leaves their log as it is.

extension ControlPlane {
    /// Neither a hold nor an absent member delays this, because no node serves until then. Only a settled leader proposes:
    /// another node may have an old snapshot of a log that has long been raised.
    mutating func raiseOldLog(_ call: inout ControlCall) {
        let (now, old) = (call.now.instant, log.table.version)
        guard log.raft.isSettledLeader, log.quorumUntil > now, profiles.mayPropose(at: now),
            let id = log.table.clusterID
        else { return }
        if recovery.memory.hold.holds(old) {
            // The hold now applies to the next upgrade.
            adopt(UpgradeHold(serial: recovery.memory.hold.serial &+ 1, version: ClusterVersion.oldest.number), &call)
            tellNews(&call.turn)
        }
        let settings = profiles.settings.raised(from: old, to: .oldest, by: ownSettings)
        let profile = ClusterProfile(version: .oldest, id: id, settings: settings)
        profiles.noteProposal(at: now)
        withLog(&call) { log, now, effects in log.propose([.configure(profile)], now: now, effects: &effects) }
    }

    /// Why this node must exit, if the stamp is from a member that may still serve at an old version.
    func refusal(of stamp: LogStamp, from index: Int) -> String? {
        guard profiles.storedVersion < .oldest, stamp.version < .oldest, stamp.applied.index > 0,
            let supported = peers[index].supported, supported < configuration.newestVersion
        else { return nil }
        return """
            the member \(name(of: peers[index].nodeGeneration.node)) runs at cluster version \(stamp.version), and this \
            program needs version \(ClusterVersion.oldest): roll this node back to 0.6, run 'henge upgrade finalize', and \
            upgrade again; or stop all nodes and start them with this program
            """
    }
}
