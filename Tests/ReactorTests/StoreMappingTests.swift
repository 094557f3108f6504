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
        let arena = try SharedArena(bytes: bytes)
        let (shared, own) = (arena.allocate(byteCount: bytes), MappedMemory().allocate(byteCount: bytes))
        let found = [try flags(at: shared.baseAddress), try flags(at: own.baseAddress)]
        arena.release(shared)
        MappedMemory().release(own)
        for flags in found { #expect(flags.contains("dd")) }
    }

    @Test func `an arena counts the memory that an earlier mapping has filled`() throws {
        let arena = try SharedArena(bytes: 4 << 20)
        #expect(arena.occupiedBytes == 0)
        arena.withMapping(byteCount: 2 << 20) { $0.copyBytes(from: [UInt8](repeating: 1, count: 2 << 20)) }
        #expect(arena.occupiedBytes == 2 << 20)
    }

    @Test func `an inherited arena grows, and gives back its end and its holes`() throws {
        let old = try SharedArena(bytes: 2 << 20)
        old.withMapping(byteCount: 2 << 20) { $0.copyBytes(from: [UInt8](repeating: 1, count: 2 << 20)) }
        let arena = try SharedArena(bytes: 4 << 20, inherited: dup(old.descriptor))
        #expect(arena.withMapping(byteCount: 4 << 20) { [$0[0], $0[3 << 20]] } == [1, 0])
        #expect(arena.trim(to: 1 << 20) && arena.occupiedBytes == 1 << 20)
        MemoryFile.discard(0..<(1 << 19), of: arena.descriptor)
        #expect(arena.occupiedBytes == 1 << 19)
    }

    @Test func `only an event loop blames the epoll limit for a lack of space`() {
        #expect(SystemError(.watch(3), ENOSPC).description.hasSuffix("(sysctl fs.epoll.max_user_watches)"))
        #expect(SystemError(.other("write a"), ENOSPC).description.hasSuffix("free space on that file system"))
    }
}
