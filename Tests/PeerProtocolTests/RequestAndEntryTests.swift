import ClusterCore
import Testing

@testable import PeerProtocol

@Suite struct RequestAndEntryTests {
    private func body(_ frame: [UInt8]) -> [UInt8] { Array(frame[Frame.headerBytes...]) }

    /// A body with these fields.
    private func body(fields: (inout ByteBuffer) -> Void) -> [UInt8] {
        var buffer = ByteBuffer()
        let start = Frame.begin(.request, in: &buffer)
        fields(&buffer)
        Frame.endFields(start, in: &buffer)
        return body(buffer.array())
    }

    private func requestBody(_ verb: UInt8, keyLength: UInt8, key: Int, options: UInt16 = 0) -> [UInt8] {
        let fields = body { buffer in
            buffer.appendInteger(UInt64(1))
            buffer.append(2)
            buffer.appendInteger(UInt32(3))
            buffer.appendInteger(UInt64(8))
            buffer.appendInteger(UInt32(9))
            buffer.append(verb)
            buffer.appendInteger(UInt32(4))
            buffer.appendInteger(Int64(-5))
            buffer.appendInteger(UInt64(6))
            buffer.appendInteger(UInt64(7))
            buffer.append(keyLength)
            buffer.appendInteger(options)
        }
        return fields + [UInt8](repeating: 0x6b, count: key)
    }

    private func isRequest(_ bytes: [UInt8]) -> Bool {
        bytes.withUnsafeBytes { (try? RequestFrame($0)) != nil }
    }

