/* session_open: opens a session, and issues the ids of transactions with or without one.
 *
 *   the client has                     a new transaction
 *   a session                          gets an id at once
 *   a session, and was frozen          waits for a heartbeat, because the session may have expired
 *   no session                         waits for an attempt to open one
 *   no session, and is in an outage    gets a private id at once; waits if it cannot use one, or after a freeze
 *
 * An outage begins when an attempt gets no answer within the connect timeout. It ends with the group's next
 * answer, which may be a refusal. The wait after a freeze lasts at most a second if the last request went
 * unanswered. During OUTAGE_FAILING (outage.h), a caller that needs the group gets an error instead of an id.
 */
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>
#include <utlist.h>

#include "libtx/client/requests/poller.h"
#include "libtx/client/session/session_internal.h"
#include "libtx/shared/util/thread.h"

enum { SLOW_OPENING_MS = 500 }; /* more than a handshake and an opening usually take */

/* Opening */

/* Asks for a session. The mutex must not be held: only one thread makes attempts, and so changes s->group. */
static int session_ask(struct app_session *s, uint32_t timeout_ms, uint64_t nonce, struct wire_session *out,
                       struct tx_error *e)
{
    struct wire_message m = {.type = WIRE_OPEN_SESSION};
    const struct wire_message *reply;
    struct rpc rpc;
    int rc;

    m.open_session = (struct wire_open_session){.nonce = nonce,
                                                .session_timeout_ms = s->session_timeout_ms,
                                                .transaction_timeout_ms = s->transaction_timeout_ms,
                                                .name = s->name,
                                                .group = s->group};
    rc = session_call(s, &rpc, &m, clock_now_ms() + timeout_ms, &reply, e);
    if (rc == TX_OK) {
        *out = reply->session;
        open_txns_apply_answer(&s->open_txns, out->session, &out->detection);
    }
    rpc_end(&rpc);
    return rc;
}

/* Switches to a new session. Pending acknowledgements are dropped, because the end of the old session has made
 * them unnecessary. */
static void session_adopt(struct app_session *s, const struct wire_session *w, uint64_t nonce)
{
    s->group = w->group;
    s->id = w->session;
    s->left_id = s->left_id != s->id ? s->left_id : 0; /* a new group counts its sessions anew */
    s->nonce = nonce;
    s->sequence = 0;
    s->beat_ms = s->leader_ms = clock_now_ms();
    s->leader = w->leader;
    s->acks_ms = s->retry_ms = 0;
    s->n_first_commits = 0;
    s->lost = false;
    s->doubt = false;
    session_release_acks(s);
    ranges_init(&s->acknowledged);
    ranges_init(&s->resolved);
    ranges_init(&s->over);
    copies_reset(s);
}

/* Counts the private ids from a number that no session reaches, so that session_alias() can keep their sequence
 * numbers. */
static void session_begin_outage(struct app_session *s, const struct txid *random)
{
    uint64_t number = TXID_PRIVATE | random->session >> 2;

    s->private_id = (struct txid){random->group | 1, number, number, random->nonce};
    s->is_in_outage = true;
    s->has_warned = false;
}

uint32_t session_request_timeout_ms(const struct app_session *s)
{
    /* Lengthen a very short timeout, because requests may follow without a pause. */
    uint32_t connect_ms = MAX(s->connect_timeout_ms, HEARTBEAT_MS);

    if (s->lost && !s->is_in_outage)
        return s->connect_timeout_ms;
    /* Allow for a new connection after a freeze, but not in an outage, because every begin waits meanwhile. */
    if (session_was_frozen(s))
        return rpcs_get_outage(s->rpcs) == OUTAGE_NONE ? connect_ms : HEARTBEAT_MS;
    return s->lost ? connect_ms : HEARTBEAT_MS;
}

int session_attempt(struct app_session *s, struct tx_error *e)
{
    uint32_t timeout_ms = session_request_timeout_ms(s);
    uint64_t asked_ms = clock_wall_ms(), begun_ms = clock_now_ms();
    bool was_in_outage = s->is_in_outage;
    struct wire_session w = {0};
    struct {
        uint64_t nonce;
        struct txid id;
    } random;
    struct tx_error failure;
    bool is_outage;
    int rc;

    pthread_mutex_unlock(&s->mutex);
    if (getrandom(&random, sizeof random, 0) != sizeof random)
        rc = err_set(&failure, TX_EIO, "no random numbers from the system");
    else
        rc = session_ask(s, timeout_ms, random.nonce, &w, &failure);
    is_outage = rpc_is_unanswered(rc) && !rpcs_is_denied(s->rpcs);
    pthread_mutex_lock(&s->mutex);
    session_note_contact(s, asked_ms, timeout_ms, rc);
    if (is_outage && !s->is_in_outage)
        session_begin_outage(s, &random.id);
    s->is_in_outage = is_outage;
    if (s->is_in_outage)
        s->outage = failure;
    if (rc != TX_OK)
        return err_set(e, rc, "open a session: %s", failure.msg);
    session_adopt(s, &w, random.nonce);
    /* ◆ Treat a slow answer as a sign of a snapshot. Its copies all send this nonce, and get one session. */
    if (was_in_outage || MAX(clock_now_ms() - begun_ms, clock_wall_ms() - asked_ms) >= SLOW_OPENING_MS) {
        copies_skip(s);
        /* Postpone the look-ups, because in a burst they would make other clients' openings time out. */
        copies_postpone(s);
    }
    return TX_OK;
}

