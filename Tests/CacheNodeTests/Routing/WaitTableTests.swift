import ClusterCore
import Testing

@testable import CacheNode

@Suite struct WaitTableTests {
    @Test(arguments: 1...5 as ClosedRange<UInt64>)
    func `the wait table agrees with a model of two lists`(seed: UInt64) {
        typealias Entry = (id: UInt64, row: WaitTable.Row, reason: WaitReason, until: Instant)
        var (random, table) = (Xoshiro256(seed: seed), WaitTable())
        var (waiting, woken): ([Entry], [Entry]) = ([], [])
        func wake(where matches: (Entry) -> Bool) {
            woken += waiting.filter(matches)
            waiting.removeAll(where: matches)
        }
        for id in 1...2000 as ClosedRange<UInt64> {
            let (now, reason) = (Instant(nanoseconds: id), WaitReason.record(hash: random.next() % 4))
            switch random.next() % 9 {
            case 0...2:
                let until = now.advanced(byNanoseconds: random.next() % 50)
                let row = table.add(.init(waiter: .request(id: id), reason: reason, until: until, bytes: 3))
                waiting.append((id, row, reason, until))
            case 3:
                guard let entry = (waiting + woken).randomElement(using: &random) else { continue }
                table.remove(entry.row)
                waiting.removeAll { $0.id == entry.id }
                woken.removeAll { $0.id == entry.id }
            case 4:
                table.wake(reason)
                wake { $0.reason == reason }
            case 5:
                table.wakeDue(now: now)
                wake { $0.until <= now }
            default:
                let taken: UInt64? = if case .request(let id) = table.takeWoken()?.waiter { id } else { nil }
                let expected = woken.isEmpty ? nil : woken.removeFirst().id
                #expect(taken == expected, "seed \(seed)")
            }
            let due = woken.isEmpty ? waiting.map(\.until).min() ?? .distantFuture : now
            #expect(table.nextDeadline <= due, "seed \(seed)")
            #expect(table.bytes == 3 * (waiting + woken).count, "seed \(seed)")
            #expect(table.count(of: reason) == waiting.count { $0.reason == reason }, "seed \(seed)")
        }
    }
}
