import Accounts
import CacheNode
import CacheStore
import ClusterControl
import ClusterCore
import SimulationSupport

/// A client of the cluster: one connection at a time, a few requests in flight.
final class Client {
    let index: Int
    /// Whether it requests keys that do not exist yet; see `Race`.
    let isRacer: Bool
    var random: Xoshiro256
    /// Incremented for each connection, so that input for an earlier one is ignored.
    var life = 0
    var process: Process?
    var thread = 0
    var session: ClientSession?
    /// See `ClientSession.address`.
    var address: UInt64 = 0
    /// If set, this client is only that application's socket, and the application sends requests and takes replies.
    weak var application: ApplicationConnection?
    var input: [UInt8] = []
    var output: [UInt8] = []
    var inFlight: [Command] = []
    var lastAnswer: Answer?
    var sentAt: UInt64 = 0
    var heardAt: UInt64 = 0
    /// When it last got a whole reply.
    var repliedAt: UInt64 = 0
    var packets = ClientPackets()
    /// Whether it last sent one of the pipelines of `Load.pipelineCountMax` or `Load.keyPipelineOneIn`.
    var hasLongPipeline = false
    var pipeline = KeyPipeline()
    /// Whether this only holds the input left in a connection that its client has closed.
    var isClosed = false
    /// The latest results of `gets`: key, unique, and the write that was seen.
    var uniques: [(key: Int, unique: UInt64, write: Int, seen: UInt64)] = []
    /// Races whose reply never arrived, until the world has recorded them.
    var lostRaces: [Int] = []
    /// Counters and lists that this client found missing and must create.
    var missing: [(isCounter: Bool, key: Int)] = []

    init(index: Int, isRacer: Bool = false, seed: UInt64) {
        self.index = index
        self.isRacer = isRacer
        random = Xoshiro256(seed: seed)
    }

    var isIdle: Bool { inFlight.isEmpty && application?.isIdle != false }

    /// Whether the node can see that the client has closed.
    var isSeenClosed: Bool { isClosed && !packets.isCloseUnderWay }

    private func closeSession() {
        if let session { process?.workers[thread - 1].plane.close(session) }
    }

    func disconnect() {
        closeSession()
        if let process { process.clients.removeAll { $0 === self } }
        process = nil
        session = nil
        input = []
        output = []
        life += 1
        application?.noteClosed()
    }

    /// The connection is lost, so the requests in flight have an unknown outcome.
    func lose(in world: World) {
        for command in inFlight { world.noteUnknownOutcome(of: command, self, isAbandoned: process?.isAlive == true) }
        lostRaces += inFlight.compactMap { if case .race(let race) = $0.kind { race } else { nil } }
        inFlight = []
        closeSession()
        process = nil
        session = nil
        input = []
        output = []
        life += 1
        application?.noteClosed()
    }
}

extension World {
    static let counterKeys = 8
    static let listKeys = 8
    static var clientPatienceMilliseconds: UInt64 { 12_000 }

    /// Starts or resumes the clients.
    package func startWorkload() {
        guard !isWorkloadRunning else { return }
        isWorkloadRunning = true
        for client in clients { schedule(.clientTurn(client), after: UInt64.random(in: 0...5_000_000, using: &random)) }
    }

    package func stopWorkload() { isWorkloadRunning = false }

