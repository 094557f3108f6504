import Glibc

extension Socket {
    /// Whether the kernel is waiting in vain for an acknowledgement. The kernel of a paused process still sends those.
    package static func isStalled(_ descriptor: Int32) -> Bool {
        var info = tcp_info()
        var length = socklen_t(MemoryLayout<tcp_info>.size)
        guard getsockopt(descriptor, Int32(IPPROTO_TCP), TCP_INFO, &info, &length) == 0 else { return false }
        return info.tcpi_retransmits > 0 || info.tcpi_probes > 0
    }

    /// Moves bytes from one TCP connection to another. What `target` does not take stays in the kernel, so `room` is free
    /// again afterwards.
    ///
    /// - Returns: nil if either connection has ended.
    package static func forward(
        from source: Int32,
        to target: Int32,
        through room: UnsafeMutableRawBufferPointer
    ) -> (bytes: Int, isTargetFull: Bool)? {
        let count = recv(source, room.baseAddress, room.count, Int32(MSG_PEEK))
        guard count > 0 else { return count < 0 && (errno == EAGAIN || errno == EINTR) ? (0, false) : nil }
        let sent = Glibc.send(target, room.baseAddress, count, Int32(MSG_NOSIGNAL))
        guard sent > 0 else { return errno == EAGAIN || errno == EINTR ? (0, true) : nil }
        guard recv(source, room.baseAddress, sent, Int32(MSG_TRUNC)) == sent else { return nil }
        return (sent, sent < count)
    }
}
