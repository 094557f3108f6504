import ClusterCore

/// Records the clients' requests and replies, and checks their consistency.
///
/// A read may return any write that was not certainly overwritten before the read began: some write or delete that
/// began after the returned one was acknowledged and that had taken effect (was acknowledged, or seen by a read that
/// had ended) before the read began. A write without an answer may take effect at any time, or never, but not after its
/// client has timed out and closed the connection. A miss is judged
/// apart: a cache may lose an item, though not without an excuse, and what it has lost must not come back.
final class History {
    struct Write {
        var number: Int
        var isDelete: Bool
        var invoked: UInt64
        /// When its client got the acknowledgement; `.max` if it never did.
        var acknowledged = UInt64.max
        /// When it had certainly taken effect: acknowledged, or seen.
        var effectiveBy = UInt64.max
        /// When its client timed out. If it has any effect, that precedes the writes that began later.
        var abandonedAt = UInt64.max
        /// When it expires, by an accurate clock.
        var expiresAt = UInt64.max
        /// How long after its answer a flush takes effect, in nanoseconds.
        var delay: UInt64 = 0
        /// The keys of a flush; nil for all.
        var filter: FlushFilter?
        /// Of a flush by prefix: whether its node still works on it, and when it gave up.
        var isRunning: (() -> Bool)?
        var gaveUpAt: UInt64 = 0
        /// It certainly has no effect.
        var isVoid = false
        /// So large that it may be refused for lack of room, which removes the old value before the reply arrives.
        var isLarge = false
        var paddingBytes = 0
        /// When a delete has failed, or a value was refused for lack of room. See `LateRemovals` for the time after that.
        var failedAt = UInt64.max
    }

    /// What the clients' own requests have left in a key.
    enum Expectation: Equatable {
        case absent(Excuse)
        /// An item whose write began at that time, or a newer one.
        case stored(UInt64)
    }

    private struct Counter {
        var base: UInt64
        var invoked: UInt64
        var made = UInt64.max
        var isVoid = false
    }

    private struct Increment {
        var ticket: Int
        var invoked: UInt64
        var completed = UInt64.max
        var value: UInt64?
        var isVoid = false
    }

    private struct ListLife {
        var life: Int
        var invoked: UInt64
        var made = UInt64.max
        var isVoid = false
    }

    private struct Append {
        var token: Int
        var invoked: UInt64
        var completed = UInt64.max
        var isVoid = false
    }

    var onFailure: ((String) -> Void)?
    /// Why an item whose write began at that time may return after a miss.
    var returnExcuse: (String, UInt64) -> Excuse? = { _, _ in nil }
    /// The key that the nodes store for a name of this history.
    var storedKey: (String) -> [UInt8] = { Array($0.utf8) }
    /// When the last split brain ended: 0 if there was none, and the maximum while it lasts.
    var splitUntil: UInt64 = 0
    private(set) var excuses = ExcuseCounts()
    /// The last flush after an outage: when that outage began, when the flush was decided, and what it spares.
    var outageFlush: (began: UInt64, decided: UInt64, sessions: SessionPrefixes)?
    /// Times at which the cluster was calm, in order.
    private var calmTimes: [UInt64] = []
    private var counter = 0
    private var lives: UInt64 = 0
    private var writes: [Int: [Write]] = [:]
    private var flushes: [Write] = []
    /// For each key, until when a request may have been in flight that extends its expiry beyond the run.
    private var prolongedAt: [Int: UInt64] = [:]
    private var counters: [Int: [Counter]] = [:]
    private var increments: [Int: [Increment]] = [:]
    private var lists: [Int: [ListLife]] = [:]
    private var appends: [Int: [Append]] = [:]
    private var absences = Absences()

    /// How long a request may still take effect after its client gave up: until a paused node resumes.
    private static let aftermathNanoseconds: UInt64 = 20_000_000_000

    private func fail(_ text: String) { onFailure?(text) }

