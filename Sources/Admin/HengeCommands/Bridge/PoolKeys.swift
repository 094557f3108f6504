/// The keys that the bridges of a pool have not moved.
///
/// A key that is on two old servers has an outdated copy. A loop that hashes it otherwise than its application would move that
/// copy, so such keys are kept apart.
struct PoolKeys {
    private enum Place: Equatable {
        case server(Int)
        case several
    }

    /// In the order of the listings, each once.
    private var keys: [[UInt8]] = []
    private var places: [[UInt8]: Place] = [:]
    private var serverCount = 0

    var unique: [[UInt8]] { keys.filter { places[$0] != .several } }
    var duplicates: [[UInt8]] { keys.filter { places[$0] == .several } }

    /// Adds one old server's listing, which may repeat a key.
    mutating func add(_ listing: [[UInt8]]) {
        serverCount += 1
        for key in listing {
            guard let earlier = places.updateValue(.server(serverCount), forKey: key) else {
                keys.append(key)
                continue
            }
            if earlier != .server(serverCount) { places[key] = .several }
        }
    }
}
