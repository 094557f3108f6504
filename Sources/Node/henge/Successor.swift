import ClusterCore
import Glibc
import HengeCommands
import Logging
import NodeRuntime
import Reactor
import SystemdSupport

/// Starts the next process of a hot restart, which finds the manifest as its `Predecessor`.
struct Successor {
    let image: ProcessImage
    let notifier: ServiceNotifier
    let logger: Logger

    /// Returns only with an error. If the installed program cannot be executed, the running one takes over.
    ///
    /// - Parameters:
    ///   - isBySystemd: this process exits, and systemd starts the next one.
    ///   - failedTasks: the manifest's tasks for that case.
    func start(
        with manifest: consuming RestartManifest,
        isBySystemd: Bool,
        failedTasks: (_ failure: String) -> [UInt8],
        flushLog: () -> Void
    ) -> CommandError {
        do throws(SystemError) {
            let bundle = try pack(manifest)
            flushLog()
            if isBySystemd {
                guard notifier.store(bundle.socket, named: Predecessor.storedName) else {
                    return CommandError(.failed, "cannot pass the connections to systemd; the node will start empty")
                }
                _exit(0)
            }
            notifier.watchdog()
            let error = image.execute(passing: bundle)
            logger.error("restart failed; continuing with the running program", metadata: ["reason": "\(error)"])
            bundle.discard()
            manifest.tasks = failedTasks("\(error)")
            manifest.flags = nil
            flushLog()
            throw image.execute(passing: try pack(manifest), isFallback: true)
        } catch {
            return CommandError(.failed, "restart failed: \(error); start henge again")
        }
    }

    private func pack(_ manifest: RestartManifest) throws(SystemError) -> DescriptorBundle {
        var buffer = ByteBuffer()
        let descriptors = manifest.append(to: &buffer)
        return try DescriptorBundle(buffer.bytes, descriptors: descriptors)
    }
}

extension RestartManifest {
    mutating func keep(_ kept: [KeptConnection]) {
        var buffer = ByteBuffer()
        for connection in kept {
            buffer.removeAll()
            connection.append(to: &buffer)
            connections.append((connection.descriptor, buffer.array()))
        }
    }
}
