/* clock: reads the monotonic clock. Unlike an event loop's clock, it also advances during a callback. */
#ifndef ASSENT_UTIL_CLOCK_H
#define ASSENT_UTIL_CLOCK_H

#include <stdint.h>

uint64_t clock_now_us(void);
uint64_t clock_now_ms(void);
/* Returns the milliseconds since 1970. Unlike the other two, this clock can jump. */
uint64_t clock_wall_ms(void);

enum { CLOCK_TEXT_SIZE = 40 };
/* Writes such a time as "2026-01-31T23:59:59.123Z", and returns `out`. */
const char *clock_format_wall(uint64_t wall_ms, char out[CLOCK_TEXT_SIZE]);

#endif
