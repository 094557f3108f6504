import ClusterCore

/// Walks a slice's items page by page. It has its own copies of the lookup state, so the shard may be mutated
/// meanwhile, as long as nothing is inserted into its index.
struct SliceWalk {
    typealias Entry = (hash: UInt64, slot: SlotPointer)

    let slice: Int
    let index: HashIndex
    let hash: @Sendable (UnsafeRawBufferPointer) -> UInt64

    /// Hands out the items and tombstones of the page at a cursor, from the cursor on, in the order of their hashes.
    /// Returns the cursor of the next page; nil at the end of the slice.
    ///
    /// - Parameter isSorted: false if any order will do.
    func page(
        from cursor: UInt64,
        isSorted: Bool = true,
        _ body: (UnsafeMutableBufferPointer<Entry>) -> Void
    ) -> UInt64? {
        let first = UInt64(slice) << Slice.placeBits
        let start = index.position(first | cursor)
        let last = index.position(first | (1 << Slice.placeBits - 1))
        let page = index.page(at: start)
        let end = page.pointee.range.end
        let isLast = end == 0 || end > last
        if page.pointee.count > 0 {
            let tags = index.tag(start)...index.tag(isLast ? last : end - 1)
            withUnsafeTemporaryAllocation(of: Entry.self, capacity: Int(page.pointee.count)) { buffer in
                var (candidates, count) = (0, 0)
                index.forEachSlot(of: page, tags: tags) { slot in
                    Prefetch.read(record(slot).raw)
                    buffer[candidates] = (0, slot)
                    candidates += 1
                }
                for candidate in 0..<candidates {
                    let slot = buffer[candidate].slot
                    let hash = Slot.isStub(slot.pointee) ? Stub(record(slot)).hash : hash(record(slot).key)
                    guard Slice.index(of: hash) == slice, hash & (1 << Slice.placeBits - 1) >= cursor else { continue }
                    buffer[count] = (hash, slot)
                    count += 1
                }
                var entries = UnsafeMutableBufferPointer(rebasing: buffer[..<count])
                if isSorted { entries.sort { $0.hash < $1.hash } }
                body(entries)
            }
        }
        return isLast ? nil : index.hash(at: end) & (1 << Slice.placeBits - 1)
    }

    @inline(__always)
    private func record(_ slot: SlotPointer) -> Record {
        Record(index.addresses[Int(truncatingIfNeeded: Slot.location(slot.pointee) &<< 2)])
    }
}
