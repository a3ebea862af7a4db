/* invariants: what must hold in the leader, the agent, its pools and the journal between two events.
 *
 * Only the simulator and the unit tests run these checks. The product has no hook for them: the linker puts the
 * wrappers in *_events.c around its entry points. A check changes nothing and allocates nothing. */
#ifndef ASSENT_TESTS_INVARIANTS_H
#define ASSENT_TESTS_INVARIANTS_H

#include <stdbool.h>
#include <stddef.h>

struct agent;
struct journal;
struct leader;

/* Returns how many items it has visited. The caller needs that size for invariants_are_due(), and the leader
 * has no count of its queued tasks. */
size_t invariants_check_leader(const struct leader *ld);
void invariants_check_agent(const struct agent *a);
void invariants_check_journal(const struct journal *j);

/* Gets each broken condition. The default prints it and aborts. If a replacement returns, the check goes on. */
extern void (*invariants_on_broken)(const char *file, int line, const char *condition);

#define MUST_HOLD(condition) ((condition) ? (void)0 : invariants_on_broken(__FILE__, __LINE__, #condition))

/* Returns whether to walk `n_items` after this event. A small state is walked every time. A large one waits for
 * a number of events in proportion to its size, so that a test that fills a table stays linear. */
bool invariants_are_due(size_t *n_skipped, size_t n_items);

/* Defines a wrapper that runs `check` after the function `name`, which returns `type`. */
#define CHECK_AFTER(type, name, parameters, arguments, check) \
    __typeof__(name) __real_##name, __wrap_##name;            \
    type __wrap_##name parameters                             \
    {                                                         \
        type result = __real_##name arguments;                \
        check;                                                \
        return result;                                        \
    }

#define CHECK_AFTER_VOID(name, parameters, arguments, check) \
    __typeof__(name) __real_##name, __wrap_##name;           \
    void __wrap_##name parameters                            \
    {                                                        \
        __real_##name arguments;                             \
        check;                                               \
    }

#endif
