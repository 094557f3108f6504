import ClusterCore

/// A client's deep pipelines for a key of its own. Each reply must be the one that the requests before it determine, so a
/// request that overtakes another, or runs twice, is found.
///
/// Some pipelines only read a register, which other clients write meanwhile. No read may return an older value than the
/// one before it.
struct KeyPipeline {
    enum Step: Equatable {
        case get, delete, increment, append
        case set(UInt64)
        case add(UInt64)
    }

    private static let countMax = 24
    /// With more digits, the value would be no counter.
    private static let appendsMax = 5

    /// Nil until the first pipeline, and once the outcome of a request is unknown. The next pipeline takes a new key.
    private var key: String?
    private var firstSentAt: UInt64 = 0
    /// What the answered requests have left, and when the last write of it was sent.
    private var item: (value: UInt64, storedAt: UInt64)?
    private var appendCount = 0

    /// For each register, the write that the last read has returned among the requests sent at `readsSentAt`.
    private var lastReads: [Int: Int] = [:]
    private var readsSentAt: UInt64 = 0

    mutating func lose() { key = nil }

    /// The client must have no request in flight.
    mutating func draw(in world: World, using random: inout Xoshiro256) -> [(Command, String)] {
        if Int.random(in: 0..<3, using: &random) == 0 { return Self.drawReads(in: world, using: &random) }
        if key == nil || appendCount >= Self.appendsMax || world.history.splitUntil >= firstSentAt {
            self = KeyPipeline(key: "p\(world.history.newLife())", firstSentAt: world.time)
        }
        guard let key else { return [] }
        // Each write waits for the reads before it, so only a pipeline without them is in flight all at once.
        let hasReads = Bool.random(using: &random)
        let count = Int.random(in: 2...Self.countMax, using: &random)
        // Reads between sets and deletes end with those writes.
        let kinds = hasReads && count % 4 == 0 ? [0, 1, 8, 20, 21, 22] : Array(0..<(hasReads ? 26 : 20))
        return (0..<count).map { index in
            let value = UInt64.random(in: 1000...9999, using: &random) * 1000
            let (step, text): (Step, String) =
                switch index == count - 1 ? 20 : kinds[Int.random(in: kinds.indices, using: &random)] {
                case 0..<3: (.set(value), "set \(key) 0 0 7\r\n\(value)")
                case 3..<8: (.add(value), "add \(key) 0 0 7\r\n\(value)")
                case 8..<11: (.delete, "delete \(key)")
                case 11 where appendCount < Self.appendsMax: (.append, "append \(key) 0 0 1\r\n7")
                case 11..<20: (.increment, "incr \(key) 1")
                default: (.get, "get \(key)")
                }
            if step == .append { appendCount += 1 }
            return (Command(kind: .step(step, key: key), invoked: world.time), text + "\r\n")
        }
    }

    private static func drawReads(in world: World, using random: inout Xoshiro256) -> [(Command, String)] {
        let key = Int.random(in: 0..<world.options.load.registerKeys, using: &random)
        let name = world.registers[key]
        return (0..<Int.random(in: 2...countMax / 2, using: &random)).map { _ in
            let (kind, text): (Command.Kind, String) =
                switch Int.random(in: 0..<4, using: &random) {
                case 0: (.get([key, key]), "get \(name) \(name)")
                case 1: (.metaGet(key), "mg \(name) v")
                default: (.get([key]), "get \(name)")
                }
            return (Command(kind: kind, invoked: world.time), text + "\r\n")
        }
    }

    /// Judges a hit of a register, in any of the client's pipelines.
    mutating func judge(read write: Int, of key: Int, _ command: Command, in world: World) {
        if readsSentAt != command.invoked { (lastReads, readsSentAt) = ([:], command.invoked) }
        guard let earlier = lastReads.updateValue(write, forKey: key), earlier != write else { return }
        world.history.checkReadOrder(of: key, first: earlier, then: write, command)
    }

    mutating func judge(_ step: Step, _ answer: Answer, _ command: Command, at process: Process?, in world: World) {
        guard let key, world.history.splitUntil < firstSentAt else { return }
        let before = item
        var reply = answer.line
        if case .values(let values) = answer { reply = values.first?.text ?? "END" }
        let isFound: Bool
        switch step {
        case .set(let value):
            item = (value, command.invoked)
            return
        case .add(let value):
            isFound = reply != "STORED"
            if !isFound { item = (value, command.invoked) }
            if isFound, before == nil, world.excuseRefusal(of: key, command, at: process) { return }
        case .get: isFound = reply != "END"
        case .delete: (isFound, item) = (reply == "DELETED", nil)
        case .increment, .append:
            isFound = reply != "NOT_FOUND" && reply != "NOT_STORED"
            item = isFound ? before.map { (step == .append ? $0.value * 10 + 7 : $0.value + 1, command.invoked) } : nil
        }
        guard isFound else {
            let expectation = world.history.expectation(of: key, storedAt: before?.storedAt)
            return world.judgeMiss(of: key, expectation, command, at: process)
        }
        let showsValue = step == .get || step == .increment
        guard before == nil || (showsValue && UInt64(reply) != item?.value) else { return }
        world.fail(
            "REORDERED: \(step) of \(key) through \(process?.node.name ?? "nobody") in"
                + " \(History.span(command.invoked, world.time)) got \(reply), but the client's earlier requests"
                + " have left \(before.map { "\($0.value)" } ?? "nothing")"
        )
        lose()
    }
}
