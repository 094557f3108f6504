import ClusterCore
import HashRing
import Membership
import PeerProtocol

/// Estimates from the members' reports whether they have room for the slices that another ring gives them.
package struct RoomEstimate: Sendable {
    /// A member that has slices afterwards.
    package struct Taker: Hashable, Sendable {
        package var name: String
        /// Free memory and disk tier afterwards; if negative, the bytes that it must evict.
        package var freeBytes: Int
        package var memoryBytes: Int
        /// The size of its disk tier; 0 without one.
        package var diskBytes = 0
    }

    /// The memory that an item on disk takes, with its share of the index.
    private static let stubBytes = 40
    /// An item's share of the index.
    private static let indexBytes = 16
    /// A store may evict once three quarters of its memory are live, because it does not compact fuller segments.
    private static let reserveOneIn = 4

    /// Sorted by name.
    private(set) var takers: [Taker] = []
    /// Replicas of slices that have to be resynced, and their bytes.
    private(set) var resyncCount = 0
    private(set) var resyncBytes = 0
    /// Whether every member that gets slices keeps a reserve, so that it is not going to evict.
    private(set) var fits = true

    /// - Parameters:
    ///   - members: those that are not in the ring are ignored.
    ///   - typical: the report of a node whose slices and items are like those that move.
    ///   - ownedSlices: how many slices the member with an index in the ring gets, if not all that the ring gives it.
    init(
        ring: Ring,
        takers members: [(record: MemberRecord, report: NodeReport)],
        typical: NodeReport,
        ownedSlices: ((Int) -> Int)? = nil
    ) {
        let slices = max(1, Int(typical.storedSlices))
        let sliceBytes = Int(clamping: typical.storedBytes) / slices
        for (index, owner) in ring.members.enumerated() {
            guard let (record, report) = members.first(where: { $0.record.id == owner.id }) else { continue }
            let resynced = max(0, (ownedSlices?(index) ?? ring.ownedSlices(of: index)) - Int(report.storedSlices))
            let memory = Int(clamping: record.memoryBytes)
            let free =
                Self.memoryRoom(record, report) + Self.diskRoom(record, report, for: typical) - resynced * sliceBytes
            takers.append(
                Taker(
                    name: record.name,
                    freeBytes: free,
                    memoryBytes: memory,
                    diskBytes: report.diskTier?.sizeBytes ?? 0
                )
            )
            resyncCount += resynced
            let items = Double(report.items) + Double(typical.items) * Double(resynced) / Double(slices)
            let reserve = Double(memory / Self.reserveOneIn) + items * Double(Self.indexBytes)
            if resynced > 0, Double(free) < reserve { fits = false }
        }
        takers.sort { $0.name < $1.name }
        resyncBytes = resyncCount * sliceBytes
    }

    /// Whether the members can store what a ring gives them without evicting items. False while none has reported slices.
    ///
    /// - Parameter members: the present generations, by their indices in `peers`.
    static func hasRoom(
        for ring: Ring,
        _ members: [(index: Int, record: MemberRecord)],
        _ peers: PeerTable,
        ownedSlices: ((Int) -> Int)? = nil
    ) -> Bool {
        let takers = members.filter { !peers.isQuarantined($0.index) }.map {
            (record: $0.record, report: peers[$0.index].report)
        }
        // The leaving node's own report may be old, and counts slices that it has lost.
        let fullest = takers.filter { $0.record.isLiving && $0.report.storedSlices > 0 }.map(\.report)
            .max { $0.storedBytes / UInt64($0.storedSlices) < $1.storedBytes / UInt64($1.storedSlices) }
        guard let fullest else { return false }
        return RoomEstimate(ring: ring, takers: takers, typical: fullest, ownedSlices: ownedSlices).fits
    }

    /// The bytes that a member stores, and those that it can add of items like another member's.
    static func totalRoom(_ record: MemberRecord, _ report: NodeReport, for typical: NodeReport) -> Double {
        // The index and dead items take a part of the memory, so a store is full before its items fill it.
        let memory = memoryRoom(record, report) - Int(clamping: record.memoryBytes / 8)
        let disk = diskRoom(record, report, for: typical)
        return Double(report.storedBytes) + Double(max(0, memory)) + Double(disk)
    }

    static func memoryRoom(_ record: MemberRecord, _ report: NodeReport) -> Int {
        let used = report.bytes &+ UInt64((report.diskTier?.items ?? 0) * stubBytes)
        return Int(clamping: record.memoryBytes) - Int(clamping: used)
    }

    /// How many bytes of a leaving member's items a member's disk tier can add without evicting.
    static func diskRoom(_ record: MemberRecord, _ report: NodeReport, for leaving: NodeReport) -> Int {
        let itemBytes = Int(clamping: leaving.storedBytes / max(1, leaving.items))
        guard let disk = report.diskTier, disk.state == .working, !disk.problems.contains(.failedWrites),
            itemBytes >= disk.itemBytesMin
        else { return 0 }
        // Dead records are compacted away only until three quarters of the disk are live.
        let space = max(disk.sizeBytes - disk.usedBytes, disk.sizeBytes / 4 * 3 - disk.liveBytes)
        // Stubs and the index may take half of the memory.
        let items = Int(clamping: record.memoryBytes) / 2 / stubBytes - disk.items
        return Int(max(0, min(Double(space), Double(items) * Double(itemBytes))))
    }
}
