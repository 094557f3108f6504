#define _GNU_SOURCE 1

#include "CCounting.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/prctl.h>

// glibc's internal names, for code that replaces the public functions.
extern void *__libc_malloc(size_t size);
extern void *__libc_calloc(size_t count, size_t size);
extern void *__libc_realloc(void *old, size_t size);
extern void *__libc_memalign(size_t alignment, size_t size);

static __thread struct ccounting_counts counts __attribute__((tls_model("initial-exec")));
static __thread enum { UNKNOWN, WORKER, OTHER } thread_kind __attribute__((tls_model("initial-exec")));

static atomic_bool counts_workers;
static atomic_ulong worker_allocations;
// Entry 0 is for boxes. The others are taken in order.
static struct {
    _Atomic(const void *) metadata;
    atomic_ulong references;
} classes[CCOUNTING_CLASSES_MAX];

static bool is_counted_worker(void) {
    if (!atomic_load_explicit(&counts_workers, memory_order_relaxed)) return false;
    if (thread_kind == UNKNOWN) {
        static const char prefix[] = "henge-worker";
        char name[16] = "";
        prctl(PR_GET_NAME, name);
        thread_kind = strncmp(name, prefix, sizeof prefix - 1) == 0 ? WORKER : OTHER;
    }
    return thread_kind == WORKER;
}

static void count_allocation(void) {
    counts.allocations++;
    if (is_counted_worker()) worker_allocations++;
}

static void count_reference(const void *object) {
    // The runtime ignores such pointers too.
    if ((intptr_t)object <= 0) return;
    counts.references++;
    if (!is_counted_worker()) return;
    // An object begins with its metadata, and that with its kind, which is 0 for a class.
    const uintptr_t *metadata = *(const uintptr_t *const *)object;
    int index = 0;
    for (int next = 1; *metadata == 0 && index == 0 && next < CCOUNTING_CLASSES_MAX; next++) {
        const void *found = NULL;
        if (atomic_compare_exchange_strong(&classes[next].metadata, &found, metadata) || found == metadata) index = next;
    }
    classes[index].references++;
}

void *malloc(size_t size) {
    count_allocation();
    return __libc_malloc(size);
}

void *calloc(size_t count, size_t size) {
    count_allocation();
    return __libc_calloc(count, size);
}

void *realloc(void *old, size_t size) {
    count_allocation();
    return __libc_realloc(old, size);
}

void *memalign(size_t alignment, size_t size) {
    count_allocation();
    return __libc_memalign(alignment, size);
}

void *aligned_alloc(size_t alignment, size_t size) { return memalign(alignment, size); }

int posix_memalign(void **result, size_t alignment, size_t size) {
    void *memory = memalign(alignment, size);
    if (memory == NULL) return ENOMEM;
    *result = memory;
    return 0;
}

// The runtime's implementations, which it exports for Instruments.
extern void *(*_swift_retain)(void *);
extern void *(*_swift_retain_n)(void *, uint32_t);
extern void (*_swift_release)(void *);
extern void (*_swift_release_n)(void *, uint32_t);

// Optimised code expects a retain or release to preserve most registers.
#define KEEPS_REGISTERS __attribute__((preserve_most))

KEEPS_REGISTERS void *swift_retain(void *object) {
    count_reference(object);
    return _swift_retain(object);
}

KEEPS_REGISTERS void *swift_retain_n(void *object, uint32_t number) {
    count_reference(object);
    return _swift_retain_n(object, number);
}

KEEPS_REGISTERS void swift_release(void *object) {
    count_reference(object);
    _swift_release(object);
}

KEEPS_REGISTERS void swift_release_n(void *object, uint32_t number) {
    count_reference(object);
    _swift_release_n(object, number);
}

void ccounting_start(void) { counts = (struct ccounting_counts){0}; }

struct ccounting_counts ccounting_stop(void) { return counts; }

void ccounting_start_workers(void) {
    worker_allocations = 0;
    for (int index = 0; index < CCOUNTING_CLASSES_MAX; index++) classes[index].references = 0;
    counts_workers = true;
}

unsigned long ccounting_stop_workers(void) {
    counts_workers = false;
    return worker_allocations;
}

struct ccounting_class ccounting_worker_class(int index) {
    return (struct ccounting_class){classes[index].metadata, classes[index].references};
}
