package import ClusterCore
package import Membership

// Encryption of gossip.
//
// The problem: anyone who can send a datagram to a node could report all other members as down. The usual scheme (one
// shared key, a random nonce per packet) has three flaws. Nonces repeat after about 2^32 packets. A captured packet can
// be replayed, hours later or to a node that has just restarted. And the extra bytes exceed the traffic budget of an
// idle node.
//
// The approach: each process draws 64 random *start bits* at startup. A packet is encrypted under a key derived from
// the cluster key and both processes' start bits, with a counter as the nonce. So only one process accepts it, and only
// once, because of a replay window per sender. A node that does not know the start bits at an address requests them
// with a *hello*, whose key uses only its own start bits. A hello may be a replay, so it establishes no session. The
// reply is encrypted for the requester, which proves that it is fresh. The first packet that decrypts under the pair's
// key proves the same for the other direction.
//
// A session identifies both ends, so that part of a datagram (48 bytes) is omitted. With all its headers, an encrypted
// ping is shorter than a plain one.
//
// On the wire, little-endian:
//
//     offset 0  "HS"   2  version   3  flags   4  cluster tag   8  key id   12  sender's start bits
//     offset 20 start of the receiver's start bits, 0 in a hello   24  counter   32  encrypted body   then the tag, 16 bytes
//
// The header and the cluster's name are authenticated with the body.

