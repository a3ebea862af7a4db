/*
 * stopped_clock: lets a test stop its thread's monotonic clock, and move it by hand. Other threads keep the
 * real one. Include it in only one file of a program.
 *
 * No timer expires while the clock stands. So if an operation ends, it has waited for no timer, however busy
 * the machine is. If it does wait for one, the clock runs out: it jumps past every deadline, and the test
 * fails.
 */
#ifndef ASSENT_TESTS_STOPPED_CLOCK_H
#define ASSENT_TESTS_STOPPED_CLOCK_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "tests/lib/test.h"

enum { STOPPED_CLOCK_JUMP_MS = 600000 };

static _Thread_local struct {
    uint64_t now_ms;      /* 0: the clock runs */
    uint64_t runs_out_ms; /* on the real clock */
} stopped_clock;

static inline uint64_t stopped_clock_real_ms(void)
{
    struct timespec t;

    (void)syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

/* Stops the clock. It runs out after `patience_ms` of real time. */
static inline void stopped_clock_begin(int patience_ms)
{
    stopped_clock.now_ms = stopped_clock_real_ms();
    stopped_clock.runs_out_ms = stopped_clock.now_ms + (uint64_t)patience_ms;
}

/* Returns false if the clock was not stopped, or has run out. */
static inline bool stopped_clock_stands(void)
{
    return stopped_clock.now_ms != 0 && stopped_clock_real_ms() < stopped_clock.runs_out_ms;
}

static inline void stopped_clock_move(unsigned ms)
{
    if (stopped_clock.now_ms != 0)
        stopped_clock.now_ms += ms;
}

/* Returns to the real clock. It also serves as a cmocka teardown, and then `state` is unused. */
FIXTURE(stopped_clock_end)
{
    stopped_clock.now_ms = 0;
}

/* Replaces the C library's function, also for libuv. */
__attribute__((visibility("default"))) int clock_gettime(clockid_t clock, struct timespec *t)
{
    uint64_t ms = stopped_clock.now_ms;

    if (ms == 0 || (clock != CLOCK_MONOTONIC && clock != CLOCK_MONOTONIC_COARSE))
        return (int)syscall(SYS_clock_gettime, clock, t);
    if (!stopped_clock_stands())
        ms = stopped_clock_real_ms() + STOPPED_CLOCK_JUMP_MS;
    t->tv_sec = (time_t)(ms / 1000);
    t->tv_nsec = (long)(ms % 1000) * 1000000;
    return 0;
}

#endif
