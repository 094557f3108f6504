import LoadGenerator
import Testing

/// A packet that a server sends.
func packet(_ opcode: UInt8, status: UInt16 = 0, flags: UInt32? = nil, _ text: String = "", opaque: UInt32) -> [UInt8] {
    func bytes(_ number: some FixedWidthInteger) -> [UInt8] { withUnsafeBytes(of: number.bigEndian) { Array($0) } }
    let extras = flags.map { bytes($0) } ?? []
    let head: [UInt8] = [0x81, opcode, 0, 0, UInt8(extras.count), 0] + bytes(status)
    // The server echoes the opaque, so it is in the generator's own byte order.
    let tail = bytes(UInt32(extras.count + text.utf8.count)) + bytes(opaque.byteSwapped) + bytes(UInt64(99))
    return head + tail + extras + Array(text.utf8)
}

@Suite struct ReplyParserTests {
    /// A parser event with its data.
    private struct Note: Equatable {
        var event: ReplyParser.Event
        var valueBytes = 0
        var keyBytes = 0
        var head: UInt64 = 0
        var tail: UInt64 = 0
    }

    /// The parser's events for bytes that arrive in pieces, each in a separate allocation.
    private func notes(_ pieces: [ArraySlice<UInt8>], _ wire: Wire = .text) -> [Note] {
        var parser = ReplyParser(for: wire)
        defer { parser.deallocate() }
        var notes: [Note] = []
        for piece in pieces {
            let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: max(piece.count, 1), alignment: 1)
            defer { memory.deallocate() }
            memory.copyBytes(from: piece)
            guard let base = memory.baseAddress else { continue }
            var position = UnsafeRawPointer(base)
            let end = position + piece.count
            reading: while true {
                let event = parser.next(&position, end: end)
                switch event {
                case .needsMore: break reading
                case .value:
                    notes.append(
                        Note(
                            event: event,
                            valueBytes: parser.valueBytes,
                            keyBytes: parser.keyBytes,
                            head: parser.valueHead,
                            tail: parser.keyTail
                        )
                    )
                case .malformed: return notes + [Note(event: event)]
                case .end, .stored, .refused: notes.append(Note(event: event))
                }
            }
        }
        return notes
    }

    private func notes(_ text: String) -> [Note] { notes([Array(text.utf8)[...]]) }

    private static let stream =
        "VALUE k0000000000000000007 0 10\r\nhello\r\nEND\r\nEND\r\nVALUE k00000042 17 0 99\r\n\r\nEND\r\nSTORED\r\n"
        + "VA 9\r\n012345678\r\nEN\r\nHD\r\nVA 3 t5\r\nabc\r\nSERVER_ERROR out of memory storing object\r\nSTORED\r\n"

    @Test func `values, ends and errors are told apart`() {
        let seven = KeyText.tail(7)
        let nine = "01234567".utf8.reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        let hello = "hello\r\nE".utf8.reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        #expect(
            notes(Self.stream) == [
                Note(event: .value, valueBytes: 10, keyBytes: 20, head: hello, tail: seven), Note(event: .end),
                Note(event: .value, valueBytes: 0, keyBytes: 9, head: 0, tail: KeyText.tail(42)), Note(event: .end),
                Note(event: .stored), Note(event: .value, valueBytes: 9, head: nine), Note(event: .end),
                Note(event: .stored), Note(event: .value, valueBytes: 3), Note(event: .refused), Note(event: .stored),
            ]
        )
    }

    private static let packets =
        packet(0x00, flags: 0, "012345678", opaque: 7) + packet(0x01, opaque: 8)
        + packet(0x00, status: 1, "Not found", opaque: 9) + packet(0x00, flags: 17, "", opaque: 1)
        + packet(0x01, status: 0x82, "Out of memory", opaque: 2) + packet(0x00, status: 1, opaque: 3)
        + packet(0x00, flags: 0, "abc", opaque: 4)

    @Test func `packets tell the same as lines`() {
        let nine = "01234567".utf8.reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        #expect(
            notes([Self.packets[...]], .binary) == [
                Note(event: .value, valueBytes: 9, head: nine), Note(event: .stored), Note(event: .end),
                Note(event: .value), Note(event: .refused), Note(event: .end), Note(event: .value, valueBytes: 3),
            ]
        )
    }

    @Test(arguments: [(Array(stream.utf8), Wire.text), (packets, .binary)])
    func `every split into three tells the same`(_ bytes: [UInt8], _ wire: Wire) {
        let whole = notes([bytes[...]], wire)
        for first in 0...bytes.count {
            for second in first...bytes.count {
                #expect(notes([bytes[..<first], bytes[first..<second], bytes[second...]], wire) == whole)
            }
        }
        #expect(notes(bytes.indices.map { bytes[$0...$0] }, wire) == whole)
    }

    @Test(arguments: [
        Array("ERROR\r\n".utf8), packet(0x04, opaque: 0), packet(0x00, opaque: 0), packet(0x01, "x", opaque: 0),
        packet(0x01, flags: 0, opaque: 0), packet(0x00, status: 1, flags: 0, "Not found", opaque: 0),
        packet(0x00, status: 4, String(repeating: "x", count: 2000), opaque: 0),
    ])
    func `what is no packet that was asked for loses the framing`(_ bytes: [UInt8]) {
        #expect(notes([bytes[...]], .binary).last == Note(event: .malformed))
        #expect(notes(bytes.indices.map { bytes[$0...$0] }, .binary).last == Note(event: .malformed))
    }

    @Test(arguments: [
        "VALUE k 0 3\r\nabcd\r\n", "VALUE k 0 3\r\nabcX\n", "VALUE  0 3\r\n", "VALUE k 0\r\n", "VALUE k x 3\r\n",
        "VALUE k 0 3x\r\n", "VALUE k 0 3\n", "VALUES 0 3\r\n", "VA x\r\n", "VA \r\n", "STORING\r\n", "ENDED\r\n",
        "\r\n",
        "OK\r\n", String(repeating: "x", count: 2000), String(repeating: "VALUE ", count: 300) + "\r\n",
    ])
    func `what is no reply loses the framing`(_ text: String) {
        #expect(notes(text).last == Note(event: .malformed))
        let bytes = Array(text.utf8)
        #expect(notes(bytes.indices.map { bytes[$0...$0] }).last == Note(event: .malformed))
    }

    @Test func `random bytes are read without a trap`() {
        var chance = Chance(seed: 5)
        let alphabet = Array("VALUEND STORHA0129\r\nk".utf8)
        for _ in 0..<3000 {
            let bytes = (0..<40).map { _ in alphabet.randomElement(using: &chance) ?? 0 }
            let cut = Int.random(in: 0...40, using: &chance)
            #expect(notes([bytes[..<cut], bytes[cut...]]) == notes([bytes[...]]), "\(bytes), cut at \(cut)")
        }
    }

    @Test func `mutated packets are read without a trap`() {
        var chance = Chance(seed: 6)
        for _ in 0..<3000 {
            var bytes = Self.packets
            for _ in 0..<3 {
                bytes[Int.random(in: bytes.indices, using: &chance)] = UInt8.random(in: 0...255, using: &chance)
            }
            let cut = Int.random(in: 0...bytes.count, using: &chance)
            let inPieces = notes([bytes[..<cut], bytes[cut...]], .binary)
            #expect(inPieces == notes([bytes[...]], .binary), "\(bytes), cut at \(cut)")
        }
    }
}
