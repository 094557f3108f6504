import Glibc
import Reactor
import Testing

@Suite(.timeLimit(.minutes(1))) struct DescriptorBundleTests {
    @Test func `a bundle can be read twice, and is empty for all primaries once it is discarded`() throws {
        var ends: [Int32] = [-1, -1]
        try #require(pipe(&ends) == 0)
        defer { for end in ends { close(end) } }
        let text = Array("manifest".utf8)
        let (bundle, sender) = try DescriptorBundle.make()
        defer { close(sender.socket) }
        // More than one message can carry.
        try text.withUnsafeBytes { try sender.send($0, descriptors: Array(repeating: ends[1], count: 260)) }
        for number in [UInt8(1), 2] {
            let content = try #require(try bundle.peek())
            defer { for descriptor in content.descriptors { close(descriptor) } }
            try #require(content.bytes == text && content.descriptors.count == 260)
            var byte: UInt8 = 0
            try #require(write(content.descriptors[259], [number], 1) == 1)
            #expect(read(ends[0], &byte, 1) == 1 && byte == number)
        }
        let other = DescriptorBundle(socket: dup(bundle.socket))
        defer { close(other.socket) }
        bundle.discard()
        #expect(try other.peek() == nil)
    }

    @Test func `a bundle takes as many descriptors as its capacity says, and no more`() throws {
        #expect(try DescriptorBundle.capacity(upTo: 300) == 300)
        let capacity = try DescriptorBundle.capacity(upTo: .max)
        let file = try [UInt8(1)].withUnsafeBytes { try MemoryFile.create(named: "sample", $0) }
        defer { close(file) }
        func fits(_ count: Int) throws -> Bool {
            let (bundle, sender) = try DescriptorBundle.make()
            defer { for socket in [bundle.socket, sender.socket] { close(socket) } }
            let descriptors = Array(repeating: file, count: count)
            return [UInt8(1)].withUnsafeBytes { (try? sender.send($0, descriptors: descriptors)) != nil }
        }
        let results = [try fits(capacity), try fits(capacity + 1)]
        #expect(results == [true, false])
    }

    @Test func `a bundle can be filled again, and outlasts a sender with unread input`() throws {
        let (bundle, sender) = try DescriptorBundle.make()
        defer { bundle.discard() }
        try [UInt8(1)].withUnsafeBytes { try sender.send($0, descriptors: []) }
        #expect(try bundle.peek()?.bytes == [1])
        DescriptorBundle(socket: dup(bundle.socket)).discard()
        try [UInt8(2)].withUnsafeBytes { try sender.send($0, descriptors: []) }
        try #require(write(bundle.socket, [UInt8(0)], 1) == 1)
        close(sender.socket)
        #expect(try bundle.peek()?.bytes == [2])
    }
}
