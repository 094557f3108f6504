import ClusterCore

/// A node's random numbers and message sequence numbers. All parts of `Membership` draw from one source, so one seed
/// determines a run, and an ack matches at most one ping.
struct NumberSource: RandomNumberGenerator, Sendable {
    private var random: Xoshiro256
    private var sequence: UInt32
    /// The first nonce for hellos. It differs between the starts of a node.
    let firstNonce: UInt32

    init(seed: UInt64) {
        var random = Xoshiro256(seed: seed)
        firstNonce = UInt32.random(in: 1...UInt32.max / 2, using: &random)
        sequence = UInt32.random(in: 1...1_000_000, using: &random)
        self.random = random
    }

    mutating func next() -> UInt64 { random.next() }

    /// Never returns 0, which asks for no acknowledgement.
    mutating func nextSequence() -> UInt32 {
        sequence = sequence == .max ? 1 : sequence + 1
        return sequence
    }

    /// Draws a whole number of milliseconds from the upper half of `milliseconds`.
    mutating func jittered(_ milliseconds: UInt64) -> UInt64 {
        UInt64.random(in: (milliseconds - milliseconds / 2)...milliseconds, using: &random)
    }
}
