import Accounts

/// The routes of the admin port; `ops/api.json` describes them in full.
enum Route: String, CaseIterable {
    case livez = "/livez"
    case readyz = "/readyz"
    case version = "/version"
    case metrics = "/metrics"
    case access = "/v1/access"
    case status = "/v1/status"
    case ring = "/v1/ring"
    case tasks = "/v1/tasks"
    case events = "/v1/events"
    case settings = "/v1/settings"
    case keyring = "/v1/keyring"
    case figures = "/v1/figures"
    case overview = "/v1/overview"
    case history = "/v1/history"
    case traffic = "/v1/traffic"
    case tenants = "/v1/tenants"
    case tenantKeys = "/v1/tenants/keys"
    case tenantWatch = "/v1/tenants/watch"
    case memory = "/v1/memory"
    case live = "/v1/live"
    case log = "/v1/log"
    case preview = "/v1/preview"
    case key = "/v1/key"
    case value = "/v1/value"
    case valueSet = "/v1/value/set"
    case valueDelete = "/v1/value/delete"
    case flush = "/v1/flush"
    case flushPrefix = "/v1/flush/prefix"
    case flushEstimate = "/v1/flush/estimate"
    case doctor = "/v1/doctor"
    case settingsCompare = "/v1/settings/compare"
    case reload = "/v1/reload"
    case restart = "/v1/restart"
    case drain = "/v1/drain"
    case undrain = "/v1/undrain"
    case brakeRelease = "/v1/brake/release"
    case forget = "/v1/forget"
    case form = "/v1/form"
    case upgrade = "/v1/upgrade"
    case upgradeFinalize = "/v1/upgrade/finalize"
    case upgradeHold = "/v1/upgrade/hold"
    case upgradeResume = "/v1/upgrade/resume"
    case keyringInstall = "/v1/keyring/install"
    case keyringUse = "/v1/keyring/use"
    case keyringRemove = "/v1/keyring/remove"
    case keyringExport = "/v1/keyring/export"
    case apps = "/v1/apps"
    case appsAdd = "/v1/apps/add"
    case appsSet = "/v1/apps/set"
    case appsRemove = "/v1/apps/remove"
    case appsExport = "/v1/apps/export"
    case bridge = "/v1/bridge"
    case bridgeStep = "/v1/bridge/step"
    case bridgeKeys = "/v1/bridge/keys"

