import AdminServer
import CacheNode
import CacheStore
import ClusterControl
import ClusterCore
import NodeRuntime
import Settings

// Flushes by prefix.

extension Administration {
    /// Returns once the matching items are gone from all nodes.
    func flush(_ request: PrefixFlushRequest) async throws(AdministrationError) {
        try await checkService(tenant: request.tenant)
        let (filter, began) = (try filter(of: request), node.shared.now)
        let result = await node.flush(filter)
        await noteFlush(request, began: began, isComplete: result == .done)
        switch result {
        case .done: return
        case .awaitsSweep:
            throw .refused(
                check: PrefixFlushRequest.awaitsSweep,
                detail: """
                    \(FlushRules.admittedMax) or more earlier flushes are still being swept, so some of the items \
                    remain; send the request again
                    """
            )
        case .failed:
            throw .unavailable("some slices could not be flushed: check 'henge status', and flush again")
        }
    }

    /// Records a flush of the present `AdminCaller` that has just ended. Without prefixes or exceptions it is a full one.
    func noteFlush(_ request: PrefixFlushRequest, began: Now, isComplete: Bool) async {
        func masked(_ list: [KeyBytes]) -> [String]? {
            list.isEmpty ? nil : list.map { keyMask.prefix($0.description, tenant: request.tenant) }
        }
        let caller = AdminCaller.current.get()
        var flush = FlushReport(tenant: request.tenant, user: caller?.who, byOperator: true, complete: isComplete)
        (flush.prefixes, flush.except) = (masked(request.prefixes), masked(request.except))
        if request.exceptSessions { flush.exceptSessions = true }
        let times = began.unixMilliseconds...max(began.unixMilliseconds, node.shared.now.unixMilliseconds)
        await eventKeeper.record(EventReport(flush, host: caller?.address ?? nodeSettings.name, during: times))
    }

    func preview(_ request: PrefixFlushRequest) async throws(AdministrationError) -> Preview {
        try await checkService(tenant: request.tenant)
        let filter = try filter(of: request)
        let estimate = node.shared.shards.flatMap { FlushEstimate(filter, in: $0, now: node.shared.now) }
        let scope = request.tenant == nil && !tenants.isEmpty ? "in all tenants" : "on all nodes"
        let lines: [Preview.Line] = [
            .init("loses", "\(request.items), \(scope)"),
            .init(
                "items",
                estimate.map(Self.text) ?? "unknown, because \(nodeSettings.name) is the primary of no slice"
            ),
            .init("after", "reads of these keys miss until clients have stored them again"),
        ]
        var preview = Preview(lines: lines, command: request.command)
        preview.confirmation = request.tenant ?? nodeSettings.clusterName
        preview.estimatedItems = estimate?.total.map { Int($0.rounded()) }
        return preview
    }

    private func filter(of request: PrefixFlushRequest) throws(AdministrationError) -> FlushFilter {
        guard let topology = node.shared.topology else { throw .unavailable("the node is starting") }
        return FlushFilter(
            prefixes: request.prefixes.map(\.bytes),
            except: request.except.map(\.bytes),
            sparing: request.exceptSessions ? topology.sessions : .empty,
            tenant: request.tenant.map(StoredKey.number(ofTenant:))
        )
    }

    private static func text(_ estimate: FlushEstimate) -> String {
        func count(_ number: Double) -> String { Readable.count(Int(number.rounded())) }
        let all = count(estimate.inMemory + estimate.onDisk)
        guard let total = estimate.total else { return "up to \(all); all are on disk, where the sample sees no keys" }
        let text = "about \(count(total)) of \(all), by a sample"
        return estimate.onDisk == 0
            ? text : text + " of the keys in memory; \(count(estimate.onDisk)) items are on disk"
    }
}
