import ClusterCore

@testable import CacheStore

extension Shard {
    func faults() -> [String] { items.faults() }
}

extension ItemTable {
    /// Checks the whole shard, and returns its inconsistencies.
    func faults() -> [String] {
        var faults: [String] = []
        let slices = rows.slices
        var (items, gaps) = (0, 0)
        var itemBytes = 0
        var tombstones = 0
        var tombstoneBytes = 0
        var rowsSeen = [Int: (items: Int, tombstones: Int, bytes: Int)]()
        var stubsSeen = StubCounts()
        var sharesSeen: [UInt32: TenantShare] = [:]
        func countItem(_ slice: Int, tenant: UInt32, bytes: Int) {
            items += 1
            rowsSeen[slice, default: (0, 0, 0)].items += 1
            rowsSeen[slice, default: (0, 0, 0)].bytes += bytes
            guard tenant != 0 else { return }
            sharesSeen[tenant, default: TenantShare()].items += 1
            sharesSeen[tenant, default: TenantShare()].bytes += bytes
        }
        var reserved = Array(repeating: ReservationLedger.Content(), count: ledger.map.count)
        var chunks = 0
        var chunksWanted = 0
        var (compressedItems, savedBytes, references) = (0, 0, [Int: Int]())
        for segment in 0..<segments.rowCount {
            let row = segments.rows[segment]
            guard row.role != .free, row.role != .index else { continue }
            var live = 0
            var offset = 0
            while offset < Int(row.used) {
                let location = segments.location(segment: UInt32(segment), offset: offset)
                let record = segments.record(location)
                let bytes = record.byteCount
                guard bytes > 0 else {
                    faults.append("segment \(segment) has a record of no length at \(offset)")
                    break
                }
                offset += bytes
                if record.kind == .filler { continue }
                live += bytes
                if record.isCompressed, record.kind == .item { compressedItems += 1 }
                if record.isCompressed, !record.isChunked {
                    let block = CompressedBlock(record.payload)
                    savedBytes += block.plainBytes - block.bytes.count
                    references[block.dictionaryID, default: 0] += 1
                }
                if record.kind == .chunk {
                    chunks += 1
                    continue
                }
                let hash = record.isStub ? Stub(record).hash : hash(record.key)
                let slice = Slice.index(of: hash)
                guard let slot = index.slot(hash, location: location) else {
                    faults.append("an item in segment \(segment) at \(offset) is not in the index")
                    continue
                }
                if record.kind == .tombstone {
                    tombstones += 1
                    tombstoneBytes += bytes
                    rowsSeen[slice, default: (0, 0, 0)].tombstones += 1
                    if row.role != .tombstones { faults.append("a tombstone lies in a segment of \(row.role)") }
                } else if record.isStub {
                    let stub = Stub(record)
                    countItem(slice, tenant: stub.tenant, bytes: stub.range.count)
                    stubsSeen.count += 1
                    stubsSeen.bytes += bytes
                    stubsSeen.diskBytes += stub.range.count
                    if row.role != .stubs { faults.append("a stub lies in a segment of \(row.role)") }
                    if !Slot.isStub(slot.pointee) { faults.append("the slot of a stub is of another kind") }
                    if index.first(hash, where: { $0 != slot.pointee && self.hash(of: $0) == hash }) != nil {
                        faults.append("a stub is not the only slot with its hash")
                    }
                } else {
                    let all = self.bytes(of: record)
                    itemBytes += all
                    reserved[row.reservation].items += 1
                    reserved[row.reservation].bytes += Record.round(record.bodyStart - record.raw + record.valueBytes)
                    countItem(slice, tenant: StoredKey.tenant(of: record.key), bytes: all)
                    if !Slot.isInMemory(slot.pointee) { faults.append("the slot of an item is of another kind") }
                    let isMain = Slot.isMain(slot.pointee)
                    if row.role != (isMain ? .main : .small) { faults.append("an item lies in the wrong pool") }
                    if record.isChunked {
                        chunksWanted += record.chunkCount
                        for part in 0..<record.chunkCount {
                            let chunk = segments.record(record.chunkLocation(part))
                            if chunk.kind != .chunk || ChunkRecord(chunk.raw).hash != hash
                                || ChunkRecord(chunk.raw).index != part
                            {
                                faults.append("chunk \(part) of an item is not there")
                            }
                        }
                    }
                }
            }
            if offset != Int(row.used) { faults.append("segment \(segment) ends at \(offset), not at \(row.used)") }
            if live != Int(row.live) { faults.append("segment \(segment) has \(live) live bytes, not \(row.live)") }
            if row.holdsItems { gaps += offset - live }
            if live == 0, !row.isOpen, !(row.hasCursor && row.holdsItems) {
                faults.append("segment \(segment) is empty and not free")
            }
        }
        var slots = 0
        var extents = 0
        for number in 0..<index.pages.count {
            let page = index.pages[number]
            for position in [page.pointee.range.start, page.pointee.range.end &- 1]
            where index.page(at: position) != page {
                faults.append("page \(number) is not found at \(position)")
            }
            var count = 0
            for bucketIndex in 0..<page.pointee.bucketCount {
                let bucket = index.bucket(bucketIndex, of: page)
                for slotIndex in 0..<HashIndex.bucketSlots where bucket[slotIndex] != 0 { count += 1 }
            }
            if count != Int(page.pointee.count) {
                faults.append("page \(number) has \(count), not \(page.pointee.count)")
            }
            slots += count
            extents += Int(page.pointee.extentCount)
        }
        func compare(_ what: @autoclosure () -> String, _ seen: Int, _ known: Int) {
            if seen != known { faults.append("\(what()): \(seen) are there, \(known) are counted") }
        }
        compare("slots", slots, items + tombstones)
        compare("extents", extents, index.usedExtents)
        compare("items", items, itemCount)
        compare("bytes", itemBytes, self.itemBytes)
        compare("stubs", stubsSeen.count, stubs.count)
        compare("bytes of stubs", stubsSeen.bytes, stubs.bytes)
        compare("bytes on disk", stubsSeen.diskBytes, stubs.diskBytes)
        if sharesSeen != shares { faults.append("tenants have \(sharesSeen), and \(shares) is counted") }
        compare("tombstones", tombstones, tombstoneCount)
        compare("bytes of tombstones", tombstoneBytes, self.tombstoneBytes)
        compare("bytes of gaps", gaps, segments.gapBytes)
        compare("chunks", chunks, chunksWanted)
        compare("compressed items", compressedItems, compressor.statistics.items)
        compare("saved bytes", savedBytes, compressor.statistics.savedBytes)
        let dictionaries = compressor.image?.dictionaries ?? [:]
        for id in Compressor.ids {
            compare("records of dictionary \(id)", references[id] ?? 0, dictionaries[id]?.references ?? 0)
        }
        for slice in slices {
            let seen = rowsSeen[slice, default: (0, 0, 0)]
            compare("items of slice \(slice)", seen.items, Int(rows[slice].pointee.count))
            compare("tombstones of slice \(slice)", seen.tombstones, Int(rows[slice].pointee.tombstones))
            compare("bytes of slice \(slice)", seen.bytes, Int(rows[slice].pointee.bytes))
        }
        for (number, seen) in reserved.enumerated() {
            compare("items of reservation \(number)", seen.items, content(of: number).items)
            if number > 0 { compare("bytes of reservation \(number)", seen.bytes, content(of: number).bytes) }
            let (pools, all) = (segments.pools(of: number), (0..<segments.rowCount).map { segments.rows[$0] })
            let own = all.filter { $0.reservation == number && ($0.role == .small || $0.role == .main) }
            compare("segments of reservation \(number)", own.count, pools.small.count + pools.main.count)
            compare("expiring segments of reservation \(number)", own.count(where: \.isExpiring), pools.expiringCount)
        }
        var inUse = 0
        for segment in 0..<segments.rowCount where segments.rows[segment].role != .free { inUse += 1 }
        compare("segments in use", inUse, segments.count - segments.freeCount)
        return faults
    }
}

