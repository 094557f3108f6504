import CacheNode

/// An application's connection to one node or gateway. It reconnects at the next request after a close, and a hot restart
/// keeps it open.
final class ApplicationConnection {
    private struct Request {
        var text: String
        var form: Answer.Form
        var sentAt: UInt64
        var then: (Answer?) -> Void
    }

    /// From a reply or a close until the thread that waited for it runs.
    private static let wakeNanoseconds: UInt64 = 20_000

    private unowned let world: World
    let machine: SimulatedNode
    private let client: Client
    private let timeoutNanoseconds: UInt64
    private var isOpen = false
    /// Sent and not answered, oldest first.
    private var requests: [Request] = []
    private var isTimerSet = false
    /// False if the sender judges the errors that it gets.
    var judgesErrors = true

    init(
        _ world: World,
        to machine: SimulatedNode,
        address: UInt64,
        timeoutMilliseconds: UInt64 = World.clientPatienceMilliseconds
    ) {
        (self.world, self.machine, timeoutNanoseconds) = (world, machine, timeoutMilliseconds * 1_000_000)
        client = world.newApplicationClient(address: address)
        client.application = self
    }

    var isIdle: Bool { requests.isEmpty }

    /// Changes with every close.
    var life: Int { client.life }

    /// Calls `then` in a later event, with nil if the connection was refused or has closed.
    func send(_ text: String, expecting form: Answer.Form, then: @escaping (Answer?) -> Void) {
        guard write(text) else { return world.after(Self.wakeNanoseconds) { then(nil) } }
        requests.append(Request(text: text, form: form, sentAt: world.time, then: then))
        setTimer()
    }

    /// Sends a write with `noreply`.
    func sendQuietly(_ text: String) { _ = write(text) }

    /// Returns false if the node takes no request.
    private func write(_ text: String) -> Bool {
        if !isOpen {
            guard let process = machine.process, process.isOpen, !process.drainFinished else { return false }
            world.open(client, at: process)
            isOpen = true
        }
        // There is no process between the two programs of a hot restart.
        if client.process?.drainFinished == true {
            if isIdle { close() }
            return false
        }
        world.transmit(text, from: client)
        return true
    }

    /// The node still reads what was sent.
    func close() {
        guard isOpen else { return }
        if client.process == nil { client.disconnect() } else { world.hangUp(client) }
    }

    /// Takes the whole replies from the front of `output`.
    func receive(_ output: inout [UInt8]) {
        while let request = requests.first, let (parsed, count) = Answer.parse(output, request.form) {
            output.removeFirst(count)
            requests.removeFirst()
            // Only an outage refuses a `set`. It has failed, and leaves a kept delete.
            let isRefused = request.text.hasPrefix("set ") ? parsed.line == "NOT_STORED" : parsed.line == "NS"
            let answer = isRefused ? Answer.error(parsed.line) : parsed
            if judgesErrors, case .error(let text) = answer {
                world.monitor.errors += 1
                let failed = failed(request, timeoutMilliseconds: world.options.load.writeTimeoutMilliseconds)
                world.judgeFailure(failed, "\(machine.name) replied \(text) for \(failed.keys ?? [])")
            }
            world.after(Self.wakeNanoseconds) { request.then(answer) }
        }
    }

    /// Either end has closed the connection.
    func noteClosed() {
        isOpen = false
        for request in requests { world.after(Self.wakeNanoseconds) { request.then(nil) } }
        requests = []
    }

    private func failed(_ request: Request, timeoutMilliseconds: UInt64?) -> FailedRequest {
        let words = request.text.prefix { $0 != "\r\n" }.split(separator: " ").map(String.init)
        let keys = words.first == "get" ? words.dropFirst() : words.dropFirst().prefix(1)
        return FailedRequest(
            sentAt: request.sentAt,
            coordinator: machine,
            keys: words.first == "flush_all" || words.first == "flush_prefix" ? nil : Array(keys),
            timeoutMilliseconds: timeoutMilliseconds
        )
    }

    private func setTimer() {
        guard !isTimerSet, let oldest = requests.first else { return }
        isTimerSet = true
        world.after(oldest.sentAt + timeoutNanoseconds - world.time) { [self] in
            isTimerSet = false
            guard let oldest = requests.first, oldest.sentAt + timeoutNanoseconds <= world.time else {
                return setTimer()
            }
            let patience = World.clientPatienceMilliseconds * 1_000_000
            if timeoutNanoseconds >= patience, let process = client.process, !process.isPaused,
                world.time - process.resumedAt > patience
            {
                world.fail(.liveness, "an application got no answer from \(machine.name) in 12 s")
            }
            world.log("client \(client.index) times out at \(machine.name)")
            let failed = failed(oldest, timeoutMilliseconds: timeoutNanoseconds / 1_000_000)
            if oldest.form != .line, world.excuse(for: failed) == nil,
                world.applications?.mayWait(nanoseconds: timeoutNanoseconds) == true
            {
                world.history.use(.shortTimeout)
            } else {
                world.judgeFailure(failed, "an application timed out at \(machine.name) for \(failed.keys ?? [])")
            }
            close()
        }
    }
}
