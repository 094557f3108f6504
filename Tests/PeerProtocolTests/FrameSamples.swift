import ClusterCore
import Encryption
import Glibc
import SliceTable
import Testing

@testable import PeerProtocol

/// Random frames of every kind.
enum FrameSamples {
    static func bytes(_ counts: ClosedRange<Int>, _ random: inout Xoshiro256) -> [UInt8] {
        (0..<Int.random(in: counts, using: &random)).map { _ in UInt8(truncatingIfNeeded: random.next()) }
    }

    static func text(_ most: Int, _ random: inout Xoshiro256) -> String {
        String(
            (0..<Int.random(in: 0...most, using: &random)).map { _ in "aZ 09-é".randomElement(using: &random) ?? "a" }
        )
    }

    static func slice(_ random: inout Xoshiro256) -> Int {
        Int.random(in: 0..<Slice.count, using: &random)
    }

    static func epoch(_ random: inout Xoshiro256) -> UInt32 {
        UInt32.random(in: 0...SliceEpoch.epochMax, using: &random)
    }

    static func version(_ random: inout Xoshiro256) -> UInt64 { random.next() >> 1 }

    static func member(_ random: inout Xoshiro256) -> NodeGeneration {
        NodeGeneration(node: NodeID(using: &random), generation: random.next())
    }

    static func entries(_ random: inout Xoshiro256) -> [SliceEpoch] {
        (0..<Int.random(in: 0...20, using: &random)).map { _ in
            SliceEpoch(slice: slice(&random), epoch: epoch(&random))
        }
    }

    static func report(_ random: inout Xoshiro256) -> NodeReport {
        var report = NodeReport()
        report.primaries = UInt32(truncatingIfNeeded: random.next())
        report.storedSlices = UInt32(truncatingIfNeeded: random.next())
        report.settled = UInt32(truncatingIfNeeded: random.next())
        report.moving = UInt32(truncatingIfNeeded: random.next())
        report.underReplicated = UInt32(truncatingIfNeeded: random.next())
        report.items = random.next()
        report.bytes = random.next()
        report.drainTotal = UInt32(truncatingIfNeeded: random.next())
        report.drainLeft = UInt32(truncatingIfNeeded: random.next())
        report.sentBytes = random.next()
        report.hasDiskFailed = Bool.random(using: &random)
        report.blocked = text(90, &random)
        if Bool.random(using: &random) {
            report.settings = ClusterSettings(replicas: 2, partitionCode: 1, fenceDelayMilliseconds: 1500)
            report.syncMilliseconds = UInt16(truncatingIfNeeded: random.next())
            report.itemBytesMax = 1 << 20
            report.hold = UpgradeHold(serial: UInt32(truncatingIfNeeded: random.next()), version: 1)
        }
        if Bool.random(using: &random) {
            report.drain = DrainStamp(
                number: .random(in: 0 ... .max, using: &random),
                unixMilliseconds: random.next(),
                by: text(30, &random)
            )
            report.drain?.state = .cancelled
            report.drain?.milliseconds = .random(in: 0 ... .max, using: &random)
        }
        return report
    }

    static func outageAnswer(_ random: inout Xoshiro256) -> OutageAnswer {
        var answer = OutageAnswer(askedAt: Instant(nanoseconds: random.next()))
        (answer.branch, answer.flushNumber) = (random.next(), UInt32(truncatingIfNeeded: random.next()))
        answer.unservedMilliseconds = Bool.random(using: &random) ? nil : random.next() >> 20
        (answer.isWaiting, answer.hasLostMemory) = (Bool.random(using: &random), Bool.random(using: &random))
        (answer.unixMilliseconds, answer.refusedWrites) = (random.next() >> 20, random.next())
        return answer
    }

    static func keyRing(_ random: inout Xoshiro256) -> KeyRing {
        var ring = KeyRing(ClusterKey(using: &random))
        let old = ring.active
        for _ in 0..<Int.random(in: 0...3, using: &random) {
            let key = ClusterKey(using: &random)
            try? ring.install(key)
            try? ring.use(key.id)
        }
        if ring.active != old { try? ring.remove(old) }
        return ring
    }

