import CLinux
import Glibc

/// Bytes and any number of descriptors, queued in a unix socket. The socket is all that has to be passed to the next process.
///
/// systemd's descriptor store would take each descriptor separately, but that takes 0.7 s for a thousand.
package struct DescriptorBundle: Sendable {
    /// The other end of a bundle's socket.
    package struct Sender: Sendable {
        package let socket: Int32

        package init(socket: Int32) { self.socket = socket }

        /// Fills the bundle, which must be empty. The descriptors stay open in this process too.
        package func send(_ bytes: UnsafeRawBufferPointer, descriptors: [Int32]) throws(SystemError) {
            let file = try MemoryFile.create(named: "henge-manifest", bytes)
            defer { close(file) }
            let all = [file] + descriptors
            for start in stride(from: 0, to: all.count, by: Int(CLINUX_DESCRIPTORS_MAX)) {
                let part = Array(all[start...].prefix(Int(CLINUX_DESCRIPTORS_MAX)))
                guard clinux_send_descriptors(socket, part, Int32(part.count)) == 0 else {
                    throw .last(.other("pass on \(descriptors.count) descriptors"))
                }
            }
        }
    }

    package let socket: Int32

    package init(socket: Int32) { self.socket = socket }

    /// An empty bundle. Both ends are closed on exec.
    package static func make() throws(SystemError) -> (DescriptorBundle, Sender) {
        var pair: [Int32] = [-1, -1]
        guard socketpair(AF_UNIX, Int32(SOCK_SEQPACKET.rawValue | SOCK_CLOEXEC.rawValue), 0, &pair) == 0 else {
            throw .last(.other("create a socket for the next process"))
        }
        return (DescriptorBundle(socket: pair[0]), Sender(socket: pair[1]))
    }

    /// Opens the content and leaves it in the bundle, so that a process that fails early loses nothing. Nil if it is empty.
    package func peek() throws(SystemError) -> (bytes: [UInt8], descriptors: [Int32])? {
        let operation = SystemError.Operation.other("receive the descriptors of the previous process")
        var offset: Int32 = 0
        guard setsockopt(socket, SOL_SOCKET, SO_PEEK_OFF, &offset, socklen_t(MemoryLayout<Int32>.size)) == 0 else {
            throw .last(operation)
        }
        // A sender that was closed with unread input leaves ECONNRESET behind. Reading the error clears it.
        var (code, length) = (Int32(0), socklen_t(MemoryLayout<Int32>.size))
        getsockopt(socket, SOL_SOCKET, SO_ERROR, &code, &length)
        var all: [Int32] = []
        var part = [Int32](repeating: -1, count: Int(CLINUX_DESCRIPTORS_MAX))
        var count: Int32
        repeat {
            count = clinux_peek_descriptors(socket, &part)
            all += part.prefix(Int(max(0, count)))
        } while count > 0
        if count == 0, all.isEmpty { return nil }
        if count == 0, let bytes = MemoryFile.read(all[0]) {
            close(all.removeFirst())
            return (bytes, all)
        }
        let error = SystemError.last(operation)
        for descriptor in all { close(descriptor) }
        throw error
    }

    /// Empties the bundle and closes it. Other holders of the socket find nothing in it afterwards.
    package func discard() {
        var byte: UInt8 = 0
        while recv(socket, &byte, 1, Int32(MSG_DONTWAIT)) > 0 {}
        close(socket)
    }
}
