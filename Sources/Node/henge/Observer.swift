import AdminServer
import Glibc
import NodeRuntime
import PeerProtocol
import Synchronization

/// Passes a node's events and requests on to the log, the service manager, the settings and the admin API.
final class Observer: NodeObserver {
    private let events: EventLog
    private let service: ServiceStatus
    private let running: RunningSettings
    private let router = Mutex<AdminRouter?>(nil)

    init(events: EventLog, service: ServiceStatus, running: RunningSettings) {
        self.events = events
        self.service = service
        self.running = running
    }

    func log(_ event: NodeEvent) { events.log(event) }

    func clientsOpened() {
        events.serving()
        service.serving()
    }

    func stopping() {
        events.stopping()
        service.stopping()
    }

    func endsAtOnce() {
        events.exitingAtOnce()
        _exit(1)
    }

    func reload(_ done: @escaping @Sendable (LiveSettings?) -> Void) {
        running.reload { result in done(try? result.get().live) }
    }

    /// From now on this answers what other members ask.
    func answers(by router: AdminRouter) { self.router.withLock { $0 = router } }

    func answer(_ target: String, done: @escaping @Sendable (PeerAnswer) -> Void) {
        guard let router = router.withLock({ $0 }) else {
            done(PeerAnswer(status: 503, body: []))
            return
        }
        Task {
            let answer = await router.answer(member: target)
            done(PeerAnswer(status: UInt16(answer.status), body: answer.body))
        }
    }
}
