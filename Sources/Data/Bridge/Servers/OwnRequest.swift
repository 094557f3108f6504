import ClusterCore
import MemcacheProtocol

/// The protocol in which the bridge talks to a side. Only `meta` reports an item's expiry.
package enum Dialect: String, Sendable {
    case meta, text, binary
}

/// A request that the bridge itself makes.
enum OwnRequest {
    case fetch([UInt8])
    case add([UInt8], Reply.Item, exptime: Int)
    case delete([UInt8])
    /// A `cas` that cannot match. Unlike a read, it fails if Henge cannot tell whether the key exists.
    case testPresence([UInt8])
    /// The same with a value of that size, which Henge checks first. The key must be plain, and the protocol text.
    case testSize([UInt8], bytes: Int)
    case flush
    case version
    case statistics(String)
    case logIn(BridgeConfiguration.Login)

    /// The longest key whose base64 form is a valid key.
    private static let encodableBytesMax = ProtocolLimits.keyBytesMax / 4 * 3

    var isWrite: Bool {
        switch self {
        case .add, .delete, .flush: true
        case .fetch, .testPresence, .testSize, .version, .statistics, .logIn: false
        }
    }

    /// `preferred`, or binary if only that can express the key.
    func dialect(preferring preferred: Dialect) -> Dialect {
        switch self {
        case .fetch(let key), .add(let key, _, _), .delete(let key), .testPresence(let key):
            (preferred == .meta && key.count <= Self.encodableBytesMax) || Self.isPlain(key) ? preferred : .binary
        case .testSize: .text
        case .flush, .version, .statistics, .logIn: preferred
        }
    }

    func append(in dialect: Dialect, to buffer: inout ByteBuffer) {
        if dialect == .binary { return appendPacket(to: &buffer) }
        // Classic commands are used where they suffice, because early 1.6 releases have another syntax for `ms`.
        func line(_ key: [UInt8], plain: (StaticString, String), encoded: @autoclosure () -> (StaticString, String)) {
            let isPlain = Self.isPlain(key)
            var (command, arguments) = isPlain ? plain : encoded()
            buffer.append(command)
            key.withUnsafeBytes { if isPlain { buffer.append($0) } else { Base64Key.encode($0, to: &buffer) } }
            arguments.withUTF8 { buffer.append(Bytes($0)) }
        }
        switch self {
        case .fetch(let key):
            line(key, plain: dialect == .meta ? ("mg ", " v f t") : ("get ", ""), encoded: ("mg ", " b v f t"))
        case .add(let key, let item, let exptime):
            line(
                key,
                plain: ("add ", " \(item.flags) \(exptime) \(item.value.count)\r\n"),
                encoded: ("ms ", " \(item.value.count) b ME F\(item.flags) T\(exptime)\r\n")
            )
            buffer.append(item.value)
        case .delete(let key): line(key, plain: ("delete ", ""), encoded: ("md ", " b"))
        case .testPresence(let key): line(key, plain: ("cas ", " 0 0 0 0\r\n"), encoded: ("ms ", " 0 b C0\r\n"))
        case .testSize(let key, let bytes):
            buffer.append("cas \(String(decoding: key, as: UTF8.self)) 0 0 \(bytes) 0\r\n")
            buffer.append([UInt8](repeating: 0, count: bytes))
        case .flush: buffer.append("flush_all")
        case .version: buffer.append("version")
        case .statistics(let group): buffer.append(group.isEmpty ? "stats" : "stats " + group)
        case .logIn(let login):
            // It has expired, so that a server without logins does not keep the password as an item.
            let value = "\(login.name) \(login.password)"
            buffer.append("set henge-bridge:login 0 -1 \(value.utf8.count)\r\n\(value)")
        }
        buffer.append("\r\n")
    }

    private func appendPacket(to buffer: inout ByteBuffer) {
        func front(
            _ opcode: BinaryOpcode,
            _ key: [UInt8] = [],
            extras: [UInt32] = [],
            valueBytes: Int = 0,
            unique: UInt64 = 0
        ) {
            BinaryHeader(
                magic: BinaryHeader.requestMagic,
                opcode: opcode.rawValue,
                keyLength: UInt16(key.count),
                extrasLength: UInt8(4 * extras.count),
                bodyLength: UInt32(clamping: 4 * extras.count + key.count + valueBytes),
                unique: unique
            ).append(to: &buffer)
            for extra in extras { buffer.appendInteger(extra.byteSwapped) }
            buffer.append(key)
        }
        switch self {
        case .fetch(let key): front(.get, key)
        case .add(let key, let item, let exptime):
            front(.add, key, extras: [item.flags, UInt32(clamping: exptime)], valueBytes: item.value.count)
            buffer.append(item.value)
        case .delete(let key): front(.delete, key)
        case .testPresence(let key): front(.set, key, extras: [0, 0], unique: .max)
        case .testSize: preconditionFailure("a size is tested in the text protocol")
        case .flush: front(.flush)
        case .version: front(.version)
        case .statistics(let group): front(.stat, Array(group.utf8))
        case .logIn(let login):
            let value = Array("\0\(login.name)\0\(login.password)".utf8)
            front(.authenticate, Array("PLAIN".utf8), valueBytes: value.count)
            buffer.append(value)
        }
    }

    /// Whether every server reads the key correctly from a text line.
    private static func isPlain(_ key: [UInt8]) -> Bool {
        !key.contains { $0 == 0x20 || $0 == 0x0a || $0 == 0x0d || $0 == 0 }
    }
}
