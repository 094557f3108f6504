package import ClusterCore

/// What the admin port asks of any process behind it.
package protocol MonitoredProcess: Sendable {
    /// Nil for a gateway or a bridge.
    var asNode: (any NodeAdministration)? { get }

    /// Counters and gauges in Prometheus' text format.
    func metrics() async -> String

    /// Whether all event loops are running. False gets the process restarted.
    func liveness() async -> Bool

    /// Whether clients may be sent here.
    func readiness() async -> Readiness
}

/// What the admin port asks of a node or a gateway.
package protocol ProcessAdministration: MonitoredProcess {
    /// Starts a hot restart. For one node, it returns when the preflight has passed.
    func restart(_ request: RestartRequest) async throws(AdministrationError) -> TaskReport

    /// The settings in effect.
    func settings() async -> SettingsReport

    /// Running and recently ended tasks.
    func tasks(_ reach: Reach) async -> TaskList

    /// The end of this node's log.
    func log() async -> LogReport

    /// Reads the settings again, and the files that they name. Where something cannot be used, nothing changes.
    func reload() async throws(AdministrationError) -> ReloadReport

    /// A node checks all members, and a gateway only itself.
    func runDoctorCheck() async throws(AdministrationError) -> DoctorReport
}

extension NodeAdministration {
    package var asNode: (any NodeAdministration)? { self }
}

/// What the admin port asks of a node only.
package protocol NodeAdministration: ProcessAdministration, TenantAdministration {
    /// The cluster as this node sees it.
    func status() async -> ClusterStatus

    /// Who owns how much of the ring, and where `key` lives.
    func ring(key: NamedKey?) async -> RingReport

    /// Starts to drain a node, or returns the drain that is already running. `node` is a name or an address. `force`
    /// proceeds even if too few replicas or too little memory would remain. `caller` is who requested it.
    func drain(node: String, force: Bool, by caller: String) async throws(AdministrationError) -> TaskReport

    /// Cancels a drain.
    func undrain(node: String) async throws(AdministrationError) -> TaskReport

    /// Makes the cluster forget a member that is down and will not return. `node` is a name or an address.
    func forget(node: String) async throws(AdministrationError) -> MembersReport

    /// Makes the node form a cluster with the seeds that answer, without a majority of them.
    func form() async throws(AdministrationError) -> MembersReport

    /// The cluster version and the state of an upgrade.
    func upgradeState() async throws(AdministrationError) -> UpgradeReport

    /// Holds, resumes or finalizes an upgrade. Finalizing returns when the cluster version has been raised.
    func upgrade(_ request: UpgradeRequest) async throws(AdministrationError) -> UpgradeReport

    /// The cluster's keys and who has them.
    func keyRing() async throws(AdministrationError) -> KeyRingReport

    /// The key that this node encrypts with.
    func exportKey() async throws(AdministrationError) -> ExportedKey

    /// Changes the cluster keys on this node, which then sends them to the others.
    func change(_ request: KeyRingRequest) async throws(AdministrationError) -> KeyRingReport

    /// Ends the rebalance pause on all reachable members, so that they remove failed members from the ring.
    func resumeRebalancing() async throws(AdministrationError) -> ResumptionReport

    /// This node's statistics.
    func statistics() async -> StatisticsReport

    /// The samples of the last hour that ended after `since`, in seconds since 1970.
    func history(_ reach: Reach, since: UInt64) async -> HistoryReport

    /// For the keys in reports to callers who may not read values.
    var sessionMask: SessionMask { get }

    /// What clients asked for in the last minute.
    func traffic(_ reach: Reach) async -> TrafficReport

    /// What fills the cache, and the hit ratio at other capacities.
    func memory(_ reach: Reach) async -> MemoryReport

    /// What an operation would do. `target` is a node's name or address; for a flush a tenant, or nil.
    func preview(
        _ operation: Preview.Operation,
        target: String?,
        force: Bool
    ) async throws(AdministrationError) -> Preview

    /// Returns once the matching items are gone from all nodes. The request must have no `problem`, here and in `preview`.
    func flush(_ request: PrefixFlushRequest) async throws(AdministrationError)

    /// What that would remove.
    func preview(_ request: PrefixFlushRequest) async throws(AdministrationError) -> Preview

    /// The key's metadata at each owner. This does not count as a read.
    func inspect(_ key: NamedKey, _ reach: Reach) async throws(AdministrationError) -> KeyReport

    /// Does what a client would. Returns the value of a get, else nothing; throws `miss` where a get or a delete finds none.
    func run(_ request: ItemRequest) async throws(AdministrationError) -> [UInt8]

    /// The cluster's status and the statistics of all nodes, without waiting for unresponsive ones.
    func overview() async -> OverviewReport

    /// Forwards a GET of `target` to a member, and returns the HTTP status and body; nil if `node` is this node.
    func ask(node: String, _ target: String) async throws(AdministrationError) -> (status: Int, body: [UInt8])?

    /// The settings of all members. Takes a second if one does not respond.
    func compareSettings() async throws(AdministrationError) -> SettingsComparison

    /// The node's own events and `changes`, which were made through it; for the cluster, also those of the others.
    func events(_ reach: Reach, changes: [ChangeReport]) async -> EventList

}

/// A hot restart. It names no program, arguments or environment: those are fixed when a node starts.
package struct RestartRequest: Codable, Hashable, Sendable {
    /// A name or an address; nil for the node that is asked.
    package var node: String?
    package var isAll: Bool
    /// Only run the preflight.
    package var isDryRun: Bool
    /// Restart even if items are lost or the cluster is degraded.
    package var isForced: Bool
    package var caller: String

    package init(node: String?, isAll: Bool = false, isDryRun: Bool = false, isForced: Bool, caller: String) {
        self.node = node
        self.isAll = isAll
        self.isDryRun = isDryRun
        self.isForced = isForced
        self.caller = caller
    }
}

/// Which nodes a response covers.
package enum Reach: Hashable, Sendable {
    /// The responding node only: for `?node=NAME`, and for requests between members.
    case node
    /// All members that answer it.
    case cluster
}

/// Whether a node may serve, and what it waits for.
package struct Readiness: Codable, Hashable, Sendable {
    package var ready: Bool
    /// One line each. A node that is ready may have one too: a problem that all nodes share.
    package var reasons: [String]

    package init(ready: Bool, reasons: [String] = []) {
        self.ready = ready
        self.reasons = reasons
    }
}

/// Why a request was not carried out.
package enum AdministrationError: Error, Hashable, Sendable {
    /// No member has that name or address. `members` are the names of the existing ones.
    case unknownNode(String, members: [String] = [])
    /// A safety check refused it; `detail` has the numbers. `check` is a word such as `copies` or `memory`.
    case refused(check: String, detail: String)
    /// The node cannot respond or act now; a retry may succeed.
    case unavailable(String)
    /// The request is malformed; the text gives the expected form.
    case malformed(String)
    /// There is no such item.
    case miss
}
