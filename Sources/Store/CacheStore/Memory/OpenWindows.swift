/// A pool's open segments for expiring items. Each covers a window of expiry times, so items that expire at about the
/// same time share a segment, which is freed as a whole. Segcache (NSDI 2021) does this by TTL.
///
///     now ─┬──┬────┬───────┬─────────────┬───────────▶ expiry
///          └w0┘    └──w1───┘             └────w2 …
///
/// Windows are ranges of absolute *expiry* time, regardless of TTL, and do not overlap. A window grows to at most a
/// fraction of the time remaining, so windows that expire soon are narrow. One that was opened long before its expiry
/// stays open and later takes short-lived items too, so segments fill despite narrow windows. With TTL classes, an
/// expired item would wait for the last one in its segment for the width of the class plus the time that the segment
/// took to fill.
struct OpenWindows {
    /// The range of expiry times that an open segment accepts.
    struct Window {
        /// The first and the last Unix second at which something in it expires.
        var first: UInt32
        var last: UInt32
        var segment: UInt32
    }

    /// Sorted by time, and not overlapping.
    private let windows: UnsafeMutablePointer<Window>
    let capacity: Int
    private(set) var count = 0

    /// A window may be as wide as one part in 2^this of the time that is left, in seconds.
    private static let widthShift: UInt32 = 3

    init(capacity: Int) {
        self.capacity = capacity
        windows = .allocate(capacity: capacity)
    }

    func deallocate() {
        windows.deallocate()
    }

    subscript(index: Int) -> Window { windows[index] }

    /// The window for an item that expires at a second; nil where it should have one of its own. Where none may be
    /// added it is the nearest one, if there is any.
    func index(for expiry: UInt32, now: UInt32, mayAdd: Bool) -> Int? {
        let next = position(expiry)
        if next < count, windows[next].first <= expiry { return next }
        let left = expiry > now ? expiry &- now : 0
        var best: Int?
        var width = mayAdd ? left &>> Self.widthShift : UInt32.max
        // Do not widen a window that has already expired, because that would delay freeing its items.
        if next > 0, windows[next &- 1].last > now || !mayAdd, expiry &- windows[next &- 1].first <= width {
            best = next &- 1
            width = expiry &- windows[next &- 1].first
        }
        if next < count, windows[next].last &- expiry <= width { best = next }
        return best
    }

    /// Extends a window to include an expiry time.
    func widen(_ index: Int, to expiry: UInt32) {
        if expiry < windows[index].first { windows[index].first = expiry }
        if expiry > windows[index].last { windows[index].last = expiry }
    }

    /// Opens a window of one second. No existing window may contain that second.
    mutating func insert(_ segment: UInt32, at expiry: UInt32) {
        precondition(count < capacity, "all \(capacity) windows are open")
        let place = position(expiry)
        var index = count
        while index > place {
            windows[index] = windows[index &- 1]
            index &-= 1
        }
        (windows + place).initialize(to: Window(first: expiry, last: expiry, segment: segment))
        count &+= 1
    }

    mutating func remove(_ index: Int) {
        for later in index..<(count &- 1) { windows[later] = windows[later &+ 1] }
        count &-= 1
    }

    /// The index of a segment's window.
    func index(of segment: UInt32) -> Int? {
        for index in 0..<count where windows[index].segment == segment { return index }
        return nil
    }

    /// The first window that ends at a second or later.
    @inline(__always)
    private func position(_ expiry: UInt32) -> Int {
        var low = 0
        var high = count
        while low < high {
            let middle = (low &+ high) &>> 1
            if windows[middle].last < expiry { low = middle &+ 1 } else { high = middle }
        }
        return low
    }
}
