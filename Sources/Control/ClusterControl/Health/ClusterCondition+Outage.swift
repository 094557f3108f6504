import ClusterCore

// The health in states in which some clients are not served. `status` and `doctor` both show them, so each one names
// the cause and the remedy itself, and none refers to either command for the explanation.

extension ClusterCondition {
    /// A disk is reported as slow if a sync of the cluster log takes at least this long.
    static let slowSyncMilliseconds = 100

    var diskWarnings: [String] {
        slowDisks.map { Self.slowness(of: $0) + "; elections and failovers are delayed: use a faster disk" }
    }

    /// Nil if all clients are served.
    var outage: ClusterHealth? {
        if case .unreadable(let detail) = quorumTrouble {
            return ClusterHealth(
                level: .down,
                sentence: "this node cannot read the cluster log, so it neither serves nor votes",
                reason: detail,
                advice: "upgrade henge on this node, then restart it"
            )
        }
        if let seeking {
            let advice =
                "start the seed nodes or, if they are running, check --seeds, the cluster key and the cluster port"
                + (mayForceBootstrap ? "; run 'henge form' if they are permanently lost" : "")
            return ClusterHealth(
                level: isYoung ? .changing : .down,
                sentence: "not part of a cluster yet",
                reason: seeking,
                advice: isYoung ? nil : advice
            )
        }
        if let awaitedSlices, hasLease ? withoutPrimary > 0 : quorumTrouble.map(Self.isSilence) ?? true {
            return awaiting(awaitedSlices)
        }
        if isYoung, !hasLease || withoutPrimary > 0 {
            return ClusterHealth(level: .changing, sentence: "the cluster is starting")
        }
        if !hasLease { return withoutLease }
        if withoutPrimary > 0 { return withoutPrimaries }
        if !blockedPrimaries.isEmpty { return withoutWrites }
        if failsRequests {
            return ClusterHealth(
                level: .degraded,
                sentence: "requests timed out on this node in the last few seconds",
                reason: Self.joined(trouble ?? slowMembers?.sentence, starvation, slowness)
                    ?? "unknown: all slices have a primary now, and no member is known to be too slow or unreachable",
                advice: recall ?? slowMembers?.remedy ?? starvationRemedy ?? diskRemedy
                    ?? "run 'henge top' to look for a slow or overloaded node"
            )
        }
        if awaitsReplicas {
            return ClusterHealth(
                level: .degraded,
                sentence: "this node does not accept clients yet",
                reason: Self.joined("it waits until its replicas are in sync and all voters joined", trouble, slowness),
                advice: recall ?? diskRemedy
                    ?? "run 'henge status --wait self': the node waits for at most the re-replication delay"
            )
        }
        return stuckJoining
    }

    // MARK: - Disks

    private var slowDisks: [Member] {
        members.filter { $0.isLiving && !$0.hasDiskFailed && $0.syncMilliseconds >= Self.slowSyncMilliseconds }
            .sorted { $0.name < $1.name }
    }

    private static func slowness(of member: Member) -> String {
        "slow disk on \(member.name): a sync of the cluster log takes \(Readable.count(member.syncMilliseconds)) ms"
    }

    private var slowness: String? {
        guard let slowest = slowDisks.map(\.syncMilliseconds).max() else { return nil }
        return "slow disk on \(Self.list(slowDisks)): a sync takes up to \(Readable.count(slowest)) ms"
    }

    /// Nil if no disk is slow or has failed.
    var diskRemedy: String? {
        let failed = members.filter { $0.isLiving && $0.hasDiskFailed }
        if !failed.isEmpty { return "repair the disk or free space on \(Self.list(failed)); no restart is needed" }
        if slowDisks.isEmpty { return nil }
        return "reduce the disk load on \(Self.list(slowDisks)), or restart henge there with a faster --data-dir"
    }

    // MARK: - Health

    /// While this node is starved, the silence of others is no evidence against them.
    private var starvationRemedy: String? {
        starvation == nil ? nil : "check the CPU limit, swap and other load of this node"
    }

