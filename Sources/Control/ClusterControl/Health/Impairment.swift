import ClusterCore
import Membership

/// A sick member, or a broken link to a member, as operators are told of it.
package struct Impairment: Hashable, Sendable {
    package enum State: String, Sendable {
        case sick
        case quarantined
        /// Some nodes or gateways reach it only through another member.
        case relayed
    }

    package let member: String
    package let state: State
    /// For the label of a metric.
    package let cause: String
    package let evidence: String
    let remedy: String
    /// The member is quarantined and still in the ring, so nothing resyncs its slices.
    var holdsBackReplicas = false
    /// The member loses the log's messages, at times or always, so a quorum cannot depend on it.
    var interruptsVoting = false

    var sentence: String {
        "\(member) \(state == .relayed ? "has a broken link" : "is \(state.rawValue)"): \(evidence)"
    }
    var warning: String { "\(sentence); \(remedy)" }

    private init(relayed name: String, links: [RelayedLink], gateways: Int) {
        (member, state, cause) = (name, .relayed, "broken_link")
        let callers = links.map(\.from) + (gateways == 0 ? [] : [gateways == 1 ? "1 gateway" : "\(gateways) gateways"])
        let relays = gateways > 0 ? "other nodes" : ClusterCondition.list(names: Array(Set(links.map(\.via))))
        evidence = "\(ClusterCondition.list(names: callers)) can reach it only through \(relays)"
        remedy = "check the firewall, routes and MTU on the way to its cluster port"
    }

    /// Returns one impairment for each member at the far end.
    static func relayed(_ links: [RelayedLink], gateways: [(name: String, count: Int)]) -> [Impairment] {
        Set(links.map(\.to) + gateways.map(\.name)).sorted().map { name in
            let count = gateways.first { $0.name == name }?.count ?? 0
            return Impairment(relayed: name, links: links.filter { $0.to == name }, gateways: count)
        }
    }

    /// The events for impairments that have ended or begun. Evidence that merely changes is no event.
    static func events(from old: [Impairment], to new: [Impairment]) -> [MembershipEvent] {
        func has(_ list: [Impairment], _ member: String, _ state: State) -> Bool {
            list.contains { $0.member == member && $0.state == state }
        }
        var events: [MembershipEvent] = []
        for ended in old where !has(new, ended.member, ended.state) {
            if ended.state == .sick, has(new, ended.member, .quarantined) { continue }
            events.append(.impairment(ended.eventKinds.end, name: ended.member, evidence: nil))
        }
        for begun in new where !has(old, begun.member, begun.state) {
            events.append(.impairment(begun.eventKinds.start, name: begun.member, evidence: begun.evidence))
        }
        return events
    }

    private var eventKinds: (start: MembershipEvent.Kind, end: MembershipEvent.Kind) {
        switch state {
        case .sick: (.sick, .sickEnded)
        case .quarantined: (.quarantined, .quarantineEnded)
        case .relayed: (.relayed, .relayEnded)
        }
    }
}
