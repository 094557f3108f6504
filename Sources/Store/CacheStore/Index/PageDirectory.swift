/// The pages of an index, and the tree that finds the page of a position.
///
/// The root has an entry for each page of an empty index. Below it are nodes of sixteen entries, only where pages have split.
/// So the tree grows with the items, however narrow the ranges of hashes that they have.
struct PageDirectory {
    /// The address of a page, or that of a node plus one.
    private typealias Entry = UInt

    /// A page has a cache line of its own.
    static let pageStride = 64
    private static let nodeBits = 4
    /// Pages are allocated in groups of this many, and keep their address until one is removed.
    private static let groupPages = 64

    private let root: UnsafeMutablePointer<Entry>
    private let rootBits: Int
    private var groups: UnsafeMutableBufferPointer<UnsafeMutableRawPointer> = .allocate(capacity: 1)
    private(set) var count = 0

    /// The caller must assign pages to all positions before it uses the directory.
    init(rootBits: Int) {
        self.rootBits = rootBits
        root = .allocate(capacity: 1 << rootBits)
        root.initialize(repeating: 0, count: 1 << rootBits)
    }

    func deallocate() {
        for index in 0..<(1 << rootBits) { Self.release(root[index]) }
        root.deallocate()
        for group in groups.prefix((count + Self.groupPages - 1) / Self.groupPages) { group.deallocate() }
        groups.deallocate()
    }

    @inline(__always)
    subscript(position position: UInt64) -> PagePointer {
        var entry = root[Int(truncatingIfNeeded: position &>> (64 &- rootBits))]
        var rest = position &<< rootBits
        while entry & 1 != 0 {
            entry = Self.node(entry)[Int(truncatingIfNeeded: rest &>> (64 &- Self.nodeBits))]
            rest &<<= Self.nodeBits
        }
        // Every entry has been assigned a page.
        return PagePointer(bitPattern: entry).unsafelyUnwrapped
    }

    /// The pages in no particular order.
    subscript(number: Int) -> PagePointer {
        (groups[number / Self.groupPages] + number % Self.groupPages * Self.pageStride).assumingMemoryBound(
            to: Page.self
        )
    }

    /// Adds a page, which takes over its range.
    @discardableResult
    mutating func add(_ page: Page) -> PagePointer {
        if count % Self.groupPages == 0 {
            let group = count / Self.groupPages
            if group == groups.count {
                let old = exchange(&groups, with: .allocate(capacity: 2 * group))
                _ = groups.initialize(fromContentsOf: old)
                old.deallocate()
            }
            groups.initializeElement(
                at: group,
                to: .allocate(byteCount: Self.groupPages * Self.pageStride, alignment: Self.pageStride)
            )
        }
        let added = self[count]
        count += 1
        added.initialize(to: page)
        assign(added)
        return added
    }

    /// Removes a page whose range another one has taken over. The last page moves to its address.
    mutating func remove(_ page: PagePointer) {
        count -= 1
        if page != self[count] {
            page.pointee = self[count].pointee
            assign(page)
        }
        if count % Self.groupPages == 0 { groups[count / Self.groupPages].deallocate() }
    }

    /// Points all positions of a page's range at that page.
    func assign(_ page: PagePointer) {
        let depth = Int(page.pointee.depth)
        var (entries, bits, passed) = (root, rootBits, 0)
        while true {
            let first = entries + Int((page.pointee.range.start << passed) >> (64 - bits))
            passed += bits
            if depth <= passed {
                for index in 0..<(1 << (passed - depth)) {
                    Self.release(exchange(&first[index], with: Entry(bitPattern: page)))
                }
                return
            }
            if first.pointee & 1 == 0 {
                let node = UnsafeMutablePointer<Entry>.allocate(capacity: 1 << Self.nodeBits)
                node.initialize(repeating: first.pointee, count: 1 << Self.nodeBits)
                first.pointee = Entry(bitPattern: node) + 1
            }
            (entries, bits) = (Self.node(first.pointee), Self.nodeBits)
        }
    }

    /// The entry must be odd, so it is an address plus one.
    @inline(__always)
    private static func node(_ entry: Entry) -> UnsafeMutablePointer<Entry> {
        UnsafeMutablePointer<Entry>(bitPattern: entry &- 1).unsafelyUnwrapped
    }

    private static func release(_ entry: Entry) {
        guard entry & 1 != 0 else { return }
        for index in 0..<(1 << nodeBits) { release(node(entry)[index]) }
        node(entry).deallocate()
    }
}
