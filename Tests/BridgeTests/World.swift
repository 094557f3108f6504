import Accounts
import Bridge
import ClusterCore
import SimulationSupport

/// A bridge, both sides, clients and an operator in virtual time, in milliseconds.
///
/// A run is a series of episodes. Each has a step of the operator, a burst of requests around it, and often a fault.
final class World: BridgeHost {
    /// How long after a pause a server may execute the requests of an abandoned connection.
    static let lateMilliseconds = 400
    private static let episodes = 12
    private static let episodeMilliseconds = 7000
    /// Longer than any round trip.
    private static let settleMilliseconds = 1000

    var checker = Checker()
    private(set) var time = 0
    private(set) var bridge: BridgeCore?
    private(set) var phases: [Phase] = [.old]
    private lazy var old = SimulatedServer(in: self)
    private lazy var henge = SimulatedServer(in: self)
    private lazy var clients = (0..<4).map { _ in SimulatedClient(in: self) }
    private var random: Xoshiro256
    private var events = EventQueue<Int, () -> Void>()
    private var configuration = BridgeConfiguration()
    private var saved: SavedState?
    private var wires: [Wire] = []
    private var counter = 0
    private var (busyUntil, directUntil, startedAt) = (0, 0, Int.min / 2)
    private var isStepPending = false

    init(seed: UInt64, rules: BridgeRules = .all) {
        random = Xoshiro256(seed: seed)
        configuration.rules = rules
        configuration.flushesAfterCrash = chance(0.3)
    }

    var now: Now {
        Now(instant: Instant(nanoseconds: UInt64(time) * 1_000_000), unixMilliseconds: 1_800_000_000_000 + UInt64(time))
    }
    var isBusy: Bool { time < busyUntil }
    var isCalm: Bool { bridge != nil && time > max(old.faultEnd, henge.faultEnd, startedAt) + Self.settleMilliseconds }
    private var phase: Phase { phases[phases.count - 1] }

    /// Runs to the end, or to the first violation of that kind.
    func run(until wanted: Violation = .stale) -> World {
        start(from: nil, isNew: true)
        for episode in 0..<Self.episodes { at(episode * Self.episodeMilliseconds, beginEpisode) }
        while checker.violations[wanted] == nil, let next = events.nextTime {
            time = max(time, min(next, bridge.map { Int($0.nextDeadline.nanoseconds / 1_000_000) } ?? next))
            bridge?.setTime(now)
            if time >= next { events.next()?.kind() }
            advanceBridge()
            if time > (Self.episodes + 1) * Self.episodeMilliseconds { break }
        }
        return self
    }

    private func advanceBridge() {
        bridge?.advance()
        let reported = wires.filter { $0.flush() }
        wires.removeAll { $0.isClosed }
        for wire in reported { bridge?.handle(.progress, on: wire.connection) }
        if !reported.isEmpty { advanceBridge() }
    }

    func at(_ time: Int, _ event: @escaping () -> Void) { events.schedule(event, at: time) }
    func draw(_ range: ClosedRange<Int>) -> Int { Int.random(in: range, using: &random) }
    func chance(_ share: Double) -> Bool { Double.random(in: 0..<1, using: &random) < share }
    func drawKey() -> String { "k\(draw(1...12))" }
    func drawDelay() -> Int { chance(0.92) ? 1 : draw(1...80) }

    /// Far enough apart that no increment reaches the next.
    func nextValue() -> Int {
        counter += 1
        return counter * 1000
    }

    func connectClient() -> Wire? {
        guard let bridge else { return nil }
        let wire = Wire(Connection(), in: self)
        wires.append(wire)
        bridge.accept(wire.connection)
        return wire
    }

    // MARK: - Permitted misses

    /// A read goes on to the target when its move fails.
    func mayBeUnmoved(_ key: String, to target: SimulatedServer) -> Bool {
        !isCalm && phase.source != nil && (target === old ? henge : old).items[key] != nil
    }

    /// The bridge may flush the source for a client, and the old server after a crash if so configured.
    func noteOwnFlush(of flushed: SimulatedServer) {
        let isAfterCrash = configuration.flushesAfterCrash && flushed === old && !isCalm
        if isAfterCrash || phase.source.map(server) === flushed { checker.allowLoss(of: flushed.items.keys) }
    }

    // MARK: - Episodes

