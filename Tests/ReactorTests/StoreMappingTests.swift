import Glibc
import Reactor
import Testing

@Suite struct StoreMappingTests {
    /// The `VmFlags` of the mapping that contains an address; see proc_pid_smaps(5).
    private func flags(at address: UnsafeMutableRawPointer?) throws -> [Substring] {
        let text = String(decoding: try WholeFile.read("/proc/self/smaps") ?? [], as: UTF8.self)
        var isInside = false
        for words in text.split(separator: "\n").map({ $0.split(separator: " ") }) {
            let bounds = words[0].split(separator: "-").compactMap { UInt($0, radix: 16) }
            if bounds.count == 2 { isInside = (bounds[0]..<bounds[1]).contains(UInt(bitPattern: address)) }
            if isInside, words[0] == "VmFlags:" { return words }
        }
        return []
    }

    @Test(arguments: [1 << 20, 32 << 20])
    func `core dumps omit the store, in shared and in private memory`(_ bytes: Int) throws {
        let arena = try SharedArena(regions: 1, regionBytes: bytes)
        let (shared, own) = (arena.allocate(byteCount: bytes), MappedMemory().allocate(byteCount: bytes))
        let found = [try flags(at: shared.baseAddress), try flags(at: own.baseAddress)]
        arena.release(shared)
        MappedMemory().release(own)
        for flags in found { #expect(flags.contains("dd")) }
    }

    @Test func `an arena counts the memory that an earlier mapping has filled`() throws {
        let arena = try SharedArena(regions: 2, regionBytes: 2 << 20)
        #expect(arena.occupiedBytes == 0)
        arena.withRegion(1) { $0.copyBytes(from: [UInt8](repeating: 1, count: 2 << 20)) }
        #expect(arena.occupiedBytes == 2 << 20)
    }

    @Test func `only an event loop blames the epoll limit for a lack of space`() {
        #expect(SystemError(.watch(3), ENOSPC).description.hasSuffix("(sysctl fs.epoll.max_user_watches)"))
        #expect(SystemError(.other("write a"), ENOSPC).description.hasSuffix("free space on that file system"))
    }
}
