// Clocks of its own for one process: preloaded, changes the kernel's answers as a file says. The file is mapped, so a
// write to it changes the clocks of the running process.

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <semaphore.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

// In nanoseconds, except for the rate.
static const volatile struct settings {
    // Added to the wall clock.
    int64_t offset;
    // Subtracted from the monotonic clocks: the time during which they stood still.
    int64_t frozen;
    // From these readings of CLOCK_REALTIME, CLOCK_BOOTTIME and CLOCK_MONOTONIC on, they gain so many parts per million.
    int64_t slew_start[3], slew_ppm;
    // The stand-in for /dev/ptp_kvm, the clock of a virtual machine's host.
    int64_t host_clock;
} *settings;

enum { HOST_CLOCK_ABSENT, HOST_CLOCK_WORKS, HOST_CLOCK_FAILS };

int open(const char *path, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    mode_t mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(rest, mode_t) : 0;
    va_end(rest);
    if (settings && settings->host_clock != HOST_CLOCK_ABSENT && strcmp(path, "/dev/ptp_kvm") == 0) path = "/dev/null";
    return syscall(SYS_openat, AT_FDCWD, path, flags, mode);
}

__attribute__((constructor)) static void map_settings(void) {
    const char *path = getenv("CLOCK_OFFSET_FILE");
    int descriptor = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    void *mapped = descriptor < 0 ? MAP_FAILED : mmap(NULL, sizeof *settings, PROT_READ, MAP_SHARED, descriptor, 0);
    // A test that believes in a clock which is not there would pass for nothing.
    if (mapped == MAP_FAILED) abort();
    close(descriptor);
    settings = mapped;
}

static int64_t nanoseconds(const struct timespec *time) { return time->tv_sec * INT64_C(1000000000) + time->tv_nsec; }

// Computed from the clock's own reading, so that a slowed clock never runs backwards.
static int64_t slew(int64_t reading, int64_t start) {
    return reading > start ? (int64_t)((double)(reading - start) * (double)settings->slew_ppm / 1e6) : 0;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    // The id of a clock device is made from its descriptor.
    if (settings && settings->host_clock != HOST_CLOCK_ABSENT && clock < 0 && (clock & 7) == 3) {
        if (settings->host_clock == HOST_CLOCK_WORKS) return syscall(SYS_clock_gettime, CLOCK_REALTIME, time);
        errno = EOPNOTSUPP;
        return -1;
    }
    int is_wall = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
    int is_monotonic = clock == CLOCK_MONOTONIC || clock == CLOCK_MONOTONIC_COARSE || clock == CLOCK_MONOTONIC_RAW ||
                       clock == CLOCK_BOOTTIME;
    if (!settings || !(is_wall || is_monotonic)) return syscall(SYS_clock_gettime, clock, time);
    int64_t frozen, total;
    // Read again if the process was paused in between: the clock would run backwards otherwise.
    do {
        frozen = settings->frozen;
        if (syscall(SYS_clock_gettime, clock, time) != 0) return -1;
        int64_t reading = nanoseconds(time);
        int64_t start = settings->slew_start[is_wall ? 0 : clock == CLOCK_BOOTTIME ? 1 : 2];
        total = reading + (is_wall ? settings->offset : -frozen);
        if (clock != CLOCK_MONOTONIC_RAW) total += slew(reading, start);
    } while (frozen != settings->frozen);
    time->tv_sec = total / 1000000000;
    time->tv_nsec = total % 1000000000;
    return 0;
}

int gettimeofday(struct timeval *restrict time, void *restrict zone) {
    (void)zone;
    struct timespec precise;
    if (clock_gettime(CLOCK_REALTIME, &precise) != 0) return -1;
    time->tv_sec = precise.tv_sec;
    time->tv_usec = precise.tv_nsec / 1000;
    return 0;
}

time_t time(time_t *result) {
    struct timespec precise;
    clock_gettime(CLOCK_REALTIME, &precise);
    if (result) *result = precise.tv_sec;
    return precise.tv_sec;
}

// The kernel compares the deadline with the real wall clock, so a clock that is behind would end every wait at once.
int sem_timedwait(sem_t *restrict semaphore, const struct timespec *restrict deadline) {
    struct timespec own, real;
    clock_gettime(CLOCK_REALTIME, &own);
    syscall(SYS_clock_gettime, CLOCK_REALTIME, &real);
    int64_t total = nanoseconds(deadline) - nanoseconds(&own) + nanoseconds(&real);
    return sem_clockwait(semaphore, CLOCK_REALTIME, &(struct timespec){total / 1000000000, total % 1000000000});
}
