import ClusterCore
import Glibc
import Reactor

/// Asks a server whether it speaks a protocol.
package enum WireProbe {
    /// Whether the server answers a no-op request in that protocol. Waits ten seconds at most.
    package static func speaks(_ wire: Wire, _ server: ServerPlace) throws(LoadError) -> Bool {
        let question: [UInt8]
        let answer: [UInt8]
        switch wire {
        case .text: return true
        case .meta:
            question = Array("mn\r\n".utf8)
            answer = Array("MN".utf8)
        case .binary:
            // The noop opcode is a line feed, so a text-only server sees a complete line and replies at once.
            question = [0x80, Packet.Opcode.noop.rawValue] + [UInt8](repeating: 0, count: Packet.headerBytes - 2)
            answer = [Packet.response, Packet.Opcode.noop.rawValue]
        }
        do throws(SystemError) {
            // The probe does not speak TLS, so a TLS server is assumed to support the protocol.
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
