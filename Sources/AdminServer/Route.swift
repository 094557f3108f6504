import Accounts

/// What there is at the admin port; `ops/api.json` describes it in full.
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
    case live = "/v1/live"
    case log = "/v1/log"
    case preview = "/v1/preview"
    case key = "/v1/key"
    case value = "/v1/value"
    case valueSet = "/v1/value/set"
    case valueDelete = "/v1/value/delete"
    case flush = "/v1/flush"
    case doctor = "/v1/doctor"
    case settingsCompare = "/v1/settings/compare"
    case reload = "/v1/reload"
    case drain = "/v1/drain"
    case undrain = "/v1/undrain"
    case brakeRelease = "/v1/brake/release"
    case forget = "/v1/forget"
    case form = "/v1/form"
    case keyringInstall = "/v1/keyring/install"
    case keyringUse = "/v1/keyring/use"
    case keyringRemove = "/v1/keyring/remove"

    /// Its method; the role that is needed, if any; and a sentence for the manual.
    var terms: (method: String, role: Role?, about: String) {
        switch self {
        case .livez: ("GET", nil, "Whether all loops of the node turn: 200, or 503.")
        case .readyz: ("GET", nil, "Whether clients may be sent here: 200, or 503; '?verbose' says why not.")
        case .version: ("GET", nil, "The program's name and version.")
        case .metrics: ("GET", .read, "Counters, gauges and histograms in Prometheus' text format.")
        case .access: ("GET", nil, "What whoever asks may do.")
        case .status: ("GET", .read, "The cluster as this node sees it.")
        case .ring: ("GET", .read, "Who owns how much of the ring; with '?key=KEY&tenant=TENANT' where a key lives.")
        case .tasks: ("GET", .read, "Drains that go on, and the last 50 that have ended.")
        case .events: ("GET", .read, "What happened to the members, and who changed what through any of them.")
        case .settings: ("GET", .read, "What this node runs with, and where each value came from.")
        case .keyring: ("GET", .read, "The ids of the cluster's keys, and who has them.")
        case .figures: ("GET", .read, "What this node does and has: requests, latencies, memory.")
        case .overview: ("GET", .read, "The status, and what each node does now.")
        case .history: ("GET", .read, "The last hour of all nodes together; '?since=UNIX-SECONDS' for less.")
        case .traffic: ("GET", .read, "Hot keys, prefixes and tenants of the last minute.")
        case .live: ("GET", .read, "Overview, events, history and traffic as server-sent events.")
        case .log: ("GET", .read, "The end of this node's log.")
        case .preview: ("GET", .read, "What an act would do: '?act=drain|undrain|forget|flush|form&target=NAME&force'.")
        case .key: ("GET", .read, "What each owner has of '?key=KEY&tenant=TENANT', but the value.")
        case .value: ("GET", .admin, "The value of '?key=KEY&tenant=TENANT' as it is; 404 for a miss.")
        case .valueSet: ("POST", .admin, "Stores the body: '?key=KEY&tenant=TENANT&seconds=N&flags=N'.")
        case .valueDelete: ("POST", .admin, "Deletes '?key=KEY&tenant=TENANT'; 404 where it was not there.")
        case .flush: ("POST", .admin, #"Drops all items: {}, or {"tenant":"NAME"}."#)
        case .doctor: ("POST", .read, "What the members need from each other, tested now.")
        case .settingsCompare: ("POST", .read, "What all members run with.")
        case .reload: ("POST", .operate, "Reads this node's settings again.")
        case .drain:
            ("POST", .operate, #"Moves all that a node has elsewhere, then ends it: {"node":"NAME","force":false}."#)
        case .undrain: ("POST", .operate, #"Cancels a drain: {"node":"NAME"}."#)
        case .brakeRelease: ("POST", .operate, "Takes members that are down out of the ring now.")
        case .forget: ("POST", .admin, #"Says that a member that is down will not return: {"node":"NAME"}."#)
        case .form: ("POST", .admin, "Forms a cluster without a majority of the seeds.")
        case .keyringInstall: ("POST", .admin, #"Adds a key: {"key":"BASE64"}, or {} to have one drawn."#)
        case .keyringUse: ("POST", .admin, #"Has all nodes seal with a key: {"id":"ID","force":false}."#)
        case .keyringRemove: ("POST", .admin, #"Has all nodes trust a key no more: {"id":"ID","force":false}."#)
        }
    }

    /// Whether probes and scrapers ask for it.
    var isForProbes: Bool { [.livez, .readyz, .version, .metrics].contains(self) }

    /// Whether it tells which keys there are.
    var showsKeys: Bool { self == .traffic || self == .key }

    /// Whether it reads or writes a value.
    var isAboutValue: Bool { [.value, .valueSet, .valueDelete].contains(self) }

    /// Whether one member may ask it of another.
    var isForMembers: Bool { terms.method == "GET" && terms.role ?? .read == .read && self != .live && self != .access }
}
