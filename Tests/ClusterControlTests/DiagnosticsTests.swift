import ClusterCore
import PeerProtocol
import Testing

@testable import ClusterControl

/// What `status` learns from the nodes' diagnostics.
@Suite struct DiagnosticsTests {
    private func condition(_ change: (inout ClusterCondition) -> Void) -> ClusterCondition {
        var condition = ClusterCondition(members: (1...3).map { .init(name: "n\($0)") }, votes: 3)
        condition.placements = [[0, 1], [1, 2], [0, 2]]
        change(&condition)
        return condition
    }

    private let further = [
        ComparedSetting(key: "client.listings", defaultValue: "\"cluster\"", concernsWitnesses: false),
        ComparedSetting(key: "client.disable-flush-all", defaultValue: "false", concernsWitnesses: false),
        ComparedSetting(key: "cluster.quarantine", defaultValue: "true", concernsWitnesses: true),
        ComparedSetting(key: "store.save-on-stop", defaultValue: "false", concernsWitnesses: true),
    ]

    @Test func `with a new setting at its default, the digests are those of the previous release`() {
        let all = further.map { "\($0.key) = \($0.defaultValue)" }.joined(separator: "\n")
        let texts = [
            "client.disable-flush-all=false client.listings=\"cluster\"", "gossip=udp store.save-on-stop=false",
        ]
        let digests = CommonSettings(commonSettings: "gossip=udp", all: all, further: further).digests
        #expect(Array(digests.suffix(2)) == texts.map { CommonSettings.digest(of: $0) })
    }

    @Test func `each file and setting changes the digest of its group, and adopted settings change none`() {
        let base = CommonSettings(commonSettings: "version=1 replicas=1 gossip=udp", all: "name = a", further: further)
            .digests
        func changed(_ commonSettings: String, _ all: String = "name = b") -> [CommonSettings.Group] {
            let digests = CommonSettings(commonSettings: commonSettings, all: all, further: further).digests
            return CommonSettings.Group.allCases.filter { digests[$0.rawValue] != base[$0.rawValue] }
        }
        #expect(base.count == NodeDiagnostics.digestCount)
        #expect(changed("version=2 replicas=2 gossip=udp cas-bits=32") == [])
        #expect(changed("gossip=udp gateways-file=1 users-file=2") == [.usersFile, .gatewaysFile])
        #expect(changed("gossip=tcp tokens-file=1") == [.tokensFile, .cluster])
        #expect(changed("gossip=udp", "client.disable-flush-all = true") == [.client])
        #expect(changed("gossip=udp", "store.save-on-stop = true") == [.cluster])
        #expect(changed("gossip=udp", "cluster.quarantine = false") == [.cluster])
    }

    @Test func `the longest report fits its frame`() throws {
        var report = NodeReport()
        report.drain = DrainStamp(
            number: 1,
            unixMilliseconds: 1,
            by: String(repeating: "x", count: DrainStamp.byBytesMax)
        )
        report.settings = ClusterSettings(replicas: 1, partitionCode: 0, fenceDelayMilliseconds: 600)
            .with(CacheAsideSettings(prefixes: (10..<74).map { "\($0)" + String(repeating: "x", count: 248) }))
        report.diagnostics = NodeDiagnostics()
        report.diagnostics?.savedSliceWaitSeconds = 86_400
        report.diagnostics?.problems = [.openMissOverflow, .falseMisses, .droppedDeletes, .unsavedDeletes]
        report.diagnostics?.blockedWrites = BlockedWrites(slices: 2731, replicaSlot: 2)
        var buffer = ByteBuffer()
        ControlMessage.report(report).append(to: &buffer)
        let (kind, body, _) = try #require(try Frame.next(in: buffer.bytes))
        #expect(try ControlMessage(kind, body) == .report(report))
        withExtendedLifetime(buffer) {}
    }

    @Test func `slices that cannot take writes are an outage that names their primaries and replicas`() {
        let health = condition {
            $0.blockedPrimaries = [
                .init(name: "n2", slices: 30, replica: "n3"), .init(name: "n3", slices: 40, replica: "n2"),
            ]
            $0.failsRequests = true
        }.health
        #expect(health.level == .degraded && health.sentence == "70 slices cannot take writes")
        #expect(health.reason == "n3 waits for its replica on n2, n2 waits for its replica on n3")
        #expect(health.advice?.contains("n2 and n3") == true)
    }

    @Test func `an overflow of open misses is a warning with the node and the remedy`() throws {
        let overflowing = condition { $0.members[1].problems = .openMissOverflow }
        let warning = try #require(overflowing.warnings.first)
        #expect(warning.contains("overflows on n2") && warning.contains("raise cache-aside.max-open-misses"))
        #expect(overflowing.health.level == condition { _ in }.health.level)
    }

    @Test func `settings that are being adopted are a planned change, and no warning`() {
        let adopting = condition { ($0.settingsBeingAdopted, $0.settingsWarnings) = ("replicas=2", ["differs"]) }
        #expect(adopting.health.level == .changing && adopting.warnings == [])
    }

    @Test(arguments: [true, false])
    func `the advice names the node whose saved store is awaited, and the time left`(hasLease: Bool) {
        let waiting = condition {
            ($0.withoutPrimary, $0.hasLease, $0.awaitedSlices) = (5, hasLease, .init(names: ["n4"], seconds: 12))
        }
        #expect(waiting.health.level == (hasLease ? .degraded : .down))
        #expect(waiting.health.advice?.hasPrefix("start n4; otherwise, in 12 s") == true)
    }

    @Test func `a missing zone is a warning if one was expected or others have one`() {
        #expect(condition { _ in }.warnings == [])
        #expect(condition { $0.isZoneExpected = true }.warnings.first?.hasPrefix("n1, n2 and n3 have no zone") == true)
        var mixed = condition { ($0.members[0].zone, $0.members[1].zone) = ("a", "b") }
        #expect(mixed.warnings.first?.hasPrefix("n3 has no zone") == true)
        mixed.members[2].isWitness = true
        #expect(mixed.warnings == [])
    }
}
