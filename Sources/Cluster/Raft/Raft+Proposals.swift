package import ClusterCore

extension Raft {
    /// Proposes a command. The leader appends it; any other node forwards it.
    ///
    /// Whether it was recorded shows when it is committed. A command may be lost, and one that its owner repeats may
    /// come twice, so commands must be harmless then.
    ///
    /// - Parameter through: the voter to pass it on to, where the leader itself does not answer.
    package mutating func propose(
        _ command: [UInt8],
        through: NodeID? = nil,
        now: Instant,
        effects: inout [RaftEffect]
    ) -> ProposalAnswer {
        if command.count > configuration.messageBytesMax { return .refused(.tooLarge) }
        guard case .leader(let leader) = role else {
            guard let receiver = through ?? self.leader else { return .refused(.noLeader) }
            send(.proposal(command, isPassedOn: false), to: receiver, effects: &effects)
            return .passedOn(to: receiver)
        }
        if leader.successor != nil || log.lastIndex - commitIndex >= UInt64(configuration.proposalsMax) {
            return .refused(.busy)
        }
        appendOwn(.command(command), now: now, effects: &effects)
        finish(now, effects: &effects)
        return .accepted(index: log.lastIndex, term: term)
    }

    mutating func receiveProposal(_ command: [UInt8], isPassedOn: Bool, now: Instant, effects: inout [RaftEffect]) {
        if isLeader {
            // A refusal is treated like a lost message: the proposer retries.
            _ = propose(command, now: now, effects: &effects)
        } else if !isPassedOn, let leader {
            send(.proposal(command, isPassedOn: true), to: leader, effects: &effects)
        }
    }
}
