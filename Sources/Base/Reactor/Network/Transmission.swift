import CLinux
package import ClusterCore
package import Glibc

/// The result of one read from a connection.
package enum Received: Hashable, Sendable {
    /// The number of bytes read, at least one.
    case bytes(Int)
    /// No bytes are available yet.
    case wouldBlock
    /// The peer sends nothing more. It may still read.
    case closed
    /// The connection is broken, by that error number.
    case failed(Int32)
}

/// The result of one write to a connection.
package enum Sent: Hashable, Sendable {
    /// Nothing is left to send.
    case all
    /// The kernel's buffer is full; `unsentBytes` of the buffer are left. Wait until the descriptor is writable.
    case wouldBlock
    /// The connection is broken, by that error number. The buffer is as it was.
    case failed(Int32)
}

extension Socket {
    /// Reads at most `max` bytes to the end of `buffer`, with one system call.
    package static func receive(_ descriptor: Int32, into buffer: inout ByteBuffer, max: Int) -> Received {
        precondition(max > 0, "reading 0 bytes looks like the end of the stream")
        let room = buffer.reserve(max)
        while true {
            let count = clinux_receive(descriptor, room.baseAddress, UInt(max))
            if count > 0 {
                buffer.commit(count)
                return .bytes(count)
            }
            if count == 0 { return .closed }
            switch errno {
            case EINTR: continue
            case EAGAIN: return .wouldBlock
            case let code: return .failed(code)
            }
        }
    }

    /// Writes what waits in `buffer`, with one system call; none where nothing waits.
    ///
    /// - Parameter compacts: see `TransmitBuffer.consume`.
    package static func send(_ descriptor: Int32, from buffer: inout TransmitBuffer, compacts: Bool = true) -> Sent {
        if buffer.isEmpty { return .all }
        while true {
            let unsent = buffer.unsent
            let count = clinux_send(descriptor, unsent.baseAddress, UInt(unsent.count))
            if count >= 0 {
                buffer.consume(count, compacts: compacts)
                // A short count means that the kernel's buffer is full: the next call would only say so.
                return buffer.isEmpty ? .all : .wouldBlock
            }
            switch errno {
            case EINTR: continue
            case EAGAIN: return .wouldBlock
            case let code: return .failed(code)
            }
        }
    }

    /// Writes several runs of bytes with one system call.
    ///
    /// - Returns: how many bytes the kernel took; 0 where it has no room, and where the connection is broken, which the next
    ///   call says again.
    package static func send(_ descriptor: Int32, _ parts: UnsafeMutableBufferPointer<iovec>) -> Int {
        var message = msghdr()
        message.msg_iov = parts.baseAddress
        message.msg_iovlen = parts.count
        while true {
            let count = sendmsg(descriptor, &message, Int32(MSG_NOSIGNAL))
            if count >= 0 { return count }
            if errno != EINTR { return 0 }
        }
    }
}
