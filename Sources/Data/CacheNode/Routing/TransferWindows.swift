import ClusterCore
import DequeModule

/// Limits the bytes of large values that a worker has in flight to or from each primary. Further requests queue in order.
///
/// This keeps the queues on the links short, so small requests, which need no window, are not delayed for long.
struct TransferWindows {
    private struct Window {
        let primary: PeerNumber
        var bytes = 0
        /// Request ids. Some may have timed out.
        var queue: Deque<UInt64> = []
        /// When a request that occupied the window was last answered.
        var answeredAt: Instant?
    }

    private let bytesMax: Int
    /// Only windows that are in use.
    private var windows: [Window] = []
    /// Whether `takeReady` may have something.
    private(set) var isDue = false

    init(bytesMax: Int) {
        self.bytesMax = bytesMax
    }

    /// Whether a new request may be sent at once.
    func hasRoom(for primary: PeerNumber) -> Bool {
        windows.first { $0.primary == primary }.map { $0.queue.isEmpty && $0.bytes < bytesMax } ?? true
    }

    /// When the window last moved; nil if it has not yet.
    func lastAnswer(from primary: PeerNumber) -> Instant? { windows.first { $0.primary == primary }?.answeredAt }

    mutating func occupy(_ bytes: Int, of primary: PeerNumber) { windows[index(of: primary)].bytes += bytes }

    /// - Parameter answeredAt: nil if the request timed out.
    mutating func release(_ bytes: Int, of primary: PeerNumber, answeredAt: Instant?) {
        let index = index(of: primary)
        windows[index].bytes -= bytes
        if let answeredAt { windows[index].answeredAt = answeredAt }
        if !windows[index].queue.isEmpty {
            isDue = true
        } else if windows[index].bytes == 0 {
            windows.remove(at: index)
        }
    }

    mutating func enqueue(_ id: UInt64, for primary: PeerNumber) { windows[index(of: primary)].queue.append(id) }

    /// Removes the next request whose window has room. The caller occupies the window before it asks again.
    mutating func takeReady() -> UInt64? {
        if let index = windows.firstIndex(where: { $0.bytes < bytesMax && !$0.queue.isEmpty }) {
            return windows[index].queue.removeFirst()
        }
        windows.removeAll { $0.bytes == 0 }
        isDue = false
        return nil
    }

    private mutating func index(of primary: PeerNumber) -> Int {
        if let index = windows.firstIndex(where: { $0.primary == primary }) { return index }
        windows.append(Window(primary: primary))
        return windows.count - 1
    }
}