    @Test(arguments: 0..<32)
    func `the fields of late writes are read back in every combination`(bits: Int) throws {
        func value(_ bit: Int) -> UInt32 { bits >> bit & 1 == 0 ? 0 : UInt32(bit + 1) }
        var buffer = ByteBuffer()
        [UInt8(1)].withUnsafeBytes { key in
            var frame = RequestFrame(id: 1, epoch: 1, verb: .discard, key: key)
            (frame.abandonableAt, frame.writer) = (UInt64(value(0)), value(1))
            (frame.sentAt, frame.abandonedAgeMilliseconds) = (UInt64(value(2)), value(3))
            if value(4) != 0 { frame.parameters.options = .creates }
            frame.append(to: &buffer)
        }
        let fields = try body(buffer.array()).withUnsafeBytes {
            let frame = try RequestFrame($0)
            return [UInt32(frame.abandonableAt), frame.writer, UInt32(frame.sentAt), frame.abandonedAgeMilliseconds]
        }
        #expect(fields == (0..<4).map(value))
        if value(0) != 0 { #expect(buffer.bytes[RequestFrame.abandonableOffset(inFrame: buffer.bytes)] == 1) }
    }

    @Test func `a key has 1 to 255 bytes, and in a flush it is nothing or a tenant`() {
        let get = RequestFrame.Verb.get.rawValue
        #expect(isRequest(requestBody(get, keyLength: 1, key: 1)))
        #expect(isRequest(requestBody(get, keyLength: 255, key: 255)))
        #expect(!isRequest(requestBody(get, keyLength: 0, key: 0)))
        #expect(!isRequest(requestBody(get, keyLength: 10, key: 9)))
        for length in 0...255 as ClosedRange<UInt8> {
            let flush = requestBody(RequestFrame.Verb.flush.rawValue, keyLength: length, key: Int(length))
            #expect(isRequest(flush) == [0, StoredKey.prefixBytes].contains(Int(length)), "\(length)")
        }
    }

    @Test func `a flush names slices that exist, each once, in order`() throws {
        func list(_ slices: [Int]) -> [UInt8] {
            var buffer = ByteBuffer()
            for slice in slices { FlushList.append(SliceEpoch(slice: slice, epoch: 7), to: &buffer) }
            return buffer.array()
        }
        func isList(_ bytes: [UInt8]) -> Bool { bytes.withUnsafeBytes { (try? FlushList($0)) != nil } }
        let slices = [0, 5, Slice.count - 1]
        let read = try list(slices).withUnsafeBytes { Array(try FlushList($0)) }
        #expect(read == slices.map { SliceEpoch(slice: $0, epoch: 7) })
        #expect(isList([]))
        #expect(!isList(list([Slice.count])))
        #expect(!isList(list([5, 5])))
        #expect(!isList(list([6, 5])))
        #expect(!isList(Array(list([5]).dropLast())))
    }

    @Test func `parameters that do not exist are malformed`() {
        let get = RequestFrame.Verb.metaGet.rawValue
        // Four numbers follow parameters.
        #expect(!isRequest(requestBody(get, keyLength: 30, key: 30, options: 1 << 15)))
        #expect(!isRequest(requestBody(get, keyLength: 30, key: 5, options: 1)))
    }

    @Test func `verbs that do not exist are malformed`() {
        var known = Set(RequestFrame.Verb.allCases.map(\.rawValue))
        for role in [
            CacheAsideRole.mayWait, .hasWaited, .hasTimedOut, .refill, .refillInDoubt, .unmatched, .refillByAddress,
        ] {
            let verbs: [RequestFrame.Verb] = role.isWrite ? [.set, .add] : [.get, .getAndTouch, .metaGet]
            known.formUnion(verbs.map { $0.rawValue | role.rawValue << 5 })
        }
        for verb in 0...255 as ClosedRange<UInt8> {
            let length = StoredKey.prefixBytes
            let request = requestBody(verb, keyLength: UInt8(length), key: length)
            #expect(isRequest(request) == known.contains(verb), "verb \(verb)")
        }
    }

    @Test func `writes are carried out once, and reads change nothing`() {
        func frame(_ verb: RequestFrame.Verb, _ options: OperationParameters.Options = []) -> RequestFrame {
            var parameters = OperationParameters()
            parameters.options = options
            let noKey = UnsafeRawBufferPointer(start: nil, count: 0)
            return RequestFrame(id: 0, epoch: 0, verb: verb, parameters: parameters, key: noKey)
        }
        let repeated = RequestFrame.Verb.allCases.filter { !frame($0).isNonIdempotent }
        #expect(repeated == [.get, .getAndTouch, .flush, .metaGet, .inspect, .list, .endRefill])
        #expect(RequestFrame.Verb.allCases.filter { frame($0).isRead } == [.get, .metaGet, .inspect])
        #expect(frame(.metaGet, .omitsValue).isRead)
        for change in [.creates, .touches, .recaches] as [OperationParameters.Options] {
            #expect(!frame(.metaGet, change).isRead)
        }
    }

    @Test func `the parameters of a request travel, and cost two bytes where there are none`() throws {
        var parameters = OperationParameters()
        parameters.options = [.creates, .setsUnique]
        parameters.recacheExptime = -3
        parameters.creationExptime = 4_000_000_000
        parameters.newUnique = .max
        parameters.initial = 17
        let lengths = try [OperationParameters(), parameters].map { parameters in
            var buffer = ByteBuffer()
            try Array("key".utf8).withUnsafeBytes { key in
                RequestFrame(id: 1, epoch: 3, verb: .increment, parameters: parameters, key: key).append(to: &buffer)
                let read = try RequestFrame(UnsafeRawBufferPointer(rebasing: buffer.bytes[Frame.headerBytes...]))
                #expect(read.parameters == parameters)
                #expect(RequestFrame.key(inFrame: buffer.bytes).elementsEqual(key))
            }
            return buffer.count
        }
        #expect(lengths[1] == lengths[0] + 28)
    }

    @Test func `a retry patches the number, who may be answered and the epoch in place`() throws {
        var random = Xoshiro256(seed: 1)
        for verb in RequestFrame.Verb.allCases {
            var frame = FrameSamples.request(verb, &random)
            frame.withUnsafeMutableBytes {
                $0.storeBytes(of: 0x1111, toByteOffset: RequestFrame.idOffset, as: UInt64.self)
                $0.storeBytes(of: 0x22, toByteOffset: RequestFrame.answerableOffset, as: UInt8.self)
                $0.storeBytes(of: 0x3333, toByteOffset: RequestFrame.epochOffset, as: UInt32.self)
            }
            try body(frame).withUnsafeBytes { raw in
                let request = try RequestFrame(raw)
                #expect(request.id == 0x1111)
                #expect(request.answerableTo == 0x22)
                #expect(request.epoch == 0x3333)
                #expect(request.verb == verb)
            }
        }
    }

    @Test func `statuses that do not exist are malformed`() {
        for status in 0...255 as ClosedRange<UInt8> {
            let response = body { buffer in
                buffer.appendInteger(UInt64(1))
                buffer.append(status)
                buffer.appendInteger(UInt64(2))
                buffer.appendInteger(UInt64(4))
                buffer.appendInteger(UInt32(3))
            }
            let isResponse = response.withUnsafeBytes { (try? ResponseFrame($0)) != nil }
            #expect(isResponse == (1...26).contains(status), "status \(status)")
        }
    }

    @Test func `what is known of an item travels with its answer`() throws {
        var facts = ItemFacts()
        facts.unixSeconds = 1000
        facts.expiryBefore = 1010
        facts.expiry = 1060
        facts.idleSeconds = 3
        facts.valueBytes = 70_000
        facts.metaFlags = [.stale, .encodedKey]
        facts.isFetched = true
        facts.isWinner = true
        for facts in [facts, nil] {
            var buffer = ByteBuffer()
            let response = ResponseFrame(id: 1, ReplyHead(.hit, number: 2, unique: .max, flags: 4, facts: facts))
            response.append(to: &buffer)
            let read = try ResponseFrame(UnsafeRawBufferPointer(rebasing: buffer.bytes[Frame.headerBytes...]))
            #expect(read.head.facts == facts)
            #expect(read.head.unique == .max)
            #expect(read.head.status == .hit)
        }
    }

    private func isItem(
        _ version: UInt64,
        _ unique: UInt64,
        keyLength: UInt8,
        key: Int,
        valueLength: UInt32,
        value: Int
    )
        -> Bool
    {
        var buffer = ByteBuffer()
        buffer.appendInteger(version)
        buffer.appendInteger(unique)
        buffer.appendInteger(UInt32(0))
        buffer.appendInteger(UInt32(0))
        buffer.append(0)
        buffer.append(keyLength)
        buffer.appendInteger(valueLength)
        buffer.append([UInt8](repeating: 1, count: key + value))
        var reader = ByteReader(buffer.bytes)
        return (try? WireItem(&reader)) != nil && reader.remaining == 0
    }

    @Test func `an item's lengths and versions are checked`() {
        #expect(isItem(1, 1, keyLength: 3, key: 3, valueLength: 4, value: 4))
        #expect(isItem(.max >> 1, .max >> 1, keyLength: 255, key: 255, valueLength: 0, value: 0))
        #expect(!isItem(.max, 1, keyLength: 3, key: 3, valueLength: 0, value: 0))
        #expect(isItem(1, .max, keyLength: 3, key: 3, valueLength: 0, value: 0), "clients set any CAS unique")
        #expect(!isItem(1, 1, keyLength: 0, key: 0, valueLength: 0, value: 0))
        #expect(!isItem(1, 1, keyLength: 3, key: 3, valueLength: 5, value: 4))
        #expect(!isItem(1, 1, keyLength: 3, key: 3, valueLength: .max, value: 4))
    }

    private func isEntry(
        slice: UInt16,
        kind: UInt8,
        position: UInt64,
        requester: (slot: UInt16, id: UInt64)? = nil
    ) -> Bool {
        let entry = body { buffer in
            buffer.appendInteger(slice)
            buffer.appendInteger(UInt64(1))
            buffer.appendInteger(UInt64(2))
            buffer.appendInteger(position)
            buffer.appendInteger(UInt64(7))
            buffer.appendInteger(UInt64(0))
            buffer.append(requester == nil ? 0 : 1)
            if let requester {
                buffer.appendInteger(requester.slot)
                buffer.appendInteger(UInt32(0))
                buffer.appendInteger(requester.id)
            }
            buffer.append(kind)
        }
        return entry.withUnsafeBytes { (try? EntryFrame($0)) != nil }
    }

    @Test func `an entry's slice, kind and position are checked`() {
        #expect(isEntry(slice: UInt16(Slice.count - 1), kind: 1, position: .max >> 1))
        #expect(!isEntry(slice: UInt16(Slice.count), kind: 1, position: 0))
        #expect(!isEntry(slice: .max, kind: 1, position: 0))
        #expect(!isEntry(slice: 0, kind: 1, position: 1 << 63))
        for kind in 0...255 as ClosedRange<UInt8> {
            #expect(
                isEntry(slice: 0, kind: kind, position: 0) == ((1...16).contains(kind & 0x7f) && kind & 0x7f != 7),
                "kind \(kind)"
            )
        }
    }

