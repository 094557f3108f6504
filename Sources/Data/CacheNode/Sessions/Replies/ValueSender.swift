package import CacheStore
import ClusterCore
import MemcacheProtocol
import PeerProtocol

// Large values on their way to a client, from the store, a disk record or another node's response.
//
// An answer is usually copied into the session's output and sent at the end of the turn. Of 64 KB that copy is a sixteenth of
// the whole cost. So a large value is sent at once, from where it lies, while the shard's lock keeps it there. That holds the
// lock for longer than a copy, so `Responder` limits the size where other workers would wait.
//
// The session's output must be empty, because an earlier reply may have to wait for the end of the event-loop iteration, which
// checks the lease.

/// The seam to clients' sockets, for values that are not copied first.
package protocol ValueSender: AnyObject {
    /// Sends bytes with a value between them.
    ///
    /// - Returns: the total number of bytes sent; 0 if sending is not allowed now.
    func send(
        _ before: UnsafeRawBufferPointer,
        _ value: ItemValue,
        _ after: UnsafeRawBufferPointer,
        to session: ClientSession
    ) -> Int
}

extension ValueSender {
    /// Answers a read with a hit. Returns false, and does nothing, if the reply has no plain value or the output is not empty.
    ///
    /// The reply must be due next. The shard of a value in the store must be locked.
    func answer(
        with reply: ReplyView,
        key: UnsafeRawBufferPointer,
        _ format: ReplyFormat,
        _ session: ClientSession
    ) -> Bool {
        let storage = session.storage
        guard storage.pointee.replies.output.isEmpty, format.showsValue(of: reply), !reply.value.isCompressed else {
            return false
        }
        var shown = reply
        shown.value = ItemValue(elsewhere: reply.value.count)
        format.write(key, shown, timedOut: false, to: &storage.pointee.replies.output.buffer)
        let bytes = storage.pointee.replies.output.buffer.bytes
        let place = bytes.count - format.bytesBehindValue
        let sent = send(
            UnsafeRawBufferPointer(rebasing: bytes[..<place]),
            reply.value,
            UnsafeRawBufferPointer(rebasing: bytes[place...]),
            to: session
        )
        if sent == bytes.count + reply.value.count {
            storage.pointee.replies.output.removeAll()
        } else {
            storage.pointee.replies.output.buffer.insert(reply.value, at: place, droppingFirst: sent)
        }
        return true
    }
}

extension ByteBuffer {
    /// Inserts a value into a reply, and leaves out the first bytes of the result, which have been sent.
    fileprivate mutating func insert(_ value: ItemValue, at place: Int, droppingFirst sent: Int) {
        let after = Array(bytes[place...])
        truncate(to: place)
        removeFirst(min(sent, place))
        var skipped = max(0, sent - place)
        func appendRest(_ part: UnsafeRawBufferPointer) {
            append(UnsafeRawBufferPointer(rebasing: part.dropFirst(skipped)))
            skipped = max(0, skipped - part.count)
        }
        value.forEachPart(appendRest)
        after.withUnsafeBytes(appendRest)
    }
}

extension ReplyFormat {
    fileprivate func showsValue(of reply: ReplyView) -> Bool {
        guard reply.status == .hit, command.isRead, refusal == nil else { return false }
        return style.language != .meta
            || (command == .metaGet && style.wantsValue && reply.head.facts?.isKnown == false)
    }

    /// How many bytes an answer to a read has behind the value.
    fileprivate var bytesBehindValue: Int {
        switch style.language {
        case .text: isLast ? "\r\nEND\r\n".utf8.count : 2
        case .meta: 2
        case .binary: 0
        }
    }
}
