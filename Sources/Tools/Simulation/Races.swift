// Many clients miss one key at once, and one of them alone is told to make the value anew: `mg key v N60` creates the
// item and answers `W` to its maker, `Z` to everybody else. Whoever serves the key next knows who has won, so that a second
// one is named only where all replicas are lost.

/// What the requesters for one key were told.
struct Race {
    /// When the first winner asked.
    var wonSince: UInt64?
    /// Whether somebody who asked was never answered, and may have won.
    var isUnclear = false
}

extension World {
    /// How long clients ask for the same key, in milliseconds.
    private static let raceMilliseconds: UInt64 = 40
    private static let racesAtOnce = 3

    /// What a client says that races.
    func nextRace(_ client: Client) -> (Command, String) {
        if Int.random(in: 0..<8, using: &client.random) == 0 {
            // An item that is touched at every read: its replicas hear of that without the value.
            let key = Int.random(in: 0..<options.load.registerKeys, using: &client.random)
            return (Command(kind: .metaGet(key), invoked: time), "mg \(registers[key]) v T0\r\n")
        }
        let round = Int(time / 1_000_000 / Self.raceMilliseconds) * Self.racesAtOnce
        let race = round + Int.random(in: 0..<Self.racesAtOnce, using: &client.random)
        return (Command(kind: .race(race), invoked: time), "mg w\(race) v N60\r\n")
    }

    /// Judges the answer to one who raced.
    func judge(race: Int, _ answer: Answer, _ command: Command) {
        guard case .meta(let flags, _) = answer else {
            races[race, default: Race()].isUnclear = true
            return
        }
        // No node served the key for as long as a request waits.
        if flags.first == "EN" {
            races[race, default: Race()].isUnclear = true
            return
        }
        var state = races[race, default: Race()]
        if flags.contains("W") {
            if let first = state.wonSince, first > monitor.excusedUntil, !monitor.isLossAllowed {
                fail("w\(race) has two winners; the first asked at \(first / 1_000_000) ms")
            }
            state.wonSince = state.wonSince ?? command.invoked
        } else if !flags.contains("Z") {
            fail("w\(race) answered neither W nor Z: \(flags)")
        }
        races[race] = state
    }

    /// At the end, every key that was asked for had a winner.
    package func checkRaces() {
        for (race, state) in races.sorted(by: { $0.key < $1.key }) where state.wonSince == nil && !state.isUnclear {
            fail("w\(race) has no winner")
            return
        }
    }
}
