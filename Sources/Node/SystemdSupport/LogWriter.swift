private import CSystemd
private import Dispatch
private import Glibc
package import Logging
private import Synchronization

/// Writes messages on a thread of its own, in order. What does not fit into the queue is dropped and counted.
package final class LogWriter: Sendable {
    /// Where messages go.
    package enum Destination: Hashable, Sendable {
        /// The journal, field by field.
        case journal
        /// A descriptor, one line a message.
        case descriptor(Int32, LineStyle)
    }

    /// How a line looks.
    package enum LineStyle: Hashable, Sendable {
        case logfmt
        case readable(colour: Bool)
    }

    /// How many messages may wait by default.
    package static let queuedMax = 4096
    /// How many recent messages are kept for `tail`, and how many bytes of each.
    package static let tailMax = 200
    private static let tailLineBytesMax = 1024
    /// How long a process waits for the log's reader at its exit, and in a hot restart.
    package static let exitMillisecondsMax = 5000
    private static let pauseMillisecondsMax = 250
    private static let hasStalled = Atomic(false)

    private let kept = Mutex<[String]>([])
    private let destination: Destination
    /// The level's index in `allCases`.
    private let levelPlace: Atomic<Int>
    private let limit: Int
    private let queue = DispatchQueue(label: "henge.log")
    private let queued = Atomic<Int>(0)
    private let dropped = Atomic<Int>(0)

    package init(_ destination: Destination, level: Logger.Level = .info, queuedMax: Int = LogWriter.queuedMax) {
        self.destination = destination
        levelPlace = Atomic(Self.place(level))
        limit = queuedMax
    }

    private static func place(_ level: Logger.Level) -> Int { Logger.Level.allCases.firstIndex(of: level) ?? 0 }

    /// The minimum level for loggers without a level of their own. May change at any time.
    package var level: Logger.Level {
        get { Logger.Level.allCases[levelPlace.load(ordering: .relaxed)] }
        set { levelPlace.store(Self.place(newValue), ordering: .relaxed) }
    }

    /// Messages that found the queue full.
    package var droppedCount: Int { dropped.load(ordering: .relaxed) }

    /// The last messages in logfmt, the newest last, wherever they went.
    package var tail: [String] { kept.withLock { $0 } }

    /// Queues a message.
    package func write(_ record: LogRecord) {
        guard queued.add(1, ordering: .relaxed).newValue <= limit else {
            queued.subtract(1, ordering: .relaxed)
            dropped.add(1, ordering: .relaxed)
            return
        }
        queue.async {
            self.send(record)
            self.queued.subtract(1, ordering: .relaxed)
        }
    }

    /// Waits until all that was queued is written, before the process ends. A stalled reader loses the rest.
    package func flush(milliseconds: Int = LogWriter.exitMillisecondsMax) {
        let done = DispatchSemaphore(value: 0)
        queue.async { done.signal() }
        _ = done.wait(timeout: .now() + .milliseconds(milliseconds))
    }

    /// The same in a hot restart, while clients wait.
    package func flushBriefly() { flush(milliseconds: Self.pauseMillisecondsMax) }

    /// Whether standard error takes a line without blocking. Only the first call that fails waits for it.
    package static func awaitStandardError() -> Bool {
        var request = pollfd(fd: 2, events: Int16(POLLOUT), revents: 0)
        let wait = hasStalled.load(ordering: .relaxed) ? 0 : pauseMillisecondsMax
        let isWritable = poll(&request, 1, Int32(wait)) != 0
        hasStalled.store(!isWritable, ordering: .relaxed)
        return isWritable
    }

    private func send(_ record: LogRecord) {
        let line = LogLine.logfmt(record)
        kept.withLock { kept in
            if kept.count == Self.tailMax { kept.removeFirst() }
            kept.append(String(decoding: line.dropLast().prefix(Self.tailLineBytesMax), as: UTF8.self))
        }
        switch destination {
        case .journal: Self.sendToJournal(JournalFields.encode(record))
        case .descriptor(let descriptor, .logfmt): Self.write(line, to: descriptor)
        case .descriptor(let descriptor, .readable(let colour)):
            Self.write(LogLine.readable(record, colour: colour), to: descriptor)
        }
    }

    /// All fields lie in one buffer, whose address is valid only inside the closure.
    private static func sendToJournal(_ fields: [[UInt8]]) {
        var bytes = Array(fields.joined())
        bytes.withUnsafeMutableBytes { buffer in
            guard let base = buffer.baseAddress else { return }
            var offset = 0
            let parts = fields.map { field in
                defer { offset += field.count }
                return iovec(iov_base: base + offset, iov_len: field.count)
            }
            _ = sd_journal_sendv(parts, Int32(parts.count))
        }
    }

    private static func write(_ line: [UInt8], to descriptor: Int32) {
        line.withUnsafeBytes { buffer in
            var rest = buffer[...]
            while !rest.isEmpty {
                let count = Glibc.write(descriptor, UnsafeRawBufferPointer(rebasing: rest).baseAddress, rest.count)
                if count > 0 {
                    rest = rest.dropFirst(count)
                } else if errno != EINTR {
                    return  // the log has no reader, so the error cannot be reported
                }
            }
        }
    }
}
