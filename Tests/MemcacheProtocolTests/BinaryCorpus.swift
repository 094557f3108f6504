import MemcacheProtocol

/// A request of the binary protocol. The lengths are those of its parts unless others are given.
func packet(
    _ opcode: UInt8,
    key: String = "",
    extras: [UInt8] = [],
    value: String = "",
    unique: UInt64 = 0,
    magic: UInt8 = 0x80,
    keyLength: Int? = nil,
    extrasLength: Int? = nil,
    bodyLength: Int? = nil
) -> [UInt8] {
    var bytes: [UInt8] = [magic, opcode]
    bytes += bigEndian(UInt16(keyLength ?? key.utf8.count))
    // The data type and the vbucket, which are ignored, and an opaque that contains 0xff, LF, CR and a space.
    bytes += [UInt8(extrasLength ?? extras.count), 0x0a, 0x0a, 0x80]
    bytes += bigEndian(UInt32(bodyLength ?? extras.count + key.utf8.count + value.utf8.count))
    bytes += bigEndian(UInt32(0xff_0a_0d_20)) + bigEndian(unique)
    return bytes + extras + Array(key.utf8) + Array(value.utf8)
}

func bigEndian(_ number: some FixedWidthInteger) -> [UInt8] {
    withUnsafeBytes(of: number.bigEndian) { Array($0) }
}

/// The extras of storage commands.
private func stored(flags: UInt32, exptime: UInt32) -> [UInt8] { bigEndian(flags) + bigEndian(exptime) }

/// The extras of incr and decr.
private func counted(_ delta: UInt64, initial: UInt64, exptime: UInt32) -> [UInt8] {
    bigEndian(delta) + bigEndian(initial) + bigEndian(exptime)
}

private let key250 = String(repeating: "k", count: 250)
private let key251 = String(repeating: "k", count: 251)

extension Example {
    /// One request of the binary protocol, whose answer begins with `opcode/opaque`.
    init(_ packet: [UInt8], _ steps: String...) {
        input = packet
        self.steps = steps.map { "\(String(packet[1], radix: 16))/ff0a0d20 \($0)" }
    }
}

enum BinaryCorpus {
    /// All leave the connection open and nothing pending.
    static let open = retrieval + storage + others + refused

    static let retrieval: [Example] = [
        Example(packet(0x00, key: "a"), "get [a]"),
        Example(packet(0x09, key: "a"), "get quiet [a]"),
        Example(packet(0x0c, key: "a"), "get [a]"),
        Example(packet(0x0d, key: "a"), "get quiet [a]"),
        Example(packet(0x00, key: "a b\n\u{0}"), "get [a b\\0a\\00]"),
        Example(packet(0x00, key: key250), "get [kkk...(250)]"),
        Example(packet(0x00, key: "a", unique: 5), "get [a]"),
        Example(packet(0x1c, key: "a", extras: bigEndian(UInt32(60))), "touch a 60"),
        Example(packet(0x1d, key: "a", extras: bigEndian(UInt32(60))), "gat 60 [a]"),
        Example(packet(0x1e, key: "a", extras: bigEndian(UInt32(60))), "gat quiet 60 [a]"),
        Example(packet(0x23, key: "a", extras: bigEndian(UInt32.max)), "gat 4294967295 [a]"),
        Example(packet(0x24, key: "a", extras: bigEndian(UInt32(0))), "gat quiet 0 [a]"),
    ]

    static let storage: [Example] = [
        Example(
            packet(0x01, key: "a", extras: stored(flags: 5, exptime: 60), value: "xyz"),
            "set a flags 5 exptime 60 <xyz>"
        ),
        Example(
            packet(0x11, key: "a", extras: stored(flags: 5, exptime: 0), value: "x"),
            "set quiet a flags 5 exptime 0 <x>"
        ),
        Example(packet(0x01, key: "a", extras: stored(flags: 0, exptime: 0)), "set a flags 0 exptime 0 <>"),
        Example(
            packet(0x01, key: "a", extras: stored(flags: .max, exptime: .max), value: "\r\n"),
            "set a flags 4294967295 exptime 4294967295 <\\0d\\0a>"
        ),
        Example(
            packet(0x02, key: "a", extras: stored(flags: 1, exptime: 2), value: "x"),
            "add a flags 1 exptime 2 <x>"
        ),
        Example(
            packet(0x12, key: "a", extras: stored(flags: 1, exptime: 2), value: "x"),
            "add quiet a flags 1 exptime 2 <x>"
        ),
        Example(
            packet(0x03, key: "a", extras: stored(flags: 1, exptime: 2), value: "x"),
            "replace a flags 1 exptime 2 <x>"
        ),
        Example(
            packet(0x13, key: "a", extras: stored(flags: 1, exptime: 2), value: "x"),
            "replace quiet a flags 1 exptime 2 <x>"
        ),
        Example(
            packet(0x01, key: "a", extras: stored(flags: 1, exptime: 2), value: "x", unique: 9),
            "cas a flags 1 exptime 2 unique 9 <x>"
        ),
        Example(
            packet(0x12, key: "a", extras: stored(flags: 1, exptime: 2), value: "x", unique: 9),
            "cas quiet a flags 1 exptime 2 unique 9 <x>"
        ),
        Example(
            packet(0x03, key: "a", extras: stored(flags: 1, exptime: 2), value: "x", unique: .max),
            "cas a flags 1 exptime 2 unique 18446744073709551615 <x>"
        ),
        Example(packet(0x0e, key: "a", value: "xy"), "append a flags 0 exptime 0 <xy>"),
        Example(packet(0x19, key: "a", value: "xy"), "append quiet a flags 0 exptime 0 <xy>"),
        Example(packet(0x0f, key: "a", value: "xy", unique: 9), "prepend a flags 0 exptime 0 compares 9 <xy>"),
        Example(packet(0x1a, key: "a", value: ""), "prepend quiet a flags 0 exptime 0 <>"),
    ]

