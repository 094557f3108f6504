import Testing

@testable import CacheNode

@Suite struct WriteHistoryTests {
    @Test func `a write counts under the entry that was applied when it was acknowledged`() {
        var history = WriteHistory()
        history.advance(to: 5)
        history.note(0, newest: 10, isPending: false)
        history.note(1, newest: 10, isPending: true)
        history.advance(to: 6)
        for slice in [0, 1, 3] { history.note(slice, newest: 10, isPending: false) }
        #expect(history.slices(writtenAfter: 5) == [1..<2, 3..<4])
        #expect(history.slices(writtenAfter: 4) == [0..<2, 3..<4])
        history.reset()
        #expect(history.slices(writtenAfter: 0).isEmpty)
    }
}
