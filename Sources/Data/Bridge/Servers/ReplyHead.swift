import Glibc
import MemcacheProtocol

/// The first line or the header of a server's reply, which says where the reply ends.
struct ReplyHead {
    struct Malformed: Error {}

    enum Kind {
        case value, version, other
    }

    private(set) var kind = Kind.other
    let headBytes: Int
    /// Includes the line end after a text value.
    private(set) var bodyBytes = 0

    var totalBytes: Int { headBytes + bodyBytes }

    /// Reads the front of `bytes`; nil if the head is incomplete.
    init?(_ bytes: Bytes, isBinary: Bool) throws(Malformed) {
        guard let base = bytes.baseAddress, !bytes.isEmpty else { return nil }
        if isBinary {
            guard bytes[0] == BinaryHeader.answerMagic else { throw Malformed() }
            guard bytes.count >= BinaryHeader.byteCount else { return nil }
            let header = BinaryHeader(bytes)
            headBytes = BinaryHeader.byteCount
            bodyBytes = Int(header.bodyLength)
            guard Int(header.keyLength) + Int(header.extrasLength) <= bodyBytes else { throw Malformed() }
            // Only an item has extras: its flags.
            kind =
                header.opcode == BinaryOpcode.version.rawValue ? .version : header.extrasLength == 4 ? .value : .other
            return
        }
        guard let newline = memchr(base, 0x0a, min(bytes.count, Limits.replyLineBytes)) else {
            if bytes.count >= Limits.replyLineBytes { throw Malformed() }
            return nil
        }
        headBytes = UnsafeRawPointer(newline) - base + 1
        if bytes.hasPrefix("VALUE ") || bytes.hasPrefix("VA ") {
            guard let length = word(bytes.hasPrefix("VA ") ? 1 : 3, in: bytes)?.decimal,
                length <= ProtocolLimits.valueBytesMax
            else { throw Malformed() }
            (kind, bodyBytes) = (.value, length + 2)
        } else if bytes.hasPrefix("VERSION ") {
            kind = .version
        }
    }

    /// A text reply's first line, without its line end.
    func line(in bytes: Bytes) -> Bytes {
        bytes.part(from: 0, count: headBytes - (headBytes > 1 && bytes[headBytes - 2] == 0x0d ? 2 : 1))
    }

    func word(_ index: Int, in bytes: Bytes) -> Bytes? {
        var words = KeyIterator(line(in: bytes))
        for _ in 0..<index { _ = words.next() }
        return words.next()
    }
}
