import AdminServer
import CacheNode
import CacheStore
import ClusterCore
import NodeRuntime

extension SharedState {
    /// One for each reservation that is in force, and one for all other keys; none without reservations.
    var reservationReports: [MemoryReport.Reserved] {
        guard let shards, case let uses = shards.reservationUses(now: now), !uses.isEmpty else { return [] }
        let limitBytes = Double(shards.limitBytes)
        return uses.map { name, permille, use in
            var report = MemoryReport.Reserved(name: name, share: Double(permille) / Double(Reservation.whole))
            (report.reservedBytes, report.usedBytes) = ((report.share * limitBytes).rounded(), Double(use.bytes))
            (report.items, report.evictions) = (Double(use.items), Double(use.evictions))
            report.evictionAgeSeconds = use.evictionAgeMilliseconds.map { Double($0) / 1000 }
            return report
        }
    }
}

extension Metrics.Page {
    /// Adds nothing while no reservation is in force.
    mutating func add(reservations: [MemoryReport.Reserved]) {
        guard !reservations.isEmpty else { return }
        func add(_ name: String, _ kind: String, _ help: String, _ value: (MemoryReport.Reserved) -> String?) {
            family(name, kind, help)
            for report in reservations {
                if let value = value(report) { sample(name, [("reservation", report.name)], value) }
            }
        }
        add("henge_reservation_reserved_bytes", "gauge", "The reservation's share of this node's memory, in bytes.") {
            "\(Int($0.reservedBytes))"
        }
        add(
            "henge_reservation_used_bytes",
            "gauge",
            "Memory that the reservation uses, in bytes, with replicas, gaps and its part of the index."
        ) { "\(Int($0.usedBytes))" }
        add("henge_reservation_items", "gauge", "Items in the reservation, with replicas.") { "\(Int($0.items))" }
        add("henge_reservation_evictions_total", "counter", "Items that were evicted from the reservation.") {
            "\(Int($0.evictions))"
        }
        add(
            "henge_reservation_eviction_age_seconds",
            "gauge",
            "Time since the write of the items that it evicts; absent after ten minutes without an eviction."
        ) { $0.evictionAgeSeconds.map { "\($0)" } }
    }
}
