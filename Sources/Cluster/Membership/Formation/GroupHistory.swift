import ClusterCore

/// Tells from the answers for a group's name which machines it no longer lists.
///
/// That does not prove a machine's end, because a name with health checks also omits those that are only cut off.
struct GroupHistory: Sendable {
    /// Route 53 returns at most so many addresses.
    private static let partialAnswerCount = 8
    /// Partial answers must omit a machine for this long per living member, because a larger group shows each less often.
    private static let omissionMilliseconds: UInt64 = 4000
    /// Beyond this many addresses, the history starts again.
    private static let addressesMax = 4 * SeedContacts.groupMachinesMax

    /// Empty if the last lookup has failed.
    private var answer: [Endpoint] = []
    /// When each address was last in an answer. Looked up only.
    private var listedAt: [Endpoint: Instant] = [:]
    private var began = Instant(nanoseconds: 0)

    mutating func note(_ answer: [Endpoint], now: Instant) {
        self.answer = answer
        if listedAt.isEmpty || listedAt.count > Self.addressesMax { (listedAt, began) = ([:], now) }
        for endpoint in answer { listedAt[endpoint] = now }
    }

    /// - Parameter living: the addresses of the living members, including this node.
    func omits(_ endpoint: Endpoint, living: [Endpoint], now: Instant) -> Bool {
        let listedCount = living.count { answer.contains($0) }
        // The name of a single machine has never listed the others.
        let isGroup = listedAt[endpoint] != nil || answer.count > 1
        guard isGroup, listedCount > 0, !answer.contains(endpoint) else { return false }
        guard answer.count == Self.partialAnswerCount || listedCount < living.count else { return true }
        return now.milliseconds(since: listedAt[endpoint] ?? began) >= Self.omissionMilliseconds * UInt64(living.count)
    }
}
