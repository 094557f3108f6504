import CacheNode
import ClusterCore

/// A connection whose script compares the replies itself. `History` knows nothing of its keys.
final class TextClient {
    private let world: World
    private let process: Process
    private let session = ClientSession(token: -1, itemBytesMax: 1 << 20)
    private var input: [UInt8] = []

    /// - Parameters:
    ///   - tenant: the one that it administrates.
    ///   - listener: the tenant of the listener at which it connects as an ordinary client.
    init(_ world: World, at process: Process, user: String? = nil, tenant: String? = nil, listener: String? = nil) {
        (self.world, self.process) = (world, process)
        world.work(process, process.threads[1]) { plane, _ in
            plane.open(session, tenant: listener.map(StoredKey.number(ofTenant:)) ?? 0)
            if let user { plane.open(session, certificate: user) }
            if let tenant { plane.open(session, administrating: tenant) }
        }
    }

    /// - Parameter lines: without the last line end.
    @discardableResult
    func send(_ lines: String) -> Self {
        input += "\(lines)\r\nmn\r\n".utf8
        feed()
        return self
    }

    /// Runs until the requests are answered, closes the connection and returns the replies.
    @discardableResult
    func finish() -> String {
        let (end, last) = (world.time + World.clientPatienceMilliseconds * 1_000_000, "MN\r\n".utf8)
        var output: [UInt8] = []
        while !output.suffix(last.count).elementsEqual(last), world.time < end, process.isAlive {
            world.run(nanoseconds: 100_000)
            let sent = session.output.array()
            output += sent
            session.output.removeAll()
            process.workers[0].plane.reclaim(session, sentBytes: sent.count)
            feed()
        }
        process.workers[0].plane.close(session)
        return String(decoding: output.dropLast(last.count), as: UTF8.self)
    }

    private func feed() {
        let consumed = input.withUnsafeBytes { bytes in
            world.work(process, process.threads[1]) { $0.receive(bytes, session: session, &$1) }
        }
        input.removeFirst(consumed)
        world.finishTurn(process, process.threads[1])
    }
}
