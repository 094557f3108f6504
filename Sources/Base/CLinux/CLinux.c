#define _GNU_SOURCE 1

#include "CLinux.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stddef.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define SAME_FIELD(ours, our_field, theirs, their_field)                                                           \
    _Static_assert(offsetof(struct ours, our_field) == offsetof(struct theirs, their_field) &&                     \
                       sizeof(((struct ours *)0)->our_field) == sizeof(((struct theirs *)0)->their_field),          \
                   #ours "." #our_field " differs from " #theirs "." #their_field)
#define SAME_SIZE(ours, theirs)                                                                                    \
    _Static_assert(sizeof(struct ours) == sizeof(struct theirs), #ours " differs from " #theirs)

SAME_SIZE(clinux_event, epoll_event);
SAME_FIELD(clinux_event, events, epoll_event, events);
SAME_FIELD(clinux_event, token, epoll_event, data.u64);
// Interest and Ready, in the target Reactor, have these as literals.
_Static_assert(EPOLLIN == 0x1 && EPOLLOUT == 0x4 && EPOLLERR == 0x8 && EPOLLHUP == 0x10 && EPOLLRDHUP == 0x2000 &&
                   EPOLLET == 1u << 31,
               "epoll's events differ");

SAME_SIZE(clinux_bytes, iovec);
SAME_FIELD(clinux_bytes, base, iovec, iov_base);
SAME_FIELD(clinux_bytes, length, iovec, iov_len);

SAME_SIZE(clinux_message, msghdr);
SAME_FIELD(clinux_message, address, msghdr, msg_name);
SAME_FIELD(clinux_message, address_length, msghdr, msg_namelen);
SAME_FIELD(clinux_message, parts, msghdr, msg_iov);
SAME_FIELD(clinux_message, part_count, msghdr, msg_iovlen);
SAME_FIELD(clinux_message, control, msghdr, msg_control);
SAME_FIELD(clinux_message, control_length, msghdr, msg_controllen);
SAME_FIELD(clinux_message, flags, msghdr, msg_flags);
SAME_SIZE(clinux_datagram, mmsghdr);
SAME_FIELD(clinux_datagram, header, mmsghdr, msg_hdr);
SAME_FIELD(clinux_datagram, length, mmsghdr, msg_len);

_Static_assert(sizeof(socklen_t) == sizeof(unsigned int), "socklen_t is unsigned int");

int clinux_epoll_create(void) { return epoll_create1(EPOLL_CLOEXEC); }

static int control(int epoll, int operation, int descriptor, unsigned int events, unsigned long long token) {
    struct epoll_event event = {.events = events, .data.u64 = token};
    return epoll_ctl(epoll, operation, descriptor, &event);
}

int clinux_epoll_add(int epoll, int descriptor, unsigned int events, unsigned long long token) {
    return control(epoll, EPOLL_CTL_ADD, descriptor, events, token);
}

int clinux_epoll_change(int epoll, int descriptor, unsigned int events, unsigned long long token) {
    return control(epoll, EPOLL_CTL_MOD, descriptor, events, token);
}

int clinux_epoll_remove(int epoll, int descriptor) { return control(epoll, EPOLL_CTL_DEL, descriptor, 0, 0); }

int clinux_epoll_add_edge(int epoll, int descriptor, unsigned long long token) {
    return control(epoll, EPOLL_CTL_ADD, descriptor, EPOLLIN | EPOLLET, token);
}

int clinux_epoll_wait(int epoll, struct clinux_event *events, int count, int milliseconds) {
    return epoll_wait(epoll, (struct epoll_event *)events, count, milliseconds);
}

int clinux_eventfd_create(void) { return eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC); }

int clinux_eventfd_add_one(int descriptor) { return eventfd_write(descriptor, 1); }

unsigned long long clinux_eventfd_take(int descriptor) {
    eventfd_t count = 0;
    return eventfd_read(descriptor, &count) == 0 ? count : 0;
}

int clinux_accept(int listener, void *address, unsigned int *length) {
    return accept4(listener, (struct sockaddr *)address, length, SOCK_NONBLOCK | SOCK_CLOEXEC);
}

int clinux_has_peer_closed(int descriptor) {
    struct pollfd entry = {.fd = descriptor, .events = POLLRDHUP};
    return poll(&entry, 1, 0) > 0;
}

long clinux_receive(int descriptor, void *bytes, unsigned long count) {
    return syscall(SYS_recvfrom, descriptor, bytes, count, 0, NULL, NULL);
}

long clinux_send(int descriptor, const void *bytes, unsigned long count) {
    return syscall(SYS_sendto, descriptor, bytes, count, MSG_NOSIGNAL, NULL, 0);
}

int clinux_receive_datagrams(int descriptor, struct clinux_datagram *datagrams, unsigned int count) {
    return recvmmsg(descriptor, (struct mmsghdr *)datagrams, count, MSG_DONTWAIT, NULL);
}

int clinux_send_datagrams(int descriptor, struct clinux_datagram *datagrams, unsigned int count) {
    return sendmmsg(descriptor, (struct mmsghdr *)datagrams, count, MSG_DONTWAIT | MSG_NOSIGNAL);
}

int clinux_note_arrivals(int descriptor) {
    int on = 1;
    return setsockopt(descriptor, SOL_SOCKET, SO_TIMESTAMPNS, &on, sizeof on);
}

_Static_assert(CMSG_SPACE(sizeof(struct timespec)) <= CLINUX_ARRIVAL_BYTES, "an arrival takes more room");

unsigned long long clinux_arrival(const struct clinux_datagram *datagram) {
    struct msghdr *header = (struct msghdr *)&datagram->header;
    for (struct cmsghdr *part = CMSG_FIRSTHDR(header); part != NULL; part = CMSG_NXTHDR(header, part)) {
        if (part->cmsg_level != SOL_SOCKET || part->cmsg_type != SCM_TIMESTAMPNS) continue;
        struct timespec time;
        memcpy(&time, CMSG_DATA(part), sizeof time);
        if (time.tv_sec < 0) return 0;
        return (unsigned long long)time.tv_sec * 1000000000ull + (unsigned long long)time.tv_nsec;
    }
    return 0;
}

void clinux_name_thread(const char *name) { prctl(PR_SET_NAME, name, 0, 0, 0); }

const char *clinux_error_name(int number) { return strerrorname_np(number); }

const char *clinux_error_description(int number) { return strerrordesc_np(number); }

// A signal handler may be about to write while another thread stops watching, so the pipe is never closed: a closed
// and reused descriptor would get a byte that is not meant for it.
static int signal_pipe[2] = {-1, -1};
static _Atomic int signal_pipe_input = -1;
static struct sigaction previous_action[NSIG];
// Process ids plus one, so that 0 means that the signal has not arrived.
static _Atomic int last_sender[NSIG];

static void note_signal(int signal, siginfo_t *info, void *context) {
    (void)context;
    int saved = errno;
    atomic_store(&last_sender[signal], info->si_pid + 1);
    unsigned char number = (unsigned char)signal;
    // A full pipe holds 65,536 signals that nobody has looked at; one more says nothing new.
    ssize_t written = write(atomic_load(&signal_pipe_input), &number, 1);
    (void)written;
    errno = saved;
}

int clinux_signal_pipe(void) {
    if (signal_pipe[0] < 0) {
        int ends[2];
        if (pipe2(ends, O_NONBLOCK | O_CLOEXEC) != 0) return -1;
        signal_pipe[0] = ends[0];
        signal_pipe[1] = ends[1];
        atomic_store(&signal_pipe_input, ends[1]);
    }
    return signal_pipe[0];
}

int clinux_signal_watch(int signal) {
    struct sigaction action;
    memset(&action, 0, sizeof action);
    action.sa_sigaction = note_signal;
    action.sa_flags = SA_RESTART | SA_SIGINFO;
    sigemptyset(&action.sa_mask);
    return sigaction(signal, &action, &previous_action[signal]);
}

int clinux_signal_restore(int signal) { return sigaction(signal, &previous_action[signal], NULL); }

int clinux_signal_sender(int signal) { return atomic_load(&last_sender[signal]) - 1; }

int clinux_signal_ignore_pipe(void) {
    struct sigaction action;
    memset(&action, 0, sizeof action);
    action.sa_handler = SIG_IGN;
    sigemptyset(&action.sa_mask);
    return sigaction(SIGPIPE, &action, NULL);
}

int clinux_memfd_create(const char *name) { return memfd_create(name, MFD_CLOEXEC); }

int clinux_punch_hole(int descriptor, long offset, long count) {
    return fallocate(descriptor, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, count);
}

int clinux_collapse_huge_page(void *address) {
    // Older headers lack MADV_POPULATE_READ and MADV_COLLAPSE. A range without any page cannot be collapsed.
    enum { populate_read = 22, collapse = 25 };
    if (madvise(address, 4096, populate_read) != 0) return -1;
    return madvise(address, 2 << 20, collapse);
}

union descriptor_room {
    struct cmsghdr alignment;
    char bytes[CMSG_SPACE(CLINUX_DESCRIPTORS_MAX * sizeof(int))];
};

int clinux_send_descriptors(int socket, const int *descriptors, int count) {
    union descriptor_room room = {0};
    char byte = 0;
    struct iovec part = {&byte, 1};
    struct msghdr message = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = room.bytes, .msg_controllen = CMSG_SPACE(count * sizeof(int))};
    struct cmsghdr *header = CMSG_FIRSTHDR(&message);
    header->cmsg_level = SOL_SOCKET;
    header->cmsg_type = SCM_RIGHTS;
    header->cmsg_len = CMSG_LEN(count * sizeof(int));
    memcpy(CMSG_DATA(header), descriptors, count * sizeof(int));
    return sendmsg(socket, &message, MSG_DONTWAIT | MSG_NOSIGNAL) == 1 ? 0 : -1;
}

