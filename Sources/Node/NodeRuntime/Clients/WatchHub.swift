import CacheNode
import MemcacheProtocol
import Reactor
import Synchronization

/// Lets the workers share the `WatchQueues`.
final class WatchHub: WatchExchange {
    private let queues = Mutex(WatchQueues())
    private let workers: [WorkerPort]

    init(workers: [WorkerPort]) {
        self.workers = workers
    }

    var statistics: WatchQueues.Statistics { queues.withLock { $0.statistics } }

    func withQueues(_ body: (inout WatchQueues) -> Void) {
        let due = queues.withLock { queues in
            let before = queues.topics
            body(&queues)
            let topics = queues.topics
            if topics != before {
                for worker in workers { worker.watchedTopics.store(topics.rawValue, ordering: .releasing) }
            }
            return queues.takeDueWorkers()
        }
        for index in due { workers[Int(index)].waker.wake() }
    }
}
