package import ClusterCore
package import SliceTable

/// A key's hash and version: what a returning replica has, so that only differences travel.
package struct InventoryEntry: Hashable, Sendable {
    package var hash: UInt64
    package var version: UInt64

    package init(hash: UInt64, version: UInt64) {
        self.hash = hash
        self.version = version
    }
}

/// The messages about a slice other than stream entries. They may use any connection.
package enum SliceMessage: Hashable, Sendable {
    /// The current or next primary offers its writes from a watermark on. A replica with the same watermark
    /// acknowledges it. Any other responds with a `pull`.
    case offer(slice: Int, epoch: UInt32, stream: UInt64, watermark: StreamWatermark, size: SliceSize)
    /// The offer is taken, and the replica asks for the content part by part.
    case pull(slice: Int, stream: UInt64, PullRequest)
    /// A replica is going to compare its items, or its primary says that the comparison is over.
    case comparison(slice: Int, stream: UInt64, isOver: Bool)
    /// The sender rejects that stream from the receiver.
    case refusal(slice: Int, stream: UInt64)
    /// The sender has ended that stream of its own.
    case end(slice: Int, stream: UInt64)

    package var slice: Int {
        switch self {
        case .offer(let slice, _, _, _, _), .pull(let slice, _, _): slice
        case .comparison(let slice, _, _), .refusal(let slice, _), .end(let slice, _): slice
        }
    }

    private var kind: Frame.Kind {
        switch self {
        case .offer: .offer
        case .pull: .pull
        case .comparison: .comparison
        case .refusal: .refusal
        case .end: .end
        }
    }

    /// Appends the message as a frame.
    package func append(to buffer: inout ByteBuffer) {
        let start = Frame.begin(kind, in: &buffer)
        buffer.appendInteger(UInt16(truncatingIfNeeded: slice))
        switch self {
        case .offer(_, let epoch, let stream, let watermark, let size):
            buffer.appendInteger(epoch)
            buffer.appendInteger(stream)
            buffer.append(watermark)
            buffer.appendInteger(size.items)
            buffer.appendInteger(size.bytes)
        case .pull(_, let stream, let request):
            buffer.appendInteger(stream)
            request.appendFields(to: &buffer)
        case .comparison(_, let stream, let isOver):
            buffer.appendInteger(stream)
            buffer.append(isOver ? 1 : 0)
        case .refusal(_, let stream), .end(_, let stream):
            buffer.appendInteger(stream)
        }
        Frame.endFields(start, in: &buffer)
        if case .pull(_, _, let request) = self { buffer.append(inventory: request.inventory[...]) }
        Frame.end(start, in: &buffer)
    }

    /// Reads the body of a frame about a slice; nil for a frame of another family.
    package init?(_ kind: Frame.Kind, _ body: UnsafeRawBufferPointer) throws(MalformedBytes) {
        switch kind {
        case .offer, .pull, .comparison, .refusal, .end: break
        default: return nil
        }
        var reader = ByteReader(body)
        var fields = try reader.fields()
        let slice = try fields.slice()
        if kind == .offer {
            let epoch = try fields.epoch()
            let stream = try fields.integer(UInt64.self)
            let watermark = try fields.watermark()
            let size = SliceSize(items: try fields.integer(), bytes: try fields.integer())
            self = .offer(slice: slice, epoch: epoch, stream: stream, watermark: watermark, size: size)
        } else if kind == .comparison {
            self = try .comparison(slice: slice, stream: fields.integer(), isOver: fields.integer(UInt8.self) != 0)
        } else if kind == .refusal {
            self = .refusal(slice: slice, stream: try fields.integer())
        } else if kind == .end {
            self = .end(slice: slice, stream: try fields.integer())
        } else {
            let stream = try fields.integer(UInt64.self)
            guard reader.remaining % 16 == 0 else { throw MalformedBytes() }
            var inventory: [InventoryEntry] = []
            inventory.reserveCapacity(reader.remaining / 16)
            while reader.remaining > 0 {
                let hash = try reader.integer(UInt64.self)
                inventory.append(InventoryEntry(hash: hash, version: try reader.integer()))
            }
            self = .pull(slice: slice, stream: stream, try PullRequest(fields: &fields, inventory: inventory))
        }
        guard reader.remaining == 0 else { throw MalformedBytes() }
    }
}

extension ByteBuffer {
    package mutating func append(_ watermark: StreamWatermark) {
        appendInteger(watermark.position)
        appendInteger(watermark.sum)
    }

    mutating func append(inventory: ArraySlice<InventoryEntry>) {
        for entry in inventory {
            appendInteger(entry.hash)
            appendInteger(entry.version)
        }
    }
}

extension ByteReader {
    /// A watermark has a position below 2^63, so that there is always a later one.
    package mutating func watermark() throws(MalformedBytes) -> StreamWatermark {
        let position = try version()
        return StreamWatermark(position: position, sum: try integer())
    }
}
