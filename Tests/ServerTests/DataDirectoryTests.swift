import ClusterControl
import ClusterCore
import Encryption
import Glibc
import Reactor
import Testing

@testable import Persistence

@Suite struct DataDirectoryTests {
    private func key(_ byte: UInt8) throws -> ClusterKey {
        try #require(ClusterKey(material: [UInt8](repeating: byte, count: 32)))
    }

    /// Starts with this key in the settings, and returns the keyring that is stored afterwards.
    private func startAndReadKeys(_ scratch: Scratch, configured: ClusterKey?) throws -> KeyRing? {
        let contents = try DirectoryContents(reading: scratch.data)
        let keyRing = contents.keyRingToUse(configured: configured)
        close(try NodeFiles(contents, lock: nil, keyRing: keyRing, logger: silent).lock)
        return try KeyRingFile.load(from: scratch.data)
    }

    private func changeIdentity(_ scratch: Scratch, _ change: (inout NodeIdentity) -> Void) throws {
        let stored = try IdentityFile.read(in: scratch.data)
        var identity = try #require(stored)
        change(&identity)
        try IdentityFile(identity, in: scratch.data).save()
    }

    @Test func `reading changes nothing, and a start stores the next generation`() throws {
        let scratch = try Scratch()
        let lock = try DirectoryLock.takeExisting(in: scratch.data, inherited: nil, waitMilliseconds: 0, logger: silent)
        let blank = try DirectoryContents(reading: scratch.data)
        #expect(lock == nil && blank.lastGeneration == nil)
        #expect(scratch.files.isEmpty)

        try start(in: scratch.data)
        let before = scratch.files
        let contents = try DirectoryContents(reading: scratch.data)
        #expect(scratch.files == before)
        let last = try #require(contents.lastGeneration)
        #expect(contents.identity.id == last.node && contents.identity.generation > last.generation)
        close(try NodeFiles(contents, lock: nil, keyRing: nil, logger: silent).lock)
        let stored = try IdentityFile.read(in: scratch.data)
        #expect(stored == contents.identity)
    }

    @Test func `a start is refused if another process has used the directory since it was read`() throws {
        let scratch = try Scratch()
        let contents = try DirectoryContents(reading: scratch.data)
        try start(in: scratch.data)
        let before = scratch.files
        let message = refusal { _ = try NodeFiles(contents, lock: nil, keyRing: nil, logger: silent) }
        #expect(message.contains("in use by another henge process"))
        #expect(scratch.files == before)
    }

    @Test func `a node without its log takes a new id`() throws {
        let scratch = try Scratch()
        try start(in: scratch.data)
        unlink(scratch.data + "/cluster.log")
        let contents = try DirectoryContents(reading: scratch.data)
        #expect(contents.lastGeneration == nil && contents.identity.id != contents.stored?.id)
    }

    @Test func `the key of a node that has never joined follows the settings`() throws {
        let (scratch, wrong, right) = (try Scratch(), try key(1), try key(2))
        for configured in [wrong, right, nil] {
            let stored = try startAndReadKeys(scratch, configured: configured)
            #expect(stored?.ids == configured.map { [$0.id] })
        }
    }

    @Test(arguments: ["members", "peers", "rotated"])
    func `the keyring takes precedence once the node has joined or the keys have changed`(_ cause: String) throws {
        let (scratch, first, second) = (try Scratch(), try key(1), try key(2))
        var keyRing = KeyRing(first)
        _ = try startAndReadKeys(scratch, configured: first)
        switch cause {
        case "members": try changeIdentity(scratch) { $0.memory.members = [] }
        case "peers": try changeIdentity(scratch) { $0.peers = ["10.0.0.2:11212"] }
        default:
            try keyRing.install(key(3))
            try KeyRingFile.save(keyRing.encoded, in: scratch.data)
        }
        for configured in [second, nil] {
            let stored = try startAndReadKeys(scratch, configured: configured)
            #expect(stored == keyRing)
        }
    }

    @Test func `a keyring alone in a directory is kept if the settings name no key`() throws {
        let (scratch, keyRing) = (try Scratch(), KeyRing(try key(1)))
        try WholeFile.makeDirectory(scratch.data, mode: 0o700)
        try KeyRingFile.save(keyRing.encoded, in: scratch.data)
        let stored = try startAndReadKeys(scratch, configured: nil)
        #expect(stored == keyRing)
    }

    @Test func `the files of release 0.3 are read, its identity is written alike, and no truncation of it is read`()
        throws
    {
        let scratch = try Scratch()
        let directory = try scratch.unpackRelease()
        let recorded = try WholeFile.read(directory + "/node.json") ?? []
        let contents = try DirectoryContents(reading: directory)
        #expect(contents.lastGeneration != nil && contents.identity.version == .second)

        try IdentityFile(#require(contents.stored), in: scratch.path).save()
        let written = try WholeFile.read(scratch.path + "/node.json")
        #expect(written == recorded)
        for count in recorded.indices {
            unlink(scratch.path + "/node.json")
            let file = open(scratch.path + "/node.json", O_WRONLY | O_CREAT, 0o600)
            _ = WholeFile.write(Array(recorded[..<count]), to: file)
            close(file)
            let message = refusal { _ = try IdentityFile.read(in: scratch.path) }
            #expect(message.contains("cannot read the node's identity"), "\(count) bytes")
        }
    }
}
