import ClusterCore
import MemcacheProtocol

/// The reply to one of the bridge's own requests, in any protocol.
enum Reply {
    struct Item {
        /// Valid only during the call that delivers the reply.
        let value: Bytes
        var flags: UInt32 = 0
        /// -1 if it never expires; nil if the protocol does not say.
        var secondsLeft: Int?
        /// Whether it is stale or being recomputed: the meta flags `X`, `W` and `Z`.
        var isMarked = false

        /// Tells items apart by their values and flags.
        var digest: UInt64 { KeyHash.hash(value) ^ UInt64(flags) }
    }

    case item(Item)
    case absent
    case done
    case exists
    case tooLarge
    /// A line of statistics. More replies to the same request follow.
    case row(name: String, value: String)
    case failed(String)
    /// The server did not understand the request, so its next replies may belong to no request.
    case rejected(String)

    /// For an error message, when this reply was not the expected one.
    var problem: String {
        switch self {
        case .failed(let reason), .rejected(let reason): reason
        default: "unexpected reply"
        }
    }

    /// Reads the front of `bytes`; nil if the reply is incomplete.
    static func parse(_ bytes: Bytes, isBinary: Bool) -> (reply: Reply, consumed: Int)? {
        do {
            guard let head = try ReplyHead(bytes, isBinary: isBinary) else { return nil }
            let consumed = head.totalBytes + (bytes.hasPrefix("VALUE ") ? "END\r\n".utf8.count : 0)
            guard bytes.count >= consumed else { return nil }
            if isBinary { return (packet(head, bytes), consumed) }
            return (head.kind == .value ? textItem(head, bytes) : status(head, bytes), consumed)
        } catch {
            return (.rejected("the reply is not in memcached's \(isBinary ? "binary" : "text") protocol"), bytes.count)
        }
    }

    private static func textItem(_ head: ReplyHead, _ bytes: Bytes) -> Reply {
        var item = Item(value: bytes.part(from: head.headBytes, count: head.bodyBytes - 2))
        var flags: Int?
        if bytes.hasPrefix("VALUE ") {
            if bytes.part(from: head.totalBytes).hasPrefix("END\r\n") { flags = head.word(2, in: bytes)?.decimal }
        } else {
            for word in KeyIterator(head.line(in: bytes)).dropFirst(2) {
                switch Unicode.Scalar(word[0]) {
                case "f": flags = word.part(from: 1).decimal
                case "t": item.secondsLeft = Int(word.part(from: 1).text)
                case "X", "W", "Z": item.isMarked = true
                default: break
                }
            }
        }
        guard let flags = flags.flatMap({ UInt32(exactly: $0) }) else { return .rejected("an item is malformed") }
        item.flags = flags
        return .item(item)
    }

    private static func status(_ head: ReplyHead, _ bytes: Bytes) -> Reply {
        switch head.word(0, in: bytes)?.text ?? "" {
        case "EN", "NOT_FOUND", "END", "NF": .absent
        case "STORED", "DELETED", "HD", "OK", "VERSION": .done
        case "NOT_STORED", "EXISTS", "NS", "EX": .exists
        case "STAT", "ITEM": .row(name: head.word(1, in: bytes)?.text ?? "", value: head.word(2, in: bytes)?.text ?? "")
        case "SERVER_ERROR":
            bytes.hasPrefix("SERVER_ERROR object too large") ? .tooLarge : .failed(head.line(in: bytes).text)
        default: .rejected(head.line(in: bytes).text)
        }
    }

    private static func packet(_ head: ReplyHead, _ bytes: Bytes) -> Reply {
        let header = BinaryHeader(bytes)
        let body = bytes.part(from: head.headBytes, count: head.bodyBytes)
        let key = body.part(from: Int(header.extrasLength), count: Int(header.keyLength))
        let value = body.part(from: Int(header.extrasLength) + key.count)
        return switch BinaryStatus(rawValue: header.status) {
        case .success where head.kind == .value:
            .item(Item(value: value, flags: UInt32(bigEndian: body.loadUnaligned(as: UInt32.self))))
        case .success: key.isEmpty ? .done : .row(name: key.text, value: value.text)
        case .notFound: .absent
        case .exists, .notStored: .exists
        case .tooLarge: .tooLarge
        default: .failed(value.text)
        }
    }
}
