import Reactor

/// Divides the limit on open files. Clients and members come first, and gateways get the rest.
struct DescriptorBudget {
    /// Listeners, files, HTTP, handshakes and relayed connections.
    private static let reservedCount = 1024
    /// Gateways get this many links out of the reserve, whatever the limit.
    private static let gatewayLinksMin = 256

    var settings: LiveSettings
    var workers = 1
    var members = 1

    /// Each worker, the control thread and the replication thread have two connections with a member while both sides dial.
    var neededCount: Int { settings.connectionsMax + Self.reservedCount + (members - 1) * 2 * (workers + 2) }

    func gatewayLinksMax(limit: Int) -> Int {
        min(max(limit - neededCount, Self.gatewayLinksMin), settings.gatewayLinksMax)
    }

    /// Raises the process's limit as far as needed and allowed, and returns it.
    @discardableResult
    func raiseLimit(_ log: (NodeEvent) -> Void = { _ in }) -> Int {
        let limit = Descriptors.raiseLimit(to: neededCount + settings.gatewayLinksMax)
        if limit < neededCount { log(.fewDescriptors(limit: limit, wanted: neededCount)) }
        return limit
    }
}
