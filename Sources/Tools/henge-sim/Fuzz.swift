import ArgumentParser
import ClusterCore
import ClusterLog
import Glibc
import MembershipSimulation
import PeerProtocol
import Simulation

/// Mutated datagrams and frames for the decoders and for members, and mutated conversations for clients' sessions.
struct Fuzz: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Fuzzes the decoders, gossip and client sessions; fails on a crash, a hang or memory growth."
    )

    @Option(help: "Seconds of CPU time to run.")
    var seconds = 10

    @Option(help: "Random seed.")
    var seed: UInt64 = 1

    /// By how much resident memory may rise after the warm-up, in KiB: what the allocator keeps back.
    private static let growthMax = 32 * 1024
    /// The warm-up takes a tenth of the time and at least so many datagrams, in which the store and the tables fill.
    private static let warmUpDatagramsMin: UInt64 = 150_000

    func validate() throws {
        guard (1...1_000_000).contains(seconds) else { throw ValidationError("--seconds must be from 1 to 1000000") }
    }

    func run() throws {
        var random = Xoshiro256(seed: seed)
        var gossip = GossipFuzzer(seed: seed)
        var samples: [[UInt8]] = []
        for name in ["crash and restart at once", "drain"] {
            guard let scenario = Scenario.all.first(where: { $0.name == name }) else {
                throw ValidationError("unknown scenario '\(name)'")
            }
            samples += scenario.run(seed: seed, samplesPerKind: 16).samples
        }
        var frames = FrameFuzzer(samples: samples)
        let clients = ClientFuzzer(seed: seed)
        let conversations = ByteMutator(corpus: ClientFuzzer.corpus, bytesMax: 1 << 16)
        let guarded = GuardedBytes(capacity: 1 << 20)
        print("seed \(seed), \(seconds) s, from \(samples.count) frames of \(frames.kinds) kinds")
        fflush(nil)
        // In CPU time, so that a busy machine tries as many inputs as an idle one. `clock` counts microseconds.
        let began = clock()
        let (warm, end) = (began + seconds * 100_000, began + seconds * 1_000_000)
        var residentWhenWarm: Int?
        while clock() < end || residentWhenWarm == nil, gossip.failure == nil, clients.failure == nil {
            for _ in 0..<200 {
                guarded.with(gossip.draw()) { gossip.take($0) }
                guarded.with(frames.draw(using: &random)) { frames.take($0) }
                clients.take(conversations.next(using: &random)) { guarded.with($0, $1) }
            }
            if residentWhenWarm == nil, clock() >= warm, gossip.counts.datagrams >= Self.warmUpDatagramsMin {
                residentWhenWarm = try residentKibibytes()
            }
        }
        let resident = try residentKibibytes()
        let growth = resident - (residentWhenWarm ?? resident)
        let counts = gossip.counts
        print(
            "gossip: \(counts.datagrams) datagrams, \(counts.decoded) of them decoded, \(counts.exchanges) exchanges,"
                + " \(counts.clusters) clusters, \(counts.stops) stops, \(counts.recordsMax) records at most"
        )
        print("frames: \(frames.byteStrings) byte strings, \(frames.found) frames, \(frames.decoded) of them decoded")
        let said = clients.counts
        print(
            "clients: \(said.conversations) conversations of \(said.bytes) bytes, \(said.answeredBytes) bytes of answers,"
                + " \(said.closed) closed"
        )
        print("resident memory: \(resident) KiB, \(growth) KiB more than after the warm-up")
        var failures: [String] = []
        if let failure = gossip.failure { failures.append(failure) }
        if let failure = clients.failure { failures.append(failure) }
        if growth > Self.growthMax {
            failures.append("memory has grown by \(growth) KiB, \(Self.growthMax) are allowed")
        }
        for failure in failures { print("FAIL \(failure)") }
        print("\(failures.isEmpty ? 1 : 0) passed, \(failures.isEmpty ? 0 : 1) failed")
        if !failures.isEmpty { throw ExitCode.failure }
    }

    /// The process's resident memory, as the kernel counts it.
    private func residentKibibytes() throws -> Int {
        guard let file = fopen("/proc/self/statm", "r") else {
            throw ValidationError("/proc/self/statm: errno \(errno)")
        }
        defer { fclose(file) }
        var line = [CChar](repeating: 0, count: 256)
        guard fgets(&line, Int32(line.count), file) != nil else { throw ValidationError("/proc/self/statm is empty") }
        let fields = line.prefix { $0 != 0 }.split(separator: CChar(UInt8(ascii: " ")))
        let text = fields.count > 1 ? String(decoding: fields[1].map { UInt8(bitPattern: $0) }, as: UTF8.self) : ""
        guard let pages = Int(text) else { throw ValidationError("/proc/self/statm has no resident size") }
        return pages * Int(getpagesize()) / 1024
    }
}

