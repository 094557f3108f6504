import Glibc
import Reactor
import SystemdSupport

/// SIGUSR2, whose effect depends on its sender.
///
/// After systemd has sent it, the process must exit, with `ExitStatus.restarting`. The unit treats that code as a reason to
/// start the next process, which matters after `systemctl kill`. From anyone else the signal means `henge restart`, so a
/// refusal leaves the process running.
package enum RestartSignal {
    /// Whether the last one came from the service manager. A sender outside a container has the id 0.
    package static var isFromServiceManager: Bool {
        guard ServiceNotifier().isActive, let sender = ProcessSignal.user2.lastSender else { return false }
        return sender <= 1 || sender == getppid()
    }
}
