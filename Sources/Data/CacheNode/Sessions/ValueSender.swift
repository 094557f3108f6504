package import CacheStore
import ClusterCore
import MemcacheProtocol
import PeerProtocol

// Large values on their way from the store to a client.
//
// An answer is usually copied into the session's output and sent at the end of the turn. Of 64 KB that copy is a sixteenth of
// the whole cost. So a large value is sent at once, from where it lies, while the shard's lock keeps it there: the kernel
// copies it in about the time in which it would be copied here.
//
// The session's output must be empty. An earlier reply may have been read from a replica, and may leave only after the
// end of the event-loop iteration has checked the read permit.

/// The seam to clients' sockets, for values that are not copied first.
package protocol ValueSender: AnyObject {
    /// Sends bytes with a value between them.
    ///
    /// - Returns: how many bytes of all have left; 0 where none may.
    func send(
        _ before: UnsafeRawBufferPointer,
        _ value: ItemValue,
        _ after: UnsafeRawBufferPointer,
        to session: ClientSession
    ) -> Int
}

extension ValueSender {
    /// Answers a read with an item whose value is sent from the store. The shard must be locked, and no answer may wait.
    func answer(
        with item: ItemView,
        key: UnsafeRawBufferPointer,
        _ format: ReplyFormat,
        _ session: ClientSession,
        _ now: Now
    ) {
        var shown = item
        shown.value = ItemValue(elsewhere: item.value.count)
        let outcome: Outcome = format.style.language == .meta ? .told(shown, item.facts(now: now)) : .hit(shown)
        let storage = session.storage
        format.write(key, ReplyView(outcome), timedOut: false, to: &storage.pointee.replies.output.buffer)
        guard format.style.language != .meta || format.style.wantsValue else { return }
        let place = storage.pointee.replies.output.buffer.count - format.bytesBehindValue
        let bytes = storage.pointee.replies.output.buffer.bytes
        let sent = send(
            UnsafeRawBufferPointer(rebasing: bytes[storage.pointee.replies.output.sentBytes..<place]),
            item.value,
            UnsafeRawBufferPointer(rebasing: bytes[place...]),
            to: session
        )
        if sent == storage.pointee.replies.output.unsentBytes + item.value.count {
            storage.pointee.replies.output.removeAll()
            return
        }
        // The kernel has no more room: the rest waits as any other answer does.
        let after = Array(bytes[place...])
        storage.pointee.replies.output.buffer.truncate(to: place)
        item.value.append(to: &storage.pointee.replies.output.buffer)
        storage.pointee.replies.output.buffer.append(after)
        storage.pointee.replies.output.consume(sent)
    }
}

extension ReplyFormat {
    /// How many bytes an answer to a read has behind the value.
    fileprivate var bytesBehindValue: Int {
        switch style.language {
        case .text: isLast ? "\r\nEND\r\n".utf8.count : 2
        case .meta: 2
        case .binary: 0
        }
    }
}
