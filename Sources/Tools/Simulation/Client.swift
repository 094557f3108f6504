import Accounts
import CacheNode
import CacheStore
import ClusterControl
import ClusterCore
import SimulationSupport

/// A client of the cluster: one connection at a time, a few requests in flight.
final class Client {
    let index: Int
    /// Whether it asks for keys that nobody has made yet; see `Race`.
    let isRacer: Bool
    var random: Xoshiro256
    /// Rises with each connection; input of an earlier one is void.
    var life = 0
    var process: Process?
    var thread = 0
    var session: ClientSession?
    /// See `ClientSession.address`.
    var address: UInt64 = 0
    /// If set, this is only its socket, and it sends the requests and takes the replies.
    weak var application: ApplicationConnection?
    var input: [UInt8] = []
    var output: [UInt8] = []
    var inFlight: [Command] = []
    var lastAnswer: Answer?
    var sentAt: UInt64 = 0
    var heardAt: UInt64 = 0
    /// Whether this is only what a client has left in a connection that it closed.
    var isClosed = false
    /// What `gets` said last: key, unique, and the write that was seen.
    var uniques: [(key: Int, unique: UInt64, write: Int, seen: UInt64)] = []
    /// Races of which the answer never came, until the world takes note.
    var lostRaces: [Int] = []
    /// Counters and lists that this client found missing and must make.
    var missing: [(isCounter: Bool, key: Int)] = []

    init(index: Int, isRacer: Bool = false, seed: UInt64) {
        self.index = index
        self.isRacer = isRacer
        random = Xoshiro256(seed: seed)
    }

    var isIdle: Bool { inFlight.isEmpty && application?.isIdle != false }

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

