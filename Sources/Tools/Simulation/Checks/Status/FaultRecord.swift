/// The fault that each machine really has, and since when. The checks compare this with what the cluster reports.
struct FaultRecord {
    enum Fault: Equatable {
        /// Its process has ended or is paused, or the healthy machines cannot reach it.
        case down
        case sick(Sickness)
        /// It is cut off from these healthy machines, but not from all.
        case brokenLinks([Int])
        /// The disk of its log or of its tier is slow or fails.
        case badDisk
        case slowThread
        /// The whole network loses or delays packets.
        case badNetwork

        var text: String {
            switch self {
            case .down: "has been down"
            case .sick(let sickness): "has had \(sickness)"
            case .brokenLinks: "has had a broken link"
            case .badDisk: "has had a bad disk"
            case .slowThread: "has had a slow replication thread"
            case .badNetwork: "has had a bad network"
            }
        }
    }

    struct Machine: Equatable {
        /// Nil if the machine is healthy.
        var fault: Fault?
        /// The number of its process, if it has one.
        var process: Int?
    }

    private var machines: [(state: Machine, since: UInt64)] = []
    /// When a fault last began, changed or ended, or a process started.
    private(set) var changedAt: UInt64 = 0

    var indices: Range<Int> { machines.indices }

    subscript(index: Int) -> Fault? { machines[index].state.fault }

    /// When the machine's present fault, or its health, began.
    func since(_ index: Int) -> UInt64 { machines[index].since }

    /// Whether the machine has a fault with which it still takes part in the cluster.
    func isDegraded(_ index: Int) -> Bool { self[index] != nil && self[index] != .down }

    /// Returns the machines that have failed since the last call. A process that was replaced in between has failed too.
    mutating func update(_ present: [Machine], at time: UInt64) -> [Int] {
        var failed: [Int] = []
        for (index, new) in present.enumerated() {
            guard index < machines.count else {
                machines.append((new, time))
                changedAt = time
                continue
            }
            let old = machines[index].state
            guard new != old else { continue }
            if old.fault == nil || new.fault != nil && old.fault != .down { failed.append(index) }
            machines[index] = (new, old.fault == .down && new.fault == .down ? machines[index].since : time)
            changedAt = time
        }
        return failed
    }

    /// Blames blocked paths on as few machines as possible.
    ///
    /// - Parameter running: the machines that have no other fault.
    static func blame(among running: [Int], isBlocked: (Int, Int) -> Bool) -> [(machine: Int, fault: Fault)] {
        var (healthy, blamed): ([Int], [Int]) = (running, [])
        func unreachable(from machine: Int) -> [Int] {
            healthy.filter { isBlocked(machine, $0) || isBlocked($0, machine) }
        }
        while let worst = healthy.map({ (unreachable(from: $0).count, $0) }).max(by: <), worst.0 > 0 {
            healthy.removeAll { $0 == worst.1 }
            blamed.append(worst.1)
        }
        return blamed.map { machine in
            let peers = unreachable(from: machine)
            return (machine, peers == healthy ? .down : .brokenLinks(peers))
        }
    }
}
