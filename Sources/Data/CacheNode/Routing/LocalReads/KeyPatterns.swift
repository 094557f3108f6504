import ClusterCore

/// Learns which keys an application reads after each other, so that a worker can ask for them before they are read.
///
/// A key is a stem and an id, as `post:` and `7`. If a forwarded read of `post:7` is usually followed by one of `meta:7`, then
/// `meta:` is a follower of `post:`. A wrong prediction costs a grant, and never changes a reply.
final class KeyPatterns {
    private struct Follower {
        var name: UInt32 = 0
        /// How many of the stem's `reads` it has followed.
        var count: UInt8 = 0
    }

    private struct Stem {
        /// A hash of its bytes, which also gives its place; 0 in a free place.
        var name: UInt32 = 0
        var length: UInt8 = 0
        /// Its reads raise this, and each other stem that wants its place halves it. At 0 it gives way.
        var weight: UInt8 = 0
        /// Its forwarded reads. They and the followers' counts are halved at `readsMax`, so that old patterns fade.
        var reads: UInt8 = 0
        var followers = InlineArray<8, Follower>(repeating: Follower())

        mutating func countRead() {
            reads += 1
            guard reads == KeyPatterns.readsMax else { return }
            reads /= 2
            for slot in followers.indices { followers[slot].count /= 2 }
        }

        /// A new follower wears down the rarest one, and then takes its slot.
        mutating func count(follower name: UInt32) {
            var rarest = 0
            for slot in followers.indices {
                if followers[slot].name == name {
                    if followers[slot].count < .max { followers[slot].count += 1 }
                    return
                }
                if followers[slot].count < followers[rarest].count { rarest = slot }
            }
            let count = followers[rarest].count
            if count > 1 { followers[rarest].count -= 1 } else { followers[rarest] = Follower(name: name, count: 1) }
        }

        func isUsual(_ follower: Follower) -> Bool {
            follower.count >= KeyPatterns.followingsMin && 2 * Int(follower.count) >= Int(reads)
        }
    }

    /// The reads of one id within `windowMilliseconds`. A later id with the same place displaces it.
    private struct Sequence {
        var id: UInt64 = 0
        var start = Instant(nanoseconds: 0)
        /// The names of the first stems that were read, followed by zeros. Each counts once.
        var stems = InlineArray<16, UInt32>(repeating: 0)
        /// The names of the first stems whose reads were forwarded, followed by zeros.
        var leaders = InlineArray<4, UInt32>(repeating: 0)
    }

    /// About the time in which a page is built.
    private static var windowMilliseconds: UInt64 { 100 }
    private static var followingsMin: UInt8 { 3 }
    private static var readsMax: UInt8 { 64 }
    /// Keys with a longer stem or id have no pattern. Any stem and id together are a valid key.
    private static var stemBytesMax: Int { 128 }
    private static var idBytesMax: Int { 64 }
    private static var placesMax: Int { 1024 }
    private static var placeBytes: Int { MemoryLayout<Stem>.stride + stemBytesMax + MemoryLayout<Sequence>.stride }
    /// The tables take at most this fraction of the near cache's memory.
    private static var share: Int { 64 }

    private var stems: [Stem]
    /// `stemBytesMax` for each of `stems`.
    private var stemBytes: [UInt8]
    private var sequences: [Sequence]

    /// - Parameter nearBytes: the memory of the worker's near cache.
    init(nearBytes: Int) {
        let places = min(max(1, nearBytes / Self.share / Self.placeBytes), Self.placesMax)
        stems = Array(repeating: Stem(), count: places)
        stemBytes = Array(repeating: 0, count: places * Self.stemBytesMax)
        sequences = Array(repeating: Sequence(), count: places)
    }

    var bytes: Int { stems.count * Self.placeBytes }

    /// Takes a read that is forwarded for lack of a grant, and passes the keys that usually follow it to `fetch`.
    func noteForwardedRead(of key: UnsafeRawBufferPointer, now: Instant, fetch: (UnsafeRawBufferPointer) -> Void) {
        guard let (place, index, id) = noteRead(of: key, now: now) else { return }
        guard let free = sequences[index].leaders.indices.first(where: { sequences[index].leaders[$0] == 0 }) else {
            return
        }
        let stem = stems[place]
        sequences[index].leaders[free] = stem.name
        stems[place].countRead()
        for slot in stem.followers.indices where stem.isUsual(stem.followers[slot]) {
            if let follower = self.place(of: stem.followers[slot].name) { withKey(follower, id, fetch) }
        }
    }

