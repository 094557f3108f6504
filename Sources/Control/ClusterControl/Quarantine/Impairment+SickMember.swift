import ClusterCore

// What operators are told about sick and quarantined members.

extension Impairment {
    init(_ sick: SickMember) {
        (member, state) = (sick.name, sick.isQuarantined ? .quarantined : .sick)
        let obstacle = sick.isQuarantined ? nil : sick.obstacle
        evidence =
            "it \(sick.evidence)" + (obstacle.map { ", and is not quarantined because \($0)" } ?? "")
            + (sick.lacksRoom ? ", and its slices lack a replica because the other nodes have no room for them" : "")
        let (label, check): (String, String) =
            switch sick.evidence.cause {
            case .pauses: ("pauses", "CPU limit, swap and other load")
            case .lateAnswers: ("late_answers", "network interface")
            case .largePackets: ("large_packets", "MTU")
            case .failingDisk: ("failing_disk", "disk")
            case .slowDisk: ("slow_disk", "disk")
            case .flapping: ("flapping", "network port and the log")
            }
        cause = label
        remedy =
            "check the \(check) of \(sick.name)" + (sick.isQuarantined ? ", which then returns by itself" : "")
            + (sick.lacksRoom ? ", or add a node" : "")
        holdsBackReplicas = sick.isQuarantined && !sick.isOutOfRing
        interruptsVoting = [.flapping, .largePackets].contains(sick.evidence.cause) && !sick.isRecovering
    }
}

extension ClusterCondition {
    /// The summary while slices wait for quarantined members; nil if none do.
    var quarantineSummary: String? {
        let names = impairments.filter(\.holdsBackReplicas).map(\.member)
        return names.isEmpty ? nil : "the slices of \(Self.list(names: names)) lack a replica during the quarantine"
    }
}
