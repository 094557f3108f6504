import ClusterCore
import Glibc
import Reactor

/// A baseline of threads that share no written memory: this machine's speedup with two CPUs over one. If it is below
/// two, because they are hyperthreads or busy with other work, no store can do better.
///
/// `@unchecked Sendable`: the memory is written in `init` alone.
final class Control: @unchecked Sendable {
    enum Kind: String, CaseIterable {
        /// A chain of dependent multiplications.
        case arithmetic
        /// A chain of dependent reads at random addresses.
        case memory
    }

    private let bytes: Int
    private let memory: UnsafeMutableRawPointer

    init(bytes: Int) {
        self.bytes = bytes
        memory = .allocate(byteCount: bytes, alignment: 4096)
        memory.initializeMemory(as: UInt8.self, repeating: 1, count: bytes)
    }

    deinit {
        memory.deallocate()
    }

    private func work(_ kind: Kind, seed: UInt64, operations: Int) {
        var sum = seed
        switch kind {
        case .arithmetic:
            // About as long as a read.
            for _ in 0..<operations &* 32 { sum = KeyHash.fold(sum, 0xa076_1d64_78bd_642f) }
        case .memory:
            var draws = Draws(seed: seed)
            for _ in 0..<operations {
                let place = (draws.next() &+ sum).multipliedFullWidth(by: UInt64(bytes)).high
                sum = UInt64(memory.load(fromByteOffset: Int(place), as: UInt8.self))
            }
        }
        precondition(sum != seed &+ 0x5bd1_e995, "the loop must not be left out")
    }

    /// The total operations per second of that many threads.
    func perSecond(_ kind: Kind, threads: Int, operations: Int) throws(SystemError) -> Double {
        let start = SystemClock.monotonic()
        var handles: [ThreadHandle] = []
        for thread in 0..<threads {
            handles.append(
                try ThreadHandle(name: "control-\(thread)") { [self] in
                    work(kind, seed: UInt64(thread), operations: operations)
                }
            )
        }
        for handle in handles { handle.join() }
        return Double(threads * operations) * 1e9 / Double(SystemClock.monotonic().nanoseconds(since: start))
    }
}
