package import ClusterCore

package enum Side: String, CaseIterable, Sendable {
    case old, henge

    var title: String { self == .old ? "the old server" : "Henge" }
}

/// Which side executes requests (the target), and from which side keys move (the source).
package enum Phase: String, CaseIterable, Codable, Sendable {
    case old
    case toHenge = "to-henge"
    case henge
    case toOld = "to-old"

    package var target: Side { self == .old || self == .toOld ? .old : .henge }
    package var source: Side? { self == .toHenge ? .old : self == .toOld ? .henge : nil }

    /// Nil if the step makes no sense. A repeated step changes nothing.
    func after(_ step: PhaseRequest.Step, hasGoneBack: Bool) -> Phase? {
        switch (step, self) {
        case (.switch, .henge), (.finish, .toHenge), (.finish, .henge): .henge
        case (.switch, _): .toHenge
        case (_, .old): hasGoneBack ? .old : nil
        case (.back, _): .toOld
        case (.finish, .toOld): .old
        }
    }
}

/// An operator's request to change the phase.
package struct PhaseRequest: Sendable {
    package enum Step: String, CaseIterable, Sendable {
        case `switch`, back, finish
    }

    let step: Step
    /// Do not check for direct clients.
    package var isForced = false
    /// Check only for the direct clients that stay connected.
    package var allowsShortConnections = false
    /// Do not check that Henge can hold the old server's items.
    package var allowsLoss = false
    /// Replaces the hosts that do not count as direct clients.
    package var ignoredHosts: [IPAddress]?
    /// Do not check that Henge is empty.
    package var allowsItems = false
    /// Whether to flush an old server that was out of use; nil if the operator has not decided.
    package var flushes: Bool?

    package init(_ step: Step) { self.step = step }
}

/// What a bridge keeps across restarts.
package struct SavedState: Codable, Sendable {
    package var phase: Phase
    /// When the phase began.
    var unixMilliseconds: UInt64
    var ignoredHosts: [String]
    /// True in the phase `old` after `back` and `finish`; otherwise nil.
    var hasGoneBack: Bool?
}
