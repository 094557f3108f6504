package import Membership

/// What a restart of all nodes does about the member whose turn it is.
package enum RestartTurn: Hashable, Sendable {
    case restart
    /// The member has left the cluster.
    case skip
    /// A drain or a join is under way, which can take minutes.
    case awaitChange(String)
    /// A restart would be a risk now.
    case awaitHealth(String)

    /// - Parameters:
    ///   - members: without those that have left.
    ///   - isForced: only the member's own drain is waited for, because a draining node refuses every restart.
    package init(of name: String, among members: [MemberRecord], isUnderReplicated: Bool, isForced: Bool) {
        guard let member = members.first(where: { $0.name == name }) else {
            self = .skip
            return
        }
        if isForced {
            self = member.isLiving && member.lifecycle == .draining ? .awaitChange("\(name) is draining") : .restart
        } else if let down = members.first(where: { !$0.isLiving }) {
            self = .awaitHealth("\(down.name) is down")
        } else if let changing = members.first(where: { $0.lifecycle != .up }) {
            self = .awaitChange("\(changing.name) is \(changing.lifecycle)")
        } else {
            self = isUnderReplicated ? .awaitHealth("some slices are under-replicated") : .restart
        }
    }

    /// Why the restart has to wait; nil if it does not.
    package var obstacle: String? {
        switch self {
        case .restart, .skip: nil
        case .awaitChange(let reason), .awaitHealth(let reason): reason
        }
    }
}
