// The one rule for clocks.
//
// Problem. Read permits and the leases of local reads last 100 ms and 40 ms. A virtual machine can pause for longer with
// all of its clocks stopped, and would then answer under a lease that has ended everywhere else.
//
// Approach. By default a process uses them only if it can tell that time has passed. Anything unknown is not trusted.

/// The setting `cluster.clock`.
package enum ClockChoice: String, CaseIterable, Hashable, Sendable {
    /// `ClockEvidence` decides.
    case auto
    case trusted
    case untrusted
}

/// What a process has found out about its machine.
package enum ClockEvidence: Hashable, Sendable {
    case noHypervisor
    /// It reads a clock of the host, or a marker of disruptions.
    case hostClock
    /// The platform's maker documents that the clock runs on through a pause.
    case runningClock
    /// The host has such a device, but the process cannot read it.
    case unreadableHostClock
    case virtualMachine
    case unknown
}

/// Whether a process uses read permits and local reads, unless their own settings decide that.
package struct ClockTrust: Hashable, Sendable {
    /// Why the clock is not trusted; nil if it is.
    package let doubt: LocalReadObstacle?

    package init(_ choice: ClockChoice, _ evidence: ClockEvidence, rules: ReplicationRules = .all) {
        guard rules.readLeasesNeedTrustedClock else {
            doubt = nil
            return
        }
        switch (choice, evidence) {
        case (.trusted, _), (.auto, .noHypervisor), (.auto, .hostClock), (.auto, .runningClock): doubt = nil
        case (.untrusted, _): doubt = .untrustedClock
        case (.auto, .unreadableHostClock): doubt = .unreadableHostClock
        case (.auto, .virtualMachine): doubt = .virtualMachine
        case (.auto, .unknown): doubt = .unknownPlatform
        }
    }

    /// A peer on loopback pauses together with this process, so only the operator's word counts against it.
    package func holds(onLoopback isOnLoopback: Bool) -> Bool {
        doubt == nil || (isOnLoopback && doubt != .untrustedClock)
    }
}