    /// Fails unless the request began before the end of a split brain.
    private func failOutsideSplit(_ invoked: UInt64, _ text: @autoclosure () -> String) {
        if invoked <= splitUntil { return use(.staleInSplit) }
        fail(text() + (splitUntil == 0 ? "" : "; a split brain had ended at \(Self.milliseconds(splitUntil))"))
    }

    func use(_ excuse: Excuse) { excuses.count(excuse) }

    var lastCalmTime: UInt64 { calmTimes.last ?? 0 }

    func noteCalm(at time: UInt64) { calmTimes.append(time) }

    func calmTime(after time: UInt64) -> UInt64? { calmTimes.first { $0 > time } }

    func writes(of key: Int) -> [Write] { writes[key] ?? [] }

    /// When a write can no longer take effect. Without a reply, that is the first calm moment after its retries.
    private func end(of write: Write) -> UInt64 {
        let known = min(write.acknowledged, write.failedAt)
        guard known == .max else { return known }
        // A frozen clock extends the retries.
        if write.isRunning?() == true { return .max }
        let retriedUntil = max(write.invoked + LateRemovals.retryNanoseconds, write.gaveUpAt)
        return calmTime(after: retriedUntil).map { $0 + write.delay } ?? .max
    }

    func newLife() -> UInt64 {
        lives += 1
        return lives
    }

    // MARK: - Missing keys

    /// A read has missed, or a write was refused because its key was missing.
    func noteAbsence(of key: String, _ command: Command, at time: UInt64) {
        // What an `add` has stored is judged as any other value.
        guard command.invoked > splitUntil, !command.isAdd else { return }
        absences.note(Absences.Absence(invoked: command.invoked, ended: time, isRefusal: command.isWrite), of: key)
    }

    /// The side that has served since then was discarded. What it lacked and did not write can return with the other side.
    func discardMisses(since time: UInt64) { absences.forgetMisses(since: time) }

    /// Fails if the key was missing between the moment at which its value was there and a command that has found that value.
    ///
    /// - Parameter missedSince: if set, misses count instead of refusals, and this is when the value's write began.
    private func checkReturn(of key: String, storedBy: UInt64, _ command: Command, missedSince: UInt64? = nil) {
        let isRefusal = missedSince == nil
        guard let absence = absences.find(key, after: storedBy, before: command.invoked, isRefusal: isRefusal) else {
            return
        }
        if let missedSince, let excuse = returnExcuse(key, missedSince) { return use(excuse) }
        failOutsideSplit(
            command.invoked,
            "RETURNED: \(key) has its value from before \(Self.milliseconds(storedBy)) ms, although it"
                + " \(isRefusal ? "refused a write" : "missed") in \(Self.span(absence.invoked, absence.ended)); read at \(Self.milliseconds(command.invoked))"
        )
    }

    // MARK: - Registers

    /// Returns the write's number, and the value to store.
    func beginStore(
        _ key: Int,
        at time: UInt64,
        paddingBytes: Int = 0,
        expiresAt: UInt64 = .max,
        isLarge: Bool = false
    ) -> (number: Int, text: String) {
        counter += 1
        var write = Write(number: counter, isDelete: false, invoked: time)
        (write.expiresAt, write.isLarge, write.paddingBytes) = (expiresAt, isLarge, paddingBytes)
        writes[key, default: []].append(write)
        return (counter, Payload.value(key: key, write: counter, paddingBytes: paddingBytes))
    }

    /// The same for a value of that size.
    func beginStore(_ key: Int, at time: UInt64, valueBytes: Int) -> (number: Int, text: String) {
        beginStore(
            key,
            at: time,
            paddingBytes: Payload.paddingBytes(key: key, write: counter + 1, valueBytes: valueBytes)
        )
    }

    func beginDelete(_ key: Int, at time: UInt64) -> Int {
        counter += 1
        writes[key, default: []].append(Write(number: counter, isDelete: true, invoked: time))
        return counter
    }

    /// From now on, the key's item may outlast the run.
    func prolong(_ key: Int, at time: UInt64) { prolongedAt[key] = max(prolongedAt[key, default: 0], time) }

