import Accounts
import ClusterControl
import ClusterCore
import Synchronization

/// Joins the users file, the gateways file and the cluster's applications, which change on different threads.
final class Admissions: Sendable {
    struct Sources {
        var users: Users?
        var gatewayKeys: GatewayKeys?
        /// See `ChangeableSettings.applicationSeed`.
        var seed: ApplicationList
        var applications: ApplicationList
    }

    private let sources: Mutex<Sources>

    init(_ live: LiveSettings, _ applications: ApplicationList) {
        let seed = live.control.applicationSeed
        sources = Mutex(
            Sources(users: live.users, gatewayKeys: live.gatewayKeys, seed: seed, applications: applications)
        )
    }

    var present: Sources { sources.withLock { $0 } }

    /// Calls `enforce` with the result of a change. The lock is held meanwhile, so that an older result never replaces a newer one.
    /// No worker takes this lock.
    func update(_ change: (inout Sources) -> Void, enforce: (Users?, [GatewayKey]) -> Void) {
        sources.withLock { sources in
            change(&sources)
            enforce(sources.users?.following(sources.applications), sources.admittedKeys)
        }
    }
}

extension Admissions.Sources {
    var admittedKeys: [GatewayKey] {
        applications.entries(file: gatewayKeys?.keys ?? [], seed: gatewayKeys?.seed ?? ApplicationList())
    }
}
