import ClusterCore
import Testing

@testable import CacheNode

@Suite struct KeyPatternsTests {
    /// A worker that holds exactly the keys that it has fetched ahead for the current page.
    private final class Reader {
        private let patterns = KeyPatterns(nearBytes: 64 << 20)
        private var now = Instant(nanoseconds: 1 << 40)

        /// Reads the keys with this pause between them, and returns those that were fetched ahead.
        @discardableResult
        func page(_ keys: String..., pauseMilliseconds: UInt64 = 1) -> [String] {
            var fetched: [String] = []
            now = now.advanced(byMilliseconds: 200)
            for key in keys {
                now = now.advanced(byMilliseconds: pauseMilliseconds)
                Array(key.utf8).withUnsafeBytes { bytes in
                    if fetched.contains(key) { return patterns.noteUse(of: bytes, now: now) }
                    patterns.noteForwardedRead(of: bytes, now: now) {
                        fetched.append(String(decoding: $0, as: UTF8.self))
                    }
                }
            }
            return fetched
        }
    }

    @Test(arguments: [("wp:post:", "wp:meta:"), ("users/", "avatar_"), ("post", "meta")])
    func `a follower is fetched once it has followed three times, and while it is used`(first: String, second: String) {
        let reader = Reader()
        for id in 0..<600 {
            let keys = ("\(first)\(id)", "\(second)\(id)")
            #expect(reader.page(keys.0, keys.1) == (id < 3 ? [] : [keys.1]))
        }
    }

    @Test func `only the usual followers are fetched`() {
        let reader = Reader()
        for id in 0..<100 { reader.page("post:\(id)", "meta:\(id)", "rare\(id % 20):\(id)", "tags:\(id)") }
        #expect(reader.page("post:x").sorted() == ["meta:x", "tags:x"])
    }

    @Test func `a follower that is no longer read is soon no longer fetched`() {
        let reader = Reader()
        for id in 0..<500 { reader.page("post:\(id)", "meta:\(id)") }
        let unused = (500..<1000).count { !reader.page("post:\($0)").isEmpty }
        #expect((1...64).contains(unused))
    }

    @Test func `repeated reads of a follower count once`() {
        let reader = Reader()
        for id in 0..<100 {
            let meta = "meta:\(id)"
            if id % 4 == 3 { reader.page("post:\(id)", meta, meta, meta, meta) } else { reader.page("post:\(id)") }
        }
        #expect(reader.page("post:x").isEmpty)
    }

    @Test(arguments: [UInt64(0), 150])
    func `reads at the same time or far apart are no pattern`(pause: UInt64) {
        let reader = Reader()
        for id in 0..<20 { #expect(reader.page("post:\(id)", "meta:\(id)", pauseMilliseconds: pause).isEmpty) }
    }

    @Test func `the keys of one tenant do not follow those of another`() {
        let reader = Reader()
        for id in 0..<20 { reader.page("\nAAAApost:\(id)", "\nBBBBtags:\(id)", "\nAAAAmeta:\(id)") }
        #expect(reader.page("\nAAAApost:x") == ["\nAAAAmeta:x"])
    }

    @Test func `a pattern in use outlasts stems that never return`() {
        let reader = Reader()
        for id in 0..<3000 {
            let fetched = reader.page("post:\(id)", "meta:\(id)", "query:\(id):a", "query:\(id)b:c")
            #expect(id < 10 || fetched.contains("meta:\(id)"))
        }
    }

    @Test func `keys without an id, or with a long stem or id, have no pattern`() {
        let reader = Reader()
        let (stem, id) = (String(repeating: "s", count: 127) + ":", String(repeating: "7", count: 64))
        for _ in 0..<5 {
            reader.page("post:\(id)", stem + id, "s" + stem + id, "word", "12", "end:")
            #expect(reader.page("a:7\(id)", "b:7\(id)").isEmpty)
        }
        #expect(reader.page("post:\(id)") == [stem + id])
    }
}
