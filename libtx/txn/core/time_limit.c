/* time_limit: computes when a transaction expires, and explains why it has. */
#include "libtx/txn/core/time_limit.h"

#include <limits.h>
#include <sys/param.h>

#include "libtx/shared/util/clock.h"

/* The coordinators are to blame for a timeout if they have been silent for half of it, within these bounds. */
enum { LEAST_SILENCE_MS = 100, MOST_SILENCE_MS = 1000 };

static bool txn_ends_at_deadline(const struct txn *t)
{
    return t->deadline_ms != 0 && t->deadline_ms <= t->begun_ms + t->timeout_ms;
}

uint64_t txn_expires_ms(const struct txn *t)
{
    return txn_ends_at_deadline(t) ? t->deadline_ms : t->begun_ms + t->timeout_ms;
}

bool txn_is_expired(const struct txn *t)
{
    return clock_now_ms() >= txn_expires_ms(t);
}

bool txn_is_past_deadline(const struct txn *t)
{
    return t->deadline_ms != 0 && clock_now_ms() >= t->deadline_ms;
}

uint64_t txn_limit_wait(const struct txn *t, uint64_t until_ms)
{
    uint64_t earliest_ms;

    if (t->deadline_ms == 0)
        return until_ms;
    earliest_ms = clock_now_ms() + LATE_WAIT_MS;
    return MIN(until_ms, MAX(t->deadline_ms, earliest_ms));
}

unsigned txn_time_left_ms(const txn *t)
{
    uint64_t now = clock_now_ms(), expires_ms = txn_expires_ms(t);

    return expires_ms > now ? (unsigned)MIN(expires_ms - now, UINT_MAX) : 0;
}

/* Agents and services get the timeout with a branch or a call, and would not learn of a change. */
int txn_set_timeout(txn *t, unsigned timeout_ms)
{
    bool is_unused;

    if (t == NULL || client_check_process(t->client, NULL) != TX_OK || t->over)
        return TX_EINVAL;
    pthread_mutex_lock(&t->client->mutex);
    is_unused = t->n_branches == 0 && t->lock_requests == 0 && t->calls.n == 0;
    if (is_unused)
        t->timeout_ms = timeout_ms != 0 ? timeout_ms : t->client->transaction_timeout_ms;
    pthread_mutex_unlock(&t->client->mutex);
    expiry_move(&t->expiry, txn_expires_ms(t));
    return is_unused ? TX_OK : TX_EINVAL;
}

/* Blames the coordinators whatever the transaction was waiting for, because their silence also keeps the rows
 * of other transactions locked. */
const char *tx_explain_timeout(tx_client *client, unsigned timeout_ms)
{
    unsigned least_ms = MIN(MAX(timeout_ms / 2, LEAST_SILENCE_MS), MOST_SILENCE_MS);

    if (rpcs_get_silence_ms(client->rpcs) < least_ms)
        return NULL;
    return "the coordinators do not answer, see txadmin doctor";
}

struct tx_cause txn_time_out(struct txn *t, const char *resource, struct tx_error *e)
{
    uint64_t age_ms = clock_now_ms() - t->begun_ms;
    const char *outage = tx_explain_timeout(t->client, (unsigned)MIN(age_ms, t->timeout_ms));

    t->is_timed_out = true;
    if (!txn_ends_at_deadline(t))
        err_set(e, TX_EROLLBACK,
                "rolled back: the transaction is %llu ms old, and has exceeded its timeout of %u ms; %s",
                (unsigned long long)age_ms, (unsigned)t->timeout_ms,
                outage != NULL ? outage : "shorten it, or raise the timeout");
    else
        err_set(e, TX_EROLLBACK, "rolled back: the deadline has passed%s%s%s%s",
                *resource != '\0' ? " while waiting for " : "", resource, outage != NULL ? "; " : "",
                outage != NULL ? outage : "");
    return cause_blame((struct tx_cause){.is_temporary = outage != NULL || txn_ends_at_deadline(t)}, resource);
}
