import CacheNode
import ClusterControl
import ClusterCore

/// Describes the descriptors of a hot restart's bundle, and carries the state that goes with them.
///
///     "henge-restart" │ version │ checksum of the fields │ fields, each: tag, length, content
///
/// Fields with unknown tags and bytes at the end of a field are skipped, so a release may add both without a new version.
struct RestartManifest {
    /// The versions that this program reads. It writes the newest.
    static let versions: ClosedRange<UInt16> = 1...1
    private static let magic = Array("henge-restart".utf8)

    private enum Tag: UInt8 {
        case node = 1
        case socket, lock, store, routes, connection, tasks
    }

    /// The node, with the generation that its data directory holds.
    var life: Life
    /// Whether no process has used that generation yet.
    var isGenerationUnused = false
    /// By the monotonic clock.
    var madeAt: Instant
    /// By the names of `Listeners`.
    var sockets: [String: Int32] = [:]
    var lock: Int32?
    /// The arena, and an encoded `StoreCheckpoint`. The format comes first, so that no other one is ever parsed.
    var store: (arena: Int32, format: UInt64, shardCount: Int, checkpoint: [UInt8])?
    var routes: KeptRoutes?
    /// Encoded `KeptConnection`s.
    var connections: [(descriptor: Int32, state: [UInt8])] = []
    /// The restart tasks, as JSON.
    var tasks: [UInt8] = []

    init(life: Life, madeAt: Instant) {
        self.life = life
        self.madeAt = madeAt
    }

    /// Appends the manifest, and returns the descriptors in the order in which it numbers them.
    func append(to buffer: inout ByteBuffer) -> [Int32] {
        var descriptors: [Int32] = []
        func field(_ tag: Tag, _ descriptor: Int32? = nil, _ body: (inout ByteBuffer) -> Void = { _ in }) {
            buffer.append(tag.rawValue)
            buffer.appendBlock { buffer in
                if let descriptor {
                    buffer.appendInteger(UInt32(descriptors.count))
                    descriptors.append(descriptor)
                }
                body(&buffer)
            }
        }
        buffer.append(Self.magic)
        buffer.appendInteger(Self.versions.upperBound)
        buffer.appendInteger(0 as UInt64)
        let start = buffer.count
        field(.node) {
            $0.append(life)
            $0.append(isGenerationUnused ? 1 : 0 as UInt8)
            $0.appendInteger(madeAt.nanoseconds)
        }
        for (name, descriptor) in sockets { field(.socket, descriptor) { $0.appendBlock { $0.append(name) } } }
        if let lock { field(.lock, lock) }
        if let store {
            field(.store, store.arena) {
                $0.appendInteger(store.format)
                $0.appendInteger(store.shardCount)
                $0.appendBlock { $0.append(store.checkpoint) }
            }
        }
        if let routes { field(.routes) { routes.append(to: &$0) } }
        for (descriptor, state) in connections { field(.connection, descriptor) { $0.append(state) } }
        field(.tasks) { $0.appendBlock { $0.append(tasks) } }
        buffer.replaceInteger(
            at: start - 8,
            with: KeyHash.hash(UnsafeRawBufferPointer(rebasing: buffer.bytes[start...]))
        )
        return descriptors
    }

    init(_ reader: inout ByteReader, descriptors: [Int32]) throws(MalformedBytes) {
        guard try reader.bytes(Self.magic.count).elementsEqual(Self.magic), Self.versions.contains(try reader.integer())
        else { throw MalformedBytes() }
        let checksum: UInt64 = try reader.integer()
        guard KeyHash.hash(UnsafeRawBufferPointer(rebasing: reader.bytes[reader.offset...])) == checksum,
            try reader.integer() == Tag.node.rawValue
        else { throw MalformedBytes() }
        var field = ByteReader(try reader.block())
        life = try field.life()
        isGenerationUnused = try field.integer(UInt8.self) != 0
        madeAt = Instant(nanoseconds: try field.integer())
        func descriptor() throws(MalformedBytes) -> Int32 {
            let index = Int(try field.integer(UInt32.self))
            guard index < descriptors.count else { throw MalformedBytes() }
            return descriptors[index]
        }
        while reader.remaining > 0 {
            let tag = Tag(rawValue: try reader.integer())
            field = ByteReader(try reader.block())
            switch tag {
            case nil, .node: break
            case .socket:
                let socket = try descriptor()
                sockets[String(decoding: try field.block(), as: UTF8.self)] = socket
            case .lock: lock = try descriptor()
            case .store: store = (try descriptor(), try field.integer(), try field.integer(), Array(try field.block()))
            case .routes: routes = try KeptRoutes(&field)
            case .connection: connections.append((try descriptor(), Array(try field.bytes(field.remaining))))
            case .tasks: tasks = Array(try field.block())
            }
        }
    }

    var descriptors: [Int32] {
        Array(sockets.values) + [lock, store?.arena].compactMap(\.self) + connections.map(\.descriptor)
    }
}