    /// `delay`: how long after its answer it has certainly taken effect, in nanoseconds.
    func beginFlush(at time: UInt64, delay: UInt64 = 0) -> Int {
        counter += 1
        // A new flush cancels earlier delayed flushes that are still pending.
        for index in flushes.indices where flushes[index].delay > 0 && flushes[index].effectiveBy > time {
            flushes[index].isVoid = true
        }
        flushes.append(Write(number: counter, isDelete: true, invoked: time, delay: delay))
        return counter
    }

    /// A flush by prefix. It leaves delayed flushes as they are.
    func beginFlush(at time: UInt64, matching filter: FlushFilter, isRunning: (() -> Bool)? = nil) -> Int {
        counter += 1
        flushes.append(Write(number: counter, isDelete: true, invoked: time, filter: filter, isRunning: isRunning))
        return counter
    }

    func flushes(of key: String) -> [Write] {
        guard flushes.contains(where: { $0.filter != nil }) else { return flushes }
        return storedKey(key).withUnsafeBytes { stored in flushes.filter { $0.filter?.matches(stored) ?? true } }
    }

    /// Fails if a command has found a counter or a list that a flush by prefix had removed.
    private func checkFlushes(of key: String, madeBy made: UInt64, _ command: Command) {
        for flush in flushes(of: key)
        where flush.filter != nil && flush.invoked > made && flush.effectiveBy < command.invoked {
            let times = [made, command.invoked].map(Self.milliseconds)
            return failOutsideSplit(
                command.invoked,
                "STALE: \(key) made by \(times[0]) is found at \(times[1]), after the flush in \(Self.span(flush.invoked, flush.effectiveBy))"
            )
        }
    }

    /// A flush has taken effect, and may do so again until it ends.
    func noteEffect(ofFlush number: Int, at time: UInt64) {
        if let index = flushes.firstIndex(where: { $0.number == number }) { flushes[index].effectiveBy = time }
    }

    func endFlush(_ number: Int, isDone: Bool, at time: UInt64) {
        guard let index = flushes.firstIndex(where: { $0.number == number }) else { return }
        if exchange(&flushes[index].isRunning, with: nil) != nil { flushes[index].gaveUpAt = time }
        guard isDone else { return }
        flushes[index].acknowledged = time + flushes[index].delay
        flushes[index].effectiveBy = time + flushes[index].delay
    }

    func acknowledge(_ number: Int, _ key: Int, _ isDone: Bool, _ command: Command, at time: UInt64, line: String) {
        guard let index = writes[key]?.lastIndex(where: { $0.number == number }) else { return }
        if isDone {
            writes[key]?[index].acknowledged = time
            let before = writes[key]?[index].effectiveBy ?? time
            writes[key]?[index].effectiveBy = min(before, time)
        } else {
            switch line {
            case "EXISTS", "NOT_FOUND", "NOT_STORED": writes[key]?[index].isVoid = true
            default: fail("a write of r\(key) was answered \(line)")
            }
        }
    }

    /// No reply, or an error: the command may or may not have taken effect.
    func lost(_ command: Command, at time: UInt64) {
        if case .delete(let key, let number) = command.kind,
            let index = writes[key]?.lastIndex(where: { $0.number == number })
        {
            writes[key]?[index].failedAt = time
        }
        guard let key = command.prolonged else { return }
        prolong(key, at: time + Self.aftermathNanoseconds)
    }

    /// The client has timed out and closed its connection.
    func abandon(_ command: Command, at time: UInt64) {
        guard let (key, number) = command.storedValue,
            let index = writes[key]?.lastIndex(where: { $0.number == number })
        else { return }
        writes[key]?[index].abandonedAt = time
    }

    /// A value was refused for lack of room, which removes the old one. Returns false unless the value was large.
    func refuseLarge(_ command: Command, at time: UInt64) -> Bool {
        guard case .set(let key, let number) = command.kind,
            let index = writes[key]?.lastIndex(where: { $0.number == number && $0.isLarge })
        else { return false }
        writes[key]?[index].failedAt = time
        return true
    }