/* Freezes. They are measured with the wall clock, because the monotonic one stands still while a machine is
 * suspended. If somebody sets the clock, that costs one heartbeat. */

void session_note_contact(struct app_session *s, uint64_t began_ms, uint32_t timeout_ms, int rc)
{
    uint64_t now = clock_wall_ms(), trust_ms = s->session_timeout_ms - s->session_timeout_ms / 4;
    uint64_t next_ms = (uint64_t)MAX(timeout_ms, s->lost ? s->connect_timeout_ms : 0) + 2 * HEARTBEAT_MS;
    bool has_overrun =
        now - began_ms >= (uint64_t)timeout_ms + HEARTBEAT_MS; /* shows a freeze, and no outage */

    if (!rpc_is_unanswered(rc) || rpcs_is_denied(s->rpcs))
        rpcs_note_answer(s->rpcs);
    else if (!has_overrun)
        rpcs_note_unanswered(s->rpcs, timeout_ms - (uint32_t)MIN(s->frozen_ms, timeout_ms));

    if (rc == TX_OK)
        s->trusted_until_ms = began_ms + trust_ms;
    else if (has_overrun)
        s->trusted_until_ms = 0;
    else if (rpcs_is_failing(s->rpcs)) /* notice a short freeze too, because the outage may end during it */
        s->trusted_until_ms = now + next_ms;
    else /* an outage: delay no begin until the next request has ended too */
        s->trusted_until_ms = now + MAX(trust_ms, next_ms);
}

bool session_was_frozen(const struct app_session *s)
{
    return clock_wall_ms() >= s->trusted_until_ms;
}

/* Waiting */

static void session_unlist(struct app_session *s, struct session_want *want)
{
    if (want->is_listed)
        DL_DELETE(s->wants, want);
    want->is_listed = false;
}

void session_wake_wants(struct app_session *s, const struct tx_error *failure)
{
    if (s->wants != NULL)
        pthread_cond_broadcast(&s->changed);
    while (s->wants != NULL) {
        if (failure != NULL)
            s->wants->failure = *failure;
        if (s->wants->waiter != NULL)
            poller_wake(s->wants->waiter);
        session_unlist(s, s->wants);
    }
}

/* Returns TX_OK if a caller that has found no trusted session may have an id now, or else SESSION_OPENING or an
 * error. */
static int session_judge_wait(struct app_session *s, const struct session_want *want, uint64_t now,
                              struct tx_error *e)
{
    bool must_ask = session_was_frozen(s) && now < want->thaw_until_ms;

    if (!s->lost) /* only the group's answer ends a session, because a freeze looks like an outage */
        return must_ask && !s->closing ? SESSION_OPENING : TX_OK;
    if (want->failure.code != TX_OK)
        return err_set(e, want->failure.code, "%s", want->failure.msg);
    if (s->closing)
        return err_set(e, TX_EINVAL, "the client is closing");
    if (s->is_in_outage && want->need == SESSION_OPTIONAL && !must_ask)
        return TX_OK;
    if (s->is_in_outage && (now >= want->until_ms || (rpcs_is_failing(s->rpcs) && !must_ask)))
        return err_set(e, s->outage.code, "open a session: %s", s->outage.msg);
    return session_start_keeper(s, e) == TX_OK ? SESSION_OPENING : TX_ENOMEM;
}

static void session_time_wait(struct app_session *s, struct session_want *want, uint64_t now)
{
    if (want->until_ms == 0) {
        want->until_ms = want->thaw_until_ms = now + s->connect_timeout_ms;
        if (rpcs_get_outage(s->rpcs) != OUTAGE_NONE)
            want->thaw_until_ms = MIN(want->until_ms, now + HEARTBEAT_MS);
    }
    if (now < want->until_ms) {
        want->due_ms = now < want->thaw_until_ms ? want->thaw_until_ms : want->until_ms;
        return;
    }
    want->due_ms = UINT64_MAX;
    /* Note the silence here too, because the next freeze may come before the keeper's request has ended. */
    if (session_was_frozen(s))
        rpcs_note_unanswered(s->rpcs, 0);
}

