import ClusterCore
import Reactor

/// The sockets of this network namespace; see proc_net(5).
package enum SocketTable {
    enum State: String {
        case established = "01"
        case unconnected = "07"
        case listening = "0A"
    }

    private static let unixListeningFlags = "00010000"

    static func tcpPorts(in state: State) -> Set<UInt16> { Set(localPorts(of: "tcp", in: state)) }

    /// One for each socket.
    static func unconnectedUDPPorts() -> [UInt16] { localPorts(of: "udp", in: .unconnected) }

    /// The listeners and the UDP sockets among the sockets with these inode numbers, each as a `ListenAddress.name`.
    package static func names(ofInodes inodes: Set<String>) -> [String] {
        names(ofInodes: inodes) { table in
            String(decoding: (try? WholeFile.read("/proc/self/net/\(table)")) ?? [], as: UTF8.self)
        }
    }

    static func names(ofInodes inodes: Set<String>, reading read: (_ table: String) -> String) -> [String] {
        func rows(of table: String, inodeColumn: Int) -> [[Substring]] {
            let all = read(table).split(separator: "\n").map { $0.split(separator: " ", maxSplits: inodeColumn + 1) }
            return all.filter { $0.count > inodeColumn + 1 && inodes.contains(String($0[inodeColumn])) }
        }
        func endpoints(of table: String, in state: State) -> [Endpoint] {
            let all = rows(of: table, inodeColumn: 9) + rows(of: table + "6", inodeColumn: 9)
            return all.filter { $0[3] == state.rawValue }.compactMap { endpoint($0[1]) }
        }
        var places: [Listeners.ListenAddress] = endpoints(of: "tcp", in: .listening).map { .tcp($0) }
        for endpoint in endpoints(of: "udp", in: .unconnected) { places.append(.udp(endpoint)) }
        for row in rows(of: "unix", inodeColumn: 6) where row[3] == unixListeningFlags {
            places.append(.unix(path: String(row[7])))
        }
        return places.map(\.name)
    }

    /// The kernel prints an address as words of 32 bits, each as the processor reads it.
    private static func endpoint(_ text: Substring) -> Endpoint? {
        let digits = text.prefix { $0 != ":" }
        let words: [UInt32] = (0..<digits.count / 8).compactMap { index in
            UInt32(digits.dropFirst(index * 8).prefix(8), radix: 16)?.bigEndian
        }
        guard let port = UInt16(text.suffix(4), radix: 16) else { return nil }
        if words.count == 1 { return Endpoint(.v4(words[0]), port: port) }
        guard words.count == 4 else { return nil }
        let high: UInt64 = UInt64(words[0]) << 32 | UInt64(words[1])
        let low: UInt64 = UInt64(words[2]) << 32 | UInt64(words[3])
        return Endpoint(.v6(high, low), port: port)
    }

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
