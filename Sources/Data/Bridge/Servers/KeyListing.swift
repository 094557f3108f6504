import ClusterCore

/// A part of a key listing.
package struct KeyPage: Sendable {
    /// Percent-encoded.
    package var keys: [String] = []
    /// Requests the next part; nil in the last.
    package var cursor: Int?
}

/// Reads a side's `lru_crawler metadump` in parts, no faster than they are requested.
final class KeyListing {
    let cursor: Int
    private(set) var isOver = false
    private let server: ServerConnection
    private let context: BridgeContext
    /// `hash` misses no item that is in use meanwhile, but older servers have only `all`.
    private var scope = "hash"
    private var isRequested = false
    private var lastRequest: Instant
    private var completion: ((Result<KeyPage, BridgeError>) -> Void)?

    init(of upstream: Upstream, cursor: Int, context: BridgeContext) {
        self.cursor = cursor
        self.context = context
        lastRequest = context.now.instant
        server = upstream.connect(isBinary: false)
        server.onEvent = { self.readLines() }
    }

    var isWaiting: Bool { completion != nil }

    func nextPage(then completion: @escaping (Result<KeyPage, BridgeError>) -> Void) {
        self.completion = completion
        lastRequest = context.now.instant
        readLines()
    }

    func tick() {
        guard !isOver else { return }
        if context.hasElapsed(isWaiting ? Limits.ownReply : Limits.reply, since: lastRequest) {
            return fail("the server is silent, or its crawler is busy")
        }
        // Servers refuse a listing that is pipelined behind a login.
        guard !isRequested, server.isLoggedIn else { return }
        isRequested = true
        server.connection.write { $0.append("lru_crawler metadump \(scope)\r\n") }
    }

    private func readLines() {
        defer { server.connection.setReading(server.input.count < Limits.bufferBytes) }
        guard isWaiting else { return }
        var page = KeyPage(cursor: cursor)
        var rest = server.input
        while page.cursor != nil, let head = try? ReplyHead(rest, isBinary: false) {
            switch head.word(0, in: rest)?.text ?? "" {
            case "OK", "key=" + EmptinessCheck.markerName: break
            case "END": page.cursor = nil
            case "BUSY": isRequested = false
            case "BADCLASS" where scope == "hash": (scope, isRequested) = ("all", false)
            case let word where word.hasPrefix("key="): page.keys.append(String(word.dropFirst(4)))
            default: return fail(head.line(in: rest).text)
            }
            rest = rest.part(from: head.headBytes)
        }
        server.connection.consume(server.input.count - rest.count)
        if page.cursor == nil { end() }
        if isOver || !page.keys.isEmpty {
            completion.take()?(.success(page))
        } else if let reason = server.connection.ending {
            fail(reason)
        }
    }

    private func fail(_ reason: String) {
        end()
        let text = "cannot list the keys with 'lru_crawler metadump' (\(reason)); let them move by use instead"
        completion.take()?(.failure(BridgeError(.listing, text)))
    }

    private func end() {
        isOver = true
        server.close()
    }
}
