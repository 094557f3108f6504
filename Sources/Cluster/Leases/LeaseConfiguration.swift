import ClusterCore

/// The settings of serving leases; equal on all nodes.
package struct LeaseConfiguration: Hashable, Sendable {
    /// A node serves for so long after it sent a ping that a quorum answered. Longer: fewer pings, and
    /// a slower takeover.
    package var leaseMilliseconds: UInt64 = 700
    /// The interval between a node's pings to all voters.
    package var pingMilliseconds: UInt64 = 200
    /// A node that a quorum of voters has not reached for this long is fenced, unless the log records another delay.
    package var fenceDelayMilliseconds = ClusterSettings.defaultFenceDelayMilliseconds
    /// A voter counts at most this much of one gap between its ticks as silence; the rest was its own pause.
    package var stepMillisecondsMax: UInt64 = 120
    /// How much faster one node's clock may run than another's, in thousandths. chrony slews a clock by up to a twelfth,
    /// and two clocks may be slewed in opposite directions: 13/11.
    package var driftPermille: UInt64 = 182
    /// A margin for the resolution of clocks and timers.
    package var marginMilliseconds: UInt64 = 5

    package init() {}

    /// A node that has been silent for this long has missed a ping.
    package var overdueMilliseconds: UInt64 { pingMilliseconds + pingMilliseconds / 2 }

    /// The time from a voter's last answer until a lease based on it has certainly expired, as measured on another
    /// node's clock.
    package var expiryMilliseconds: UInt64 {
        leaseMilliseconds + (leaseMilliseconds * driftPermille + 999) / 1000 + marginMilliseconds
    }
}
