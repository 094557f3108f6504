import CacheStore
import Foundation
import HengeCommands
import Logging
import NodeRuntime
import Reactor
import Settings
import Testing

@testable import Persistence
@testable import Restarts
@testable import Startup

@Suite struct DiskFileTests {
    private let scratch: Scratch
    private var directory: String { scratch.path + "/ssd" }
    private var path: String { directory + "/items" }

    init() throws { scratch = try Scratch() }

    private func file(_ byteCount: Int = 1 << 20) -> DiskFile {
        DiskFile(path: path, directory: directory, byteCount: byteCount)
    }

    private func status(_ path: String) -> (mode: mode_t, bytes: Int) {
        var status = stat()
        lstat(path, &status)
        return (status.st_mode & 0o7777, status.st_size)
    }

    private func tier(_ size: String = "65M") -> String { "disk = {path = \"\(directory)/\", size = \"\(size)\"}" }

    private func preflight(_ resolved: ResolvedSettings, holding identity: String? = nil) throws {
        let sockets = try StartPlan(scratch.settings(), directory: DirectoryContents(reading: scratch.data)).places
        var request = Preflight.Request(storeFormat: 0, shardCount: 1, sockets: sockets.map(\.name), fixed: [:])
        request.diskFile = identity
        _ = try Preflight.reply(to: request, resolved)
    }

    @Test func `the file is private, and gets its size at every start`() throws {
        for (byteCount, allocates) in [(1 << 20, true), (2 << 20, false), (1 << 19, true), (1 << 20, true)] {
            _ = try file(byteCount).open(inherited: nil, allocates: allocates)
            #expect(status(path) == (0o600, byteCount) && status(directory).mode == 0o700)
            chmod(path, 0o664)
        }
    }

    @Test func `a second node is refused and changes nothing, and the next process inherits the lock`() throws {
        let first = try file().open(inherited: nil, allocates: true)
        defer { withExtendedLifetime(first) {} }
        #expect(refusal { _ = try file(4096).open(inherited: nil, allocates: true) }.contains("is in use"))
        #expect(status(path).bytes == 1 << 20)
        _ = try file().open(inherited: dup(first.descriptor), allocates: false)

        let settings = try scratch.settings(tier())
        try StartPlan.check(settings)
        try preflight(settings, holding: DiskFile.identity(of: first.descriptor))
        #expect(refusal { try preflight(settings) }.contains("is in use"))
        #expect(status(path).bytes == 1 << 20)
    }

    @Test func `a symbolic link is not followed`() throws {
        try WholeFile.makeDirectory(directory, mode: 0o700)
        try WholeFile.replace(scratch.path + "/other", with: [1], mode: 0o600)
        symlink(scratch.path + "/other", path)
        #expect(refusal { try file().check() }.contains("is a symbolic link"))
        #expect(refusal { _ = try file().open(inherited: nil, allocates: true) }.contains("ELOOP"))
        #expect(scratch.files["other"] == [1])
    }

    @Test(arguments: [
        ("16T", "store.memory = \"1G\"", "lower disk.size, or free space"),
        ("16T", "store.memory = \"8M\"", "raise --memory"),
    ])
    func `the check and the preflight refuse a tier that does not fit`(
        _ size: String,
        _ line: String,
        _ remedy: String
    ) throws {
        let settings = try scratch.settings(tier(size), line)
        for message in [refusal { try StartPlan.check(settings) }, refusal { try preflight(settings) }] {
            #expect(message.contains(remedy), "\(message)")
        }
        #expect(scratch.files.isEmpty)
    }

    @Test func `a path below a file is refused`() throws {
        try WholeFile.replace(directory, with: [], mode: 0o600)
        #expect(refusal { try StartPlan.check(scratch.settings(tier())) }.contains("(ENOTDIR); check disk.path"))
    }

    @Test func `a tier within a new data directory leaves that private`() throws {
        let settings = try scratch.settings("disk = {path = \"\(scratch.data)/tier/\", size = \"65M\"}")
        let plan = try StartPlan(settings, directory: DirectoryContents(reading: scratch.data))
        let tier = try DiskOpener(plan.configuration, logger: silent)
            .open(plan.diskFile, beside: scratch.data, after: nil)
        tier?.stopWriting()
        #expect(status(scratch.data).mode == 0o700 && status(scratch.data + "/tier").mode == 0o700)
        #expect(status(scratch.data + "/tier/items").bytes == plan.configuration.disk?.fileBytes)
    }

    @Test func `a witness ignores the tier of a shared file, and refuses a flag`() throws {
        let lines = ["witness = true", "cluster.seeds = \"127.0.0.1:9\""]
        let contents = try DirectoryContents(reading: scratch.data)
        let plan = try StartPlan(scratch.settings(lines[0], lines[1], tier()), directory: contents)
        #expect(plan.diskFile == nil && plan.configuration.disk == nil)
        var layers = SettingsLayers(host: HostFacts(name: "n1", processors: 1, isRoot: true))
        layers.file = try SettingsFile(name: "henge.toml", text: lines.joined(separator: "\n"))
        layers.memcachedArguments = ["-o", "ext_path=\(path):1G"]
        #expect(refusal { _ = try StartPlan(layers.resolve(), directory: contents) }.contains("remove -o ext_path"))
    }
}
