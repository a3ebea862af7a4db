/* clock: reads the monotonic clock. Unlike an event loop's clock, it also advances during a callback. */
#ifndef ASSENT_UTIL_CLOCK_H
#define ASSENT_UTIL_CLOCK_H

#include <stdint.h>

uint64_t clock_now_us(void);
uint64_t clock_now_ms(void);
/* Returns the milliseconds since 1970. Unlike the other two, this clock can jump. */
uint64_t clock_wall_ms(void);

#endif
