import ClusterCore
import MemcacheProtocol

/// The sessions of a worker that have sent `watch`. They get lines from then on, and their input is ignored.
struct Watchers {
    private struct Watcher {
        let session: ClientSession
        let id: UInt64
        /// The watcher's output had not left at the last `advance`, so its queue may have lines for which nobody wakes the worker.
        var isBehind = false
    }

    private let worker: UInt16
    private var watchers: [Watcher] = []
    private var masking = (sessions: SessionPrefixes.empty, mask: SessionMask())
    /// Nil where there are no other threads; `watch` is refused then.
    var exchange: (any WatchExchange)?

    init(worker: UInt16) {
        self.worker = worker
    }

    /// Whether `advance` may have lines to deliver.
    var isDue: Bool { watchers.contains { $0.isBehind && $0.session.output.isEmpty } }

    /// Makes a session a watcher, or returns why not.
    mutating func add(_ session: ClientSession, _ topics: WatchTopics) -> ErrorReply? {
        guard let exchange else { return .watchNotAllowed }
        var id: UInt64?
        exchange.withQueues { [worker] in id = $0.add(topics, tenant: session.tenant, worker: worker) }
        guard let id else { return .tooManyWatchers }
        watchers.append(Watcher(session: session, id: id))
        session.storage.pointee.state.beginWatching(topics)
        return nil
    }

    mutating func remove(_ session: ClientSession) {
        guard let index = watchers.firstIndex(where: { $0.session === session }) else { return }
        let id = watchers.remove(at: index).id
        exchange?.withQueues { $0.remove(id) }
    }

    /// Publishes the worker's events, and gives new lines to each of its watchers whose earlier ones have left.
    mutating func advance(_ responder: inout Responder, sessions: SessionPrefixes, now: Now) {
        guard let exchange, !watchers.isEmpty || !responder.recorder.isEmpty else { return }
        for index in watchers.indices { watchers[index].isBehind = !watchers[index].session.output.isEmpty }
        if masking.sessions != sessions { masking = (sessions, SessionMask(sessions)) }
        var deliveries: [(session: ClientSession, lines: [UInt8])] = []
        exchange.withQueues { [watchers, mask = masking.mask] queues in
            responder.recorder.publish(to: &queues, mask: mask, now: now)
            for watcher in watchers where !watcher.isBehind {
                deliveries.append((watcher.session, queues.take(watcher.id)))
            }
        }
        for (session, lines) in deliveries where !lines.isEmpty {
            responder.scheduler.equip(session)
            session.write { $0.append(lines) }
            responder.budget.updateCharge(session)
            responder.scheduler.resume(session)
        }
    }
}
