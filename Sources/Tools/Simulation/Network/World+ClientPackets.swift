import CacheNode

// The packets of clients' connections. They arrive at once unless `clientLoss` delays them, and always in order.

/// What is on its way on one client connection.
final class ClientPackets {
    /// Whose socket at the node gets the input. It changes when the client closes.
    weak var holder: Client?
    fileprivate var inputCount = 0
    fileprivate var lastInputAt: UInt64 = 0
    fileprivate var lastReplyAt: UInt64 = 0
    /// The client has closed, and the node cannot know that yet.
    fileprivate(set) var isCloseUnderWay = false
}

extension World {
    /// Sends a client's requests to its node.
    func transmit(_ text: String, from client: Client) {
        let (packets, life, delay) = (client.packets, client.life, network.clientDelay(using: &client.random))
        guard delay > 0 || packets.inputCount > 0 else { return deliver(text, to: client) }
        (packets.holder, packets.lastInputAt) = (client, max(packets.lastInputAt + 1, time + delay))
        packets.inputCount += 1
        after(packets.lastInputAt - time) { [unowned self] in
            packets.inputCount -= 1
            guard let holder = packets.holder, holder !== client || client.life == life else { return }
            deliver(text, to: holder)
            // The kernel retransmits the close together with the data.
            if packets.isCloseUnderWay, packets.inputCount == 0 { deliverClose(to: holder) }
        }
    }

    /// Sends the close of the connection whose socket `remnant` holds now.
    ///
    /// - Parameter mayBeLost: also if no request is on its way.
    func transmitClose(_ packets: ClientPackets, to remnant: Client, mayBeLost: Bool) {
        (packets.holder, remnant.packets, packets.isCloseUnderWay) = (remnant, packets, true)
        guard packets.inputCount == 0 else { return }
        let delay = mayBeLost ? network.clientDelay(using: &random) : 0
        guard delay > 0 else { return deliverClose(to: remnant) }
        after(delay) { [unowned self] in deliverClose(to: remnant) }
    }

    /// Sends a node's replies to its client.
    func transmit(_ replies: [UInt8], to client: Client) {
        let (packets, life, delay) = (client.packets, client.life, network.clientDelay(using: &client.random))
        guard delay > 0 || packets.lastReplyAt >= time else {
            (client.output, client.heardAt) = (client.output + replies, time)
            return
        }
        packets.lastReplyAt = max(packets.lastReplyAt + 1, time + delay)
        after(packets.lastReplyAt - time) { [unowned self] in
            guard client.life == life else { return }
            (client.output, client.heardAt) = (client.output + replies, time)
            takeReplies(client)
        }
    }

    private func deliver(_ text: String, to client: Client) {
        if let process = client.process { noteEmptySocket(of: client, process) }
        client.input += text.utf8
        schedule(.clientInput(client, life: client.life), after: 1000)
    }

    private func deliverClose(to remnant: Client) {
        remnant.packets.isCloseUnderWay = false
        guard let process = remnant.process, let session = remnant.session else { return }
        session.token = ClosedConnections.token
        process.workers[remnant.thread - 1].plane.noteClose(of: session, now: process.node.instant(at: time))
        schedule(.clientInput(remnant, life: remnant.life), after: 1000)
    }
}
