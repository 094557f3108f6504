import CacheNode
import ClusterControl
import ClusterCore
import PeerProtocol
import Reactor

/// Runs `PathProbe`s on an event loop.
final class PathProber {
    private let loop: EventLoop
    private let shared: SharedState
    private var calls: [ProbeCall] = []

    init(loop: EventLoop, shared: SharedState) {
        self.loop = loop
        self.shared = shared
    }

    /// Probes whose results have not been taken.
    var count: Int { calls.count }

    var nextDeadline: Instant { calls.reduce(Instant.distantFuture) { min($0, $1.deadline) } }

    func start(_ probe: PathProbe) { calls.append(ProbeCall(probe, on: loop, shared)) }

    /// Call it in every iteration. Results come in the order in which their probes started.
    func takeResults(now: Instant) -> [(probe: PathProbe, outcome: PathSurvey.Outcome)] {
        guard nextDeadline <= now else { return [] }
        let ended = calls.filter { $0.deadline <= now }
        calls.removeAll { $0.deadline <= now }
        for call in ended { call.close() }
        return ended.map { (probe: $0.probe, outcome: $0.outcome) }
    }
}

private final class ProbeCall: EventHandler {
    let probe: PathProbe
    /// The deadline is in the past once the probe has ended.
    private(set) var deadline: Instant
    /// The probe's result so far.
    private(set) var outcome = PathSurvey.Outcome.fails
    private let startedAt: Instant
    private var isGreeted = false
    private let loop: EventLoop
    private let shared: SharedState
    private var descriptor: Int32?
    private var registration: Registration?
    private var isAtRelay: Bool
    /// Nil until it is connected, so that a dead member costs no key pair.
    private var hellos: HelloExchange?

    init(_ probe: PathProbe, on loop: EventLoop, _ shared: SharedState) {
        (self.probe, self.loop, self.shared) = (probe, loop, shared)
        startedAt = loop.readMonotonicClock()
        deadline = startedAt.advanced(byMilliseconds: probe.milliseconds)
        isAtRelay = probe.relay != nil
        descriptor = try? MemberSocket.connect(to: (probe.relay ?? probe.target).cluster)
        super.init()
        if let descriptor { registration = try? loop.add(descriptor, interest: .writable, handler: self) }
        if registration == nil { close() }
    }

    override func ready(_ events: Ready) {
        guard let descriptor, let registration else { return }
        if hellos == nil {
            guard !events.contains(.error), (try? MemberSocket.prepare(descriptor)) != nil else { return close() }
            loop.change(registration, interest: .readable)
            // A relay sends its hello only once it is connected to the target.
            if !isAtRelay { outcome = .isLate }
            hellos = HelloExchange(
                on: isAtRelay ? .relay : .probe,
                to: probe.target.nodeGeneration.node,
                payloadBytes: isAtRelay ? 0 : PathProbe.payloadBytes,
                shared
            )
        }
        switch hellos?.advance(descriptor) ?? .failed {
        case .waiting:
            guard !isGreeted, !isAtRelay, hellos?.isGreeted == true else { return }
            isGreeted = true
            let milliseconds = loop.readMonotonicClock().milliseconds(since: startedAt)
            outcome = PathSurvey.Outcome(lackingPayloadOf: probe, helloMilliseconds: milliseconds)
        case .done where isAtRelay:
            (isAtRelay, hellos) = (false, nil)
            ready(events)
        case .done:
            outcome = .passes
            close()
        case .failed:
            outcome = .fails
            close()
        }
    }

    func close() {
        deadline = Instant(nanoseconds: 0)
        if let registration = registration.take() { loop.remove(registration) }
        if let descriptor = descriptor.take() { Socket.close(descriptor) }
    }
}