    /// Messages between control planes: one of each case, or several if a case has variants.
    static func messages(_ random: inout Xoshiro256) -> [ControlMessage] {
        let orders: [NodeOrder] = [.drain, .drainByForce, .undrain, .resumeRebalancing]
        return [
            .report(report(&random)),
            .log(bytes(0...90, &random), stamp: bytes(0...90, &random)),
            .stopping,
            .orderReply(id: random.next(), refusal: text(90, &random)),
            .keyRing(keyRing(&random)),
            .question(id: random.next(), target: text(90, &random)),
            .answer(
                id: random.next(),
                PeerAnswer(status: UInt16(truncatingIfNeeded: random.next()), body: bytes(0...90, &random))
            ),
            .doctorCheck(number: random.next(), round: UInt8(truncatingIfNeeded: random.next())),
            .doctorReply(
                DoctorReply(
                    number: random.next(),
                    round: UInt8(truncatingIfNeeded: random.next()),
                    unixMilliseconds: random.next(),
                    hasHeardDatagrams: Bool.random(using: &random),
                    usesDatagrams: Bool.random(using: &random),
                    isConnected: Bool.random(using: &random),
                    settings: text(90, &random),
                    allSettings: Bool.random(using: &random) ? "" : text(90, &random)
                )
            ),
            .healthProbe(HealthProbe(number: random.next(), isFullSize: false, isEcho: true, pausedMilliseconds: 7)),
            .healthProbe(indirectEcho),
            .health(health),
            .outageQuery(askedAt: Instant(nanoseconds: random.next())),
            .outageAnswer(outageAnswer(&random)),
            .applications(ApplicationList([ApplicationRecord(takingOver: "shop")]), wantsConfirmation: true),
            .applicationsConfirmed(digest: random.next()),
            .accessOffer(
                kinds: 5,
                ApplicationList(credentials: [CredentialRecord(id: 7, .token, scope: "read", line: "t")], began: 9)
            ),
            .readRequest(readRequest(&random)),
            .readPermit(
                ReadPermit(
                    askedAt: Instant(nanoseconds: random.next()),
                    settledVersion: random.next(),
                    unixMilliseconds: random.next()
                )
            ),
        ] + orders.map { .order(id: random.next(), $0, by: text(30, &random)) }
    }

    static func watermark(_ random: inout Xoshiro256) -> StreamWatermark {
        StreamWatermark(position: version(&random), sum: random.next())
    }

    /// Messages about slices.
    static func sliceMessages(_ random: inout Xoshiro256) -> [SliceMessage] {
        let inventory = (0..<Int.random(in: 0...20, using: &random)).map { _ in
            InventoryEntry(hash: random.next(), version: random.next())
        }
        return [
            .offer(
                slice: slice(&random),
                epoch: 1,
                stream: 2,
                watermark: watermark(&random),
                size: SliceSize(items: 3, bytes: 4)
            ),
            .pull(slice: slice(&random), stream: 1, PullRequest(bytesMax: 9, cursors: 5..<77, inventory: inventory)),
            .pull(slice: slice(&random), stream: random.next(), PullRequest(bytesMax: 1, base: watermark(&random))),
            .pull(slice: slice(&random), stream: 2, PullRequest(bytesMax: 1, comparison: .digest(random.next()))),
            .pull(slice: 0, stream: 3, PullRequest(bytesMax: 1, inventory: inventory, comparison: .inventory)),
            .comparison(slice: slice(&random), stream: random.next(), isOver: random.next() & 1 == 0),
            .refusal(slice: slice(&random), stream: random.next()),
            .end(slice: slice(&random), stream: random.next()),
        ]
    }

    static func hello(_ random: inout Xoshiro256) -> Hello {
        var hello = Hello(
            clusterName: text(40, &random),
            node: NodeID(using: &random),
            generation: random.next(),
            lane: [.control, .data, .exchange].randomElement(using: &random) ?? .data,
            worker: UInt8(truncatingIfNeeded: random.next())
        )
        if Bool.random(using: &random) {
            let addressee = NodeGeneration(node: NodeID(using: &random), generation: random.next())
            hello.sharing = Hello.Sharing(serial: random.next() | 1, addressee: addressee)
        }
        if Bool.random(using: &random) {
            hello.addressee = NodeID(using: &random)
            hello.origin = Endpoint(.v4(UInt32(truncatingIfNeeded: random.next())), port: 11_212)
            if hello.generation.isMultiple(of: 2) { (hello.callSerial, hello.isRelayed) = (7, true) }
        }
        return hello
    }

