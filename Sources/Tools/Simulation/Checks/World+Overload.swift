import ClusterCore

// Checks that a load beyond the links' speed only slows the clients.

extension World {
    /// Starts all clients at once, runs for so long, and stops them. Fails if a replica is late, a link's backlog grows
    /// beyond its bound, or a request fails.
    func bearLoad(milliseconds: UInt64) {
        // Each of the limits on a link admits one more value: for entries, requests, responses and repeated reads.
        let bytesMax = (options.load.bufferBytes ?? BufferLimits.nodeBytesDefault) + 4 * options.load.valueBytesMax
        let (began, failed) = (time, monitor.errorReplies)
        finishWorkload()
        startWorkload()
        var peakBytes = 0
        _ = run(atMostMilliseconds: milliseconds) {
            for connection in connections {
                peakBytes = max(
                    peakBytes,
                    unsentBytes(toward: connection.atOpener),
                    unsentBytes(toward: connection.atAcceptor)
                )
            }
            return false
        }
        finishWorkload()
        log("the largest backlog was \(peakBytes) bytes")
        if peakBytes > bytesMax { fail("BACKLOG: \(peakBytes) bytes waited on a link, and \(bytesMax) may") }
        if let late = monitor.lateUntil.filter({ $0.value > began }).keys.min() {
            fail("LATE REPLICA: \(nodes[late].name) was only busy")
        }
        if monitor.errorReplies > failed { fail(.quality(.noCause), "requests failed under a load without faults") }
    }

    func finishWorkload() {
        stopWorkload()
        _ = run(atMostMilliseconds: Self.clientPatienceMilliseconds) { clients.allSatisfy { $0.process == nil } }
    }
}
