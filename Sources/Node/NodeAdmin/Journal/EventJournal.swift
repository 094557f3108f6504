import AdminServer

/// The events and admin changes that a node keeps: its own, and those that other members have shared.
///
/// An entry is identified by what it was before its repeats, so copies merge in any order. Entries form groups by kind and
/// tenant. A full journal drops the oldest entry of its largest group, so a flood displaces only its own kind.
struct EventJournal: Sendable {
    private enum Entry: Hashable {
        case event(EventReport)
        case change(ChangeReport)

        var first: Entry {
            switch self {
            case .event(let event): .event(event.first)
            case .change(let change): .change(change.first)
            }
        }

        var recordable: Entry {
            switch self {
            case .event(let event): .event(event.recordable)
            case .change(let change): .change(change.recordable)
            }
        }

        var order: (unixMilliseconds: UInt64, number: UInt64) {
            switch self {
            case .event(let event): (event.unixMilliseconds, event.number)
            case .change(let change): (change.unixMilliseconds, 0)
            }
        }

        var times: Int {
            switch self {
            case .event(let event): event.times ?? 1
            case .change(let change): change.times
            }
        }

        var group: String {
            switch self {
            case .event(let event) where event.node == nil: "members"
            case .event(let event) where event.flush?.byOperator == false && event.flush?.prefixes != nil:
                "flush_prefix \(event.flush?.tenant ?? "")"
            case .event(let event):
                event.flush.map { "flush \($0.tenant ?? "")" } ?? "gateway \(event.gateway?.tenants.first ?? "")"
            case .change(let change): change.who == "-" ? "refusals" : "admin " + change.what.prefix { $0 != " " }
            }
        }
    }

    static let entriesMax = 2048
    static let groupEntriesMax = 256
    /// A repeat within this time of an event's start only raises its count.
    private static let repeatMilliseconds: UInt64 = 60_000

    private let node: String
    /// By `Entry.first`.
    private var entries: [Entry: Entry] = [:]
    /// The keys of the entries that are new or have a higher count.
    private var unsaved: Set<Entry> = []
    private var unshared: Set<Entry> = []
    private var lastNumber: UInt64 = 0

    init(node: String) { self.node = node }

    /// Everything, the newest last.
    var all: EventList { list(entries.values) }

    /// What has happened at this node.
    var own: EventList { list(entries.values.filter(isOwn)) }

    /// What all members keep.
    var shared: EventList { list(entries.values.filter { $0.group != "members" }) }

    /// The events of gateways, in no order.
    var gatewayEvents: [EventReport] {
        var events: [EventReport] = []
        for case .event(let event) in entries.values where event.gateway != nil { events.append(event) }
        return events
    }

    /// Adds this node's membership events. `skipped` were dropped before they got here.
    mutating func record(members events: [EventReport], skipped: UInt64) {
        lastNumber += skipped
        insert(events.map { .event(numbered($0)) }, isNews: false)
    }

    /// Adds a flush or a gateway's event of this node. Returns false if it was a repeat.
    mutating func record(_ event: EventReport) -> Bool {
        var event = event.recordable
        event.node = node
        for case .event(let known) in entries.values where known.node == node && known.host == event.host {
            var like = event
            (like.number, like.unixMilliseconds) = (known.number, known.unixMilliseconds)
            guard event.unixMilliseconds &- known.unixMilliseconds < Self.repeatMilliseconds, like.first == known.first
            else { continue }
            like.times = (known.times ?? 1) + (event.times ?? 1)
            insert([.event(like)], isNews: true)
            return false
        }
        insert([.event(numbered(event))], isNews: true)
        return true
    }

    /// Adds the changes that were made through this node, or their higher counts.
    mutating func record(_ changes: [ChangeReport]) {
        var changes = changes
        for index in changes.indices { changes[index].node = node }
        insert(changes.map(Entry.change), isNews: true)
    }

    /// Adds what other members have shared.
    mutating func merge(_ lists: [EventList]) {
        let events = lists.flatMap(\.events).filter { $0.node != nil }
        insert(events.map(Entry.event) + lists.flatMap(\.changes).map(Entry.change), isNews: false)
    }

    /// Adds what this node has saved.
    mutating func restore(_ lists: [EventList]) {
        insert(lists.flatMap(\.events).map(Entry.event) + lists.flatMap(\.changes).map(Entry.change), isNews: false)
        unsaved = []
    }

    /// What has changed since the last call; nil if nothing has.
    mutating func takeUnsaved() -> EventList? { news(exchange(&unsaved, with: [])) }

    /// The same for what this node has to share.
    mutating func takeUnshared() -> EventList? { news(exchange(&unshared, with: [])) }

    private func news(_ keys: Set<Entry>) -> EventList? { keys.isEmpty ? nil : list(keys.compactMap { entries[$0] }) }

    private mutating func numbered(_ event: EventReport) -> EventReport {
        var event = event
        lastNumber += 1
        event.number = lastNumber
        return event
    }

    private func isOwn(_ entry: Entry) -> Bool {
        switch entry {
        case .event(let event): event.node ?? node == node
        case .change(let change): change.node == node
        }
    }

    private mutating func insert(_ news: [Entry], isNews: Bool) {
        let count = entries.count
        for entry in news.map(\.recordable) {
            let key = entry.first
            guard entries[key].map({ $0.times < entry.times }) ?? true else { continue }
            entries[key] = entry
            unsaved.insert(key)
            if isNews { unshared.insert(key) }
            if isOwn(entry) { lastNumber = max(lastNumber, entry.order.number) }
        }
        if entries.count > max(count, Self.groupEntriesMax) { trim() }
    }

    private mutating func trim() {
        var groups = Dictionary(grouping: entries.keys, by: \.group).values.map { $0.sorted { $0.order > $1.order } }
        func oldest(_ group: [Entry]) -> UInt64 { group.last?.order.unixMilliseconds ?? .max }
        while let index = groups.indices.max(by: {
            (groups[$0].count, oldest(groups[$1])) < (groups[$1].count, oldest(groups[$0]))
        }),
            groups[index].count > Self.groupEntriesMax || entries.count > Self.entriesMax,
            let key = groups[index].popLast()
        {
            entries[key] = nil
            unsaved.remove(key)
            unshared.remove(key)
        }
    }

    private func list(_ chosen: some Sequence<Entry>) -> EventList {
        let keptCount = entries.values.count { isOwn($0) && $0.order.number > 0 }
        var list = EventList(node: node, events: [], dropped: lastNumber - min(lastNumber, UInt64(keptCount)))
        var (events, changes): ([EventReport], [ChangeReport]) = ([], [])
        for entry in chosen.sorted(by: { $0.order < $1.order }) {
            switch entry {
            case .event(let event): events.append(event)
            case .change(let change): changes.append(change)
            }
        }
        (list.events, list.changes) = (events, changes)
        return list
    }
}