/// Mutated frames for all decoders of frames.
private struct FrameFuzzer {
    private(set) var byteStrings: UInt64 = 0
    private(set) var found: UInt64 = 0
    private(set) var decoded: UInt64 = 0
    /// How many kinds of frames it starts from.
    let kinds: Int
    private let mutator: ByteMutator

    init(samples: [[UInt8]]) {
        kinds = Set(samples.map { $0[Frame.headerBytes - 1] }).count
        mutator = ByteMutator(corpus: samples, bytesMax: 1 << 20)
    }

    func draw(using random: inout Xoshiro256) -> [UInt8] {
        var bytes = mutator.next(using: &random)
        // With a correct length prefix, more mutations parse as frames.
        if bytes.count > Frame.headerBytes, Int.random(in: 0..<4, using: &random) > 0 {
            withUnsafeBytes(of: UInt32(bytes.count - 4).littleEndian) { bytes.replaceSubrange(0..<4, with: $0) }
        }
        return bytes
    }

    mutating func take(_ bytes: UnsafeRawBufferPointer) {
        byteStrings += 1
        var offset = 0
        while let (kind, body, consumed) = try? Frame.next(in: UnsafeRawBufferPointer(rebasing: bytes[offset...])) {
            offset += consumed
            found += 1
            do {
                try decode(kind, body)
                decoded += 1
            } catch {
                // A real node would close the connection here.
                return
            }
        }
    }

    /// Decodes a frame as its real receiver does.
    private func decode(_ kind: Frame.Kind, _ body: UnsafeRawBufferPointer) throws(MalformedBytes) {
        switch kind {
        case .hello: _ = try Hello(body)
        case .request:
            let request = try RequestFrame(body)
            if request.verb == .flush { for _ in try FlushList(request.value) {} }
        case .response:
            let response = try ResponseFrame(body)
            if response.head.status == .done { for _ in try FlushedSlices(response.value) {} }
        case .acknowledgement: _ = try AcknowledgementFrame(body)
        case .accesses:
            let frame = try AccessesFrame(body)
            for index in 0..<frame.count { _ = frame[index] }
        case .repair: _ = try RepairFrame(body)
        case .evictions:
            let frame = try EvictionsFrame(body)
            for index in 0..<frame.count { _ = frame[index] }
        case .entry:
            let entry = try EntryFrame(body)
            var reader = ByteReader(entry.payload)
            switch entry.kind {
            case .stored: _ = try WireItem(&reader)
            case .altered:
                _ = try reader.version()
                _ = try WireItem(&reader)
            case .joined: _ = try WireJoin(&reader)
            case .part: _ = try ResyncPart(&reader)
            case .snapshotEnd: _ = try SliceVersions(&reader)
            default: break
            }
        case .offer, .pull, .comparison, .refusal, .end: _ = try SliceMessage(kind, body)
        case .topologyRequest: _ = try TopologyRequest(body)
        case .topology: _ = try TopologyUpdate(body)
        case .gatewayNews: _ = try GatewayNews(body)
        case .exchange, .exchangeReply: break
        default:
            guard case .log(let message, let stamp) = try ControlMessage(kind, body) else { return }
            _ = try? message.withUnsafeBytes { try ClusterLogMessage(decoding: $0) }
            _ = try? stamp.withUnsafeBytes { try LogStamp(decoding: $0) }
        }
    }
}
