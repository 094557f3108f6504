// A slow or broken disk for one process: preloaded, delays each pwrite of a disk tier's file by the milliseconds in the
// file that WRITE_DELAY_FILE names, and lets it fail if they are negative. A change also affects a write that waits.

#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static const char suffix[] = "/disk/items";
static const long step_milliseconds = 10;

static int is_tier(int descriptor) {
    char link[32], path[4096];
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    ssize_t length = readlink(link, path, sizeof path), wanted = sizeof suffix - 1;
    return length >= wanted && memcmp(path + length - wanted, suffix, wanted) == 0;
}

static long delay(void) {
    const char *path = getenv("WRITE_DELAY_FILE");
    FILE *file = path ? fopen(path, "re") : NULL;
    long milliseconds;
    // Without the fault, a test would pass for the wrong reason.
    if (!file || fscanf(file, "%ld", &milliseconds) != 1) abort();
    fclose(file);
    return milliseconds;
}

ssize_t pwrite(int descriptor, const void *bytes, size_t count, off_t offset) {
    if (is_tier(descriptor)) {
        for (long waited = 0; waited < delay(); waited += step_milliseconds) usleep(step_milliseconds * 1000);
        if (delay() < 0) return errno = EIO, -1;
    }
    return syscall(SYS_pwrite64, descriptor, bytes, count, offset);
}