    /// Runs a client's next step.
    func turn(_ client: Client) {
        timeOut(client)
        if !client.inFlight.isEmpty {
            // In a fault, each request of a long pipeline can wait for a deadline of its own.
            let waitsSince = client.hasLongPipeline ? max(client.sentAt, client.heardAt) : client.sentAt
            if time - waitsSince > Self.clientPatienceMilliseconds * 1_000_000 {
                log("client \(client.index) gives up on \(client.process?.node.name ?? "nobody")")
                // A paused node is excused, because it replies when it resumes.
                let patience = Self.clientPatienceMilliseconds * 1_000_000
                if let process = client.process, !process.isPaused, time - process.resumedAt > patience {
                    let requests = client.inFlight.prefix(20).map { "\($0.kind)" }.joined(separator: ", ")
                    fail(
                        .liveness,
                        "client \(client.index) got no answer from \(process.node.name) in 12 s: \(requests)"
                    )
                }
                let process = client.process
                client.lose(in: self)
                process?.clients.removeAll { $0 === client }
            }
        }
        for race in client.lostRaces { races[race, default: Race()].isUnclear = true }
        client.lostRaces = []
        if client.inFlight.isEmpty {
            guard isWorkloadRunning else {
                client.disconnect()
                return
            }
            if client.process == nil || client.process?.isAlive == false { connect(client) }
            if let process = client.process {
                if process.drainFinished || !process.node.takesClients {
                    client.disconnect()
                } else {
                    send(client)
                }
            }
        }
        let pause = UInt64.random(in: 1...options.load.pauseMillisecondsMax, using: &client.random) * 1_000_000
        schedule(.clientTurn(client), after: pause)
    }

    func connect(_ client: Client) {
        client.life += 1
        var open = runningMembers.filter { $0.isOpen && $0.node.takesClients }
        if options.gateways > 0, client.index % 2 == 1 {
            open = gatewayMachines.filter { nodes[$0.index].takesClients }.compactMap(\.process).filter(\.isOpen)
        }
        guard let process = open.randomElement(using: &client.random) else { return }
        self.open(client, at: process)
    }

    func open(_ client: Client, at process: Process) {
        (client.process, client.packets) = (process, ClientPackets())
        client.thread = Int.random(in: 1...process.workers.count, using: &client.random)
        client.session = ClientSession(token: client.index, itemBytesMax: 1 << 20)
        process.clients.append(client)
        if let session = client.session {
            session.address = client.address
            work(process, process.threads[client.thread]) { plane, turn in
                plane.open(session)
                plane.noteConnected(session, at: turn.context.now.instant, now: turn.context.now.instant)
            }
        }
    }

    private func send(_ client: Client) {
        var text = ""
        var count = Int.random(in: 0..<4, using: &client.random) == 0 ? Int.random(in: 2...5, using: &client.random) : 1
        var deletes = false
        client.hasLongPipeline = false
        if let countMax = options.load.pipelineCountMax, Int.random(in: 0..<50, using: &client.random) == 0 {
            (count, client.hasLongPipeline) = (Int.random(in: 1...countMax, using: &client.random), true)
            deletes = Bool.random(using: &client.random) && !areWritesStopped && client.index >= options.load.readers
        }
        var requests: [(Command, String)] = []
        if let oneIn = options.load.keyPipelineOneIn, !areWritesStopped, client.index >= options.load.readers,
            Int.random(in: 0..<oneIn, using: &client.random) == 0
        {
            requests = client.pipeline.draw(in: self, using: &client.random)
            (count, client.hasLongPipeline) = (0, true)
        }
        for _ in 0..<count { requests.append(deletes ? nextDelete(client) : nextCommand(client)) }
        for (command, line) in requests {
            client.inFlight.append(command)
            CrashWatch.noteSent(command, in: self)
            text += line
        }
        client.sentAt = time
        transmit(text, from: client)
    }

    private func nextDelete(_ client: Client, of key: Int? = nil) -> (Command, String) {
        let key = key ?? Int.random(in: 0..<options.load.registerKeys, using: &client.random)
        let write = history.beginDelete(key, at: time)
        return (Command(kind: .delete(key, write: write), invoked: time), "delete \(registers[key])\r\n")
    }