    private func beginEpisode() {
        burst()
        if phase == .old, !isStepPending, time > directUntil, chance(0.3) { startDirectClient() }
        at(time + 150, takeStep)
        if phase.target == .henge, chance(0.25) {
            at(time + draw(10...120), pauseHengeAcrossStep)
        } else {
            at(time + 150 + draw(0...200), injectFault)
        }
    }

    /// Moves and requests are stuck in Henge when the operator goes back. Clients are busy while it resumes, and afterwards.
    private func pauseHengeAcrossStep() {
        henge.fail(for: 1500, isCutOff: false)
        for delay in [-100, Self.lateMilliseconds] { at(henge.faultEnd + delay, burst) }
    }

    private func burst() {
        busyUntil = time + 300
        for client in clients { at(time + 1, client.proceed) }
    }

    private func takeStep() {
        guard !isStepPending, let bridge else { return }
        let step: PhaseRequest.Step =
            phase.source != nil && chance(0.3) ? .finish : phase.target == .old ? .switch : .back
        var request = PhaseRequest(step)
        request.isForced = time > directUntil && chance(0.9)
        request.flushes = true
        isStepPending = true
        bridge.changePhase(request) { [self] refusal in
            isStepPending = false
            if let refusal, step == .back, time > old.faultEnd + Self.settleMilliseconds {
                checker.report(.needlessError, "back was refused although the old server is well: \(refusal)")
            }
            if refusal?.check == .notEmpty { henge.items = [:] }
            if refusal?.check == .directClients, time > directUntil + 2 * Self.settleMilliseconds, isCalm {
                checker.report(.needlessError, "the bridge took itself for a direct client")
            }
        }
    }

    private func injectFault() {
        switch draw(0...7) {
        case 0, 1: kill()
        case 2, 3: henge.fail(for: draw(50...500), isCutOff: true)
        case 4, 5: (chance(0.5) ? old : henge).fail(for: chance(0.5) ? 600 : 4000, isCutOff: false)
        case 6:
            let evicted = drawKey()
            if server(phase.target).items.removeValue(forKey: evicted) != nil { checker.allowLoss(of: [evicted]) }
        default: break
        }
    }

    /// An application that has not been pointed at the bridge, with one connection or with one for each request.
    private func startDirectClient() {
        let (isPersistent, address) = (chance(0.5), "10.0.0.9:1")
        directUntil = time + 2 * Self.episodeMilliseconds
        if isPersistent { old.clientAddresses.append(address) }
        at(directUntil) { self.old.clientAddresses.removeAll { $0 == address } }
        for moment in stride(from: time, to: directUntil, by: 700) {
            at(moment) { [self] in
                if !isPersistent { old.totalConnections += 1 }
                let key = drawKey()
                old.items[key] = Item(value: nextValue())
                checker.write(key, old.items[key])
            }
        }
    }

    private func kill() {
        (bridge, isStepPending) = (nil, false)
        for wire in wires { wire.close() }
        at(time + Self.settleMilliseconds) { [self] in
            if configuration.flushesAfterCrash {
                // A client with failover has sent a delete through another server's bridge.
                let key = drawKey()
                henge.items[key] = nil
                checker.write(key, nil)
            }
            // Sometimes the data directory is not mounted at the first attempt.
            if chance(0.3) { start(from: nil) }
            if bridge == nil { start(from: saved) }
            startedAt = time
            burst()
        }
    }

    private func start(from state: SavedState?, isNew: Bool = false) {
        bridge = try? BridgeCore(configuration, saved: state, isNew: isNew, host: self, now: now)
    }

    private func server(_ side: Side) -> SimulatedServer { side == .old ? old : henge }

    // MARK: - BridgeHost

    func connect(_ connection: Connection, to side: Side) {
        counter += 1
        let (wire, address) = (Wire(connection, in: self), "10.0.0.1:\(counter)")
        connection.address = Endpoint(address)
        wires.append(wire)
        server(side).accept(wire, from: address)
    }

    func save(_ state: SavedState) { saved = state }

    func check(_ attempt: LoginAttempt) { preconditionFailure("the simulation has no users") }

    func log(_ event: BridgeEvent) {
        guard case .entered(let next) = event else { return }
        // `finish` discards the items that have not moved.
        if next.source == nil, let source = phase.source { checker.allowLoss(of: server(source).items.keys) }
        phases.append(next)
        burst()
    }
}
