public import ClusterCore

/// The cluster as one node sees it: the answer to `GET /v1/status`. Names and meanings stay as they are within v1.
package struct ClusterStatus: Codable, Hashable, Sendable {
    /// The cluster's name.
    @Reported package var cluster = ""
    /// The name of the node that answers.
    package var node = ""
    /// The version of the answering node's program.
    @Reported package var version = ""
    /// Whether the answering node may serve clients.
    package var ready = false
    /// The cluster's number of replicas of each item, not counting the primary.
    @Reported package var replicas = 0
    /// The partition policy in force: `auto`, `safe` or `available`.
    @Reported package var partition = ""
    /// For how long a node may be unreachable before it is fenced.
    package var fenceDelayMilliseconds: Int?
    /// Nil while cache-aside is off.
    package var cacheAside: CacheAsideStatus?
    /// The member that leads the cluster log, by name; nil while the answering node knows none.
    package var leader: String?
    /// The cluster's health; nil from a node that has ended.
    package var health: HealthReport?
    package var ring = RingSummary()
    /// Sorted by name.
    package var members: [MemberStatus] = []
    /// Running ones, and those that ended within the last minute.
    @Reported package var tasks: [TaskReport] = []
    /// Nil while the cluster has no id.
    package var clusterId: HexHash?
    /// Nil from a node that has not joined a cluster yet; so is `upgrade`.
    package var clusterVersion: Int?
    package var upgrade: UpgradeReport?
    /// The gateways that are connected to the answering node; nil if there are none.
    package var gateways: Int?
    /// Problems that do not affect the health, a sentence each; nil if there are none.
    package var warnings: [String]?
    /// The members whose own cluster-wide settings are not those that the cluster has adopted; nil if there are none.
    package var membersWithOtherSettings: [String]?
    /// Nil unless an outage has ended within the last hour.
    package var lastOutage: OutageReport?
    /// Nil if there are none.
    package var withoutLocalReads: [LocalReadGap]?

    package static let empty = Self()

    /// The member with that name, id or address.
    package func member(_ name: String) -> MemberStatus? {
        members.first { [$0.name, $0.id.description, $0.client, $0.cluster, $0.admin].contains(name) }
    }

    /// Whether any member has a disk tier.
    package var hasDiskTier: Bool { members.contains { $0.diskTier != nil } }

    /// The health level; nil if the node reports none, or one that this release does not know.
    package var level: HealthReport.Level? { health.flatMap { $0.level.isKnown ? $0.level : nil } }

    /// Whether a replica, a slice, a member or a vote is missing. Rebalancing alone does not count.
    package var isIncomplete: Bool {
        ring.slices.short > 0 || ring.slices.unavailable > 0
            || members.contains { $0.lifecycle != .left && ($0.liveness != .alive || $0.diskFailed) }
    }

    /// Whether nothing is missing or rebalancing, and every member is up and not damped, or has left.
    package var isSettled: Bool {
        !isIncomplete && ring.slices.settled == ring.slices.total
            && members.allSatisfy { ($0.lifecycle == .up && !$0.damped) || $0.lifecycle == .left }
    }
}

/// The cluster's health, as the responding node sees it.
package struct HealthReport: Codable, Hashable, Sendable {
    package struct Level: OpenEnumeration, Comparable {
        package let rawValue: String

        package init(rawValue: String) { self.rawValue = rawValue }

        package static let ok = Level(rawValue: "ok")
        /// Only planned rebalancing is in progress.
        package static let changing = Level(rawValue: "changing")
        /// All slices are served, but the next failure would lose items or service.
        package static let atRisk = Level(rawValue: "at risk")
        /// Some requests wait or fail.
        package static let degraded = Level(rawValue: "degraded")
        /// This side serves nothing.
        package static let down = Level(rawValue: "down")

        private static let ranking: [Level] = [.ok, .changing, .atRisk, .degraded, .down]

        /// False for a level of a later release, which sorts last.
        package var isKnown: Bool { Self.ranking.contains(self) }

        package static func < (left: Level, right: Level) -> Bool {
            ranking.firstIndex(of: left) ?? .max < ranking.firstIndex(of: right) ?? .max
        }
    }

    package var level = Level.down
    /// A summary of the health.
    @Reported package var sentence = ""
    /// The cause; nil if the summary already gives it.
    package var reason: String?
    /// What to do; nil where there is nothing to do.
    package var advice: String?
    /// The failure tolerance: how many members can fail at the same time, whichever they are.
    @Reported package var losses = 0
    /// The failure tolerance as text; nil if the level is `ok`, whose summary includes it, or if nothing is served.
    package var reserve: String?

    package static let empty = Self()
}