    @Test func `an entry's requester has a place in the log, and asks for no flush`() {
        func isEntry(_ slot: UInt16, _ id: UInt64) -> Bool {
            self.isEntry(slice: 0, kind: 1, position: 0, requester: (slot, id))
        }
        #expect(isEntry(.max - 1, .max >> 1))
        #expect(!isEntry(.max, 1))
        #expect(!isEntry(1, 1 << 63))
    }

    @Test(arguments: [0, 1, 2])
    func `meta flags that leave no room for a later version are malformed`(_ field: Int) throws {
        for (value, isAllowed) in [(UInt64.max >> 1, true), (1 << 63, false), (.max, false)] {
            var buffer = ByteBuffer()
            SliceVersions(
                newest: field == 0 ? value : 1,
                floor: field == 1 ? value : 1,
                flushVersion: field == 2 ? value : 1,
                flushAt: 1
            ).append(to: &buffer)
            var reader = ByteReader(buffer.bytes)
            #expect(((try? SliceVersions(&reader)) != nil) == isAllowed, "\(value)")
        }
    }

    @Test func `a hello is understood where both speak one version at least`() throws {
        var random = Xoshiro256(seed: 3)
        let hello = FrameSamples.hello(&random)
        func copy(_ versions: ClosedRange<UInt16>) -> Hello? {
            var buffer = ByteBuffer()
            var sent = hello
            sent.versions = versions
            sent.append(to: &buffer)
            return body(buffer.array()).withUnsafeBytes { try? Hello($0) }
        }
        let (oldest, newest) = (Frame.oldestVersion, Frame.version)
        for versions in [oldest...newest, newest...(newest + 5), 1...oldest, 0...UInt16.max] {
            var expected = hello
            expected.versions = versions
            #expect(copy(versions) == expected, "\(versions)")
        }
        for versions in [0...0, 1...(oldest - 1), (newest + 1)...UInt16.max] {
            #expect(copy(versions) == nil, "\(versions)")
        }
    }

    /// A hello as sent by nodes that do not support shared connections.
    private func shortHello(lane: UInt8) throws -> Hello {
        let hello = body { buffer in
            buffer.appendInteger(Frame.version)
            buffer.appendInteger(Frame.oldestVersion)
            buffer.append(NodeID(high: 1, low: 2))
            buffer.appendInteger(UInt64(1))
            buffer.append(lane)
            buffer.append(0)
        }
        return try (hello + [0]).withUnsafeBytes { try Hello($0) }
    }

    @Test func `a hello that ends with the worker shares nothing`() throws {
        #expect(try shortHello(lane: 1).sharing == nil)
    }

    @Test func `a lane that does not exist is malformed`() {
        #expect(throws: MalformedBytes.self) { try shortHello(lane: 7) }
    }
}
