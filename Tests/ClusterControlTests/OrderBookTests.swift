import ClusterCore
import Testing

@testable import ClusterControl

@Suite struct OrderBookTests {
    private static let now = Instant(nanoseconds: 1_000_000_000)

    private func expire(_ book: inout OrderBook, after milliseconds: UInt64, gone: PeerNumber? = nil) {
        let now = Self.now.advanced(byMilliseconds: milliseconds)
        book.expire(now: now, isGone: { $0 == gone }, name: { "n\($0.value)" })
    }

    @Test func `an answer comes once`() {
        var book = OrderBook()
        let id = book.number()
        book.send(id, to: PeerNumber(2), now: Self.now)
        book.receive(id, .accepted)
        book.receive(id, .refused(.reported("again")))
        #expect(book.takeResults().map(\.outcome) == [.accepted])
        #expect(book.takeResults().isEmpty)
    }

    @Test func `nobody waits for ever, nor for who is gone`() {
        var book = OrderBook()
        for peer in 2...3 as ClosedRange<UInt32> { book.send(book.number(), to: PeerNumber(peer), now: Self.now) }
        expire(&book, after: 1, gone: PeerNumber(3))
        #expect(book.takeResults().map(\.outcome) == [.refused(.noAnswer(name: "n3"))])
        expire(&book, after: OrderBook.patienceMilliseconds - 1)
        #expect(book.isWaiting)
        expire(&book, after: OrderBook.patienceMilliseconds)
        #expect(!book.isWaiting)
        #expect(book.takeResults().map(\.outcome) == [.refused(.noAnswer(name: "n2"))])
    }

    @Test func `an answer that comes too late is none`() {
        var book = OrderBook()
        let id = book.number()
        book.send(id, to: PeerNumber(2), now: Self.now)
        expire(&book, after: OrderBook.patienceMilliseconds)
        book.receive(id, .accepted)
        #expect(book.takeResults().count == 1)
    }
}