/// The ring in a few numbers.
package struct RingSummary: Codable, Hashable, Sendable {
    /// Equal on nodes that see the same ring.
    package var hash = HexHash(0)
    /// The members in the ring. Damped ones are not counted, and a change can lag briefly while it is batched.
    @Reported package var members = 0
    package var slices = SliceCounts()
    /// The responding node's rebalance pause; nil if there is none.
    package var brake: RebalancePauseStatus?
}

/// An active rebalance pause, which delays removals from the ring.
package struct RebalancePauseStatus: Codable, Hashable, Sendable {
    /// The names of the members that failed together; empty if the responding node distrusts its own view.
    package var lost: [String]
    /// How many members the ring has.
    package var members: Int
    /// Milliseconds until it ends by itself; nil while it delays no removal.
    package var left: Int?

    package init(lost: [String], members: Int, left: Int?) {
        self.lost = lost
        self.members = members
        self.left = left
    }
}

/// Slices by their condition; one can be in several.
package struct SliceCounts: Codable, Hashable, Sendable {
    package var total = 0
    /// Served by the preferred primary, with all replicas in sync.
    package var settled = 0
    /// Slices that are moving to another primary or successor.
    package var moving = 0
    /// Slices with fewer replicas in sync than desired.
    package var short = 0
    /// Slices without a primary.
    package var unavailable = 0
}

/// One member.
package struct MemberStatus: Codable, Hashable, Sendable {
    /// The state that the member reports for itself.
    package struct Lifecycle: OpenEnumeration {
        package let rawValue: String

        package init(rawValue: String) { self.rawValue = rawValue }

        package static let joining = Lifecycle(rawValue: "joining")
        package static let up = Lifecycle(rawValue: "up")
        package static let draining = Lifecycle(rawValue: "draining")
        package static let left = Lifecycle(rawValue: "left")
    }

    /// The state that other members report for it.
    package struct Liveness: OpenEnumeration {
        package let rawValue: String

        package init(rawValue: String) { self.rawValue = rawValue }

        package static let alive = Liveness(rawValue: "alive")
        package static let suspect = Liveness(rawValue: "suspect")
        package static let down = Liveness(rawValue: "down")
    }

    package var name = ""
    package var id = NodeID(high: 0, low: 0)
    @Reported package var generation: UInt64 = 0
    package var lifecycle = Lifecycle.joining
    package var liveness = Liveness.down
    /// The member came back after it was marked down, and stays out of the ring for a while.
    @Reported package var damped = false
    /// The member's disk no longer stores the cluster log, so it does not vote until it is restarted.
    @Reported package var diskFailed = false
    /// The address for clients, `ADDRESS:PORT`.
    @Reported package var client = ""
    /// The address for other nodes.
    @Reported package var cluster = ""
    /// The address of the admin port.
    @Reported package var admin = ""
    @Reported package var zone = ""
    /// Relative to others; 1.0 is the default.
    @Reported package var weight = 0.0
    /// Slices that it is the primary of.
    @Reported package var primaries = 0
    /// Slices that it stores, as primary or as replica.
    @Reported package var copies = 0
    /// The items in memory and on disk.
    @Reported package var items = 0
    /// Bytes of memory in use.
    @Reported package var bytes = 0
    /// Bytes that it may use.
    @Reported package var memory = 0
    /// The newest peer protocol version that it supports; nil from nodes that do not report it.
    package var protocolVersion: Int?
    /// True if it was stopped on purpose. It is then shown as `stopped, expected back` instead of down.
    package var stopped: Bool?
    /// Nil without a disk tier.
    package var diskTier: DiskTierStatus?
    /// `sick`, `quarantined` or `relayed`, and why; both nil for a healthy member.
    package var impairment: String?
    package var evidence: String?
    /// The shortest of the last three round trips from the answering node; nil for that node and for one that is down.
    package var roundTripMicroseconds: Int?

    package static let empty = Self()
}

