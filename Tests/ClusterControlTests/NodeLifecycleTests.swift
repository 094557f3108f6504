import ClusterCore
import Testing

@testable import ClusterControl

@Suite struct NodeLifecycleTests {
    private func ready() -> NodeLifecycle {
        var lifecycle = NodeLifecycle(ControlConfiguration())
        _ = lifecycle.becomeReady()
        return lifecycle
    }

    @Test func `listeners open once`() {
        var lifecycle = NodeLifecycle(ControlConfiguration())
        #expect(lifecycle.needsPolling && !lifecycle.acceptsClients)
        let opens = [lifecycle.becomeReady(), lifecycle.becomeReady()]
        #expect(opens == [true, false])
        #expect(!lifecycle.needsPolling && lifecycle.acceptsClients)
    }

    @Test func `the wait for replicas counts from its first report`() {
        var lifecycle = NodeLifecycle(ControlConfiguration())
        let waited = [100, 350].map { lifecycle.awaitReplicas(now: .at($0)) }
        #expect(waited == [0, 250])
    }

    @Test func `a stop hands over, disconnects clients, stops serving and finishes`() {
        var lifecycle = ready()
        #expect(lifecycle.stop(now: .at(0)) == .handOver)
        #expect(lifecycle.stop(now: .at(1)) == nil)
        #expect(lifecycle.advance(to: .at(10), isHandOverDone: false) == nil)
        #expect(lifecycle.isStopping && lifecycle.acceptsClients && !lifecycle.needsPolling)
        #expect(lifecycle.advance(to: .at(20), isHandOverDone: true) == .closeClients)
        #expect(lifecycle.isDrainingClients && lifecycle.mayServe && !lifecycle.acceptsClients)
        #expect(lifecycle.clientsClosed(now: .at(30)) == .stopServing(isLeaving: false))
        #expect(!lifecycle.mayServe && !lifecycle.needsPolling)
        #expect(lifecycle.advance(to: .at(229), isHandOverDone: false) == nil)
        #expect(lifecycle.advance(to: .at(230), isHandOverDone: false) == .finish)
        #expect(lifecycle.advance(to: .at(240), isHandOverDone: true) == nil)
    }

    @Test func `deadlines end a hand-over and a wait for clients that make no progress`() {
        var lifecycle = ready()
        _ = lifecycle.stop(now: .at(0))
        #expect(lifecycle.advance(to: .at(9999), isHandOverDone: false) == nil)
        #expect(lifecycle.advance(to: .at(10_000), isHandOverDone: false) == .closeClients)
        #expect(lifecycle.advance(to: .at(14_999), isHandOverDone: false) == nil)
        #expect(lifecycle.advance(to: .at(15_000), isHandOverDone: false) == .stopServing(isLeaving: false))
        #expect(lifecycle.isDrainingClients)
        #expect(lifecycle.clientsClosed(now: .at(15_100)) == nil)
        #expect(lifecycle.state == .farewell(until: .at(15_200), hasClients: false))
    }

    @Test func `a drained node leaves the cluster without a hand-over`() {
        var lifecycle = ready()
        #expect(lifecycle.clientsClosed(now: .at(0)) == nil)
        #expect(lifecycle.drainFinished(now: .at(0)) == .closeClients)
        #expect(lifecycle.stop(now: .at(1)) == nil)
        #expect(lifecycle.clientsClosed(now: .at(2)) == .stopServing(isLeaving: true))
    }

    @Test func `a node that stops while it starts never opens its listeners`() {
        var lifecycle = NodeLifecycle(ControlConfiguration())
        _ = lifecycle.stop(now: .at(0))
        let opens = lifecycle.becomeReady()
        #expect(!opens && !lifecycle.acceptsClients)
    }

    @Test func `the first signal begins the configured stop, and the second aborts`() {
        var lifecycle = ready()
        lifecycle.setStopAction(.drain)
        #expect(lifecycle.receiveStopSignal() == .begin(.drain))
        #expect(lifecycle.receiveStopSignal() == .abort)
    }
}
