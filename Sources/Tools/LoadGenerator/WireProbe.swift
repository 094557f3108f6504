import ClusterCore
import Glibc
import Reactor

/// Asks a server whether it speaks a protocol.
package enum WireProbe {
    /// Whether a request of the protocol that does nothing is answered in it. Waits ten seconds at most.
    package static func speaks(_ wire: Wire, _ server: ServerPlace) throws(LoadError) -> Bool {
        let question: [UInt8]
        let answer: [UInt8]
        switch wire {
        case .text: return true
        case .meta:
            question = Array("mn\r\n".utf8)
            answer = Array("MN".utf8)
        case .binary:
            // The opcode of noop is a line feed: to a server that knows lines only, this is one, and it answers at once.
            question = [0x80, Packet.Opcode.noop.rawValue] + [UInt8](repeating: 0, count: Packet.headerBytes - 2)
            answer = [Packet.response, Packet.Opcode.noop.rawValue]
        }
        do throws(SystemError) {
            // What is asked in the clear only is taken to be the same by TLS.
            if case .secured = server { return true }
            let descriptor = try server.connect()
            defer { Socket.close(descriptor) }
            guard send(descriptor, question, question.count, Int32(MSG_NOSIGNAL)) == question.count else {
                return false
            }
            guard ServerPlace.isReady(descriptor, POLLIN) else { return false }
            var received = [UInt8](repeating: 0, count: 64)
            return recv(descriptor, &received, received.count, 0) >= answer.count && received.starts(with: answer)
        } catch {
            throw LoadError("\(error)")
        }
    }
}
