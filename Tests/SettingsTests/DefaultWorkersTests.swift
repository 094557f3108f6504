import Testing

@testable import Settings

@Suite struct DefaultWorkersTests {
    private let machine = HostFacts(name: "n1", processors: 64, isRoot: true, memoryBytes: 100 << 30)

    @Test(arguments: [("8M", 1), ("32M", 2), ("64M", 4), ("256M", 4), ("1G", 16), ("4G", 64), ("64G", 64)])
    func `the default number of workers suits the memory and the shards`(memory: String, workers: Int) throws {
        let settings = try resolve(flags: [flag("store.memory", memory)], host: machine).settings
        #expect(settings.workers == workers)
        #expect(settings.shardCount >= workers)
    }

    @Test func `large items leave room for fewer shards, and so for fewer workers`() throws {
        let flags = [flag("store.memory", "1G"), flag("store.max-item-size", "16M")]
        let settings = try resolve(flags: flags, host: machine).settings
        #expect(settings.workers == 8)
    }

    @Test func `a given number of workers stays`() throws {
        let settings = try resolve(flags: [flag("workers", "64")], host: machine).settings
        #expect(settings.workers == 64)
    }
}