    private func nextCommand(_ client: Client) -> (Command, String) {
        if client.isRacer { return nextRace(client) }
        func command(_ kind: Command.Kind) -> Command { Command(kind: kind, invoked: time) }
        if !areWritesStopped, let missing = client.missing.popLast() {
            if missing.isCounter {
                let base = history.newLife() * 1_000_000
                history.beginCounter(missing.key, base: base, at: time)
                let text = String(Self.risen(base, of: missing.key))
                return (
                    command(.makeCounter(missing.key, base: base)),
                    "add c\(missing.key) 0 0 \(text.utf8.count)\r\n\(text)\r\n"
                )
            }
            let life = Int(history.newLife())
            let text = "s\(life):"
            history.beginList(missing.key, life: life, at: time)
            return (
                command(.makeList(missing.key, life: life)), "add l\(missing.key) 0 0 \(text.utf8.count)\r\n\(text)\r\n"
            )
        }
        if client.index < options.load.readers || areWritesStopped {
            let key = Int.random(in: 0..<options.load.registerKeys, using: &client.random)
            return (command(.get([key])), "get \(registers[key])\r\n")
        }
        if options.load.isVaried, Int.random(in: 0..<4, using: &client.random) == 0 { return nextVariety(client) }
        let key = Int.random(in: 0..<options.load.registerKeys, using: &client.random)
        switch Int.random(in: 0..<100, using: &client.random) {
        case 0..<36: return (command(.get([key])), "get \(registers[key])\r\n")
        case 36..<42:
            let keys = (0..<Int.random(in: 2...6, using: &client.random)).map { _ in
                Int.random(in: 0..<options.load.registerKeys, using: &client.random)
            }
            return (command(.get(keys)), "get " + keys.map { registers[$0] }.joined(separator: " ") + "\r\n")
        case 42..<68:
            let padding = paddingBytes(client)
            let isLarge = padding > options.load.valueBytesMax
            let (write, text) = history.beginStore(key, at: time, paddingBytes: padding, isLarge: isLarge)
            return (command(.set(key, write: write)), "set \(registers[key]) 0 0 \(text.utf8.count)\r\n\(text)\r\n")
        case 68..<74: return nextDelete(client, of: key)
        case 74..<79: return (command(.gets(key)), "gets \(registers[key])\r\n")
        case 79..<84:
            guard let unique = client.uniques.popLast() else {
                return (command(.gets(key)), "gets \(registers[key])\r\n")
            }
            let (write, text) = history.beginStore(unique.key, at: time)
            return (
                command(.compareAndSet(unique.key, write: write, expected: unique.write, seen: unique.seen)),
                "cas \(registers[unique.key]) 0 0 \(text.utf8.count) \(unique.unique)\r\n\(text)\r\n"
            )
        case 84..<92:
            let counter = Int.random(in: 0..<Self.counterKeys, using: &client.random)
            let ticket = history.beginIncrement(counter, at: time)
            return (command(.increment(counter, ticket: ticket)), "incr c\(counter) 1\r\n")
        case 92..<97:
            let list = Int.random(in: 0..<Self.listKeys, using: &client.random)
            let token = history.beginAppend(list, at: time)
            let text = "t\(token),"
            return (command(.append(list, token: token)), "append l\(list) 0 0 \(text.utf8.count)\r\n\(text)\r\n")
        default:
            let list = Int.random(in: 0..<Self.listKeys, using: &client.random)
            return (command(.readList(list)), "get l\(list)\r\n")
        }
    }

    /// The users of a run with tenants. All clients that have not logged in belong to one tenant.
    static let users: Users = {
        do throws(UsersError) {
            return try Users("default own read,write,flush,list -\nother other read,write,flush,list -")
        } catch {
            preconditionFailure("\(error)")
        }
    }()

    /// Another tenant's clients write keys with the same names at some node, and flush their tenant. This must not
    /// affect any other client.
    package func flushOther() {
        let writes = (0..<min(64, options.load.registerKeys)).map { "set r\($0) 0 0 7 noreply\r\nforeign\r\n" }
        sendAsOtherTenant([writes.joined(), "flush_all\r\n"])
    }

