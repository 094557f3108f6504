import ClusterCore

/// One change of phase, from its safety checks to its completion.
///
///     switch   probe both sides ─▶ tell them apart ─▶ compare their limits ─┐
///              ┌────────────────────────────────────────────────────────────┘
///              └▶ rule out direct clients ─▶ from `old`: check that Henge is empty ─┐
///     back     probe the old server ─▶ from `henge`: flush it ──────────────────────┼─▶ drain ─▶ save
///     finish   ─────────────────────────────────────────────────────────────────────┘
final class PhaseChange {
    private enum Stage {
        /// A reply is due.
        case checking
        /// Between two surveys of the old server, which had no other connection from `quietSince` on.
        case watching(quietSince: Instant, lastSurvey: Instant)
        /// Requests are held. `busy` are the sessions that may still have some in flight.
        case draining(since: Instant, busy: ArraySlice<Session>)
        case over
    }

    /// A key that nobody stores.
    private static let absentKey = Array("henge-bridge.probe".utf8)
    /// A key that is in Henge for the moment of a check.
    private static let echoKey = Array("henge-bridge.echo".utf8)
    private static let echoSeconds = 10

    private unowned let bridge: BridgeCore
    private let context: BridgeContext
    private let request: PhaseRequest
    private let next: Phase
    private let ignoredHosts: [String]
    private let start: Instant
    private let completion: (BridgeError?) -> Void
    private var stage = Stage.checking

    init(_ request: PhaseRequest, to next: Phase, bridge: BridgeCore, completion: @escaping (BridgeError?) -> Void) {
        self.bridge = bridge
        self.request = request
        self.next = next
        self.completion = completion
        context = bridge.context
        ignoredHosts = request.ignoredHosts?.map(\.description) ?? bridge.state.ignoredHosts
        start = context.now.instant
    }

    var holdsRequests: Bool { if case .draining = stage { true } else { false } }
    private var isOver: Bool { if case .over = stage { true } else { false } }

    func begin() {
        if request.step == .finish { return drain() }
        let remedy = "check that it runs; if it lacks the meta protocol, start the bridge with --assume-ttl"
        require(.fetch(Self.absentKey), at: bridge.old, to: "read from", remedy) { [self] in
            if request.step == .back { return emptyOldServer() }
            // Henge answers a user without the right to write with NOT_STORED, which a move would take for success.
            let remedy = "see 'henge status', and give the bridge's user all rights"
            require(.testPresence(Self.absentKey), at: bridge.henge, to: "write to", remedy, then: tellSidesApart)
        }
    }

    func advance() {
        switch stage {
        case .checking where context.hasElapsed(Limits.checks, since: start):
            refuse(.unavailable, "a side did not reply to the checks in time; see 'henge bridge status'")
        case .watching(let quietSince, let lastSurvey) where context.hasElapsed(Limits.probe, since: lastSurvey):
            survey(quietSince: quietSince)
        case .draining(let since, let busy): continueDrain(since: since, busy: busy.drop(while: \.isDrained))
        case .checking, .watching, .over: break
        }
    }

    // MARK: - Checks

    private func require(
        _ request: OwnRequest,
        at upstream: Upstream,
        to action: String,
        _ remedy: String,
        then proceed: @escaping () -> Void
    ) {
        upstream.send(request) { [self] reply in
            guard !isOver else { return }
            switch reply {
            case .absent, .done: proceed()
            case _ where upstream.identity.verdict == .foreign: refuse(.notHenge, HengeIdentity.refusal)
            default: refuse(.unavailable, "cannot \(action) \(upstream.side.title) (\(reply.problem)); \(remedy)")
            }
        }
    }

    /// `--old` may lead to Henge too, by another node or through a proxy. A move would then delete its item.
    private func tellSidesApart() {
        Array("1".utf8).withUnsafeBytes { value in
            let add = OwnRequest.add(Self.echoKey, Reply.Item(value: value), exptime: Self.echoSeconds)
            bridge.henge.send(add) { [self] added in
                guard !isOver else { return }
                switch added {
                case .done, .exists: bridge.old.send(.fetch(Self.echoKey), then: judgeEcho)
                default: refuse(.unavailable, "cannot write to Henge (\(added.problem)); try again")
                }
            }
        }
    }

    private func judgeEcho(_ reply: Reply) {
        let refusal: BridgeError? =
            switch reply {
            case .absent: nil
            case .item: BridgeError(.notHenge, "--old and --henge lead to the same cache; correct one of them")
            default: BridgeError(.unavailable, "cannot read from the old server (\(reply.problem)); try again")
            }
        require(.delete(Self.echoKey), at: bridge.henge, to: "write to", "try again") { [self] in
            if let refusal { end(refusal) } else { compareLimits() }
        }
    }

