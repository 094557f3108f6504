// For LD_PRELOAD: a kernel that lacks the feature that LACKS names.
//
//   peek-offset   accepts SO_PEEK_OFF and ignores it, as gVisor does
//   send-buffer   queues only one message with descriptors in a socket
//   collapse      does not know MADV_COLLAPSE, as before Linux 6.1
//   steady-clock  steps the wall clock past the deadline of each wait for a semaphore
//   free-space    reports no size of a file system, so that only a write shows the limit, as with a quota
//   durable-sync  fails the first sync of a disk tier's file
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <linux/sockios.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int lacks(const char *feature) {
    const char *name = getenv("LACKS");
    return name != NULL && strcmp(name, feature) == 0;
}

static int fail(int code) {
    errno = code;
    return -1;
}

int setsockopt(int socket, int level, int option, const void *value, socklen_t length) {
    if (level == SOL_SOCKET && option == SO_PEEK_OFF && lacks("peek-offset")) return 0;
    return syscall(SYS_setsockopt, socket, level, option, value, length);
}

ssize_t sendmsg(int socket, const struct msghdr *message, int flags) {
    int queued = 0;
    if (message->msg_controllen > 0 && lacks("send-buffer")) ioctl(socket, SIOCOUTQ, &queued);
    return queued > 0 ? fail(EAGAIN) : syscall(SYS_sendmsg, socket, message, flags);
}

int madvise(void *address, size_t length, int advice) {
    enum { collapse = 25 };
    if ((advice == collapse || advice == MADV_HUGEPAGE) && lacks("collapse")) return fail(EINVAL);
    return syscall(SYS_madvise, address, length, advice);
}

int sem_timedwait(sem_t *restrict semaphore, const struct timespec *restrict deadline) {
    return sem_clockwait(semaphore, CLOCK_REALTIME, lacks("steady-clock") ? &(struct timespec){0, 0} : deadline);
}

int statvfs(const char *restrict path, struct statvfs *restrict system) {
    int result = ((typeof(&statvfs))dlsym(RTLD_NEXT, "statvfs"))(path, system);
    if (lacks("free-space")) system->f_blocks = 0;
    return result;
}

int fdatasync(int file) {
    static int failures;
    char link[32], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    int is_tier = lacks("durable-sync") && readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/disk/items");
    return is_tier && failures++ == 0 ? fail(EIO) : syscall(SYS_fdatasync, file);
}