    /// Each text has a connection of its own, which closes at once.
    func sendAsOtherTenant(_ texts: [String]) {
        let open = runningMembers.filter { $0.isOpen && !$0.drainFinished }
        guard options.load.hasTenants, let process = open.randomElement(using: &random) else { return }
        log("another tenant flushes what it has at \(process.node.name)")
        let thread = process.threads[1]
        for text in texts {
            let session = ClientSession(token: -1, itemBytesMax: 1 << 20)
            work(process, thread) { plane, turn in
                plane.open(session)
                plane.open(session, certificate: "other")
                let consumed = Array(text.utf8).withUnsafeBytes { plane.receive($0, session: session, &turn) }
                precondition(consumed > 0, "a client of another tenant is not heard")
                plane.close(session)
            }
        }
        finishTurn(process, thread)
    }

    /// One client asks for everything to be flushed, so many seconds later.
    package func flushAll(afterSeconds seconds: UInt64 = 0) {
        guard let client = clients.first(where: { $0.process?.isAlive == true && $0.inFlight.isEmpty }),
            client.process?.drainFinished == false
        else { return }
        log("client \(client.index) flushes everything\(seconds == 0 ? "" : " in \(seconds) s")")
        let delay = seconds == 0 ? 0 : seconds * 1_000_000_000 + expiryTolerance
        let write = history.beginFlush(at: time, delay: delay)
        client.inFlight.append(Command(kind: .flushAll(write: write), invoked: time))
        client.sentAt = time
        transmit("flush_all\(seconds == 0 ? "" : " \(seconds)")\r\n", from: client)
    }

    /// The node reads what the client sent.
    func feed(_ client: Client) {
        guard let process = client.process, let session = client.session, process.isAlive, !process.areClientsPaused
        else { return }
        let thread = process.threads[client.thread]
        let consumed = client.input.withUnsafeBytes { bytes in
            work(process, thread) { plane, turn in
                guard plane.gather(bytes, session) else { return plane.receive(bytes, session: session, &turn) }
                plane.executeGathered(&turn)
                return bytes.count
            }
        }
        watch.noteRequests(bytes: consumed)
        client.input.removeFirst(consumed)
        if client.isSeenClosed, client.input.isEmpty { endWait(of: client, process) }
        finishTurn(process, thread)
        collect(client)
        if process.isAlive { schedule(process, thread) }
    }

    /// A read that waits for a refill misses now. The caller finishes the turn.
    func endWait(of client: Client, _ process: Process) {
        guard options.load.aside != nil, let session = client.session else { return }
        process.workers[client.thread - 1].plane.endWait(of: session)
    }

    /// Takes what the session has written.
    func collect(_ client: Client) {
        guard let session = client.session, let process = client.process else { return }
        if !session.output.isEmpty {
            if !session.discardsReplies, areAnswersOutdated(process) {
                let request = FailedRequest(sentAt: time, coordinator: process.node, keys: [])
                judgeFailure(request, "\(process.node.name) closed a connection")
                return shutDown(client, process)
            }
            let sent = session.output.array()
            if !client.isClosed {
                transmit(sent, to: client)
            } else if !client.input.isEmpty, !session.discardsReplies {
                drawReset(client, process)
            }
            session.output.removeAll()
            process.workers[client.thread - 1].plane.reclaim(session, sentBytes: sent.count)
        }
        if session.wantsResume, session.hasRoom, !client.input.isEmpty {
            queue.schedule(.clientInput(client, life: client.life), at: time + 500_000)
        }
        takeReplies(client)
        if client.isClosed
            ? client.isSeenClosed && client.input.isEmpty && session.isIdle : process.drainFinished && client.isIdle
        {
            client.disconnect()
        }
    }

    func takeReplies(_ client: Client) {
        if let application = client.application { application.receive(&client.output) }
        while let form = client.inFlight.first?.answerForm, let (answer, count) = Answer.parse(client.output, form) {
            client.output.removeFirst(count)
            let command = client.inFlight.removeFirst()
            client.lastAnswer = answer
            CrashWatch.noteWait(for: command, of: client, in: self)
            client.repliedAt = time
            judge(command, answer, client)
        }
        if client.isIdle, !client.output.isEmpty {
            fail("client \(client.index) got more than it asked for: \(String(decoding: client.output, as: UTF8.self))")
            client.output = []
        }
    }
}
