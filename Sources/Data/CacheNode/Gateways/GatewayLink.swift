package import ClusterCore
package import PeerProtocol

// A gateway is a data plane without a store, on an application's host. It is no member: it has a link to every node, on
// which it may send requests, and ask for the topology and for local reads.
//
//   gateway                                     node
//   workers ──── requests ────────────────────▶ GatewayLink ─▶ GatewayAccess ─▶ router
//   TopologyFollower ── topology requests ────▶ GatewayLink ─▶ TopologyFeed

/// A node's end of one connection from a gateway.
package struct GatewayLink: Sendable {
    /// The `worker` of the hello with which a gateway asks for the topology.
    package static let topologyWorker = UInt8.max
    /// Set in the peer numbers that stand for gateways' links in a `LinkBacklog`.
    package static let peerBit: UInt32 = 1 << 31
    /// Enough for the fields and the key of any request.
    private static let headBytes = 1024

    package let number: UInt32
    /// Who opened the link. Its next link replaces this one, and the gateway resends the unread requests.
    package let caller: GatewayCaller
    package let isRelayed: Bool
    private let callSerial: UInt64
    let access: GatewayAccess
    /// See `Hello.accessLevel`.
    let accessLevel: UInt64?
    private let frameBytesMax: Int
    /// The rest of a frame that is too long.
    private var skippedBytes = 0
    /// A gateway sends its next report only after the response to the previous one.
    private var report: GatewayReport?
    private var news: [GatewayNews] = []

    package init(number: UInt32, _ hello: Hello, access: GatewayAccess, itemBytesMax: Int) {
        self.number = number
        caller = GatewayCaller(gateway: hello.node, keyID: access.keyID, worker: hello.worker)
        (isRelayed, callSerial) = (hello.isRelayed, hello.callSerial)
        (self.access, accessLevel) = (access, hello.accessLevel)
        // A flush lists each slice in six bytes.
        frameBytesMax = max(itemBytesMax, 6 * Slice.count) + Self.headBytes
    }

    package var peer: PeerNumber { Self.peer(ofLink: number) }

    static func peer(ofLink number: UInt32) -> PeerNumber { PeerNumber(number | peerBit) }

    /// Whether the same caller opened this link before another one. It was then delayed in a relay, and is refused.
    package func isOlder(than other: GatewayLink, rules: ClusterRules = .all) -> Bool {
        caller == other.caller && callSerial < other.callSerial && rules.refusesLateGatewayCalls
    }

    /// The report that `receive` has found, once.
    package mutating func takeReport() -> GatewayReport? { report.take() }

    /// The news that `receive` has found, once.
    package mutating func takeNews() -> [GatewayNews] { news.isEmpty ? [] : exchange(&news, with: []) }

    /// Whether the gateway's key has that tenant; 0 stands for the items without one.
    package func allows(tenant: UInt32) -> Bool { access.tenants?.contains(tenant) ?? true }

    package func mayRead(tenant: UInt32) -> Bool { access.mayRead(tenant: tenant) }

    /// See `ClientFlush.Reach`.
    package var flushesTenants: Bool { access.flushesTenants }

    /// How many more bytes of responses a link may get. A gateway that does not read is not read from.
    ///
    /// - Parameters:
    ///   - unsentBytes: of this link.
    ///   - totalBytes: of all the worker's links from gateways.
    package static func roomBytes(unsentBytes: Int, totalBytes: Int, _ limits: BufferLimits) -> Int {
        // Twice the backlog from which values are deferred, so that their sizes still get through.
        let isShort = totalBytes >= 4 * limits.responseBacklogBytes
        return (isShort ? limits.smallBytes : 2 * limits.responseBacklogBytes) - unsentBytes
    }

    /// Takes whole frames until their responses have filled `roomBytes`, and returns how many bytes it has consumed.
    ///
    /// - Throws: for a frame that a gateway may not send. The link must then be closed.
    package mutating func receive(
        _ bytes: UnsafeRawBufferPointer,
        roomBytes: Int,
        _ plane: inout DataPlane,
        _ feed: inout TopologyFeed,
        _ turn: inout Turn
    ) throws(MalformedBytes) -> Int {
        let limit = turn.bytes.count + roomBytes
        var (consumed, expected) = (0, 0)
        while consumed < bytes.count, turn.bytes.count < limit {
            let rest = UnsafeRawBufferPointer(rebasing: bytes[consumed...])
            if skippedBytes > 0 {
                consumed += min(skippedBytes, rest.count)
                skippedBytes -= min(skippedBytes, rest.count)
                continue
            }
            guard rest.count >= Frame.headerBytes else { break }
            let kind = Frame.Kind(rawValue: rest[Frame.headerBytes - 1])
            guard let kind,
                kind == .request || kind == .topologyRequest || kind == .leaseRequest || kind == .grantRequest
                    || kind == .gatewayNews
            else { throw MalformedBytes() }
            let frameBytes = 4 + Int(UInt32(littleEndian: rest.loadUnaligned(as: UInt32.self)))
            if frameBytes > frameBytesMax {
                guard kind == .request else { throw MalformedBytes() }
                guard rest.count >= Self.headBytes else { break }
                try refuseTooLarge(
                    UnsafeRawBufferPointer(rebasing: rest[Frame.headerBytes..<Self.headBytes]),
                    &plane,
                    &turn
                )
                skippedBytes = frameBytes
                continue
            }
            guard let (_, body, count) = try Frame.next(in: rest) else { break }
            if consumed >= expected { expected = consumed + plane.expect(rest) }
            consumed += count
            if kind == .request {
                try plane.receive(request: body, on: self, &turn)
            } else if kind == .gatewayNews {
                switch try GatewayNews(body) {
                case .applied(let level): feed.users.note(level, on: number, now: turn.now.instant)
                case let one where caller.worker == Self.topologyWorker: news.append(one)
                default: throw MalformedBytes()
                }
            } else if kind != .topologyRequest {
                try plane.receive(kind, body, on: self, &turn)
            } else {
                let request = try TopologyRequest(body)
                report = request.report ?? report
                feed.serve(request, link: number, plane.topology, &turn)
            }
        }
        return consumed
    }

    /// The gateway allows larger items than this node. As in memcached, a `set` that fails removes the old value.
    private func refuseTooLarge(
        _ head: UnsafeRawBufferPointer,
        _ plane: inout DataPlane,
        _ turn: inout Turn
    ) throws(MalformedBytes) {
        let frame = try RequestFrame(head)
        if frame.verb == .set {
            // No request has the id 0, so the gateway ignores this response.
            var removal = ByteBuffer()
            RequestFrame(oversized: frame.key, epoch: frame.epoch).append(to: &removal)
            let body = UnsafeRawBufferPointer(rebasing: removal.bytes[Frame.headerBytes...])
            try plane.receive(request: body, on: self, &turn)
            withExtendedLifetime(removal) {}
        }
        turn.send(to: .link(number)) { ResponseFrame(id: frame.id, reply: .tooLarge).append(to: &$0) }
    }
}
