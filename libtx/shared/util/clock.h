/* clock: reads the monotonic clock. Unlike an event loop's clock, it also advances during a callback. */
#ifndef ASSENT_UTIL_CLOCK_H
#define ASSENT_UTIL_CLOCK_H

#include <stdint.h>

uint64_t clock_now_us(void);
uint64_t clock_now_ms(void);

#endif
