import ClusterCore
package import Membership
package import PeerProtocol

// A doctor check of all members from one node, for `henge doctor`.
//
//   this node                          member
//   ping by UDP ─────────────────────▶ answers by UDP
//   request over TCP ────────────────▶ pings back by UDP, answers on the same connection:
//   ◀──────────────────────────────── its clock, its settings, what it heard by UDP, whether its own TCP works
//
// Each round repeats both for members with incomplete results, until all are complete or the check times out. Each UDP
// direction is observed at its receiver, so a one-way block can be identified. A check causes no suspicion and changes
// no state.

/// What a doctor check has shown of one member.
package struct CheckedMember: Hashable, Sendable {
    package var record: MemberRecord
    /// This node's connections to it, of all lanes, work.
    package var isConnected = false
    /// Nil: it has not answered over TCP.
    package var reply: DoctorReply?
    /// The lead of the member's wall clock over this node's, measured by the fastest answer.
    package var clockMilliseconds: Int64?
    /// Something came from it by UDP during the doctor check.
    package var isHeardByDatagram = false
    /// The member received a datagram from this node during the doctor check.
    package var hasHeardDatagram = false
    /// Nil if the cluster has no key, or the member has not reported its keys.
    package var hasKeyInUse: Bool?
    /// A `PathSurvey` has found the direct path to it broken, or the one back. Connections may work through a relay.
    var isPathOutBroken = false
    var isPathBackBroken = false
    /// The survey has passed on that path, so no firewall is in the way.
    var isPathOutOpen = false
    var isPathBackOpen = false

    /// The shortest round trip over TCP, in nanoseconds.
    var leastNanoseconds = UInt64.max
    var replyCount = 0
    var number = PeerNumber.none

    package init(record: MemberRecord) {
        self.record = record
    }

    /// Nil without a reply.
    package var roundTripMicroseconds: UInt64? { replyCount > 0 ? leastNanoseconds / 1000 : nil }

    /// Whether no further round can show anything; `usesDatagrams` is the checking node's.
    fileprivate func isComplete(usesDatagrams: Bool) -> Bool {
        guard let reply, isConnected, reply.isConnected else { return false }
        // Further rounds show whether a late answer was the only one.
        if leastNanoseconds / 1000 >= SlowMembers.nearMicrosecondsMin { return false }
        return !usesDatagrams || !reply.usesDatagrams || (isHeardByDatagram && hasHeardDatagram)
    }
}

/// What a doctor check has shown.
package struct DoctorCheck: Hashable, Sendable {
    /// The node that checked: its own record.
    package let own: MemberRecord
    package var settings: String
    /// All of them, as lines `key = value`.
    package var allSettings = ""
    /// See `ChangeableSettings`.
    package var furtherCompared: [ComparedSetting] = []
    package var usesDatagrams: Bool
    /// Set while the checking node has no cluster and contacts its seeds.
    package var seeking: MembershipSeeking?
    /// The other members, by name.
    package var members: [CheckedMember] = []
    /// The checking node's seeds, each with its last answer.
    package var seeds: [MembershipSeeking.Contact] = []
    /// Wall clocks that differ by more than this many milliseconds are reported.
    package let clockDistanceMax: UInt64
    /// How long was waited for answers, in milliseconds.
    package var waitedMilliseconds: UInt64 = 0
    /// An upgrade is pending, so members may run different releases.
    package var isUpgrading = false
    /// The cluster's condition at the end. The shell adds it, because it includes the workers' failed requests.
    package var condition: ClusterCondition?
    private(set) var pathFindings: [DoctorFinding] = []

    package mutating func add(_ survey: PathSurvey) {
        pathFindings = survey.findings
        for (place, member) in members.enumerated() {
            members[place].isPathOutBroken = survey.hasFailed(member.record.name)
            members[place].isPathBackBroken = survey.hasFailed(member.record.name, isBack: true)
            members[place].isPathOutOpen = survey.hasPassed(member.record.name)
            members[place].isPathBackOpen = survey.hasPassed(member.record.name, isBack: true)
        }
    }
}

/// A doctor check that this node makes, while it waits for answers.
struct DoctorChecker: Sendable {
    /// This node's own observations of a member.
    struct Sight: Sendable {
        var isConnected: Bool
        var isHeardByDatagram: Bool
        var hasHeardDatagram: Bool
    }

    private let usesDatagrams: Bool
    private let roundMilliseconds: UInt64
    private let endsAt: Instant
    /// The same in all rounds.
    let number: UInt64
    private(set) var members: [CheckedMember]
    /// When each round was sent, the first one first.
    private var sent: [Instant] = []
    private(set) var nextRound: Instant

    init(_ members: [CheckedMember], number: UInt64, _ configuration: ControlConfiguration, now: Instant) {
        self.members = members.sorted { $0.record.name < $1.record.name }
        self.number = number
        usesDatagrams = configuration.usesDatagrams
        roundMilliseconds = configuration.doctorRoundMilliseconds
        endsAt = now.advanced(byMilliseconds: configuration.doctorCheckMilliseconds)
        nextRound = now
    }

    /// Begins the next round.
    ///
    /// - Parameter sights: one for each of the members.
    /// - Returns: the number of the round and who is asked in it; nil where the doctor check is over.
    mutating func advance(_ sights: [Sight], now: Instant) -> (round: UInt8, asked: [CheckedMember])? {
        for (place, sight) in sights.enumerated() {
            members[place].isConnected = sight.isConnected
            if sight.isHeardByDatagram { members[place].isHeardByDatagram = true }
            if sight.hasHeardDatagram { members[place].hasHeardDatagram = true }
        }
        let asked = members.filter { !$0.isComplete(usesDatagrams: usesDatagrams) }
        if endsAt <= now || asked.isEmpty { return nil }
        sent.append(now)
        nextRound = min(now.advanced(byMilliseconds: roundMilliseconds), endsAt)
        return (UInt8(sent.count - 1), asked)
    }

    mutating func receive(_ reply: DoctorReply, from peer: PeerNumber, _ now: Now) {
        guard reply.number == number, reply.round < sent.count,
            let place = members.firstIndex(where: { $0.number == peer })
        else { return }
        let took = now.instant.nanoseconds(since: sent[Int(reply.round)])
        if took <= members[place].leastNanoseconds {
            members[place].leastNanoseconds = took
            // The member read its clock about half a round trip ago.
            let then = Int64(clamping: now.unixMilliseconds) - Int64(clamping: took / 2_000_000)
            members[place].clockMilliseconds = Int64(clamping: reply.unixMilliseconds).subtractingClamped(then)
        }
        if reply.hasHeardDatagrams { members[place].hasHeardDatagram = true }
        members[place].reply = reply
        members[place].replyCount += 1
    }

    /// How long answers were waited for.
    func waitedMilliseconds(_ now: Instant) -> UInt64 { now.milliseconds(since: sent.first ?? now) }
}

extension Int64 {
    fileprivate func subtractingClamped(_ other: Int64) -> Int64 {
        let (difference, overflow) = subtractingReportingOverflow(other)
        return overflow ? (self < other ? .min : .max) : difference
    }
}
