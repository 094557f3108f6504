import ClusterCore

/// Adds reserved memory to a third of the random schedules. It has a generator of its own, so the other draws do not change.
enum ReservationDraw {
    /// The registers' keys begin with `r`, and those of bursts with `b`.
    private static let candidates: [Reservation.Keys] = [
        .prefix("r"), .prefix("r1"), .prefix("r2"), .prefix("b"), .prefix("b1"), .sessions,
    ]

    static func apply(to scenario: inout Scenario, seed: UInt64) {
        var random = Xoshiro256(seed: seed ^ 0x7265_7376)
        guard Int.random(in: 0..<3, using: &random) == 0 else { return }
        for _ in 0..<Int.random(in: 0...2, using: &random) {
            let place = Int.random(in: scenario.steps.indices, using: &random)
            scenario.steps.insert(.reserve(list(counts: 0...4, using: &random)), at: place)
        }
        scenario.steps.insert(.reserve(list(counts: 1...4, using: &random)), at: 0)
        scenario.steps += MachineFaults.calm + [.checkReservations]
    }

    private static func list(counts: ClosedRange<Int>, using random: inout Xoshiro256) -> Reservations {
        let keys = candidates.shuffled(using: &random).prefix(Int.random(in: counts, using: &random))
        let list = keys.map { Reservation($0, permille: 10 * Int.random(in: 3...(96 / keys.count), using: &random)) }
        guard let valid = try? Reservations(list) else { preconditionFailure("\(list) is no valid list") }
        return valid
    }
}
