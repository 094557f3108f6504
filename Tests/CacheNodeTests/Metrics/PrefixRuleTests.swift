import ClusterCore
import Testing

@testable import CacheNode

@Suite struct PrefixRuleTests {
    private static let examples: [(String, String?)] = [
        ("user:7", "user"), ("user:1:cart", "user"), ("user:alice:cart", "user"), ("shop-3:basket", "shop-3"),
        ("page:/products/7", "page"), (":1:product:7", ":1:product"), (":12:product_7", ":12:product"),
        ("shop:1:product:7", "shop:1:product"), (":1:homepage", ":1"),
        (":1:django.contrib.sessions.cachex7k2m9", ":1:django.contrib.sessions"),
        (":1:template.cache.sidebar.d41d8cd98f", ":1:template.cache.sidebar"),
        ("views/products/7", "views/products"), ("views/products/show:9f2c/products/7", "views/products"),
        ("shop:views/users/7-2024", "shop:views/users"), ("views/7", "views"), ("products/7-2024/price", "products"),
        ("_session_id:2::ab", "_session_id"), ("profile_for_user_7", "profile_for_user"), ("user_7_posts", "user"),
        ("profile_for_alice", "profile_for"), ("v2_user_7", "v2_user"), ("user7", "user"),
        ("memc.sess.key.k3j4", "memc.sess.key"), ("ab123456-7a", nil), ("7", nil), ("flags", nil), (":", nil),
    ]

    private func prefix(_ key: [UInt8]) -> [UInt8]? {
        key.withUnsafeBytes(PrefixRule(separator: UInt8(ascii: ":")).prefix)
    }

    @Test(arguments: examples)
    func `common keys have a useful prefix`(key: String, wanted: String?) {
        #expect(prefix(Array(key.utf8)).map { String(decoding: $0, as: UTF8.self) } == wanted)
    }

    private func subprefixes(_ key: [UInt8], separator: Unicode.Scalar = ":") -> [String] {
        let rule = PrefixRule(separator: UInt8(ascii: separator))
        let found = key.withUnsafeBytes { key in rule.prefix(of: key).map { rule.subprefixes(of: key, after: $0) } }
        return (found ?? []).map { String(decoding: $0, as: UTF8.self) }
    }

    private static let namespaced: [(String, [String])] = [
        ("shop:exports/7", ["shop:exports"]), ("shop:product:7", ["shop:product"]),
        ("shop:_session_id:2::9f2c", ["shop:_session_id"]), ("shop:profile_for_user_7", ["shop:profile_for_user"]),
        ("shop:v2:cart:7", ["shop:v2", "shop:v2:cart"]), ("a:b:c:d:e:f", ["a:b", "a:b:c", "a:b:c:d"]),
        ("session:9f2c:data", []), ("user:7:cart", []), ("profile_for_user_7:a:b", ["profile_for_user_7:a"]),
        ("user7_a:b", []), ("user_7_posts", []), ("shop:", []),
    ]

    @Test(arguments: namespaced)
    func `subprefixes add names up to the first id`(key: String, wanted: [String]) {
        #expect(subprefixes(Array(key.utf8)) == wanted)
    }

    @Test func `a configured separator also ends subprefixes`() {
        #expect(subprefixes(Array("shop.cart:a.7.b".utf8), separator: ".") == ["shop.cart:a"])
    }

    @Test func `any key's prefix is short and not empty`() {
        var random = Xoshiro256(seed: 1)
        let pieces = [":", "/", "_", "1", "v", "é", "views/", ":1:", String(repeating: "x", count: 29)]
        for _ in 0..<5000 {
            let key = (0..<random.next() % 9).flatMap { _ in pieces[Int(random.next() % 9)].utf8 }
            #expect((1...PrefixRule.bytesMax).contains(prefix(key)?.count ?? 1), "\(key)")
            #expect(subprefixes(key).allSatisfy { $0.utf8.count <= PrefixRule.bytesMax }, "\(key)")
        }
    }
}
