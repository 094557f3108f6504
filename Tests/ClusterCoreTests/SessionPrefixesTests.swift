import ClusterCore
import Testing

@Suite struct SessionPrefixesTests {
    private func decoded(_ bytes: [UInt8]) -> SessionPrefixes? {
        bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return try? SessionPrefixes(&reader)
        }
    }

    @Test(arguments: [
        ":1:django.contrib.sessions.cachek3j2", "shop:2:django.contrib.sessions.cachedb7", "memc.sess.key.9f2c",
        "memc.sess.key.lock.9f2c", "_session_id:2::9f2c", "shop:_session_id:2::9f2c", "rack:session:9f2c",
        "shop:rack:session:2::9f2c",
    ])
    func `the default recognizes the sessions of common libraries`(key: String) {
        #expect(SessionPrefixes.standard.matches(key))
        #expect(!SessionPrefixes.empty.matches(key))
    }

    @Test(arguments: [
        "", ":", ":1:django.contrib.sessions.cached_dbk3j2", "product:7", "user_session_id:7", "rack:session",
        "page:memc.sess", "shopmemc.sess.key.9f2c",
    ])
    func `the default leaves other keys out`(key: String) { #expect(!SessionPrefixes.standard.matches(key)) }

    @Test func `copies of sessions count only if a prefix names them`() {
        let key = ":1:django.contrib.sessions.cached_dbk3j2"
        #expect(SessionPrefixes(["django.contrib.sessions.cached_db"]).matches(key))
        #expect(!SessionPrefixes(["django."]).matches(key))
    }

    @Test func `a prefix matches in every tenant`() {
        let stored = StoredKey.prefix(of: 0x3a3a_3a3a) + Array("_session_id:7".utf8)
        #expect(stored.withUnsafeBytes { SessionPrefixes.standard.matches($0) })
    }

    @Test func `prefixes are read as they were written, and in no other form`() {
        var buffer = ByteBuffer()
        SessionPrefixes.standard.append(to: &buffer)
        let bytes = buffer.array()
        #expect(bytes.count == SessionPrefixes.standard.encodedBytes)
        #expect(decoded(bytes) == .standard)
        #expect(decoded([0]) == .empty)
        for malformed in [[1, 0], [2, 1, 98, 1, 97], [2, 1, 97, 1, 97], [1, 2, 97]] as [[UInt8]] {
            #expect(decoded(malformed) == nil)
        }
    }
}
