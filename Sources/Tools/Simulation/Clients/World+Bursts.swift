import CacheNode
import CacheStore

// Clients that store many new items as fast as the nodes take them, and read them all back.

struct BurstItem {
    var valueBytes: Int
    /// When its write was sent; nil if that has failed.
    var storedAt: UInt64?
}

extension World {
    private static let burstConnectionCount = 24

    /// Fails if a write is not stored.
    func burst(count: Int, valueBytes: Int) {
        let (numbers, began) = (burstItems.count..<(burstItems.count + count), time)
        burstItems += repeatElement(BurstItem(valueBytes: valueBytes), count: count)
        let failed = countFailures(of: numbers, expecting: .line) {
            self.burstItems[$0].storedAt = self.time
            return "set b\($0) 0 0 \(valueBytes)\r\n\(self.burstValue($0))\r\n"
        } isGood: { number, answer, _ in
            if answer.line != "STORED" { self.burstItems[number].storedAt = nil }
            return answer.line == "STORED"
        }
        log("a burst of \(count) items took \((time - began) / 1_000_000) ms")
        if failed > 0 { fail(.setUp, "\(failed) of \(count) writes of a burst have failed") }
    }

    /// Stores bursts until the fullest store uses that share of its memory, or one has evicted.
    func fill(percent: Int) {
        let (valueBytes, memoryBytes) = (8000, options.load.memoryBytes)
        func hasRoom(_ process: Process) -> Bool {
            let store = process.shards.storeStatistics()
            return store.memoryUsedBytes * 100 < memoryBytes * percent && store.evictions == 0
        }
        // Values that compress well might never fill it.
        let countMax = burstItems.count + runningMembers.count * memoryBytes / valueBytes
        while burstItems.count < countMax, runningMembers.allSatisfy(hasRoom), !hasFatalFinding {
            burst(count: Self.burstConnectionCount, valueBytes: valueBytes)
        }
    }

    /// Fails unless every item of the bursts is read with its value. Nothing excuses a miss.
    func checkBursts() {
        var lost = 0
        readBursts(keysPerGet: 1) { _, _, _ in lost += 1 }
        if lost > 0 { fail("LOST: \(lost) of \(burstItems.count) items of a burst") }
    }

    /// Reads all items of the bursts with multi-gets. Each miss needs an excuse.
    func readBursts(keysPerGet: Int) {
        readBursts(keysPerGet: keysPerGet) { [self] number, sentAt, machine in
            let expectation = history.expectation(of: "b\(number)", storedAt: burstItems[number].storedAt)
            judgeMiss(
                of: "b\(number)",
                expectation,
                Command(kind: .get([number]), invoked: sentAt),
                at: machine.process
            )
        }
    }

    private func readBursts(keysPerGet: Int, onMiss: @escaping (Int, _ sentAt: UInt64, SimulatedNode) -> Void) {
        let gets = stride(from: 0, to: burstItems.count, by: keysPerGet).map {
            burstItems.indices[$0...].prefix(keysPerGet)
        }
        var sentAt = gets.map { _ in time }
        let failed = countFailures(of: gets.indices, expecting: .values) { [self] index in
            sentAt[index] = time
            return "get \(gets[index].map { "b\($0)" }.joined(separator: " "))\r\n"
        } isGood: { [self] index, answer, machine in
            guard case .values(let values) = answer else { return false }
            var rest = values[...]
            for number in gets[index] {
                if rest.first?.key != "b\(number)" {
                    onMiss(number, sentAt[index], machine)
                } else if rest.popFirst()?.text != burstValue(number) {
                    fail("b\(number) has a value that nobody wrote")
                }
            }
            return rest.isEmpty
        }
        if failed > 0 { fail(.setUp, "\(failed) of \(gets.count) reads of a burst have failed") }
    }

    private func burstValue(_ number: Int) -> String {
        let padding = Payload.paddingBytes(key: number, write: number, valueBytes: burstItems[number].valueBytes)
        return Payload.value(key: number, write: number, paddingBytes: padding)
    }

    /// Sends one request for each number, through all nodes and gateways, and runs until all have ended.
    func countFailures(
        of numbers: Range<Int>,
        expecting form: Answer.Form,
        request: @escaping (Int) -> String,
        isGood: @escaping (Int, Answer, SimulatedNode) -> Bool
    ) -> Int {
        let machines = (members + gatewayMachines).filter { $0.takesClients && $0.process?.isOpen == true }
        guard !machines.isEmpty else { return numbers.count }
        var (rest, goodCount, busyCount) = (numbers, 0, Self.burstConnectionCount)
        func next(on connection: ApplicationConnection) {
            guard let number = rest.popFirst() else {
                busyCount -= 1
                return connection.close()
            }
            connection.send(request(number), expecting: form) { answer in
                if let answer, isGood(number, answer, connection.machine) { goodCount += 1 }
                next(on: connection)
            }
        }
        for index in 0..<busyCount {
            next(on: ApplicationConnection(self, to: machines[index % machines.count], address: UInt64(index)))
        }
        // Every request ends, at the latest by its connection's timeout.
        while busyCount > 0 {
            quality.suspend(at: time)
            run(milliseconds: 1)
        }
        return numbers.count - goodCount
    }
}
