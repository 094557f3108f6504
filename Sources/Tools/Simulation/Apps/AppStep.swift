import ClusterCore

/// A step about the cluster's application list. In a schedule it follows the word `app`; `AppOperator` carries it out.
package enum AppStep: Hashable, Sendable {
    /// All machines get files with the applications `shop` and `blog`, as from the first bundle. They keep those files for good.
    case install
    /// These begin the command at a node, and let no time pass.
    case add(String, at: Int)
    case remove(String, at: Int)
    /// A client of the application reads its keys at a node that admits it, and writes them again.
    case use(String, at: Int)
    /// All changes are complete within so many milliseconds.
    case finish(UInt64)

    private enum Verb: String, CaseIterable {
        case install, add, remove, use, finish
    }

    init(_ words: inout Words) throws(ScheduleError) {
        switch try words.choice("step about applications") as Verb {
        case .install: self = .install
        case .add: self = .add(try Self.name(&words), at: try words.node())
        case .remove: self = .remove(try Self.name(&words), at: try words.node())
        case .use: self = .use(try Self.name(&words), at: try words.node())
        case .finish: self = .finish(try words.number("a time"))
        }
    }

    private static func name(_ words: inout Words) throws(ScheduleError) -> String {
        let name = String(try words.next("an application"))
        if let problem = ApplicationRecord.problem(name: name) { throw ScheduleError(problem) }
        return name
    }

    var text: String {
        switch self {
        case .install: "install"
        case .add(let name, let node): "add \(name) n\(node + 1)"
        case .remove(let name, let node): "remove \(name) n\(node + 1)"
        case .use(let name, let node): "use \(name) n\(node + 1)"
        case .finish(let limit): "finish \(limit)"
        }
    }

    var nodes: [Int] {
        switch self {
        case .add(_, let node), .remove(_, let node), .use(_, let node): [node]
        case .install, .finish: []
        }
    }

    /// Adds changes of applications to half of the random schedules that have no reservations, whose checks expect no default shares.
    /// It has a generator of its own, so the other draws do not change.
    static func draw(into scenario: inout Scenario, seed: UInt64) {
        var random = Xoshiro256(seed: seed ^ 0x6170_7073)
        guard Bool.random(using: &random),
            !scenario.steps.contains(where: { if case .reserve = $0 { true } else { false } })
        else { return }
        // Most steps that take time are those during which a fault lasts.
        let places = scenario.steps.indices.filter { if case .run = scenario.steps[$0] { true } else { false } }
        for place in places.shuffled(using: &random).prefix(8).sorted(by: >) {
            let name = Int.random(in: 0..<3, using: &random) == 0 ? "news" : "blog"
            let node = Int.random(in: 0..<scenario.nodes, using: &random)
            let change: [AppStep] = Bool.random(using: &random) ? [.remove(name, at: node)] : [.add(name, at: node)]
            let use: [AppStep] = Bool.random(using: &random) ? [.use(name, at: node)] : []
            scenario.steps.insert(contentsOf: (use + change).map(Scenario.Step.app), at: place)
        }
        scenario.steps.insert(.app(.install), at: 0)
        // A flush waits while too many earlier ones are being swept, which a slow sweep prolongs by minutes.
        if scenario.load.sweepItemsPerSecond == nil { scenario.steps += MachineFaults.calm + [.app(.finish(30_000))] }
    }
}
