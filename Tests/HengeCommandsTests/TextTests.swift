import ClusterCore
import Testing

@testable import AdminServer
@testable import HengeCommands

@Suite struct TextTests {
    @Test func `a status reads like this`() {
        var status = cluster(
            "n1",
            [member("n1"), member("n2"), member("n3", .draining)],
            tasks: [drainTask(62, blocked: "n2: no acknowledgement for 11 s")],
            settled: 15972
        )
        status.members[1].zone = "rack2"
        status.health = HealthReport(level: .changing, sentence: "n3 is draining: 62 %", advice: nil, losses: 1)
        let wide = status.text(isWide: true)
        #expect(
            wide.contains(
                "n2    up        8,192    16,384  158,214  842M/2.0G  10.0.0.1:11211  127.0.0.1:1  rack2  1.0\n"
            )
        )
        #expect(
            status.text() == """
                changing: n3 is draining: 62 %
                cluster prod   2 nodes up   replicas 1
                NODE  STATE     PRIMARY  STORED  ITEMS    MEMORY
                n1 *  up        8,192    16,384  158,214  842M/2.0G
                n2    up        8,192    16,384  158,214  842M/2.0G
                n3    draining  0        16,384  158,214  842M/2.0G
                slices 16,384   rebalancing 412   under-replicated 0   unavailable 0
                task 8c1f   drain n3   running   62 %   BLOCKED n2: no acknowledgement for 11 s

                """
        )
    }

    @Test func `names cannot steer the terminal`() {
        var status = cluster("n1", [member("n1")])
        status.members[0].zone = "\u{1b}[2J\u{9b}x"
        #expect(status.text(isWide: true).contains("?[2J?x"))
        #expect(!status.text(isWide: true).unicodeScalars.contains("\u{1b}"))
    }

    @Test func `a ring reads like this`() {
        let report = RingReport(
            hash: HexHash(0xab),
            members: [
                .init(name: "n1", primaries: .init(now: 7157, wanted: 8192), copies: .init(now: 3, wanted: 3)),
                .init(name: "node2", primaries: .init(now: 5, wanted: 0), copies: .init(now: 4, wanted: 0)),
            ]
        )
        #expect(
            RingText.lines(report, columns: 100).rendered() == """
                ring 00000000000000ab
                NODE   PRIMARY        STORED
                n1     7,157 → 8,192  3
                node2  5 → 0          4 → 0

                """
        )
        var placed = report
        placed.placement = .init(
            key: "k",
            hash: HexHash(2),
            slice: 9731,
            epoch: 41,
            holder: "n2",
            successors: ["n3"],
            inSync: 2
        )
        #expect(
            RingText.lines(placed, columns: 100).rendered()
                == "hash 0000000000000002   slice 9,731   epoch 41   primary n2   successors n3   in sync 2 of 2\n"
        )
        placed.placement = .init(
            key: "k",
            hash: HexHash(2),
            slice: 0,
            epoch: 1,
            holder: nil,
            successors: [],
            inSync: 0
        )
        #expect(
            RingText.lines(placed, columns: 100).rendered().contains("primary none   successors none   in sync 0 of 1")
        )
    }

    @Test func `sentences are wrapped at words, but not within a command`() {
        #expect(
            PlainText.wrapped("start n2's host, or see 'henge form --help'.", to: 32)
                == ["start n2's host, or see", "'henge form --help'."]
        )
        #expect(PlainText.wrapped("'a b c' abcdefg", to: 4) == ["'a b", "c'", "abcd", "efg"])
    }

    @Test func `text is measured in columns`() {
        #expect(["abc", "e\u{301}", "鍵鍵", "🔥", "█→"].map(PlainText.width) == [3, 1, 4, 2, 2])
        #expect(PlainText.cut("鍵鍵鍵", to: 4) == "鍵…")
        #expect(PlainText.shortened("cache-frankfurt-17", to: 9) == "cach…t-17")
        #expect(PlainText.safe("a\u{202e}b\tc") == "a?b?c")
    }

    @Test func `numbers are short, and wild ones do not trap`() {
        let rates: [Double?] = [0, 0.3, 999.6, 2e6, nil, -1, .nan, 1e300]
        #expect(rates.map(CompactText.rate) == ["0", "0.3", "1.0k", "2.0M", "-", "-", "-", "-"])
        #expect([119, 120, 7200, 200_000].map(CompactText.span) == ["119 s", "2 min", "2 h", "2 d"])
        #expect(CompactText.ago(.max, now: 5) == "0 s ago")
    }

    @Test func `progress reads like this`() {
        var task = drainTask(62)
        (task.bytesPerSecond, task.secondsLeft) = (16 << 20, 3)
        #expect(TaskText.progress(task) == "███████░░░░░ 62 %  3 s left  16M/s  62/100 replicas  62M")
        #expect(TaskText.progress(drainTask(0, of: 0)) == "░░░░░░░░░░░░ 0 %  0/0 replicas  0B")
        #expect(
            TaskText.logfmt(drainTask(62, blocked: "a \"b\""))
                == "task=8c1f kind=drain node=n3 state=running done=62 total=100 percent=62 bytes=65011712 "
                + "blocked=\"a \\\"b\\\"\""
        )
    }

    @Test(arguments: [
        (0, "0B"), (999, "999B"), (1000, "1.0K"), (1024, "1.0K"), (10_188, "9.9K"), (10_189, "10K"),
        (1_048_576, "1.0M"),
        (2_147_483_648, "2.0G"), (-5, "0B"), (1_047_000, "1.0M"),
    ])
    func `bytes in four characters`(_ value: Int, _ text: String) {
        #expect(Readable.bytes(value) == text)
    }

    @Test func `counts and percent`() {
        #expect([0, 999, 1000, 1_234_567, -1234].map(Readable.count) == ["0", "999", "1,000", "1,234,567", "-1,234"])
        #expect(Readable.percent(10_922, of: 10_923) == 99 && Readable.percent(5, of: 5) == 100)
        #expect(Readable.percent(5, of: 0) == 0)
    }
}
