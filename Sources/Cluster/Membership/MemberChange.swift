import ClusterCore

/// A change of another member's record. Each part of `Membership` updates its own state from it.
struct MemberChange: Sendable {
    /// Nil if the member was unknown.
    let old: MemberRecord?
    let new: MemberRecord

    /// Whether a known member has a new generation.
    var isRestart: Bool { old.map { $0.generation != new.generation } ?? false }

    /// Whether a member that was marked down has refuted that.
    var isReturn: Bool { old?.liveness == .down && new.liveness == .alive && !new.isTombstone && !isRestart }

    /// The events for the log. `reporter` is the node that reported the change.
    func events(reporter: NodeID?) -> [MembershipEvent] {
        guard let old else { return new.isTombstone ? [] : [.joined(new)] }
        let (id, name) = (new.id, new.name)
        if new.isTombstone {
            guard !old.isTombstone || isRestart else { return [] }
            return [new.lifecycle == .left ? .left(id, name: name) : .forgotten(id, name: name)]
        }
        var events: [MembershipEvent] = []
        if isRestart { events.append(old.isTombstone ? .joined(new) : .restarted(new)) }
        let isNewEvidence = isRestart || new.incarnation != old.incarnation
        if new.liveness == .suspect, isNewEvidence || old.liveness != .suspect {
            events.append(.suspected(id, name: name, by: reporter))
        } else if new.liveness == .down, isNewEvidence || old.liveness != .down {
            events.append(.down(id, name: name))
        } else if new.liveness == .alive, old.liveness != .alive, !isRestart {
            events.append(.refuted(id, name: name))
        }
        if new.isDamped != old.isDamped, !isRestart {
            events.append(new.isDamped ? .damped(id, name: name) : .undamped(id, name: name))
        }
        return events
    }
}
