import CacheNode
import ClusterCore
import PeerProtocol
import Reactor

/// Checks the links of one thread that have sent lately, and names the members from which no acknowledgement comes.
struct StallWatch {
    /// The watch's state in each link.
    struct Mark {
        /// Above 0 while the link is watched.
        fileprivate var checksLeft: UInt8 = 0
        /// Checks since the first frame after the last read that expects a response; nil without such a frame.
        fileprivate var unansweredChecks: UInt8?

        mutating func noteRead() { unansweredChecks = nil }
    }

    /// Together the checks outlast the kernel's first retransmission timeout.
    private static let checksPerSend: UInt8 = 5
    private static let unansweredChecksMax: UInt8 = 3

    /// Only the absence of responses shows a gateway that large ones are lost.
    private let expectsResponses: Bool
    private var links: [Link] = []
    private(set) var nextDeadline = Instant.distantFuture

    init(expectsResponses: Bool) { self.expectsResponses = expectsResponses }

    /// The response to a write may come from its replica instead.
    @inline(__always)
    func note(_ frame: UnsafeRawBufferPointer, for link: Link) {
        guard expectsResponses, link.stallMark.unansweredChecks == nil, !RequestFrame.isAnswerable(frame: frame) else {
            return
        }
        link.stallMark.unansweredChecks = 0
    }

    @inline(__always)
    mutating func noteSend(on link: Link, now: @autoclosure () -> Instant) {
        guard exchange(&link.stallMark.checksLeft, with: Self.checksPerSend) == 0 else { return }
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
                if unanswered == Self.unansweredChecksMax { stalled.append(link.peer) }
                link.stallMark.checksLeft -= 1
            }
        }
        links.removeAll { $0.isClosed || $0.stallMark.checksLeft == 0 }
        nextDeadline = links.isEmpty ? .distantFuture : now.advanced(byMilliseconds: PathFinder.stallCheckMilliseconds)
        return stalled
    }
}
