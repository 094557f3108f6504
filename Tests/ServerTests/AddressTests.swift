import ClusterCore
import NodeRuntime
import Settings
import Testing

@testable import Startup

private func address(_ text: String) -> IPAddress { IPAddress(text) ?? .v4(0) }
private func endpoint(_ text: String) -> Endpoint { Endpoint(address(text), port: 11212) }

@Suite struct AddressTests {
    /// This host's address on each network, by the beginning of the addresses there. The last is the default route.
    private static let all = [("127.", "127.0.0.1"), ("10.0.", "10.0.0.9"), ("fd77:", "fd77::9"), ("", "192.168.0.9")]

    private static func source(_ routes: [(String, String)]) -> (Endpoint) -> IPAddress? {
        { peer in
            let usable = routes.filter { address($0.1).isV4 == peer.address.isV4 }
            return usable.first { "\(peer.address)".hasPrefix($0.0) }.map { address($0.1) }
        }
    }

    /// Each seed is given as its addresses.
    private func choice(_ seeds: [[String]], members: [String] = [], routes: [(String, String)] = all) -> AddressChoice
    {
        AddressChoice(
            seeds: seeds.indices.map { HostAndPort(host: "seed", port: UInt16($0)) },
            members: members.map(endpoint),
            on: .init(lookUp: { seeds[Int($0.port)].map(endpoint) }, source: Self.source(routes))
        )
    }

    @Test func `the route to a seed decides, and without one the route to a member`() {
        #expect(choice([[], ["127.0.1.1"], ["10.0.0.2"]]).address == address("10.0.0.9"))
        #expect(choice([[]], members: ["10.0.0.2"]).peer == endpoint("10.0.0.2"))
        #expect(choice([["127.0.0.1"], ["127.0.0.2"]]).address == address("127.0.0.1"))
        #expect(choice([], members: ["10.0.0.2"]).address == address("192.168.0.9"))
    }

    @Test func `neither a guess nor loopback replaces an address`() {
        let (guess, running) = (choice([["127.0.1.1"], []]), address("10.0.0.8"))
        #expect(guess.address == address("192.168.0.9") && !guess.replaces(running, needsPeer: true))
        #expect(!choice([["10.0.0.2"]], routes: []).replaces(running, needsPeer: false))
        #expect(choice([["10.0.0.2"]]).replaces(running, needsPeer: true))
        #expect(!choice([["172.16.0.2", "10.0.0.2"]]).replaces(address("10.0.0.9"), needsPeer: true))
    }

    @Test func `the IP version is that of the members, of most seeds, or of the resolver`() {
        let both = ["fd77::1", "10.0.0.1"]
        #expect(choice([both, both]).address == address("fd77::9"))
        #expect(choice([both, both, ["10.0.0.3"]]).address == address("10.0.0.9"))
        #expect(choice([both + ["10.0.0.3"]]).address == address("10.0.0.9"))
        #expect(choice([both, both], members: ["10.0.0.1"]).address == address("10.0.0.9"))
    }

    @Test func `a node sends no hello with an address that the routes have outdated`() {
        let (seed, late) = (endpoint("10.0.0.1"), Self.source(Self.all))
        let wrong = AddressGuard(address("192.168.0.9"), isRouted: true, peer: seed)
        #expect(wrong.allows(seed, isJoined: false, source: Self.source(Self.all.suffix(1))))
        #expect(!wrong.allows(seed, isJoined: false, source: late) && wrong.allows(seed, isJoined: true, source: late))
        let loopback = AddressGuard(address("127.0.0.1"), isRouted: true, peer: nil)
        #expect(!loopback.allows(seed, isJoined: true, source: late))
        #expect(loopback.allows(endpoint("127.0.0.2"), isJoined: false, source: late))
    }

    @Test func `a node whose address is confirmed calls seeds on other networks too`() {
        let subject = AddressGuard(address("192.168.0.9"), isRouted: true, peer: nil)
        #expect(!subject.allows(endpoint("10.0.0.1"), isJoined: false, source: Self.source(Self.all)))
        subject.confirm(by: endpoint("192.168.0.1"))
        #expect(subject.allows(endpoint("10.0.0.1"), isJoined: false, source: Self.source(Self.all)))
    }

    @Test func `every wildcard takes IPv6 if the node advertises it`() throws {
        var settings = NodeSettings.example
        (settings.advertise, settings.clientListen) = ("fd77::9", [HostAndPort(host: "0.0.0.0", port: 1)])
        settings.clusterListen.host = "::"
        #expect(try NodeAddresses(settings, members: []).clients.map(\.description) == ["0.0.0.0:1", "[::]:1"])
        #expect(NodeAddresses.adminPlace(settings.clientListen[0], advertised: address("fd77::9")).host == "::")
        #expect(NodeAddresses.adminPlace(settings.adminListen, advertised: address("fd77::9")).host == "127.0.0.1")
        settings.advertise = "10.0.0.9"
        #expect(try NodeAddresses(settings, members: []).cluster.description == "0.0.0.0:11212")
    }
}
