import ClusterCore

/// The exceptions of cache-aside that no miss or write at a shard has matched. One that matches nowhere is probably
/// mistyped, so that the keys that it was meant for are covered.
struct UnmatchedExceptions {
    private var configured: [String] = []
    private var unmatched = KeyPrefixes([])
    private(set) var isEmpty = true

    var matched: [String] { configured.filter { !unmatched.names.contains($0) } }

    mutating func adopt(_ exceptions: [String]) {
        let matched = matched
        configured = exceptions
        keep(exceptions.filter { !matched.contains($0) })
    }

    @inline(never)
    mutating func note(_ key: UnsafeRawBufferPointer) {
        while let index = unmatched.index(of: key) {
            var names = unmatched.names
            names.remove(at: index)
            keep(names)
        }
    }

    private mutating func keep(_ names: [String]) { (unmatched, isEmpty) = (KeyPrefixes(names), names.isEmpty) }
}
