// A futex that opens once. glibc does not wrap the call.

#define _GNU_SOURCE 1

#include "CLinux.h"

#include <errno.h>
#include <limits.h>
#include <linux/futex.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

void clinux_latch_open(int *word) {
    __atomic_store_n(word, 1, __ATOMIC_RELEASE);
    syscall(SYS_futex, word, FUTEX_WAKE_PRIVATE, INT_MAX, NULL, NULL, 0);
}

void clinux_latch_wait(int *word, long milliseconds) {
    // The kernel measures a relative timeout by the monotonic clock. A signal begins it anew.
    struct timespec timeout = {milliseconds / 1000, milliseconds % 1000 * 1000000};
    while (!__atomic_load_n(word, __ATOMIC_ACQUIRE)) {
        long result = syscall(SYS_futex, word, FUTEX_WAIT_PRIVATE, 0, milliseconds < 0 ? NULL : &timeout, NULL, 0);
        if (result != 0 && errno == ETIMEDOUT) return;
    }
}
