/// The latest round trips of gossip's pings to one member. They include the time that the member took to answer.
package struct RoundTrips: Hashable, Sendable {
    private static let samplesMax = 3

    /// In microseconds, the newest last.
    private var samples: [UInt64] = []

    package init() {}

    /// The shortest, in microseconds, because a single late answer says nothing about the member; nil before the first.
    package var microseconds: UInt64? { samples.min() }

    /// Whether there are enough samples to call a member slow.
    package var isSteady: Bool { samples.count == Self.samplesMax }

    package mutating func note(nanoseconds: UInt64) {
        if isSteady { samples.removeFirst() }
        samples.append(nanoseconds / 1000)
    }
}
