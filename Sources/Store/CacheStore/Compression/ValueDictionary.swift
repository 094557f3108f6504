import CLZ4

/// Samples of one tenant's values, for LZ4 to refer to, and how well that works.
///
/// LZ4 counts distances from a dictionary's end. So this one fills from its end to its start, and is in use meanwhile:
/// a further sample changes nothing that an earlier block refers to.
final class ValueDictionary {
    /// LZ4 reaches no further back.
    static let bytesMax = 64 << 10
    static var streamBytes: Int { Int(LZ4_sizeofState()) }
    /// The room behind the samples for `CompressedBlock.decompress`.
    static var outputBytes: Int { 4096 }
    /// The memory that a dictionary takes beside its samples.
    static var overheadBytes: Int { streamBytes + outputBytes }
    /// One sample takes at most `1 / sampleShare` of the dictionary.
    private static let sampleShare = 16
    /// The first half takes every value, and the second one in this many.
    private static let sampleInterval = 8
    /// The savings are judged after so many values, tried or not. They are poor below this percentage, or 3/4 of the best.
    private static let windowAttempts = 4096
    private static let poorPercent = 25

    let tenant: UInt32
    /// The live records that name it.
    var references: Int
    /// A retired dictionary only decompresses.
    var isRetired: Bool
    /// The lowest version among the items that were sampled.
    private(set) var oldestVersion: UInt64
    /// The values no longer resemble the samples.
    private(set) var isOutdated = false
    private let buffer: UnsafeMutableRawBufferPointer
    private var freeBytes: Int
    /// LZ4's state with the samples loaded. Copying it is much faster than loading them.
    private let stream = UnsafeMutableRawPointer.allocate(byteCount: streamBytes, alignment: 64)
    private var offers = 0
    private(set) var backoff = CompressionBackoff()
    private var window = (attempts: 0, plainBytes: 0, savedBytes: 0)
    private var bestPercent = 0

    init(_ image: CompressionImage.Entry) {
        (tenant, references, isRetired) = (image.tenant, image.references, image.isRetired)
        (oldestVersion, freeBytes) = (image.oldestVersion, image.capacity - image.samples.count)
        buffer = .init(
            start: .allocate(byteCount: image.capacity + Self.outputBytes, alignment: 64),
            count: image.capacity
        )
        buffer.initializeMemory(as: UInt8.self, repeating: 0)
        UnsafeMutableRawBufferPointer(rebasing: buffer[freeBytes...]).copyBytes(from: image.samples)
        load()
    }

    deinit {
        buffer.deallocate()
        stream.deallocate()
    }

    /// The samples, which decompression needs. Their address never changes.
    var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(buffer) }

    /// The part of `bytes` that is filled. It never changes, so it can be read without the shard's lock.
    var samples: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: buffer[freeBytes...]) }

    var image: CompressionImage.Entry {
        CompressionImage.Entry(
            tenant: tenant,
            capacity: buffer.count,
            references: references,
            isRetired: isRetired,
            oldestVersion: oldestVersion,
            samples: Array(samples)
        )
    }

    func copyStream(to target: UnsafeMutableRawPointer) { target.copyMemory(from: stream, byteCount: Self.streamBytes) }

    /// Takes the start of a value as a sample, if one is due.
    func offer(_ value: UnsafeRawBufferPointer, version: UInt64) {
        offers += 1
        guard freeBytes > 0, freeBytes > buffer.count / 2 || offers.isMultiple(of: Self.sampleInterval) else { return }
        let sample = UnsafeRawBufferPointer(rebasing: value.prefix(min(freeBytes, buffer.count / Self.sampleShare)))
        freeBytes -= sample.count
        UnsafeMutableRawBufferPointer(rebasing: buffer[freeBytes...]).copyMemory(from: sample)
        oldestVersion = min(oldestVersion, version)
        load()
    }

    /// Whether a value is left alone, because those of its size have not shrunk.
    func skips(plainBytes: Int) -> Bool {
        guard backoff.skips(plainBytes: plainBytes) else { return false }
        window.attempts += 1
        return true
    }

    func noteAttempt(plainBytes: Int, savedBytes: Int) {
        backoff.noteAttempt(plainBytes: plainBytes, hasShrunk: savedBytes > 0)
        window = (window.attempts + 1, window.plainBytes + plainBytes, window.savedBytes + savedBytes)
        guard window.attempts >= Self.windowAttempts else { return }
        let percent = 100 * window.savedBytes / window.plainBytes
        isOutdated = freeBytes == 0 && percent < max(Self.poorPercent, bestPercent * 3 / 4)
        (bestPercent, window) = (max(bestPercent, percent), (0, 0, 0))
    }

    private func load() {
        clz4_load_dictionary(stream, buffer.baseAddress?.advanced(by: freeBytes), Int32(buffer.count - freeBytes))
    }
}
