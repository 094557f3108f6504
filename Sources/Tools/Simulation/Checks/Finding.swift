/// A broken promise.
package struct Finding: Equatable, Sendable, CustomStringConvertible {
    package enum Kind: Equatable, Sendable {
        /// A stale or wrong value, a loss within the tolerance, or a broken invariant. None is allowed.
        case safety
        /// The cluster does not serve, settle or answer. None is allowed.
        case liveness
        /// A delay or a waste. The check has a budget, and the run goes on.
        case quality(QualityCheck)
        /// A step could not prepare what it was to check.
        case setUp
    }

    package var kind = Kind.safety
    package var text: String

    package init(kind: Kind = .safety, text: String) { (self.kind, self.text) = (kind, text) }

    package var isFatal: Bool { kind == .safety || kind == .liveness }

    /// The class, and for safety and liveness the capitals with which the text begins.
    package var check: String {
        isFatal ? "\(label) \(text.prefix { $0.isUppercase || $0 == " " })" : label
    }

    /// `ops/search` reads this format.
    package var description: String { "[\(label)] \(text)" }

    private var label: String {
        switch kind {
        case .safety: "safety"
        case .liveness: "liveness"
        case .quality(let check): "quality \(check)"
        case .setUp: "set-up"
        }
    }
}

/// The checks whose findings have a budget in `cluster/search-budgets.toml`.
package enum QualityCheck: String, CaseIterable, Sendable {
    /// P6, as `CrashWatch` measures it.
    case readDelay, writeDelay
    /// Any other wait that is too long.
    case wait
    /// A request has failed although no fault affected it.
    case noCause
    /// Items were evicted without need.
    case items
    case stampede
    /// What `status` says, or fails to say.
    case truth
    case quarantine
    /// A kept delete has spared an item, and counted it as doubtful.
    case keptDeletes
}
