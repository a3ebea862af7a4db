/* sim_sabotage_hold: breaks the leader's rules of a hold on purpose. sim_hold.c breaks the holder's. */
#include "coordinator/leader/pause/backlog.h"
#include "coordinator/leader/pause/commit_pause.h"
#include "tests/sim/sim.h"

__typeof__(commit_pause_delay) __real_commit_pause_delay, __wrap_commit_pause_delay;
__typeof__(backlog_find) __real_backlog_find, __wrap_backlog_find;

bool __wrap_commit_pause_delay(struct leader *d, struct leader_txn *f)
{
    return sim_options.sabotage != SABOTAGE_NO_HOLD && __real_commit_pause_delay(d, f);
}

struct leader_txn *__wrap_backlog_find(const struct leader *d, const struct active_pause *p, uint64_t until_ms,
                                       struct backlog *last)
{
    return sim_options.sabotage != SABOTAGE_HOLD_UNFINISHED ? __real_backlog_find(d, p, until_ms, last) : NULL;
}
