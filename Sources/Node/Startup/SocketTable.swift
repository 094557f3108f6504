import Reactor

/// The sockets of this network namespace; see proc_net(5).
enum SocketTable {
    enum State: String {
        case established = "01"
        case unconnected = "07"
        case listening = "0A"
    }

    static func tcpPorts(in state: State) -> Set<UInt16> { Set(localPorts(of: "tcp", in: state)) }

    /// One for each socket.
    static func unconnectedUDPPorts() -> [UInt16] { localPorts(of: "udp", in: .unconnected) }

    private static func localPorts(of table: String, in state: State) -> [UInt16] {
        let bytes = [table, table + "6"].flatMap { (try? WholeFile.read("/proc/self/net/\($0)")) ?? [] }
        // A busy host has thousands of rows, and splitting them as strings would delay the start.
        let rows = bytes.split(separator: UInt8(ascii: "\n")).map {
            $0.split(separator: UInt8(ascii: " "), maxSplits: 4)
        }
        return rows.filter { $0.count > 3 && $0[3].elementsEqual(state.rawValue.utf8) }.compactMap {
            UInt16(String(decoding: $0[1].suffix(4), as: UTF8.self), radix: 16)
        }
    }
}
