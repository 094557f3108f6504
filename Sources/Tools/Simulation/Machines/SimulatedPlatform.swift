import ClusterCore

/// What the processes of a run know about their machines' clocks.
package enum SimulatedPlatform: String, CaseIterable, Sendable {
    /// As with `--clock trusted` and `--clock untrusted`.
    case trusted, untrusted
    /// They read their hosts' clocks.
    case host
}

extension World {
    var trustsClocks: Bool {
        let (choice, evidence): (ClockChoice, ClockEvidence) =
            switch options.load.clock {
            case .trusted: (.trusted, .unknown)
            case .untrusted: (.untrusted, .unknown)
            case .host: (.auto, .hostClock)
            }
        return ClockTrust(choice, evidence, rules: options.rules.replication).holds(onLoopback: false)
    }

    func hostReading(_ process: Process) -> HostReading? {
        options.load.clock == .host ? process.node.clock.hostReading(at: time) : nil
    }
}
