import ClusterCore
import Dispatch
import Glibc
import HengeCommands
import Reactor
import Synchronization

/// The process that serves the clients during `systemctl restart`, while the unit has no main process.
///
/// systemd sets up the next sandbox only after the main process has exited, which takes longer than some libraries wait. So
/// the main process first restarts into a child, and that restarts into the process that systemd has started meanwhile.
///
/// Both restarts use the bundle in the descriptor store. Its socket also works in the other direction: a byte means that the
/// next main process waits, and the end of input means that the unit is being stopped.
package final class InterimProcess: Sendable {
    /// Set to 1 by a unit whose `KillMode=` lets a process outlive the main one.
    static let permissionVariable = "_HENGE_INTERIM"
    /// The name of its pidfd in the descriptor store.
    static let storedName = "interim"
    /// After this long it restarts, even if it is not ready or no main process waits.
    private static let serviceMillisecondsMax: UInt64 = 5000
    /// After this long the next main process kills it, as systemd would after the unit's `TimeoutStopSec=`.
    package static let lifetimeMillisecondsMax: UInt64 = 30_000
    private static let pollMilliseconds: Int32 = 20

    let sender: DescriptorBundle.Sender
    private let isAwaited = Atomic(false)
    private let isStopped = Atomic(false)

    init(socket: Int32) {
        sender = DescriptorBundle.Sender(socket: socket)
        _ = fcntl(socket, F_SETFD, FD_CLOEXEC)
    }

    // MARK: - In the interim process

    /// Returns true when it is time to restart, and false if the unit has been stopped.
    ///
    /// - Parameter stop: called on another thread if the unit is stopped, even after the return.
    func waitForSuccessor(isReady: () async -> Bool, stop: @escaping @Sendable () -> Void) async -> Bool {
        DispatchQueue(label: "henge.interim").async {
            var byte: UInt8 = 0
            while true {
                let count = recv(self.sender.socket, &byte, 1, 0)
                if count < 0, errno == EINTR { continue }
                guard count > 0 else { break }
                self.isAwaited.store(true, ordering: .relaxed)
            }
            self.isStopped.store(true, ordering: .relaxed)
            stop()
        }
        let deadline = SystemClock.monotonic().advanced(byMilliseconds: Self.serviceMillisecondsMax)
        while SystemClock.monotonic() < deadline {
            try? await Task.sleep(for: .milliseconds(Self.pollMilliseconds))
            if isAwaited.load(ordering: .relaxed), await isReady() { break }
        }
        return !isStopped.load(ordering: .relaxed)
    }

    // MARK: - In the next main process

    /// Waits until the interim process has exited, and closes the handle. Call it before there are threads.
    ///
    /// It exits instead of returning if systemd stops or restarts the unit meanwhile.
    ///
    /// - Returns: false if the process had to be killed.
    static func waitForExit(of process: ProcessHandle, _ bundle: DescriptorBundle) -> Bool {
        var (watched, before, pending) = (sigset_t(), sigset_t(), sigset_t())
        sigemptyset(&watched)
        for number in [SIGTERM, SIGUSR2] { sigaddset(&watched, number) }
        pthread_sigmask(SIG_BLOCK, &watched, &before)
        defer { pthread_sigmask(SIG_SETMASK, &before, nil) }
        defer { close(process.descriptor) }

        _ = send(bundle.socket, [UInt8(0)], 1, Int32(MSG_DONTWAIT | MSG_NOSIGNAL))
        let deadline = SystemClock.monotonic().advanced(byMilliseconds: lifetimeMillisecondsMax)
        var (hasExited, isOverdue) = (false, false)
        while !hasExited {
            isOverdue = deadline <= SystemClock.monotonic()
            if isOverdue { process.kill() }
            hasExited = process.waitForExit(milliseconds: pollMilliseconds)
            sigpending(&pending)
            if sigismember(&pending, SIGTERM) == 1 {
                shutdown(bundle.socket, Int32(SHUT_WR))
                if hasExited { exit(0) }
            } else if sigismember(&pending, SIGUSR2) == 1 {
                // The descriptor store has everything for another main process.
                exit(ExitStatus.restarting.rawValue)
            }
        }
        return !isOverdue
    }
}
