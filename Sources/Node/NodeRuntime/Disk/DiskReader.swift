import CacheNode
import CacheStore
import ClusterCore
import Reactor
import Synchronization

/// What other threads can see of a `DiskReader`.
final class DiskReaderPort: Sendable {
    let waker: Waker
    let statistics = Mutex(DiskIOStatistics())
    /// The reader's AIO contexts, including those that are being destroyed.
    let contexts = Atomic(0)

    init(waker: Waker) { self.waker = waker }
}

/// Carries out the disk reads of a worker or of the replication thread, and counts them. Only that thread uses it.
final class DiskReader {
    /// A background read spans this much beside its last record.
    private static let spanBytes = 1 << 20

    private let tier: DiskTier
    private let reader: FileReader
    private let port: DiskReaderPort
    private var statistics = DiskIOStatistics()
    /// `DiskTier.wantsAIO`, as the reader has last followed it; nil while a context waits for its last reads.
    private var followedAIO: Bool?
    private var isPublished = true

    init(_ tier: DiskTier, on loop: EventLoop, _ configuration: RuntimeConfiguration) {
        self.tier = tier
        // The planes admit one more read while their limit is not reached, and the alignment adds to each.
        let bufferBytes =
            configuration.dataPlane.buffers.diskReadBytes + Self.spanBytes + configuration.itemBytesMax
            + FileReader.readsMax * 2 * BlockFile.blockBytes
        reader = FileReader(pool: tier.pool, waking: loop.waker, bufferBytes: bufferBytes)
        port = DiskReaderPort(waker: loop.waker)
        tier.register(port)
        followTier()
        publish()
    }

    /// Call it once for the node, when the shards exist.
    func reportStart() {
        tier.report(.started(tier.log.statistics(now: SystemClock.monotonic()).start, usesAIO: reader.usesAIO))
    }

    /// Passes each read that has ended to its plane; nil stands for an error.
    func finishReads(now: Instant, _ finish: (_ id: UInt64, UnsafeRawBufferPointer?) -> Void) {
        guard reader.pendingCount > 0 else { return }
        reader.takeCompletions { read in
            isPublished = false
            statistics.reads += 1
            if read.isFromPool { statistics.threadReads += 1 }
            statistics.readLatency.record(nanoseconds: max(now, read.startedAt).nanoseconds(since: read.startedAt))
            switch read.result {
            case .success(let bytes):
                statistics.readBytes += UInt64(read.alignedBytes)
                if statistics.usesAIO { statistics.noteAIORead(isRefused: read.isFromPool) }
                finish(read.id, bytes)
            case .failure(let error):
                statistics.readErrors += 1
                tier.report(.readFailed(error))
                finish(read.id, nil)
            }
        }
    }

    /// Submits a plane's new reads. Call it at the end of every iteration.
    @inline(__always)
    func startReads(_ take: () -> DiskRead?) {
        if tier.wantsAIO != followedAIO { followTier() }
        var now: Instant?
        while reader.hasRoom, let read = take() {
            let startedAt = now ?? SystemClock.monotonic()
            reader.add(id: read.id, offset: read.offset, byteCount: read.byteCount, now: startedAt)
            (now, isPublished) = (startedAt, false)
        }
        guard !isPublished else { return }
        reader.submit()
        publish()
    }

    private func publish() {
        (statistics.pendingReads, statistics.usesAIO, isPublished) = (reader.pendingCount, reader.usesAIO, true)
        port.statistics.withLock { [statistics] in $0 = statistics }
    }

    private func followTier() {
        isPublished = false
        guard tier.wantsAIO else {
            stopAIO()
            followedAIO = reader.hasContext ? nil : false
            return
        }
        followedAIO = true
        guard tier.file.isDirect else { return }
        let hadContext = reader.hasContext
        var failure: SystemError?
        do throws(SystemError) { try reader.startAIO() } catch { failure = error }
        if reader.hasContext, !hadContext { port.contexts.add(1, ordering: .relaxed) }
        guard let failure else { return }
        stopAIO()
        tier.report(.lacksAIO(failure))
    }

    private func stopAIO() {
        guard let parcel = reader.stopAIO().map(Parcel.init) else { return }
        // If there is no thread, this one waits for the context's end.
        let thread = try? ThreadHandle(name: "henge-disk-aio") { [port] in
            _ = parcel.open()
            port.contexts.subtract(1, ordering: .relaxed)
        }
        if thread == nil { port.contexts.subtract(1, ordering: .relaxed) }
    }
}
