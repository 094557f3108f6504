package import ClusterCore

/// Decides from which member a node takes newer access files, and when a starting node may rely on its own.
///
/// A node tells each living member the revisions of its files, and learns theirs from the reply. It repeats that only when
/// its revisions change or the member has been down, so a quiet cluster exchanges nothing.
package struct RevisionSurvey: Sendable {
    /// The revision of the bundle that each file is from, by the file's name.
    package typealias Revisions = [String: Int]

    /// Whom the node admits. It only rises.
    package enum Access: Comparable, Sendable {
        case nobody
        /// The node uses the files that it has for tokens and gateway keys, so that operators can examine an outage.
        case allButClients
        case all
    }

    /// What the node knows of its cluster. A member's id changes with its generation.
    package struct View: Sendable {
        package var own: String
        /// The other members that are alive.
        package var living: [String]
        /// Empty unless the node is in contact with a quorum.
        package var voters: [String]

        package init(own: String, living: [String], voters: [String]) {
            (self.own, self.living, self.voters) = (own, living, voters)
        }
    }

    /// How long a start waits for the other living members after a quorum of the voters has replied.
    static let patienceMilliseconds: UInt64 = 1000
    /// How long a former member without a quorum admits nobody.
    static let outageMilliseconds: UInt64 = 5000
    /// When files that could not be stored or used are fetched again.
    static let retryMilliseconds: UInt64 = 5000

    private struct Member {
        /// The highest that it has reported.
        var revisions: Revisions = [:]
        /// Whether it knows this node's present revisions.
        var isTold = false
        /// Its revisions when this node last took what it offered. A member may withhold a file, and this node may decline one.
        var fetched: Revisions?
        var retryAt: Instant?
    }

    package private(set) var access: Access
    private var own: Revisions = [:]
    /// The living members that have reported their revisions.
    private var members: [String: Member] = [:]
    private var quorumSince: Instant?
    /// Nil for a node that has never been a member, whose bundle may be of any age.
    private let outageAt: Instant?

    /// - Parameter waits: false if the process admits everybody from its start, as after a hot restart.
    package init(waits: Bool, wasMember: Bool, now: Instant) {
        access = waits ? .nobody : .all
        outageAt = wasMember ? now.advanced(byMilliseconds: Self.outageMilliseconds) : nil
    }

    /// The members that are to be told this node's revisions.
    package mutating func untold(in view: View, own revisions: Revisions) -> [String] {
        members = members.filter { view.living.contains($0.key) }
        if revisions != own { members = members.mapValues { Member(revisions: $0.revisions) } }
        own = revisions
        return view.living.filter { members[$0]?.isTold != true }
    }

    /// Takes a member's revisions, from its reply or from its own request.
    package mutating func note(_ revisions: Revisions, of member: String, isReply: Bool) {
        members[member, default: Member()].revisions.merge(revisions, uniquingKeysWith: max)
        if isReply { members[member]?.isTold = true }
    }

    /// The member whose files are to be fetched now, with its revisions.
    package func source(in view: View, now: Instant) -> (member: String, revisions: Revisions)? {
        let due = ahead(in: view).first { members[$0]?.retryAt ?? now <= now }
        return due.map { ($0, members[$0]?.revisions ?? [:]) }
    }

    /// - Parameter revisions: those that `source` has returned.
    package mutating func noteFetched(_ revisions: Revisions, from member: String) {
        members[member]?.fetched = revisions
        members[member]?.retryAt = nil
    }

    /// The member's files have arrived, but could not be stored or used.
    package mutating func noteUnusable(from member: String, now: Instant) {
        members[member]?.retryAt = now.advanced(byMilliseconds: Self.retryMilliseconds)
    }

    package mutating func advance(to now: Instant, in view: View) {
        let replies = view.voters.count { $0 == view.own || members[$0] != nil }
        quorumSince = 2 * replies > view.voters.count ? quorumSince ?? now : nil
        guard let quorumSince else {
            if let outageAt, outageAt <= now { access = max(access, .allButClients) }
            return
        }
        let isComplete = view.living.allSatisfy { members[$0] != nil }
        guard isComplete || now.milliseconds(since: quorumSince) >= Self.patienceMilliseconds else { return }
        let ahead = ahead(in: view)
        // A node that refused gateways for good would make its slices unavailable to them.
        if ahead.allSatisfy({ members[$0]?.retryAt != nil }) {
            access = max(access, ahead.isEmpty ? .all : .allButClients)
        }
    }

    /// The members with a newer file that this node has not been offered yet.
    private func ahead(in view: View) -> [String] {
        view.living.filter { id in
            guard let member = members[id], member.fetched != member.revisions else { return false }
            return own.contains { member.revisions[$0.key] ?? 0 > $0.value }
        }
    }
}
