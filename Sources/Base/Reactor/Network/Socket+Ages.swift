import Glibc

extension Socket {
    /// How long ago a TCP connection last received and sent data. Before any data, both count from its establishment.
    /// Nil for other sockets.
    package static func ages(_ descriptor: Int32) -> (inputMilliseconds: UInt64, outputMilliseconds: UInt64)? {
        var info = tcp_info()
        var length = socklen_t(MemoryLayout<tcp_info>.size)
        guard getsockopt(descriptor, Int32(IPPROTO_TCP), TCP_INFO, &info, &length) == 0 else { return nil }
        return (UInt64(info.tcpi_last_data_recv), UInt64(info.tcpi_last_data_sent))
    }
}
