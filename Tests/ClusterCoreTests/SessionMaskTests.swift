import ClusterCore
import Testing

@Suite struct SessionMaskTests {
    private let mask = SessionMask(SessionPrefixes(["login/"]))

    @Test(arguments: [
        ("_session_id:abc", "_session_id:..."), ("shop:_session_id:abc", "shop:_session_id:..."),
        ("login/abc", "login/..."), ("0f3a9c1e77b2d4485a6e90cb1d2f3e4a", "0f3a..."),
        ("cart:7c9e6679-7425-40de-944b-e07fc1f90ae7:items", "cart:7c9e...:items"),
    ])
    func `an id is masked`(_ key: String, _ shown: String) {
        #expect(mask.masked(key) == shown)
        #expect(mask.mayBeginID(key))
    }

    @Test(arguments: ["", "_session_id:", "product:42", "views/internationalization", "user:12345678901234567890"])
    func `other names stay whole`(_ name: String) {
        #expect(mask.masked(name) == name)
        #expect(!mask.mayBeginID(name))
    }

    @Test(arguments: ["_session_id:a", "0f3a9c1e", "cart:7c9e6679-7"])
    func `a prefix cannot spell out an id`(_ prefix: String) {
        #expect(mask.mayBeginID(prefix))
    }
}