    static let others: [Example] = [
        Example(packet(0x04, key: "a"), "delete a"),
        Example(packet(0x14, key: "a", unique: 9), "delete quiet a compares 9"),
        Example(
            packet(0x05, key: "a", extras: counted(1, initial: 7, exptime: 0)),
            "increment a 1 creates 0 initial 7"
        ),
        Example(
            packet(0x15, key: "a", extras: counted(.max, initial: .max, exptime: .max - 1)),
            "increment quiet a 18446744073709551615 creates 4294967294 initial 18446744073709551615"
        ),
        Example(packet(0x06, key: "a", extras: counted(5, initial: 7, exptime: .max)), "decrement a 5"),
        Example(
            packet(0x16, key: "a", extras: counted(5, initial: 7, exptime: .max), unique: 3),
            "decrement quiet a 5 compares 3"
        ),
        Example(packet(0x08), "flushAll 0"),
        Example(packet(0x08, extras: bigEndian(UInt32(10))), "flushAll 10"),
        Example(packet(0x18), "flushAll quiet 0"),
        Example(packet(0x0a), "noop"),
        Example(packet(0x0b), "version"),
        Example(packet(0x10), "stats <>"),
        Example(packet(0x10, key: "detail dump"), "stats <detail dump>"),
        Example(packet(0x20), "mechanisms"),
        Example(packet(0x21, key: "PLAIN", value: "\u{0}user\u{0}pass"), "authenticate PLAIN <\\00user\\00pass>"),
        Example(packet(0x22, key: "PLAIN", value: "x"), "authenticate PLAIN <x>"),
        Example(packet(0x60, key: "cluster"), "configuration as cluster"),
        // The caller closes after quit.
        Example(packet(0x07), "quit"),
        Example(packet(0x17), "quit quiet"),
    ]

    /// memcached skips the key and extras of an unknown request twice and loses its place; Henge does not.
    static let refused: [Example] = [
        Example(packet(0x1b), "unknownCommand")
    ]

    /// Requests that are refused, and whose bodies are skipped.
    static let skipped: [[UInt8]] = [
        packet(0x1b, extras: [0, 0, 0, 1]),
        packet(0x30, key: "a", extras: [1], value: "xyz"),
        packet(0x64, key: "cluster"),
        packet(0xff, value: String(repeating: "v", count: 2000)),
    ]

    /// Requests that get an error, after which the connection closes.
    static let broken: [(packet: [UInt8], error: ErrorReply)] = [
        // The lengths contradict each other.
        (packet(0x00, key: "a", bodyLength: 0), .unknownCommand),
        (packet(0x01, key: "a", extras: [0, 0, 0, 0, 0, 0, 0, 0], bodyLength: 8), .unknownCommand),
        (packet(0x99, key: "a", keyLength: 300, bodyLength: 1), .unknownCommand),
        (packet(0x00, key: "a", bodyLength: 1_073_741_825), .badCommandLine),
        (packet(0x00, key: key251), .badCommandLine),
        (packet(0x99, key: key251), .badCommandLine),
        // An unexpected or missing key.
        (packet(0x00), .badCommandLine),
        (packet(0x01, extras: [0, 0, 0, 0, 0, 0, 0, 0], value: "x"), .badCommandLine),
        (packet(0x04), .badCommandLine),
        (packet(0x05, extras: [UInt8](repeating: 0, count: 20)), .badCommandLine),
        (packet(0x0e, value: "x"), .badCommandLine),
        (packet(0x1c, extras: [0, 0, 0, 0]), .badCommandLine),
        (packet(0x21, value: "x"), .badCommandLine),
        (packet(0x07, key: "a"), .badCommandLine),
        (packet(0x08, key: "a"), .badCommandLine),
        (packet(0x0a, key: "a"), .badCommandLine),
        (packet(0x0b, key: "a"), .badCommandLine),
        (packet(0x20, key: "a"), .badCommandLine),
        // Extras of the wrong length.
        (packet(0x00, key: "a", extras: [0, 0, 0, 0]), .badCommandLine),
        (packet(0x01, key: "a", extras: [0, 0, 0, 0]), .badCommandLine),
        (packet(0x05, key: "a", extras: [0, 0, 0, 0]), .badCommandLine),
        (packet(0x08, extras: [0, 0]), .badCommandLine),
        (packet(0x0a, extras: [0, 0, 0, 0]), .badCommandLine),
        (packet(0x0e, key: "a", extras: [0, 0, 0, 0], value: "x"), .badCommandLine),
        (packet(0x10, extras: [0, 0, 0, 0]), .badCommandLine),
        (packet(0x1c, key: "a"), .badCommandLine),
        (packet(0x21, key: "PLAIN", extras: [0]), .badCommandLine),
        // An unexpected value. For stat, touch and gat, memcached reads it as the next request.
        (packet(0x00, key: "a", value: "x"), .badCommandLine),
        (packet(0x04, key: "a", value: "x"), .badCommandLine),
        (packet(0x05, key: "a", extras: [UInt8](repeating: 0, count: 20), value: "x"), .badCommandLine),
        (packet(0x08, value: "x"), .badCommandLine),
        (packet(0x0a, value: "x"), .badCommandLine),
        (packet(0x10, value: "x"), .badCommandLine),
        (packet(0x1d, key: "a", extras: [0, 0, 0, 0], value: "x"), .badCommandLine),
    ]
}
