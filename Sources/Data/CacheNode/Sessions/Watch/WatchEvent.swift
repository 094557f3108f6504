import CacheStore
import ClusterCore
import MemcacheProtocol
import PeerProtocol

/// A request that has ended, as a line of `watch` shows it.
struct WatchEvent {
    private enum Kind {
        /// Only a request that touches its item has an expiry time.
        case get(isFound: Bool, exptime: Int64?)
        case store(Request.Command, ReplyStatus, exptime: Int64)
        case delete(isMeta: Bool, ReplyStatus)
    }

    private let kind: Kind
    private let valueBytes: Int
    private let descriptor: Int32
    let tenant: UInt32
    let address: IPAddress?
    /// See `ReplyHead.limitSeconds`.
    private let limitSeconds: UInt32?
    /// False if memcached has no line for it.
    private(set) var isInProtocol = true
    /// 0 for a request that was answered at once.
    var microseconds: UInt64 = 0
    /// Whether this process had the answer itself.
    var isLocal = true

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
            isInProtocol = status == .deleted && format.options.isDisjoint(with: [.invalidates, .empties])
            (kind, valueBytes) = (.delete(isMeta: format.style.language == .meta, status), 0)
        } else if case .counter(let value, _, let facts) = decoded {
            let isCreated = facts?.isCreated == true
            kind =
                isCreated
                ? .store(.add, .stored, exptime: Int64(facts?.expiry ?? 0)) : .get(isFound: true, exptime: nil)
            valueBytes = String(value).utf8.count
        } else {
            let touches = command == .touch || command == .gat || command == .gats || format.options.contains(.touches)
            let isFound = status == .hit || status == .touched || status == .nonNumeric
            kind = .get(isFound: isFound, exptime: touches ? exptime : nil)
            valueBytes = reply.head.facts.map { Int($0.valueBytes) } ?? reply.value.count
        }
        (descriptor, tenant, address) = (session.descriptor, session.tenant, session.peer)
        limitSeconds = reply.head.limitSeconds
    }

    var topic: WatchTopics {
        switch kind {
        case .get: .fetchers
        case .store: .mutations
        case .delete: .deletions
        }
    }

    /// Appends the line from `type=` on. As in memcached, it ends in a bare newline.
    ///
    /// - Parameter isDetailed: for a subscription, whose lines have more results and fields than memcached's.
    func append(key: UnsafeRawBufferPointer, isDetailed: Bool, now: Now, to buffer: inout ByteBuffer) {
        func begin(_ type: StaticString) {
            buffer.append(type)
            DumpWriter.percentEncoded(key, to: &buffer)
        }
        func field(_ name: StaticString, _ value: some BinaryInteger) {
            buffer.append(name)
            buffer.appendDecimal(UInt64(clamping: value))
        }
        /// 0 if it never expires; nil if the time is over.
        func ttl(_ exptime: Int64) -> UInt32? {
            switch Exptime.absoluteSeconds(exptime, now: now.unixSeconds) {
            case .never: 0
            case .past: nil
            case .at(let seconds): seconds - now.unixSeconds
            }
        }
        switch kind {
        case .get(let isFound, let exptime):
            begin("type=item_get key=")
            var status: StaticString = isFound ? " status=found" : " status=not_found"
            if isDetailed {
                field(" local=", isLocal ? 1 : 0)
                if isFound, let exptime {
                    if let seconds = ttl(exptime) { field(" ttl=", seconds) } else { status = " status=past_expiry" }
                }
            }
            buffer.append(status)
            field(" clsid=", isFound ? ItemClass.number : 0)
            field(" cfd=", descriptor)
        case .store(let command, let status, let exptime):
            begin("type=item_store key=")
            let isJoin = command == .append || command == .prepend
            let seconds: UInt32? = limitSeconds == 0 ? nil : limitSeconds ?? ttl(exptime)
            let isGone = seconds == nil && status == .stored && !isJoin
            var result = Self.field(of: isGone ? ReplyStatus.notStored : status)
            if isDetailed, isGone { result = " status=past_expiry" }
            if isDetailed, let limitSeconds { result = limitSeconds == 0 ? " status=dropped" : " status=shortened" }
            buffer.append(result)
            buffer.append(Self.field(of: command))
            if !isDetailed || (seconds != nil && !isJoin) { field(" ttl=", seconds ?? 0) }
            field(" clsid=", ItemClass.number)
            field(" cfd=", descriptor)
        case .delete(let isMeta, let status):
            begin("type=deleted key=")
            if status != .deleted { buffer.append(Self.field(of: status)) }
            let command: StaticString = isMeta ? " cmd=md" : " cmd=delete"
            buffer.append(command)
            field(" clsid=", ItemClass.number)
        }
        field(" size=", valueBytes)
        if isDetailed { field(" us=", microseconds) }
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
