import CacheStore
import ClusterCore
import PeerProtocol

/// Serves holders' requests for leases and grants at one of a node's workers.
///
/// Frames are appended in the order of the decisions, so a grant never follows its own revocation.
struct GrantServer {
    private let worker: UInt16
    private let shards: LocalShards
    private let buffers: BufferLimits

    init(worker: UInt16, shards: LocalShards, buffers: BufferLimits) {
        (self.worker, self.shards, self.buffers) = (worker, shards, buffers)
    }

    func serve(
        _ request: LeaseRequest,
        _ access: GatewayAccess,
        for caller: RemoteCaller,
        _ counters: inout RoutingCounters,
        _ turn: inout Turn
    ) {
        if caller.gateway != nil {
            counters.gatewayHits &+= UInt64(request.hits)
            counters.gatewayMisses &+= UInt64(request.misses)
            counters.gatewayLocalReads &+= UInt64(request.hits) + UInt64(request.misses)
        }
        let link = HolderLink(worker: worker, number: caller.link)
        guard let frame = shards.holders.serve(request, on: link, tenants: access.tenants, &turn) else { return }
        turn.send(to: .link(caller.link)) { frame.append(to: &$0) }
    }

    func serve(_ request: GrantRequest, _ access: GatewayAccess, for caller: RemoteCaller, _ turn: inout Turn) {
        var (frame, read) = (
            GrantFrame(link: caller.link, key: request.key), RequestFrame(id: 0, epoch: 0, verb: .get, key: request.key)
        )
        let link = HolderLink(worker: worker, number: caller.link)
        guard access.admit(&read), let holder = shards.holders.grantee(on: link, now: turn.now.instant) else {
            return turn.send(to: .link(caller.link)) { frame.append(to: &$0) }
        }
        var request = request
        if turn.unsentBytes >= buffers.responseBacklogBytes {
            request.valueBytesMax = min(request.valueBytesMax, UInt32(buffers.tinyBytes))
        }
        let hash = KeyHash.hash(request.key)
        let valueBytes: Int? = shards.withShard(of: Slice.index(of: hash)) { shard in
            let value = shard.grant(request, hash: hash, to: holder, owner: GrantShares.Owner(caller), &frame, &turn)
            turn.send(to: .link(caller.link)) { buffer in
                let start = buffer.count
                frame.append(to: &buffer)
                if frame.content == .value { value?.append(to: &buffer) }
                Frame.end(start, in: &buffer)
            }
            return value?.count
        }
        guard frame.content != .refusal else { return }
        let outcome: RequestSamples.Outcome = valueBytes == nil ? .miss : .hit
        caller.sampler?.pointee.add(UInt64(request.reads), of: request.key, outcome, valueBytes: valueBytes ?? 0)
    }

    func sendRevocations(to link: UInt32, _ turn: inout Turn) {
        guard let frame = shards.holders.takeRevocations(of: HolderLink(worker: worker, number: link)) else { return }
        turn.send(to: .link(link)) { frame.append(to: &$0) }
    }
}

extension GrantShares.Owner {
    fileprivate init(_ caller: RemoteCaller) {
        guard let id = caller.gateway?.gateway else {
            self.init(number: caller.peer.value)
            return
        }
        self.init(number: UInt32(truncatingIfNeeded: KeyHash.mix(id.high ^ KeyHash.mix(id.low))) | GatewayLink.peerBit)
    }
}
