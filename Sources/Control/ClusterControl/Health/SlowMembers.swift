import ClusterCore
import Membership

/// The members whose round trips from this node are far longer than those of the others.
///
/// A round trip does not tell a delay in the network from a busy process, so no cause is given. Nor is it evidence for a
/// quarantine: the member may just be far away.
struct SlowMembers: Hashable, Sendable {
    struct Sample: Sendable {
        var record: MemberRecord
        /// The shortest of the recent round trips.
        var microseconds: UInt64
        /// Whether there were several, so that it is no single late answer.
        var isSteady: Bool
    }

    /// A member of this node's zone is slow from this round trip on.
    static let nearMicrosecondsMin: UInt64 = 25_000
    /// The same for a member of another zone, and for all members alike.
    private static let farMicrosecondsMin: UInt64 = 100_000
    /// A slow member takes at least so many times as long as the nearest one.
    private static let factor: UInt64 = 4

    /// Empty if all members are slow, so that none stands out.
    let names: [String]
    private let ownName: String
    /// The shortest round trip to a slow member, and the shortest to any.
    private let slowMicroseconds: UInt64
    private let nearestMicroseconds: UInt64
    /// Whether a round trip is longer than the replicas' deadlines allow for.
    private let areTooFarApart: Bool

    /// Nil if no member is slow. A witness is never slow, because no request waits for it.
    ///
    /// - Parameter impairments: a sick member is left out, because its evidence says more.
    init?(_ samples: [Sample], own: MemberRecord, impairments: [Impairment] = []) {
        let sick = impairments.filter { $0.state != .relayed }.map(\.member)
        guard let nearest = samples.map(\.microseconds).min() else { return nil }
        let candidates = samples.filter {
            let least = $0.record.zone == own.zone ? Self.nearMicrosecondsMin : Self.farMicrosecondsMin
            return $0.isSteady && $0.microseconds >= least && !$0.record.isWitness && !sick.contains($0.record.name)
        }
        let limit = ReplicationConfiguration.roundTripMillisecondsMax * 1000
        let outliers = candidates.filter {
            $0.microseconds / Self.factor >= nearest || ($0.microseconds > limit && nearest < Self.farMicrosecondsMin)
        }
        let areAllSlow =
            nearest >= Self.farMicrosecondsMin && !candidates.isEmpty && !own.isWitness && !sick.contains(own.name)
        guard areAllSlow || !outliers.isEmpty else { return nil }
        names = outliers.map(\.record.name).sorted()
        ownName = own.name
        slowMicroseconds = outliers.map(\.microseconds).min() ?? nearest
        nearestMicroseconds = nearest
        areTooFarApart = candidates.contains { $0.microseconds > limit }
    }

    /// Whether the delay is too long for the cluster to be called healthy.
    var isSevere: Bool { areTooFarApart || slowMicroseconds >= Self.farMicrosecondsMin }

    var sentence: String {
        guard areTooFarApart else { return delays }
        let limit = ReplicationConfiguration.roundTripMillisecondsMax
        return "\(delays); the nodes are too far apart, because replicas stay in sync only up to \(limit) ms"
    }

    private var delays: String {
        let slow = Self.text(slowMicroseconds)
        if names.isEmpty { return "round trips from \(ownName) to all other members take at least \(slow)" }
        return """
            \(ClusterCondition.list(names: names)) \(names.count == 1 ? "answers" : "answer") slowly: a round trip \
            from \(ownName) takes at least \(slow), compared with \(Self.text(nearestMicroseconds)) to the nearest member
            """
    }

    var remedy: String {
        "check the network and the CPU load\(names.isEmpty ? ", first of \(ownName)" : " of " + ClusterCondition.list(names: names))"
    }

    var warning: String { "\(sentence); \(remedy)" }

    private static func text(_ microseconds: UInt64) -> String {
        let milliseconds = Double(microseconds) / 1000
        return (milliseconds < 10 ? Readable.tenths(milliseconds) : Readable.count(Int(milliseconds))) + " ms"
    }
}

extension SlowMembers {
    /// Judges the round trips of gossip.
    init?(_ membership: Membership, impairments: [Impairment]) {
        let samples = membership.members.compactMap { record -> Sample? in
            guard let trips = membership.roundTrips(to: record.id), let microseconds = trips.microseconds else {
                return nil
            }
            return Sample(record: record, microseconds: microseconds, isSteady: trips.isSteady)
        }
        self.init(samples, own: membership.ownRecord, impairments: impairments)
    }
}