    /// Fails if the second of two pipelined reads has returned a write that had taken effect before the first one's began.
    func checkReadOrder(of key: Int, first: Int, then second: Int, _ command: Command) {
        guard let newer = writes[key]?.last(where: { $0.number == first }),
            let older = writes[key]?.last(where: { $0.number == second }), older.effectiveBy < newer.invoked
        else { return }
        failOutsideSplit(
            command.invoked,
            "REORDERED: of the reads of r\(key) sent at \(Self.milliseconds(command.invoked)), one returned write \(first),"
                + " and the next the older write \(second)"
        )
    }

    /// Judges a hit. `tolerance`: how far wall clocks are apart, in nanoseconds.
    func read(_ key: Int, _ text: String, _ command: Command, at time: UInt64, tolerance: UInt64 = 0, node: String) {
        guard let number = Payload.writeNumber(of: text),
            let index = writes[key]?.lastIndex(where: { $0.number == number && !$0.isDelete }),
            let write = writes[key]?[index],
            text == Payload.value(key: key, write: number, paddingBytes: write.paddingBytes)
        else { return fail("r\(key) has a value that nobody wrote: \(text.utf8.count) bytes, \(text.prefix(60))") }
        writes[key]?[index].effectiveBy = min(write.effectiveBy, time)
        let all = writes[key] ?? []
        // One side of a split may have refused what the other had carried out.
        if write.isVoid { failOutsideSplit(write.invoked, "r\(key) shows write \(number), which was refused") }
        if let flush = outageFlush, write.effectiveBy < flush.began, flush.decided < command.invoked,
            !flush.sessions.matches("r\(key)")
        {
            failOutsideSplit(flush.began, "STALE: r\(key) shows write \(number) after an outage that has flushed it")
        }
        if write.expiresAt != .max, write.acknowledged != .max, prolongedAt[key, default: 0] < write.invoked {
            // It was executed by its acknowledgement at the latest, so its time to live counts from there.
            let gone = write.expiresAt + (write.acknowledged - write.invoked) + tolerance
            if command.invoked > gone {
                failOutsideSplit(
                    command.invoked,
                    "EXPIRED: r\(key) shows write \(number), which ended at \(Self.milliseconds(write.expiresAt)) ms"
                )
            }
        }
        for other in all[(index + 1)...] + flushes(of: "r\(key)") where !other.isVoid {
            guard other.invoked > min(write.effectiveBy, write.abandonedAt), other.effectiveBy < command.invoked else {
                continue
            }
            let kind = other.isDelete ? "deleted by" : "overwritten by"
            failOutsideSplit(
                command.invoked,
                "STALE: r\(key) read through \(node) in \(Self.span(command.invoked, time)) is write \(number)"
                    + " (\(Self.span(write.invoked, write.acknowledged))), \(kind) \(other.number)"
                    + " (\(Self.span(other.invoked, other.effectiveBy)))"
            )
            break
        }
        checkReturn(of: "r\(key)", storedBy: min(write.effectiveBy, write.abandonedAt), command)
        // The nodes' clocks differ, so one may have what has expired at another.
        if !all.contains(where: { $0.expiresAt != .max && $0.acknowledged >= write.invoked }),
            flushes.allSatisfy({ $0.delay == 0 })
        {
            checkReturn(of: "r\(key)", storedBy: write.effectiveBy, command, missedSince: write.invoked)
        }
    }

    /// `tolerance`: as in `read`.
    func expectation(ofRegister key: Int, _ command: Command, at time: UInt64, tolerance: UInt64 = 0) -> Expectation {
        let all = writes[key] ?? []
        guard let store = all.last(where: { !$0.isDelete && $0.acknowledged < command.invoked }) else {
            return .absent(.neverStored)
        }
        for other in all.reversed() where !other.isVoid {
            let isOversized = other.isLarge && other.acknowledged == .max
            guard other.isDelete || isOversized || other.expiresAt < time + tolerance, end(of: other) >= store.invoked
            else { continue }
            if other.isDelete { return .absent(other.failedAt == .max ? .deleted : .lateRemoval) }
            return .absent(isOversized ? .noRoom : .expired)
        }
        return expectation(of: "r\(key)", storedAt: store.invoked)
    }

