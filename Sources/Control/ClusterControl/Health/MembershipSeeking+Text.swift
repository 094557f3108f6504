import Membership

extension MembershipSeeking {
    /// Which seeds a node waits for, in words.
    var text: String {
        if let delay { return delay.description }
        var unresolved: [String] = []
        var silent: [String] = []
        var foreign: [String] = []
        var differing: [String] = []
        for contact in contacts {
            switch contact.answer {
            case .unresolved: unresolved.append(contact.label)
            case .silent: silent.append(contact.label)
            case .foreign(let name): foreign.append("\(contact.label) belongs to cluster \(name)")
            case .seeking(_, agrees: false) where needed > 0: differing.append(contact.label)
            case .itself, .seeking, .joined: break
            }
        }
        // A node that is not a seed can only join.
        var text =
            needed > 0
            ? "waiting for seeds: \(agreeing) of the \(needed) needed to bootstrap agree"
            : "waiting for seeds: none is part of this cluster"
        if let shortGroup {
            text += "; \(shortGroup) lists too few machines for a new group: start more, or run 'henge form' on one"
        }
        for line in foreign { text += "; " + line }
        if !differing.isEmpty { text += "; no agreement on the seeds with " + differing.joined(separator: ", ") }
        if !unresolved.isEmpty { text += "; cannot resolve " + unresolved.joined(separator: ", ") }
        if !silent.isEmpty { text += "; no answer from " + silent.joined(separator: ", ") }
        return text
    }
}
