/// What the host of a virtual machine says about time. It shows a pause in which all of the machine's own clocks stood
/// still. Without such a device it never changes.
package struct HostReading: Hashable, Sendable {
    /// How far the host's clock is ahead of the monotonic clock. Only its changes have a meaning.
    package var leadMilliseconds: Int64
    /// The host changes it when it has migrated or restored the machine.
    package var marker: UInt64

    /// The reading of a device that has stopped answering.
    package static var failed: HostReading { HostReading(marker: .max) }

    package init(leadMilliseconds: Int64 = 0, marker: UInt64 = 0) {
        (self.leadMilliseconds, self.marker) = (leadMilliseconds, marker)
    }

    package var hasFailed: Bool { marker == .max }

    /// Whether the marker has changed, or the lead has by more than `milliseconds`. A lead that falls counts too,
    /// because the machine may have moved to a host whose clock is behind.
    package func differs(from earlier: HostReading, by milliseconds: Int64) -> Bool {
        marker != earlier.marker || (leadMilliseconds &- earlier.leadMilliseconds).magnitude > milliseconds
    }

    /// Added to one of the machine's own clocks, it gives a time that jumps after a pause. That time wraps around, and
    /// a new marker moves it by days.
    package var offsetMilliseconds: UInt64 { UInt64(bitPattern: leadMilliseconds) &+ marker &* 0x9e37_79b9_7f4a_7c15 }
}
