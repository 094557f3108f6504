package import ClusterCore

/// Counts wrong guesses, by where they come from.
package struct GuessCounter: Sendable {
    /// How many wrong guesses may come from one place within `milliseconds`.
    package static let guessesMax = 10
    package static let milliseconds: UInt64 = 60_000
    /// Of how many places guesses are remembered; beyond it the oldest are forgotten.
    package static let placesMax = 4096

    /// Whoever shares an address, or is on this host.
    package enum Place: Hashable, Sendable {
        case here
        case address(IPAddress)

        package init(_ address: IPAddress?) {
            switch address {
            case nil: self = .here
            // Whoever has an IPv6 address has 2^64 of them.
            case .v6(let high, _)?: self = .address(.v6(high, 0))
            case let address?: self = .address(address)
            }
        }
    }

    private struct Guesses {
        var count = 0
        var since: Instant
    }

    private var guesses: [Place: Guesses] = [:]

    package init() {}

    package func isOver(_ place: Place, _ now: Instant) -> Bool {
        guard let guesses = guesses[place] else { return false }
        return guesses.count >= Self.guessesMax && now.milliseconds(since: guesses.since) < Self.milliseconds
    }

    package mutating func note(_ place: Place, _ now: Instant) {
        if let known = guesses[place], now.milliseconds(since: known.since) < Self.milliseconds {
            guesses[place]?.count += 1
            return
        }
        if guesses.count >= Self.placesMax, let oldest = guesses.min(by: { $0.value.since < $1.value.since }) {
            guesses[oldest.key] = nil
        }
        guesses[place] = Guesses(count: 1, since: now)
    }
}
