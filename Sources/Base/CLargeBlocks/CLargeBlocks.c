#define _GNU_SOURCE
#include "CLargeBlocks.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

struct block {
    void *start;
    long bytes;
};

// Oldest first. No system call is made under the lock.
static struct block cached[CLARGE_CACHED_BYTES_MAX / CLARGE_BYTES_MIN];
static int cached_count;
static long cached_bytes;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

// The sanitizers check only memory from malloc.
static const int is_sanitized = __has_feature(address_sanitizer) || __has_feature(thread_sanitizer);

// Four sizes for each power of two, so that a free block often fits exactly.
static long rounded(long bytes) {
    if (bytes < CLARGE_BYTES_MIN) return CLARGE_BYTES_MIN;
    long step = 1L << (61 - __builtin_clzl(bytes));
    return (bytes + step - 1) & -step;
}

static struct block take(int index) {
    struct block taken = cached[index];
    cached_count -= 1;
    cached_bytes -= taken.bytes;
    memmove(&cached[index], &cached[index + 1], (cached_count - index) * sizeof(struct block));
    return taken;
}

// The newest of the blocks that are nearest in size, if it is within a factor of two.
static struct block take_nearest(long bytes) {
    struct block taken = {NULL, 0};
    pthread_mutex_lock(&lock);
    int best = -1;
    for (int index = cached_count - 1; index >= 0; index--) {
        long size = cached[index].bytes;
        if (size >= 2 * bytes || 2 * size <= bytes) continue;
        if (best < 0 || labs(size - bytes) < labs(cached[best].bytes - bytes)) best = index;
    }
    if (best >= 0) taken = take(best);
    pthread_mutex_unlock(&lock);
    return taken;
}

void *clarge_allocate(long bytes) {
    if (is_sanitized) return malloc(bytes);
    bytes = rounded(bytes);
    struct block taken = take_nearest(bytes);
    if (taken.bytes == bytes) return taken.start;
    if (taken.start != NULL) {
        void *resized = mremap(taken.start, taken.bytes, bytes, MREMAP_MAYMOVE);
        if (resized != MAP_FAILED) return resized;
        munmap(taken.start, taken.bytes);
    }
    void *start = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    return start == MAP_FAILED ? NULL : start;
}

void clarge_free(void *block, long bytes) {
    if (is_sanitized) {
        free(block);
        return;
    }
    bytes = rounded(bytes);
    if (bytes > CLARGE_CACHED_BYTES_MAX) {
        munmap(block, bytes);
        return;
    }
    pthread_mutex_lock(&lock);
    while (cached_bytes + bytes > CLARGE_CACHED_BYTES_MAX) {
        struct block oldest = take(0);
        pthread_mutex_unlock(&lock);
        munmap(oldest.start, oldest.bytes);
        pthread_mutex_lock(&lock);
    }
    cached[cached_count++] = (struct block){block, bytes};
    cached_bytes += bytes;
    pthread_mutex_unlock(&lock);
}

long clarge_cached_bytes(void) {
    pthread_mutex_lock(&lock);
    long bytes = cached_bytes;
    pthread_mutex_unlock(&lock);
    return bytes;
}
