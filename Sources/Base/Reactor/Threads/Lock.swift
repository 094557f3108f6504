import CLinux
import Glibc

#if !HENGE_TSAN
public import Synchronization
#endif

// The project's one kind of lock.
//
// Problem: every request takes the lock of a shard, for about a microsecond, and hardly ever finds it taken.
//
// Simple idea that costs: a mutex that remembers its sleepers must ask for them when it is given back, with a second
// atomic exchange. Measured uncontended in a process of several threads (lock, count, unlock; x86-64, two cores):
// pthread mutex 11 to 12 ns, one word with a second exchange 10 to 13 ns.
//
// Idea used: a lock is one word, alone on its cache line, 0 for free and 1 for held, and giving it back is a plain
// store: 5 to 9 ns. Nobody is woken. A thread that finds it held spins, and then sleeps for 50 microseconds at a time, so
// that a preempted holder can finish. It does not call `sched_yield`, which gives up a whole time slice on a busy
// processor. That suits a leaf lock held for a microsecond. The lock is not fair; see `LockArray.admitWaiters`.
//
// Thread sanitizer knows pthread mutexes, who holds them and in which order they are taken, and names them in its
// reports. So builds with `-DHENGE_TSAN` put one into the same line.

/// Where one lock lives. Copies are the same lock.
@usableFromInline
struct LockLine {
    @usableFromInline static let bytes = 64

    /// How often a waiter looks before it sleeps: 10 to 40 microseconds.
    private static let spinsMax = 512
    private static let sleepNanoseconds = 50_000
    /// Covers a scheduler tick, and keeps a lock that always has waiters from stopping the caller.
    private static let admissionSleepsMax = 40

    @usableFromInline let address: UnsafeMutableRawPointer

    @usableFromInline
    init(_ address: UnsafeMutableRawPointer) {
        self.address = address
    }

    #if HENGE_TSAN
    func admitWaiters() {}

    private var mutex: UnsafeMutablePointer<pthread_mutex_t> {
        address.assumingMemoryBound(to: pthread_mutex_t.self)
    }

    func initialize() {
        address.bindMemory(to: pthread_mutex_t.self, capacity: 1).initialize(to: pthread_mutex_t())
        let code = pthread_mutex_init(mutex, nil)
        precondition(code == 0, "cannot make a mutex (errno \(code))")
    }

    func destroy() {
        pthread_mutex_destroy(mutex)
    }

    @usableFromInline
    func lock() {
        pthread_mutex_lock(mutex)
    }

    @usableFromInline
    func unlock() {
        pthread_mutex_unlock(mutex)
    }

    @usableFromInline
    func tryLock() -> Bool {
        pthread_mutex_trylock(mutex) == 0
    }
    #else
    @usableFromInline var word: UnsafeMutablePointer<Atomic<UInt32>> {
        address.assumingMemoryBound(to: Atomic<UInt32>.self)
    }

    /// The number of threads that have stopped spinning and still wait.
    private var waiters: UnsafeMutablePointer<Atomic<UInt32>> { word + 1 }

    func initialize() {
        address.bindMemory(to: Atomic<UInt32>.self, capacity: 2).initialize(to: Atomic(0))
        waiters.initialize(to: Atomic(0))
    }

    func destroy() {
        precondition(word.pointee.load(ordering: .relaxed) == 0, "a lock went away while it was held")
        word.deinitialize(count: 2)
    }

    @inlinable
    func lock() {
        if !word.pointee.compareExchange(expected: 0, desired: 1, ordering: .acquiring).exchanged { wait() }
    }

    @inlinable
    func unlock() {
        word.pointee.store(0, ordering: .releasing)
    }

    @inlinable
    func tryLock() -> Bool {
        word.pointee.compareExchange(expected: 0, desired: 1, ordering: .acquiring).exchanged
    }

    @usableFromInline
    @inline(never)
    func wait() {
        for _ in 0..<Self.spinsMax {
            if takeIfFree() { return }
            clinux_spin_hint()
        }
        waiters.pointee.add(1, ordering: .relaxed)
        while !takeIfFree() { Self.sleep() }
        waiters.pointee.subtract(1, ordering: .relaxed)
    }

    func admitWaiters() {
        for _ in 0..<Self.admissionSleepsMax {
            if waiters.pointee.load(ordering: .relaxed) == 0 || word.pointee.load(ordering: .relaxed) != 0 { return }
            Self.sleep()
        }
    }

    /// Reading leaves the cache line with its holder; only a free lock is worth an exchange.
    private func takeIfFree() -> Bool { word.pointee.load(ordering: .relaxed) == 0 && tryLock() }

    private static func sleep() {
        var pause = timespec(tv_sec: 0, tv_nsec: sleepNanoseconds)
        nanosleep(&pause, nil)
    }
    #endif
}

/// One lock. A leaf: nothing is called, awaited or locked while it is held.
///
/// Not recursive. `lock` and `unlock` come from the same thread. `@unchecked Sendable`: the only stored property is a
/// constant address, and what lies there is read and written by atomic operations (or by pthread's) alone.
public final class Lock: @unchecked Sendable {
    @usableFromInline let line: LockLine

    public init() {
        line = LockLine(.allocate(byteCount: LockLine.bytes, alignment: LockLine.bytes))
        line.initialize()
    }

    deinit {
        line.destroy()
        line.address.deallocate()
    }

    /// Waits until the lock is free and takes it.
    @inlinable
    public func lock() { line.lock() }

    /// Gives the lock back.
    @inlinable
    public func unlock() { line.unlock() }

    /// Takes the lock if it is free; whether it did.
    @inlinable
    public func tryLock() -> Bool { line.tryLock() }
}

/// Many locks side by side, each on a cache line of its own, so that neighbours do not slow each other: one for each
/// shard of a store.
///
/// `@unchecked Sendable`: stored are a constant address and a constant count, and what lies there is read and written
/// by atomic operations (or by pthread's) alone.
public final class LockArray: @unchecked Sendable {
    public let count: Int
    @usableFromInline let base: UnsafeMutableRawPointer

    public init(count: Int) {
        precondition(count > 0, "an array of \(count) locks")
        self.count = count
        base = .allocate(byteCount: count * LockLine.bytes, alignment: LockLine.bytes)
        for index in 0..<count { LockLine(base + index * LockLine.bytes).initialize() }
    }

    deinit {
        for index in 0..<count { LockLine(base + index * LockLine.bytes).destroy() }
        base.deallocate()
    }

    @inlinable
    func line(_ index: Int) -> LockLine {
        precondition(index >= 0 && index < count, "no lock of that number")
        return LockLine(base + index &* LockLine.bytes)
    }

    /// Waits until the lock is free and takes it.
    @inlinable
    public func lock(_ index: Int) { line(index).lock() }

    /// Gives the lock back.
    @inlinable
    public func unlock(_ index: Int) { line(index).unlock() }

    /// Takes the lock if it is free; whether it did.
    @inlinable
    public func tryLock(_ index: Int) -> Bool { line(index).tryLock() }

    /// Waits a few milliseconds at most, until a thread that waits for the lock has got it. A thread that takes the lock
    /// again and again calls it in between, because it would otherwise always be faster than they are.
    public func admitWaiters(_ index: Int) { line(index).admitWaiters() }
}
