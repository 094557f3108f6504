/// The parts of the binary protocol that a load uses.
enum Packet {
    enum Opcode: UInt8 {
        case get = 0x00
        case set = 0x01
        case noop = 0x0a
    }

    static let headerBytes = 24
    /// The first byte of each answer.
    static let response: UInt8 = 0x81

    /// The opaque value of a request for a key, which the response must echo.
    @inline(__always)
    static func opaque(of key: UInt64) -> UInt32 { UInt32(truncatingIfNeeded: key) }

    /// Writes the header of a request without a CAS unique, and returns its end.
    @inline(__always)
    static func writeHeader(
        _ opcode: Opcode,
        keyBytes: Int = 0,
        extrasBytes: Int = 0,
        valueBytes: Int = 0,
        opaque: UInt32 = 0,
        to start: UnsafeMutableRawPointer
    ) -> UnsafeMutableRawPointer {
        // Magic, opcode, the key's length in two bytes, that of the extras, and three that are 0.
        let head = 0x80 << 56 | UInt64(opcode.rawValue) << 48 | UInt64(keyBytes) << 32 | UInt64(extrasBytes) << 24
        start.storeBytes(of: head.bigEndian, as: UInt64.self)
        let bodyBytes = UInt32(truncatingIfNeeded: extrasBytes &+ keyBytes &+ valueBytes)
        start.storeBytes(of: bodyBytes.bigEndian, toByteOffset: 8, as: UInt32.self)
        start.storeBytes(of: opaque, toByteOffset: 12, as: UInt32.self)
        start.storeBytes(of: 0, toByteOffset: 16, as: UInt64.self)
        return start + headerBytes
    }
}

// MARK: Answers

extension ReplyParser {
    /// Reads a packet's header; nil where its body is to come.
    @inline(__always)
    mutating func readHeader(_ bytes: UnsafeRawPointer) -> Event? {
        let head = UInt64(bigEndian: bytes.loadUnaligned(as: UInt64.self))
        let bodyBytes = Int(UInt32(bigEndian: bytes.loadUnaligned(fromByteOffset: 8, as: UInt32.self)))
        opaque = bytes.loadUnaligned(fromByteOffset: 12, as: UInt32.self)
        lineBytes = 0
        switch head {
        case 0x8100_0000_0400_0000 where bodyBytes >= 4:  // get, with flags, status 0
            expect(bodyBytes &- 4)
            state = .flags
            left = 4
            return nil
        case 0x8101_0000_0000_0000 where bodyBytes == 0:  // set, status 0
            return .stored
        default: return readFailure(bytes, head, bodyBytes)
        }
    }

    /// A response with only a status and, usually, a message.
    @inline(never)
    private mutating func readFailure(_ bytes: UnsafeRawPointer, _ head: UInt64, _ bodyBytes: Int) -> Event? {
        let status = head & 0xffff
        // Neither key nor extras, and one of the two requests that are sent.
        guard head & 0xfffe_ffff_ffff_0000 == 0x8100_0000_0000_0000, status != 0 else {
            return malformed(bytes, Packet.headerBytes)
        }
        let isMiss = head >> 48 & 0xff == UInt64(Packet.Opcode.get.rawValue) && status == 1
        reasonEvent = isMiss ? .end : .refused
        let title: StaticString = "status "
        line.copyMemory(from: title.utf8Start, byteCount: title.utf8CodeUnitCount)
        let end = KeyText.writeDecimal(status, to: line + title.utf8CodeUnitCount)
        end.storeBytes(of: 0x20, as: UInt8.self)
        lineBytes = end + 1 - line
        state = .reason
        left = bodyBytes
        return bodyBytes == 0 ? endReason() : nil
    }

    /// The packet's message is complete.
    mutating func endReason() -> Event {
        text = UnsafeRawBufferPointer(start: line, count: min(lineBytes, 200))
        lineBytes = 0
        state = .header
        return reasonEvent
    }
}
