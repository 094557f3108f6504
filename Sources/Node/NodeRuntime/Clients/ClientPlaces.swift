package import ClusterCore
package import Reactor
import TLS

/// An address that listens for clients, and the number of the tenant that they belong to; 0 is none.
package enum ClientPlace: Hashable, Sendable {
    /// Unencrypted TCP.
    case open(Endpoint, tenant: UInt32 = 0)
    case secured(Endpoint, tenant: UInt32 = 0)
    /// A unix socket, and the permissions of its file.
    case local(path: String, mode: UInt32, tenant: UInt32 = 0)

    package var tenant: UInt32 {
        switch self {
        case .open(_, let tenant), .secured(_, let tenant), .local(_, _, let tenant): tenant
        }
    }
}

/// A connection on its way from a listener to a worker.
struct ArrivingClient: Sendable {
    enum Origin: Sendable {
        case open
        case secured(TLSContext)
        case local
        /// The connection comes from this process, for a request at the admin port.
        case administrator(tenant: String?)
        /// The connection was inherited from the previous process.
        indirect case kept(KeptConnection)
    }

    var descriptor: Int32
    var origin: Origin
    /// The tenant of the listener that has just accepted it; 0 is none.
    var tenant: UInt32 = 0
}

/// Supplies the listeners for clients: newly bound ones, or ones that the process has inherited.
package protocol ClientListenerSource: Sendable {
    /// Called for each place, whenever the node opens its port. The node closes the listener.
    func listener(at place: ClientPlace) throws(SystemError) -> ClientListener
}

/// A listening socket for clients, non-blocking.
package struct ClientListener {
    package let descriptor: Int32
    private let local: LocalListener?

    /// A TCP listener.
    package init(descriptor: Int32) {
        self.descriptor = descriptor
        local = nil
    }

    package init(_ local: LocalListener) {
        descriptor = local.descriptor
        self.local = local
    }

    /// To be called once the loop does not watch it any more.
    package func close() {
        if let local { local.close() } else { Socket.close(descriptor) }
    }
}