int clinux_receive_descriptors(int socket, int *descriptors, int peeks) {
    union descriptor_room room;
    char byte;
    struct iovec part = {&byte, 1};
    struct msghdr message = {.msg_iov = &part, .msg_iovlen = 1, .msg_control = room.bytes, .msg_controllen = sizeof room};
    long received = recvmsg(socket, &message, (peeks ? MSG_PEEK : 0) | MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
    if (received <= 0) return received == 0 || errno == EAGAIN ? 0 : -1;
    struct cmsghdr *header = CMSG_FIRSTHDR(&message);
    int count = header == NULL || header->cmsg_type != SCM_RIGHTS ? 0 : (header->cmsg_len - CMSG_LEN(0)) / sizeof(int);
    if (count > 0) memcpy(descriptors, CMSG_DATA(header), count * sizeof(int));
    if (!(message.msg_flags & MSG_CTRUNC)) return count;
    for (int index = 0; index < count; index++) close(descriptors[index]);
    errno = EMFILE;
    return -1;
}

static int redirect(posix_spawn_file_actions_t *actions, int output) {
    int error = posix_spawn_file_actions_adddup2(actions, output, STDOUT_FILENO);
    if (error == 0) error = posix_spawn_file_actions_adddup2(actions, output, STDERR_FILENO);
    if (error == 0) error = posix_spawn_file_actions_addopen(actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    if (error == 0) error = posix_spawn_file_actions_addclosefrom_np(actions, STDERR_FILENO + 1);
    return error;
}

int clinux_spawn(const char *path, char *const *arguments, char *const *environment, int output) {
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    sigset_t none;
    sigemptyset(&none);
    posix_spawn_file_actions_init(&actions);
    posix_spawnattr_init(&attributes);
    pid_t process = -1;
    int error = output < 0 ? 0 : redirect(&actions, output);
    if (error == 0) error = posix_spawnattr_setsigmask(&attributes, &none);
    if (error == 0) error = posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
    if (error == 0) error = posix_spawn(&process, path, &actions, &attributes, arguments, environment);
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&actions);
    errno = error;
    return error == 0 ? process : -1;
}

int clinux_pidfd_open(int process) { return (int)syscall(SYS_pidfd_open, process, 0); }

int clinux_pidfd_signal(int descriptor, int signal) { return (int)syscall(SYS_pidfd_send_signal, descriptor, signal, NULL, 0); }

int clinux_close_all_on_exec(void) {
    // Without a table of its own, the thread would pass on what another thread opens before the exec.
    return close_range(STDERR_FILENO + 1, ~0U, CLOSE_RANGE_CLOEXEC | CLOSE_RANGE_UNSHARE);
}

int clinux_parent_death_signal(void) {
    int signal = 0;
    prctl(PR_GET_PDEATHSIG, &signal);
    return signal;
}

void clinux_set_parent_death_signal(int signal) { prctl(PR_SET_PDEATHSIG, signal); }

// Swift's static Glibc overlay refers to hypotf, whose current symbol version needs glibc 2.35. This definition takes its
// place, so that the program starts with 2.34. hypotl has no new version.
__attribute__((visibility("hidden"))) float hypotf(float x, float y) { return (float)__builtin_hypotl(x, y); }
