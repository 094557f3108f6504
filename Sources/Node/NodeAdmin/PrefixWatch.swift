import AdminServer
import CacheNode
import ClusterCore
import Logging
import NodeRuntime
import Synchronization

/// Finds the cache-aside prefixes and exceptions that match no traffic, which usually means that a library prepends a prefix
/// of its own.
final class PrefixWatch: Sendable {
    /// A prefix is reported when two checks in a row have found it unused.
    private static let interval = Duration.seconds(30)
    /// A cluster with fewer reads has no traffic to match.
    private static let readsMin: UInt64 = 100

    private let shared: SharedState
    private let reported = Mutex<(prefixes: [String], exceptions: [String])>(([], []))

    init(shared: SharedState) {
        self.shared = shared
    }

    /// For `henge status`.
    var warnings: [String] {
        var (prefixes, exceptions) = reported.withLock { $0 }
        if !prefixes.isEmpty { prefixes = unusedHere.filter { prefixes.contains($0) } }
        if !exceptions.isEmpty { exceptions = unmatchedHere(exceptions) }
        let lists = [(prefixes, "prefix", "prefixes"), (exceptions, "exception", "exceptions")]
        return lists.filter { !$0.0.isEmpty }.map { names, singular, plural in
            """
            no miss or write has matched the cache-aside \(names.count == 1 ? singular : plural) \
            \(names.map { "'\($0)'" }.joined(separator: ", ")): compare with the keys in 'henge top', since a \
            library may prepend its own prefix, such as Django's ':1:'
            """
        }
    }

    /// Checks until it is cancelled.
    ///
    /// - Parameters:
    ///   - settings: the cluster's present ones.
    ///   - statistics: those of all live members; nil if one is silent. A prefix with few keys has few primaries.
    func run(
        logger: Logger,
        settings: () async -> CacheAsideSettings?,
        statistics: () async -> [StatisticsReport]?
    ) async {
        var suspects: (prefixes: [String], exceptions: [String]) = ([], [])
        while true {
            do { try await Task.sleep(for: Self.interval) } catch { return }
            guard let settings = await settings() else { continue }
            var unused = unusedHere.filter { !Self.isHidden($0, by: settings) }
            var unmatched = unmatchedHere(settings.exceptions)
            if !unused.isEmpty || !unmatched.isEmpty {
                guard let reports = await statistics() else { continue }
                unused = Self.unused(unused, in: reports)
                unmatched = Self.unmatched(unmatched, in: reports)
            }
            let confirmed = (
                prefixes: unused.filter { suspects.prefixes.contains($0) },
                exceptions: unmatched.filter { suspects.exceptions.contains($0) }
            )
            suspects = (unused, unmatched)
            let before = reported.withLock { exchange(&$0, with: confirmed) }
            for exception in confirmed.exceptions where !before.exceptions.contains(exception) {
                logger.warning(
                    "no miss or write has matched a cache-aside exception: compare it with the keys in 'henge top'",
                    metadata: ["exception": "\(exception)"]
                )
            }
            for prefix in confirmed.prefixes where !before.prefixes.contains(prefix) {
                logger.warning(
                    "no miss or write has matched a cache-aside prefix: compare it with the keys in 'henge top'",
                    metadata: ["prefix": "\(prefix)"]
                )
            }
        }
    }

    /// The prefixes that no member has seen, if the cluster has had traffic.
    static func unused(_ prefixes: [String], in reports: [StatisticsReport]) -> [String] {
        let used = Set(reports.flatMap { Self.used($0.cacheAside ?? [], $0.observations ?? []) })
        return hasTraffic(reports) ? prefixes.filter { !used.contains($0) } : []
    }

    /// The same for exceptions.
    static func unmatched(_ exceptions: [String], in reports: [StatisticsReport]) -> [String] {
        let matched = Set(reports.flatMap { $0.matchedExceptions ?? [] })
        return hasTraffic(reports) ? exceptions.filter { !matched.contains($0) } : []
    }

    private static func hasTraffic(_ reports: [StatisticsReport]) -> Bool {
        var reads: UInt64 = 0
        for report in reports {
            reads &+= report.hits &+ report.misses
            if let gateways = report.gateways { reads &+= gateways.hits &+ gateways.misses }
        }
        return reads >= readsMin
    }

    /// Whether an observed prefix cannot match, because all its keys are protected or excepted.
    private static func isHidden(_ prefix: String, by settings: CacheAsideSettings) -> Bool {
        !settings.prefixes.contains(prefix)
            && (settings.prefixes + settings.exceptions).contains {
                $0 == CacheAsideSettings.allKeys || prefix.utf8.starts(with: $0.utf8)
            }
    }

    private static func used(_ protected: [CacheAsideReport], _ observed: [ObservationReport]) -> [String] {
        protected.filter { $0.matches > 0 }.map(\.prefix) + observed.filter { $0.matches > 0 }.map(\.prefix)
    }

    private func unmatchedHere(_ exceptions: [String]) -> [String] {
        let matched = shared.shards?.matchedExceptions() ?? []
        return exceptions.filter { !matched.contains($0) }
    }

    /// `*` is left out, also an application's, because longer prefixes may take all of its keys.
    private var unusedHere: [String] {
        let (protected, observed) = (shared.cacheAsideReports, shared.observationReports)
        let all = Set(protected.map(\.prefix) + observed.map(\.prefix))
        return all.subtracting(Self.used(protected, observed)).sorted()
            .filter { String($0.prefix { $0 != " " }) != CacheAsideSettings.allKeys }
    }
}
