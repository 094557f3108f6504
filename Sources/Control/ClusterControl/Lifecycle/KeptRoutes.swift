package import ClusterCore
import SliceTable

/// The primaries as a process knew them at a hot restart. Its successor forwards by them until its own log has caught up.
/// An outdated route costs a hop, because the primary checks every request.
package struct KeptRoutes: Hashable, Sendable {
    struct Route: Hashable, Sendable {
        /// An index into `nodeGenerations`; beyond them if the slice has no primary.
        var primary: UInt16
        var epoch: UInt32
    }

    let appliedIndex: UInt64
    private(set) var nodeGenerations: [NodeGeneration] = []
    /// One for each slice.
    private(set) var routes: [Route] = []
    /// The cluster's. The successor needs them for its first request, and only voters have the log on disk.
    let cacheAside: CacheAsideSettings
    let sessions: SessionPrefixes

    /// Precedes `sessions`, which are left out if they are the default. No `CacheAsideSettings` begin with it.
    private static let sessionsMark = UInt16.max

    /// - Parameter own: see `CacheAsideSettings.adding`.
    init(_ table: SliceTable, own: CacheAsideSettings) {
        let common = table.profile?.settings.cacheAside ?? CacheAsideSettings()
        cacheAside = common.adding(table.applications.cacheAside, own: own)
        sessions = (table.profile?.settings.sessions ?? .standard).adding(table.applications.sessions)
        appliedIndex = table.appliedIndex
        var slots: [NodeSlot] = []
        routes.reserveCapacity(table.sliceCount)
        for slice in 0..<table.sliceCount {
            let row = table[slice]
            var route = Route(primary: .max, epoch: row.epoch)
            if !row.inSync.isEmpty, let slot = row.primary {
                route.primary = UInt16(slots.firstIndex(of: slot) ?? slots.count)
                if Int(route.primary) == nodeGenerations.count {
                    slots.append(slot)
                    nodeGenerations.append(table.nodeGeneration(in: slot))
                }
            }
            routes.append(route)
        }
    }

    /// Whether other nodes are the primaries of all slices.
    package func canOnlyForward(at node: NodeID) -> Bool {
        !nodeGenerations.isEmpty && nodeGenerations.allSatisfy { $0.node != node }
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        appliedIndex = try reader.integer()
        for _ in 0..<(try reader.integer(UInt16.self)) { nodeGenerations.append(try reader.nodeGeneration()) }
        for _ in 0..<Slice.count { routes.append(Route(primary: try reader.integer(), epoch: try reader.integer())) }
        var afterMark = reader
        if (try? afterMark.integer(UInt16.self)) == Self.sessionsMark {
            sessions = try SessionPrefixes(&afterMark)
            reader = afterMark
        } else {
            sessions = .standard
        }
        cacheAside = reader.remaining > 0 ? try CacheAsideSettings(&reader) : CacheAsideSettings()
    }

    package func append(to buffer: inout ByteBuffer) {
        buffer.appendInteger(appliedIndex)
        buffer.appendInteger(UInt16(nodeGenerations.count))
        for nodeGeneration in nodeGenerations { buffer.append(nodeGeneration) }
        for route in routes {
            buffer.appendInteger(route.primary)
            buffer.appendInteger(route.epoch)
        }
        if sessions != .standard {
            buffer.appendInteger(Self.sessionsMark)
            sessions.append(to: &buffer)
        }
        if cacheAside.isOn { cacheAside.append(to: &buffer) }
    }
}
