import AdminServer
import ClusterCore

/// The admin port that was probably meant, where something else listens at the one that was named.
enum PortGuess {
    /// A node's other ports, by how far below the admin port they usually are.
    private static let neighbours: [(below: UInt16, name: String)] = [
        (2, "the client port"), (1, "the cluster port"),
    ]
    private static let probeMilliseconds = 1000

    /// What to try instead of `address`.
    static func advice(for address: HostAndPort) async -> String {
        for (below, name) in neighbours where address.port <= .max - below {
            let guess = HostAndPort(host: address.host, port: address.port + below)
            // The default port is suggested without a probe: it is usually on loopback, so a remote probe fails.
            let isLikely = guess.port == ClientOptions.defaultPort ? true : await isAdminPort(guess)
            if isLikely { return "this is probably \(name); try -n \(guess)" }
        }
        return """
            check that this is the admin port (--admin, default \(ClientOptions.defaultPort)) and whether it requires \
            https://
            """
    }

    /// Sends no token, because the user has not chosen to trust this address.
    private static func isAdminPort(_ address: HostAndPort) async -> Bool {
        let request = HTTPClient.Request(method: "GET", target: "/version")
        let reply = try? await HTTPClient.send(request, to: .address(address), milliseconds: probeMilliseconds)
        return reply?.status == 200 && reply?.body.contains(#""henge""#.utf8) == true
    }
}
