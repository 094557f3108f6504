import ClusterCore
import HengeCommands
import NodeRuntime
import Settings
import Startup

extension Preflight.Request {
    /// Throws if a default of the next process would cut off clients of the running one, or of its gateways.
    func requireClientsStay(under plan: StartPlan) throws(CommandError) {
        try requireClientPortStays(under: plan)
        if plan.configuration.live.isIsolated, isIsolated != true { try ClusterSecurity.requireNoPeers(plan.settings) }
    }

    /// It refuses even while no client is connected, because many applications connect for each request.
    private func requireClientPortStays(under plan: StartPlan) throws(CommandError) {
        guard plan.defaultListener != nil else { return }
        let next = plan.places.map(\.name)
        // The widest first: it serves the clients of the other too.
        for place in DefaultListener.everywhere.places + DefaultListener.loopback.places {
            if next.contains("tcp \(place)") { return }
            guard sockets.contains("tcp \(place)") else { continue }
            let other = plan.settings.clientListen.first?.host ?? "none"
            throw CommandError(
                .usage,
                """
                client.listen is not set, so the clients at \(place) would be cut off; add listen = "\(place.host)" \
                under [client] to keep them, or listen = "\(other)" if nobody needs that address
                """
            )
        }
    }
}
