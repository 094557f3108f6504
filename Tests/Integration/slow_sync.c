// A slow disk for one process: preloaded, delays each fdatasync by the milliseconds in the file that SYNC_DELAY_FILE
// names. The file is read at each call, so a test can change the delay of a running process.

#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int fdatasync(int descriptor) {
    const char *path = getenv("SYNC_DELAY_FILE");
    FILE *file = path ? fopen(path, "re") : NULL;
    long milliseconds;
    // Without the delay, a test would pass for the wrong reason.
    if (!file || fscanf(file, "%ld", &milliseconds) != 1) abort();
    fclose(file);
    struct timespec left = {milliseconds / 1000, milliseconds % 1000 * 1000000};
    while (nanosleep(&left, &left) != 0 && errno == EINTR) {}
    return syscall(SYS_fdatasync, descriptor);
}
