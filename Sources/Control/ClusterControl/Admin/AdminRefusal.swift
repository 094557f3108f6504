package import ClusterCore
package import Encryption
package import Membership

/// The result of an admin request that changes state.
package enum OrderOutcome: Hashable, Sendable {
    case accepted
    case unknownNode
    case refused(AdminRefusal)
}

extension OrderOutcome {
    /// Decodes the text of an `orderReply` frame, in which no text means success.
    init(replyText: String) { self = replyText.isEmpty ? .accepted : .refused(.reported(replyText)) }

    /// The text of an `orderReply` frame.
    var replyText: String {
        switch self {
        case .accepted: ""
        case .refused(let refusal): refusal.description
        case .unknownNode: preconditionFailure("a member's request is for the node that receives it")
        }
    }
}

/// Why an admin request was not carried out. The description says why, and what to do instead.
package enum AdminRefusal: Error, Hashable, Sendable {
    /// The node that received the request has stopped.
    case nodeStopped

    // Requests for another member.

    case memberDown(name: String)
    case memberUnreachable(name: String)
    case noAnswer(name: String)
    /// The refusal of another member. The peer protocol carries only its text.
    case reported(String)

    /// A change of an application, with the whole message.
    case application(String)

    // Drain and undrain.

    case drainWhileStopping
    case drainWhileNotUp(Lifecycle)
    case noOtherNode
    case tooFewNodes(remaining: Int, replicas: Int)
    case notDraining
    /// The member runs, but cannot follow the cluster log.
    case losesLargePackets(name: String)

    // Forget.

    case notInCluster
    case forgetSelf(name: String)
    case forgetWithoutQuorum(ownName: String)
    case forgetLiving(name: String, Liveness)

    // Force bootstrap.

    case logUnreadable(String)
    /// A reachable member has a quorum; nil where its name is not known.
    case clusterReachable(member: String?, ownName: String)
    case alreadyInCluster(ownName: String)
    case bootstrapWhileStopping

    // Upgrade.

    case upgradeBlocked(target: ClusterVersion, blockers: [String])
    case upgradeWithoutQuorum

    // Cluster keys.

    case noClusterKey
    case keyNotInstalled(ClusterKeyID, on: [KeyRingView.Member])
    case keyNotInUse(ClusterKeyID, on: [KeyRingView.Member])
    case keyRing(KeyRingError)
}

extension AdminRefusal: CustomStringConvertible, CustomDebugStringConvertible {
    package var description: String {
        switch self {
        case .nodeStopped: "the node has stopped"
        case .memberDown(let name): "\(name) is down: restart it, or remove it with 'henge forget'"
        case .memberUnreachable(let name): "\(name) is unreachable from this node"
        case .noAnswer(let name): "\(name) did not answer, but may have acted: check 'henge status'"
        case .reported(let text), .application(let text): text
        case .drainWhileStopping: "the node is shutting down and cannot be drained"
        case .drainWhileNotUp(let lifecycle): "the node is \(lifecycle) and cannot be drained"
        case .noOtherNode: "no other node is up to take over the slices"
        case .tooFewNodes(let remaining, let replicas):
            """
            \(remaining == 1 ? "1 node" : "\(remaining) nodes") would remain, but each slice needs \
            \(replicas + 1) (primary and replicas); start another node, or pass --force
            """
        case .losesLargePackets(let name):
            """
            \(name) loses large packets, so it cannot finish a drain: correct its MTU, or stop its process, wait until \
            it is down and run 'henge forget \(name)'
            """
        case .notDraining: "the node is not being drained"
        case .notInCluster: "this node is not part of a cluster: send the request to a cluster member"
        case .forgetSelf(let name): "\(name) received this request and is running: drain it to remove it"
        case .forgetWithoutQuorum(let ownName):
            """
            \(ownName) has no quorum: send the request to another node, or force bootstrap \
            with 'henge form' if most voters are permanently lost
            """
        case .forgetLiving(let name, .suspect):
            "\(name) is suspect and may still be running: wait until it is down or alive again"
        case .forgetLiving(let name, let liveness):
            "\(name) is \(liveness): drain it, or stop its process and wait until it is down"
        case .logUnreadable(let text): text + ": upgrade this node"
        case .clusterReachable(let member?, let ownName):
            "\(member) is reachable and has a quorum: wait until \(ownName) has joined it"
        case .clusterReachable(nil, let ownName):
            "a member of a running cluster is reachable: wait until \(ownName) has joined it"
        case .alreadyInCluster(let ownName): "\(ownName) is already part of a cluster: there is nothing to bootstrap"
        case .bootstrapWhileStopping: "the node is shutting down"
        case .upgradeBlocked(let target, let blockers):
            "cannot raise the cluster version to \(target): \(blockers.joined(separator: "; ")). "
                + "Start or upgrade each such member, or remove it with 'henge forget'"
        case .upgradeWithoutQuorum: "this node has no quorum: see 'henge status'"
        case .noClusterKey: "the cluster has no key: start all its nodes with --cluster-key-file"
        case .keyNotInstalled(let key, let members):
            "key \(key) is not installed on \(Self.names(members)) yet: wait, or pass --force"
        case .keyNotInUse(let key, let members):
            """
            key \(key) is not yet used for encryption on \(Self.names(members)), which might be unable \
            to rejoin: wait, run 'henge forget' for nodes that will not return, or pass --force
            """
        case .keyRing(let error): "\(error)"
        }
    }

    /// The text in quotes, as simulator traces and test failures show it.
    package var debugDescription: String { description.debugDescription }

    private static func names(_ members: [KeyRingView.Member]) -> String {
        members.map { $0.isLiving ? $0.name : $0.name + " (down)" }.joined(separator: ", ")
    }
}
