import Accounts
import CacheNode
import CacheStore
import ClusterCore
import MemcacheProtocol
import PeerProtocol

/// Feeds mutated text, meta and binary client input to the sessions of a node that serves all slices. Nothing may trap,
/// hang or exceed its memory limit.
package final class ClientFuzzer {
    /// The results so far.
    package struct Counts: Sendable {
        package var conversations: UInt64 = 0
        package var bytes: UInt64 = 0
        package var answeredBytes: UInt64 = 0
        /// Conversations that the node ended.
        package var closed: UInt64 = 0
    }

    package private(set) var counts = Counts()
    /// What is wrong, if anything.
    package private(set) var failure: String?
    private var plane: DataPlane
    private var turn = Turn(
        Context(
            now: Now(instant: Instant(nanoseconds: 1 << 40), unixMilliseconds: 1_800_000_000_000),
            leaseUntil: .distantFuture
        )
    )
    private var random: Xoshiro256
    /// Two users files: one requires a login, and the other admits everyone as `default`.
    private let users: [Users]

    /// The largest item that sessions take, in bytes.
    private static let itemBytesMax = 64 * 1024
    /// How often a session may be called for one piece of input.
    private static let turnsMax = 10_000

    package init(seed: UInt64) {
        random = Xoshiro256(seed: seed)
        let lines = ["user team read,write,flush,list -\nreader team read -", "\ndefault - read,write,list -"]
        do throws(UsersError) {
            users = [try Users(lines[0]), try Users(lines[0] + lines[1])]
        } catch {
            preconditionFailure("\(error)")
        }
        let own = PeerNumber(1)
        let shards = ShardTable(
            count: 1,
            store: StoreConfiguration(memoryBytes: 8 << 20),
            configuration: ReplicationConfiguration(),
            locks: nil
        )
        plane = DataPlane(
            worker: 0,
            shards: shards,
            configuration: DataPlaneConfiguration(),
            topology: Topology(
                version: 1,
                own: own,
                ringHash: 1,
                peers: [],
                primaries: Array(repeating: own, count: Slice.count),
                epochs: Array(repeating: 1, count: Slice.count),
                ownerCount: 1,
                desired: Array(repeating: own, count: Slice.count)
            )
        )
        shards.serveAlone(&turn)
        turn.removeAll()
    }

    /// Conversations to be mutated.
    package static var corpus: [[UInt8]] {
        let text = [
            "set a 5 0 3\r\none\r\nget a\r\ngets a b\r\ndelete a\r\n", "add n 0 100 2 noreply\r\n10\r\nincr n 5\r\n",
            "cas a 1 0 3 77\r\nabc\r\nappend a 0 0 1\r\nx\r\nprepend a 0 0 1\r\ny\r\n", "gat 100 a b\r\ntouch a 0\r\n",
            "set big 0 0 70000\r\n", "flush_all 10\r\nversion\r\nverbosity 1\r\nstats\r\nstats items\r\n",
            "lru_crawler metadump all\r\n", "stats cachedump 1 0\r\nconfig get cluster\r\n", "quit\r\n",
            "mg a v f t s c k h l Oxyz q\r\nmn\r\n", "ms a 3 F5 T100 MS k c\r\none\r\nmg a v N30 R10 T5\r\n",
            "ms a2V5 3 b I C5 E9 MA N10\r\none\r\nmg a2V5 b k\r\n", "md a I T30 q\r\nmd a x C1\r\nme a\r\n",
            "ma n N0 J10 D3 MD v t c\r\nma n\r\n",
            "set x 0 0 9\r\nuser pass\r\nset a 0 0 3\r\none\r\nget a\r\nflush_all\r\nlru_crawler metadump all\r\n",
            "set user _ _ 4\r\npass\r\nstats\r\nincr n 5\r\nquit\r\n",
            "version\r\nset x 0 0 10\r\nuser wrong\r\nget a\r\n",
            "set x 0 0 11\r\nreader pass\r\nset a 0 0 3\r\none\r\nget a\r\ndelete a\r\nms a 1 T0\r\nx\r\nmg a v T5\r\n",
        ].map { Array($0.utf8) }
        return text + binaryCorpus
    }

    private static var binaryCorpus: [[UInt8]] {
        BinaryOpcode.allCases.map { opcode in
            // Extras, key and value as most packets of that kind have them.
            let (extras, key, value): (Int, String, String) =
                switch opcode {
                case .set, .add, .replace, .setQuietly, .addQuietly, .replaceQuietly: (8, "key", "value")
                case .append, .prepend, .appendQuietly, .prependQuietly: (0, "key", "value")
                case .increment, .decrement, .incrementQuietly, .decrementQuietly: (20, "number", "")
                case .touch, .getAndTouch, .getAndTouchQuietly, .getAndTouchWithKey, .getAndTouchWithKeyQuietly:
                    (4, "key", "")
                case .getConfiguration: (0, "cluster", "")
                case .authenticate, .authenticateFurther: (0, "PLAIN", "\0user\0pass")
                case .quit, .quitQuietly, .flush, .flushQuietly, .noop, .version, .stat, .listMechanisms: (0, "", "")
                case .get, .getQuietly, .getWithKey, .getWithKeyQuietly, .delete, .deleteQuietly: (0, "key", "")
                }
            var buffer = ByteBuffer()
            for opcode in [BinaryOpcode.get, opcode, .noop] {
                let isIt = opcode != .get && opcode != .noop
                BinaryHeader(
                    magic: BinaryHeader.requestMagic,
                    opcode: opcode.rawValue,
                    keyLength: isIt ? UInt16(key.utf8.count) : opcode == .get ? 1 : 0,
                    extrasLength: isIt ? UInt8(extras) : 0,
                    bodyLength: UInt32(isIt ? extras + key.utf8.count + value.utf8.count : opcode == .get ? 1 : 0),
                    opaque: 7
                ).append(to: &buffer)
                if isIt {
                    buffer.append([UInt8](repeating: 0, count: extras) + Array(key.utf8) + Array(value.utf8))
                } else if opcode == .get {
                    buffer.append(UInt8(ascii: "k"))
                }
            }
            return buffer.array()
        }
    }

    private func answerJobs() {
        for job in plane.takeJobs() {
            switch job {
            case .logIn(let attempt):
                let user = attempt.password == Array("pass".utf8) ? users[0][attempt.name] : nil
                plane.finishLogin(attempt.id, user.map { Credential(user: $0, password: nil) })
            case .refreshCertificates(let id): plane.finishRefresh(id, isDone: false)
            }
        }
    }

    /// Sends these bytes in random pieces, and then disconnects. `place` puts the unconsumed input where an
    /// out-of-bounds read is detected.
    package func take(_ bytes: [UInt8], _ place: ([UInt8], (UnsafeRawBufferPointer) -> Int) -> Int) {
        counts.conversations += 1
        counts.bytes += UInt64(bytes.count)
        turn.context.now.instant = turn.context.now.instant.advanced(byMilliseconds: 10)
        turn.context.now.unixMilliseconds += 10
        let session = ClientSession(token: 0, itemBytesMax: Self.itemBytesMax)
        // A third of the inputs go to a node without a users file.
        if let users = (users + [nil]).randomElement(using: &random) ?? nil {
            plane.adopt(users)
            plane.open(session)
        }
        var rest = bytes[...]
        var input: [UInt8] = []
        while !rest.isEmpty, !session.isClosing {
            let piece = Int.random(in: 0..<4, using: &random) == 0 ? Int.random(in: 1...40, using: &random) : rest.count
            input += rest.prefix(piece)
            rest = rest.dropFirst(piece)
            var turns = 0
            while true {
                let consumed = place(input) { plane.receive($0, session: session, &turn) }
                guard consumed >= 0, consumed <= input.count else {
                    failure = "a session took \(consumed) of \(input.count) bytes"
                    return
                }
                input.removeFirst(consumed)
                counts.answeredBytes += UInt64(session.output.unsentBytes)
                session.output.removeAll()
                turn.removeAll()
                answerJobs()
                guard session.wantsResume else { break }
                turns += 1
                if turns > Self.turnsMax {
                    failure = "a session goes on for ever with \(input.count) bytes"
                    return
                }
            }
        }
        if session.isClosing { counts.closed += 1 }
        plane.close(session)
        plane.advance(&turn)
        _ = plane.takeTouched()
        if plane.hasJobs { failure = "an errand is left of a client that is gone" }
        if plane.requestCount > 0 { failure = "\(plane.requestCount) requests are left, though nothing waits" }
    }
}
