/* rm_clock_kit: a clock that the test moves. Its functions take the place of libuv's own. */
#ifndef ASSENT_TESTS_RM_CLOCK_KIT_H
#define ASSENT_TESTS_RM_CLOCK_KIT_H

#include <stdbool.h>
#include <uv.h>

enum { KIT_TIMERS = 16 };

static struct {
    uint64_t now;
    struct kit_timer {
        uv_timer_t *timer;
        uv_timer_cb cb;
        uint64_t due, repeat;
    } timers[KIT_TIMERS];
} kit_clock = {.now = 1000000};

uint64_t uv_now(const uv_loop_t *loop)
{
    (void)loop;
    return kit_clock.now;
}

static inline struct kit_timer *kit_timer_of(const uv_timer_t *timer)
{
    struct kit_timer *t = kit_clock.timers;

    while (t < kit_clock.timers + KIT_TIMERS && t->timer != timer)
        t++;
    return t < kit_clock.timers + KIT_TIMERS ? t : NULL;
}

int uv_timer_stop(uv_timer_t *timer)
{
    struct kit_timer *t = kit_timer_of(timer);

    if (t != NULL)
        t->timer = NULL;
    return 0;
}

int uv_timer_start(uv_timer_t *timer, uv_timer_cb cb, uint64_t timeout, uint64_t repeat)
{
    uv_timer_stop(timer);
    *kit_timer_of(NULL) = (struct kit_timer){timer, cb, kit_clock.now + timeout, repeat};
    return 0;
}

/* Runs one timer that is due; false: none is. */
static inline bool kit_fire(void)
{
    for (struct kit_timer *t = kit_clock.timers; t < kit_clock.timers + KIT_TIMERS; t++) {
        uv_timer_t *timer = t->timer;

        if (timer == NULL || t->due > kit_clock.now)
            continue;
        t->due = kit_clock.now + t->repeat;
        if (t->repeat == 0)
            t->timer = NULL;
        t->cb(timer);
        return true;
    }
    return false;
}

/* Moves the clock to the next timer, but not beyond `end`. */
static inline void kit_advance(uint64_t end)
{
    for (const struct kit_timer *t = kit_clock.timers; t < kit_clock.timers + KIT_TIMERS; t++) {
        if (t->timer != NULL && t->due < end)
            end = t->due;
    }
    kit_clock.now = end;
}

#endif
