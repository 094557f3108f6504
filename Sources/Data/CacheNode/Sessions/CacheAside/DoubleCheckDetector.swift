/// Recognizes a connection that misses each key twice before it refills it, as double-checked locking does.
///
/// Its first misses are never refilled, and would shorten all refills of their keys for a window after a delete. A *round* is
/// the connection's consecutive misses of one key, and their refill. Only the misses of earlier rounds are disregarded:
/// threads may share the connection, and any miss of this round may be that of the refilling thread.
struct DoubleCheckDetector {
    /// How many rounds in a row must fit the pattern: at the start of a connection, and after a round that did not.
    private static let initialRounds: UInt8 = 3
    private static let laterRounds: UInt8 = 16

    /// The key of the present round; 0 after a refill.
    private var hash: UInt64 = 0
    /// The bound of that round's first miss.
    private var firstBound: UInt64 = 0
    /// Whether that round has more than one miss.
    private var isRepeated = false
    private var roundsLeft = DoubleCheckDetector.initialRounds

    mutating func noteMiss(_ hash: UInt64, bound: UInt64) {
        guard hash != self.hash else {
            isRepeated = true
            return
        }
        // The refill of the interrupted round may still come, from another thread.
        if isRepeated { roundsLeft = Self.laterRounds }
        (self.hash, firstBound, isRepeated) = (hash, bound, false)
    }

    /// Returns the oldest bound that the refill must be checked against, or nil if any open miss of its address counts.
    ///
    /// - Parameter isOwnSet: it is a `set` with a miss on this connection. If that miss was another thread's after all, that
    ///   thread's `set` replaces the value, which an `add` would not.
    mutating func noteRefill(_ hash: UInt64, isOwnSet: Bool) -> UInt64? {
        roundsLeft = isOwnSet && isRepeated && hash == self.hash ? max(roundsLeft, 1) - 1 : Self.laterRounds
        (self.hash, isRepeated) = (0, false)
        return roundsLeft == 0 ? firstBound : nil
    }
}
