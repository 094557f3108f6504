import ClusterCore

/// The life cycle of a node's process. It decides when clients are accepted, when they are disconnected, and when the
/// process exits. Shells report events to it through `ControlPlane`, and carry out its actions.
///
///     starting ─▶ ready ─▶ handingOver ─▶ drainingClients ─▶ farewell ─▶ finished
///
/// A stop also begins at `starting`. A drain that has moved all slices skips `handingOver`.
package struct NodeLifecycle: Sendable {
    /// What the first stop signal does.
    package enum StopAction: Hashable, Sendable {
        case handOver
        case drain
        case none
    }

    enum State: Hashable, Sendable {
        /// Clients are not accepted yet. A witness stays here.
        case starting
        case ready
        /// The node passes its slices to in-sync replicas, and keeps serving the clients that it has.
        case handingOver(until: Instant, acceptsClients: Bool)
        /// Connections are closed between requests. `isLeaving`: the node was drained and leaves the cluster.
        case drainingClients(until: Instant, isLeaving: Bool)
        /// The node serves nothing, and says so to members that still ask. Otherwise they could not tell whether a write
        /// took effect. `hasClients`: some connections outlasted their deadline.
        case farewell(until: Instant, hasClients: Bool)
        case finished
    }

    /// What the control plane has to do after a transition.
    enum Action: Hashable, Sendable {
        /// Tell the members and the shards that this node stops.
        case handOver
        case closeClients
        /// Give up the lease, and announce that the node has left the cluster or is down.
        case stopServing(isLeaving: Bool)
        case finish
    }

    /// What follows from a stop signal.
    enum SignalResponse: Hashable, Sendable {
        case begin(StopAction)
        case abort
    }

    private(set) var state = State.starting
    /// Whether all slices of this node have had their replicas once. It does not become ready before.
    private(set) var hadReplicas = false
    /// Since when replicas are all that it waits for.
    private(set) var replicasAwaitedSince: Instant?
    private var stopAction = StopAction.handOver
    private var wasSignalled = false
    private let handOverMilliseconds: UInt64
    private let closeMilliseconds: UInt64
    private let farewellMilliseconds: UInt64

    init(_ configuration: ControlConfiguration) {
        handOverMilliseconds = configuration.stopMilliseconds
        closeMilliseconds = configuration.closeMilliseconds
        farewellMilliseconds = configuration.farewellMilliseconds
    }

    // MARK: - Queries

    /// Whether the client listeners are open.
    package var acceptsClients: Bool {
        switch state {
        case .ready: true
        case .handingOver(_, let acceptsClients): acceptsClients
        case .starting, .drainingClients, .farewell, .finished: false
        }
    }

    /// Whether clients are being disconnected. The shell reports `clientsClosed` when the last one is gone.
    package var isDrainingClients: Bool {
        switch state {
        case .drainingClients: true
        case .farewell(_, let hasClients): hasClients
        case .starting, .ready, .handingOver, .finished: false
        }
    }

    /// Whether the shell has to poll, because no event tells it that listeners may open or that the last client is gone.
    package var needsPolling: Bool {
        switch state {
        case .starting, .handingOver: !acceptsClients
        case .ready, .drainingClients, .farewell, .finished: isDrainingClients
        }
    }

    /// Whether the node is on its way to an orderly exit.
    var isStopping: Bool {
        switch state {
        case .starting, .ready: false
        case .handingOver, .drainingClients, .farewell, .finished: true
        }
    }

    /// Whether the node may hold a lease.
    var mayServe: Bool {
        switch state {
        case .starting, .ready, .handingOver, .drainingClients: true
        case .farewell, .finished: false
        }
    }

    var isStarting: Bool { if case .starting = state { true } else { false } }
    var isHandingOver: Bool { if case .handingOver = state { true } else { false } }
    var isInFarewell: Bool { if case .farewell = state { true } else { false } }
    var isFinished: Bool { if case .finished = state { true } else { false } }

    // MARK: - Events

    /// Only replicas are missing for the node to be ready. Returns for how many milliseconds that has been so.
    mutating func awaitReplicas(now: Instant) -> UInt64 {
        let since = replicasAwaitedSince ?? now
        replicasAwaitedSince = since
        return now.milliseconds(since: since)
    }

    mutating func noteReplicasInSync() { hadReplicas = true }

    /// The node can serve clients. Returns whether the listeners are to be opened now.
    mutating func becomeReady() -> Bool {
        guard isStarting else { return false }
        state = .ready
        return true
    }

    mutating func setStopAction(_ action: StopAction) { stopAction = action }

    /// The first signal begins the configured stop, and a second one aborts it.
    mutating func receiveStopSignal() -> SignalResponse {
        defer { wasSignalled = true }
        return wasSignalled ? .abort : .begin(stopAction)
    }

    /// Begins an orderly stop, unless one has begun.
    mutating func stop(now: Instant) -> Action? {
        guard !isStopping else { return nil }
        state = .handingOver(until: now.advanced(byMilliseconds: handOverMilliseconds), acceptsClients: acceptsClients)
        return .handOver
    }

    /// This node's drain has moved all slices.
    mutating func drainFinished(now: Instant) -> Action? {
        isStopping ? nil : drainClients(isLeaving: true, now: now)
    }

    /// No client is connected any more.
    mutating func clientsClosed(now: Instant) -> Action? {
        switch state {
        case .drainingClients(_, let isLeaving): return stopServing(isLeaving: isLeaving, hasClients: false, now: now)
        case .farewell(let until, _): state = .farewell(until: until, hasClients: false)
        case .starting, .ready, .handingOver, .finished: break
        }
        return nil
    }

    /// Leaves a state whose deadline has passed.
    ///
    /// - Parameter isHandOverDone: whether nothing is left to hand over, or no member is left to take it.
    mutating func advance(to now: Instant, isHandOverDone: Bool) -> Action? {
        switch state {
        case .handingOver(let until, _) where isHandOverDone || until <= now:
            return drainClients(isLeaving: false, now: now)
        case .drainingClients(let until, let isLeaving) where until <= now:
            return stopServing(isLeaving: isLeaving, hasClients: true, now: now)
        case .farewell(let until, _) where until <= now:
            state = .finished
            return .finish
        default: return nil
        }
    }

    private mutating func drainClients(isLeaving: Bool, now: Instant) -> Action {
        state = .drainingClients(until: now.advanced(byMilliseconds: closeMilliseconds), isLeaving: isLeaving)
        return .closeClients
    }

    private mutating func stopServing(isLeaving: Bool, hasClients: Bool, now: Instant) -> Action {
        state = .farewell(until: now.advanced(byMilliseconds: farewellMilliseconds), hasClients: hasClients)
        return .stopServing(isLeaving: isLeaving)
    }
}
