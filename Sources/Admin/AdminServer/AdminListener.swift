private import ClusterCore
import Glibc
import NIOCore

private import struct Reactor.LocalListener
private import struct Reactor.SystemError

/// The port could not be opened.
package struct ListenError: Error, Hashable, Sendable, CustomStringConvertible {
    package let description: String
    /// The error number, if a system call failed.
    package var code: Int32?
}

extension ListenError {
    init(_ error: any Error, at place: AdminPlace) {
        if let error = error as? SystemError {
            description = "\(error)"
            code = error.code
        } else {
            let reason = (error as? IOError).map { String(cString: strerror($0.errnoCode)) } ?? "\(error)"
            description = "cannot listen on \(place) for the admin port: \(reason)"
            code = (error as? IOError)?.errnoCode
        }
    }
}

/// A listening socket for an admin port. The `AdminServer` that is started on it closes it.
package struct AdminListener: Sendable {
    /// TCP connections that the kernel keeps until they are accepted.
    private static let backlog: Int32 = 64

    let place: AdminPlace
    package let descriptor: Int32
    private let local: LocalListener?

    /// - Parameters:
    ///   - place: where to listen; port 0 takes any free one.
    ///   - mode: the permissions of a socket's file.
    ///   - inherited: a listener at that place from the previous process.
    /// - Throws: what was attempted and why it failed: an address in use, a name that does not resolve.
    package init(binding place: AdminPlace, mode: UInt32 = 0o600, inherited: Int32? = nil) throws(ListenError) {
        self.place = place
        do {
            switch place {
            case .address(let address), .secured(let address):
                descriptor =
                    try inherited ?? Self.listen(on: .makeAddressResolvingHost(address.host, port: Int(address.port)))
                local = nil
            case .socket(let path):
                let listener =
                    try inherited.map { LocalListener(inherited: $0, path: path, mode: mode) }
                    ?? LocalListener(path: path, mode: mode)
                descriptor = listener.descriptor
                local = listener
            }
        } catch {
            throw ListenError(error, at: place)
        }
    }

    /// Unlike the node's other listeners, one on `[::]` accepts IPv4 too.
    private static func listen(on address: SocketAddress) throws(IOError) -> Int32 {
        let flags = Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        let descriptor = socket(address.protocol.rawValue, flags, 0)
        guard descriptor >= 0 else { throw IOError(errnoCode: errno, reason: "socket") }
        func set(_ level: Int32, _ name: Int32, to value: Int32) -> Bool {
            var value = value
            return setsockopt(descriptor, level, name, &value, socklen_t(MemoryLayout<Int32>.size)) == 0
        }
        guard address.protocol != .inet6 || set(Int32(IPPROTO_IPV6), IPV6_V6ONLY, to: 0) || errno == EAFNOSUPPORT,
            set(SOL_SOCKET, SO_REUSEADDR, to: 1),
            address.withSockAddr({ bind(descriptor, $0, socklen_t($1)) }) == 0,
            Glibc.listen(descriptor, backlog) == 0
        else {
            let error = IOError(errnoCode: errno, reason: "listen")
            close(descriptor)
            throw error
        }
        return descriptor
    }

    /// SwiftNIO calls `listen` again, with a backlog of its own, on a socket that it is handed.
    func restoreBacklog() {
        if local == nil { _ = Glibc.listen(descriptor, Self.backlog) }
    }

    /// Removes the file of a unix socket, once the descriptor is closed.
    func removeFile() { local?.removeFile() }
}
