import Glibc

/// Provides the memory of a store. A node maps it (`MappedMemory`); simulations and tests take it from the heap.
public protocol MemorySource: Sendable {
    /// Returns a region that is aligned to at least 4,096 bytes. It is zeroed, unless it is a checkpoint's arena.
    func allocate(byteCount: Int) -> UnsafeMutableRawBufferPointer
    /// Takes back a region that `allocate` returned.
    func release(_ region: UnsafeMutableRawBufferPointer)
    /// Frees some of a checkpoint's arena beyond `byteCount`, which is never used again. Returns whether all of it is free.
    func trim(to byteCount: Int) -> Bool
    /// The memory for tables that the next process does not inherit.
    var privateMemory: any MemorySource { get }
}

extension MemorySource {
    public func trim(to byteCount: Int) -> Bool { true }
    public var privateMemory: any MemorySource { HeapMemory() }
}

public struct HeapMemory: MemorySource {
    private static let alignment = 4096

    public init() {}

    /// `calloc` leaves a large region untouched but cannot align it. So the region begins within a larger block, and the
    /// block's address is stored just before it.
    public func allocate(byteCount: Int) -> UnsafeMutableRawBufferPointer {
        guard let block = calloc(1, byteCount + Self.alignment) else {
            preconditionFailure("the heap has no \(byteCount) bytes for the store")
        }
        let start = block + (Self.alignment - Int(bitPattern: block) % Self.alignment)
        (start - MemoryLayout<UnsafeMutableRawPointer>.size).storeBytes(of: block, as: UnsafeMutableRawPointer.self)
        return UnsafeMutableRawBufferPointer(start: start, count: byteCount)
    }

    public func release(_ region: UnsafeMutableRawBufferPointer) {
        guard let start = region.baseAddress else { return }
        free((start - MemoryLayout<UnsafeMutableRawPointer>.size).load(as: UnsafeMutableRawPointer.self))
    }
}
