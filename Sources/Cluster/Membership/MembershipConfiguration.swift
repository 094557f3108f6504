package import ClusterCore

/// The settings of membership; all times in milliseconds.
package struct MembershipConfiguration: Hashable, Sendable {
    /// The cluster's identity, at most 64 bytes. Nodes under another name are refused, never merged.
    package var clusterName = "henge"
    /// The newest cluster version that this node supports, 1 to 32.
    package var supportedVersion = ClusterVersion.newest
    /// This node was a member of a cluster before this start.
    package var wasMember = false
    /// The only seed is a name that may stand for several machines, and that lists them as they come and go.
    package var hasGroupSeed = false
    /// The id of the cluster whose log this node follows, or followed before this start. This is the initial value;
    /// see `Membership.setClusterID`.
    package var clusterID: UInt64?
    /// The members that it knew before this start.
    package var rememberedIDs: Set<NodeID> = []
    /// The stored cluster log names this node as the only voter.
    package var hasQuorumAlone = false
    /// How long a node that was never a member listens for an existing cluster before it forms one.
    package var listenMilliseconds: UInt64 = 0

    /// Each node probes one other per interval. Longer: less traffic, later detection.
    package var probeIntervalMilliseconds: UInt64 = 500
    /// The time from a ping until indirect probes start. A shorter one causes more of them on a slow network.
    package var directTimeoutMilliseconds: UInt64 = 150
    /// The time from an unanswered ping until its target is suspected.
    package var probeEndMilliseconds: UInt64 = 400
    /// How many others are asked for an indirect probe.
    package var indirectProbeCount = 3
    /// When an intermediary sends `nack`, in percent of the time that the prober has left.
    package var nackPercent: UInt64 = 80
    /// Local health stretches probes up to (this + 1) times.
    package var healthMax = 7
    /// From this local health score on, a node attributes failures to itself rather than to others.
    package var unwellHealth = 4

    /// Up to this many members, an update goes to all directly and is acknowledged.
    package var directMembersMax = 32
    /// A direct update without acknowledgement is sent again after this time.
    package var updateRetryMilliseconds: UInt64 = 50
    /// The most transmissions of a direct update. After that, the hash in pings triggers a repair.
    package var updateTriesMax = 8
    /// The interval between gossip rounds, in clusters larger than `directMembersMax`.
    package var gossipIntervalMilliseconds: UInt64 = 100
    /// The number of random members that each round goes to.
    package var gossipFanout = 3
    /// The most datagrams per member and round; reached only with a long queue.
    package var gossipDatagramsMax = 4
    /// The fewest transmissions of an update; 4·⌈log10(N+1)⌉ in large clusters.
    package var gossipTransmitsMin = 8
    /// The rate and burst of gossip in bytes, headers included. A single change spreads at full speed, and several at
    /// once do not flood the network.
    package var gossipBytesPerSecond: UInt64 = 4000
    package var gossipBytesBurst: UInt64 = 4000
    /// If more updates are queued than this, or than a third of the members, the rate limit is off until the queue is
    /// empty. That happens in a mass start.
    package var pacedGossipItemsMax = 64

    /// The least time from suspicion to `down`, in probe intervals, times max(1, log10 N).
    package var suspicionIntervals: UInt64 = 4
    /// The timeout of an unconfirmed suspicion, as a multiple of the minimum.
    package var suspicionMostFactor: UInt64 = 6
    /// The number of independent confirmations that shorten a suspicion to its minimum; 0 to 3.
    package var suspicionConfirmations = 2

    /// How long a member is down before the ring is made without it. This is the initial value; see
    /// `Membership.waitForAbsent`.
    package var ringAbsenceMilliseconds: UInt64 = 30_000
    /// A member that comes back into the ring waits so long, doubled each time that it was marked down; 0: never.
    package var dampingMilliseconds: UInt64 = 1000
    /// The longest damping wait.
    package var dampingMostMilliseconds: UInt64 = 60_000
    /// For each interval in which a node was not marked down, its wait is halved.
    package var dampingCalmMilliseconds: UInt64 = 60_000

    /// One `down` member is probed per interval, for ever.
    package var downProbeIntervalMilliseconds: UInt64 = 30_000
    /// First retry of an unanswered seed; doubles, jittered.
    package var seedRetryMilliseconds: UInt64 = 250
    /// First retry of a former member's request for the state. After a hot restart, clients wait for it.
    package var rejoinRetryMilliseconds: UInt64 = 25
    /// The longest seed backoff. Names are resolved again at this interval while the node is alone.
    package var seedRetryMostMilliseconds: UInt64 = 5000
    /// A member calls the seeds that are not among the living at this interval, jittered. It is shorter than the time
    /// for which a reinstalled seed listens.
    package var lostSeedCallMilliseconds: UInt64 = 800
    /// A member that is alone, or has a group as its seed, resolves the seeds' names at this interval; also the interval of the calls for a node that
    /// does not follow `listenBeforeBootstrap`.
    package var lostSeedRetryMilliseconds: UInt64 = 5000
    /// The most lost seeds that are contacted at a time. The probability of a contact is min(1, this / live members).
    package var lostSeedTriesMax = 8
    /// How long a node waits for silent contacts once enough seeds see each other; three times that for a node
    /// that remembers peers but does not know that it was a member.
    package var formationPatienceMilliseconds: UInt64 = 1000
    /// A joiner reports itself joined once its hash was equal to others' and held so long (two gossip intervals).
    package var joinSettleMilliseconds: UInt64 = 200
    /// The limit of that wait, because hashes never stay equal in a cluster with much churn.
    package var joinSettleMostMilliseconds: UInt64 = 5000
    /// How many redirects in a row a joining node follows before it waits for its next retry.
    package var joinRedirectsMax = 8
    /// Seeds plus resolved addresses plus remembered peers that are kept. A group has `SeedContacts.groupMachinesMax`.
    package var contactsMax = 64

    /// A full exchange with a random member, the backstop of all else.
    package var fullExchangeIntervalMilliseconds: UInt64 = 30_000
    /// The minimum time between pulls from one peer while the difference stays the same.
    package var pullPeerIntervalMilliseconds: UInt64 = 1000
    /// The minimum time between pulls from one peer if the difference has changed.
    package var pullNewDifferenceMilliseconds: UInt64 = 20
    /// Pulls a second, by all peers together, and the burst that may run ahead.
    package var pullsPerSecond: UInt64 = 2
    package var pullsBurst: UInt64 = 8
    /// The rate and burst of replies to pulls, which bound what an outsider can make a node send. Beyond them, a
    /// joining node is redirected to another member.
    package var pullAnswersPerSecond: UInt64 = 40
    package var pullAnswersBurst: UInt64 = 80
    /// A state of more datagrams than this goes over TCP; at most 64.
    package var stateDatagramsMax = 8

    /// How long a `left` or `forgotten` record is kept.
    package var tombstoneMilliseconds: UInt64 = 24 * 3600 * 1000
    /// The maximum number of tombstones. At the limit, the one that expires first is dropped.
    package var tombstonesMax = 1024
    /// The maximum number of records, tombstones included; further ids are refused.
    package var recordsMax = 4096
    /// Payload of a datagram, 600 to 65,000 bytes.
    package var datagramBytesMax = 1200

    /// Only simulations and tests switch a rule off.
    package var rules: MembershipRules = .all
    package var clusterRules: ClusterRules = .all

    package init() {}

    /// Throws if settings contradict each other or are out of range.
    package func validate() throws(InvalidMembershipConfiguration) {
        func require(_ condition: Bool, _ message: String) throws(InvalidMembershipConfiguration) {
            if !condition { throw InvalidMembershipConfiguration(message: message) }
        }
        try require(
            (1...64).contains(clusterName.utf8.count),
            "clusterName takes 1 to 64 bytes, not \(clusterName.utf8.count)"
        )
        try require(
            (1...32).contains(supportedVersion.number),
            "supportedVersion is 1 to 32, not \(supportedVersion)"
        )
        try require(
            directTimeoutMilliseconds < probeEndMilliseconds,
            "directTimeout (\(directTimeoutMilliseconds) ms) must be shorter than probeEnd (\(probeEndMilliseconds) ms)"
        )
        try require(
            probeEndMilliseconds <= probeIntervalMilliseconds,
            "probeEnd (\(probeEndMilliseconds) ms) must not exceed probeInterval (\(probeIntervalMilliseconds) ms)"
        )
        try require(
            probeIntervalMilliseconds >= 4 && directTimeoutMilliseconds > 0 && updateRetryMilliseconds > 0
                && gossipIntervalMilliseconds > 0 && seedRetryMilliseconds > 0 && lostSeedRetryMilliseconds > 0
                && downProbeIntervalMilliseconds > 0 && fullExchangeIntervalMilliseconds > 0
                && tombstoneMilliseconds > 0 && dampingCalmMilliseconds > 0 && lostSeedCallMilliseconds > 0,
            "intervals must be above 0 ms, probeInterval at least 4"
        )
        try require(nackPercent > 0 && nackPercent <= 100, "nackPercent is 1 to 100, not \(nackPercent)")
        try require(
            seedRetryMilliseconds <= seedRetryMostMilliseconds,
            "seedRetry (\(seedRetryMilliseconds) ms) must not exceed seedRetryMost (\(seedRetryMostMilliseconds) ms)"
        )
        try require(
            (0...3).contains(suspicionConfirmations) && suspicionIntervals > 0 && suspicionMostFactor > 0,
            "suspicionConfirmations is 0 to 3, suspicionIntervals and suspicionMostFactor at least 1"
        )
        try require(
            dampingMilliseconds <= dampingMostMilliseconds && dampingMostMilliseconds <= 86_400_000,
            "damping (\(dampingMilliseconds) ms) must not exceed dampingMost (\(dampingMostMilliseconds) ms), "
                + "that not a day"
        )
        try require(
            (600...65_000).contains(datagramBytesMax),
            "datagramBytesMax is 600 to 65,000, not \(datagramBytesMax)"
        )
        try require(
            gossipBytesBurst >= UInt64(datagramBytesMax) + 28,
            "gossipBytesBurst (\(gossipBytesBurst)) must have room for a datagram (\(datagramBytesMax) bytes) and headers"
        )
        try require((1...64).contains(stateDatagramsMax), "stateDatagramsMax is 1 to 64, not \(stateDatagramsMax)")
        try require(
            healthMax >= 0 && healthMax <= 100 && indirectProbeCount >= 0 && gossipFanout > 0 && updateTriesMax > 0
                && gossipTransmitsMin > 0 && gossipDatagramsMax > 0 && contactsMax > 0 && tombstonesMax >= 0
                && recordsMax > tombstonesMax && joinRedirectsMax >= 0 && lostSeedTriesMax > 0 && pullsBurst > 0
                && pullAnswersBurst > 0,
            "counts must be positive, healthMax at most 100, recordsMax above tombstonesMax"
        )
    }
}

/// Two settings that contradict, or one out of range.
package struct InvalidMembershipConfiguration: Error, Hashable, Sendable {
    package var message: String
}
