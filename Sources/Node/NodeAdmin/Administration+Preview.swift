import AdminServer
import ClusterControl
import ClusterCore
import Membership
import NodeRuntime
import PeerProtocol
import Settings

// Previews of admin operations. They run the same checks as the operations themselves.

extension Administration {
    func preview(
        _ operation: Preview.Operation,
        target: String?,
        force: Bool
    ) async throws(AdministrationError) -> Preview {
        guard let snapshot = await node.snapshot() else { throw .unavailable("the node has stopped") }
        func member() throws(AdministrationError) -> MemberView {
            if let target, let member = snapshot.members.first(where: { $0.record.isCalled(target) }) { return member }
            throw .unknownNode(target ?? "", members: snapshot.members.map(\.record.name))
        }
        return switch operation {
        case .drain: previewDrain(try member(), snapshot, force: force)
        case .undrain: previewUndrain(try member())
        case .forget: await previewForget(try member(), snapshot)
        case .flush: try await previewFlush(tenant: target, snapshot)
        case .form: await previewForm()
        case .finalize: previewFinalize(snapshot.upgrade)
        }
    }

    private func previewFinalize(_ upgrade: UpgradeView) -> Preview {
        let command = "henge upgrade finalize"
        guard upgrade.isPending else {
            return Preview(lines: [.init("after", "the cluster stays at version \(upgrade.version)")], command: command)
        }
        guard upgrade.blockers.isEmpty else {
            let remedy = "start and upgrade all members, or run 'henge forget' for those that will not return"
            return Preview(refusal: (upgrade.blockers + [remedy]).joined(separator: "; "), command: command)
        }
        var lines: [Preview.Line] = [
            .init("raises", "the cluster version from \(upgrade.version) to \(upgrade.supported), on all nodes"),
            .init("after", "no node can be rolled back to a release that supports only version \(upgrade.version)"),
        ]
        if !upgrade.droppedCredentials.isEmpty {
            lines.append(.init("revokes", upgrade.droppedCredentials.joined(separator: ", ")))
        }
        return Preview(lines: lines, command: command)
    }

    private func previewForm() async -> Preview {
        let command = "henge form"
        if case .refused(let refusal) = await node.outcomeOfForming() {
            return Preview(refusal: refusal.description, command: command)
        }
        return Preview(
            lines: [.init("after", "\(nodeSettings.name) continues as a cluster with the nodes that it can reach")],
            command: command
        )
    }

    private func previewDrain(_ member: MemberView, _ snapshot: ClusterSnapshot, force: Bool) -> Preview {
        let (name, replicas) = (member.record.name, snapshot.replicas)
        let command = "henge drain \(name)" + (force ? " --force" : "")
        if let refusal = DrainPlan.refusal(of: member, among: snapshot.members, replicas: replicas, isForced: force) {
            return Preview(refusal: refusal.description, command: command)
        }
        let plan = DrainPlan(of: member, snapshot, replicas: replicas)
        let memory = plan.takers.map { taker in
            if taker.freeBytes < 0 { return "\(taker.name) evicts \(Readable.bytes(-taker.freeBytes))" }
            let (free, size) = (Readable.bytes(taker.freeBytes), Readable.bytes(taker.memoryBytes + taker.diskBytes))
            return "\(taker.name) \(free) of \(size) free" + (taker.diskBytes > 0 ? " with its disk" : "")
        }
        var lines: [Preview.Line] = [
            .init(
                "moves",
                """
                \(Readable.count(plan.resyncCount)) slices (primary or replica), \(Readable.bytes(plan.bytes)); then \
                \(name) exits
                """
            ),
            .init("takes", "about \(plan.seconds) s, at \(Readable.bytes(DrainPlan.bytesPerSecond))/s"),
            .init("memory", memory.joined(separator: ", ")),
            .init("after", "\(plan.after.level.rawValue): \(plan.after.sentence)"),
        ]
        if let eviction = plan.eviction {
            let text = "about \(eviction.percent)% of the items (\(Readable.bytes(eviction.bytes))), for lack of room"
            lines.insert(.init(Preview.evictionLabel, text), at: lines.count - 1)
        }
        let mayLose = force || plan.eviction != nil
        return Preview(lines: lines, command: command, confirmation: mayLose ? name : nil)
    }

    private func previewUndrain(_ member: MemberView) -> Preview {
        let (name, report) = (member.record.name, member.report)
        let command = "henge undrain \(name)"
        guard member.record.isLiving, member.record.lifecycle == .draining else {
            return Preview(refusal: "\(name) is not being drained", command: command)
        }
        let given = Readable.count(max(0, Int(report.drainTotal) - Int(report.drainLeft)))
        let lines: [Preview.Line] = [
            .init("moves", "\(given) slices (primary or replica) back to \(name)"),
            .init("after", "\(name) stays a member"),
        ]
        return Preview(lines: lines, command: command)
    }

    private func previewForget(_ member: MemberView, _ snapshot: ClusterSnapshot) async -> Preview {
        let name = member.record.name
        let command = "henge forget \(name)"
        if case .refused(let refusal) = await node.outcomeOfForgetting(member.record.id.description) {
            return Preview(refusal: refusal.description, command: command)
        }
        let loss =
            snapshot.unavailable == 0
            ? "nothing: other nodes have all slices"
            : "items stored only on \(name): up to \(Readable.count(snapshot.unavailable)) slices restart empty"
        let after = DrainPlan(of: member, snapshot, replicas: snapshot.replicas).after
        let lines: [Preview.Line] = [
            .init("loses", loss),
            .init("vote", "\(name) no longer counts toward the quorum: make sure that it is permanently stopped"),
            .init("after", "\(after.level.rawValue): \(after.sentence)"),
        ]
        return Preview(lines: lines, command: command, confirmation: name)
    }

    private func previewFlush(tenant: String?, _ snapshot: ClusterSnapshot) async throws(AdministrationError) -> Preview
    {
        try await checkService(tenant: tenant)
        // Each member counts its replicas too.
        let items = snapshot.members.filter(\.record.isLiving).map(\.report).reduce(0) {
            $0 &+ $1.items &* UInt64($1.primaries) / UInt64(max(1, $1.storedSlices))
        }
        let all = "all items\(tenants.isEmpty ? "" : " of all tenants"), about \(Readable.count(Int(clamping: items)))"
        let lines: [Preview.Line] = [
            .init("loses", (tenant.map { "all items of tenant \($0)" } ?? all) + ", on all nodes"),
            .init("after", "reads miss until clients have filled the cache again"),
        ]
        let command = "henge flush" + (tenant.map { " --tenant " + $0 } ?? "")
        return Preview(lines: lines, command: command, confirmation: tenant ?? nodeSettings.clusterName)
    }
}
