import CacheNode
import ClusterControl
import ClusterCore

// Relays. Each process runs the real `PathFinder`. A probe is modelled by its result, and a relayed connection is one that
// depends on two paths and on the relay's process. Nothing here draws a random number until a path changes.

/// The `PathFinder` of a process, with the state of its shell.
struct SimulatedPaths {
    var finder: PathFinder
    var published: [NodeID: NodeID] = [:]
    var wakeAt: UInt64?
}

extension World {
    /// How long the hello of a call is in its relay.
    static let relayNanoseconds: UInt64 = 400_000
    private static let probeNanoseconds: UInt64 = 5_000_000

    /// Whether nothing of a connection passes from one of its machines to the other.
    func isBlocked(_ connection: Connection, _ source: Int, _ target: Int) -> Bool {
        (network.areGatewaysCut && connection.opener.gateway != nil)
            || isBlocked(source, target, through: connection.relay)
    }

    private func isBlocked(_ source: Int, _ target: Int, through relay: Process?) -> Bool {
        guard let relay else { return network.isBlocked(source, target) }
        return !relay.isAlive || relay.isPaused || network.isBlocked(source, relay.node.index)
            || network.isBlocked(relay.node.index, target)
    }

    /// Whether the network still loses what an end of the connection retransmits, or the acknowledgement.
    func isStuck(_ connection: Connection, _ source: Int, _ target: Int) -> Bool {
        isBlocked(connection, source, target) || isBlocked(connection, target, source)
            || network.sick.loses(source, target)
    }

    /// The process at a member's address.
    func listener(of peer: Topology.Peer) -> Process? { nodes.first { $0.endpoint == peer.cluster }?.process }

    /// A process that still uses a relay.
    var relayUser: Process? {
        (nodes + gatewayMachines).compactMap(\.process).first { $0.paths?.published.isEmpty == false }
    }

    func adoptPaths(_ topology: Topology, _ process: Process) {
        if process.paths == nil { process.paths = SimulatedPaths(finder: PathFinder(rules: options.rules.cluster)) }
        process.paths?.finder.adopt(topology)
        if process.paths?.published.isEmpty == false { findPaths(of: process, after: 1000) { _, _ in } }
    }

    func suspect(_ peer: PeerNumber, at process: Process) {
        findPaths(of: process, after: 1000) { $0.suspect(peer, now: $1) }
    }

    /// One end has sent something that is not acknowledged.
    func watchStall(_ connection: Connection, atOpener: Bool, afterChecks checks: UInt64 = 3) {
        let check = { [unowned self] in
            let (source, target) = (connection.opener.node.index, connection.target)
            guard atOpener ? connection.atOpener.isOpen : connection.atAcceptor.isOpen,
                isStuck(connection, source, target),
                let process = atOpener ? connection.opener : connection.acceptor
            else { return }
            let peer = atOpener ? connection.peer : connection.acceptorPeer
            suspect(peer, at: process)
            if process.isAlive, process.gateway == nil { post(.signals([.silent(peer)]), to: 0, of: process) }
            watchStall(connection, atOpener: atOpener, afterChecks: 1)
        }
        schedule(.application(check), after: checks * PathFinder.stallCheckMilliseconds * 1_000_000)
    }

    /// Calls a `PathFinder` as soon after `delay` as its process runs.
    private func findPaths(
        of process: Process,
        after delay: UInt64,
        _ body: @escaping (inout PathFinder, Instant) -> Void
    ) {
        let call = { [unowned self] in
            guard process.isAlive, var paths = process.paths else { return }
            guard !process.isPaused else { return findPaths(of: process, after: 100_000_000, body) }
            let now = process.node.instant(at: time)
            body(&paths.finder, now)
            for probe in paths.finder.advance(to: now) {
                runProbe(probe, of: process, until: time + probe.milliseconds * 1_000_000)
            }
            let next = max(process.node.time(of: paths.finder.nextDeadline), time + 1000)
            if next != .max, paths.wakeAt.map({ $0 <= time || next < $0 }) ?? true {
                paths.wakeAt = next
                findPaths(of: process, after: next - time) { _, _ in }
            }
            let relays = paths.finder.relays
            let isNews = exchange(&paths.published, with: relays) != relays
            process.paths = paths
            guard isNews else { return }
            log("\(process.node.name) reaches \(relays.count) members through relays")
            for thread in process.threads { post(.relays(relays), to: thread.index, of: process) }
        }
        schedule(.application(call), after: delay)
    }

    /// A probe that begins on a blocked path times out. One that meets a paused target waits for it.
    private func runProbe(_ probe: PathProbe, of process: Process, until end: UInt64) {
        func finish(_ hasPassed: Bool, after delay: UInt64) {
            findPaths(of: process, after: delay) { $0.finish(probe, hasPassed: hasPassed, now: $1) }
        }
        let (source, relay) = (process.node.index, probe.relay.flatMap { listener(of: $0) })
        guard time < end, let target = listener(of: probe.target), target.node.id == probe.target.nodeGeneration.node,
            (relay == nil) == (probe.relay == nil), !isBlocked(source, target.node.index, through: relay),
            !isBlocked(target.node.index, source, through: relay)
        else { return finish(false, after: max(end, time) - time) }
        guard target.isPaused else { return finish(true, after: Self.probeNanoseconds * (relay == nil ? 1 : 3)) }
        schedule(
            .application { [unowned self] in runProbe(probe, of: process, until: end) },
            after: Self.probeNanoseconds
        )
    }

    func adopt(relays: [NodeID: NodeID], _ process: Process, _ thread: SimulatedThread) {
        if thread.index == 0 { process.control.note(relays: relays) }
        for number in thread.rules.adopt(relays: relays) { close(number, by: process, thread) }
    }

    /// A relay's kernel has closed its sockets.
    func endRelaying(by process: Process) {
        for connection in connections where connection.relay === process {
            for toOpener in [true, false] { schedule(.closed(connection, toOpener: toOpener), after: 100_000) }
        }
    }
}