    /// For a key that only a flush removes. `storedAt`: when its last acknowledged write began.
    func expectation(of key: String, storedAt: UInt64?) -> Expectation {
        guard let storedAt else { return .absent(.neverStored) }
        return flushes(of: key).contains { end(of: $0) >= storedAt } ? .absent(.flushed) : .stored(storedAt)
    }

    /// Checks a successful cas: no write may have come between it and the read of the expected value, which ended at
    /// `seen`.
    func exchanged(_ key: Int, expected: Int, seen: UInt64, write: Int, _ command: Command, at time: UInt64) {
        for other in writes[key] ?? [] where other.number != expected && other.number != write && !other.isVoid {
            guard other.invoked > seen, other.acknowledged < command.invoked else { continue }
            failOutsideSplit(
                command.invoked,
                "CAS of r\(key) replaced write \(expected), seen at \(seen / 1_000_000) ms, although write"
                    + " \(other.number) (\(Self.span(other.invoked, other.acknowledged))) had come in between"
            )
            return
        }
    }

    // MARK: - Counters

    func beginCounter(_ key: Int, base: UInt64, at time: UInt64) {
        counters[key, default: []].append(Counter(base: base, invoked: time))
    }

    func madeCounter(_ key: Int, base: UInt64, _ isMade: Bool, at time: UInt64) {
        guard let index = counters[key]?.lastIndex(where: { $0.base == base }) else { return }
        if isMade { counters[key]?[index].made = time } else { counters[key]?[index].isVoid = true }
    }

    func beginIncrement(_ key: Int, at time: UInt64) -> Int {
        counter += 1
        increments[key, default: []].append(Increment(ticket: counter, invoked: time))
        return counter
    }

    func endIncrement(_ key: Int, _ ticket: Int, value: UInt64?, _ command: Command, at time: UInt64) {
        guard let index = increments[key]?.lastIndex(where: { $0.ticket == ticket }), let all = increments[key] else {
            return
        }
        increments[key]?[index].completed = time
        increments[key]?[index].value = value
        guard let value else {
            increments[key]?[index].isVoid = true
            return
        }
        let base = value / 1_000_000 * 1_000_000
        guard let life = counters[key]?.first(where: { $0.base == base }) else {
            fail("c\(key) is \(value), which no client began")
            return
        }
        if life.isVoid { failOutsideSplit(life.invoked, "c\(key) is \(value), whose start was refused") }
        checkReturn(of: "c\(key)", storedBy: life.made, command)
        checkFlushes(of: "c\(key)", madeBy: life.made, command)
        // The numbers do not order the lives: an `add` can wait at a paused node while a later one is made and flushed.
        let seenAt = all.filter { $0.value.map { $0 / 1_000_000 * 1_000_000 } == base }.map(\.completed).min()
        let newerBases = counters[key, default: []].filter { $0.invoked > min(life.made, seenAt ?? .max) }.map(\.base)
        var possible: UInt64 = 0
        var certain: UInt64 = 0
        for other in all {
            if other.ticket == ticket {
                possible += 1
                continue
            }
            guard !other.isVoid else { continue }
            if let known = other.value {
                guard known / 1_000_000 * 1_000_000 == base else {
                    if newerBases.contains(known / 1_000_000 * 1_000_000), other.completed < command.invoked {
                        failOutsideSplit(command.invoked, "STALE: c\(key) is \(value) after \(known) was answered")
                    }
                    continue
                }
                if known == value { failOutsideSplit(command.invoked, "DOUBLE: incr c\(key) answered \(value) twice") }
                if other.completed < command.invoked {
                    certain += 1
                    if known > value {
                        failOutsideSplit(command.invoked, "STALE: incr c\(key) answered \(value) after \(known)")
                    }
                }
            }
            if other.completed > life.invoked { possible += 1 }
        }
        if value - base > possible {
            failOutsideSplit(
                command.invoked,
                "TWICE: c\(key) is \(value), but \(possible) increments at most were asked"
            )
        }
        if value - base < certain + 1 {
            failOutsideSplit(command.invoked, "LOST: c\(key) is \(value), but \(certain) increments were acknowledged")
        }
    }