/* Lists the caller, or ends its wait. */
static int session_wait(struct app_session *s, struct session_want *want, struct tx_error *e)
{
    uint64_t now = clock_now_ms();
    int rc;

    session_time_wait(s, want, now);
    rc = session_judge_wait(s, want, now, e);
    if (rc != SESSION_OPENING) {
        session_unlist(s, want);
        want->until_ms = 0;
        want->failure.code = TX_OK;
    } else if (!want->is_listed) {
        want->is_listed = true;
        DL_APPEND(s->wants, want);
        pthread_cond_broadcast(&s->changed);
    }
    return rc;
}

void session_stop_wanting(struct app_session *s, struct session_want *want)
{
    pthread_mutex_lock(&s->mutex);
    session_unlist(s, want);
    pthread_mutex_unlock(&s->mutex);
}

/* Ids */

static int session_issue(struct app_session *s, struct session_want *want, struct txid *id, struct tx_error *e)
{
    bool is_ready = !s->lost && want->until_ms == 0 && !session_was_frozen(s);
    int rc = is_ready ? TX_OK : session_wait(s, want, e);

    if (rc != TX_OK)
        return rc;
    if (want->need == SESSION_REQUIRED && rpcs_is_failing(s->rpcs))
        return rpcs_explain_outage(s->rpcs, e);
    if (s->lost) {
        s->private_id.sequence++;
        /* ◆ Draw a nonce for each id. Copies from a memory snapshot count alike, and must share no receipt. */
        (void)!getrandom(&s->private_id.nonce, sizeof s->private_id.nonce, 0);
        *id = s->private_id;
    } else {
        copies_look_for_signs(s);
        *id = (struct txid){s->group, s->id, ++s->sequence, s->nonce};
    }
    return TX_OK;
}

int session_begin(struct app_session *s, enum session_need need, uint64_t deadline_ms, struct txid *id,
                  struct tx_error *e)
{
    uint64_t until_ms = deadline_ms != 0 ? deadline_ms : UINT64_MAX;
    struct session_want want = {.need = need};
    int cancel_state = thread_block_cancel(), rc;

    pthread_mutex_lock(&s->mutex);
    while ((rc = session_issue(s, &want, id, e)) == SESSION_OPENING && clock_now_ms() < until_ms)
        thread_wait_until(&s->changed, &s->mutex, MIN(want.due_ms, until_ms));
    if (rc == SESSION_OPENING) {
        session_unlist(s, &want);
        rc = err_set(e, TX_ETIMEOUT, "no coordinator has answered before the deadline, see txadmin doctor");
    }
    pthread_mutex_unlock(&s->mutex);
    thread_restore_cancel(cancel_state);
    return rc;
}

int session_try_begin(struct app_session *s, enum session_need need, struct session_want *want,
                      struct waiter *w, struct txid *id, struct tx_error *e)
{
    int rc;

    pthread_mutex_lock(&s->mutex);
    want->need = need;
    want->waiter = w;
    rc = session_issue(s, want, id, e);
    pthread_mutex_unlock(&s->mutex);
    return rc;
}

struct txid session_alias(struct app_session *s, const struct txid *id)
{
    struct txid alias = *id;

    pthread_mutex_lock(&s->mutex);
    if (txid_is_private(id))
        alias = (struct txid){s->group, s->id, id->sequence, s->nonce};
    pthread_mutex_unlock(&s->mutex);
    return alias;
}

/* Outages */

bool session_is_in_outage(struct app_session *s)
{
    bool is_in_outage;

    pthread_mutex_lock(&s->mutex);
    is_in_outage = s->is_in_outage;
    pthread_mutex_unlock(&s->mutex);
    return is_in_outage;
}

int session_explain_outage(struct app_session *s, const char *what, struct tx_error *e)
{
    int rc;

    pthread_mutex_lock(&s->mutex);
    rc = err_set(e, s->outage.code, "%s needs a session from the start: %s", what, s->outage.msg);
    pthread_mutex_unlock(&s->mutex);
    return rc;
}

bool session_take_warning(struct app_session *s, struct tx_error *warning)
{
    bool is_due;

    pthread_mutex_lock(&s->mutex);
    is_due = !s->has_warned;
    if (is_due)
        err_set(warning, TX_OK,
                "still trying to open a session; until then, a transaction can write to only "
                "one database: %s",
                s->outage.msg);
    s->has_warned = true;
    pthread_mutex_unlock(&s->mutex);
    return is_due;
}
