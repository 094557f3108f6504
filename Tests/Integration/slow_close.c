// For LD_PRELOAD: makes a process run its exit handlers while another thread is closing a TLS connection.
// That thread pauses before the Nth lock that it takes after SSL_shutdown, where N is PAUSE_AT_LOCK.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define NEXT(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

static __thread int locks_left;
static sem_t paused, exited, freed;

static void wait_for(sem_t *event) {
    struct timespec deadline;
    clock_gettime(CLOCK_REALTIME, &deadline);
    deadline.tv_sec += 1;
    sem_timedwait(event, &deadline);
}

__attribute__((constructor)) static void start(void) {
    sem_init(&paused, 0, 0);
    sem_init(&exited, 0, 0);
    sem_init(&freed, 0, 0);
}

static void count_lock(void) {
    if (locks_left == 0 || --locks_left > 0) return;
    fputs("paused\n", stderr);
    sem_post(&paused);
    wait_for(&exited);
}

int pthread_rwlock_rdlock(pthread_rwlock_t *lock) {
    count_lock();
    return NEXT(pthread_rwlock_rdlock)(lock);
}

int pthread_rwlock_wrlock(pthread_rwlock_t *lock) {
    count_lock();
    return NEXT(pthread_rwlock_wrlock)(lock);
}

int SSL_shutdown(void *connection) {
    locks_left = atoi(getenv("PAUSE_AT_LOCK"));
    return NEXT(SSL_shutdown)(connection);
}

void SSL_free(void *connection) {
    NEXT(SSL_free)(connection);
    sem_post(&freed);
}

void exit(int status) {
    wait_for(&paused);
    NEXT(exit)(status);
    abort();
}

// Destructors run after the handlers of atexit.
__attribute__((destructor)) static void finish(void) {
    sem_post(&exited);
    wait_for(&freed);
}