    private var withoutLease: ClusterHealth {
        let count = "\(living.count) of \(members.count) nodes \(living.count == 1 ? "is" : "are") reachable"
        let quorum =
            votes == 0 ? "this node has no cluster log yet" : "a quorum needs \(votes / 2 + 1) of \(votes) voters"
        func down(_ sentence: String, _ reason: String?, _ advice: String) -> ClusterHealth {
            ClusterHealth(
                level: .down,
                sentence: "no quorum: " + sentence,
                reason: Self.joined(
                    reason,
                    unlistedVoters?.sentence,
                    starvation,
                    slowness,
                    "writes fail and reads miss on this node"
                ),
                advice: advice
            )
        }
        func silent(_ names: [String], _ word: String) -> ClusterHealth {
            let who = Self.list(names: names)
            return down(
                absent.isEmpty ? "this node cannot reach the voters" : count,
                "\(quorum), and \(who) \(names.count == 1 ? "does" : "do") not answer",
                starvationRemedy ?? unlistedVoters?.remedy ?? """
                    start \(Self.list(names: names, word)), or see 'henge form --help' if permanently lost; if running, \
                    open the cluster port in both directions
                    """
            )
        }
        switch quorumTrouble {
        case .outdatedPeers(let names):
            let who = Self.list(names: names)
            return down(
                "some members do not support the cluster version",
                "the release of henge on \(who) is too old",
                "upgrade henge on \(who), then restart it there"
            )
        case .recovering:
            return down(
                "most voters have lost their cluster log",
                "all members are accounted for, so the cluster is about to continue with an empty cache",
                "run 'henge status --wait': the cluster recovers automatically"
            )
        case .forked:
            return down(
                "the members' cluster logs differ",
                "the log was forked, for example by restoring a data directory",
                "run 'henge status --wait': the minority discards its log and items, and rejoins automatically"
            )
        case .missing(let names) where !names.isEmpty: return silent(names, "and")
        case .electing: break
        case .missing, .unreadable, nil:
            let voters = absent.filter(\.isVoter)
            let votesLeft = living.count { members[$0].isVoter }
            if !voters.isEmpty, votesLeft * 2 <= votes { return silent(voters.map(\.name), "or") }
        }
        return down(
            absent.isEmpty ? "the voters have no leader yet, or this node is rejoining" : count,
            Self.joined(quorum, Self.silence(of: absent), diskFailure, slowMembers?.sentence),
            starvationRemedy ?? diskRemedy ?? slowMembers?.remedy
                ?? (absent.isEmpty
                    ? "run 'henge status --wait'; restart this node if it has no quorum after 15 s"
                    : "start \(Self.list(absent)) or, if running, open the cluster port in both directions")
        )
    }

    private static func isSilence(_ trouble: QuorumTrouble) -> Bool {
        if case .missing = trouble { true } else { false }
    }

    private func awaiting(_ awaited: AwaitedSlices) -> ClusterHealth {
        let who = Self.list(names: awaited.names)
        let (sentence, outcome) =
            hasLease
            ? ("\(Readable.count(withoutPrimary)) slices have no primary", "the slices start empty")
            : ("no quorum", "this node continues alone, with an empty cache")
        return ClusterHealth(
            level: isYoung ? .changing : hasLease ? .degraded : .down,
            sentence: "\(sentence): waiting for the saved store of \(who)",
            reason: """
                \(who) \(awaited.names.count == 1 ? "has" : "have") not returned since the cluster was stopped: \
                requests for \(max(1, Readable.percent(unserved, of: Slice.count))) % of the keys are waiting
                """,
            advice: "start \(who); otherwise, in \(awaited.seconds) s, \(outcome)"
        )
    }

    private var withoutPrimaries: ClusterHealth {
        let duration = unheldMilliseconds > 0 ? " for \(Readable.tenths(Double(unheldMilliseconds) / 1000)) s" : ""
        let hasOnlyWitnesses = living.allSatisfy { members[$0].isWitness }
        let cause =
            Self.joined(Self.silence(of: absent), slowness)
            ?? (hasOnlyWitnesses ? "all members are witnesses" : "the leader has not assigned them yet")
        let remedy =
            if !absent.isEmpty {
                recall ?? "restart \(Self.list(absent))"
            } else if hasOnlyWitnesses {
                "run 'henge serve' without --witness on another machine"
            } else {
                diskRemedy ?? "run 'henge status --wait'; restart the leader if the slices have no primary after 15 s"
            }
        return ClusterHealth(
            level: .degraded,
            sentence: "\(Readable.count(withoutPrimary)) slices have no primary\(duration)",
            reason:
                "\(cause): requests for \(max(1, Readable.percent(withoutPrimary, of: Slice.count))) % of the keys are waiting",
            advice: remedy
        )
    }

    private var withoutWrites: ClusterHealth {
        let count = blockedPrimaries.reduce(0) { $0 + $1.slices }
        let worst = blockedPrimaries.sorted { ($1.slices, $0.name) < ($0.slices, $1.name) }.prefix(3)
        let waits = worst.map { "\($0.name) waits for its replica on \($0.replica)" }.joined(separator: ", ")
        let names = Self.list(names: Array(Set(worst.flatMap { [$0.name, $0.replica] })))
        return ClusterHealth(
            level: .degraded,
            sentence: "\(Readable.count(count)) slices cannot take writes",
            reason: Self.joined(waits, trouble ?? slowMembers?.sentence, starvation, slowness),
            advice: recall ?? slowMembers?.remedy ?? diskRemedy
                ?? "check the CPU limit, swap and other load of \(names), and the network between them"
        )
    }

    private var stuckJoining: ClusterHealth? {
        let stuck = members.filter { $0.isLiving && $0.isStuckJoining }
        if stuck.isEmpty { return nil }
        let (names, cutOff) = (Self.list(stuck), stuck.filter { !$0.isConnected })
        return ClusterHealth(
            level: .degraded,
            sentence: "\(names) cannot finish joining and \(stuck.count == 1 ? "serves" : "serve") no clients",
            reason: cutOff.isEmpty
                ? Self.joined("\(names) received no lease or no slices", trouble, slowness)
                : "this node has no TCP connection to \(Self.list(cutOff))",
            advice: cutOff.isEmpty
                ? recall ?? diskRemedy ?? "restart \(names)"
                : Self.connectionRemedy(Self.list(cutOff))
        )
    }

    private static func joined(_ parts: String?...) -> String? {
        let parts = parts.compactMap { $0 }
        return parts.isEmpty ? nil : parts.joined(separator: "; ")
    }
}
