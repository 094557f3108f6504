import CacheNode
import ClusterCore
import Settings
import Testing

@testable import Startup

@Suite struct ReadPlanTests {
    private func plan(
        _ evidence: ClockEvidence,
        isGateway: Bool = false,
        isOnLoopback: Bool = false,
        _ change: (inout NodeSettings) -> Void = { _ in }
    ) -> ReadPlan {
        var settings = NodeSettings(host: .example, isGateway: isGateway)
        change(&settings)
        return ReadPlan(settings, evidence, isOnLoopback: isOnLoopback)
    }

    @Test(
        arguments: [
            (.noHypervisor, nil), (.hostClock, nil), (.runningClock, nil), (.virtualMachine, .virtualMachine),
            (.unreadableHostClock, .unreadableHostClock), (.unknown, .unknownPlatform),
        ] as [(ClockEvidence, LocalReadObstacle?)]
    )
    func `by default the evidence decides about permits and local reads`(
        evidence: ClockEvidence,
        obstacle: LocalReadObstacle?
    ) {
        let (node, gateway) = (plan(evidence), plan(evidence, isGateway: true))
        #expect(node.place == (obstacle == nil ? .nearest : .primary))
        for plan in [node, gateway] {
            #expect(plan.obstacle == obstacle && (plan.near.localAfterMilliseconds != nil) == (obstacle == nil))
        }
        #expect((node.near.memoryBytes > 0) == (obstacle == nil) && gateway.near.memoryBytes == 64 << 20)
    }

    @Test func `loopback counts unless the operator says otherwise`() {
        let local = plan(.virtualMachine, isOnLoopback: true)
        #expect(local.place == .nearest && local.near.localAfterMilliseconds != nil && local.near.needsLoopback)
        let untrusted = plan(.noHypervisor, isOnLoopback: true) { $0.clock = .untrusted }
        #expect(untrusted.place == .primary && untrusted.near.memoryBytes == 0 && untrusted.obstacle == .untrustedClock)
        let trusted = plan(.unknown) { $0.clock = .trusted }
        #expect(trusted.place == .nearest && trusted.obstacle == nil && !trusted.near.needsLoopback)
    }

    @Test func `explicit settings keep their meaning`() {
        let on = plan(.unknown) { ($0.clock, $0.reads, $0.readsLocally) = (.untrusted, .nearest, true) }
        #expect(on.place == .nearest && on.obstacle == nil && !on.near.needsLoopback)
        #expect(on.near.memoryBytes == 16 << 20 && !on.near.awaitsMemory)
        let off = plan(.noHypervisor) { ($0.reads, $0.readsLocally) = (.primary, false) }
        #expect(off.place == .primary && off.obstacle == .turnedOff && off.near.memoryBytes == 0)
    }

    @Test(arguments: [(8, 0), (64, 4), (1024, 64), (4096, 64)])
    func `a node's default near cache is at most a sixteenth of its memory`(memory: Int, near: Int) {
        let plan = plan(.noHypervisor) { $0.memoryBytes = memory << 20 }
        #expect(plan.near.memoryBytes * NodeSettings.example.workers == near << 20)
        #expect(plan.near.awaitsMemory == (near > 0) && plan.obstacle == (near > 0 ? nil : .smallNearCache))
    }
}
