import ClusterCore

/// A shard's latest misses of observed keys: a ring in the order of their arrival, with a hash chain to those of a key.
struct ObservedMisses: ~Copyable {
    struct Miss {
        enum State: UInt8 {
            case open
            /// The miss's connection has refilled a later miss. The client has looked twice, or its threads share the connection.
            case repeated
            /// A write on another connection was taken for its refill, and that was no stale set.
            case claimed
            case closed
        }

        let hash: UInt64
        let at: Instant
        /// The number of the next older miss in the chain.
        fileprivate var next: Int
        /// See `RequestFrame.writer`.
        let connection: UInt32
        let prefix: UInt8
        var state = State.open
        /// How often the key was invalidated since, up to 255.
        var invalidations: UInt8 = 0
        var isRefilledByOther = false
    }

    /// Bounds the work of one write. Older misses of its key then count as never refilled.
    private static let chainStepsMax = 256

    /// A power of two.
    private let capacity: Int
    private let ring: UnsafeMutablePointer<Miss>
    /// The number of the newest miss of each chain. Most misses close at once, so there are few chains.
    private let chains: UnsafeMutableBufferPointer<Int>
    /// Misses are numbered from 1. The ring has `start..<end`, and a lower number ends a chain.
    private var start = 1
    private(set) var end = 1

    /// - Parameter bytesMax: for the ring; rounded down to a power of two.
    init(bytesMax: Int) {
        capacity = 1 << (Int.bitWidth - 1 - max(8, bytesMax / MemoryLayout<Miss>.stride).leadingZeroBitCount)
        ring = .allocate(capacity: capacity)
        chains = .allocate(capacity: capacity / 8)
        chains.initialize(repeating: 0)
    }

    deinit {
        ring.deallocate()
        chains.deallocate()
    }

    var isFull: Bool { end &- start == capacity }

    var oldest: Miss? { start < end ? self[start].pointee : nil }

    subscript(number: Int) -> UnsafeMutablePointer<Miss> { ring + (number & (capacity &- 1)) }

    mutating func removeOldest() { start &+= 1 }

    mutating func removeAll() { start = end }

    /// The ring must not be full.
    mutating func append(_ hash: UInt64, connection: UInt32, prefix: UInt8, at now: Instant) {
        let chain = chain(of: hash)
        self[end].initialize(to: Miss(hash: hash, at: now, next: chains[chain], connection: connection, prefix: prefix))
        chains[chain] = end
        end &+= 1
    }

    /// Visits the misses of a key that are not closed, newest first. Those that `visit` closes leave the chain.
    @inline(__always)
    func forEach(of hash: UInt64, _ visit: (_ number: Int, _ miss: inout Miss) -> Void) {
        let chain = chain(of: hash)
        var (number, newer, steps) = (chains[chain], 0, 0)
        while number >= start, steps < Self.chainStepsMax {
            let miss = self[number]
            if miss.pointee.hash == hash { visit(number, &miss.pointee) }
            if miss.pointee.state != .closed {
                newer = number
            } else if newer == 0 {
                chains[chain] = miss.pointee.next
            } else {
                self[newer].pointee.next = miss.pointee.next
            }
            (number, steps) = (miss.pointee.next, steps &+ 1)
        }
    }

    private func chain(of hash: UInt64) -> Int { Int(truncatingIfNeeded: hash) & (chains.count &- 1) }
}
