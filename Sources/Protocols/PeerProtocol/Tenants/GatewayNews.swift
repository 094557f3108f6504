package import ClusterCore

/// What a gateway and the node that it follows exchange beside the topology.
package enum GatewayNews: Hashable, Sendable {
    /// Sent each second, and first on a connection.
    case summary(Summary)
    case flush(ClientFlush)
    /// Lines of `watch` for an operator.
    case requests(tenant: UInt32, lines: [UInt8])
    /// The reply to a summary: the tenants that operators are watching.
    case watched([UInt32])
    /// The part of the cluster's list for a gateway whose hello has an `accessLevel`; see `UserFeed`.
    case users(ApplicationList, level: UInt64)
    /// A worker of the gateway enforces the users of that level. It says so on each of its links.
    case applied(level: UInt64)
    /// Asks for the report of `henge key`, or with an empty key whether the tenant may be watched. The tenant `-` is none.
    /// It needs cluster version 7.
    case question(id: UInt32, tenant: String, key: [UInt8])
    /// With the status 200, the body is the report. Otherwise it is a message.
    case answer(id: UInt32, PeerAnswer)

    package struct Summary: Hashable, Sendable {
        package enum Phase: UInt8, Sendable {
            case running
            /// The process's first summary.
            case started
            /// The first summary after a silence for which a node reports a gateway as lost.
            case returned
            case stopping
            case restarting
        }

        package struct Tenant: Hashable, Sendable {
            package var name: String
            package var connections: UInt32
            /// Since the previous summary.
            package var counts: TenantCounts

            package init(name: String, connections: UInt32, counts: TenantCounts) {
                (self.name, self.connections, self.counts) = (name, connections, counts)
            }
        }

        package var name: String
        package var version: String
        package var phase: Phase
        /// All client connections, with or without a tenant.
        package var connections: UInt32 = 0
        package var tenants: [Tenant] = []
        /// Nil if the gateway reads locally, or does not say. It is the frame's only field.
        package var obstacle: LocalReadObstacle?

        package init(name: String, version: String, phase: Phase) {
            (self.name, self.version, self.phase) = (name, version, phase)
        }
    }

    package func append(to buffer: inout ByteBuffer) {
        let start = Frame.begin(.gatewayNews, in: &buffer)
        switch self {
        case .summary(let summary):
            buffer.append(summary.obstacle?.rawValue ?? 0)
            Frame.endFields(start, in: &buffer)
            buffer.append([1, summary.phase.rawValue])
            for text in [summary.name, summary.version] { buffer.appendShortText(text) }
            buffer.appendInteger(summary.connections)
            for tenant in summary.tenants {
                buffer.appendShortText(tenant.name)
                buffer.appendInteger(tenant.connections)
                tenant.counts.append(to: &buffer)
            }
        case .flush(let flush):
            buffer.append(flush.reach.rawValue)
            if !flush.prefix.isEmpty { buffer.append([UInt8(flush.prefix.count)] + flush.prefix) }
            Frame.endFields(start, in: &buffer)
            buffer.append(2)
            flush.append(to: &buffer)
        case .requests(let tenant, let lines):
            buffer.append(3)
            buffer.appendInteger(tenant)
            buffer.append(lines)
        case .watched(let tenants):
            buffer.append(4)
            for tenant in tenants { buffer.appendInteger(tenant) }
        case .users(let list, let level):
            buffer.append(5)
            list.append(to: &buffer)
            buffer.appendInteger(level)
        case .applied(let level):
            buffer.append(6)
            buffer.appendInteger(level)
        case .question(let id, let tenant, let key):
            buffer.append(20)
            buffer.appendInteger(id)
            buffer.appendShortText(tenant)
            buffer.append(key)
        case .answer(let id, let answer):
            buffer.append(21)
            buffer.appendInteger(id)
            buffer.appendInteger(answer.status)
            buffer.append(answer.body)
        }
        Frame.end(start, in: &buffer)
    }

    package init(_ body: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(body)
        var fields = try reader.fields()
        switch try reader.integer(UInt8.self) {
        case 1:
            guard let phase = Summary.Phase(rawValue: try reader.integer()) else { throw MalformedBytes() }
            var summary = Summary(name: try reader.shortText(), version: try reader.shortText(), phase: phase)
            summary.connections = try reader.integer()
            if fields.remaining > 0 { summary.obstacle = LocalReadObstacle(rawValue: try fields.integer()) }
            while reader.remaining > 0 {
                let (name, connections) = (try reader.shortText(), try reader.integer(UInt32.self))
                summary.tenants.append(.init(name: name, connections: connections, counts: try TenantCounts(&reader)))
            }
            self = .summary(summary)
        case 2:
            var flush = try ClientFlush(&reader)
            if fields.remaining > 0 { flush.reach = ClientFlush.Reach(rawValue: try fields.integer()) ?? .ownTenant }
            if fields.remaining > 0 {
                let count = Int(try fields.integer(UInt8.self))
                flush.prefix = Array(try fields.bytes(count))
            }
            self = .flush(flush)
        case 3: self = .requests(tenant: try reader.integer(), lines: Array(try reader.rest()))
        case 4:
            var tenants: [UInt32] = []
            while reader.remaining > 0 { tenants.append(try reader.integer()) }
            self = .watched(tenants)
        case 5: self = .users(try ApplicationList(&reader), level: try reader.integer())
        case 6: self = .applied(level: try reader.integer())
        case 20:
            self = .question(id: try reader.integer(), tenant: try reader.shortText(), key: Array(try reader.rest()))
        case 21:
            let (id, status) = (try reader.integer(UInt32.self), try reader.integer(UInt16.self))
            self = .answer(id: id, PeerAnswer(status: status, body: Array(try reader.rest())))
        default: throw MalformedBytes()
        }
        guard reader.remaining == 0 else { throw MalformedBytes() }
    }
}