    /// Takes the first read of a key that was fetched ahead, which would otherwise have been forwarded.
    func noteUse(of key: UnsafeRawBufferPointer, now: Instant) { _ = noteRead(of: key, now: now) }

    /// Counts the key as a follower. Returns the places of its stem and its sequence, and its id; nil if it does not count.
    private func noteRead(of key: UnsafeRawBufferPointer, now: Instant) -> (Int, Int, UnsafeRawBufferPointer)? {
        guard let split = Self.idOffset(in: key), let place = admit(UnsafeRawBufferPointer(rebasing: key[..<split]))
        else { return nil }
        let (name, id) = (stems[place].name, UnsafeRawBufferPointer(rebasing: key[split...]))
        let hash = KeyHash.hash(id) ^ UInt64(StoredKey.tenant(of: key))
        let index = Int(hash % UInt64(sequences.count))
        if sequences[index].id != hash || now.milliseconds(since: sequences[index].start) > Self.windowMilliseconds {
            sequences[index] = Sequence(id: hash, start: now)
        }
        let sequence = sequences[index]
        let found = sequence.stems.indices.first { sequence.stems[$0] == 0 || sequence.stems[$0] == name }
        guard let found, sequence.stems[found] == 0 else { return nil }
        sequences[index].stems[found] = name
        // The keys of one multi-get or pipeline share their round trip anyway.
        for slot in sequence.leaders.indices where sequence.start < now {
            if let leader = self.place(of: sequence.leaders[slot]) { stems[leader].count(follower: name) }
        }
        return (place, index, id)
    }

    /// The id is the last word of the client's key, or the last digits if that is a single word.
    private static func idOffset(in key: UnsafeRawBufferPointer) -> Int? {
        func isDigit(_ byte: UInt8) -> Bool { byte &- UInt8(ascii: "0") < 10 }
        func isInWord(_ byte: UInt8) -> Bool {
            isDigit(byte) || (byte | 0x20) &- UInt8(ascii: "a") < 26 || byte >= 0x80
        }
        let shown = key.suffix(StoredKey.shown(key).count)
        guard let last = shown.lastIndex(where: { !isInWord($0) }) ?? shown.lastIndex(where: { !isDigit($0) }) else {
            return nil
        }
        let offset = last + 1
        return offset <= stemBytesMax && (1...idBytesMax).contains(key.count - offset) ? offset : nil
    }

    /// Nil unless that stem is in the table.
    private func place(of name: UInt32) -> Int? {
        let place = Int(name) % stems.count
        return name != 0 && stems[place].name == name ? place : nil
    }

    /// The place of a stem; nil while another one keeps it.
    private func admit(_ stem: UnsafeRawBufferPointer) -> Int? {
        let name = max(1, UInt32(truncatingIfNeeded: KeyHash.hash(stem)))
        let place = Int(name) % stems.count
        if stems[place].name != name {
            stems[place].weight /= 2
            guard stems[place].weight == 0 else { return nil }
            stems[place] = Stem(name: name, length: UInt8(stem.count))
            stemBytes.withUnsafeMutableBytes {
                UnsafeMutableRawBufferPointer(rebasing: $0[(place * Self.stemBytesMax)...]).copyMemory(from: stem)
            }
        }
        if stems[place].weight < .max { stems[place].weight += 1 }
        return place
    }

    private func withKey(_ place: Int, _ id: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) -> Void) {
        let (start, length) = (place * Self.stemBytesMax, Int(stems[place].length))
        withUnsafeTemporaryAllocation(byteCount: Self.stemBytesMax + Self.idBytesMax, alignment: 1) { key in
            key.copyBytes(from: stemBytes[start..<(start + length)])
            UnsafeMutableRawBufferPointer(rebasing: key[length...]).copyMemory(from: id)
            body(UnsafeRawBufferPointer(rebasing: key[..<(length + id.count)]))
        }
    }
}
