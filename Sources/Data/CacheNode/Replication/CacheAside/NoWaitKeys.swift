import ClusterCore

/// Recognizes the keys whose readers do not wait for another client's refill (`cache-aside.no-wait`).
///
/// A view loads its row before it reads its fragment. Waiting would save it no query, and could give it a fragment of an
/// older row, which it would otherwise have overwritten.
struct NoWaitKeys {
    private let prefixes: [[UInt8]]

    init(_ prefixes: [String]) {
        self.prefixes = prefixes.map { $0 == CacheAsideSettings.allKeys ? [] : Array($0.utf8) }
    }

    /// A prefix matches at the start of the key or after any colon, because libraries put a namespace in front.
    ///
    /// - Parameter stored: the key in its stored form (`StoredKey`).
    func contains(_ stored: UnsafeRawBufferPointer) -> Bool {
        let key = StoredKey.shown(stored)
        return key.indices.contains { start in
            (start == 0 || key[start &- 1] == UInt8(ascii: ":")) && prefixes.contains { key[start...].starts(with: $0) }
        }
    }
}
