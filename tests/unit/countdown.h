/*
 * countdown: makes the product's n-th allocation fail.
 *
 * Unit tests link the product's objects with the C library's allocating functions renamed (countdown.names). So
 * allocations by a test or another library are not counted.
 *
 * A test may set the countdown itself. With ASSENT_COUNTDOWN in the environment, a program runs each test many
 * times, each time with another n and in a new process (`make mallocs`). The test may then fail, but the
 * product must not crash, hang, fail an assert or trigger a sanitizer. It may stop only through
 * memory_exhausted(). If the test still passes, nothing may have leaked.
 *
 *     ASSENT_COUNTDOWN=0        every n of every test
 *     ASSENT_COUNTDOWN=300      an even sample of n, for 300 ms a test; ASSENT_SEED=1 picks another sample
 *     ASSENT_COUNTDOWN=test:7   only that test, with n = 7, and shows its output
 */
#ifndef TESTS_COUNTDOWN_H
#define TESTS_COUNTDOWN_H

#include <stdbool.h>

/* Restarts the count. Only the n-th allocation from now will fail, or none if n is 0. */
void countdown_set(long n);
/* Returns the number of allocations attempted since countdown_set(). */
long countdown_seen(void);
/* Returns the timeout `ms`, or a shorter one if a failed allocation may keep the event from ever happening. */
int countdown_patience(int ms);

#endif
