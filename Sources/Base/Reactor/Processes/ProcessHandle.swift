import CLinux
import Glibc

/// A process, by a pidfd. Unlike a process id, that never comes to mean another process.
package struct ProcessHandle: Sendable {
    package let descriptor: Int32

    package init(descriptor: Int32) { self.descriptor = descriptor }

    /// Whether the process has exited, or does so within that time. Its descriptors are closed by then.
    package func waitForExit(milliseconds: Int32) -> Bool {
        var request = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        return poll(&request, 1, milliseconds) > 0
    }

    /// Sends SIGKILL. It does nothing if the process has exited.
    package func kill() { _ = clinux_pidfd_signal(descriptor, SIGKILL) }
}
