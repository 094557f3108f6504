import Testing

@testable import Startup

@Suite struct LocalNodesTests {
    @Test func `a node is alone if no other port has both a UDP socket and a TCP listener`() {
        #expect(LocalNodes.isAlone(port: 11212, udpPorts: [68, 11212, 5353], tcpPorts: [22, 11211, 11212]))
        #expect(!LocalNodes.isAlone(port: 11212, udpPorts: [11212, 21212], tcpPorts: [11212, 21212]))
    }

    @Test func `a node with the same port at another address counts`() {
        #expect(!LocalNodes.isAlone(port: 11212, udpPorts: [11212, 11212], tcpPorts: [11212]))
    }

    @Test func `a name server is no node`() {
        #expect(LocalNodes.isAlone(port: 11212, udpPorts: [53, 53, 11212], tcpPorts: [53, 11212]))
    }

    @Test func `a node that does not find its own sockets is not alone`() {
        #expect(!LocalNodes.isAlone(port: 11212, udpPorts: [], tcpPorts: [11212]))
        #expect(!LocalNodes.isAlone(port: 11212, udpPorts: [11212], tcpPorts: []))
    }
}
