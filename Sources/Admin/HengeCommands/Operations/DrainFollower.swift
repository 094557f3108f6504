import AdminServer
import ClusterCore

/// Derives a drain's state from the nodes' status reports, and picks the next node to poll.
///
/// The drained node exits when it is done, possibly before the last poll, so being unreachable proves nothing. Other
/// members know whether it has left. The outcome follows from the cluster's reports, never from a lost connection
/// alone.
struct DrainFollower {
    /// The state of a drain.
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

    /// Updates the state from a status report.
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
            // Until it has been seen draining, the responding node may just not know of the drain yet.
            return wasDraining && !status.tasks.contains { $0.id == task.id } ? .cancelled : .going
        }
    }

    /// No node responds. The drain is done if everything had moved and there is no other member.
    func observeSilence() -> Outcome {
        isComplete && contacts.others.allSatisfy { $0.name == task.node } ? .done : .going
    }

    private var isComplete: Bool { task.total > 0 && task.done >= task.total }
}
