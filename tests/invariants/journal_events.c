/* Checks the journal after each request, and after each step of its thread. */
#include "participant/journal/applier.h"
#include "participant/journal/orphans.h"
#include "participant/journal/replay.h"
#include "participant/journal/requests.h"
#include "participant/journal/writer.h"
#include "tests/invariants/invariants.h"

/* A replay runs some of the steps while the state is only half rebuilt. */
static _Thread_local bool is_replaying;

static void check(const struct journal *j)
{
    if (!is_replaying)
        invariants_check_journal(j);
}

__typeof__(journal_replay) __real_journal_replay, __wrap_journal_replay;

int __wrap_journal_replay(struct journal *j, uint64_t now_ms, struct tx_error *e)
{
    int rc;

    is_replaying = true;
    rc = __real_journal_replay(j, now_ms, e);
    is_replaying = false;
    if (rc == TX_OK)
        check(j);
    return rc;
}

CHECK_AFTER(int, journal_add, (struct journal * j, const struct tx_change *change, struct tx_error *e),
            (j, change, e), check(j))
CHECK_AFTER(int, journal_prepare, (struct journal * j, const char *branch, struct tx_error *e), (j, branch, e),
            check(j))
CHECK_AFTER(int, journal_commit, (struct journal * j, const char *branch, struct tx_error *e), (j, branch, e),
            check(j))
CHECK_AFTER(int, journal_rollback, (struct journal * j, const char *branch, struct tx_error *e), (j, branch, e),
            check(j))
CHECK_AFTER(bool, journal_compose, (struct journal * j, uint64_t now_ms), (j, now_ms), check(j))
CHECK_AFTER_VOID(journal_finish_write, (struct journal * j, int forced), (j, forced), check(j))
CHECK_AFTER_VOID(journal_check_orphans, (struct journal * j, uint64_t group), (j, group), check(j))
CHECK_AFTER_VOID(journal_apply, (struct journal * j), (j), check(j))
