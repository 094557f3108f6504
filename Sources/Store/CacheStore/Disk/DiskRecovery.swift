package import ClusterCore

extension StoreImage {
    /// Makes a store of the stubs that the summaries of a file name, after a crash.
    ///
    /// Deletes are not logged, so any of these items may be stale. None may be served before a primary has confirmed it.
    /// If the memory cannot index them all, the oldest are left out.
    ///
    /// - Parameters:
    ///   - log: only says where the file is; it has not begun.
    ///   - memory: returns the new arena, and must keep its content when that is released.
    ///   - progress: called after each region.
    /// - Returns: nil if the file has no items of this node.
    package static func recover(
        from log: DiskLog,
        to memory: any MemorySource,
        _ configuration: StoreConfiguration,
        shardCount: Int,
        hash: @escaping @Sendable (UnsafeRawBufferPointer) -> UInt64 = { KeyHash.hash($0) },
        progress: () -> Void = {}
    ) -> (image: StoreImage, owner: NodeID, label: DiskLabel)? {
        let (disk, host, isStrict) = (log.configuration, log.host, log.rules.recoversOwnBranchOnly)
        guard let header = DiskHeader.read(disk, owner: log.owner, from: host) else { return nil }
        let fileID = header.fileID
        var found: [(region: Int, summary: RegionSummary)] = []
        for region in 0..<min(header.regionCount, disk.regionCount) {
            progress()
            guard let summary = RegionSummary.read(ofRegion: region, disk, from: host), summary.fileID == fileID else {
                continue
            }
            found.append((region, summary))
        }
        found.sort { $0.summary.sequence < $1.summary.sequence }
        guard let label = found.last(where: { $0.summary.label != nil })?.summary.label else { return nil }

        let rows = Array(repeating: SliceRow(), count: Slice.count)
        let store = StoreBuilder(slices: rows, in: memory, configuration, shardCount: shardCount, hash: hash)
        var regions = Array(repeating: Region(), count: header.regionCount)
        // The cluster time is not known yet.
        let now = Now(instant: Instant(nanoseconds: 0), unixMilliseconds: 0)
        for (region, summary) in found {
            progress()
            regions[region].state = .dead
            let range = RegionSummary.range(ofRegion: region, recordCount: summary.recordCount, disk)
            guard summary.label?.branch == label.branch || !isStrict,
                let stubs = host.withBlocks(range, { summary.stubs(in: $0, start: disk.offset(ofRegion: region)) }),
                // A misplaced write may have put another region's summary here. Its records then fail their checks.
                stubs.allSatisfy({ $0.range.upperBound <= range.lowerBound })
            else { continue }
            regions[region] = Region(
                position: summary.position,
                sequence: summary.sequence,
                openedAt: summary.openedAt,
                recordCount: UInt32(stubs.count),
                usedBytes: UInt32(stubs.reduce(0) { $0 + $1.range.count }),
                state: .full
            )
            for stub in stubs {
                store.shard(of: stub.hash).pointee.items.countsStubs = log.rules.countsStubsInSlices
                store.shard(of: stub.hash).pointee.insert(stub, now: now)
            }
            store.limitStubs(now: now)
        }
        let sequence = found.last?.summary.sequence ?? 0
        var image = DiskImage(regionBytes: disk.regionBytes, fileID: fileID, sequence: sequence, regions: regions)
        image.isRecovered = true
        return (store.image(disk: image), log.owner, label)
    }
}