    /// Its method; the role that is needed, if any; and a sentence for the manual.
    var definition: (method: String, role: Role?, about: String) {
        switch self {
        case .livez: ("GET", nil, "Liveness probe: 200 if all event loops are running, otherwise 503.")
        case .readyz:
            (
                "GET", nil,
                "Readiness probe: 200 if the node can serve clients, otherwise 503; '?verbose' adds the reasons."
            )
        case .version: ("GET", nil, "Returns the program's name and version.")
        case .metrics: ("GET", .read, "Returns metrics in the Prometheus text format.")
        case .access: ("GET", nil, "Returns the caller's identity and role.")
        case .status: ("GET", .read, "Returns the cluster status as seen by this node.")
        case .ring:
            (
                "GET", .read,
                "Returns each node's share of the ring; '?key=KEY&tenant=TENANT' adds the placement of a key."
            )
        case .tasks: ("GET", .read, "Lists running drains and restarts, and the last 50 finished ones.")
        case .events:
            (
                "GET", .read,
                "Lists membership events, flushes, gateways' events and admin changes; '?tenant=NAME' filters."
            )
        case .settings: ("GET", .read, "Lists this node's settings and the source of each value.")
        case .keyring: ("GET", .read, "Lists the ids of the cluster keys and the nodes that have each key.")
        case .figures: ("GET", .read, "Returns this node's request, latency and memory statistics.")
        case .overview: ("GET", .read, "Returns the cluster status and each node's current statistics.")
        case .history:
            (
                "GET", .read,
                "Returns the cluster's last hour, or the last day of '?tenant=NAME'; '?since=UNIX-SECONDS' limits the range."
            )
        case .tenants:
            ("GET", .read, "Returns each application's current statistics; '?tenant=NAME' returns one, with its hosts.")
        case .tenantKeys:
            ("POST", .admin, #"Lists an application's keys in pages: {"tenant":"NAME"}, then also with "cursor"."#)
        case .tenantWatch:
            ("POST", .admin, #"Returns an application's requests since the last call with {"tenant":"NAME","id":N}."#)
        case .traffic: ("GET", .read, "Returns the hot keys, prefixes and tenants of the last minute.")
        case .memory: ("GET", .read, "Returns what fills the cache, and the predicted hit ratio at other capacities.")
        case .live: ("GET", .read, "Streams the overview, events, history and traffic as server-sent events.")
        case .log: ("GET", .read, "Returns this node's most recent log lines.")
        case .preview:
            ("GET", .read, "Previews an operation: '?act=drain|undrain|forget|flush|form|finalize&target=NAME&force'.")
        case .key:
            ("GET", .read, "Returns the metadata of '?key=KEY&tenant=TENANT' on its nodes, or why it is missing.")
        case .value: ("GET", .admin, "Returns the raw value of '?key=KEY&tenant=TENANT', or 404 on a miss.")
        case .valueSet:
            ("POST", .admin, "Stores the request body as an item: '?key=KEY&tenant=TENANT&seconds=N&flags=N'.")
        case .valueDelete: ("POST", .admin, "Deletes '?key=KEY&tenant=TENANT'; returns 404 if the item does not exist.")
        case .flush: ("POST", .admin, #"Flushes all items with {}, or the items of one tenant with {"tenant":"NAME"}."#)
        case .flushPrefix:
            (
                "POST", .admin,
                #"Flushes by prefix: {"prefixes":["P"],"except":["P"],"exceptSessions":false,"tenant":"NAME"}."#
            )
        case .flushEstimate:
            (
                "POST", .read,
                #"Previews a flush by prefix: {"prefixes":["P"],"except":["P"],"exceptSessions":false,"tenant":"NAME"}."#
            )
        case .doctor: ("POST", .read, "Runs diagnostic checks between the members.")
        case .settingsCompare: ("POST", .read, "Returns the settings of all members for comparison.")
        case .reload: ("POST", .operate, #"Reloads the settings of this node, or of a member with {"node":"NAME"}."#)
        case .restart:
            (
                "POST", .operate,
                #"Restarts a node or all nodes in place: {"node":"NAME","all":false,"dryRun":false,"force":false}."#
            )
        case .drain:
            ("POST", .operate, #"Moves a node's data to other nodes, then stops it: {"node":"NAME","force":false}."#)
        case .undrain: ("POST", .operate, #"Cancels a drain: {"node":"NAME"}."#)
        case .brakeRelease: ("POST", .operate, "Ends a rebalance pause and removes down members from the ring.")
        case .forget: ("POST", .admin, #"Permanently removes a member that is down: {"node":"NAME"}."#)
        case .form: ("POST", .admin, "Force-bootstraps a cluster without a quorum. This can cause a split brain.")
        case .upgrade: ("GET", .read, "Returns the cluster version and the state of an upgrade.")
        case .upgradeFinalize: ("POST", .admin, "Raises the cluster version now. This cannot be undone.")
        case .upgradeHold: ("POST", .operate, "Suspends the automatic finalization of an upgrade.")
        case .upgradeResume: ("POST", .operate, "Resumes the automatic finalization of an upgrade.")
        case .keyringInstall: ("POST", .admin, #"Installs a cluster key: {"key":"BASE64"}, or {} to generate one."#)
        case .keyringExport: ("POST", .admin, "Returns the active cluster key, which is a secret.")
        case .keyringUse: ("POST", .admin, #"Makes all nodes encrypt with a key: {"id":"ID","force":false}."#)
        case .keyringRemove: ("POST", .admin, #"Removes a cluster key from all nodes: {"id":"ID","force":false}."#)
        case .apps: ("GET", .read, "Lists the applications.")
        case .appsAdd:
            ("POST", .admin, #"Adds an application: {"name":"NAME","user":"LINE","gatewayKey":"LINE","dryRun":false}."#)
        case .appsSet: ("POST", .admin, #"Changes an application: {"name":"NAME","sessions":"all","reserve":"20%"}."#)
        case .appsRemove: ("POST", .admin, #"Revokes an application and flushes its items: {"name":"NAME"}."#)
        case .appsExport: ("POST", .admin, "Returns the records of all applications, which have secrets.")
        case .bridge: ("GET", .read, "Returns a bridge's phase, its progress and the next step.")
        case .bridgeStep: ("POST", .admin, #"Changes a bridge's phase: {"step":"switch"}, "back" or "finish"."#)
        case .bridgeKeys:
            ("POST", .admin, #"Lists the keys that a bridge has not moved: {} at first, then {"cursor":N}."#)
        }
    }

    /// Whether probes and scrapers ask for it.
    var isForProbes: Bool { [.livez, .readyz, .version, .metrics].contains(self) }

    /// Whether its response reveals cache keys.
    var showsKeys: Bool { [.traffic, .memory, .key, .flushEstimate].contains(self) }

    /// Whether it reads or writes a value.
    var isAboutValue: Bool { [.value, .valueSet, .valueDelete].contains(self) }

    /// Whether it concerns single items or pages of keys, so that the audit trail only counts its repeats.
    var isRepeated: Bool { isAboutValue || [.tenantKeys, .tenantWatch].contains(self) }

    /// Whether a member may forward it to another.
    var isForMembers: Bool {
        definition.method == "GET" && definition.role ?? .read == .read && ![.live, .access, .bridge].contains(self)
    }
}
