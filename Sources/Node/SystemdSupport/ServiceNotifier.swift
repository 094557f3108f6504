private import CSystemd
private import Glibc

// Notifications to systemd, and logging to the journal.
//
// `ServiceNotifier` sends states to the socket that the service manager names in NOTIFY_SOCKET (sd_notify(3)).
// `LogOutput` chooses where messages go: to the journal, field by field, if standard error is the journal's own
// stream; else to standard error, one line a message. Both kinds pass `LogWriter`: a bounded queue and one thread,
// because the journal's socket and a full pipe block their caller, and a loop must not wait for its log.

/// Reports the service's state to the service manager; does nothing where there is none.
///
/// Sends are small datagrams to a local socket; they block at most while the service manager's queue is full.
package struct ServiceNotifier: Sendable {
    /// Whether a service manager listens.
    package let isActive: Bool
    /// The time within which `watchdog()` must be called again, in microseconds: half of it is a good interval. Nil
    /// where no watchdog is set.
    package let watchdogMicroseconds: UInt64?

    /// Looks at the process's environment (`NOTIFY_SOCKET`, `WATCHDOG_USEC`, `WATCHDOG_PID`).
    package init() {
        isActive = getenv("NOTIFY_SOCKET") != nil
        var interval: UInt64 = 0
        let isWatched = sd_watchdog_enabled(0, &interval) > 0
        watchdogMicroseconds = isActive && isWatched && interval > 0 ? interval : nil
    }

    /// The node has started: its member and admin ports are open.
    package func ready(status: String) {
        send([("READY", "1"), ("STATUS", status)])
    }

    /// The reload has ended, successfully or not.
    package func reloaded() {
        send([("READY", "1")])
    }

    /// The node begins to read its settings again.
    package func reloading() {
        var now = timespec()
        clock_gettime(CLOCK_MONOTONIC, &now)
        let microseconds = Int64(now.tv_sec) * 1_000_000 + Int64(now.tv_nsec) / 1000
        send([("RELOADING", "1"), ("MONOTONIC_USEC", "\(microseconds)")])
    }

    /// One line for `systemctl status`.
    package func status(_ status: String) {
        send([("STATUS", status)])
    }

    /// The node begins to stop; send it first on SIGTERM.
    package func stopping(status: String) {
        send([("STOPPING", "1"), ("STATUS", status)])
    }

    /// Reports that the event loops are running.
    package func watchdog() {
        send([("WATCHDOG", "1")])
    }

    /// Start or stop takes longer: the service manager waits at least that long from now. Send it only while
    /// something moves, or a stalled stop is never ended.
    package func extendTimeout(microseconds: UInt64, status: String) {
        send([("EXTEND_TIMEOUT_USEC", String(microseconds)), ("STATUS", status)])
    }

    /// The descriptor that an earlier process of the service has stored under that name.
    package static func storedDescriptor(named name: String) -> Int32? {
        var names: UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>?
        let count = Int(sd_listen_fds_with_names(0, &names))
        guard count > 0, let names else { return nil }
        defer {
            for index in 0..<count { free(names[index]) }
            free(names)
        }
        let index = (0..<count).last { names[$0].map { String(cString: $0) } == name }
        return index.map { SD_LISTEN_FDS_START + Int32($0) }
    }

    /// Has the service manager keep a descriptor for the service's next process, and waits until it has it.
    package func store(_ descriptor: Int32, named name: String) -> Bool {
        let state = Self.encode([("FDSTORE", "1"), ("FDNAME", name), ("FDPOLL", "0")])
        return sd_pid_notify_with_fds(0, 0, state, [descriptor], 1) > 0 && sd_notify_barrier(0, 5_000_000) > 0
    }

    package func removeStoredDescriptor(named name: String) {
        send([("FDSTOREREMOVE", "1"), ("FDNAME", name)])
    }

    private func send(_ assignments: [(name: String, value: String)]) {
        guard isActive else { return }
        // A failure is ignored: there is nowhere else to report it, and the next send may succeed.
        _ = sd_notify(0, Self.encode(assignments))
    }

    /// One assignment a line. Line breaks in values become spaces, or a status could set other variables.
    static func encode(_ assignments: [(name: String, value: String)]) -> String {
        assignments.map { name, value in
            "\(name)=" + String(value.map { $0.isNewline || $0 == "\0" ? " " : $0 })
        }.joined(separator: "\n")
    }
}
