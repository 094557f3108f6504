import Accounts

/// The routes of the admin port, as servers and clients name them: `api.status`.
package let api = AdminAPI()

/// Each stored property declares a route; `ops/api.json` describes them in full.
package struct AdminAPI: Sendable {
    /// All routes by their paths.
    static let routes = Dictionary(
        uniqueKeysWithValues: Mirror(reflecting: api).children.compactMap { ($0.value as? any DeclaredRoute)?.route }
            .map { ($0.path, $0) }
    )

    // MARK: - Probes and scrapers

    package let livez = Get<AdminResponse>(
        "/livez",
        nil,
        "Liveness probe: 200 if all event loops are running, otherwise 503.",
        traits: [.forProbes]
    )
    package let readyz = Get<AdminResponse>(
        "/readyz",
        nil,
        "Readiness probe: 200 if the node can serve clients, otherwise 503; '?verbose' adds the reasons.",
        traits: [.forProbes]
    )
    package let version = Get<VersionReport>(
        "/version",
        nil,
        "Returns the program's name and version.",
        traits: [.forProbes]
    )
    package let metrics = Get<AdminResponse>(
        "/metrics",
        .read,
        "Returns metrics in the Prometheus text format.",
        traits: [.forProbes]
    )

    // MARK: - Reports

    package let access = Get<AccessReport>(
        "/v1/access",
        nil,
        "Returns the caller's identity and role.",
        traits: [.neverForwarded]
    )
    package let status = Get<ClusterStatus>("/v1/status", .read, "Returns the cluster status as seen by this node.")
    package let ring = Get<RingReport>(
        "/v1/ring",
        .read,
        "Returns each node's share of the ring; '?key=KEY&tenant=TENANT' adds the placement of a key."
    )
    package let tasks = Get<TaskList>(
        "/v1/tasks",
        .read,
        "Lists running drains and restarts, and the last 50 finished ones."
    )
    package let events = Get<EventList>(
        "/v1/events",
        .read,
        "Lists membership events, flushes, gateways' events and admin changes; '?tenant=NAME' filters."
    )
    package let figures = Get<StatisticsReport>(
        "/v1/figures",
        .read,
        "Returns this node's request, latency and memory statistics."
    )
    package let overview = Get<OverviewReport>(
        "/v1/overview",
        .read,
        "Returns the cluster status and each node's current statistics."
    )
    package let history = Get<HistoryReport>(
        "/v1/history",
        .read,
        "Returns the cluster's last hour, or the last day of '?tenant=NAME'; '?since=UNIX-SECONDS' limits the range."
    )
    package let traffic = Get<TrafficReport>(
        "/v1/traffic",
        .read,
        "Returns the hot keys, prefixes and tenants of the last minute.",
        traits: [.showsKeys]
    )
    package let memory = Get<MemoryReport>(
        "/v1/memory",
        .read,
        "Returns what fills the cache, and the predicted hit ratio at other capacities.",
        traits: [.showsKeys]
    )
    package let live = Get<AdminResponse>(
        "/v1/live",
        .read,
        "Streams the overview, events, history and traffic as server-sent events.",
        traits: [.neverForwarded]
    )
    package let log = Get<LogReport>("/v1/log", .read, "Returns this node's most recent log lines.")
    package let preview = Get<Preview>(
        "/v1/preview",
        .read,
        "Previews an operation: '?act=drain|undrain|forget|flush|form|finalize&target=NAME&force'."
    )
    package let doctor = Post<NoFields, DoctorReport>(
        "/v1/doctor",
        .read,
        "Runs diagnostic checks between the members.",
        seconds: 15
    )

    // MARK: - Items

    package let key = Get<KeyReport>(
        "/v1/key",
        .read,
        "Returns the metadata of '?key=KEY&tenant=TENANT' on its nodes, or why it is missing.",
        traits: [.showsKeys]
    )
    package let value = Get<AdminResponse>(
        "/v1/value",
        .admin,
        "Returns the raw value of '?key=KEY&tenant=TENANT', or 404 on a miss.",
        traits: [.aboutValue, .repeated],
        parameters: ["key", "tenant"],
        seconds: 60
    )
    package let valueSet = Post<[UInt8], NoFields>(
        "/v1/value/set",
        .admin,
        "Stores the request body as an item: '?key=KEY&tenant=TENANT&seconds=N&flags=N'.",
        traits: [.aboutValue, .repeated],
        parameters: ["key", "tenant", "seconds", "flags"],
        seconds: 60
    )
    package let valueDelete = Post<NoFields, NoFields>(
        "/v1/value/delete",
        .admin,
        "Deletes '?key=KEY&tenant=TENANT'; returns 404 if the item does not exist.",
        traits: [.aboutValue, .repeated],
        parameters: ["key", "tenant"],
        seconds: 60
    )
    package let flush = Post<FlushRequest, NoFields>(
        "/v1/flush",
        .admin,
        #"Flushes all items with {}, or the items of one tenant with {"tenant":"NAME"}."#,
        seconds: 60
    )
    package let flushPrefix = Post<PrefixFlushRequest, NoFields>(
        "/v1/flush/prefix",
        .admin,
        #"Flushes by prefix: {"prefixes":["P"],"except":["P"],"exceptSessions":false,"tenant":"NAME"}."#,
        seconds: 60
    )
    package let flushEstimate = Post<PrefixFlushRequest, Preview>(
        "/v1/flush/estimate",
        .read,
        #"Previews a flush by prefix: {"prefixes":["P"],"except":["P"],"exceptSessions":false,"tenant":"NAME"}."#,
        traits: [.showsKeys]
    )

    // MARK: - Settings

    package let settings = Get<SettingsReport>(
        "/v1/settings",
        .read,
        "Lists this node's settings and the source of each value."
    )
    package let settingsCompare = Post<NoFields, SettingsComparison>(
        "/v1/settings/compare",
        .read,
        "Returns the settings of all members for comparison."
    )
    package let reload = Post<ReloadRequest, ReloadReport>(
        "/v1/reload",
        .operate,
        #"Reloads the settings of this node, or of a member with {"node":"NAME"}."#,
        traits: [.bodyOptional]
    )

    // MARK: - Members

    package let restart = Post<RestartOptions, TaskReport>(
        "/v1/restart",
        .operate,
        #"Restarts a node or all nodes in place: {"node":"NAME","all":false,"dryRun":false,"force":false}."#,
        traits: [.startsTask, .forceNeedsAdmin],
        seconds: 60
    )
    package let drain = Post<DrainRequest, TaskReport>(
        "/v1/drain",
        .operate,
        #"Moves a node's data to other nodes, then stops it: {"node":"NAME","force":false}."#,
        traits: [.startsTask]
    )
    package let undrain = Post<NodeChoice, TaskReport>("/v1/undrain", .operate, #"Cancels a drain: {"node":"NAME"}."#)
    package let brakeRelease = Post<NoFields, ResumptionReport>(
        "/v1/brake/release",
        .operate,
        "Ends a rebalance pause and removes down members from the ring."
    )
    package let forget = Post<NodeChoice, MembersReport>(
        "/v1/forget",
        .admin,
        #"Permanently removes a member that is down: {"node":"NAME"}."#
    )
    package let form = Post<NoFields, MembersReport>(
        "/v1/form",
        .admin,
        "Force-bootstraps a cluster without a quorum. This can cause a split brain."
    )

    // MARK: - Upgrades

    package let upgrade = Get<UpgradeReport>(
        "/v1/upgrade",
        .read,
        "Returns the cluster version and the state of an upgrade."
    )
    package let upgradeFinalize = Post<NoFields, UpgradeReport>(
        "/v1/upgrade/finalize",
        .admin,
        "Raises the cluster version now. This cannot be undone.",
        seconds: UpgradeRequest.finalizeSecondsMax + 5
    )
    package let upgradeHold = Post<NoFields, UpgradeReport>(
        "/v1/upgrade/hold",
        .operate,
        "Suspends the automatic finalization of an upgrade."
    )
    package let upgradeResume = Post<NoFields, UpgradeReport>(
        "/v1/upgrade/resume",
        .operate,
        "Resumes the automatic finalization of an upgrade."
    )

    // MARK: - Cluster keys

    package let keyring = Get<KeyRingReport>(
        "/v1/keyring",
        .read,
        "Lists the ids of the cluster keys and the nodes that have each key."
    )
    package let keyringInstall = Post<KeyInstallation, KeyRingReport>(
        "/v1/keyring/install",
        .admin,
        #"Installs a cluster key: {"key":"BASE64"}, or {} to generate one."#
    )
    package let keyringUse = Post<ClusterKeyChoice, KeyRingReport>(
        "/v1/keyring/use",
        .admin,
        #"Makes all nodes encrypt with a key: {"id":"ID","force":false}."#
    )
    package let keyringRemove = Post<ClusterKeyChoice, KeyRingReport>(
        "/v1/keyring/remove",
        .admin,
        #"Removes a cluster key from all nodes: {"id":"ID","force":false}."#
    )
    package let keyringExport = Post<NoFields, ExportedKey>(
        "/v1/keyring/export",
        .admin,
        "Returns the active cluster key, which is a secret."
    )

    // MARK: - Applications

    package let apps = Get<ApplicationReports>("/v1/apps", .read, "Lists the applications.")
    package let appsAdd = Post<ApplicationRequest, ApplicationOutcome>(
        "/v1/apps/add",
        .admin,
        #"Adds an application: {"name":"NAME","user":"LINE","gatewayKey":"LINE","dryRun":false}."#,
        seconds: 60
    )
    package let appsSet = Post<ApplicationRequest, ApplicationOutcome>(
        "/v1/apps/set",
        .admin,
        #"Changes an application: {"name":"NAME","sessions":"sid:","cacheAside":"*","reserve":"20%"}."#,
        fields: ["name", "sessions", "cacheAside", "reserve", "dryRun"],
        seconds: 60
    )
    package let appsRemove = Post<ApplicationRequest, ApplicationOutcome>(
        "/v1/apps/remove",
        .admin,
        #"Revokes an application and flushes its items: {"name":"NAME"}."#,
        fields: ["name", "dryRun"],
        seconds: 60
    )
    package let appsExport = Post<NoFields, ExportedApplications>(
        "/v1/apps/export",
        .admin,
        "Returns the records of all applications and credentials, which have secrets."
    )
    package let credentials = Get<CredentialReports>(
        "/v1/credentials",
        .read,
        "Lists the cluster's users, gateway keys and tokens."
    )
    package let credentialsAdd = Post<CredentialRequest, CredentialOutcome>(
        "/v1/credentials/add",
        .admin,
        #"Adds a user, gateway key or token: {"name":"NAME","kind":"token","line":"LINE"}."#,
        fields: ["name", "kind", "line"],
        seconds: 60
    )
    package let credentialsRemove = Post<CredentialRequest, CredentialOutcome>(
        "/v1/credentials/remove",
        .admin,
        #"Revokes credentials: {"name":"NAME","ids":["ID"]}."#,
        fields: ["name", "ids"],
        seconds: 60
    )
    package let tenants = Get<TenantList>(
        "/v1/tenants",
        .read,
        "Returns each application's current statistics; '?tenant=NAME' returns one, with its hosts."
    )
    package let tenantKeys = Post<TenantKeys.Request, TenantKeys>(
        "/v1/tenants/keys",
        .admin,
        #"Lists an application's keys in pages: {"tenant":"NAME"}, then also with "cursor"."#,
        traits: [.repeated],
        seconds: 15
    )
    package let tenantWatch = Post<TenantRequests.Subscription, TenantRequests>(
        "/v1/tenants/watch",
        .admin,
        #"Returns an application's requests since the last call with {"tenant":"NAME","id":N}."#,
        traits: [.repeated]
    )

    // MARK: - Bridges

    package let bridge = Get<BridgeReport>(
        "/v1/bridge",
        .read,
        "Returns a bridge's phase, its progress and the next step.",
        traits: [.neverForwarded]
    )
    package let bridgeStep = Post<BridgeStepRequest, BridgeReport>(
        "/v1/bridge/step",
        .admin,
        #"Changes a bridge's phase: {"step":"switch"}, "back" or "finish"."#,
        seconds: 60
    )
    package let bridgeKeys = Post<BridgeKeysRequest, BridgeKeysReport>(
        "/v1/bridge/keys",
        .admin,
        #"Lists the keys that a bridge has not moved: {} at first, then {"cursor":N}."#,
        seconds: 60
    )
}