    static func topology(_ random: inout Xoshiro256) -> TopologyUpdate {
        var update = TopologyUpdate()
        (update.version, update.clusterMilliseconds, update.ownerCount) = (random.next(), version(&random), 2)
        if Bool.random(using: &random) {
            update.cacheAside.prefixes = ["page:", "user:"]
        }
        update.nodes = (1...3).map {
            TopologyUpdate.Node(
                number: PeerNumber($0),
                nodeGeneration: member(&random),
                name: text(20, &random),
                cluster: Endpoint(.v4($0), port: 11_212),
                zone: text(8, &random),
                readsReplicas: Bool.random(using: &random)
            )
        }
        for slice in Set((0..<10).map { _ in slice(&random) }).sorted() {
            update.routes.append(.init(slice: slice, primary: PeerNumber(1), epoch: epoch(&random)))
            update.owners += [PeerNumber(1), PeerNumber(UInt32(truncatingIfNeeded: random.next()))]
        }
        return update
    }

    /// The frames of all families, as bytes.
    static func frames(_ random: inout Xoshiro256) -> [[UInt8]] {
        var all = messages(&random).map(encoded) + sliceMessages(&random).map(encoded)
        var hello = ByteBuffer()
        self.hello(&random).append(to: &hello)
        all.append(hello.array())
        for verb in RequestFrame.Verb.allCases { all.append(request(verb, &random)) }
        var acknowledgement = ByteBuffer()
        AcknowledgementFrame(
            slice: slice(&random),
            stream: random.next(),
            sequence: random.next(),
            position: Bool.random(using: &random) ? version(&random) : nil
        ).append(to: &acknowledgement)
        all.append(acknowledgement.array())
        bytes(0...60, &random).withUnsafeBytes { value in
            var response = ByteBuffer()
            let id = random.next()
            let head = ReplyHead(
                ReplyStatus(rawValue: UInt8.random(in: 1...18, using: &random)) ?? .hit,
                number: random.next(),
                flags: UInt32(truncatingIfNeeded: random.next())
            )
            ResponseFrame(id: id, head, value: value).append(to: &response)
            all.append(response.array())
        }
        let hashes = (0..<Int.random(in: 0...20, using: &random)).map { _ in random.next() }
        var accesses = ByteBuffer()
        AccessesFrame.append(hashes[...], to: &accesses)
        all.append(accesses.array())
        var evictions = ByteBuffer()
        EvictionsFrame.append(hashes.map { InventoryEntry(hash: $0, version: ~$0) }[...], to: &evictions)
        all.append(evictions.array())
        for step in [RepairFrame.Step.request, .found, .lacking] {
            var repair = ByteBuffer()
            RepairFrame(step, stream: 7, InventoryEntry(hash: 8, version: 9)).append(to: &repair) { buffer in
                guard step == .found else { return }
                Array("key".utf8).withUnsafeBytes { bytes in
                    WireItem(version: 9, unique: 9, expiry: 0, flags: 1, isTombstone: false, key: bytes, value: bytes)
                        .append(to: &buffer)
                }
            }
            all.append(repair.array())
        }
        all += localReads(&random)
        var question = ByteBuffer()
        var update = ByteBuffer()
        var asked = TopologyRequest(knownVersion: random.next())
        asked.takesTenantSettings = true
        asked.append(to: &question)
        topology(&random).append(to: &update)
        all += [question.array(), update.array()]
        var summary = GatewayNews.Summary(name: "web1", version: "0.7.0", phase: .started)
        var counts = TenantCounts()
        (counts.hits, counts.buckets[3], counts.nanoseconds) = (7, 7, random.next())
        summary.tenants = [counts, TenantCounts()].map { .init(name: "shop", connections: 2, counts: $0) }
        var flush = ClientFlush(tenant: 5, user: "ann", address: "10.0.0.1", began: 9)
        flush.reach = .allTenants
        flush.prefix = [118, 58]
        for news in [
            GatewayNews.summary(summary), .flush(flush), .requests(tenant: 5, lines: [1]),
            .watched([5, 6]),
            .users(ApplicationList(began: 3), level: 4), .applied(level: 4),
            .question(id: 7, tenant: "shop", key: [1, 2]), .answer(id: 7, PeerAnswer(status: 200, "{}")),
        ] {
            var buffer = ByteBuffer()
            news.append(to: &buffer)
            all.append(buffer.array())
        }
        for kind in (1...10).filter({ $0 != 7 }) {
            all.append(entry(EntryFrame.Kind(rawValue: UInt8(kind)) ?? .stored, &random))
        }
        all.append(entry(.joined, &random))
        return all
    }