extension TestStore {
    /// All stubs, dead ones included.
    var stubs: [Stub.Fields] {
        var stubs: [Stub.Fields] = []
        for shard in 0..<count {
            for segment in 0..<shards[shard].items.segments.rowCount {
                StubSweep.walk(UInt32(segment), &shards[shard].items) { location, items in
                    stubs.append(Stub(items.segments.record(location)).fields)
                }
            }
        }
        return stubs
    }

    /// Compares the stubs with the log's regions.
    func diskFaults() -> [String] {
        let ranges = stubs.map(\.range).sorted { $0.lowerBound < $1.lowerBound }
        guard let log = pool.disk else { return ranges.isEmpty ? [] : ["there are stubs, and no disk"] }
        var faults: [String] = []
        let (table, disk) = (log.regions, log.configuration)
        var live = Array(repeating: 0, count: disk.regionCount)
        for range in ranges {
            let region = disk.region(at: range.lowerBound)
            live[region] += range.count
            let summary = RegionSummary.range(ofRegion: region, recordCount: Int(table.rows[region].recordCount), disk)
            if range.upperBound > summary.lowerBound { faults.append("the record at \(range) reaches into a summary") }
        }
        if zip(ranges, ranges.dropFirst()).contains(where: { $0.overlaps($1) }) { faults.append("records overlap") }
        for (region, row) in table.rows.enumerated() {
            if live[region] != Int(row.liveBytes) {
                faults.append("region \(region) has \(live[region]) live bytes, not \(row.liveBytes)")
            }
            if row.state != .writing, (live[region] == 0) != (row.state == .free || row.state == .dead) {
                faults.append("region \(region) is \(row.state) with \(live[region]) live bytes")
            }
        }
        func regions(_ state: Region.State) -> [Int] { table.rows.indices.filter { table.rows[$0].state == state } }
        if table.dead.sorted() != regions(.dead) || table.lost.sorted() != regions(.lost)
            || table.freeCount != regions(.free).count || table.liveBytes != live.reduce(0, +)
        {
            faults.append("the lists or the sum of the regions differ from their rows")
        }
        return faults
    }
}
