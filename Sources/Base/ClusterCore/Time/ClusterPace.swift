/// The intervals that grow with the cluster.
///
/// What every member does at a fixed rate, and all others have to process, costs the square of the members. A large cluster
/// therefore does these things less often and in larger batches. Leases and elections keep their times.
package struct ClusterPace: Hashable, Sendable {
    /// Up to so many members, every interval is at its minimum.
    package static let smallMembersMax = 8

    private let members: Int

    package init(members: Int = 1) { self.members = members }

    package var isLarge: Bool { members > Self.smallMembersMax }

    /// Between two batches of a node's proposals. The removal of a replica does not wait.
    package var batchMilliseconds: UInt64 { scaled(perMember: 1, in: 5...100) }

    /// The minimum time for collecting the proposals that no client waits for.
    package var deferralMilliseconds: UInt64 { scaled(perMember: 4, in: 20...250) }

    /// Between two pulls of a non-voter while entries keep coming. Writes wait this long for a handoff, so it stays short.
    package var feedMilliseconds: UInt64 { scaled(perMember: 1, in: 0...30) }

    /// Between two pulls of a node that has no log or no quorum.
    package var searchMilliseconds: UInt64 { scaled(perMember: 5, in: 60...500) }

    /// Between two ticks of the control plane while the cluster changes.
    package var tickMilliseconds: UInt64 { scaled(perMember: 1, in: 10...60) }

    /// The least average time between two reports of a node to all others.
    package var reportMilliseconds: UInt64 { scaled(perMember: 20, in: 0...5000) }

    /// Between two rounds of a node's access hints and eviction reports; 0 if there are no rounds.
    package var hintMilliseconds: UInt64 { scaled(perMember: 20, in: 0...2000) }

    /// The longest delay before a member that does not answer is dialed again.
    package var redialMillisecondsMax: UInt64 { scaled(perMember: 20, in: 50...1000) }

    /// Over how many rounds a node spreads a question to all members.
    package var surveyRounds: Int { isLarge ? (members + 3) / 4 : 1 }

    private func scaled(perMember milliseconds: UInt64, in range: ClosedRange<UInt64>) -> UInt64 {
        min(max(isLarge ? milliseconds * UInt64(members) : 0, range.lowerBound), range.upperBound)
    }
}
