/// What the admin port asks of any process behind it.
package protocol MonitoredProcess: Sendable {
    /// Nil for a gateway or a bridge.
    var asNode: (any NodeAdministration)? { get }

    /// Counters and gauges in Prometheus' text format.
    func metrics() async -> String

    /// Whether all loops turn. False has the process restarted.
    func liveness() async -> Bool

    /// Whether clients may be sent here.
    func readiness() async -> Readiness
}

/// What it asks of a node or a gateway.
package protocol ProcessAdministration: MonitoredProcess {
    /// Starts a hot restart. For one node, it returns when the preflight has passed.
    func restart(_ request: RestartRequest) async throws(AdministrationError) -> TaskReport

    /// What the node runs with.
    func settings() async -> SettingsReport

    /// Tasks that go on, and the last that ended.
    func tasks(_ reach: Reach) async -> TaskList

    /// The end of this node's log.
    func log() async -> LogReport

    /// Reads the settings again, and the files that they name. Where something cannot be used, nothing changes.
    func reload() async throws(AdministrationError) -> ReloadReport
}

extension NodeAdministration {
    package var asNode: (any NodeAdministration)? { self }
}

/// What it asks of a node only.
package protocol NodeAdministration: ProcessAdministration {
    /// The cluster as this node sees it.
    func status() async -> ClusterStatus

    /// Who owns how much of the ring, and where `key` lives.
    func ring(key: NamedKey?) async -> RingReport

    /// Starts to move everything that a node has elsewhere, or returns the task that already does. `node` is a name
    /// or an address; `force` goes on where too few replicas or too little memory would remain; `caller` is who wants it.
    func drain(node: String, force: Bool, by caller: String) async throws(AdministrationError) -> TaskReport

    /// Cancels a drain.
    func undrain(node: String) async throws(AdministrationError) -> TaskReport

    /// Has the cluster forget a member that is down and will not return. `node` is a name or an address.
    func forget(node: String) async throws(AdministrationError) -> MembersReport

    /// Has the node form a cluster with the seeds that answer, without a majority of them.
    func form() async throws(AdministrationError) -> MembersReport

    /// The cluster version and the state of an upgrade.
    func upgradeState() async throws(AdministrationError) -> UpgradeReport

    /// Holds, resumes or finalizes an upgrade. Finalizing returns when the cluster version has been raised.
    func upgrade(_ request: UpgradeRequest) async throws(AdministrationError) -> UpgradeReport

    /// The cluster's keys and who has them.
    func keyRing() async throws(AdministrationError) -> KeyRingReport

    /// The key that this node encrypts with.
    func exportKey() async throws(AdministrationError) -> ExportedKey

    /// Changes the cluster's keys here; the others hear of it from this node.
    func change(_ request: KeyRingRequest) async throws(AdministrationError) -> KeyRingReport

    /// Has all members that can be reached take who is down out of the ring, although many went at once.
    func resumeRebalancing() async throws(AdministrationError) -> ResumptionReport

    /// Tests what this node and the other members need from each other; takes a second where somebody is silent.
    func runDoctorCheck() async throws(AdministrationError) -> DoctorReport

    /// What this node does and has.
    func statistics() async -> StatisticsReport

    /// The samples of the last hour that ended after `since`, in seconds since 1970.
    func history(_ reach: Reach, since: UInt64) async -> HistoryReport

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

    /// What the owners have of a key; it does not count as a read.
    func inspect(_ key: NamedKey, _ reach: Reach) async throws(AdministrationError) -> KeyReport

    /// Does what a client would. Returns the value of a get, else nothing; throws `miss` where a get or a delete finds none.
    func run(_ request: ItemRequest) async throws(AdministrationError) -> [UInt8]

    /// The cluster, and the statistics of all nodes; nobody who is silent is waited for.
    func overview() async -> OverviewReport

    /// What another member's admin port answers to a GET of `target`: an HTTP status and a body. Nil: it is this node's name.
    func ask(node: String, _ target: String) async throws(AdministrationError) -> (status: Int, body: [UInt8])?

    /// What all members run with; takes a second where somebody is silent.
    func compareSettings() async throws(AdministrationError) -> SettingsComparison

    /// The node's last events, with `changes`, which were made through it, and those made through others.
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

/// Whom an answer is about.
package enum Reach: Hashable, Sendable {
    /// The node that answers: `?node=NAME`, and what members ask each other.
    case node
    /// All members that answer it.
    case cluster
}

/// Whether a node may serve, and what it waits for.
package struct Readiness: Codable, Hashable, Sendable {
    package var ready: Bool
    /// One line each. A node that is ready may have one too: what all nodes lack.
    package var reasons: [String]

    package init(ready: Bool, reasons: [String] = []) {
        self.ready = ready
        self.reasons = reasons
    }
}

/// Why a request was not carried out.
package enum AdministrationError: Error, Hashable, Sendable {
    /// No member has that name or address; `members` are those that there are, by name.
    case unknownNode(String, members: [String] = [])
    /// A safety check speaks against it; the text has the arithmetic. `check` is a word such as `copies`, `memory`.
    case refused(check: String, detail: String)
    /// The node cannot tell or act now, and may later.
    case unavailable(String)
    /// The request is not of the form that the text names.
    case malformed(String)
    /// There is no such item.
    case miss
}
