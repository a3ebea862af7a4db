/* standby: finds out whether the synchronous standby has what the server has done; see driver.h.
 *
 * Normally PREPARE and COMMIT PREPARED answer only when the standby has them, too. But on a cancel, on a
 * timeout or at a restart the server stops waiting early. Then it answers with success and a warning, or not at
 * all, although the change is done locally. pg_prepared_xacts and pg_xact_status() also show the local state,
 * even while the server still waits. A failover would undo the change. So the agent trusts only an answer
 * without that warning. Any other result counts only once the standby has all that the server has written so
 * far:
 *
 *     is there a standby? ─▶ no: nothing more to do
 *      └─▶ prepare an empty branch, and roll it back; the rollback waits for the standby
 *           └─▶ no room for a prepared transaction: create and remove a large object instead
 *
 * A rollback never waits for replay, so for PG_LEVEL_APPLY the agent commits the empty branch instead.
 * Consumers of logical decoding see an empty transaction for each of these commits, and nothing of a rollback.
 * If the server dies between the two steps, recovery rolls the branch back, because its name has TXID_TRIAL
 * (txid.h). statement_timeout limits the wait, because it interrupts ROLLBACK PREPARED and COMMIT PREPARED. It
 * does not interrupt PREPARE or COMMIT; their sessions would go on waiting after the agent has given up. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>

#include "participant/postgresql/driver.h"

#define STANDBY_WAIT                                                   \
    "SELECT pg_catalog.set_config('synchronous_commit', '%s', false)," \
    " pg_catalog.set_config('client_min_messages', 'warning', false)," \
    " pg_catalog.set_config('statement_timeout', '5s', false)"
#define STANDBY_RESET "RESET synchronous_commit", "RESET client_min_messages", "RESET statement_timeout"

/* Positions and numbers of the results in the replies to standby_try() (TRIAL_*) and standby_try_object()
 * (OBJECT_*). */
enum { TRIAL_PREPARE = 2, TRIAL_END = 4, TRIAL_RESULTS = 8, OBJECT_DONE = 1, OBJECT_RESULTS = 5 };

bool rm_pg_standby_gave_up(struct pg_conn *c)
{
    bool gave_up = c->gave_up;

    c->gave_up = false;
    return gave_up;
}

void rm_pg_standby_ask(struct pg_conn *c)
{
    rm_pg_send(c, "SELECT pg_catalog.current_setting('synchronous_standby_names') OPERATOR(pg_catalog.<>) ''");
}

static const char *standby_trial_end(enum pg_level level)
{
    return level == PG_LEVEL_APPLY ? "COMMIT PREPARED" : "ROLLBACK PREPARED";
}

/* Prepares an empty branch and ends it. Returns false if it cannot name the branch, because the group is
 * not known yet or there is no random number. */
static bool standby_try(struct pg_conn *c, enum pg_level level)
{
    char prepare[2 * GID_SIZE], end[2 * GID_SIZE], wait[sizeof STANDBY_WAIT + 16], gid[GID_SIZE + 64];
    const char *const batch[TRIAL_RESULTS] = {
        "BEGIN", "SET LOCAL synchronous_commit = local", prepare, wait, end, STANDBY_RESET};
    uint64_t nonce;

    if (c->rm->prefix[0] == '\0' || getrandom(&nonce, sizeof nonce, 0) != (ssize_t)sizeof nonce)
        return false;
    snprintf(gid, sizeof gid, "%s" PG_WAIT_NAME "%016" PRIx64 "-1", c->rm->prefix, TXID_TRIAL, nonce);
    snprintf(prepare, sizeof prepare, "PREPARE TRANSACTION '%s'", gid);
    snprintf(wait, sizeof wait, STANDBY_WAIT, pg_level_setting(level));
    snprintf(end, sizeof end, "%s '%s'", standby_trial_end(level), gid);
    (void)rm_pg_standby_gave_up(c);
    rm_pg_send_batch(c, batch, TRIAL_RESULTS);
    return true;
}

static void standby_try_object(struct pg_conn *c, enum pg_level level)
{
    char wait[sizeof STANDBY_WAIT + 16];
    const char *const batch[OBJECT_RESULTS] = {wait, "SELECT pg_catalog.lo_unlink(pg_catalog.lo_creat(-1))",
                                               STANDBY_RESET};

    snprintf(wait, sizeof wait, STANDBY_WAIT, pg_level_setting(level));
    (void)rm_pg_standby_gave_up(c);
    rm_pg_send_batch(c, batch, OBJECT_RESULTS);
}

enum pg_standby rm_pg_standby_replied(struct pg_conn *c, const struct pg_reply *reply, enum pg_level level)
{
    const char *there = reply->n == 1 ? rm_pg_value(reply->results[0], 0) : NULL;
    bool done = false;

    if (there != NULL && strcmp(there, "f") == 0)
        return PG_STANDBY_HAS;
    if (there != NULL)
        return standby_try(c, level) ? PG_STANDBY_ASKED : PG_STANDBY_LACKS;
    if (reply->n == TRIAL_RESULTS && rm_pg_is_sqlstate(reply->results[TRIAL_PREPARE], "53200")) {
        standby_try_object(c, level);
        return PG_STANDBY_ASKED;
    }
    if (reply->n == TRIAL_RESULTS)
        done = rm_pg_is_tag(reply->results[TRIAL_END], standby_trial_end(level));
    else if (reply->n == OBJECT_RESULTS)
        done = rm_pg_value(reply->results[OBJECT_DONE], 0) != NULL;
    return done && !rm_pg_standby_gave_up(c) ? PG_STANDBY_HAS : PG_STANDBY_LACKS;
}
