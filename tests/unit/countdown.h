/* countdown: the n-th allocation that the product makes fails. Unit tests are linked with the product's objects
 * as they are but for the names of the C library's allocating functions (countdown.names), so what a test or
 * another library allocates is not counted.
 *
 * A test may set it itself. And with ASSENT_COUNTDOWN in the environment a program does not run its tests once,
 * but each of them many times, every time with another n, in a process of its own (`make mallocs`). The test
 * may fail then, as it does not get what it asked for; but the product must not crash, hang, stumble over an
 * assert or make a sanitizer speak up. It may stop by memory_exhausted(), and in no other way; and where the
 * test has passed nevertheless, nothing may have leaked.
 *
 *   ASSENT_COUNTDOWN=0        every n of every test
 *   ASSENT_COUNTDOWN=300      as many as 300 ms a test allow, spread evenly over all; ASSENT_SEED=1 are others
 *   ASSENT_COUNTDOWN=test:7   that test alone, with the seventh, before your eyes
 */
#ifndef TESTS_COUNTDOWN_H
#define TESTS_COUNTDOWN_H

#include <stdbool.h>

/* From here on the n-th allocation fails, that one alone; 0: none. Counts from 1 anew. */
void countdown_set(long n);
/* What has been allocated, or not, since. */
long countdown_seen(void);
/* How long to wait for what should come after so many milliseconds at most: not for long where it may never. */
int countdown_patience(int ms);

#endif
