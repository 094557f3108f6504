import Accounts
package import ClusterCore
import PeerProtocol

/// Gives gateways their users, and keeps those from being served that lack a change.
///
/// The node that a gateway follows sends it the records of its key's tenants, with the list's *level*, a number that rises with
/// every change of a user. Each of the gateway's workers applies them, and reports the level on its links to all nodes. A node
/// closes a link that does not report its own level in time, and refuses a new one. A higher level proves nothing: it may come
/// from a node that was cut off with other changes.
package struct UserFeed: Sendable {
    /// How long a gateway may take to apply a change. It may have to turn to another node for that.
    private static let patienceMilliseconds: UInt64 = 1000
    private static let earlierMax = 64

    private var list = ApplicationList()
    private var level: UInt64 = 0
    /// The levels before `level`, since the last one that all links had. Changes up to that one may be confirmed.
    private var earlier: [UInt64] = []
    /// The links over which gateways follow this worker, with their keys.
    private var followers: [UInt32: GatewayAccess] = [:]
    /// The last level of each link of a gateway's worker. Gateways that do not take their users from the cluster have none.
    private var levels: [UInt32: UInt64] = [:]
    /// The links that have not reported `level`, and when each is to be closed.
    private var behind: [UInt32: Instant] = [:]

    /// Only the simulator switches a rule off.
    package var rules = ClusterRules.all

    /// When `overdue` has a link.
    package var nextDeadline: Instant { behind.isEmpty ? .distantFuture : behind.values.min() ?? .distantFuture }

    /// Whether every gateway that this worker serves enforces the list.
    package var isSettled: Bool { behind.isEmpty }

    /// - Parameter isPatient: false if the node had no lease. The change may then be complete already.
    package mutating func adopt(_ new: ApplicationList, isPatient: Bool, _ turn: inout Turn) {
        guard new.hasBegun, exchange(&list, with: new) != new else { return }
        let stamps =
            list.records.map { $0.added &+ $0.removed } + list.credentials.of(.user).map { $0.added &+ $0.removed }
        let old = exchange(&level, with: stamps.reduce(list.began, &+))
        if level != old {
            earlier = (isSettled ? [] : earlier.suffix(Self.earlierMax)) + [old]
            let deadline = turn.now.instant.advanced(byMilliseconds: Self.patienceMilliseconds)
            for (link, known) in levels { behind[link] = known == level ? nil : behind[link] ?? deadline }
        }
        for link in followers.keys.sorted() { send(on: link, &turn) }
        if !isPatient { endPatience(now: turn.now.instant) }
    }

    /// Makes all links that are behind overdue. Call it when the node begins a new generation, since changes may have completed
    /// without it.
    package mutating func endPatience(now: Instant) {
        earlier = []
        behind = behind.mapValues { _ in now }
    }

    /// While other gateways are applying a change, a new link gets as much time as they have left.
    package func admits(_ link: GatewayLink) -> Bool {
        guard link.caller.worker != GatewayLink.topologyWorker, list.hasBegun, let known = link.accessLevel else {
            return true
        }
        return known == level || (!isSettled && earlier.contains(known))
    }

    /// Call it after the hello is sent.
    package mutating func open(_ link: GatewayLink, _ turn: inout Turn) {
        guard let known = link.accessLevel else { return }
        if link.caller.worker == GatewayLink.topologyWorker {
            followers[link.number] = link.access
            return send(on: link.number, &turn)
        }
        guard rules.removalsAwaitGateways else { return }
        levels[link.number] = known
        if known != level, list.hasBegun { behind[link.number] = nextDeadline }
    }

    /// A gateway may turn to a node that has another level, but never takes a change back.
    mutating func note(_ applied: UInt64, on link: UInt32, now: Instant) {
        guard let known = levels[link] else { return }
        levels[link] = applied
        if applied == level {
            behind[link] = nil
        } else if behind[link] != nil, applied > known, earlier.contains(applied) {
            behind[link] = now.advanced(byMilliseconds: Self.patienceMilliseconds)
        }
    }

    mutating func end(_ link: UInt32) { (followers[link], levels[link], behind[link]) = (nil, nil, nil) }

    /// The links that are to be closed.
    package func overdue(now: Instant) -> [UInt32] { behind.filter { $0.value <= now }.keys.sorted() }

    private func send(on link: UInt32, _ turn: inout Turn) {
        guard list.hasBegun, let access = followers[link] else { return }
        func allows(_ tenant: String) -> Bool {
            access.tenants?.contains(StoredKey.number(ofScope: tenant)) ?? true
        }
        let part = ApplicationList(
            list.records.filter { allows($0.name) }.map(\.withoutGatewayKeys),
            credentials: list.credentials.of(.user).filter { allows($0.scope) },
            began: list.began
        )
        turn.send(to: .link(link)) { GatewayNews.users(part, level: level).append(to: &$0) }
    }
}

extension ApplicationList {
    /// Merges what a node has sent to this gateway. A cluster cannot revoke the users that it does not know, so only
    /// revocations outlast the change to a list with another beginning.
    package mutating func follow(_ part: ApplicationList) {
        if part.began != began { self = ApplicationList(records, credentials: credentials.filter { !$0.exists }) }
        merge(part)
    }
}