/// A long-running operation: a drain or a hot restart.
package struct TaskReport: Codable, Hashable, Sendable {
    /// The state of a task. All but `running` are final.
    package struct State: OpenEnumeration {
        package let rawValue: String

        package init(rawValue: String) { self.rawValue = rawValue }

        package static let running = State(rawValue: "running")
        package static let done = State(rawValue: "done")
        package static let failed = State(rawValue: "failed")
        package static let cancelled = State(rawValue: "cancelled")
    }

    /// Unique, and the same on all nodes.
    package var id = ""
    /// `drain` or `restart`.
    @Reported package var kind = ""
    /// The name of the node that it is about; `all` for a restart of all nodes.
    package var node = ""
    package var state = State.running
    /// Replicas that are where they belong, or nodes that have restarted.
    package var done = 0
    /// Replicas or nodes in all.
    package var total = 0
    /// Bytes moved.
    @Reported package var bytes = 0
    /// What blocks the task, or why it failed; otherwise nil.
    package var blocked: String?
    /// The operator, address and node that started the task.
    package var by: String?
    /// By the clock of the task's node.
    package var startedUnixMilliseconds: UInt64?
    /// Nil while it runs.
    package var endedUnixMilliseconds: UInt64?
    /// The average rate since the task started.
    package var bytesPerSecond: Int?
    /// An estimate from the task's rate so far; nil before anything has moved, while it is blocked, and once it has
    /// ended.
    package var secondsLeft: Int?
    /// What a running restart is doing, in words.
    package var step: String?
    /// The node's admin addresses after a restart that changes them, as `AdminPlace` reads them.
    package var adminAddresses: [String]?
    /// The changes of the settings with which a restart discards items.
    package var warnings: [String]?

    package static let restartKind = "restart"

    package static let empty = Self()
}

/// Tasks: the answer to `GET /v1/tasks`.
package struct TaskList: Codable, Hashable, Sendable {
    /// The most tasks in a list.
    package static let tasksMax = 50

    /// The newest last.
    @Reported package var tasks: [TaskReport]

    package init(tasks: [TaskReport]) {
        self.tasks = tasks
    }

    /// Merges several nodes' lists. A task's first report wins, unless only a later one shows that it has ended.
    package init(sum parts: [TaskList]) {
        let all = Dictionary(parts.flatMap(\.tasks).map { ($0.id, $0) }) { first, later in
            first.state == .running && later.state != .running ? later : first
        }
        tasks = all.values.sorted {
            ($0.startedUnixMilliseconds ?? 0, $0.id) < ($1.startedUnixMilliseconds ?? 0, $1.id)
        }
        .suffix(Self.tasksMax)
    }
}

/// The members after the change: the response to `POST /v1/forget` and `POST /v1/form`.
package struct MembersReport: Codable, Hashable, Sendable {
    /// The forgotten member as the request named it, or the node that bootstrapped the cluster.
    package var node: String
    /// The names of all members now, sorted.
    @Reported package var members: [String]

    package init(node: String, members: [String]) {
        self.node = node
        self.members = members
    }
}

/// The members that have resumed rebalancing: the response to `POST /v1/brake/release`.
package struct ResumptionReport: Codable, Hashable, Sendable {
    /// The names of members that were notified, sorted.
    @Reported package var told: [String]
    /// The names of living members that the asked node cannot reach, sorted.
    @Reported package var unreachable: [String]

    package init(told: [String], unreachable: [String]) {
        self.told = told
        self.unreachable = unreachable
    }
}

/// A 64-bit hash, written as 16 hexadecimal digits: numbers beyond 2^53 do not survive every JSON parser.
package struct HexHash: Codable, Hashable, Sendable, CustomStringConvertible {
    package var value: UInt64

    package init(_ value: UInt64) {
        self.value = value
    }

    package var description: String { hexadecimal(value) }

    package init(from decoder: any Decoder) throws {
        let text = try decoder.singleValueContainer().decode(String.self)
        guard text.utf8.count == 16, let value = UInt64(text, radix: 16) else {
            throw DecodingError.dataCorrupted(
                .init(codingPath: decoder.codingPath, debugDescription: "'\(text)' is not 16 hexadecimal digits")
            )
        }
        self.value = value
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(description)
    }
}

/// Written as 32 hexadecimal digits.
extension NodeID: Codable {
    public init(from decoder: any Decoder) throws {
        let text = try decoder.singleValueContainer().decode(String.self)
        guard let id = NodeID(text) else {
            throw DecodingError.dataCorrupted(
                .init(codingPath: decoder.codingPath, debugDescription: "'\(text)' is not 32 hexadecimal digits")
            )
        }
        self = id
    }

    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(description)
    }
}
