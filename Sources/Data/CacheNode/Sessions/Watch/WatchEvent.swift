import CacheStore
import ClusterCore
import MemcacheProtocol
import PeerProtocol

/// A request that has ended, as a line of `watch` shows it.
struct WatchEvent {
    private enum Kind {
        case get(isFound: Bool)
        case store(Request.Command, ReplyStatus, exptime: Int64)
        case deleted(isMeta: Bool)
    }

    private let kind: Kind
    private let valueBytes: Int
    private let descriptor: Int32
    let tenant: UInt32
    let address: IPAddress?

    /// Nil for a request that has no line.
    init?(_ reply: ReplyView, _ format: ReplyFormat, exptime: Int64, of session: ClientSession) {
        let (command, status, decoded) = (format.command, reply.status, reply.decoded)
        if command.isStore {
            let outcome = format.refusal.map { $0 == .objectTooLarge ? ReplyStatus.tooLarge : .unknown } ?? status
            kind = .store(command, outcome, exptime: exptime)
            let storedBytes = if outcome == .stored, case .stored(_, let bytes) = decoded { bytes } else { 0 }
            valueBytes = max(Int(format.sentBytes), storedBytes)
        } else if format.refusal != nil {
            return nil
        } else if command == .delete {
            guard status == .deleted, format.options.isDisjoint(with: [.invalidates, .empties]) else { return nil }
            (kind, valueBytes) = (.deleted(isMeta: format.style.language == .meta), 0)
        } else if case .counter(let value, _, let facts) = decoded {
            let isCreated = facts?.isCreated == true
            kind = isCreated ? .store(.add, .stored, exptime: Int64(facts?.expiry ?? 0)) : .get(isFound: true)
            valueBytes = String(value).utf8.count
        } else {
            kind = .get(isFound: status == .hit || status == .touched || status == .nonNumeric)
            valueBytes = reply.head.facts.map { Int($0.valueBytes) } ?? reply.value.count
        }
        (descriptor, tenant, address) = (session.descriptor, session.tenant, session.peer)
    }

    var topic: WatchTopics {
        switch kind {
        case .get: .fetchers
        case .store: .mutations
        case .deleted: .deletions
        }
    }

    /// Appends the line from `type=` on. As in memcached, it ends in a bare newline.
    func append(key: UnsafeRawBufferPointer, now: Now, to buffer: inout ByteBuffer) {
        func begin(_ type: StaticString) {
            buffer.append(type)
            DumpWriter.percentEncoded(key, to: &buffer)
        }
        func field(_ name: StaticString, _ value: some BinaryInteger) {
            buffer.append(name)
            buffer.appendDecimal(UInt64(clamping: value))
        }
        switch kind {
        case .get(let isFound):
            begin("type=item_get key=")
            let status: StaticString = isFound ? " status=found" : " status=not_found"
            buffer.append(status)
            field(" clsid=", isFound ? ItemClass.number : 0)
            field(" cfd=", descriptor)
        case .store(let command, let status, let exptime):
            begin("type=item_store key=")
            buffer.append(Self.field(of: status))
            buffer.append(Self.field(of: command))
            let expiry = Exptime.absoluteSeconds(exptime, now: now.unixSeconds)
            if case .at(let seconds) = expiry { field(" ttl=", seconds - now.unixSeconds) } else { field(" ttl=", 0) }
            field(" clsid=", ItemClass.number)
            field(" cfd=", descriptor)
        case .deleted(let isMeta):
            begin("type=deleted key=")
            let command: StaticString = isMeta ? " cmd=md" : " cmd=delete"
            buffer.append(command)
            field(" clsid=", ItemClass.number)
        }
        field(" size=", valueBytes)
        buffer.append(UInt8(ascii: "\n"))
    }

    private static func field(of status: ReplyStatus) -> StaticString {
        switch status {
        case .stored: " status=stored"
        case .notStored: " status=not_stored"
        case .exists: " status=exists"
        case .notFound: " status=not_found"
        case .tooLarge: " status=too_large"
        case .outOfMemory: " status=no_memory"
        default: " status=error"
        }
    }

    private static func field(of command: Request.Command) -> StaticString {
        switch command {
        case .add: " cmd=add"
        case .replace: " cmd=replace"
        case .append: " cmd=append"
        case .prepend: " cmd=prepend"
        case .cas: " cmd=cas"
        default: " cmd=set"
        }
    }
}
