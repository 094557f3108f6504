import CacheNode
import CacheStore
import ClusterControl
import ClusterCore

/// An operator's flush by prefix. In a schedule it is a list of prefixes, in which `!` marks the exceptions.
package struct PrefixFlush: Hashable, Sendable {
    package var words: [String]

    private var prefixes: [String] { words.filter { $0.first != "!" } }
    private var exceptions: [String] { words.filter { $0.first == "!" }.map { String($0.dropFirst()) } }

    /// Nil if the words are no valid flush.
    init?(checking words: [String]) {
        self.words = words
        guard !words.isEmpty, FlushFilter.problem(prefixes: prefixes, exceptions: exceptions) == nil else { return nil }
    }

    init(_ words: String...) { self.words = words }

    /// Begins the flush at some node that runs, and lets no time pass.
    func begin(in world: World, then: @escaping (PrefixFlushResult) -> Void = { _ in }) {
        let open = world.runningMembers.filter {
            $0.isOpen && !$0.isPaused && !$0.drainFinished && $0.node.takesClients
        }
        guard let process = open.randomElement(using: &world.random) else { return then(.failed) }
        let namesTenant = world.options.load.hasTenants && Bool.random(using: &world.random)
        let filter = FlushFilter(
            prefixes: prefixes,
            except: exceptions,
            tenant: namesTenant ? StoredKey.number(ofTenant: "own") : nil
        )
        let text = "the flush of \(words.joined(separator: " ")) at \(process.node.name)"
        world.log("\(text) begins")
        let request = FailedRequest(sentAt: world.time, coordinator: process.node, keys: nil)
        let write = world.history.beginFlush(at: world.time, matching: filter) { [weak process] in
            process?.isAlive == true
        }
        // The applications' rows have changed, and this flush is to invalidate them.
        let ticket = prefixes.contains(AsideLoad.prefix) ? world.applications?.rows.commit(nil, at: world.time) : nil
        let thread = process.threads[Int.random(in: 1...process.workers.count, using: &world.random)]
        world.work(process, thread) { plane, turn in
            plane.flush(filter, &turn) { [unowned world] result in
                world.history.endFlush(write, isDone: result == .done, at: world.time)
                if result == .done, let ticket { world.applications?.rows.acknowledge(ticket, at: world.time) }
                // The worker is in use during this call.
                world.after(0) { [unowned world] in
                    world.log("\(text) ends: \(result)")
                    if result == .failed { world.judgeFailure(request, "\(text) has failed") }
                    then(result)
                }
            }
        }
        world.finishTurn(process, thread)
        if process.isAlive { world.schedule(process, thread) }
    }

    static func hasRules(_ process: Process) -> Bool {
        (0..<process.shards.count).contains { process.shards.withShard($0) { !$0.store.flushRules.isEmpty } }
    }

    /// Fails unless all nodes have swept their rules within that time.
    static func awaitSweep(within milliseconds: UInt64, in world: World) {
        if world.run(atMostMilliseconds: milliseconds, until: { !world.runningMembers.contains(where: hasRules) }) {
            return
        }
        let names = world.runningMembers.filter(hasRules).map(\.node.name)
        world.fail("UNSWEPT: \(names) still have rules of flushes after \(milliseconds) ms")
    }
}
