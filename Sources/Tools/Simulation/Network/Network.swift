import ClusterCore

/// The network's faults at the moment.
struct Network {
    /// Datagrams lost, in thousandths.
    var lossThousandths: UInt64 = 5
    var duplicateThousandths = Network.usualDuplicateThousandths
    /// TCP packet loss in both directions, in thousandths. Later data waits for the retransmission.
    var linkLossThousandths: UInt64 = 0
    /// The same on the connections of clients.
    var clientLossThousandths: UInt64 = 0
    /// The usual delay in microseconds.
    var delayMicroseconds = Network.usualDelayMicroseconds
    /// One in so many messages is slow.
    var slowOneIn: UInt64 = 200
    var slowMicroseconds: ClosedRange<UInt64> = 500...8000
    /// Topologies for gateways arrive no earlier.
    var feedsResumeAt: UInt64 = 0
    /// Nothing passes between the gateways and the nodes.
    var areGatewaysCut = false
    var sick = SickMachines()
    static let usualDuplicateThousandths: UInt64 = 5
    static let usualDelayMicroseconds: ClosedRange<UInt64> = 50...300
    private(set) var blocked: Set<Path> = []

    struct Path: Hashable {
        var from: Int
        var to: Int
    }

    func isBlocked(_ from: Int, _ to: Int) -> Bool {
        (!blocked.isEmpty && blocked.contains(Path(from: from, to: to))) || sick.isPortDown(between: from, to)
    }

    var isSplit: Bool { !blocked.isEmpty || sick.hasPortDown }

    /// Whether all paths lose or delay more than usual.
    var isDegraded: Bool {
        let usual = Network()
        return linkLossThousandths > 0 || clientLossThousandths > 0 || lossThousandths > usual.lossThousandths
            || delayMicroseconds != usual.delayMicroseconds || slowOneIn != usual.slowOneIn
    }

    /// Whether it has no fault, and only the usual losses and delays.
    var isUsual: Bool { !isSplit && sick.isEmpty && !isDegraded }

    mutating func block(_ from: Int, _ to: Int) {
        if from != to { blocked.insert(Path(from: from, to: to)) }
    }

    mutating func unblockAll() { blocked = [] }

    /// The delay of a segment by retransmissions, in nanoseconds. The kernel's timeout starts at 200 ms and doubles
    /// each time. Lost acknowledgements count too.
    func retransmissionDelay(first: UInt64 = 200_000_000, using random: inout Xoshiro256) -> UInt64 {
        Self.retransmissionDelay(lossThousandths: linkLossThousandths, first: first, using: &random)
    }

    /// The delay of a client's packet, in nanoseconds; 0 without `clientLossThousandths`.
    func clientDelay(using random: inout Xoshiro256) -> UInt64 {
        guard clientLossThousandths > 0 else { return 0 }
        return UInt64.random(in: 1...5_000_000, using: &random)
            + Self.retransmissionDelay(lossThousandths: clientLossThousandths, first: 200_000_000, using: &random)
    }

    private static func retransmissionDelay(
        lossThousandths: UInt64,
        first: UInt64,
        using random: inout Xoshiro256
    ) -> UInt64 {
        guard lossThousandths > 0 else { return 0 }
        var delay: UInt64 = 0
        var wait = first
        for _ in 0..<Self.retransmissionsMax {
            let isLost =
                UInt64.random(in: 0..<1000, using: &random) < lossThousandths
                || UInt64.random(in: 0..<1000, using: &random) < lossThousandths
            guard isLost else { break }
            delay += wait
            wait *= 2
        }
        return delay
    }

    /// Longer runs of losses are rare, and a connection attempt that waits a minute tests nothing new.
    private static let retransmissionsMax = 4

    func delay(using random: inout Xoshiro256) -> UInt64 {
        let range =
            UInt64.random(in: 0..<slowOneIn, using: &random) == 0 ? slowMicroseconds : delayMicroseconds
        return UInt64.random(in: range, using: &random) * 1000
    }
}
