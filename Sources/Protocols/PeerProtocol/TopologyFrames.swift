package import ClusterCore

/// A gateway asks a node for the topology. The node responds when it has another version, or after a while without one.
package struct TopologyRequest: Hashable, Sendable {
    /// The version of the last update on this connection; 0 if there was none.
    package var knownVersion: UInt64
    /// Nil if the gateway has had no requests since the last one.
    package var report: GatewayReport?
    /// Whether the gateway can decode the applications' cache-aside prefixes, and sessions without cache-aside.
    package var takesTenantSettings = false

    package init(knownVersion: UInt64) { self.knownVersion = knownVersion }

    package func append(to buffer: inout ByteBuffer) {
        let start = Frame.begin(.topologyRequest, in: &buffer)
        buffer.appendInteger(knownVersion)
        report?.append(to: &buffer)
        if takesTenantSettings { buffer.append(1 as UInt8) }
        Frame.endFields(start, in: &buffer)
        Frame.end(start, in: &buffer)
    }

    package init(_ body: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(body)
        var fields = try reader.fields()
        knownVersion = try fields.integer()
        if fields.remaining >= GatewayReport.encodedBytes { report = try GatewayReport(&fields) }
        takesTenantSettings = fields.remaining > 0
        guard reader.remaining == 0 else { throw MalformedBytes() }
    }
}

