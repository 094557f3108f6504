package import ClusterCore

/// A request for an item that the sender's disk has lost, or the response. It passes between the two ends of a stream.
package struct RepairFrame {
    package enum Step: UInt8, Sendable {
        case request
        /// The item follows.
        case found
        case lacking
    }

    package let step: Step
    /// The branch of the log if a primary asks a replica that stops or is quarantined.
    package let stream: UInt64
    package let wanted: InventoryEntry
    /// Only in a frame that was read, and whose step is `found`.
    package let item: WireItem?

    package init(_ step: Step, stream: UInt64, _ wanted: InventoryEntry) {
        (self.step, self.stream, self.wanted) = (step, stream, wanted)
        item = nil
    }

    /// The body must outlive the frame.
    package init(_ body: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(body)
        var fields = try reader.fields()
        guard let step = Step(rawValue: try fields.integer()) else { throw MalformedBytes() }
        self.step = step
        stream = try fields.integer()
        wanted = try InventoryEntry(hash: fields.integer(), version: fields.integer())
        item = step == .found ? try WireItem(&reader) : nil
        guard reader.remaining == 0 else { throw MalformedBytes() }
    }

    /// - Parameter writeItem: appends a `WireItem` if the step is `found`.
    package func append(to buffer: inout ByteBuffer, writeItem: (inout ByteBuffer) -> Void = { _ in }) {
        let start = Frame.begin(.repair, in: &buffer)
        buffer.append(step.rawValue)
        for number in [stream, wanted.hash, wanted.version] { buffer.appendInteger(number) }
        Frame.endFields(start, in: &buffer)
        writeItem(&buffer)
        Frame.end(start, in: &buffer)
    }
}
