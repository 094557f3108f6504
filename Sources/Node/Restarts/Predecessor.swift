import CacheNode
import ClusterCore
import Dispatch
import FoundationEssentials
import Glibc
package import Logging
package import NodeRuntime
package import Persistence
import Reactor
package import Settings
package import SystemdSupport

/// What the previous process has left for this one in a hot restart.
package struct Predecessor: Sendable {
    /// The bundle's name in systemd's descriptor store.
    static let storedName = "bundle"
    /// Clients give up on their requests after about this long, and their writes must not take effect later.
    private static let connectionMillisecondsMax: UInt64 = 5000
    /// A client that has been silent for this long probably does not wait for the restart.
    private static let idleMilliseconds: UInt64 = 250

    private let bundle: DescriptorBundle?
    /// Nil if there is no bundle, or it cannot be read.
    package private(set) var manifest: RestartManifest?
    private var problem: String?
    private var hasKilledInterim = false
    private let isInterim: Bool

    /// Opens the bundle without emptying it. Call it before there are threads: they make a growing descriptor table slow.
    package init(_ image: ProcessImage) {
        bundle = image.bundle ?? ServiceNotifier.storedDescriptor(named: Self.storedName).map { .init(socket: $0) }
        isInterim = image.interim != nil
        if let descriptor = ServiceNotifier.storedDescriptor(named: InterimProcess.storedName) {
            if let bundle {
                hasKilledInterim = !InterimProcess.waitForExit(of: ProcessHandle(descriptor: descriptor), bundle)
            } else {
                // The main process died before it stored the bundle, so the interim process stops by itself.
                close(descriptor)
                ServiceNotifier().removeStoredDescriptor(named: InterimProcess.storedName)
            }
        }
        guard let bundle else { return }
        _ = Descriptors.raiseLimit(to: 1 << 20)
        var descriptors: [Int32] = []
        do {
            guard let content = try bundle.peek() else { return }
            descriptors = content.descriptors
            manifest = try ByteReader.read(content.bytes) { reader throws(MalformedBytes) in
                try RestartManifest(&reader, descriptors: content.descriptors)
            }
        } catch {
            problem = error is MalformedBytes ? "the restart manifest is damaged or of an unknown version" : "\(error)"
        }
        let known = manifest?.descriptors ?? []
        if known.count != descriptors.count {
            for descriptor in Set(descriptors).subtracting(known) { close(descriptor) }
        }
        // It would keep the ports and the data directory's lock.
        if manifest == nil { while recv(bundle.socket, nil, 0, Int32(MSG_DONTWAIT | MSG_TRUNC)) > 0 {} }
    }

    /// The command line as the preflight has parsed it. Nil if systemd has started this process with other arguments.
    package var flags: NodeFlags? {
        guard let flags = manifest?.flags, flags.arguments == CommandLine.arguments else { return nil }
        return try? JSONDecoder().decode(NodeFlags.self, from: Data(flags.parsed.utf8))
    }

    /// Empties the bundle. Call it before anything is changed, or a later start would use an outdated checkpoint and
    /// repeat the clients' saved input.
    package func consume(notifier: ServiceNotifier, logger: Logger) {
        if hasKilledInterim { logger.error("killed the interim process, which did not complete its restart in time") }
        if let problem {
            logger.error(
                "cannot take over from the previous process; starting empty",
                metadata: ["reason": "\(problem)"]
            )
        }
        guard let bundle else { return }
        bundle.discard()
        for name in [InterimProcess.storedName, Self.storedName] { notifier.removeStoredDescriptor(named: name) }
    }

    /// The client connections that can be continued, and that this process would accept. The others are closed.
    package func connections(for configuration: RuntimeConfiguration, logger: Logger) -> InheritedConnections {
        guard let manifest else { return InheritedConnections() }
        for descriptor in manifest.eventLoops {
            DispatchQueue.global().asyncAfter(deadline: .now() + .seconds(1)) { close(descriptor) }
        }
        let age = SystemClock.monotonic().milliseconds(since: manifest.madeAt)
        let places = age <= Self.connectionMillisecondsMax ? configuration.clientPlaces : []
        let itemBytesMax = configuration.itemBytesMax
        var all = manifest.connections
        let areMany = all.count > InheritedConnections.promptCountMax && !places.isEmpty
        let promptCount = all.partition { _, state in
            guard areMany, let activeAt = KeptConnection.activeAt(of: state) else { return false }
            return manifest.madeAt.milliseconds(since: activeAt) >= Self.idleMilliseconds
        }
        let (kept, idle) = (Self.decode(all[..<promptCount], places, itemBytesMax: itemBytesMax), all[promptCount...])
        logger.notice(
            "took over from the previous process",
            metadata: [
                "connections": "\(kept.count + idle.count)", "closed": "\(promptCount - kept.count)",
                "milliseconds": "\(age)", "interim": "\(isInterim)",
            ]
        )
        if idle.isEmpty { return InheritedConnections(kept) }
        return InheritedConnections(kept) {
            let kept = Self.decode(idle, places, itemBytesMax: itemBytesMax)
            if kept.count < idle.count {
                logger.notice(
                    "cannot continue some idle connections",
                    metadata: ["closed": "\(idle.count - kept.count)"]
                )
            }
            return kept
        }
    }

    private static func decode(
        _ connections: ArraySlice<(descriptor: Int32, state: [UInt8])>,
        _ places: [ClientPlace],
        itemBytesMax: Int
    ) -> [KeptConnection] {
        connections.compactMap { descriptor, state in
            let connection = try? ByteReader.read(state) { reader throws(MalformedBytes) in
                try KeptConnection(&reader, descriptor: descriptor, itemBytesMax: itemBytesMax)
            }
            if let connection, hasListener(for: descriptor, of: connection.listenerTenant, among: places) {
                return connection
            }
            close(descriptor)
            return nil as KeptConnection?
        }
    }

    /// Whether one of the places accepts unencrypted connections for that tenant at the address that this one came to.
    static func hasListener(for descriptor: Int32, of tenant: UInt32 = 0, among places: [ClientPlace]) -> Bool {
        let local = try? Socket.localEndpoint(of: descriptor)
        return places.contains { place in
            guard place.tenant == tenant else { return false }
            switch place {
            case .secured: return false
            case .local(let path, _, _): return local == nil && path == LocalListener.path(ofConnection: descriptor)
            case .open(let endpoint, _):
                guard let local, endpoint.port == local.port || endpoint.port == 0 else { return false }
                switch (endpoint.address, local.address) {
                case (.v4, .v4), (.v6, .v6): return endpoint.address.isUnspecified || endpoint.address == local.address
                default: return false
                }
            }
        }
    }
}
