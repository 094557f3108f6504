/// The settings of serving leases; equal on all nodes.
package struct LeaseConfiguration: Hashable, Sendable {
    /// A node serves for so long after it sent a ping that a majority of the voters answered. Longer: fewer pings, and
    /// a slower takeover.
    package var leaseMilliseconds: UInt64 = 700
    /// A node pings all voters so often.
    package var pingMilliseconds: UInt64 = 200
    /// A life that a majority of the voters has not heard for this time is ended.
    package var silenceMilliseconds: UInt64 = 600
    /// How much faster one node's clock may run than another's, in thousandths. chrony slews a clock by up to a twelfth,
    /// and two clocks may be slewed in opposite directions: 13/11.
    package var driftPermille: UInt64 = 182
    /// What is added for the grain of clocks and timers.
    package var marginMilliseconds: UInt64 = 5

    package init() {}

    /// From a voter's last answer, by another clock than the life's, until the life can have no lease from it any more.
    package var expiryMilliseconds: UInt64 {
        leaseMilliseconds + (leaseMilliseconds * driftPermille + 999) / 1000 + marginMilliseconds
    }
}
