import AdminServer
import ClusterCore

/// Decides how a drain stands from what nodes say, and whom to ask next.
///
/// The node that is drained ends its process when it is done, perhaps before the last look at it; so its silence means
/// nothing by itself. Other members know whether it has left. A task ends by what the cluster says of it, never by
/// a lost connection.
struct DrainFollower {
    /// How a drain stands.
    enum Outcome: Hashable {
        case going
        case done
        case failed(String)
        case cancelled
    }

    /// The task as last seen.
    private(set) var task: TaskReport
    var contacts: Contacts
    private var wasDraining = false

    /// - Parameters:
    ///   - task: as the node that was asked for the drain gave it.
    ///   - status: what the asked node said before.
    ///   - place: where it was asked.
    init(task: TaskReport, status: ClusterStatus, place: AdminPlace) {
        self.task = task
        contacts = Contacts(status: status, place: place)
    }

    /// Learns from an answer.
    mutating func observe(_ status: ClusterStatus) -> Outcome {
        if let report = status.tasks.first(where: { $0.id == task.id }) { task = report }
        switch task.state {
        case .done: return .done
        case .failed: return .failed(task.blocked ?? "the drain failed")
        case .cancelled: return .cancelled
        case .running: break
        default: return .failed("the drain ended in the state '\(task.state)'")
        }
        let percent = Readable.percent(task.done, of: task.total)
        guard let member = status.members.first(where: { $0.name == task.node }) else {
            return isComplete
                ? .done : .failed("\(task.node) disappeared from the cluster at \(percent) % of its drain")
        }
        switch (member.lifecycle, member.liveness) {
        case (.left, _): return .done
        case (_, .down):
            return isComplete ? .done : .failed("\(task.node) went down at \(percent) % of its drain")
        case (.draining, _):
            wasDraining = true
            return .going
        default:
            // Before it was draining, the news may not have reached who answers.
            return wasDraining && !status.tasks.contains { $0.id == task.id } ? .cancelled : .going
        }
    }

    /// Learns that nobody answers. Done where everything had moved and nobody else is known: the cluster ended.
    func observeSilence() -> Outcome {
        isComplete && contacts.others.allSatisfy { $0.name == task.node } ? .done : .going
    }

    private var isComplete: Bool { task.total > 0 && task.done >= task.total }
}
