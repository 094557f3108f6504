/// The rules of one layer, each a `Bool` that is true in every real node.
///
/// A simulation or a test switches one rule off, to show that its checks notice. A rule that is off may only skip code,
/// such as a guard, a limit or a step. If a check needs a wrong implementation, the simulator injects the fault.
package protocol RuleSet: Hashable, Sendable {
    /// Creates the set with every rule on.
    init()
}

extension RuleSet {
    package static var all: Self { Self() }

    /// All rules but one.
    package static func without(_ rule: WritableKeyPath<Self, Bool>) -> Self {
        var rules = Self()
        rules[keyPath: rule] = false
        return rules
    }
}
