import CLinux
import Glibc

/// Bytes and many descriptors, queued in a unix socket. The socket is all that has to be passed to the next process.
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

    /// Each message takes about 768 bytes of the send buffer. The kernel lowers this to `net.core.wmem_max`.
    private static let sendBufferBytes: Int32 = 4 << 20

    package let socket: Int32

    package init(socket: Int32) { self.socket = socket }

    /// An empty bundle. Both ends are closed on exec.
    package static func make() throws(SystemError) -> (DescriptorBundle, Sender) {
        var pair: [Int32] = [-1, -1]
        guard socketpair(AF_UNIX, Int32(SOCK_SEQPACKET.rawValue | SOCK_CLOEXEC.rawValue), 0, &pair) == 0 else {
            throw .last(.other("create a socket for the next process"))
        }
        _ = set(SO_SNDBUF, to: sendBufferBytes, on: pair[1])
        return (DescriptorBundle(socket: pair[0]), Sender(socket: pair[1]))
    }

    /// How many of `wanted` descriptors a bundle can take now. The send buffer and the user's limit on descriptors in
    /// transit decide that, so it fills one to find out.
    package static func capacity(upTo wanted: Int) throws(SystemError) -> Int {
        let (bundle, sender) = try make()
        defer { for socket in [bundle.socket, sender.socket] { close(socket) } }
        let file = try MemoryFile.create(named: "henge-trial", UnsafeRawBufferPointer(start: nil, count: 0))
        defer { close(file) }
        let part = [Int32](repeating: file, count: Int(CLINUX_DESCRIPTORS_MAX))
        // The file with the bytes takes one place.
        var count = -1
        while count < wanted, clinux_send_descriptors(sender.socket, part, Int32(part.count)) == 0 {
            count += part.count
        }
        guard count >= 0 else { throw .last(.other("pass descriptors to the next process")) }
        return min(count, wanted)
    }

    /// Whether the kernel can peek at one message after the other. gVisor accepts `SO_PEEK_OFF` and ignores it.
    private static var canPeekInOrder: Bool {
        guard let (bundle, sender) = try? make() else { return false }
        defer { for socket in [bundle.socket, sender.socket] { close(socket) } }
        let numbers: [UInt8] = [1, 2]
        for number in numbers { _ = write(sender.socket, [number], 1) }
        return set(SO_PEEK_OFF, to: 0, on: bundle.socket)
            && numbers.allSatisfy { number in
                var byte: UInt8 = 0
                return recv(bundle.socket, &byte, 1, Int32(MSG_PEEK | MSG_DONTWAIT)) == 1 && byte == number
            }
    }

    private static func set(_ option: Int32, to value: Int32, on socket: Int32) -> Bool {
        var value = value
        return setsockopt(socket, SOL_SOCKET, option, &value, socklen_t(MemoryLayout<Int32>.size)) == 0
    }

    /// Opens the content; nil if there is none. Where the kernel allows it, the content stays in the bundle, so that a
    /// process that fails early loses nothing.
    package func peek() throws(SystemError) -> (bytes: [UInt8], descriptors: [Int32])? {
        let operation = SystemError.Operation.other("receive the descriptors of the previous process")
        let peeks = Self.canPeekInOrder && Self.set(SO_PEEK_OFF, to: 0, on: socket)
        // A sender that was closed with unread input leaves ECONNRESET behind. Reading the error clears it.
        var (code, length) = (Int32(0), socklen_t(MemoryLayout<Int32>.size))
        getsockopt(socket, SOL_SOCKET, SO_ERROR, &code, &length)
        var all: [Int32] = []
        var part = [Int32](repeating: -1, count: Int(CLINUX_DESCRIPTORS_MAX))
        var count: Int32
        repeat {
            count = clinux_receive_descriptors(socket, &part, peeks ? 1 : 0)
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

    /// Empties the bundle and closes it. Other processes that have the socket find nothing in it afterwards.
    package func discard() {
        var byte: UInt8 = 0
        while recv(socket, &byte, 1, Int32(MSG_DONTWAIT)) > 0 {}
        close(socket)
    }
}