/// Encrypts and decrypts a node's gossip. It always uses ChaCha20-Poly1305, because there is no handshake in which two
/// nodes could negotiate AES.
package struct GossipEncryptor: Sendable {
    /// How many bytes encryption adds to a datagram, at most.
    package static let overheadBytes = headerBytes + tagBytes
    static let headerBytes = 32
    static let tagBytes = Sodium.tagBytes
    private static let version: UInt8 = 2

    /// The most sessions with other processes. Beyond it the oldest is dropped, and set up again when needed.
    package static let sessionsMax = 8192
    /// The most addresses with an unanswered hello.
    package static let pendingMax = 1024
    /// The most datagrams queued for one such address. Beyond it the oldest is dropped.
    static let waitingMax = 4
    /// How long to wait for the reply to a hello.
    static let pendingMilliseconds: UInt64 = 5000
    /// The minimum interval between hellos to one address.
    static let helloMilliseconds: UInt64 = 100
    /// The rate limit on attempts to decrypt packets from unknown processes.
    static let strangersPerSecond: UInt64 = 4000
    /// The rate limit on hellos to senders whose packets this node could not decrypt.
    static let challengesPerSecond: UInt64 = 50

    private struct Flags: OptionSet {
        let rawValue: UInt8
        static let hello = Flags(rawValue: 1)
        static let reply = Flags(rawValue: 2)
        /// The datagram's header is omitted, because the session implies it.
        static let short = Flags(rawValue: 4)
        /// With `short`: the datagram has no target.
        static let untargeted = Flags(rawValue: 8)
        static let known: Flags = [.hello, .reply, .short, .untargeted]
    }

    /// A session with another process, which has proved that it ran during this process's lifetime.
    private struct Session: Sendable {
        /// The upper half of the session's nonce counters. It is unique per session, so that no nonce repeats.
        var ordinal: UInt64
        let peer: GossipDatagram.Origin
        /// Whether the peer also has a session with this process, so that datagram headers can be omitted.
        var knowsUs: Bool
        /// It encrypts with this node's active key, or is about to.
        var hasActiveKey = true
        /// The cluster key of the peer's hello.
        var introducedWith: ClusterKeyID
        var sent: UInt64 = 0
        var lastHello: UInt64 = 0
        var window: ReplayWindow
        var outgoing: DerivedKey?
        var incoming: [DerivedKey] = []
    }

    private struct DerivedKey: Sendable {
        var id: ClusterKeyID
        var key: [UInt8]
    }

    /// An address whose start bits are not known.
    private struct Pending: Sendable {
        var since: Instant
        var helloAt: Instant
        var hellos: [UInt64]
        var waiting: [[UInt8]] = []
    }

    private let clusterName: [UInt8]
    private let clusterTag: UInt32
    private let own: GossipDatagram.Origin
    private let startBits: UInt64
    package private(set) var ring: KeyRing
    private var helloKeys: [DerivedKey] = []
    private var sessions: [UInt64: Session] = [:]
    /// Start bits in the order of their sessions.
    private var order: [UInt64] = []
    private var addresses: [Endpoint: UInt64] = [:]
    private var pending: [Endpoint: Pending] = [:]
    private var ordinal: UInt64 = 0
    private var hellosSent: UInt64 = 0
    private var strangers: RateLimit
    private var challenges: RateLimit
    /// Counts since the start.
    package private(set) var statistics = EncryptionStatistics()

    /// - Parameters:
    ///   - own: the node, as its datagrams name it.
    ///   - startBits: 64 random bits, drawn for this start and never used again.
    package init(ring: KeyRing, clusterName: String, own: GossipDatagram.Origin, startBits: UInt64, now: Instant) {
        self.ring = ring
        self.clusterName = Array(clusterName.utf8)
        self.clusterTag = UInt32(truncatingIfNeeded: GossipDatagram.tag(ofCluster: clusterName))
        self.own = own
        self.startBits = startBits
        strangers = RateLimit(perSecond: Self.strangersPerSecond, burst: Self.strangersPerSecond, now: now)
        challenges = RateLimit(perSecond: Self.challengesPerSecond, burst: Self.challengesPerSecond, now: now)
    }

    /// Whether bytes look like an encrypted packet. The check needs no key.
    package static func isEncrypted(_ bytes: UnsafeRawBufferPointer) -> Bool { Header(bytes) != nil }

    /// Sessions and addresses without one, for metrics.
    package var sessionCount: Int { sessions.count }
    package var pendingCount: Int { pending.count }

    /// Encrypts with the keys of another ring from now on.
    package mutating func adopt(_ ring: KeyRing) {
        let isRotated = ring.active != self.ring.active
        self.ring = ring
        helloKeys.removeAll { ring[$0.id] == nil }
        for startBits in order {
            sessions[startBits]?.incoming.removeAll { ring[$0.id] == nil }
            // A key is activated once all live members have it. A returning one sends a hello under an older key.
            if isRotated { sessions[startBits]?.hasActiveKey = true }
        }
    }

    // MARK: - Encryption

    /// Encrypts a datagram and appends it to `packets`. If the address has no session, it sends a hello instead, and
    /// queues the datagram until the reply arrives.
    package mutating func encrypt(
        _ datagram: [UInt8],
        to endpoint: Endpoint,
        now: Instant,
        packets: inout [GossipPacket]
    ) {
        if let startBits = addresses[endpoint], sessions[startBits] != nil {
            packets.append(GossipPacket(bytes: packet(datagram, to: startBits), endpoint: endpoint))
            return
        }
        guard let index = waitFor(endpoint, now) else {
            statistics.unsent &+= 1
            return
        }
        pending.values[index].waiting.append(datagram)
        if pending.values[index].waiting.count > Self.waitingMax {
            pending.values[index].waiting.removeFirst()
            statistics.unsent &+= 1
        }
        askIfDue(endpoint, now, packets: &packets)
    }

    private mutating func packet(_ datagram: [UInt8], to startBits: UInt64) -> [UInt8] {
        guard let session = sessions[startBits] else { preconditionFailure("no session with that start") }
        var flags: Flags = []
        var body = datagram
        if session.knowsUs, let header = GossipDatagram.Header(of: datagram), header.origin == own,
            header.target == nil || header.target == session.peer.node
        {
            flags = header.target == nil ? [.short, .untargeted] : .short
            body = GossipDatagram.withoutHeader(datagram)
        }
        return encrypted(body, flags, to: startBits)
    }

    /// Encrypts a body under the pair's key.
    private mutating func encrypted(_ body: [UInt8], _ flags: Flags, to startBits: UInt64) -> [UInt8] {
        guard var session = sessions[startBits] else { preconditionFailure("no session with that start") }
        let keyID =
            session.hasActiveKey || ring[session.introducedWith] == nil ? ring.active : session.introducedWith
        let key: DerivedKey
        if let known = session.outgoing, known.id == keyID {
            key = known
        } else {
            key = DerivedKey(id: keyID, key: derive(keyID, self.startBits, startBits))
            session.outgoing = key
        }
        if session.sent == UInt64(UInt32.max) {
            ordinal += 1
            session.ordinal = ordinal
            session.sent = 0
        }
        session.sent += 1
        sessions[startBits] = session
        return encrypt(body, flags, key, receiver: startBits, counter: session.ordinal << 32 | session.sent)
    }

    private mutating func encrypt(
        _ body: [UInt8],
        _ flags: Flags,
        _ key: DerivedKey,
        receiver: UInt64,
        counter: UInt64
    ) -> [UInt8] {
        var buffer = ByteBuffer(capacity: Self.headerBytes)
        buffer.append(UInt8(ascii: "H"))
        buffer.append(UInt8(ascii: "S"))
        buffer.append(Self.version)
        buffer.append(flags.rawValue)
        buffer.appendInteger(clusterTag)
        buffer.appendInteger(key.id.value)
        buffer.appendInteger(startBits)
        buffer.appendInteger(UInt32(truncatingIfNeeded: receiver))
        buffer.appendInteger(counter)
        let context = buffer.array() + clusterName
        let room = buffer.reserve(body.count + Self.tagBytes).baseAddress.unsafelyUnwrapped
        body.withUnsafeBytes { body in
            context.withUnsafeBytes { ChaChaPoly.encrypt(body, with: key.key, counter, authenticating: $0, to: room) }
        }
        buffer.commit(body.count + Self.tagBytes)
        statistics.encrypted &+= 1
        return buffer.array()
    }

    private func derive(_ id: ClusterKeyID, _ sender: UInt64, _ receiver: UInt64) -> [UInt8] {
        guard let key = ring[id] else { preconditionFailure("no key \(id) in the ring") }
        var salt = ByteBuffer(capacity: 16)
        salt.appendInteger(sender)
        salt.appendInteger(receiver)
        return Sodium.derive(from: key.material, purpose: "henge gossip 2", salt.array() + clusterName)
    }

    /// A packet's plaintext; nil if authentication fails.
    private func plaintext(_ packet: UnsafeRawBufferPointer, with key: [UInt8], _ counter: UInt64) -> [UInt8]? {
        let encrypted = UnsafeRawBufferPointer(rebasing: packet[Self.headerBytes...])
        let context = Array(packet[..<Self.headerBytes]) + clusterName
        var isAuthentic = false
        let body = [UInt8](unsafeUninitializedCapacity: encrypted.count) { body, count in
            isAuthentic = context.withUnsafeBytes {
                ChaChaPoly.decrypt(
                    encrypted,
                    with: key,
                    counter,
                    authenticating: $0,
                    to: UnsafeMutableRawPointer(body.baseAddress.unsafelyUnwrapped)
                )
            }
            count = isAuthentic ? encrypted.count - Self.tagBytes : 0
        }
        return isAuthentic ? body : nil
    }

    // MARK: - Session setup

    /// Finds or adds the pending entry of an address; nil if the table is full.
    private mutating func waitFor(_ endpoint: Endpoint, _ now: Instant) -> Dictionary<Endpoint, Pending>.Index? {
        if let index = pending.index(forKey: endpoint) {
            if now.milliseconds(since: pending.values[index].since) > Self.pendingMilliseconds {
                pending.values[index].waiting = []
                pending.values[index].since = now
            }
            return index
        }
        if pending.count >= Self.pendingMax {
            pending = pending.filter { now.milliseconds(since: $0.value.since) <= Self.pendingMilliseconds }
            guard pending.count < Self.pendingMax else { return nil }
        }
        pending[endpoint] = Pending(since: now, helloAt: Instant(nanoseconds: 0), hellos: [])
        return pending.index(forKey: endpoint)
    }

    private mutating func askIfDue(_ endpoint: Endpoint, _ now: Instant, packets: inout [GossipPacket]) {
        guard var asked = pending[endpoint],
            asked.hellos.isEmpty || now.milliseconds(since: asked.helloAt) >= Self.helloMilliseconds
        else { return }
        // A node that lacks the newest key answers to an older one: all are tried in turn.
        let ids = ring.ids
        let id = ids[asked.hellos.count % ids.count]
        hellosSent += 1
        asked.helloAt = now
        asked.hellos.append(hellosSent)
        if asked.hellos.count > KeyRing.keysMax * 4 { asked.hellos.removeFirst(ids.count) }
        pending[endpoint] = asked
        let key: DerivedKey
        if let known = helloKeys.first(where: { $0.id == id }) {
            key = known
        } else {
            key = DerivedKey(id: id, key: derive(id, startBits, 0))
            helloKeys.append(key)
        }
        let packet = encrypt([], .hello, key, receiver: 0, counter: hellosSent)
        statistics.hellos &+= 1
        packets.append(GossipPacket(bytes: packet, endpoint: endpoint))
    }

    /// Sends a rate-limited hello to an address with which this process has no working session.
    private mutating func challenge(_ endpoint: Endpoint, _ now: Instant, packets: inout [GossipPacket]) {
        guard challenges.take(now), waitFor(endpoint, now) != nil else { return }
        askIfDue(endpoint, now, packets: &packets)
    }

    // MARK: - Decryption

    /// Decrypts a packet. Returns the datagram in it, or why there is none; answers are put into `packets`.
    package mutating func decrypt(
        _ bytes: UnsafeRawBufferPointer,
        from endpoint: Endpoint,
        now: Instant,
        packets: inout [GossipPacket]
    ) -> DecryptedPacket {
        let decrypted = read(bytes, from: endpoint, now, packets: &packets)
        switch decrypted {
        case .datagram: statistics.decrypted &+= 1
        case .nothing: break
        case .refused(let cause): statistics.refused[cause, default: 0] &+= 1
        }
        return decrypted
    }

    private mutating func read(
        _ bytes: UnsafeRawBufferPointer,
        from endpoint: Endpoint,
        _ now: Instant,
        packets: inout [GossipPacket]
    ) -> DecryptedPacket {
        guard let header = Header(bytes) else {
            return .refused(GossipDatagram.Header(of: bytes) == nil ? .malformed : .plain)
        }
        guard header.clusterTag == clusterTag else { return .refused(.foreignCluster) }
        let keyID = ClusterKeyID(header.keyID)
        guard ring[keyID] != nil else {
            // The sender may not know that this node lacks the key. A hello under a common key informs it.
            if addresses[endpoint] != nil { challenge(endpoint, now, packets: &packets) }
            return .refused(.unknownKey)
        }
        if header.flags.contains(.hello) {
            return answerHello(header, keyID, bytes, from: endpoint, now, packets: &packets)
        }
        guard header.receiver == UInt32(truncatingIfNeeded: startBits) else {
            challenge(endpoint, now, packets: &packets)
            return .refused(.outdated)
        }
        if let session = sessions[header.sender] {
            guard session.window.isFresh(header.counter) else { return .refused(.replayed) }
        } else {
            guard strangers.take(now) else { return .refused(.overLimit) }
        }
        let known = sessions[header.sender]?.incoming.first { $0.id == keyID }
        let key = known ?? DerivedKey(id: keyID, key: derive(keyID, header.sender, startBits))
        guard let body = plaintext(bytes, with: key.key, header.counter) else { return .refused(.forged) }
        if header.flags.contains(.reply) {
            return takeReply(header, keyID, body, from: endpoint, packets: &packets)
        }
        guard let datagram = datagram(body, header) else {
            if sessions[header.sender] == nil { challenge(endpoint, now, packets: &packets) }
            return .refused(sessions[header.sender] == nil ? .outdated : .malformed)
        }
        if sessions[header.sender] == nil {
            guard let origin = GossipDatagram.Header(of: datagram)?.origin else { return .refused(.malformed) }
            begin(with: header, origin, introducedWith: keyID, knowsUs: true)
        }
        sessions[header.sender]?.knowsUs = true
        sessions[header.sender]?.window.note(header.counter)
        if known == nil { sessions[header.sender]?.incoming.append(key) }
        if keyID == ring.active { sessions[header.sender]?.hasActiveKey = true }
        map(endpoint, to: header.sender)
        return .datagram(datagram)
    }

    /// Restores an omitted header. Nil if there is no session to supply it, or if the body is not a datagram.
    private func datagram(_ body: [UInt8], _ header: Header) -> [UInt8]? {
        guard header.flags.contains(.short) else { return body }
        guard let session = sessions[header.sender] else { return nil }
        let target = header.flags.contains(.untargeted) ? nil : own.node
        return GossipDatagram.withHeader(GossipDatagram.Header(origin: session.peer, target: target), body)
    }

    /// Replies to a hello with this node's start bits, encrypted for the requester.
    private mutating func answerHello(
        _ header: Header,
        _ keyID: ClusterKeyID,
        _ bytes: UnsafeRawBufferPointer,
        from endpoint: Endpoint,
        _ now: Instant,
        packets: inout [GossipPacket]
    ) -> DecryptedPacket {
        // If a seed is this node itself, its own hello arrives here. It gets a normal reply, so that the membership
        // protocol recognizes the address as its own.
        if let session = sessions[header.sender], header.counter <= session.lastHello { return .refused(.replayed) }
        guard strangers.take(now) else { return .refused(.overLimit) }
        let key = derive(keyID, header.sender, 0)
        guard plaintext(bytes, with: key, header.counter) != nil else { return .refused(.forged) }
        var body = ByteBuffer(capacity: 32)
        body.appendInteger(header.counter)
        body.append(own.encoded)
        if sessions[header.sender] != nil {
            sessions[header.sender]?.lastHello = header.counter
            sessions[header.sender]?.introducedWith = keyID
            if keyID != ring.active { sessions[header.sender]?.hasActiveKey = false }
            let packet = encrypted(body.array(), .reply, to: header.sender)
            packets.append(GossipPacket(bytes: packet, endpoint: endpoint))
        } else {
            ordinal += 1
            let reply = DerivedKey(id: keyID, key: derive(keyID, startBits, header.sender))
            let packet = encrypt(body.array(), .reply, reply, receiver: header.sender, counter: ordinal << 32)
            packets.append(GossipPacket(bytes: packet, endpoint: endpoint))
        }
        // The hello is from a different process at a known address. It may be a replay, so verify it with a hello.
        if let mapped = addresses[endpoint], mapped != header.sender { challenge(endpoint, now, packets: &packets) }
        return .nothing
    }

    private mutating func takeReply(
        _ header: Header,
        _ keyID: ClusterKeyID,
        _ body: [UInt8],
        from endpoint: Endpoint,
        packets: inout [GossipPacket]
    ) -> DecryptedPacket {
        guard let (echo, origin) = Self.reply(body) else { return .refused(.malformed) }
        var asked = endpoint
        if pending[endpoint]?.hellos.contains(echo) != true {
            // The reply comes from another address than the hello went to. Hello numbers are unique.
            guard let found = pending.first(where: { $0.value.hellos.contains(echo) }) else {
                return .refused(.replayed)
            }
            asked = found.key
        }
        if sessions[header.sender] == nil {
            begin(with: header, origin, introducedWith: keyID, knowsUs: false)
            if keyID != ring.active { sessions[header.sender]?.hasActiveKey = false }
        }
        sessions[header.sender]?.window.note(header.counter)
        map(asked, to: header.sender)
        map(endpoint, to: header.sender)
        let waiting = pending.removeValue(forKey: asked)?.waiting ?? []
        for datagram in waiting {
            packets.append(GossipPacket(bytes: packet(datagram, to: header.sender), endpoint: asked))
        }
        return .nothing
    }

    private static func reply(_ body: [UInt8]) -> (echo: UInt64, origin: GossipDatagram.Origin)? {
        body.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            guard let echo = try? reader.integer(UInt64.self), let origin = try? GossipDatagram.Origin(reader: &reader)
            else { return nil }
            return (echo, origin)
        }
    }

    /// Starts a session with the first packet that is provably fresh. The sender's earlier packets count as replays.
    private mutating func begin(
        with header: Header,
        _ peer: GossipDatagram.Origin,
        introducedWith keyID: ClusterKeyID,
        knowsUs: Bool
    ) {
        if order.count >= Self.sessionsMax { sessions[order.removeFirst()] = nil }
        ordinal += 1
        sessions[header.sender] = Session(
            ordinal: ordinal,
            peer: peer,
            knowsUs: knowsUs,
            introducedWith: keyID,
            window: ReplayWindow(after: header.counter)
        )
        order.append(header.sender)
    }

    /// Records which process is at an address. Late packets of an earlier process do not change that.
    private mutating func map(_ endpoint: Endpoint, to startBits: UInt64) {
        guard let session = sessions[startBits] else { return }
        if let known = addresses[endpoint], known != startBits, let other = sessions[known],
            other.ordinal > session.ordinal
        {
            return
        }
        if addresses[endpoint] == nil, addresses.count >= Self.sessionsMax {
            addresses = addresses.filter { sessions[$0.value] != nil }
            guard addresses.count < Self.sessionsMax else { return }
        }
        addresses[endpoint] = startBits
    }

    /// The unencrypted header of a packet.
    private struct Header {
        var flags: Flags
        var clusterTag: UInt32
        var keyID: UInt32
        var sender: UInt64
        var receiver: UInt32
        var counter: UInt64

        init?(_ bytes: UnsafeRawBufferPointer) {
            guard bytes.count >= GossipEncryptor.headerBytes + GossipEncryptor.tagBytes,
                bytes[0] == UInt8(ascii: "H"), bytes[1] == UInt8(ascii: "S"), bytes[2] == GossipEncryptor.version
            else { return nil }
            flags = Flags(rawValue: bytes[3])
            guard flags.subtracting(.known).isEmpty else { return nil }
            func load<Integer: FixedWidthInteger>(_ offset: Int, _: Integer.Type) -> Integer {
                Integer(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: Integer.self))
            }
            clusterTag = load(4, UInt32.self)
            keyID = load(8, UInt32.self)
            sender = load(12, UInt64.self)
            receiver = load(20, UInt32.self)
            counter = load(24, UInt64.self)
        }
    }
}

