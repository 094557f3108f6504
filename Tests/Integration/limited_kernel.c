// For LD_PRELOAD: a kernel that lacks the feature that LACKS names.
//
//   peek-offset   accepts SO_PEEK_OFF and ignores it, as gVisor does
//   send-buffer   queues only one message with descriptors in a socket
//   collapse      does not know MADV_COLLAPSE, as before Linux 6.1
#define _GNU_SOURCE
#include <errno.h>
#include <linux/sockios.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/syscall.h>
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
