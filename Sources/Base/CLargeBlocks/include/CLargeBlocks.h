// Memory for large buffers, with one bounded cache of free blocks for the whole process.
//
// glibc gives each thread an arena that keeps its freed blocks, so resident memory grows with the number of threads.
// One arena for all threads would put the workers and the control thread behind one lock, and returning every block to
// the kernel costs a quarter of the throughput of large writes.

#ifndef CLARGEBLOCKS_H
#define CLARGEBLOCKS_H

// The smallest size that should come from here, in bytes.
#define CLARGE_BYTES_MIN (128L << 10)
// The most that the free blocks occupy together, in bytes.
#define CLARGE_CACHED_BYTES_MAX (12L << 20)

// Returns a page-aligned block of at least `bytes`, or NULL if the kernel has no memory. Thread-safe.
void *_Nullable clarge_allocate(long bytes);
// Frees a block; `bytes` is the size that it was allocated with. Thread-safe.
void clarge_free(void *_Nonnull block, long bytes);
// The size of the free blocks in the cache, in bytes.
long clarge_cached_bytes(void);

#endif
