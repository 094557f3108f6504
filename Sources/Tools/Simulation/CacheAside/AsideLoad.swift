import CacheNode
import ClusterCore

/// The cluster's cache-aside settings in a run, and the applications that rely on them.
package struct AsideLoad: Hashable, Sendable {
    /// Which connection a thread takes for a request.
    package enum Style: String, CaseIterable, Sendable {
        /// Its own.
        case dedicated
        /// Any free one of its host.
        case pooled
        /// The only one of its host, behind the requests of other threads.
        case shared
        /// There are hosts of each style.
        case mixed
    }

    /// No other client's key has it.
    static let prefix = "db:"
    /// That of the keys of crowds and races, so that timeouts of other keys do not keep their readers from waiting.
    static let scriptedPrefix = prefix + "100"

    package var style = Style.mixed
    /// Threads of each host that run all the time. With 0, only steps run the pattern.
    package var threads = 3
    package var waitMilliseconds = CacheAsideSettings().waitMilliseconds
    package var windowMilliseconds = CacheAsideSettings().windowMilliseconds
    /// The size of each process's table of open misses.
    package var openMissesMax = OpenMisses.countMaxDefault
    /// Whether threads flush. A flush excuses misses of the other clients, so most runs have none.
    package var flushes = false
    package var holdOffMilliseconds: UInt64 = 0
    /// Whether threads use every `AsidePattern`, or only the first.
    package var hasAllPatterns = false

    package init() {}

    var settings: CacheAsideSettings {
        CacheAsideSettings(
            prefixes: [Self.prefix, Self.scriptedPrefix],
            waitMilliseconds: waitMilliseconds,
            windowMilliseconds: windowMilliseconds,
            holdOffMilliseconds: holdOffMilliseconds
        )
    }

    /// The schedule's options that differ from the defaults.
    var options: [String] {
        let usual = AsideLoad()
        var options = ["aside=\(style)"]
        if threads != usual.threads { options.append("asideThreads=\(threads)") }
        if waitMilliseconds != usual.waitMilliseconds { options.append("asideWait=\(waitMilliseconds)") }
        if windowMilliseconds != usual.windowMilliseconds { options.append("asideWindow=\(windowMilliseconds)") }
        if openMissesMax != usual.openMissesMax { options.append("openMisses=\(openMissesMax)") }
        if flushes { options.append("asideFlushes=true") }
        if holdOffMilliseconds > 0 { options.append("asideHoldOff=\(holdOffMilliseconds)") }
        if hasAllPatterns { options.append("asidePatterns=true") }
        return options
    }

    /// Nil for about half of the seeds.
    static func drawn(seed: UInt64, for scenario: Scenario) -> AsideLoad? {
        var random = Xoshiro256(seed: seed ^ 0x61_7369_6465)
        guard Bool.random(using: &random) else { return nil }
        var load = AsideLoad()
        load.waitMilliseconds = [0, 100, 250, 250].randomElement(using: &random) ?? 0
        // With a short window, the doubt after a restart ends within the run.
        load.windowMilliseconds = [2000, 3000, 10_000].randomElement(using: &random) ?? 2000
        if Int.random(in: 0..<5, using: &random) == 0 { load.openMissesMax = OpenMisses.stripeCount }
        // `History` cannot tell whether a flush cancels a delayed one that was sent at about the same time.
        let mayFlush = !scenario.steps.contains { if case .flushLater = $0 { true } else { false } }
        load.flushes = Int.random(in: 0..<4, using: &random) == 0 && mayFlush
        if Bool.random(using: &random) {
            (load.style, load.threads) = (Style.allCases.randomElement(using: &random) ?? .mixed, 2)
        }
        load.holdOffMilliseconds = [0, 0, 1000, 2000].randomElement(using: &random) ?? 0
        load.hasAllPatterns = load.holdOffMilliseconds > 0 || Bool.random(using: &random)
        return load
    }
}
