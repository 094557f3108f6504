/// The right to modify any part of a slice's state. `ShardCore.commit` ends it, and refreshes the slice's summary.
///
/// Until then the columns of `SliceStates` describe the slice as it was before. A change that is dropped without being
/// ended stops the process, so no transition can forget the refresh.
struct StateChange: ~Copyable {
    let slice: ShardSlice
    private let pointer: UnsafeMutablePointer<SliceState>

    init(_ slice: ShardSlice, _ pointer: UnsafeMutablePointer<SliceState>) {
        self.slice = slice
        self.pointer = pointer
    }

    deinit { Self.reportDropped(slice.number) }

    /// The compiler warns of a `deinit` that it knows never to return.
    private static func reportDropped(_ slice: Int) {
        preconditionFailure("a change of slice \(slice) was not committed")
    }

    var state: SliceState {
        _read { yield pointer.pointee }
        nonmutating _modify { yield &pointer.pointee }
    }

    /// Ends the change without a refresh. The slice's summary must be current, which `ShardPlane.verify` checks.
    consuming func endWithCurrentSummary() { discard self }
}
