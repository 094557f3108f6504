import CacheNode
import ClusterCore
import Reactor

/// Checks the links of one thread that have sent lately, and names the members from which no acknowledgement comes.
struct StallWatch {
    /// The watch's state in each link.
    struct Mark {
        /// Above 0 while the link is watched.
        fileprivate var checksLeft: UInt8 = 0
        /// Checks since the first send after the last read; nil without such a send.
        fileprivate var unansweredChecks: UInt8?

        mutating func noteRead() { unansweredChecks = nil }
    }

    /// Together the checks outlast the kernel's first retransmission timeout.
    private static let checksPerSend: UInt8 = 5
    private static let unansweredChecksMax: UInt8 = 3

    /// A gateway gets a response to everything, and only its absence shows that large responses are lost.
    private let expectsResponses: Bool
    private var links: [Link] = []
    private(set) var nextDeadline = Instant.distantFuture

    init(expectsResponses: Bool) { self.expectsResponses = expectsResponses }

    @inline(__always)
    mutating func noteSend(on link: Link, now: @autoclosure () -> Instant) {
        let mark = link.stallMark
        link.stallMark = Mark(checksLeft: Self.checksPerSend, unansweredChecks: mark.unansweredChecks ?? 0)
        guard mark.checksLeft == 0 else { return }
        if links.isEmpty { nextDeadline = now().advanced(byMilliseconds: PathFinder.stallCheckMilliseconds) }
        links.append(link)
    }

    mutating func check(now: Instant) -> [PeerNumber] {
        var stalled: [PeerNumber] = []
        for link in links where !link.isClosed {
            let unanswered = link.stallMark.unansweredChecks.map { min($0 + 1, Self.unansweredChecksMax) }
            link.stallMark.unansweredChecks = unanswered
            if Socket.isStalled(link.descriptor) {
                stalled.append(link.peer)
            } else {
                if expectsResponses, unanswered == Self.unansweredChecksMax { stalled.append(link.peer) }
                link.stallMark.checksLeft -= 1
            }
        }
        links.removeAll { $0.isClosed || $0.stallMark.checksLeft == 0 }
        nextDeadline = links.isEmpty ? .distantFuture : now.advanced(byMilliseconds: PathFinder.stallCheckMilliseconds)
        return stalled
    }
}