    /// The connection is gone: what was asked may have happened.
    func lose(_ history: History, at time: UInt64) {
        for command in inFlight {
            history.lost(command, at: time)
            if process?.isAlive == true { history.allowRemoval(by: command) }
        }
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

/// One request as the judge sees it.
struct Command {
    enum Kind {
        case get([Int])
        case gets(Int)
        case set(Int, write: Int)
        case compareAndSet(Int, write: Int, expected: Int, seen: UInt64)
        case add(Int, write: Int)
        case replace(Int, write: Int)
        case touch(Int)
        case delete(Int, write: Int)
        case makeCounter(Int, base: UInt64)
        case increment(Int, ticket: Int)
        case makeList(Int, life: Int)
        case append(Int, token: Int)
        case readList(Int)
        case flushAll(write: Int)
        /// A meta get that gives the item another expiry.
        case metaGet(Int)
        case race(Int)
    }

    var kind: Kind
    var invoked: UInt64
    /// The key whose item it lets live for good.
    var prolonged: Int?
    /// The key of a `set noreply` in front of it.
    var quietKey: Int?

    /// The key that is deleted in its place if its client abandons it.
    var removableKey: String? {
        switch kind {
        case .set(let key, _), .replace(let key, _): "r\(key)"
        case .increment(let key, _): "c\(key)"
        case .append(let key, _): "l\(key)"
        default: quietKey.map { "r\($0)" }
        }
    }

    /// The key and the number of the value that it stores in a register.
    var storedValue: (key: Int, number: Int)? {
        switch kind {
        case .set(let key, let write), .compareAndSet(let key, let write, _, _), .add(let key, let write),
            .replace(let key, let write):
            (key, write)
        default: nil
        }
    }

    var answerForm: Answer.Form {
        switch kind {
        case .get, .gets, .readList: .values
        case .metaGet, .race: .meta
        default: .line
        }
    }

    var isWrite: Bool {
        switch kind {
        case .get, .gets, .readList, .metaGet, .race: false
        case .set, .compareAndSet, .add, .replace, .touch, .delete, .makeCounter, .increment, .makeList, .append,
            .flushAll:
            true
        }
    }
}

extension World {
    static let counterKeys = 8
    static let listKeys = 8
    static var clientPatienceMilliseconds: UInt64 { 12_000 }

    /// Clients begin, or go on.
    package func startWorkload() {
        guard !isWorkloadRunning else { return }
        isWorkloadRunning = true
        for client in clients { schedule(.clientTurn(client), after: UInt64.random(in: 0...5_000_000, using: &random)) }
    }

    package func stopWorkload() { isWorkloadRunning = false }

    /// A client looks at what it could do.
    func turn(_ client: Client) {
        timeOut(client)
        if !client.inFlight.isEmpty {
            if time - client.sentAt > Self.clientPatienceMilliseconds * 1_000_000 {
                log("client \(client.index) gives up on \(client.process?.node.name ?? "nobody")")
                // One that paused answers once it goes on.
                let patience = Self.clientPatienceMilliseconds * 1_000_000
                if let process = client.process, !process.isPaused, time - process.resumedAt > patience,
                    !mayWaitForMemory(client, process)
                {
                    monitor.unanswered += 1
                    fail("client \(client.index) got no answer from \(client.process?.node.name ?? "") in 12 s")
                }
                let process = client.process
                client.lose(history, at: time)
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
                    send(client, process)
                }
            }
        }
        let pause = UInt64.random(in: 1...options.load.pauseMillisecondsMax, using: &client.random) * 1_000_000
        schedule(.clientTurn(client), after: pause)
    }

    /// A wait for memory has no deadline. During a fault, each large request ahead of it may hold the memory until its timeout.
    private func mayWaitForMemory(_ client: Client, _ process: Process) -> Bool {
        process.workers[client.thread - 1].plane.isShortOfMemory && !isCalm(since: client.sentAt)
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
        client.process = process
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

    private func send(_ client: Client, _ process: Process) {
        var text = ""
        let count = Int.random(in: 0..<4, using: &client.random) == 0 ? Int.random(in: 2...5, using: &client.random) : 1
        for _ in 0..<count {
            let (command, line) = nextCommand(client)
            client.inFlight.append(command)
            text += line
        }
        noteEmptySocket(of: client, process)
        client.input += Array(text.utf8)
        client.sentAt = time
        queue.schedule(.clientInput(client, life: client.life), at: time + 1000)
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
            let padding = padding(client)
            let isLarge = padding.utf8.count > options.load.valueBytesMax
            let write = history.beginWrite(key, isDelete: false, at: time, isLarge: isLarge)
            let text = "\(key)#\(write)" + padding
            return (command(.set(key, write: write)), "set \(registers[key]) 0 0 \(text.utf8.count)\r\n\(text)\r\n")
        case 68..<74:
            let write = history.beginWrite(key, isDelete: true, at: time)
            return (command(.delete(key, write: write)), "delete \(registers[key])\r\n")
        case 74..<79: return (command(.gets(key)), "gets \(registers[key])\r\n")
        case 79..<84:
            guard let unique = client.uniques.popLast() else {
                return (command(.gets(key)), "gets \(registers[key])\r\n")
            }
            let write = history.beginWrite(unique.key, isDelete: false, at: time)
            let text = "\(unique.key)#\(write)"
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

    /// Who clients are where there are tenants: all that have not logged in belong to one.
    static let users: Users = {
        do throws(UsersError) {
            return try Users("default own read,write,flush,list -\nother other read,write,flush,list -")
        } catch {
            preconditionFailure("\(error)")
        }
    }()

    /// Clients of another tenant write keys of the same names at some node, and flush all that their tenant has. Nobody else
    /// may notice.
    package func flushOther() {
        let open = runningMembers.filter { $0.isOpen && !$0.drainFinished }
        guard options.load.hasTenants, let process = open.randomElement(using: &random) else { return }
        log("another tenant flushes what it has at \(process.node.name)")
        let thread = process.threads[1]
        let writes = (0..<min(64, options.load.registerKeys)).map { "set r\($0) 0 0 7 noreply\r\nforeign\r\n" }
        for text in [writes.joined(), "flush_all\r\n"] {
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
        client.input += Array("flush_all\(seconds == 0 ? "" : " \(seconds)")\r\n".utf8)
        client.sentAt = time
        queue.schedule(.clientInput(client, life: client.life), at: time + 1000)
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
        client.input.removeFirst(consumed)
        if client.isClosed, client.input.isEmpty { endWait(of: client, process) }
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
            if areAnswersOutdated(process) {
                client.lose(history, at: time)
                process.clients.removeAll { $0 === client }
                return
            }
            let sent = session.output.array()
            if !client.isClosed { client.output += sent }
            client.heardAt = time
            session.output.removeAll()
            process.workers[client.thread - 1].plane.reclaim(session, sentBytes: sent.count)
        }
        if session.wantsResume, session.hasRoom, !client.input.isEmpty {
            queue.schedule(.clientInput(client, life: client.life), at: time + 500_000)
        }
        if let application = client.application { application.receive(&client.output) }
        while let form = client.inFlight.first?.answerForm, let (answer, count) = Answer.parse(client.output, form) {
            client.output.removeFirst(count)
            let command = client.inFlight.removeFirst()
            client.lastAnswer = answer
            judge(command, answer, client)
        }
        if client.isIdle, !client.output.isEmpty {
            fail("client \(client.index) got more than it asked for: \(String(decoding: client.output, as: UTF8.self))")
            client.output = []
        }
        if client.isClosed ? client.input.isEmpty && session.isIdle : process.drainFinished && client.isIdle {
            client.disconnect()
        }
    }

    private func judge(_ command: Command, _ answer: Answer, _ client: Client) {
        monitor.answers += 1
        let calmSince = history.judgesMerges ? 0 : monitor.calmSince
        history.forgivenUntil = isSafe ? 0 : monitor.impaired.isEmpty ? calmSince : .max
        // Whom a fault has hurt promises nobody a time.
        let hurt = monitor.impaired.subtracting(monitor.doubted)
        if command.isWrite, !hurt.contains(client.process?.node.index ?? -1), !hasDiskTrouble(since: command.invoked) {
            monitor.longestWriteMilliseconds = max(
                monitor.longestWriteMilliseconds,
                (time - command.invoked) / 1_000_000
            )
        }
        if case .get = command.kind, !hurt.contains(client.process?.node.index ?? -1) {
            monitor.longestReadMilliseconds = max(monitor.longestReadMilliseconds, (time - command.invoked) / 1_000_000)
        }
        if let key = command.prolonged { history.prolong(key, at: time) }
        if case .error(let text) = answer {
            monitor.errors += 1
            monitor.errorReplies += 1
            log("client \(client.index) at \(client.process?.node.name ?? "") \(command.kind): \(text)")
            history.lost(command, at: time)
            if options.load.writeTimeoutMilliseconds != nil { history.abandon(command, at: time) }
            if text.hasPrefix("SERVER_ERROR out of memory") { history.refused(command) }
            if case .race(let race) = command.kind { judge(race: race, answer, command) }
            return
        }
        monitor.isAnswerExcused =
            client.process?.gateway.map { $0.follower.topology.isCutOff || $0.cutOffUntil >= command.invoked } ?? false
        switch command.kind {
        case .get(let keys):
            guard case .values(let values) = answer else { return }
            for key in Set(keys).sorted() { read(key, values, command, client) }
        case .gets(let key):
            guard case .values(let values) = answer else { return }
            read(key, values, command, client)
            if let value = values.first, let write = History.writeNumber(value.text) {
                client.uniques.append((key, value.unique, write, time))
                if client.uniques.count > 4 { client.uniques.removeFirst() }
            }
        case .set(let key, let write):
            history.acknowledge(write, key, answer.line == "STORED", command, at: time, line: answer.line)
        case .add(let key, let write):
            let isStored = answer.line == "STORED"
            if isStored { missed(isExcused: isMissExcused(key, command), command, "r\(key)") }
            history.acknowledge(write, key, isStored, command, at: time, line: answer.line)
        case .replace(let key, let write):
            let isStored = answer.line == "STORED"
            if !isStored { missed(isExcused: isMissExcused(key, command), command, "r\(key)") }
            history.acknowledge(write, key, isStored, command, at: time, line: answer.line)
        case .touch(let key):
            if answer.line != "TOUCHED" { missed(isExcused: isMissExcused(key, command), command, "r\(key)") }
        case .delete(let key, let write):
            history.acknowledge(write, key, true, command, at: time, line: answer.line)
        case .compareAndSet(let key, let write, let expected, let seen):
            let isStored = answer.line == "STORED"
            history.acknowledge(write, key, isStored, command, at: time, line: answer.line)
            if answer.line == "NOT_FOUND" { noteAbsence(of: "r\(key)", command) }
            if isStored { history.exchanged(key, expected: expected, seen: seen, write: write, command, at: time) }
        case .makeCounter(let key, let base):
            history.madeCounter(key, base: base, answer.line == "STORED", at: time)
        case .increment(let key, let ticket):
            if answer.line == "NOT_FOUND" {
                history.endIncrement(key, ticket, value: nil, command, at: time)
                missed(isExcused: history.isCounterExcused(key, command, monitor.excusedUntil), command, "c\(key)")
                client.missing.append((true, key))
            } else if let value = UInt64(answer.line) {
                history.endIncrement(key, ticket, value: Self.risen(value, of: key), command, at: time)
            } else {
                fail("incr c\(key) answered \(answer.line)")
            }
        case .makeList(let key, let life):
            history.madeList(key, life: life, answer.line == "STORED", at: time)
        case .append(let key, let token):
            let isStored = answer.line == "STORED"
            history.endAppend(key, token, isStored: isStored, at: time)
            if !isStored {
                missed(isExcused: history.isListExcused(key, command, monitor.excusedUntil), command, "l\(key)")
                client.missing.append((false, key))
            }
        case .readList(let key):
            guard case .values(let values) = answer, let value = values.first else { return }
            history.readList(key, Self.appended(value.text, of: key), command, at: time)
        case .race(let race): judge(race: race, answer, command)
        case .metaGet(let key):
            guard case .meta(_, let text) = answer else { return }
            read(key, text.map { [Answer.Value(key: registers[key], text: $0, unique: 0)] } ?? [], command, client)
        case .flushAll(let write):
            history.endFlush(write, isDone: answer.line == "OK", at: time)
        }
    }

    private func read(_ key: Int, _ values: [Answer.Value], _ command: Command, _ client: Client) {
        let value = values.first { $0.key == registers[key] }
        if let write = value.flatMap({ History.writeNumber($0.text) }),
            client.inFlight.contains(where: { $0.storedValue?.number == write })
        {
            fail("REORDERED: a read of r\(key) returned a write that client \(client.index) sent after it")
        }
        let isExcused = history.read(
            key,
            value?.text,
            command,
            at: time,
            excusedUntil: monitor.excusedUntil,
            tolerance: expiryTolerance,
            node: client.process?.node.name ?? ""
        )
        if value == nil { missed(isExcused: isExcused, command, "r\(key)") }
    }

    private func isMissExcused(_ key: Int, _ command: Command) -> Bool {
        history.isMissExcused(key, command, at: time, monitor.excusedUntil, tolerance: expiryTolerance)
    }

    /// A read that found nobody to ask until its deadline is answered as a miss: an error in disguise. Behind another that was
    /// given up the deadline is half a second. What is lost is missed by quicker reads too.
    private func missed(isExcused: Bool, _ command: Command, _ key: String) {
        if !command.isWrite, command.invoked <= monitor.lookupMissedAt { return }
        if time - command.invoked >= 450_000_000 || monitor.isAnswerExcused {
            monitor.errors += 1
            return
        }
        noteAbsence(of: key, command)
        // Where both sides of a split serve, what one has reaches the other only with the merge.
        guard isSafe || monitor.impaired.isEmpty else { return }
        guard !isExcused, !monitor.isLossAllowed, !mayBeEvicted(key), !history.mayBeRemoved(key), !watchTiers() else {
            return
        }
        monitor.misses += 1
        log("MISS of \(key) after \((time - command.invoked) / 1_000_000) ms")
        guard monitor.misses <= 3 else { return }
        log("    to \(command.kind)")
        var name = key
        if key.hasPrefix("r"), let number = Int(key.dropFirst()) {
            name = registers[number]
            for line in history.lastWrites(of: number) { log("    \(line)") }
        }
        describe(Slice.index(of: KeyHash.hash(Array(name.utf8))), runningMembers)
        fail("\(key) was acknowledged, should have survived, and is missing")
    }
}

extension World {
    private func noteAbsence(of key: String, _ command: Command) {
        // It has stored a value, which is judged as any other.
        if case .add = command.kind { return }
        if !monitor.isLossAllowed { history.noteAbsence(of: key, command, at: time) }
    }

    /// With the disk tier, evictions excuse only earlier writes (`TierWatch`). Of keys with one hash, it keeps only one.
    func mayBeEvicted(_ key: String) -> Bool { options.load.disk == nil ? hasEvicted : registers.collides(key) }

    /// Whether some node has had to make room: a replica that did may have become the primary since.
    var hasEvicted: Bool { processes.contains { $0.hadEvicted || $0.hasEvicted } }
}

/// What a server said to one request.
enum Answer {
    struct Value {
        var key: String
        var text: String
        var unique: UInt64
    }

    /// Which of the cases a request expects.
    enum Form {
        case line, values, meta
    }

    case line(String)
    case values([Value])
    /// The words of a meta answer's line, and the value behind it.
    case meta([Substring], String?)
    case error(String)

    var line: String {
        if case .line(let text) = self { text } else { "" }
    }

    /// Looks for a whole answer of that form at the front of `bytes`.
    static func parse(_ bytes: [UInt8], _ form: Form) -> (Answer, Int)? {
        var offset = 0
        func takeLine() -> String? {
            guard let end = bytes[offset...].firstIndex(of: 10), end > offset else { return nil }
            let text = String(decoding: bytes[offset..<(end - 1)], as: UTF8.self)
            offset = end + 1
            return text
        }
        guard form == .values else {
            guard let text = takeLine() else { return nil }
            if text.hasPrefix("SERVER_ERROR") || text.hasPrefix("CLIENT_ERROR") || text == "ERROR" {
                return (.error(text), offset)
            }
            guard form == .meta else { return (.line(text), offset) }
            let words = text.split(separator: " ")
            guard words.first == "VA", words.count >= 2, let count = Int(words[1]) else {
                return (.meta(words, nil), offset)
            }
            guard bytes.count >= offset + count + 2 else { return nil }
            let value = String(decoding: bytes[offset..<(offset + count)], as: UTF8.self)
            return (.meta(words, value), offset + count + 2)
        }
        var values: [Value] = []
        while let text = takeLine() {
            if text == "END" { return (.values(values), offset) }
            let words = text.split(separator: " ")
            guard words.first == "VALUE", words.count >= 4, let count = Int(words[3]) else {
                return (.error(text), offset)
            }
            guard bytes.count >= offset + count + 2 else { return nil }
            values.append(
                Value(
                    key: String(words[1]),
                    text: String(decoding: bytes[offset..<(offset + count)], as: UTF8.self),
                    unique: words.count > 4 ? UInt64(words[4]) ?? 0 : 0
                )
            )
            offset += count + 2
        }
        return nil
    }
}
