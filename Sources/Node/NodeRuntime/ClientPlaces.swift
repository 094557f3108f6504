package import ClusterCore
import Reactor
import TLS

/// A place where clients connect.
package enum ClientPlace: Hashable, Sendable {
    /// TCP in the clear.
    case open(Endpoint)
    case secured(Endpoint)
    /// A unix socket, and the permissions of its file.
    case local(path: String, mode: UInt32)
}

/// A connection on its way from a listener to a worker.
struct ArrivingClient: Sendable {
    enum Way: Sendable {
        case open
        case secured(TLSContext)
        case local
        /// From this process, for somebody at the admin port.
        case administrator(tenant: String?)
    }

    var descriptor: Int32
    var way: Way
}

/// A listener for clients.
struct ClientListener {
    let place: ClientPlace
    let descriptor: Int32
    private let local: LocalListener?
    var registration: Registration?

    init(_ place: ClientPlace) throws(SystemError) {
        self.place = place
        switch place {
        case .open(let endpoint), .secured(let endpoint):
            descriptor = try Socket.listen(on: endpoint)
            local = nil
        case .local(let path, let mode):
            let listener = try LocalListener(path: path, mode: mode)
            descriptor = listener.descriptor
            local = listener
        }
    }

    /// To be called once the loop does not watch it any more.
    func close() {
        if let local { local.close() } else { Socket.close(descriptor) }
    }
}