    private func compareLimits() {
        if request.allowsLoss { return checkClients() }
        bridge.limits.check { [self] shortfall in
            guard !isOver else { return }
            guard let shortfall else { return checkClients() }
            refuse(.tooSmall, "\(shortfall), or pass --allow-loss")
        }
    }

    private func checkClients() {
        if request.isForced || !context.rules.refusesDirectClients { checkHenge() } else { survey(quietSince: nil) }
    }

    /// - Parameter earlier: the result of this change's previous survey.
    private func survey(quietSince earlier: Instant?) {
        stage = .checking
        bridge.watch.survey { [self] in
            guard !isOver else { return }
            guard let clients = bridge.watch.clients(ignoring: ignoredHosts), let quietSince = bridge.watch.quietSince
            else {
                return refuse(
                    .directClients,
                    "the old server does not list its clients; make sure that all use the bridge, then pass --force"
                )
            }
            if !clients.isEmpty {
                refuse(
                    .directClients,
                    """
                    the old server has direct clients, which would cause stale values: \
                    \(DirectClientWatch.summary(clients)); point them at the bridge, or name monitors with --ignore
                    """
                )
            } else if context.hasElapsed(Limits.watch, since: quietSince) || request.allowsShortConnections
                || !context.rules.countsShortConnections
            {
                checkHenge()
            } else if earlier == nil || earlier == quietSince {
                stage = .watching(quietSince: quietSince, lastSurvey: context.now.instant)
            } else {
                refuse(
                    .directClients,
                    """
                    direct clients still make short connections to the old server, which would cause stale values; \
                    point them at the bridge, or pass --allow-short-connections if they are only health checks
                    """
                )
            }
        }
    }

    private func checkHenge() {
        guard !bridge.henge.abandoned.mayWrite else {
            return refuse(.drain, "Henge has not ended the requests that the bridge gave up earlier; try again")
        }
        guard bridge.state.phase == .old, !request.allowsItems, context.rules.requiresEmptyHenge else { return drain() }
        let since = max(bridge.state.unixMilliseconds, bridge.henge.abandoned.endUnixMilliseconds)
        EmptinessCheck(henge: bridge.henge, context: context, idleSinceUnixMilliseconds: since) { [self] error in
            guard !isOver else { return }
            if let error { end(error) } else { drain() }
        }.run()
    }

    private func emptyOldServer() {
        guard bridge.state.phase == .henge, request.flushes != false, context.rules.emptiesOldServer else {
            return drain()
        }
        guard request.flushes == true else {
            return refuse(.flush, "the old server's items are outdated; repeat the request and confirm its flush")
        }
        require(.flush, at: bridge.old, to: "flush", "empty it yourself, then pass --already-flushed") { [self] in
            context.host.log(.flushedOldServer)
            drain()
        }
    }

    // MARK: - The change

    private func drain() {
        let busy = next.target == bridge.state.phase.target ? [] : bridge.sessions
        for session in busy { session.drain() }
        stage = .draining(since: context.now.instant, busy: busy[...])
    }

    private func continueDrain(since: Instant, busy: ArraySlice<Session>) {
        stage = .draining(since: since, busy: busy)
        let isLate = context.hasElapsed(Limits.drain, since: since)
        // `finish` is the way out when the source is dead, so it must not depend on the source.
        if isLate, request.step == .finish { bridge.mover?.source.failRequests("it does not reply") }
        // `back` is the way out when Henge is sick. Its unanswered connections are abandoned.
        let abandonsHenge = isLate && request.step == .back
        if abandonsHenge { bridge.mover?.stop() }
        if ((busy.isEmpty || abandonsHenge) && bridge.mover?.isIdle != false) || !context.rules.drainsBeforeChange {
            let state = SavedState(
                phase: next,
                unixMilliseconds: context.now.unixMilliseconds,
                ignoredHosts: ignoredHosts,
                hasGoneBack: next == .old ? true : nil
            )
            do {
                try bridge.enter(state)
                end(nil)
            } catch {
                end(error)
            }
        } else if abandonsHenge {
            guard context.hasElapsed(2 * Limits.drain, since: since) else { return }
            refuse(.drain, "the old server did not end the moves in progress; check it and try again")
        } else if isLate {
            let work = busy.first?.client.address.map { "the requests of client \($0)" } ?? "the moves in progress"
            refuse(.drain, "\(work) did not end within \(Limits.drain) ms; check both sides and try again")
        }
    }

    private func refuse(_ check: BridgeError.Check, _ text: String) { end(BridgeError(check, text)) }

    private func end(_ error: BridgeError?) {
        stage = .over
        bridge.mover?.resume()
        if error != nil { context.counts.refusedSteps += 1 }
        completion(error)
    }
}
