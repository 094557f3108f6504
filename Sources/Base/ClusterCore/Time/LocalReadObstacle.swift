/// Why a process does without local reads. The raw values travel between processes.
package enum LocalReadObstacle: UInt8, CaseIterable, Hashable, Sendable {
    case turnedOff = 1
    case smallNearCache = 2
    case fullStore = 3
    case untrustedClock = 4
    case virtualMachine = 5
    case unknownPlatform = 6
    case unreadableHostClock = 7
    case failedHostClock = 8

    package var cause: String {
        switch self {
        case .turnedOff: "client.local-reads is false"
        case .smallNearCache: "the near cache would have less than 256 KiB for each worker"
        case .fullStore: "the store has no free memory for a near cache, and evicts nothing for one"
        case .untrustedClock: "cluster.clock is untrusted"
        case .virtualMachine: "a pause of this virtual machine could stop its clocks unnoticed"
        case .unknownPlatform: "this may be a virtual machine, whose clocks a pause could stop unnoticed"
        case .unreadableHostClock: "the host's clock device cannot be read"
        case .failedHostClock: "the host's clock device has stopped answering"
        }
    }

    /// What enables local reads.
    package var remedy: String {
        let trust = "set cluster.clock to trusted if the machine is never paused or migrated live"
        return switch self {
        case .turnedOff: "remove that setting"
        case .smallNearCache: "raise store.near-memory, and on a node store.memory, or lower workers"
        case .fullStore: "raise store.memory, or set client.local-reads to true for a near cache in addition to it"
        case .untrustedClock: "remove that setting"
        case .virtualMachine, .unknownPlatform: "provide /dev/ptp_kvm, /dev/ptp_vmw or /dev/vmclock0, or \(trust)"
        case .unreadableHostClock: "let the process read /dev/ptp_kvm, /dev/ptp_vmw or /dev/vmclock0, or \(trust)"
        case .failedHostClock: "repair the device, or \(trust) and restart"
        }
    }
}
