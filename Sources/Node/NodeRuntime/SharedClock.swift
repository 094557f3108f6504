import ClusterCore
import Synchronization

/// The control plane's `ClockSetting`, which workers read without a lock.
///
/// A reader may see old and new fields together. The order of the accesses makes that safe: a new `wallOriginMax` or `host`
/// comes with the new `voidLeaseUntil`, and a new `origin` with the new floor.
struct SharedClock: ~Copyable, Sendable {
    private let origin: Atomic<Int64>
    private let floorMilliseconds = Atomic<UInt64>(0)
    private let wallOriginMax = Atomic<Int64>(.max)
    private let voidLeaseUntil = Atomic<UInt64>(0)
    private let pausedMilliseconds = Atomic<UInt64>(0)
    /// The lead is `min` while `host` is nil.
    private let hostLead = Atomic<Int64>(.min)
    private let hostMarker = Atomic<UInt64>(0)

    init(_ reading: Now) { origin = Atomic(reading.origin) }

    /// Only the control thread stores.
    func store(_ setting: ClockSetting) {
        pausedMilliseconds.store(setting.pausedMilliseconds, ordering: .releasing)
        voidLeaseUntil.store(setting.voidLeaseUntil.nanoseconds, ordering: .releasing)
        floorMilliseconds.store(setting.floorMilliseconds, ordering: .releasing)
        origin.store(setting.origin, ordering: .releasing)
        wallOriginMax.store(setting.wallOriginMax, ordering: .releasing)
        hostMarker.store(setting.host?.marker ?? 0, ordering: .releasing)
        hostLead.store(setting.host?.leadMilliseconds ?? .min, ordering: .releasing)
    }

    func load() -> ClockSetting {
        let lead = hostLead.load(ordering: .acquiring)
        let host =
            lead == .min ? nil : HostReading(leadMilliseconds: lead, marker: hostMarker.load(ordering: .acquiring))
        let limit = wallOriginMax.load(ordering: .acquiring)
        var setting = ClockSetting(origin: origin.load(ordering: .acquiring))
        (setting.wallOriginMax, setting.host) = (limit, host)
        setting.floorMilliseconds = floorMilliseconds.load(ordering: .acquiring)
        setting.voidLeaseUntil = Instant(nanoseconds: voidLeaseUntil.load(ordering: .acquiring))
        setting.pausedMilliseconds = pausedMilliseconds.load(ordering: .acquiring)
        return setting
    }
}
