import AdminServer
import ClusterControl
import ClusterCore
import Glibc
import Membership
import NodeRuntime
import Reactor
import Testing

@testable import HengeCommands
@testable import Restarts

@Suite struct RestartTests {
    @Test func `a TCP connection is kept only if a plain listener still covers its address`() throws {
        let listener = try Socket.listen(on: Endpoint(loopback, port: 0))
        let own = try Socket.localEndpoint(of: listener)
        let client = try Socket.connect(to: own)
        var waiting = pollfd(fd: listener, events: Int16(POLLIN), revents: 0)
        poll(&waiting, 1, 30_000)
        let accepted = accept(listener, nil, nil)
        defer { for descriptor in [listener, client, accepted] { close(descriptor) } }
        let cases: [(ClientPlace, Bool)] = [
            (.open(own), true), (.open(Endpoint(.v4(0), port: own.port)), true), (.secured(own), false),
            (.open(Endpoint(.v6(0, 0), port: own.port)), false), (.open(Endpoint(loopback, port: 1)), false),
            (.open(Endpoint(.v4(0x7f00_0002), port: own.port)), false), (.local(path: "/a", mode: 0), false),
        ]
        for (place, isKept) in cases {
            #expect(Predecessor.hasListener(for: accepted, among: [place]) == isKept, "\(place)")
        }
    }

    @Test func `a local connection is kept only if its path still has a listener`() throws {
        let scratch = try Scratch()
        let path = scratch.path + "/clients.sock"
        let listener = try LocalListener(path: path, mode: 0o600)
        let client = try LocalListener.connect(to: path)
        let accepted = accept(listener.descriptor, nil, nil)
        defer { for descriptor in [listener.descriptor, client, accepted] { close(descriptor) } }
        #expect(Predecessor.hasListener(for: accepted, among: [.local(path: path, mode: 0o600)]))
        let others: [ClientPlace] = [.local(path: scratch.path + "/b", mode: 0o600), .open(Endpoint(.v4(0), port: 0))]
        #expect(!Predecessor.hasListener(for: accepted, among: others))
    }

    @Test func `a restart of all nodes waits for a drain, and skips the node that has left`() {
        let endpoint = Endpoint(loopback, port: 1)
        var members = ["n1", "n2"].map { name in
            MemberRecord(
                id: sampleGeneration.node,
                generation: 1,
                name: name,
                client: endpoint,
                cluster: endpoint,
                admin: endpoint
            )
        }
        /// The restart decisions for n1 and n2, first unforced and then forced.
        func turns(isUnderReplicated: Bool = false) -> [RestartTurn] {
            [("n1", false), ("n2", false), ("n1", true), ("n2", true)].map {
                RestartTurn(of: $0, among: members, isUnderReplicated: isUnderReplicated, isForced: $1)
            }
        }
        let (draining, down) = (RestartTurn.awaitChange("n2 is draining"), RestartTurn.awaitHealth("n2 is down"))
        let short = RestartTurn.awaitHealth("some slices are under-replicated")
        for index in members.indices { members[index].lifecycle = .up }
        #expect(turns() == [.restart, .restart, .restart, .restart])
        #expect(turns(isUnderReplicated: true) == [short, short, .restart, .restart])
        members[1].lifecycle = .draining
        #expect(turns() == [draining, draining, .restart, draining])
        members[1].liveness = .down
        #expect(turns() == [down, down, .restart, .restart])
        members.removeLast()
        #expect(turns() == [.restart, .skip, .restart, .skip])
    }

    @Test(arguments: [
        ("unix:/a", "10.0.0.1:9", "unix:/b 10.0.0.1:9"), ("cache:8", "10.0.0.1:9", "cache:9 unix:/b 10.0.0.1:9"),
        ("https://cache:8", "https://10.0.0.1:9", "https://cache:9 unix:/b https://10.0.0.1:9"),
        ("https://cache:8", "10.0.0.1:9", "unix:/b"),
    ])
    func `the command follows a node to its new addresses, but never out of TLS`(
        _ old: String,
        _ new: String,
        _ expected: String
    ) throws {
        let places = Restart.places(["unix:/b", new], after: try #require(AdminPlace(old, defaultPort: nil)))
        #expect(places.map(\.description).joined(separator: " ") == expected)
    }
}
