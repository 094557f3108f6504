public import ClusterCore

/// The 24 bytes before each request and each answer of the binary protocol. Numbers are big-endian there.
public struct BinaryHeader: Sendable, Hashable {
    /// How long a header is, in bytes.
    public static let byteCount = 24
    /// The first byte of a request.
    public static let requestMagic: UInt8 = 0x80
    /// The first byte of an answer.
    public static let answerMagic: UInt8 = 0x81

    public var magic: UInt8
    public var opcode: UInt8
    public var keyLength: UInt16
    public var extrasLength: UInt8
    public var dataType: UInt8 = 0
    /// A `BinaryStatus` in a response; unused in a request.
    public var status: UInt16 = 0
    /// Extras, key and value, in bytes.
    public var bodyLength: UInt32
    /// A value of the client's choice, which the response echoes.
    public var opaque: UInt32
    /// The CAS unique; 0 is none.
    public var unique: UInt64

    @inlinable
    public init(
        magic: UInt8 = BinaryHeader.answerMagic,
        opcode: UInt8,
        keyLength: UInt16 = 0,
        extrasLength: UInt8 = 0,
        status: UInt16 = 0,
        bodyLength: UInt32 = 0,
        opaque: UInt32 = 0,
        unique: UInt64 = 0
    ) {
        self.magic = magic
        self.opcode = opcode
        self.keyLength = keyLength
        self.extrasLength = extrasLength
        self.status = status
        self.bodyLength = bodyLength
        self.opaque = opaque
        self.unique = unique
    }

    /// Reads the header at the front of `bytes`, which are at least as many as it has.
    @inlinable
    public init(_ bytes: UnsafeRawBufferPointer) {
        precondition(bytes.count >= Self.byteCount, "\(bytes.count) bytes are no header")
        magic = bytes[0]
        opcode = bytes[1]
        keyLength = UInt16(bigEndian: bytes.loadUnaligned(fromByteOffset: 2, as: UInt16.self))
        extrasLength = bytes[4]
        dataType = bytes[5]
        status = UInt16(bigEndian: bytes.loadUnaligned(fromByteOffset: 6, as: UInt16.self))
        bodyLength = UInt32(bigEndian: bytes.loadUnaligned(fromByteOffset: 8, as: UInt32.self))
        opaque = UInt32(bigEndian: bytes.loadUnaligned(fromByteOffset: 12, as: UInt32.self))
        unique = UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: 16, as: UInt64.self))
    }

    @inlinable
    public func append(to buffer: inout ByteBuffer) {
        let room = buffer.reserve(Self.byteCount)
        room[0] = magic
        room[1] = opcode
        room.storeBytes(of: keyLength.bigEndian, toByteOffset: 2, as: UInt16.self)
        room[4] = extrasLength
        room[5] = dataType
        room.storeBytes(of: status.bigEndian, toByteOffset: 6, as: UInt16.self)
        room.storeBytes(of: bodyLength.bigEndian, toByteOffset: 8, as: UInt32.self)
        room.storeBytes(of: opaque.bigEndian, toByteOffset: 12, as: UInt32.self)
        room.storeBytes(of: unique.bigEndian, toByteOffset: 16, as: UInt64.self)
        buffer.commit(Self.byteCount)
    }
}

/// What a binary request asks for. Quiet ones end in `Quietly`.
public enum BinaryOpcode: UInt8, Sendable, CaseIterable {
    case get = 0x00
    case set = 0x01
    case add = 0x02
    case replace = 0x03
    case delete = 0x04
    case increment = 0x05
    case decrement = 0x06
    case quit = 0x07
    case flush = 0x08
    case getQuietly = 0x09
    case noop = 0x0a
    case version = 0x0b
    case getWithKey = 0x0c
    case getWithKeyQuietly = 0x0d
    case append = 0x0e
    case prepend = 0x0f
    case stat = 0x10
    case setQuietly = 0x11
    case addQuietly = 0x12
    case replaceQuietly = 0x13
    case deleteQuietly = 0x14
    case incrementQuietly = 0x15
    case decrementQuietly = 0x16
    case quitQuietly = 0x17
    case flushQuietly = 0x18
    case appendQuietly = 0x19
    case prependQuietly = 0x1a
    case touch = 0x1c
    case getAndTouch = 0x1d
    case getAndTouchQuietly = 0x1e
    case listMechanisms = 0x20
    case authenticate = 0x21
    case authenticateFurther = 0x22
    case getAndTouchWithKey = 0x23
    case getAndTouchWithKeyQuietly = 0x24
    /// ElastiCache's auto-discovery.
    case getConfiguration = 0x60

    /// Whether the answer has the key, also that of a miss.
    @inlinable
    public static func returnsKey(_ opcode: UInt8) -> Bool {
        switch BinaryOpcode(rawValue: opcode) {
        case .getWithKey, .getWithKeyQuietly, .getAndTouchWithKey, .getAndTouchWithKeyQuietly: true
        default: false
        }
    }
}

/// The status of a binary response. libmemcached treats any other number as a broken server.
public enum BinaryStatus: UInt16, Sendable, CaseIterable {
    case success = 0x00
    case notFound = 0x01
    case exists = 0x02
    case tooLarge = 0x03
    case invalidArguments = 0x04
    case notStored = 0x05
    case nonNumericValue = 0x06
    case authenticationFailed = 0x20
    case authenticationContinues = 0x21
    case unknownCommand = 0x81
    /// Also for every other failure of the server, with another text.
    case outOfMemory = 0x82

    /// The default body of a response with this status.
    @inlinable
    public var text: StaticString {
        switch self {
        case .success, .authenticationContinues: ""
        case .notFound: "Not found"
        case .exists: "Data exists for key."
        case .tooLarge: "Too large."
        case .invalidArguments: "Invalid arguments"
        case .notStored: "Not stored."
        case .nonNumericValue: "Non-numeric server-side value for incr or decr"
        case .authenticationFailed: "Auth failure."
        case .unknownCommand: "Unknown command"
        case .outOfMemory: "Out of memory"
        }
    }
}
