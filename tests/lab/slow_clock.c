// Preloaded into a node, it makes the monotonic clock run at CLOCK_RATE times its speed, and stretches timeouts to match.
// A node with that share of a core then pays as much for its timers as a node with a whole core.
// That includes the timeouts of futexes, on which Rust's threads wait.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <limits.h>
#include <linux/futex.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { FUTEX_OPERATION = 1, FUTEX_TIMEOUT = 3, SYSCALL_ARGUMENTS = 6 };

static double rate = 1;
static int (*real_clock_gettime)(clockid_t, struct timespec *);
static int (*real_epoll_wait)(int, struct epoll_event *, int, int);
static long (*real_syscall)(long, ...);

__attribute__((constructor)) static void start(void) {
    const char *given = getenv("CLOCK_RATE");
    if (given) rate = atof(given);
    real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    real_epoll_wait = dlsym(RTLD_NEXT, "epoll_wait");
    real_syscall = dlsym(RTLD_NEXT, "syscall");
}

static struct timespec scaled(struct timespec time, long double factor) {
    long double seconds = (time.tv_sec + time.tv_nsec / 1e9L) * factor;
    time_t whole = seconds;
    return (struct timespec){.tv_sec = whole, .tv_nsec = (seconds - whole) * 1e9L};
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    int status = real_clock_gettime(clock, time);
    if (status == 0 && clock == CLOCK_MONOTONIC) *time = scaled(*time, rate);
    return status;
}

int epoll_wait(int poll, struct epoll_event *events, int count, int timeout_ms) {
    if (timeout_ms > 0 && timeout_ms / rate < INT_MAX - 1) timeout_ms = timeout_ms / rate + 1;
    return real_epoll_wait(poll, events, count, timeout_ms);
}

long syscall(long number, ...) {
    long words[SYSCALL_ARGUMENTS];
    va_list list;
    va_start(list, number);
    for (int at = 0; at < SYSCALL_ARGUMENTS; at++) words[at] = va_arg(list, long);
    va_end(list);

    int operation = words[FUTEX_OPERATION] & ~FUTEX_PRIVATE_FLAG;
    int waits = number == SYS_futex && (operation == FUTEX_WAIT || operation == FUTEX_WAIT_BITSET);
    struct timespec timeout;
    if (waits && words[FUTEX_TIMEOUT]) {
        // Both clocks start at zero, so deadlines scale as durations do.
        timeout = scaled(*(struct timespec *)words[FUTEX_TIMEOUT], 1.0L / rate);
        words[FUTEX_TIMEOUT] = (long)&timeout;
    }
    return real_syscall(number, words[0], words[1], words[2], words[3], words[4], words[5]);
}