    static func localReads(_ random: inout Xoshiro256) -> [[UInt8]] {
        func frame(_ append: (inout ByteBuffer) -> Void) -> [UInt8] {
            var buffer = ByteBuffer()
            append(&buffer)
            return buffer.array()
        }
        var (request, lease) = (LeaseRequest(), LeaseFrame(link: 3, serial: random.next()))
        (request.link, request.confirmed, request.token, request.hits, request.misses) = (3, random.next(), 5, 6, 7)
        (lease.token, lease.endMilliseconds, lease.unixMilliseconds, lease.pauseMilliseconds) = (
            5, 8, version(&random), 9
        )
        (lease.revokesAll, lease.revoked) = (Bool.random(using: &random), [random.next(), random.next()])
        return bytes(1...60, &random).withUnsafeBytes { key in
            var (wish, grant) = (GrantRequest(key: key), GrantFrame(link: 3, key: key))
            (wish.unique, wish.validator) = (Bool.random(using: &random) ? random.next() : nil, random.next())
            (wish.valueBytesMax, wish.reads) = (10, 11)
            (wish.reason, wish.token, wish.omittedBytesMin) = (.refetch, 16, 17)
            (grant.token, grant.coversWrites, grant.reportMilliseconds) = (16, true, 18)
            (grant.content, grant.endMilliseconds, grant.validator, grant.unique) = (.value, 12, random.next(), 13)
            (grant.flags, grant.expiry, grant.metaFlags, grant.value) = (14, 15, .encodedKey, key)
            return [frame(request.append), frame(lease.append), frame(wish.append), frame(grant.append)]
        }
    }

    static func encoded(_ message: ControlMessage) -> [UInt8] {
        var buffer = ByteBuffer()
        message.append(to: &buffer)
        return buffer.array()
    }

    static func encoded(_ message: SliceMessage) -> [UInt8] {
        var buffer = ByteBuffer()
        message.append(to: &buffer)
        return buffer.array()
    }

    static func request(_ verb: RequestFrame.Verb, _ random: inout Xoshiro256) -> [UInt8] {
        let key = verb == .flush ? [] : bytes(1...250, &random)
        let value = bytes(0...60, &random)
        return key.withUnsafeBytes { key in
            value.withUnsafeBytes { value in
                var buffer = ByteBuffer()
                var frame = RequestFrame(
                    id: random.next(),
                    epoch: UInt32(truncatingIfNeeded: random.next()),
                    verb: verb,
                    flags: UInt32(truncatingIfNeeded: random.next()),
                    exptime: Int64(bitPattern: random.next()),
                    unique: random.next(),
                    delta: random.next(),
                    parameters: parameters(&random),
                    key: key,
                    value: value
                )
                frame.answerableTo = UInt8(truncatingIfNeeded: random.next())
                frame.requestID = random.next()
                frame.ageMilliseconds = UInt32(truncatingIfNeeded: random.next())
                frame.append(to: &buffer)
                return buffer.array()
            }
        }
    }

    /// Parameters, or in half of all cases none.
    static func parameters(_ random: inout Xoshiro256) -> OperationParameters {
        var parameters = OperationParameters()
        guard Bool.random(using: &random) else { return parameters }
        let bits = UInt16(truncatingIfNeeded: random.next())
        parameters.options = OperationParameters.Options(rawValue: bits).intersection(.all)
        guard !parameters.options.isEmpty else { return parameters }
        parameters.recacheExptime = Int32(truncatingIfNeeded: random.next())
        parameters.creationExptime = Int64(bitPattern: random.next())
        parameters.newUnique = random.next()
        parameters.initial = random.next()
        return parameters
    }