/// A packet and its destination.
package struct GossipPacket: Hashable, Sendable {
    package var bytes: [UInt8]
    package var endpoint: Endpoint
}

/// What was in a packet.
package enum DecryptedPacket: Hashable, Sendable {
    case datagram([UInt8])
    /// It was part of the session setup, and carries no datagram.
    case nothing
    /// It was rejected.
    case refused(EncryptionRefusal)
}

/// Why a packet or a connection was refused.
package enum EncryptionRefusal: String, Hashable, Sendable, CaseIterable {
    /// Not in a form that this version knows.
    case malformed
    /// Not encrypted, where this node has a cluster key.
    case plain
    /// Encrypted, where this node has no cluster key.
    case sealed
    /// From a cluster with another name.
    case foreignCluster = "foreign-cluster"
    /// Encrypted with a key that this node does not have.
    case unknownKey = "unknown-key"
    /// Authentication failed: the sender lacks the key, or the data was modified in transit.
    case forged
    /// A duplicate, or too old for the replay window.
    case replayed
    /// Addressed to other start bits than this process's, such as those of an earlier process.
    case outdated
    /// Over the rate limit for packets from unknown senders.
    case overLimit = "over-limit"
}

/// Counts since the start.
package struct EncryptionStatistics: Hashable, Sendable {
    package var encrypted: UInt64 = 0
    package var decrypted: UInt64 = 0
    package var hellos: UInt64 = 0
    /// Datagrams dropped for lack of queue space while their receiver's start bits were being requested.
    package var unsent: UInt64 = 0
    package var refused: [EncryptionRefusal: UInt64] = [:]

    package init() {}
}
