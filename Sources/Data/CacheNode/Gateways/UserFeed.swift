import Accounts
package import ClusterCore
import PeerProtocol

/// Gives gateways their users, and keeps those from being served that lack a change.
///
/// The node that a gateway follows sends it the records of its key's tenants, with the list's *level*, a number that rises with
/// every change of a user. Each of the gateway's workers applies them, and reports the level on its links to all nodes. A node
/// closes a link that stays below its own level, and refuses a new one.
package struct UserFeed: Sendable {
    /// How long a gateway may take to apply a change. It may have to turn to another node for that.
    private static let patienceMilliseconds: UInt64 = 1000

    private var list = ApplicationList()
    private var level: UInt64 = 0
    /// The level that all links had before some fell behind. Changes up to it may be confirmed.
    private var floor: UInt64 = 0
    /// The links over which gateways follow this worker, with their keys.
    private var followers: [UInt32: GatewayAccess] = [:]
    /// The level of each link of a gateway's worker. Gateways that do not take their users from the cluster have none.
    private var levels: [UInt32: UInt64] = [:]
    /// The links below `level`, and when each is to be closed.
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
        if isSettled { floor = level }
        level = stamps.reduce(list.began, &+)
        for link in followers.keys.sorted() { send(on: link, &turn) }
        for (link, known) in levels where behind[link] == nil { note(known, on: link, now: turn.now.instant) }
        if !isPatient { endPatience(now: turn.now.instant) }
    }

    /// Makes all links below the level overdue. Call it when the node begins a new generation, since changes may have completed
    /// without it.
    package mutating func endPatience(now: Instant) {
        floor = level
        behind = behind.mapValues { _ in now }
    }

    /// While other gateways are applying a change, a new link gets as much time as they have left.
    package func admits(_ link: GatewayLink) -> Bool {
        link.caller.worker == GatewayLink.topologyWorker || link.accessLevel ?? level >= (isSettled ? level : floor)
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
        if known < level { behind[link.number] = nextDeadline }
    }

    /// A gateway may turn to a node that has a lower level, but never takes a change back.
    mutating func note(_ applied: UInt64, on link: UInt32, now: Instant) {
        guard let known = levels[link], applied > known || behind[link] == nil else { return }
        levels[link] = max(known, applied)
        behind[link] = max(known, applied) < level ? now.advanced(byMilliseconds: Self.patienceMilliseconds) : nil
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
