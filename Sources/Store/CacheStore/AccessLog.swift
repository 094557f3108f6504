/// The access hints, which are hashes of items that were read, until they are taken. A replica sees no reads. From writes alone it would
/// evict what is hot, so the primary reports these to it.
struct AccessLog: ~Copyable {
    /// Further accesses are not recorded until these are taken.
    static let countMax = 4096

    private let hashes = UnsafeMutablePointer<UInt64>.allocate(capacity: Self.countMax)
    private(set) var count = 0
    var isEnabled = false

    deinit { hashes.deallocate() }

    /// Returns false if the access was dropped for lack of room.
    @inline(__always)
    mutating func record(_ hash: UInt64) -> Bool {
        guard isEnabled else { return true }
        guard count < Self.countMax else { return false }
        hashes[count] = hash
        count &+= 1
        return true
    }

    /// Removes a hash from the latest entries, and returns how often it was there.
    mutating func take(_ hash: UInt64, amongLatest latest: Int) -> Int {
        guard var kept = (max(0, count - latest)..<count).first(where: { hashes[$0] == hash }) else { return 0 }
        for index in kept + 1..<count where hashes[index] != hash {
            hashes[kept] = hashes[index]
            kept += 1
        }
        defer { count = kept }
        return count - kept
    }

    mutating func take(_ body: (UnsafeBufferPointer<UInt64>) -> Void) {
        body(UnsafeBufferPointer(start: hashes, count: count))
        count = 0
    }
}
