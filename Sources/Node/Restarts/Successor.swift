import ClusterCore
import Glibc
import HengeCommands
import Logging
import NodeRuntime
import Persistence
import Reactor
import SystemdSupport

/// Starts the next process of a hot restart, which finds the manifest as its `Predecessor`.
struct Successor: Sendable {
    /// When the main process exits, systemd sets up the next sandbox, which would compete for the processor with the start
    /// of the interim process. Waiting as another program ends all threads and closes all sockets at once.
    private static let exitDelay = Program(
        path: "/bin/sh",
        arguments: ["sh", "-c", "/bin/sleep 0.1; exit \(ExitStatus.restarting.rawValue)"],
        environment: [:]
    )

    let image: ProcessImage
    let notifier: ServiceNotifier
    let logger: Logger

    /// Returns only with an error. If the installed program cannot be executed, the running one takes over.
    ///
    /// - Parameters:
    ///   - isBySystemd: this process exits, and systemd starts the next one.
    ///   - wantsInterim: an `InterimProcess` should serve until then.
    ///   - failedTasks: the manifest's tasks if the running program takes over.
    func start(
        with manifest: consuming RestartManifest,
        isBySystemd: Bool,
        wantsInterim: Bool,
        failedTasks: (_ failure: String) -> [UInt8],
        flushLog: () -> Void
    ) -> CommandError {
        dropSurplusConnections(of: &manifest)
        do throws(SystemError) {
            if let interim = image.interim {
                try send(manifest, to: interim.sender)
                flushLog()
                _exit(0)
            }
            let (bundle, sender) = try pack(manifest)
            let hasInterim = isBySystemd && wantsInterim && startInterim(bundle, sender)
            flushLog()
            if isBySystemd {
                guard notifier.store(bundle.socket, named: Predecessor.storedName) else {
                    return CommandError(.failed, "cannot pass the connections to systemd; the node will start empty")
                }
                if hasInterim { _ = Self.exitDelay.execute(keeping: [], parentDeathSignal: 0) }
                _exit(ExitStatus.restarting.rawValue)
            }
            notifier.watchdog()
            let error = image.execute(passing: bundle)
            logger.error("restart failed; continuing with the running program", metadata: ["reason": "\(error)"])
            bundle.discard()
            manifest.tasks = failedTasks("\(error)")
            manifest.flags = nil
            flushLog()
            throw image.execute(passing: try pack(manifest).bundle, isFallback: true)
        } catch {
            return CommandError(.failed, "restart failed: \(error); start henge again")
        }
    }

    /// After a forced restart, or if clients have connected since the preflight. They are closed with this program.
    private func dropSurplusConnections(of manifest: inout RestartManifest) {
        let wanted = manifest.descriptors.count
        guard let room = try? DescriptorBundle.capacity(upTo: wanted), room < wanted else { return }
        manifest.eventLoops = []
        let surplus = min(manifest.descriptors.count - room, manifest.connections.count)
        guard surplus > 0 else { return }
        manifest.connections.removeLast(surplus)
        logger.warning("too many client connections for a restart; closing some", metadata: ["closed": "\(surplus)"])
    }

    /// Returns whether it runs. Without an interim process the restart still works, with a longer pause.
    private func startInterim(_ bundle: DescriptorBundle, _ sender: DescriptorBundle.Sender) -> Bool {
        do throws(SystemError) {
            guard let process = try image.startInterim(passing: bundle, sender) else { return false }
            if notifier.store(process.descriptor, named: InterimProcess.storedName) { return true }
            process.kill()
        } catch {
            logger.warning("restarting without an interim process", metadata: ["reason": "\(error)"])
        }
        return false
    }

    private func pack(
        _ manifest: RestartManifest
    ) throws(SystemError) -> (bundle: DescriptorBundle, sender: DescriptorBundle.Sender) {
        let (bundle, sender) = try DescriptorBundle.make()
        try send(manifest, to: sender)
        return (bundle, sender)
    }

    private func send(_ manifest: RestartManifest, to sender: DescriptorBundle.Sender) throws(SystemError) {
        var buffer = ByteBuffer()
        let descriptors = manifest.append(to: &buffer)
        try sender.send(buffer.bytes, descriptors: descriptors)
    }
}

extension RestartManifest {
    mutating func keep(_ kept: KeptClients) {
        if kept.connections.count > InheritedConnections.promptCountMax { eventLoops = kept.eventLoops }
        var buffer = ByteBuffer()
        for connection in kept.connections {
            buffer.removeAll()
            connection.append(to: &buffer)
            connections.append((connection.descriptor, buffer.array()))
        }
    }
}
