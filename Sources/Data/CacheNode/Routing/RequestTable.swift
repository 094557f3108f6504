import ClusterCore
import PeerProtocol

/// Pending requests by id. An id consists of a row and the row's use count, so a late response matches no request.
///
/// Rows and their frame buffers are reused, so the table allocates nothing in its steady state. Requests are accessed
/// in place, because they are large and costly to copy. Tags must be trivial types, because rows are overwritten.
struct RequestTable<Tag>: ~Copyable {
    /// Room for a frame that a row keeps between two requests, in bytes.
    static var frameBytesKept: Int { 1024 }
    /// A row's use count wraps to 1 after this, because the highest bit of an id marks flushes.
    static var usesMax: UInt32 { .max >> 1 }

    private struct Row: ~Copyable {
        var use: UInt32
        var isUsed = false
        let request = UnsafeMutablePointer<PendingRequest<Tag>>.allocate(capacity: 1)
        var frame = ByteBuffer(capacity: 256)

        init(use: UInt32) { self.use = use }

        mutating func endUse() { use = RequestTable.use(after: use) }
    }

    private var rows: UnsafeMutablePointer<Row>
    private var rowCapacity = 16
    private var rowCount = 0
    private var free: [Int] = []
    private let firstUse: UInt32
    private(set) var count = 0

    /// - Parameter firstUse: the initial use count of each row; at least 1.
    init(firstUse: UInt32 = 1) {
        self.firstUse = firstUse
        rows = .allocate(capacity: rowCapacity)
    }

    deinit {
        for index in 0..<rowCount { rows[index].request.deallocate() }
        rows.deinitialize(count: rowCount)
        rows.deallocate()
    }

    var isEmpty: Bool { count == 0 }

    /// The id that the next `insert` assigns.
    var nextIdentifier: UInt64 {
        guard let row = free.last else { return identifier(rowCount, firstUse) }
        return identifier(row, rows[row].use)
    }

    /// The ids in use, in the order of their rows.
    var identifiers: [UInt64] {
        var all: [UInt64] = []
        all.reserveCapacity(count)
        for index in 0..<rowCount where rows[index].isUsed { all.append(identifier(index, rows[index].use)) }
        return all
    }

    /// Keeps a request, its frame and its attachment.
    mutating func insert(
        _ request: PendingRequest<Tag>,
        frame: RequestFrame,
        attachment: UnsafeRawBufferPointer
    ) -> (id: UInt64, request: UnsafeMutablePointer<PendingRequest<Tag>>) {
        count += 1
        let index: Int
        if let row = free.popLast() {
            index = row
        } else {
            if rowCount == rowCapacity { grow() }
            (rows + rowCount).initialize(to: Row(use: firstUse))
            index = rowCount
            rowCount += 1
        }
        let row = rows + index
        row.pointee.frame.removeAll(shrinkingTo: Self.frameBytesKept)
        frame.append(to: &row.pointee.frame)
        let frameBytes = row.pointee.frame.count
        row.pointee.frame.append(attachment)
        let bytes = row.pointee.frame.mutableBytes
        row.pointee.isUsed = true
        let kept = row.pointee.request
        kept.initialize(to: request)
        kept.pointee.locateFrame(at: UnsafeMutableRawBufferPointer(rebasing: bytes[..<frameBytes]))
        return (identifier(index, row.pointee.use), kept)
    }

    private mutating func grow() {
        let replacement = UnsafeMutablePointer<Row>.allocate(capacity: rowCapacity * 2)
        replacement.moveInitialize(from: rows, count: rowCount)
        rows.deallocate()
        rows = replacement
        rowCapacity *= 2
    }

    /// Forgets a request, which can be read until the next one is inserted.
    mutating func remove(_ id: UInt64) -> UnsafeMutablePointer<PendingRequest<Tag>>? {
        guard let row = row(of: id) else { return nil }
        rows[row].isUsed = false
        rows[row].endUse()
        free.append(row)
        count -= 1
        return rows[row].request
    }

    /// Frees the memory of a removed request's large frame.
    mutating func releaseFrame(of id: UInt64) {
        let row = rows + Int(id & 0xffff_ffff)
        if !row.pointee.isUsed { row.pointee.frame.removeAll(shrinkingTo: Self.frameBytesKept) }
    }

    /// Gives a request a new id, and invalidates the old one.
    mutating func renumber(_ id: UInt64) -> UInt64 {
        guard let row = row(of: id) else { preconditionFailure("request \(id) is not in the table") }
        rows[row].endUse()
        return identifier(row, rows[row].use)
    }

    /// What `renumber` will return.
    func successor(of id: UInt64) -> UInt64 { identifier(Int(id & 0xffff_ffff), Self.use(after: UInt32(id >> 32))) }

    private static func use(after use: UInt32) -> UInt32 { use < usesMax ? use + 1 : 1 }

    /// The request with that id. Its address is stable until it is removed.
    subscript(id: UInt64) -> UnsafeMutablePointer<PendingRequest<Tag>>? { row(of: id).map { rows[$0].request } }

    /// The current id of the request in a row.
    func identifier(ofRow row: Int) -> UInt64? {
        row < rowCount && rows[row].isUsed ? identifier(row, rows[row].use) : nil
    }

    private func row(of id: UInt64) -> Int? {
        let row = Int(id & 0xffff_ffff)
        guard row < rowCount, rows[row].use == UInt32(id >> 32), rows[row].isUsed else { return nil }
        return row
    }

    private func identifier(_ row: Int, _ use: UInt32) -> UInt64 {
        UInt64(use) << 32 | UInt64(row)
    }
}
