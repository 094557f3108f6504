// Clients that store many new items as fast as the nodes take them, and read them all back.

extension World {
    private static let burstConnectionCount = 24

    /// Fails if a write is not stored.
    func burst(count: Int, valueBytes: Int) {
        let (numbers, began) = (burstValueBytes.count..<(burstValueBytes.count + count), time)
        burstValueBytes += repeatElement(valueBytes, count: count)
        let failed = countFailures(of: numbers, expecting: .line) {
            "set b\($0) 0 0 \(valueBytes)\r\n\(self.burstValue($0))\r\n"
        } isGood: { _, answer in
            answer.line == "STORED"
        }
        log("a burst of \(count) items took \((time - began) / 1_000_000) ms")
        if failed > 0 { fail("\(failed) of \(count) writes of a burst have failed") }
    }

    /// Fails unless every item of the bursts is read with its value.
    func checkBursts() {
        let lost = countLostBurstItems()
        if lost > 0 { fail("LOST: \(lost) of \(burstValueBytes.count) items of a burst") }
    }

    /// Reads all items of the bursts. A wrong value is a failure.
    func countLostBurstItems() -> Int {
        countFailures(of: burstValueBytes.indices, expecting: .values) {
            "get b\($0)\r\n"
        } isGood: { number, answer in
            guard case .values(let values) = answer, let value = values.first else { return false }
            if value.text != self.burstValue(number) { self.fail("b\(number) has a value that nobody wrote") }
            return true
        }
    }

    private func burstValue(_ number: Int) -> String {
        let start = Array("\(number):".utf8)
        let letter = UInt8(ascii: "a") + UInt8(number % 26)
        return String(
            decoding: start + repeatElement(letter, count: burstValueBytes[number] - start.count),
            as: UTF8.self
        )
    }

    /// Sends one request for each number, through all nodes and gateways, and runs until all have ended.
    func countFailures(
        of numbers: Range<Int>,
        expecting form: Answer.Form,
        request: @escaping (Int) -> String,
        isGood: @escaping (Int, Answer) -> Bool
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
                if let answer, isGood(number, answer) { goodCount += 1 }
                next(on: connection)
            }
        }
        for index in 0..<busyCount {
            next(on: ApplicationConnection(self, to: machines[index % machines.count], address: UInt64(index)))
        }
        // Every request ends, at the latest by its connection's timeout.
        while busyCount > 0 { run(milliseconds: 1) }
        return numbers.count - goodCount
    }
}
