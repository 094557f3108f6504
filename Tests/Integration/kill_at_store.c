// For LD_PRELOAD: kills a process just before it passes systemd a descriptor whose name is KILL_AT_STORE.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

int sd_pid_notify_with_fds(pid_t process, int unsets, const char *state, const int *descriptors, unsigned count) {
    if (count > 0 && strstr(state, getenv("KILL_AT_STORE"))) raise(SIGKILL);
    __typeof__(&sd_pid_notify_with_fds) next = dlsym(RTLD_NEXT, "sd_pid_notify_with_fds");
    return next(process, unsets, state, descriptors, count);
}