    func expectation(ofCounter key: Int, _ command: Command) -> Expectation {
        let made = counters[key]?.last { $0.made < command.invoked }?.invoked
        let changed = increments[key]?.last { !$0.isVoid && $0.completed < command.invoked }?.invoked
        return expectation(of: "c\(key)", storedAt: [made, changed].compactMap { $0 }.max())
    }

    // MARK: - Lists

    func beginList(_ key: Int, life: Int, at time: UInt64) {
        lists[key, default: []].append(ListLife(life: life, invoked: time))
    }

    func madeList(_ key: Int, life: Int, _ isMade: Bool, at time: UInt64) {
        guard let index = lists[key]?.lastIndex(where: { $0.life == life }) else { return }
        if isMade { lists[key]?[index].made = time } else { lists[key]?[index].isVoid = true }
    }

    func beginAppend(_ key: Int, at time: UInt64) -> Int {
        counter += 1
        appends[key, default: []].append(Append(token: counter, invoked: time))
        return counter
    }

    func endAppend(_ key: Int, _ token: Int, isStored: Bool, at time: UInt64) {
        guard let index = appends[key]?.lastIndex(where: { $0.token == token }) else { return }
        appends[key]?[index].completed = time
        appends[key]?[index].isVoid = !isStored
    }

    func readList(_ key: Int, _ text: String, _ command: Command, at time: UInt64) {
        guard let colon = text.firstIndex(of: ":"), let life = Int(text[..<colon].dropFirst()),
            let record = lists[key]?.first(where: { $0.life == life }), text.hasPrefix("s\(life):")
        else {
            fail("l\(key) begins with what nobody wrote: \(text.prefix(20))")
            return
        }
        if record.isVoid { failOutsideSplit(record.invoked, "l\(key) begins with s\(life), which was refused") }
        checkReturn(of: "l\(key)", storedBy: record.made, command)
        checkFlushes(of: "l\(key)", madeBy: record.made, command)
        for newer in lists[key] ?? [] where newer.made < command.invoked && newer.invoked > record.made {
            failOutsideSplit(command.invoked, "STALE: l\(key) is of life \(life), after life \(newer.life) was made")
        }
        var seen: Set<Int> = []
        let words = text.utf8[text.index(after: colon)...].split(
            separator: UInt8(ascii: ","),
            omittingEmptySubsequences: false
        )
        if words.last?.isEmpty == false { fail("l\(key) ends with what nobody appended: \(text.suffix(20))") }
        for word in words.dropLast().map(Substring.init) {
            guard word.utf8.first == UInt8(ascii: "t"), let token = Int(Substring(word.utf8.dropFirst())),
                let append = appends[key]?.first(where: { $0.token == token })
            else {
                fail("l\(key) has \(word), which nobody appended")
                continue
            }
            if append.isVoid { failOutsideSplit(append.invoked, "l\(key) has \(word), which was refused") }
            if !seen.insert(token).inserted { failOutsideSplit(command.invoked, "TWICE: l\(key) has \(word) twice") }
        }
        for append in appends[key] ?? [] where !append.isVoid {
            if append.invoked > record.made, append.completed < command.invoked, !seen.contains(append.token) {
                failOutsideSplit(
                    command.invoked,
                    "LOST: l\(key) lacks t\(append.token), which was acknowledged at \(Self.milliseconds(append.completed))"
                )
                return
            }
        }
    }

    func expectation(ofList key: Int, _ command: Command) -> Expectation {
        let made = lists[key]?.last { $0.made < command.invoked }?.invoked
        let changed = appends[key]?.last { !$0.isVoid && $0.completed < command.invoked }?.invoked
        return expectation(of: "l\(key)", storedAt: [made, changed].compactMap { $0 }.max())
    }

    static func span(_ from: UInt64, _ to: UInt64) -> String { milliseconds(from) + "..." + milliseconds(to) }

    static func milliseconds(_ time: UInt64) -> String { time == .max ? "never" : "\(time / 1_000_000)" }
}
