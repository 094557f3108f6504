/// The sockets of the cluster port, bound by the program and non-blocking.
package struct ClusterSockets: Sendable {
    /// UDP, from `Socket.bindDatagrams`; nil where gossip goes over TCP alone.
    let datagrams: Int32?
    /// TCP, listening.
    let listener: Int32

    package init(datagrams: Int32?, listener: Int32) {
        self.datagrams = datagrams
        self.listener = listener
    }
}
