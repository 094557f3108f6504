import AdminServer
import ClusterCore
import Dispatch
package import Logging
package import NodeRuntime
import Reactor
package import Settings
import Startup

/// Restarts a node whose advertised address has become wrong: its network or the name service was late, or the host has
/// got another address.
///
/// A member keeps its address for as long as the host has it, because a route may change for a moment. It moves by a hot
/// restart, which keeps its items.
package struct AddressWatch: Sendable {
    private static let intervalMilliseconds = 500
    /// A member moves when so many checks in a row have found the same other address.
    private static let confirmations = 4
    private static let retryInterval = Duration.seconds(30)

    private let node: Node
    private let settings: NodeSettings
    private let restart: HotRestart
    private let restarts: OwnRestarts
    private let logger: Logger

    package init(_ node: Node, settings: NodeSettings, restart: HotRestart, restarts: OwnRestarts, logger: Logger) {
        (self.node, self.settings, self.restart, self.restarts, self.logger) = (
            node, settings, restart, restarts, logger
        )
    }

    /// Runs until it is cancelled.
    package func run() async {
        guard let own = node.shared.configuration.addressGuard else { return }
        // A name may stand for the address of a router that translates it.
        guard own.isRouted || own.address.isLoopback || Self.hostHas(own.address) else { return }
        var found: (address: IPAddress, count: Int)?
        while await SharedTimer.wait(everyMilliseconds: Self.intervalMilliseconds) {
            let earlier = found.take()
            let members = await node.otherAddresses()
            if members != nil || !own.isRouted, !own.address.isLoopback, Self.hostHas(own.address) { continue }
            guard let choice = await choose(members: members) else { continue }
            let needsPeer = own.isRouted && !settings.seeds.isEmpty && members?.isEmpty != true
            guard choice.replaces(own.address, needsPeer: needsPeer) else {
                if let peer = choice.peer { own.confirm(by: peer) }
                continue
            }
            let reason = "this node's address has changed from \(own.address) to \(choice.address)"
            guard let members else { return node.startAgain(because: reason) }
            let count = 1 + (earlier.flatMap { $0.address == choice.address ? $0.count : nil } ?? 0)
            guard count >= Self.confirmations else {
                found = (choice.address, count)
                continue
            }
            logger.warning("restarting with a new address", metadata: ["reason": "\(reason)"])
            await restartHot()
            if Task.isCancelled { return }
            // A single node still serves its clients, and has the only copy of its items.
            guard members.isEmpty else { return node.startAgain(because: reason) }
            try? await Task.sleep(for: Self.retryInterval)
        }
    }

    /// Returns only if the restart has failed, or the watch is cancelled.
    private func restartHot() async {
        restart.allowAddressChange()
        let id = restarts.begin(RestartRequest(node: nil, isForced: true, caller: "address change")).id
        while restarts.all.contains(where: { $0.id == id && $0.state == .running }) {
            guard await SharedTimer.wait(everyMilliseconds: Self.intervalMilliseconds) else { return }
        }
    }

    /// What a start would choose now. A lookup blocks.
    private func choose(members: [Endpoint]?) async -> AddressChoice? {
        let members = members ?? node.shared.configuration.remembered
        return await withCheckedContinuation { continuation in
            DispatchQueue.global().async { [settings] in
                continuation.resume(returning: try? NodeAddresses.choose(settings, members: members))
            }
        }
    }

    private static func hostHas(_ address: IPAddress) -> Bool {
        (try? Socket.localAddress(toward: Endpoint(address, port: 1))) == address
    }
}