    /// Appends a random item.
    static func appendItem(to buffer: inout ByteBuffer, _ random: inout Xoshiro256) {
        let isTombstone = Bool.random(using: &random)
        let key = bytes(1...250, &random)
        let value = isTombstone ? [] : bytes(0...60, &random)
        key.withUnsafeBytes { key in
            value.withUnsafeBytes { value in
                WireItem(
                    version: version(&random),
                    unique: random.next(),
                    expiry: UInt32(truncatingIfNeeded: random.next()),
                    flags: UInt32(truncatingIfNeeded: random.next()),
                    frequency: UInt8.random(in: 0...3, using: &random),
                    isTombstone: isTombstone,
                    metaFlags: MetaFlags(rawValue: UInt8.random(in: 0...7, using: &random)),
                    key: key,
                    value: value
                ).append(to: &buffer)
            }
        }
    }

    static func readRequest(_ random: inout Xoshiro256) -> ReadRequest {
        ReadRequest(
            askedAt: Bool.random(using: &random) ? nil : Instant(nanoseconds: random.next() | 1),
            appliedIndex: random.next(),
            branch: random.next(),
            milliseconds: UInt16(truncatingIfNeeded: random.next())
        )
    }

    static func requester(_ random: inout Xoshiro256) -> Requester {
        let member = Requester.Coordinator.member(
            slot: UInt16.random(in: 0..<UInt16.max, using: &random),
            tag: UInt32(truncatingIfNeeded: random.next()),
            worker: UInt8.random(in: 1...255, using: &random)
        )
        let gateway = GatewayCaller(gateway: NodeID(using: &random), keyID: random.next(), worker: 0)
        return Requester(
            Bool.random(using: &random) ? member : .gateway(gateway),
            id: random.next() & ~RequestFrame.flushBit
        )
    }

    static func entry(_ kind: EntryFrame.Kind, _ random: inout Xoshiro256) -> [UInt8] {
        var buffer = ByteBuffer()
        let head = ReplyHead(.stored, number: random.next(), unique: random.next())
        let start = EntryFrame.begin(
            slice: slice(&random),
            stream: random.next(),
            sequence: random.next(),
            watermark: watermark(&random),
            request: Bool.random(using: &random) ? CarriedOut(requestID: random.next() | 1, head) : nil,
            requester: Bool.random(using: &random) ? requester(&random) : nil,
            kind: kind,
            in: &buffer
        )
        switch kind {
        case .stored: appendItem(to: &buffer, &random)
        case .altered:
            buffer.appendInteger(version(&random))
            appendItem(to: &buffer, &random)
        case .joined:
            bytes(1...60, &random).withUnsafeBytes { bytes in
                WireJoin(
                    previousVersion: version(&random),
                    previousBytes: Int.random(in: 0...1_000_000, using: &random),
                    isPrepend: Bool.random(using: &random),
                    item: WireItem(
                        version: 9,
                        unique: 8,
                        expiry: 7,
                        flags: 6,
                        isTombstone: false,
                        key: bytes,
                        value: bytes
                    )
                ).append(to: &buffer)
            }
        case .snapshotEnd:
            SliceVersions(
                newest: version(&random),
                floor: version(&random),
                flushVersion: version(&random),
                flushAt: random.next()
            ).append(to: &buffer)
        default: buffer.append(bytes(0...40, &random))
        }
        Frame.end(start, in: &buffer)
        return buffer.array()
    }
}

