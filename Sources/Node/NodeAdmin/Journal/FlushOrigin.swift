import AdminServer
import ClusterCore

/// Finds the flushes that can have removed a key's item, by their tenants, prefixes and times.
struct FlushOrigin {
    /// How far the cluster time of the process that notes a flush may be from that of the key's primary.
    private static let skewMilliseconds: UInt64 = 100

    private let key: NamedKey
    private let isSession: Bool
    /// The start of the second of the removal, in milliseconds of cluster time.
    private let time: UInt64

    init(of key: NamedKey, isSession: Bool, removedAt time: UInt64) {
        (self.key, self.isSession, self.time) = (key, isSession, time)
    }

    /// A sentence that names every flush that fits; nil if none does.
    ///
    /// - Parameter outageFlushedAt: the time of the last flush after an outage.
    func sentence(events: [EventReport], outageFlushedAt: UInt64?) -> String? {
        let isOutage = outageFlushedAt.map { $0 / 1000 } == time / 1000
        var names = Set(events.filter(fits).compactMap(\.detail)).sorted()
        if names.isEmpty { return isOutage ? "The cluster flushed the item after an outage." : nil }
        if isOutage { names.append("the cluster's flush after an outage") }
        let list = names.joined(separator: "; ")
        return names.count == 1
            ? "A flush removed the item: \(list)." : "One of these flushes removed the item: \(list)."
    }

    private func fits(_ event: EventReport) -> Bool {
        guard let flush = event.flush, covers(flush) else { return false }
        let first = event.unixMilliseconds
        let last = max(first, event.lastUnixMilliseconds ?? first)
        guard let due = flush.dueUnixMilliseconds else {
            return first < time + 1000 + Self.skewMilliseconds && last >= time - min(time, Self.skewMilliseconds)
        }
        // An event has only the due time of its last repeat. With the same delay, the first was due that much earlier.
        let earlierSeconds = (event.times ?? 1) > 1 ? last / 1000 - first / 1000 : 0
        return time <= due && (due - time) / 1000 <= earlierSeconds
    }

    private func covers(_ flush: FlushReport) -> Bool {
        guard flush.tenant == key.tenant || flush.isOfAllTenants else { return false }
        if isSession, flush.exceptSessions == true { return false }
        if (flush.except ?? []).contains(where: { keyStarts(with: Array($0.utf8)) }) { return false }
        guard let prefixes = flush.prefixes else { return true }
        // Of a prefix with a masked session id, only the part before the mark can be compared.
        return prefixes.contains { prefix in
            let bytes = Array(prefix.utf8)
            let end = bytes.indices.first { bytes[$0...].starts(with: SessionMask.mark) } ?? bytes.count
            return keyStarts(with: Array(bytes[..<end]))
        }
    }

    /// An event has a prefix that is not UTF-8 in escaped form. The added byte gives the key that form too.
    private func keyStarts(with prefix: [UInt8]) -> Bool {
        key.bytes.starts(with: prefix) || KeyBytes(key.bytes + [0xff]).description.utf8.starts(with: prefix)
    }
}
