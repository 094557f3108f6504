import ClusterCore

/// Lets the fault of a random schedule meet a planned change, sick nodes or a pipeline of deletes.
struct OverlapDraw {
    typealias Step = Scenario.Step

    private var random: Xoshiro256
    /// Whether only planned changes are drawn.
    private let isPlain: Bool

    init(seed: UInt64, isPlain: Bool) {
        (random, self.isPlain) = (Xoshiro256(seed: seed ^ 0x6f76_6572), isPlain)
    }

    /// One sick node or two, until the next `heal`.
    static func sicken(_ members: [Int], using random: inout Xoshiro256) -> [Step] {
        let count = members.count >= 4 && Int.random(in: 0..<3, using: &random) == 0 ? 2 : 1
        return members.shuffled(using: &random).prefix(count).map {
            .sicken($0, Sickness.allCases.randomElement(using: &random) ?? .stutter)
        }
    }

    /// Adds to the steps of one fault. Returns false if it has left them as they were.
    ///
    /// - Parameter members: the members before these steps.
    mutating func add(to steps: inout [Step], members: [Int], _ machines: inout MachineFaults) -> Bool {
        guard !steps.contains(where: \.needsUndisturbedCluster), let range = faultRange(in: steps) else { return false }
        var fault = Array(steps[range])
        // A blank or outdated node that is cut off from all current members is a documented limit.
        let replacesDirectory = fault.contains(where: \.replacesDirectory)
        let intactCount = Set(members).subtracting(fault.filter(\.isFault).flatMap(\.nodes)).count
        let hasChange = isDrawn(oneIn: 3) && (!replacesDirectory || intactCount >= 2)
        let hasSickness = isDrawn(oneIn: 16) && !isPlain && !replacesDirectory
        let hasDeletes = isDrawn(oneIn: 16) && !isPlain
        guard hasChange || hasSickness || hasDeletes else { return false }
        if hasDeletes { fault.insert(.deleteBatch(timeout: 300), at: (fault.firstIndex(where: \.isFault) ?? 0) + 1) }
        if hasChange { addChange(to: &fault, members, &machines) }
        if hasSickness { fault = Self.sicken(members, using: &random) + [run(0...5000)] + fault + [.heal] }
        steps.replaceSubrange(range, with: fault)
        if hasDeletes {
            steps = MachineFaults.calm + [.run(400), .storeBatch(200), .run(1000)] + steps + MachineFaults.calm
            steps.append(.checkBatch)
        }
        return true
    }

    /// Picks a stretch that begins with a fault, and ends before the cluster has to settle.
    private mutating func faultRange(in steps: [Step]) -> Range<Int>? {
        // An autoscaler would not go on while a new machine is not ready.
        let start = steps.lastIndex { if case .awaitReady = $0 { true } else { false } } ?? 0
        let ranges = steps[start...].split { if case .settle = $0 { true } else { false } }.compactMap {
            part -> Range<Int>? in
            part.firstIndex(where: \.isFault).map { $0..<part.endIndex }
        }
        return ranges.randomElement(using: &random)
    }

    /// The change begins just before the fault, or in its longest wait.
    private mutating func addChange(to fault: inout [Step], _ members: [Int], _ machines: inout MachineFaults) {
        let victim = members[Int.random(in: members.indices, using: &random)]
        let changes: [Step] = [.restart(victim), .stop(victim), .drain(victim), .addNode]
        let change = changes[Int.random(in: changes.indices, using: &random)]
        var longest: (index: Int, milliseconds: UInt64)?
        for index in fault.indices {
            if case .run(let time) = fault[index], time > longest?.milliseconds ?? 0 { longest = (index, time) }
        }
        // The fault's machines have their numbers already, so a node that joins must come after them.
        let lastAdded = change.addedNodeCount > 0 ? fault.lastIndex { $0.addedNodeCount > 0 } : nil
        if let (index, milliseconds) = longest, index > lastAdded ?? -1, lastAdded != nil || !isDrawn(oneIn: 3) {
            let before = UInt64.random(in: 0...milliseconds, using: &random)
            fault.replaceSubrange(index...index, with: [.run(before), change, .run(milliseconds - before)])
        } else if let lastAdded {
            fault.insert(change, at: lastAdded + 1)
        } else {
            fault.insert(contentsOf: [change, run(0...200)], at: 0)
        }
        if case .addNode = change { machines.noteAddedNode() }
        if case .stop = change { fault.append(.start(victim)) }
    }

    private mutating func isDrawn(oneIn count: Int) -> Bool { Int.random(in: 0..<count, using: &random) == 0 }

    private mutating func run(_ milliseconds: ClosedRange<UInt64>) -> Step {
        .run(UInt64.random(in: milliseconds, using: &random))
    }
}

extension Scenario.Step {
    /// Whether the step expects a certain result, or names all members.
    fileprivate var needsUndisturbedCluster: Bool {
        switch self {
        case .awaitEnd, .forget, .install, .setFenceDelay: true
        default: false
        }
    }

    fileprivate var replacesDirectory: Bool {
        switch self {
        case .wipe, .restore, .replaceMachine, .clone: true
        default: false
        }
    }
}
