/// The seam to whatever makes a read wait for its item. Workers call it under the lock of the key's shard.
///
/// A source never answers a read. It only says when the read is worth executing again.
package protocol ItemSource: AnyObject {
    /// Whether a read of the key has to wait. It is asked only for reads that this node may answer.
    func isPending(hash: UInt64, key: UnsafeRawBufferPointer) -> Bool

    /// The first of a worker's reads of the key has begun to wait. `DataPlane.wake` must follow on that worker, in a later
    /// call: also if the item has become ready meanwhile, or cannot be had.
    func fetch(hash: UInt64, key: UnsafeRawBufferPointer, for worker: UInt16)
}
