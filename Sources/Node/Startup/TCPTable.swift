import Reactor

/// The TCP sockets of this network namespace; see proc_net(5).
enum TCPTable {
    enum State: String {
        case established = "01"
        case listening = "0A"
    }

    static func localPorts(in state: State) -> Set<UInt16> {
        let tables = ["tcp", "tcp6"].flatMap { (try? WholeFile.read("/proc/self/net/\($0)")) ?? [] }
        let rows = String(decoding: tables, as: UTF8.self).split(separator: "\n").map { $0.split(separator: " ") }
        return Set(
            rows.filter { $0.count > 3 && $0[3] == state.rawValue }.compactMap { UInt16($0[1].suffix(4), radix: 16) }
        )
    }
}
