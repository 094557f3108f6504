enum Violation {
    case stale, lost, wrongExpiry, lateWrite, longWait, wrongReply, needlessError
}

struct Item {
    var value: Int
    /// In Unix seconds; 0 is never.
    var expiry = 0
    var isMarked = false
}

/// One ideal cache. A client's request takes effect here at the moment when either server executes it.
struct Checker {
    /// When a `set` and its client's close reached the bridge.
    struct Arrival {
        var request: Int
        var close = Int.max
    }

    /// Indexed by the set's value, which is unique.
    var arrivals: [Int: Arrival] = [:]
    /// The first violation of each kind.
    private(set) var violations: [Violation: String] = [:]
    private(set) var hits = 0
    private var items: [String: Item] = [:]
    /// Keys whose current item may be missing.
    private var expendable: Set<String> = []

    mutating func report(_ kind: Violation, _ text: String) { violations[kind] = violations[kind] ?? text }

    mutating func write(_ key: String, _ item: Item?) {
        items[key] = item
        if item?.isMarked == true { expendable.insert(key) } else { expendable.remove(key) }
    }

    mutating func flush() { items = [:] }

    mutating func allowLoss(of keys: some Sequence<String>) { expendable.formUnion(keys) }

    mutating func observe(_ key: String, _ found: Item?) {
        guard let found else {
            if items[key] != nil, !expendable.contains(key) { report(.lost, key) }
            return
        }
        hits += 1
        guard let item = items[key], (item.value, item.isMarked) == (found.value, found.isMarked) else {
            return report(.stale, "\(key) is \(found), not \(String(describing: items[key]))")
        }
        // Each move can extend the expiry by the time that the move takes.
        if abs(item.expiry - found.expiry) > 30 { report(.wrongExpiry, "\(key) is \(found), not \(item)") }
    }

    /// A pipeline of two requests can wait twice.
    mutating func noteForwarded(_ value: Int, at time: Int) {
        guard let arrival = arrivals[value] else { return }
        let wait = time - arrival.request
        if wait > 2500 { report(.longWait, "a set waited for \(wait) ms") }
        if wait > 200, arrival.close < time { report(.lateWrite, "an abandoned set was forwarded after \(wait) ms") }
    }
}
