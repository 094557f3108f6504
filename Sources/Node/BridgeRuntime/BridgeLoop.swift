import Accounts
import Bridge
import ClusterCore
import Logging
import Reactor
import TLS

/// The bridge's thread: passes the events of its sockets and the admin port's requests to `BridgeCore`.
final class BridgeLoop {
    private final class Listener: EventHandler {
        var accept: () -> Void = {}

        override func ready(_ events: Ready) { accept() }
    }

    private static let acceptsPerIterationMax = 64

    let core: BridgeCore
    let host: RuntimeHost
    private let loop: EventLoop
    /// Listeners that wait for the core's next deadline, because descriptors have run out.
    private var paused: [Registration] = []
    private var hasNewEvents = false

    /// - Parameter listeners: the listening sockets for clients.
    init(
        _ core: BridgeCore,
        host: RuntimeHost,
        listeners: [(descriptor: Int32, isSecured: Bool)],
        files: BridgeFiles
    ) throws(SystemError) {
        self.core = core
        self.host = host
        loop = host.sockets.loop
        host.sockets.report = { [self] event, connection in
            core.setTime(loop.now)
            core.handle(event, on: connection)
            hasNewEvents = true
        }
        for (descriptor, isSecured) in listeners {
            let listener = Listener()
            let registration = try loop.add(descriptor, interest: .readable, handler: listener)
            listener.accept = { self.accept(from: descriptor, registration, tls: isSecured ? files.certificates : nil) }
        }
        _ = try SignalWatcher(on: loop) { [loop] signal in
            if signal == .terminate || signal == .interrupt { loop.stop() }
        }
    }

    /// Runs until SIGTERM or SIGINT.
    func run() {
        // The flush after a crash is sent before the first client is accepted.
        core.advance()
        loop.run { now in
            core.setTime(now)
            if core.nextDeadline <= now.instant {
                while let listener = paused.popLast() { loop.change(listener, interest: .readable) }
                host.adoptAddresses()
            }
            if !host.port.jobs.isEmpty { for job in host.port.jobs.drain() { job(self) } }
            repeat {
                hasNewEvents = false
                core.advance()
                host.sockets.flush()
                while let result = host.results.popLast() {
                    result(core)
                    hasNewEvents = true
                }
            } while hasNewEvents
            return core.nextDeadline
        }
    }

    /// Applies a changed users file.
    func adopt(_ users: Users) {
        host.adopt(users)
        core.adopt(users)
    }

    private func accept(from listener: Int32, _ registration: Registration, tls context: TLSContext?) {
        core.setTime(loop.now)
        for _ in 0..<Self.acceptsPerIterationMax {
            switch try? Socket.accept(from: listener) {
            case .wouldBlock: return
            case .exhausted, nil:
                host.logRefusal("cannot accept client connections: raise the open file limit")
                loop.change(registration, interest: [])
                return paused.append(registration)
            case .connection(let descriptor, let peer):
                let client = Connection()
                client.address = peer
                if (try? BridgeSocket(descriptor, for: client, tls: context, in: host.sockets)) != nil {
                    core.accept(client)
                }
            }
        }
    }
}

/// How other threads reach the bridge's thread.
struct BridgePort: Sendable {
    typealias Job = @Sendable (BridgeLoop) -> Void

    /// The admin ports' connection limits bound it.
    let jobs = Mailbox<Job>(messagesMax: .max)
    let waker: Waker

    func post(_ job: @escaping Job) {
        if jobs.post(job).needsWake { waker.wake() }
    }

    /// Runs `body` on the bridge's thread, and waits until it has called its second argument.
    func ask<Answer: Sendable>(
        _ body: @escaping @Sendable (BridgeCore, @escaping (Answer) -> Void) -> Void
    ) async -> Answer {
        await withCheckedContinuation { continuation in
            post { loop in body(loop.core) { continuation.resume(returning: $0) } }
        }
    }
}