/// Decodes a whole frame and all its contents, as the receivers do, and encodes it again.
func rewritten(_ kind: Frame.Kind, _ body: UnsafeRawBufferPointer) throws(MalformedBytes) -> [UInt8] {
    var buffer = ByteBuffer()
    switch kind {
    case .hello: try Hello(body).append(to: &buffer)
    case .request: try RequestFrame(body).append(to: &buffer)
    case .response: try ResponseFrame(body).append(to: &buffer)
    case .leaseRequest: try LeaseRequest(body).append(to: &buffer)
    case .lease: try LeaseFrame(body).append(to: &buffer)
    case .grantRequest: try GrantRequest(body).append(to: &buffer)
    case .grant: try GrantFrame(body).append(to: &buffer)
    case .acknowledgement: try AcknowledgementFrame(body).append(to: &buffer)
    case .entry:
        let entry = try EntryFrame(body)
        let start = EntryFrame.begin(
            slice: entry.slice,
            stream: entry.stream,
            sequence: entry.sequence,
            watermark: entry.watermark,
            request: entry.request,
            requester: entry.requester,
            kind: entry.kind,
            in: &buffer
        )
        var reader = ByteReader(entry.payload)
        switch entry.kind {
        case .stored: try WireItem(&reader).append(to: &buffer)
        case .altered:
            buffer.appendInteger(try reader.version())
            try WireItem(&reader).append(to: &buffer)
        case .joined: try WireJoin(&reader).append(to: &buffer)
        case .snapshotEnd: try SliceVersions(&reader).append(to: &buffer)
        default: break
        }
        buffer.append(try reader.rest())
        Frame.end(start, in: &buffer)
    case .accesses:
        let frame = try AccessesFrame(body)
        let hashes = (0..<frame.count).map { frame[$0] }
        AccessesFrame.append(hashes[...], to: &buffer)
    case .repair:
        let frame = try RepairFrame(body)
        frame.append(to: &buffer) { frame.item?.append(to: &$0) }
    case .evictions:
        let frame = try EvictionsFrame(body)
        EvictionsFrame.append((0..<frame.count).map { frame[$0] }[...], to: &buffer)
    case .offer, .pull, .comparison, .refusal, .end:
        guard let message = try SliceMessage(kind, body) else { throw MalformedBytes() }
        message.append(to: &buffer)
    case .topologyRequest: try TopologyRequest(body).append(to: &buffer)
    case .topology: try TopologyUpdate(body).append(to: &buffer)
    case .gatewayNews: try GatewayNews(body).append(to: &buffer)
    case .exchange, .exchangeReply:
        let start = Frame.begin(kind, in: &buffer)
        // The body already includes the length of its fields.
        buffer.truncate(to: start + Frame.headerBytes)
        buffer.append(body)
        Frame.end(start, in: &buffer)
    default:
        guard let message = try ControlMessage(kind, body) else { throw MalformedBytes() }
        message.append(to: &buffer)
    }
    return buffer.array()
}

/// Memory that is followed by an unreadable page, so that reading one byte too far crashes the process.
final class GuardedMemory {
    private let base: UnsafeMutableRawPointer
    private let capacity: Int
    private let page = Int(getpagesize())

    init(capacity: Int) throws {
        self.capacity = (capacity + page - 1) / page * page
        let mapped = mmap(nil, self.capacity + page, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
        base = try #require(mapped != MAP_FAILED ? mapped : nil, "no memory for the guarded bytes")
        try #require(mprotect(base + self.capacity, page, PROT_NONE) == 0)
    }

    deinit {
        munmap(base, capacity + page)
    }

    /// Runs `body` on a copy of the bytes whose last one lies before the unreadable page.
    func with<Result, Failure: Error>(
        _ bytes: [UInt8],
        _ body: (UnsafeRawBufferPointer) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        precondition(bytes.count <= capacity, "\(bytes.count) bytes in \(capacity)")
        let start = base + (capacity - bytes.count)
        bytes.withUnsafeBytes { source in
            if let from = source.baseAddress { start.copyMemory(from: from, byteCount: source.count) }
        }
        return try body(UnsafeRawBufferPointer(start: start, count: bytes.count))
    }
}

extension FrameSamples {
    fileprivate static var health: SicknessReport {
        let node = NodeID(high: 1, low: 2)
        var report = SicknessReport()
        report.suspect = node
        report.findings = [
            .init(node: node, evidence: nil), .init(node: node, evidence: SickEvidence(.pauses, percent: 88)),
        ]
        return report
    }
}

private var indirectEcho: HealthProbe {
    var echo = HealthProbe(number: 1 << 63, isFullSize: true, isEcho: true)
    (echo.suspect, echo.silentMilliseconds) = (NodeID(high: 1, low: 2), 70)
    return echo
}