/// What has changed since a `TopologyRequest`'s version. Nodes are named by the sender's peer numbers.
package struct TopologyUpdate: Hashable, Sendable {
    package struct Node: Hashable, Sendable {
        package var number: PeerNumber
        package var nodeGeneration: NodeGeneration
        package var name: String
        package var cluster: Endpoint
        package var zone: String
        package var readsReplicas: Bool

        package init(
            number: PeerNumber,
            nodeGeneration: NodeGeneration,
            name: String,
            cluster: Endpoint,
            zone: String,
            readsReplicas: Bool
        ) {
            (self.number, self.nodeGeneration, self.name) = (number, nodeGeneration, name)
            (self.cluster, self.zone, self.readsReplicas) = (cluster, zone, readsReplicas)
        }
    }

    package struct Route: Hashable, Sendable {
        package var slice: Int
        package var primary: PeerNumber
        package var epoch: UInt32

        package init(slice: Int, primary: PeerNumber, epoch: UInt32) {
            (self.slice, self.primary, self.epoch) = (slice, primary, epoch)
        }
    }

    private static let ownerCountMax = 8

    /// 0 if the sender has no lease, so that its topology may be outdated. The update is empty then.
    package var version: UInt64 = 0
    /// The sender's cluster time, in milliseconds since 1970.
    package var clusterMilliseconds: UInt64 = 0
    package var clusterVersion = ClusterVersion.oldest
    /// How many owners each slice should have.
    package var ownerCount = 1
    /// All of them; none if the version is the known one.
    package var nodes: [Node] = []
    /// The cluster's settings. They travel with `nodes`.
    package var cacheAside = CacheAsideSettings()
    /// The keys that cache-aside leaves out, and whose ids `watch` masks. They travel with `nodes`.
    package var sessions = SessionPrefixes.empty
    /// See `Topology.failoverMillisecondsMax`. It travels with `nodes`.
    package var failoverMillisecondsMax: UInt32?
    /// See `Topology.capacityBytes`. It travels after `failoverMillisecondsMax`.
    package var capacityBytes: UInt64 = 0
    /// See `Topology.clusterID`. It travels after `capacityBytes`.
    package var clusterID: UInt64?
    /// The slices that have changed, in order.
    package var routes: [Route] = []
    /// The desired owners of those slices, `ownerCount` for each; none if they have not changed.
    package var owners: [PeerNumber] = []

    package init() {}

    /// Whether the sender serves at a cluster version that this program cannot follow.
    package var isTooOld: Bool { version != 0 && clusterVersion < .oldest }

    package func append(to buffer: inout ByteBuffer) {
        let start = Frame.begin(.topology, in: &buffer)
        buffer.appendInteger(version)
        buffer.appendInteger(clusterMilliseconds)
        buffer.appendInteger(clusterVersion.number)
        buffer.append(UInt8(ownerCount))
        buffer.appendInteger(UInt16(nodes.count))
        let width = owners.isEmpty && !routes.isEmpty ? 0 : ownerCount
        let lists: UInt8 = sessions.isEmpty ? (cacheAside.isOn ? 1 : 0) : (cacheAside.isOn ? 2 : 3)
        buffer.append(lists)
        buffer.append(width > 0 ? 1 : 0)
        if let failoverMillisecondsMax {
            buffer.appendInteger(failoverMillisecondsMax)
            if capacityBytes > 0 || clusterID != nil { buffer.appendInteger(capacityBytes) }
            if let clusterID { buffer.appendInteger(clusterID) }
        }
        Frame.endFields(start, in: &buffer)
        for node in nodes {
            buffer.appendVarint(node.number.value)
            buffer.append(node.nodeGeneration)
            for text in [node.name, node.cluster.description, node.zone] { buffer.appendShortText(text) }
            buffer.append(node.readsReplicas ? 1 : 0)
        }
        if cacheAside.isOn { cacheAside.append(to: &buffer) }
        if !sessions.isEmpty { sessions.append(to: &buffer) }
        var next = 0
        for (index, route) in routes.enumerated() {
            buffer.appendVarint(UInt32(route.slice - next))
            next = route.slice + 1
            buffer.appendVarint(route.primary.value)
            buffer.appendVarint(route.epoch)
            for place in index * width..<(index + 1) * width { buffer.appendVarint(owners[place].value) }
        }
        Frame.end(start, in: &buffer)
    }

    package init(_ body: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(body)
        var fields = try reader.fields()
        version = try fields.integer()
        clusterMilliseconds = try fields.version()
        clusterVersion = ClusterVersion(try fields.integer())
        ownerCount = Int(try fields.integer(UInt8.self))
        guard (1...Self.ownerCountMax).contains(ownerCount) else { throw MalformedBytes() }
        for _ in 0..<(try fields.integer(UInt16.self)) {
            let (number, nodeGeneration, name) = (
                PeerNumber(try reader.varint()), try reader.nodeGeneration(), try reader.shortText()
            )
            guard let cluster = Endpoint(try reader.shortText()) else { throw MalformedBytes() }
            let (zone, reads) = (try reader.shortText(), try reader.integer(UInt8.self) != 0)
            nodes.append(
                Node(
                    number: number,
                    nodeGeneration: nodeGeneration,
                    name: name,
                    cluster: cluster,
                    zone: zone,
                    readsReplicas: reads
                )
            )
        }
        let lists = try fields.integer(UInt8.self)
        if lists == 1 || lists == 2 { cacheAside = try CacheAsideSettings(&reader) }
        if lists > 1 { sessions = try SessionPrefixes(&reader) }
        let width = try fields.integer(UInt8.self) == 0 ? 0 : ownerCount
        if fields.remaining >= 4 { failoverMillisecondsMax = try fields.integer() }
        if fields.remaining >= 8 { capacityBytes = try fields.integer() }
        if fields.remaining >= 8 { clusterID = try fields.integer(UInt64.self) }
        while reader.remaining > 0 {
            let slice = (routes.last.map { $0.slice + 1 } ?? 0) + Int(try reader.varint())
            guard slice < Slice.count else { throw MalformedBytes() }
            routes.append(Route(slice: slice, primary: PeerNumber(try reader.varint()), epoch: try reader.varint()))
            for _ in 0..<width { owners.append(PeerNumber(try reader.varint())) }
        }
    }
}

// Unsigned LEB128. Nearly all numbers of a topology take one byte.

extension ByteBuffer {
    fileprivate mutating func appendVarint(_ number: UInt32) {
        var rest = number
        while rest >= 0x80 {
            append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        append(UInt8(truncatingIfNeeded: rest))
    }
}

extension ByteReader {
    fileprivate mutating func varint() throws(MalformedBytes) -> UInt32 {
        var number: UInt32 = 0
        for shift in stride(from: 0 as UInt32, to: 32, by: 7) {
            let byte = try integer(UInt8.self)
            number |= UInt32(byte & 0x7f) << shift
            if byte < 0x80 { return number }
        }
        throw MalformedBytes()
    }
}
