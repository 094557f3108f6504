package import CacheStore
import ClusterCore
import MemcacheProtocol
import PeerProtocol

// Large values on their way from the store to a client.
//
// An answer is usually copied into the session's output and sent at the end of the turn. Of 64 KB that copy is a sixteenth of
// the whole cost. So a large value is sent at once, from where it lies, while the shard's lock keeps it there: the kernel
// copies it in about the time in which it would be copied here.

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

extension DataPlane {
    /// Values of so many bytes, and larger ones, are sent from the store. Smaller ones of several requests leave together.
    static let sentBytesMin = 16 * 1024

    /// Answers a read with an item whose value is sent from the store. The shard must be locked. False, and nothing done, where
    /// there is no socket.
    @inline(never)
    func send(
        _ item: ItemView,
        _ entry: UnsafeMutablePointer<BatchKey>,
        _ session: ClientSession,
        _ now: Now
    ) -> Bool {
        guard let valueSender else { return false }
        let format = entry.pointee.format
        var shown = item
        shown.value = ItemValue(elsewhere: item.value.count)
        let outcome: Outcome = format.style.language == .meta ? .told(shown, item.facts(now: now)) : .hit(shown)
        let output = session.state
        format.write(entry.pointee.frame.key, ReplyView(outcome), timedOut: false, to: &output.pointee.output.buffer)
        counts(of: session).pointee.getHits &+= 1
        guard format.style.language != .meta || format.style.wantsValue else { return true }
        let place = output.pointee.output.buffer.count - format.bytesBehindValue
        let bytes = output.pointee.output.buffer.bytes
        let sent = valueSender.send(
            UnsafeRawBufferPointer(rebasing: bytes[output.pointee.output.sentBytes..<place]),
            item.value,
            UnsafeRawBufferPointer(rebasing: bytes[place...]),
            to: session
        )
        if sent == output.pointee.output.unsentBytes + item.value.count {
            output.pointee.output.removeAll()
            return true
        }
        // The kernel has no more room: the rest waits as any other answer does.
        let after = Array(bytes[place...])
        output.pointee.output.buffer.truncate(to: place)
        item.value.append(to: &output.pointee.output.buffer)
        output.pointee.output.buffer.append(after)
        output.pointee.output.consume(sent)
        return true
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
