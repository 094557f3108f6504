/// Recognizes a connection that misses each key twice before it refills it, as double-checked locking does.
///
/// Its first misses are never refilled, and would shorten all refills of their keys for a window after a delete. Two threads
/// on one connection can look the same once, but their second refill, or any refill after a single miss, gives them away.
struct DoubleCheckDetector {
    /// So many refills in a row must fit: the connection's first ones, or those after one that did not.
    private static let initialRounds: UInt8 = 3
    private static let laterRounds: UInt8 = 16

    /// The key of the last miss; 0 after a refill.
    private var hash: UInt64 = 0
    private var isRepeated = false
    private var roundsLeft = DoubleCheckDetector.initialRounds

    mutating func noteMiss(_ hash: UInt64) {
        isRepeated = hash == self.hash
        self.hash = hash
    }

    /// Returns whether the refill is taken to belong to the connection's last miss, and to no older one.
    ///
    /// - Parameter isOwnSet: it is a `set` with a miss on this connection. If that miss was another thread's after all, that
    ///   thread's `set` replaces the value, which an `add` would not.
    mutating func noteRefill(_ hash: UInt64, isOwnSet: Bool) -> Bool {
        roundsLeft = isOwnSet && isRepeated && hash == self.hash ? max(roundsLeft, 1) - 1 : Self.laterRounds
        self.hash = 0
        return roundsLeft == 0
    }
}
