import CacheNode
import ClusterCore

// What `Applications` need of the world, and the steps that use them.

extension World {
    func after(_ nanoseconds: UInt64, _ body: @escaping () -> Void) { schedule(.application(body), after: nanoseconds) }

    func newApplicationClient(address: UInt64) -> Client {
        applicationClientCount += 1
        let index = clients.count + applicationClientCount
        let client = Client(index: index, seed: options.seed &+ UInt64(index))
        client.address = address
        return client
    }

    /// The table that the workers of a starting process share.
    func makeOpenMisses(mayHaveLostMissesAt instant: Instant?) -> OpenMisses {
        let countMax = options.load.aside?.openMissesMax ?? OpenMisses.countMaxDefault
        return OpenMisses(countMax: countMax, mayHaveLostMissesAt: instant, locks: nil)
    }

    /// Whether no fault or planned change has been under way since then.
    func isCalm(since start: UInt64) -> Bool {
        !monitor.isDisturbed && monitor.impaired.isEmpty && monitor.calmSince + FaultScope.aftermathNanoseconds <= start
            && network.isUsual && monitor.lateUntil.values.allSatisfy { $0 < start }
    }

    /// Since when the cluster has neither lost its log nor served on both sides of a split.
    var oneClusterSince: UInt64 {
        monitor.isLogLost ? .max : max(monitor.logLostUntil, history.splitUntil)
    }

    // MARK: - Steps

    /// All machines reload `cache-aside.prefixes`.
    func setCacheAside(_ isOn: Bool) {
        log("cache-aside is switched \(isOn ? "on" : "off")")
        applications?.switchSetting(on: isOn)
        for node in members { reload(node.index) }
    }

    func run(_ race: AsideRace) {
        let isReady = run(atMostMilliseconds: 5000) { isCalm(since: time) }
        guard isReady, let script = applications.flatMap(AsideRaceScript.init) else {
            return fail(.setUp, "'race \(race)' needs a settled cluster of three nodes")
        }
        script.run(race)
    }
}
