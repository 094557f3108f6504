import ClusterCore

// Less common requests. They use the same keys as the basic ones, so all are checked together.

extension World {
    /// The first key of the counters that use `decr` and of the lists that use `prepend`.
    static let firstReversedKey = 100
    private static let reversedKeys = 4
    /// Wall clocks of two nodes differ by this at most, and expiry counts whole seconds.
    var expiryTolerance: UInt64 {
        (UInt64(2 * max(options.skewMilliseconds, WorldOptions.skewMillisecondsMax)) + 1000) * 1_000_000
    }
    /// A time to live that outlasts every run.
    private static let longLifeSeconds = 5000

    /// A request of the rarer kinds.
    func nextVariety(_ client: Client) -> (Command, String) {
        func command(_ kind: Command.Kind) -> Command { Command(kind: kind, invoked: time) }
        func write(_ key: Int, seconds: Int = 0) -> (number: Int, text: String) {
            let gone = seconds == 0 ? .max : time + UInt64(seconds) * 1_000_000_000
            return history.beginStore(key, at: time, expiresAt: gone)
        }
        let key = Int.random(in: 0..<options.load.registerKeys, using: &client.random)
        let reversed = Self.firstReversedKey + Int.random(in: 0..<Self.reversedKeys, using: &client.random)
        switch Int.random(in: 0..<9, using: &client.random) {
        case 0:
            let seconds = [1, 3, 40].randomElement(using: &client.random) ?? 1
            let (number, text) = write(key, seconds: seconds)
            return (
                command(.set(key, write: number)),
                "set \(registers[key]) 0 \(seconds) \(text.utf8.count)\r\n\(text)\r\n"
            )
        case 1:
            history.prolong(key, at: time)
            let touch = Command(kind: .touch(key), invoked: time, prolonged: key)
            return (touch, "touch \(registers[key]) \(Self.longLifeSeconds)\r\n")
        case 2:
            history.prolong(key, at: time)
            let get = Command(kind: .get([key]), invoked: time, prolonged: key)
            return (get, "gat \(Self.longLifeSeconds) \(registers[key])\r\n")
        case 3:
            let (number, text) = write(key)
            return (command(.add(key, write: number)), "add \(registers[key]) 0 0 \(text.utf8.count)\r\n\(text)\r\n")
        case 4:
            let (number, text) = write(key)
            return (
                command(.replace(key, write: number)), "replace \(registers[key]) 0 0 \(text.utf8.count)\r\n\(text)\r\n"
            )
        case 5:
            // The set has no reply, and the reply to the get verifies that none was sent.
            let text = write(key).text
            let get = Command(kind: .get([key]), invoked: time, quietKey: key)
            return (get, "set \(registers[key]) 0 0 \(text.utf8.count) noreply\r\n\(text)\r\nget \(registers[key])\r\n")
        case 6:
            let ticket = history.beginIncrement(reversed, at: time)
            return (command(.increment(reversed, ticket: ticket)), "decr c\(reversed) 1\r\n")
        case 7:
            let token = history.beginAppend(reversed, at: time)
            let text = "t\(token),"
            return (
                command(.append(reversed, token: token)), "prepend l\(reversed) 0 0 \(text.utf8.count)\r\n\(text)\r\n"
            )
        default: return (command(.readList(reversed)), "get l\(reversed)\r\n")
        }
    }

    /// The size of a value's padding, now and then up to a megabyte.
    func paddingBytes(_ client: Client) -> Int {
        let oneIn = options.load.largeOneIn
        let isLarge = oneIn > 0 && Int.random(in: 0..<oneIn, using: &client.random) == 0
        let bytesMax = isLarge ? Payload.paddingBytesMax : options.load.valueBytesMax
        return Int.random(in: 0...bytesMax, using: &client.random)
    }

    /// Maps the value of a decrementing counter to that of one that increments from the same base.
    static func risen(_ value: UInt64, of key: Int) -> UInt64 {
        guard key >= firstReversedKey else { return value }
        return value / 1_000_000 * 1_000_000 + (999_999 - value % 1_000_000)
    }

    /// Maps a list built by `prepend` to one built by `append`.
    static func appended(_ text: String, of key: Int) -> String {
        guard key >= firstReversedKey, let start = text.lastIndex(of: "s") else { return text }
        return String(text[start...] + text[..<start])
    }
}
