import ClusterCore

/// What clients asked and heard, and whether it can be true.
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
        /// When its client heard that it was done; never for one that was lost.
        var acknowledged = UInt64.max
        /// When it had certainly taken effect: acknowledged, or seen.
        var effectiveBy = UInt64.max
        /// When its client timed out. If it has any effect, that precedes the writes that began later.
        var abandonedAt = UInt64.max
        /// When it ends by itself, by a clock that is right.
        var expiresAt = UInt64.max
        /// How long after its answer a flush takes effect, in nanoseconds.
        var delay: UInt64 = 0
        /// It certainly has no effect.
        var isVoid = false
        /// So large that there may be no room for it. What the key had is gone then, before its client hears of it.
        var isLarge = false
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
    /// Whether some node may have evicted or lost a key's item. A replica may then have what its primary had missed.
    var mayNodesDiffer: (String) -> Bool = { _ in false }
    /// See `Scenario.judgesMerges`.
    var judgesMerges = false
    /// Where both sides of a split serve, one side's writes are lost at the merge: what was written up to here proves
    /// nothing against what is read. 0 where no side without a majority serves.
    var forgivenUntil: UInt64 = 0
    private var counter = 0
    private var lives: UInt64 = 0
    private var writes: [Int: [Write]] = [:]
    private var flushes: [Write] = []
    /// For each key until when something may have been under way that makes its life longer than any run.
    private var prolongedAt: [Int: UInt64] = [:]
    private var counters: [Int: [Counter]] = [:]
    private var increments: [Int: [Increment]] = [:]
    private var lists: [Int: [ListLife]] = [:]
    private var appends: [Int: [Append]] = [:]
    private var absences = Absences()
    /// Keys that an abandoned write may have deleted. Looked up only.
    private var removableKeys: Set<String> = []

    /// How long a request that was given up may still take effect: until a node that paused goes on.
    private static let aftermathNanoseconds: UInt64 = 20_000_000_000

    private func fail(_ text: String) { onFailure?(text) }

    func newLife() -> UInt64 {
        lives += 1
        return lives
    }

    static func writeNumber(_ text: String) -> Int? {
        guard let mark = text.firstIndex(of: "#") else { return nil }
        return Int(text[text.index(after: mark)...].prefix { $0 != "." })
    }

    // MARK: - Missing keys

    /// A read has missed, or a write was refused because its key was missing.
    func noteAbsence(of key: String, _ command: Command, at time: UInt64) {
        guard !judgesMerges else { return }
        absences.note(Absences.Absence(invoked: command.invoked, ended: time, isRefusal: command.isWrite), of: key)
    }

    /// Fails if the key was missing between the moment at which its value was there and a command that has found that value.
    private func checkReturn(of key: String, storedBy: UInt64, _ command: Command, isRefusal: Bool = true) {
        let after = max(storedBy, forgivenUntil)
        guard let absence = absences.find(key, after: after, before: command.invoked, isRefusal: isRefusal),
            isRefusal || !mayNodesDiffer(key)
        else { return }
        fail(
            "RETURNED: \(key) has its value from before \(Self.milliseconds(storedBy)) ms, although it"
                + " \(isRefusal ? "refused a write" : "missed") in \(Self.span(absence.invoked, absence.ended))"
        )
    }

    // MARK: - Registers

    func beginWrite(
        _ key: Int,
        isDelete: Bool,
        at time: UInt64,
        expiresAt: UInt64 = .max,
        isLarge: Bool = false
    ) -> Int {
        counter += 1
        writes[key, default: []].append(
            Write(number: counter, isDelete: isDelete, invoked: time, expiresAt: expiresAt, isLarge: isLarge)
        )
        return counter
    }

    /// What the key has may last for good from now on.
    func prolong(_ key: Int, at time: UInt64) { prolongedAt[key] = max(prolongedAt[key, default: 0], time) }

    /// `delay`: how long after its answer it has certainly taken effect, in nanoseconds.
    func beginFlush(at time: UInt64, delay: UInt64 = 0) -> Int {
        counter += 1
        // The newest flush counts: an earlier one that was to come later does not come any more.
        for index in flushes.indices where flushes[index].delay > 0 && flushes[index].effectiveBy > time {
            flushes[index].isVoid = true
        }
        flushes.append(Write(number: counter, isDelete: true, invoked: time, delay: delay))
        return counter
    }

    func endFlush(_ number: Int, isDone: Bool, at time: UInt64) {
        guard isDone, let index = flushes.firstIndex(where: { $0.number == number }) else { return }
        flushes[index].acknowledged = time + flushes[index].delay
        flushes[index].effectiveBy = time + flushes[index].delay
    }

    func acknowledge(_ number: Int, _ key: Int, _ isDone: Bool, _ command: Command, at time: UInt64, line: String) {
        guard let index = writes[key]?.firstIndex(where: { $0.number == number }) else { return }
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

    /// No answer, or an error: it may have happened.
    func lost(_ command: Command, at time: UInt64) {
        guard let key = command.prolonged else { return }
        prolong(key, at: time + Self.aftermathNanoseconds)
    }

    /// The client has timed out and closed its connection.
    func abandon(_ command: Command, at time: UInt64) {
        guard let (key, number) = command.storedValue,
            let index = writes[key]?.firstIndex(where: { $0.number == number })
        else { return }
        writes[key]?[index].abandonedAt = time
    }

    /// The connection of a command has been closed while its node lives on.
    func allowRemoval(by command: Command) {
        if let key = command.removableKey { removableKeys.insert(key) }
    }

    func mayBeRemoved(_ key: String) -> Bool { removableKeys.contains(key) }

    /// There was no room for a value: what the key had is gone with it.
    func refused(_ command: Command) {
        guard case .set(let key, let number) = command.kind,
            let index = writes[key]?.firstIndex(where: { $0.number == number })
        else { return }
        writes[key]?[index].isDelete = true
    }

    /// Judges a read; returns whether a miss is to be expected.
    func read(
        _ key: Int,
        _ text: String?,
        _ command: Command,
        at time: UInt64,
        excusedUntil: UInt64,
        tolerance: UInt64 = 0,
        node: String
    ) -> Bool {
        let all = writes[key] ?? []
        guard let text else { return isMissExcused(key, command, at: time, excusedUntil, tolerance: tolerance) }
        guard text.hasPrefix("\(key)#"), let number = Self.writeNumber(text),
            let index = all.firstIndex(where: { $0.number == number })
        else {
            fail("r\(key) has a value that nobody wrote: \(text)")
            return true
        }
        let write = all[index]
        // Where both sides of a split serve, one may have refused what the other had carried out.
        if write.isVoid, write.invoked > forgivenUntil { fail("r\(key) shows write \(number), which was refused") }
        if write.expiresAt != .max, write.acknowledged != .max, prolongedAt[key, default: 0] < write.invoked {
            // It was carried out at its answer at the latest, and its life counts from there.
            let gone = write.expiresAt + (write.acknowledged - write.invoked) + tolerance
            if command.invoked > gone {
                fail("EXPIRED: r\(key) shows write \(number), which ended at \(Self.milliseconds(write.expiresAt)) ms")
            }
        }
        for other in all + flushes where other.number != number && !other.isVoid && other.invoked > forgivenUntil {
            guard other.invoked > min(write.effectiveBy, write.abandonedAt), other.effectiveBy < command.invoked else {
                continue
            }
            let kind = other.isDelete ? "deleted by" : "overwritten by"
            fail(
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
            checkReturn(of: "r\(key)", storedBy: write.effectiveBy, command, isRefusal: false)
        }
        writes[key]?[index].effectiveBy = min(write.effectiveBy, time)
        return true
    }

    /// Whether nothing need be there. `tolerance`: how far wall clocks are apart, in nanoseconds.
    func isMissExcused(
        _ key: Int,
        _ command: Command,
        at time: UInt64,
        _ excusedUntil: UInt64,
        tolerance: UInt64
    ) -> Bool {
        let all = writes[key] ?? []
        // The newest store that was acknowledged before the read began, and after which nothing could have removed it.
        guard let store = all.last(where: { !$0.isDelete && !$0.isVoid && $0.acknowledged < command.invoked }) else {
            return true
        }
        if store.invoked <= excusedUntil { return true }
        for other in all where !other.isVoid {
            if other.isLarge, other.acknowledged == .max { return true }
            guard other.isDelete || other.expiresAt < time + tolerance else { continue }
            if other.acknowledged >= store.invoked { return true }
        }
        for flush in flushes where flush.acknowledged >= store.invoked { return true }
        return false
    }

    /// Describes the last writes of a key, for the log of a failed run.
    func lastWrites(of key: Int) -> [String] {
        (writes[key] ?? []).filter { !$0.isVoid }.suffix(6).map { write in
            "\(write.isDelete ? "delete" : "write") \(write.number): \(Self.span(write.invoked, write.acknowledged))"
                + ", expires \(Self.milliseconds(write.expiresAt))"
        }
    }

    /// A cas that succeeded: nothing may have come between the read of what it expected, which ended at `seen`, and the
    /// cas.
    func exchanged(_ key: Int, expected: Int, seen: UInt64, write: Int, _ command: Command, at time: UInt64) {
        for other in writes[key] ?? [] where other.number != expected && other.number != write && !other.isVoid {
            guard other.invoked > max(seen, forgivenUntil), other.acknowledged < command.invoked else { continue }
            fail(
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
        guard let index = counters[key]?.firstIndex(where: { $0.base == base }) else { return }
        if isMade { counters[key]?[index].made = time } else { counters[key]?[index].isVoid = true }
    }

    func beginIncrement(_ key: Int, at time: UInt64) -> Int {
        counter += 1
        increments[key, default: []].append(Increment(ticket: counter, invoked: time))
        return counter
    }

    func endIncrement(_ key: Int, _ ticket: Int, value: UInt64?, _ command: Command, at time: UInt64) {
        guard let index = increments[key]?.firstIndex(where: { $0.ticket == ticket }), let all = increments[key] else {
            return
        }
        increments[key]?[index].completed = time
        increments[key]?[index].value = value
        guard let value else {
            increments[key]?[index].isVoid = true
            return
        }
        let base = value / 1_000_000 * 1_000_000
        guard let life = counters[key]?.first(where: { $0.base == base }), !life.isVoid else {
            fail("c\(key) is \(value), which no client began")
            return
        }
        guard life.invoked > forgivenUntil || forgivenUntil == 0 else { return }
        checkReturn(of: "c\(key)", storedBy: life.made, command)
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
                    if known > value, other.completed < command.invoked {
                        fail("STALE: c\(key) is \(value) after \(known) was answered")
                    }
                    continue
                }
                if known == value { fail("DOUBLE: incr c\(key) answered \(value) twice") }
                if other.completed < command.invoked {
                    certain += 1
                    if known > value { fail("STALE: incr c\(key) answered \(value) after \(known)") }
                }
            }
            if other.completed > life.invoked { possible += 1 }
        }
        if value - base > possible { fail("TWICE: c\(key) is \(value), but \(possible) increments at most were asked") }
        if value - base < certain + 1 { fail("LOST: c\(key) is \(value), but \(certain) increments were acknowledged") }
    }

    func isCounterExcused(_ key: Int, _ command: Command, _ excusedUntil: UInt64) -> Bool {
        guard let life = counters[key]?.last(where: { $0.made < command.invoked }) else { return true }
        return life.invoked <= excusedUntil || flushes.contains { $0.acknowledged >= life.invoked }
    }

    // MARK: - Lists

    func beginList(_ key: Int, life: Int, at time: UInt64) {
        lists[key, default: []].append(ListLife(life: life, invoked: time))
    }

    func madeList(_ key: Int, life: Int, _ isMade: Bool, at time: UInt64) {
        guard let index = lists[key]?.firstIndex(where: { $0.life == life }) else { return }
        if isMade { lists[key]?[index].made = time } else { lists[key]?[index].isVoid = true }
    }

    func beginAppend(_ key: Int, at time: UInt64) -> Int {
        counter += 1
        appends[key, default: []].append(Append(token: counter, invoked: time))
        return counter
    }

    func endAppend(_ key: Int, _ token: Int, isStored: Bool, at time: UInt64) {
        guard let index = appends[key]?.firstIndex(where: { $0.token == token }) else { return }
        appends[key]?[index].completed = time
        appends[key]?[index].isVoid = !isStored
    }

    func readList(_ key: Int, _ text: String, _ command: Command, at time: UInt64) {
        guard let colon = text.firstIndex(of: ":"), let life = Int(text[..<colon].dropFirst()),
            let record = lists[key]?.first(where: { $0.life == life }), !record.isVoid
        else {
            fail("l\(key) begins with what nobody wrote: \(text.prefix(20))")
            return
        }
        guard record.invoked > forgivenUntil || forgivenUntil == 0 else { return }
        checkReturn(of: "l\(key)", storedBy: record.made, command)
        for newer in lists[key] ?? [] where newer.made < command.invoked && newer.invoked > record.made {
            fail("STALE: l\(key) is of life \(life), after life \(newer.life) was made")
        }
        var seen: Set<Int> = []
        for word in text[text.index(after: colon)...].split(separator: ",") {
            guard let token = Int(word.dropFirst()), let append = appends[key]?.first(where: { $0.token == token })
            else {
                fail("l\(key) has \(word), which nobody appended")
                continue
            }
            if append.isVoid { fail("l\(key) has \(word), which was refused") }
            if !seen.insert(token).inserted { fail("TWICE: l\(key) has \(word) twice") }
        }
        for append in appends[key] ?? [] where !append.isVoid {
            if append.invoked > record.made, append.completed < command.invoked, !seen.contains(append.token) {
                fail(
                    "LOST: l\(key) lacks t\(append.token), which was acknowledged at \(Self.milliseconds(append.completed))"
                )
                return
            }
        }
    }

    func isListExcused(_ key: Int, _ command: Command, _ excusedUntil: UInt64) -> Bool {
        guard let life = lists[key]?.last(where: { $0.made < command.invoked }) else { return true }
        return life.invoked <= excusedUntil || flushes.contains { $0.acknowledged >= life.invoked }
    }

    private static func span(_ from: UInt64, _ to: UInt64) -> String { milliseconds(from) + "..." + milliseconds(to) }

    static func milliseconds(_ time: UInt64) -> String { time == .max ? "never" : "\(time / 1_000_000)" }
}
