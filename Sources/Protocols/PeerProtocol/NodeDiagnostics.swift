package import ClusterCore

/// What goes wrong with the requests of a process. A node also stands for the gateways that report to it.
package struct RequestProblems: OptionSet, Hashable, Sendable {
    /// The low byte has bits of the flags of `NodeDiagnostics`. The high byte follows those in a `NodeReport`.
    package let rawValue: UInt16

    package init(rawValue: UInt16) { self.rawValue = rawValue }

    /// Its table of open cache-aside misses has recently dropped one.
    package static let openMissOverflow = RequestProblems(rawValue: 2)
    /// Reads have recently missed although their items may exist.
    package static let falseMisses = RequestProblems(rawValue: 8)
    /// A failed delete could not be kept, and no flush has followed.
    package static let droppedDeletes = RequestProblems(rawValue: 16)
    /// A limit has recently cost a client its connection.
    package static let refusedClients = RequestProblems(rawValue: 128)
    /// The disk has not taken some kept deletes, so a crash would lose them.
    package static let unsavedDeletes = RequestProblems(rawValue: 256)
    static let all: RequestProblems = [
        .openMissOverflow, .falseMisses, .droppedDeletes, .refusedClients, .unsavedDeletes,
    ]
}

/// The slices of a primary that cannot take writes, because they wait for a replica.
package struct BlockedWrites: FieldCoded, Hashable, Sendable {
    static let encodedBytes = 4

    package var slices: UInt16
    /// The slot in the log's table of the replica that most of them wait for.
    package var replicaSlot: UInt16

    package init(slices: UInt16, replicaSlot: UInt16) {
        self.slices = slices
        self.replicaSlot = replicaSlot
    }

    package init() { self.init(slices: 0, replicaSlot: 0) }

    package mutating func code(_ field: inout FieldCoder) {
        field(&slices)
        field(&replicaSlot)
    }
}

/// The part of a `NodeReport` that only `status` reads.
package struct NodeDiagnostics: FieldCoded, Hashable, Sendable {
    package static let digestCount = 5
    static let encodedBytes = 2 * digestCount + 2 + 4 + 1

    /// A digest of each group of the files and settings that must be equal on all nodes; `digestCount` of them.
    package var digests = [UInt16](repeating: 0, count: digestCount)
    /// A digest of the cluster-wide settings that the node follows.
    package var followedDigest: UInt16 = 0
    /// For how much longer it waits for nodes with saved stores; 0 if it does not.
    package var savedSliceWaitSeconds: UInt32 = 0
    /// A gateway has recently reported timeouts to it.
    package var hasGatewayTimeouts = false
    package var problems: RequestProblems = []
    /// Its limit on open files is below what its clients and the members may need.
    package var isShortOfDescriptors = false
    /// The sign of the cluster time's lead over its wall clock; 0 if they agree.
    package var clockLeadSign: Int8 = 0
    /// Nil if all of its slices take writes. It follows `furtherProblems` in a `NodeReport`.
    package var blockedWrites: BlockedWrites?

    package init() {}

    package mutating func code(_ field: inout FieldCoder) {
        for index in digests.indices { field(&digests[index]) }
        field(&followedDigest)
        field(&savedSliceWaitSeconds)
        let lowByte = UInt8(truncatingIfNeeded: problems.rawValue)
        let bits: [UInt8] = [hasGatewayTimeouts ? 1 : 0, lowByte, isShortOfDescriptors ? 4 : 0]
        let clock: UInt8 = clockLeadSign > 0 ? 32 : clockLeadSign < 0 ? 64 : 0
        var flags = bits.reduce(clock, |)
        field(&flags)
        hasGatewayTimeouts = flags & 1 != 0
        isShortOfDescriptors = flags & 4 != 0
        clockLeadSign = flags & 32 != 0 ? 1 : flags & 64 != 0 ? -1 : 0
        problems = RequestProblems(rawValue: problems.rawValue & 0xff00 | UInt16(flags)).intersection(.all)
    }

    /// The problems for which the flags have no room.
    var furtherProblems: UInt8 {
        get { UInt8(problems.rawValue >> 8) }
        set {
            problems = RequestProblems(rawValue: UInt16(newValue) << 8 | problems.rawValue & 0xff).intersection(.all)
        }
    }
}
