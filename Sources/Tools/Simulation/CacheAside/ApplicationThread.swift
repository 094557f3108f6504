import ClusterCore

/// A thread of an application that uses the cache-aside pattern. It runs one operation at a time, and each calls `then`
/// when it has ended, with or without success.
final class ApplicationThread {
    struct Habits {
        var queryMilliseconds: ClosedRange<UInt64> = 10...30
        /// One miss in so many is never refilled; 0: none.
        var neverRefilledOneIn = 0
        /// It also uses meta commands, `noreply` and `add`, has slow queries, and closes connections during refills.
        var isVaried = false
    }

    /// A miss that the thread is going to refill.
    private struct Miss {
        var key: Int
        var version: Int
        var sentAt: UInt64
        var overlap: RowHistory.Overlap
        var connection: ApplicationConnection
        var life: Int
        var node: NodeID
        var pattern: AsidePattern
    }

    private static let slowQueryMilliseconds: ClosedRange<UInt64> = 300...1500
    private static let retryMilliseconds: UInt64 = 40

    private unowned let applications: Applications
    private let host: ApplicationHost
    private let number: Int
    private let habits: Habits
    private var random: Xoshiro256
    private(set) var queries = 0

    /// - Parameter number: unique within the host.
    init(_ applications: Applications, on host: ApplicationHost, number: Int, _ habits: Habits, seed: UInt64) {
        (self.applications, self.host, self.number, self.habits) = (applications, host, number, habits)
        random = Xoshiro256(seed: seed)
    }

    private var world: World { applications.world }
    private var name: String { "thread \(host.address % 1000).\(number) (\(host.style), \(host.machine.name))" }

    private func isDrawn(oneIn count: Int) -> Bool { count > 0 && Int.random(in: 0..<count, using: &random) == 0 }
    private func varies(oneIn count: Int) -> Bool { habits.isVaried && isDrawn(oneIn: count) }

    // MARK: - Reads

    /// Reads the keys, queries the rows that are missing, and refills them.
    func fetch(_ keys: [Int], _ pattern: AsidePattern = .queryAfterMiss, then: @escaping () -> Void) {
        guard pattern == .loadFirst else { return lookUp(keys, pattern, loaded: [:], then: then) }
        let loaded = Dictionary(uniqueKeysWithValues: keys.map { ($0, applications.rows.query($0)) })
        afterQuery { [self] in lookUp(keys, pattern, loaded: loaded, then: then) }
    }

    /// - Parameter loaded: the versions of the rows that the thread has already, by key.
    private func lookUp(_ keys: [Int], _ pattern: AsidePattern, loaded: [Int: Int], then: @escaping () -> Void) {
        let (connection, sentAt) = (host.connection(for: number), world.time)
        let (overlaps, life, node) = (keys.map(host.join), connection.life, host.machine.id)
        let end = { [host] in
            keys.forEach(host.leave)
            then()
        }
        read(keys, on: connection) { [self] missing in
            guard !missing.isEmpty else { return end() }
            queries += missing.count
            let misses = zip(keys, overlaps).filter { missing.contains($0.0) }.map { key, overlap in
                Miss(
                    key: key,
                    version: loaded[key] ?? applications.rows.query(key),
                    sentAt: sentAt,
                    overlap: overlap,
                    connection: connection,
                    life: life,
                    node: node,
                    pattern: pattern
                )
            }
            afterQuery { [self] in refill(misses[...], then: end) }
        }
    }

    private func afterQuery(_ body: @escaping () -> Void) {
        let range = varies(oneIn: 12) ? Self.slowQueryMilliseconds : habits.queryMilliseconds
        let nanoseconds = (range.lowerBound * 1_000_000)...(range.upperBound * 1_000_000)
        world.after(UInt64.random(in: nanoseconds, using: &random), body)
    }

    /// Calls `then` with the keys that missed; with none after an error.
    private func read(_ keys: [Int], on connection: ApplicationConnection, then: @escaping ([Int]) -> Void) {
        let (names, sentAt) = (keys.map(RowHistory.name), world.time)
        let isMeta = keys.count == 1 && varies(oneIn: 5)
        let text = isMeta ? "mg \(names[0]) v\r\n" : "get \(names.joined(separator: " "))\r\n"
        connection.send(text, expecting: isMeta ? .meta : .values) { [self] answer in
            let values: [String?]
            switch answer {
            case .values(let found): values = names.map { name in found.first { $0.key == name }?.text }
            case .meta(_, let value): values = [value]
            default:
                for key in keys { host.noteMiss(key) }
                return then([])
            }
            for (key, value) in zip(keys, values) where value == nil { host.noteMiss(key) }
            world.log("\(name) read \(names) since \(sentAt / 1_000_000): \(values.map { $0 ?? "miss" })")
            for (key, value) in zip(keys, values) { applications.judge(key, value, sentAt: sentAt) }
            then(zip(keys, values).filter { $0.1 == nil }.map(\.0))
        }
    }

