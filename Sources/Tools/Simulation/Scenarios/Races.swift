// Stampede protection: many clients miss one key at once, and exactly one wins the right to recompute the value. `mg
// key v N60` creates the item, and returns `W` to the winner and `Z` to all others. The key's next primary knows of the
// winner, so there can be a second one only if all replicas are lost.

/// The outcome of the requests for one key.
struct Race {
    /// When the first winner asked.
    var wonSince: UInt64?
    /// Whether a client got no reply, and so may have won.
    var isUnclear = false
}

extension World {
    /// How long clients ask for the same key, in milliseconds.
    private static let raceMilliseconds: UInt64 = 40
    private static let racesAtOnce = 3

    /// A racing client's next request.
    func nextRace(_ client: Client) -> (Command, String) {
        if Int.random(in: 0..<8, using: &client.random) == 0 {
            // An item that is touched at every read: that is replicated without the value.
            let key = Int.random(in: 0..<options.load.registerKeys, using: &client.random)
            history.prolong(key, at: time)
            return (Command(kind: .metaGet(key), invoked: time, prolonged: key), "mg \(registers[key]) v T0\r\n")
        }
        let round = Int(time / 1_000_000 / Self.raceMilliseconds) * Self.racesAtOnce
        let race = round + Int.random(in: 0..<Self.racesAtOnce, using: &client.random)
        return (Command(kind: .race(race), invoked: time), "mg w\(race) v N60\r\n")
    }

    /// Checks the reply to a racing client.
    func judge(race: Int, _ answer: Answer, _ command: Command, at process: Process?) {
        log("w\(race) at \(process?.node.name ?? "no node") since \(History.milliseconds(command.invoked)): \(answer)")
        guard case .meta(let flags, _) = answer else {
            races[race, default: Race()].isUnclear = true
            return
        }
        // No node served the key for as long as a request waits.
        if flags.first == "EN" {
            let request = command.failed(at: process, timeoutMilliseconds: options.load.writeTimeoutMilliseconds)
            judgeFailure(request, "w\(race) was not created")
            races[race, default: Race()].isUnclear = true
            return
        }
        var state = races[race, default: Race()]
        if flags.contains("W") {
            if let first = state.wonSince { judgeSecondWinner(of: "w\(race)", since: min(first, command.invoked)) }
            state.wonSince = state.wonSince ?? command.invoked
        } else if !flags.contains("Z") {
            fail("w\(race) answered neither W nor Z: \(flags)")
        }
        races[race] = state
    }

    private func judgeSecondWinner(of key: String, since first: UInt64) {
        if case .absent(let excuse) = history.expectation(of: key, storedAt: first) { return history.use(excuse) }
        if let excuse = lossExcuse(for: key, storedAt: first, askedAt: first) { return history.use(excuse) }
        fail("\(key) has two winners in \(History.span(first, time))")
    }

    /// At the end, every key that was asked for had a winner.
    package func checkRaces() {
        for (race, state) in races.sorted(by: { $0.key < $1.key }) where state.wonSince == nil && !state.isUnclear {
            fail("w\(race) has no winner")
            return
        }
    }
}