    // MARK: - Refills

    private func refill(_ misses: ArraySlice<Miss>, then: @escaping () -> Void) {
        guard let miss = misses.first else { return then() }
        let next = { [self] in refill(misses.dropFirst(), then: then) }
        if isDrawn(oneIn: habits.neverRefilledOneIn) { return next() }
        if varies(oneIn: 25) {
            world.log("\(name) closes a connection")
            host.connection(for: number).close()
            if isDrawn(oneIn: 2) { return next() }
        }
        store(miss, isAdd: varies(oneIn: 4), then: next)
    }

    /// - Parameter repeated: the value of an attempt that got no reply.
    private func store(_ miss: Miss, isAdd: Bool, repeated: Int? = nil, then: @escaping () -> Void) {
        // A node with a new data directory is another node, where nothing is promised.
        let isSameNode = host.machine.id == miss.node || world.gatewayMachines.contains { $0 === host.machine }
        guard isSameNode, !applications.isLate(missedAt: miss.sentAt) else { return then() }
        let connection = host.connection(for: number)
        if connection !== miss.connection || connection.life != miss.life { miss.overlap.hasMoved = true }
        if let repeated { applications.rows.noteRepeated(repeated) }
        let value =
            repeated
            ?? applications.rows.begin(
                RowHistory.Refill(
                    key: miss.key,
                    version: miss.version,
                    missedAt: miss.sentAt,
                    overlap: miss.overlap,
                    isDedicated: host.style == .dedicated,
                    isGuarded: miss.pattern == .queryAfterMiss
                )
            )
        let (key, data) = (RowHistory.name(miss.key), "\(value)")
        var text = "\(isAdd ? "add" : "set") \(key) 0 0 \(data.utf8.count)"
        if !isAdd, repeated == nil, varies(oneIn: 6) {
            world.log("\(name) sends refill \(value): \(text) noreply")
            connection.sendQuietly("\(text) noreply\r\n\(data)\r\n")
            return then()
        }
        if !isAdd, varies(oneIn: 6) { text = "ms \(key) \(data.utf8.count)" }
        world.log("\(name) sends refill \(value): \(text)")
        connection.send("\(text)\r\n\(data)\r\n", expecting: .line) { [self] answer in
            world.log("\(name) refill \(value): \(answer.map { "\($0)" } ?? "no reply")")
            if applications.isLate(missedAt: miss.sentAt) { miss.overlap.hasLateRefill = true }
            // Libraries repeat a write after a timeout or a close.
            guard let answer else {
                return world.after(Self.retryMilliseconds * 1_000_000) { [self] in
                    store(miss, isAdd: isAdd, repeated: value, then: then)
                }
            }
            guard case .line = answer else { return then() }
            applications.rows.noteStored(value, by: world.time)
            guard isAdd else { return then() }
            // Django's `get_or_set` reads again, and does not refill that miss.
            read([miss.key], on: host.connection(for: number)) { _ in then() }
        }
    }

    // MARK: - Updates

    /// Commits a change of the row, and deletes its key.
    func update(_ key: Int, then: @escaping () -> Void) {
        let (ticket, text) = (applications.rows.commit(key, at: world.time), "delete \(RowHistory.name(key))")
        host.connection(for: number).send(text + "\r\n", expecting: .line) { [self] answer in
            world.log("\(name) \(text): \(answer.map { "\($0)" } ?? "no reply")")
            if case .line = answer { applications.rows.acknowledge(ticket, at: world.time) }
            then()
        }
    }

    /// Commits a change of the row, and stores it a little later, so that updaters overtake each other.
    func updateBySet(_ key: Int, then: @escaping () -> Void) {
        let ticket = applications.rows.commit(key, at: world.time)
        let value = applications.rows.beginUpdate(key, at: world.time)
        let (text, data) = ("set \(RowHistory.name(key)) 0 0", "\(value)")
        afterQuery { [self] in
            host.connection(for: number).send("\(text) \(data.utf8.count)\r\n\(data)\r\n", expecting: .line) {
                [self] answer in
                world.log("\(name) \(text) to \(value): \(answer.map { "\($0)" } ?? "no reply")")
                guard case .line = answer else { return then() }
                applications.rows.noteStored(value, by: world.time)
                applications.rows.acknowledge(ticket, at: world.time, startsHoldOff: !host.mayHaveMiss(of: key))
                then()
            }
        }
    }

    /// Commits a change of all rows, and flushes the cache.
    func flush(then: @escaping () -> Void) {
        let (ticket, write) = (applications.rows.commit(nil, at: world.time), world.history.beginFlush(at: world.time))
        host.connection(for: number).send("flush_all\r\n", expecting: .line) { [self] answer in
            world.log("\(name) flush_all: \(answer.map { "\($0)" } ?? "no reply")")
            world.history.endFlush(write, isDone: answer?.line == "OK", at: world.time)
            if answer?.line == "OK" { applications.rows.acknowledge(ticket, at: world.time) }
            then()
        }
    }
}
