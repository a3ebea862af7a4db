/* session: collects acknowledgements, runs the keeper, and closes the session. session_open.c opens it. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "libtx/client/session/session_internal.h"
#include "libtx/shared/util/thread.h"

enum {
    ACK_DELAY_MS = 200, /* how long an acknowledgement may wait for a request that carries it */
    FIRST_COMMITS = 16, /* a session acknowledges its first commits at once, in case the program exits */
    HEARTBEAT_RETRY_MS = 200,
    CLOSE_MS = 2000,
    CLOSING_POLL_MS = 250, /* how often the keeper's request checks whether the client is closing */
    KEEPALIVES = 4,        /* heartbeats per session timeout */
};

int session_call(struct app_session *s, struct rpc *rpc, const struct wire_message *m, uint64_t deadline_ms,
                 const struct wire_message **reply, struct tx_error *e)
{
    struct waiter *w = rpcs_waiter_take(s->rpcs);
    uint64_t frozen_ms = 0;
    bool is_closing = false;
    int rc;

    rpc->rpcs = NULL;
    while ((rc = rpc_try(rpc, s->rpcs, w, m, NULL, deadline_ms, reply, e)) == RPC_PENDING && !is_closing) {
        uint64_t due_ms = rpc_due_ms(rpc), poll_ms = clock_now_ms() + CLOSING_POLL_MS;

        rpcs_wait(s->rpcs, w, NULL, 0, MIN(due_ms, poll_ms));
        if (clock_now_ms() > poll_ms + CLOSING_POLL_MS)
            frozen_ms += clock_now_ms() - poll_ms;
        pthread_mutex_lock(&s->mutex);
        s->frozen_ms = frozen_ms;
        is_closing = s->closing;
        pthread_mutex_unlock(&s->mutex);
    }
    if (rc == RPC_PENDING) {
        rpc_end(rpc);
        rc = err_set(e, TX_EINVAL, "the client is closing");
    }
    rpcs_waiter_give(s->rpcs, w);
    return rc;
}

/* Ends a long sleep of the background thread. The caller must hold the mutex. */
static void session_wake(struct app_session *s)
{
    if (s->sleeps_long)
        pthread_cond_broadcast(&s->changed);
    s->sleeps_long = false;
}

void session_doubt(struct app_session *s, uint64_t session)
{
    pthread_mutex_lock(&s->mutex);
    if (session == s->id)
        s->doubt = true;
    session_wake(s); /* the background thread may have a verdict to resend */
    pthread_mutex_unlock(&s->mutex);
}

void session_lost(struct app_session *s, uint64_t session)
{
    pthread_mutex_lock(&s->mutex);
    if (session == s->id) {
        s->lost = true;
        open_txns_forget_report(&s->open_txns);
    }
    pthread_mutex_unlock(&s->mutex);
}

static void session_note_leader(struct app_session *s, const struct wire_leader *leader)
{
    pthread_mutex_lock(&s->mutex);
    s->leader = *leader;
    s->leader_ms = clock_now_ms();
    pthread_mutex_unlock(&s->mutex);
}

struct wire_leader session_get_leader(struct app_session *s, uint64_t at_ms)
{
    struct wire_leader leader;

    pthread_mutex_lock(&s->mutex);
    leader = (struct wire_leader){s->leader.term, s->leader.wall_ms + at_ms - s->leader_ms};
    pthread_mutex_unlock(&s->mutex);
    return leader;
}

/* copies of this process */

void session_leave(struct app_session *s)
{
    s->left_id = s->id;
    s->lost = true;
    open_txns_forget_report(&s->open_txns);
}

void session_taken(struct app_session *s, uint64_t session)
{
    pthread_mutex_lock(&s->mutex);
    if (session == s->id)
        session_leave(s);
    pthread_mutex_unlock(&s->mutex);
}

void session_suspect_copy(struct app_session *s, uint64_t session)
{
    pthread_mutex_lock(&s->mutex);
    if (session == s->id && !s->lost) {
        s->copies.is_suspected = true;
        copies_hurry(s);
        pthread_cond_broadcast(&s->changed);
    }
    pthread_mutex_unlock(&s->mutex);
}

static bool session_awaits_contest(struct app_session *s)
{
    copies_hurry(s);
    return !s->lost && copies_is_contested(&s->copies) && !rpcs_is_failing(s->rpcs);
}

bool session_is_contested(struct app_session *s, uint64_t session)
{
    bool is_contested;

    pthread_mutex_lock(&s->mutex);
    is_contested = session == s->id && session_awaits_contest(s);
    pthread_mutex_unlock(&s->mutex);
    return is_contested;
}

int session_check_kept(struct app_session *s, uint64_t session, struct tx_error *e)
{
    bool has_left;

    pthread_mutex_lock(&s->mutex);
    has_left = session == s->left_id;
    pthread_mutex_unlock(&s->mutex);
    return has_left ? err_set(e, TX_ESESSION, SESSION_TAKEN_TEXT) : TX_OK;
}

/* acknowledgements */

/* Wakes the background thread only from a long sleep: on a busy client, that thread wakes up by itself every
 * ACK_DELAY_MS. */
void session_has_acks(struct app_session *s)
{
    if (s->acks_ms == 0)
        s->acks_ms = clock_now_ms();
    session_wake(s);
}

void session_note_finished(struct app_session *s, const struct txid *id, uint16_t branch)
{
    pthread_mutex_lock(&s->mutex);
    if (id->session == s->id && !s->lost) {
        finished_branches_add(&s->finished, (struct finished_branch){id->sequence, branch},
                              clock_now_ms() + ACK_DELAY_MS);
        session_wake(s);
    }
    pthread_mutex_unlock(&s->mutex);
}

static void session_remove_finished(struct app_session *s, uint64_t session,
                                    const struct finished_branch *branches, size_t n)
{
    pthread_mutex_lock(&s->mutex);
    for (size_t i = 0; i < n && session == s->id; i++)
        finished_branches_remove(&s->finished, branches[i]);
    pthread_mutex_unlock(&s->mutex);
}

void session_forget_finished(struct app_session *s, const struct txid *id)
{
    session_remove_finished(s, id->session, &(struct finished_branch){.sequence = id->sequence}, 1);
}

/* Lets `wire` borrow `out`. */
static void session_take_finished(struct app_session *s, uint64_t session,
                                  struct finished_branch out[BRANCH_LIMIT], struct wire_acks *wire)
{
    pthread_mutex_lock(&s->mutex);
    wire->n_finished = session == s->id ? finished_branches_copy(&s->finished, out) : 0;
    wire->finished = out;
    pthread_mutex_unlock(&s->mutex);
}

void session_resolved(struct app_session *s, const struct txid *id)
{
    pthread_mutex_lock(&s->mutex);
    if (id->session == s->id && !s->lost)
        (void)ranges_add(&s->resolved, id->sequence, id->sequence); /* otherwise agents take over */
    pthread_mutex_unlock(&s->mutex);
}

/* The caller holds the mutex. If memory runs out, the transaction stays unacknowledged, and in the ledger,
 * until the session ends. */
static void session_add_ack(struct app_session *s, const struct txid *id)
{
    (void)ranges_add(&s->acknowledged, id->sequence, id->sequence);
    (void)ranges_add(&s->over, id->sequence, id->sequence);
}

static void session_acknowledge(void *session, const struct txid *id)
{
    session_add_ack(session, id);
    session_has_acks(session);
}

void session_over_lazily(struct app_session *s, const struct txid *id)
{
    pthread_mutex_lock(&s->mutex);
    if (id->session == s->id && !s->lost)
        session_add_ack(s, id);
    pthread_mutex_unlock(&s->mutex);
}

void session_over(struct app_session *s, const struct txid *id, bool resolved)
{
    pthread_mutex_lock(&s->mutex);
    if (id->session == s->id && !s->lost) {
        if (resolved)
            (void)ranges_add(&s->resolved, id->sequence, id->sequence);
        session_acknowledge(s, id);
    }
    session_wake(s); /* a verdict may need resending, even if the session is lost */
    pthread_mutex_unlock(&s->mutex);
}

void session_leave_branches(struct app_session *s, uint64_t session, const struct left_branch *branches,
                            size_t n)
{
    pthread_mutex_lock(&s->mutex);
    if (session == s->id && !s->lost && !left_branches_add(&s->left, branches, n, session_acknowledge, s))
        s->doubt = true;
    session_wake(s); /* a release of locks may need resending */
    pthread_mutex_unlock(&s->mutex);
}

void session_acknowledge_left(struct app_session *s, const struct left_scan *scan)
{
    pthread_mutex_lock(&s->mutex);
    if (!s->lost)
        left_branches_sweep(&s->left, scan, session_acknowledge, s);
    pthread_mutex_unlock(&s->mutex);
}

bool session_count_first_commit(struct app_session *s, const struct txid *id)
{
    bool is_first;

    pthread_mutex_lock(&s->mutex);
    is_first = id->session == s->id && !s->lost && s->n_first_commits < FIRST_COMMITS;
    s->n_first_commits += is_first;
    pthread_mutex_unlock(&s->mutex);
    return is_first;
}

bool session_acknowledge_now(struct app_session *s, const struct txid *id, bool resolved)
{
    const struct range own = {id->sequence, id->sequence};
    const struct wire_message m = {
        .type = WIRE_HEARTBEAT,
        .heartbeat = {
            .session = id->session,
            .nonce = id->nonce,
            .acks = {.n_acknowledged = 1, .acknowledged = &own, .n_resolved = resolved, .resolved = &own}}};
    struct rpc rpc;
    bool is_beating;

    pthread_mutex_lock(&s->mutex);
    is_beating = s->is_beating;
    pthread_mutex_unlock(&s->mutex);
    /* Leave a busy client to the keeper. The leader answers only a session's latest heartbeat, and this one
     * would erase its report of open transactions. If the keeper begins just now, it has to resend. */
    if (is_beating || !open_txns_is_idle(&s->open_txns))
        return false;
    if (rpc_start(&rpc, s->rpcs, NULL, &m, NULL, clock_now_ms() + ACK_DELAY_MS, NULL) != TX_OK)
        return false;
    rpc_end(&rpc);
    return true;
}

bool session_is_over(struct app_session *s, const struct txid *id)
{
    bool over;

    pthread_mutex_lock(&s->mutex);
    over = id->session == s->id && id->nonce == s->nonce && ranges_contains(&s->over, id->sequence);
    pthread_mutex_unlock(&s->mutex);
    return over;
}

static size_t acks_copy(struct range *to, const struct ranges *from)
{
    size_t n = from->n < RANGE_LIMIT ? from->n : RANGE_LIMIT;

    if (n > 0)
        memcpy(to, from->items, n * sizeof *to);
    return n;
}

void session_acks_take(struct app_session *s, uint64_t session, struct session_acks *out,
                       struct wire_acks *wire)
{
    out->n_acknowledged = out->n_resolved = 0;
    out->session = session;
    pthread_mutex_lock(&s->mutex);
    if (session == s->id && !s->lost) {
        out->n_acknowledged = acks_copy(out->acknowledged, &s->acknowledged);
        out->n_resolved = acks_copy(out->resolved, &s->resolved);
        if (s->acknowledged.n <= RANGE_LIMIT && s->resolved.n <= RANGE_LIMIT)
            s->acks_ms = 0;
    }
    pthread_mutex_unlock(&s->mutex);
    *wire = (struct wire_acks){.n_acknowledged = out->n_acknowledged,
                               .n_resolved = out->n_resolved,
                               .acknowledged = out->acknowledged,
                               .resolved = out->resolved};
}

static void acks_remove(struct ranges *from, const struct range *reported, size_t n)
{
    for (size_t i = 0; i < n; i++)
        (void)ranges_remove(from, reported[i].from,
                            reported[i].to); /* if memory runs out, the range is sent again */
}

void session_acks_delivered(struct app_session *s, const struct session_acks *n)
{
    pthread_mutex_lock(&s->mutex);
    if (n->session == s->id && !s->lost) {
        acks_remove(&s->acknowledged, n->acknowledged, n->n_acknowledged);
        acks_remove(&s->resolved, n->resolved, n->n_resolved);
    }
    pthread_mutex_unlock(&s->mutex);
}

void session_acks_missed(struct app_session *s, const struct session_acks *n)
{
    pthread_mutex_lock(&s->mutex);
    if (n->session == s->id && n->n_acknowledged + n->n_resolved > 0)
        session_has_acks(s);
    pthread_mutex_unlock(&s->mutex);
}

/* keeping alive */

static uint64_t session_get_next_sequence(struct app_session *s, uint64_t session)
{
    uint64_t next;

    pthread_mutex_lock(&s->mutex);
    next = session == s->id ? s->sequence + 1 : 0;
    pthread_mutex_unlock(&s->mutex);
    return next;
}

/* Sends one heartbeat, or closes the session. The mutex must not be held. */
static int session_send(struct app_session *s, uint64_t session, uint64_t nonce, enum wire_type type,
                        bool is_keeper, uint64_t deadline_ms)
{
    struct wire_message m = {.type = type};
    const struct wire_message *reply;
    struct wire_label labels[LABEL_LIMIT];
    struct finished_branch finished[BRANCH_LIMIT];
    struct session_acks acks;
    struct rpc rpc;
    struct buf report, stamps, details, parts;
    uint64_t now = clock_now_ms();
    int rc;

    buf_init(&report);
    buf_init(&details);
    buf_init(&stamps);
    buf_init(&parts);
    m.heartbeat.open = open_txns_fill_report(&s->open_txns, session, now, &report);
    m.heartbeat.stamps = open_txns_stamps(&s->open_txns, session, now, &stamps);
    m.heartbeat.parts = open_txns_parts(&s->open_txns, session, now, &parts);
    m.heartbeat.details = open_txns_report_details(&s->open_txns, session, nonce, now, &details);
    m.heartbeat.session = session;
    m.heartbeat.nonce = nonce;
    m.heartbeat.next_sequence = session_get_next_sequence(s, session);
    m.heartbeat.labels = labels;
    m.heartbeat.n_labels = open_txns_copy_names(&s->open_txns, session, labels);
    session_acks_take(s, session, &acks, &m.heartbeat.acks);
    session_take_finished(s, session, finished, &m.heartbeat.acks);
    rc = is_keeper ? session_call(s, &rpc, &m, deadline_ms, &reply, NULL)
                   : rpc_sync(&rpc, s->rpcs, &m, NULL, deadline_ms, &reply, NULL);
    if (rc == TX_OK && type == WIRE_HEARTBEAT) {
        open_txns_apply_answer(&s->open_txns, session, &reply->heartbeat_ok.detection);
        session_note_leader(s, &reply->heartbeat_ok.leader);
    }
    buf_release(&report);
    buf_release(&details);
    buf_release(&stamps);
    buf_release(&parts);
    rpc_end(&rpc);
    if (rc == TX_OK) {
        session_acks_delivered(s, &acks);
        session_remove_finished(s, session, finished, m.heartbeat.acks.n_finished);
    } else {
        session_acks_missed(s, &acks);
    }
    /* A client whose key is no longer accepted has no session. The next transaction tries to open one, and its
     * error says why that fails. */
    if (rc == TX_ESESSION || rc == TX_EDENIED)
        session_lost(s, session);
    return rc;
}

/* Returns when the next heartbeat or attempt to open a session is due. Without a session, a report of open
 * transactions needs a new one. */
static uint64_t session_beat_due(struct app_session *s, uint64_t now)
{
    uint64_t report = open_txns_due_ms(&s->open_txns, now);
    uint32_t period = s->session_timeout_ms / KEEPALIVES;
    uint64_t due = s->beat_ms + (period < HEARTBEAT_MOST_MS ? period : HEARTBEAT_MOST_MS);

    if (s->lost ? s->is_in_outage || s->wants != NULL : s->wants != NULL && session_was_frozen(s))
        return now;
    if (s->lost)
        return report > s->retry_ms ? report : s->retry_ms;
    if (s->fails_in_outage && rpcs_get_outage(s->rpcs) != OUTAGE_NONE)
        return now; /* asks without a pause, to measure the outage and to notice its end */
    if (s->acks_ms != 0 && s->acks_ms + ACK_DELAY_MS < due)
        due = s->acks_ms + ACK_DELAY_MS;
    due = MIN(due, MIN(report, finished_branches_due_ms(&s->finished)));
    due = MIN(due, copies_due_ms(&s->copies));
    return due > s->retry_ms ? due : s->retry_ms;
}

/* Returns when the background thread must do something next. */
static uint64_t session_due(struct app_session *s, uint64_t now)
{
    uint64_t beat = session_beat_due(s, now), ask = resends_due_ms(&s->resends);

    return beat < ask ? beat : ask;
}

static void session_sleep(struct app_session *s, uint64_t now, uint64_t due)
{
    /* A short sleep ends in time for any new acknowledgement, so nobody needs to interrupt it. A busy client
     * therefore wakes the background thread at most once in ACK_DELAY_MS. */
    s->sleeps_long = due - now > ACK_DELAY_MS;
    thread_wait_until(&s->changed, &s->mutex, due);
    s->sleeps_long = false;
}

/* Sends one heartbeat. The caller holds the mutex; it is released meanwhile. */
static void session_beat(struct app_session *s, uint64_t now)
{
    uint32_t timeout_ms = session_request_timeout_ms(s);
    uint64_t id = s->id, nonce = s->nonce, sent_ms = clock_wall_ms();
    int rc;

    s->beat_ms = now;
    s->is_beating = true;
    pthread_mutex_unlock(&s->mutex);
    rc = session_send(s, id, nonce, WIRE_HEARTBEAT, true, now + timeout_ms);
    pthread_mutex_lock(&s->mutex);
    s->is_beating = false;
    if (rc != TX_OK)
        s->retry_ms = clock_now_ms() + HEARTBEAT_RETRY_MS;
    session_note_contact(s, sent_ms, timeout_ms, rc);
    session_wake_wants(s, NULL);
    if (rc == TX_OK && !s->lost)
        copies_check(s);
    pthread_cond_broadcast(&s->changed); /* for session_begin_closing() */
}

/* The caller holds the mutex; it is released meanwhile. */
static void session_reopen(struct app_session *s)
{
    struct tx_error e;
    int rc = session_attempt(s, &e);

    if (rc != TX_OK)
        s->retry_ms = clock_now_ms() + HEARTBEAT_MS;
    session_wake_wants(s, rc != TX_OK && !s->is_in_outage ? &e : NULL);
}

static void *session_keep(void *arg)
{
    struct app_session *s = arg;
    uint64_t now, due;

    pthread_mutex_lock(&s->mutex);
    while (!s->closing) {
        now = clock_now_ms();
        due = session_due(s, now);
        if (now < due) {
            session_sleep(s, now, due);
            continue;
        }
        if (now >= session_beat_due(s, now)) {
            if (s->lost)
                session_reopen(s);
            else
                session_beat(s, now);
        }
        pthread_mutex_unlock(&s->mutex);
        if (clock_now_ms() >= resends_due_ms(&s->resends))
            resends_ask(&s->resends);
        pthread_mutex_lock(&s->mutex);
    }
    session_wake_wants(s, NULL);
    pthread_mutex_unlock(&s->mutex);
    return NULL;
}

/* A lazy client has no thread before its first use, so that its process can fork safely. */
int session_start_keeper(struct app_session *s, struct tx_error *e)
{
    if (!s->has_keeper && thread_start(&s->keeper, session_keep, s) != 0)
        return err_set(e, TX_ENOMEM, "cannot start a thread");
    s->has_keeper = true;
    return TX_OK;
}

static void session_init(struct app_session *s)
{
    pthread_mutex_init(&s->mutex, NULL);
    thread_init_condition(&s->changed);
    ranges_init(&s->acknowledged);
    ranges_init(&s->resolved);
    ranges_init(&s->over);
    resends_open(&s->resends, s->rpcs);
    open_txns_init(&s->open_txns);
    s->lost = true;
}

void session_release_acks(struct app_session *s)
{
    ranges_release(&s->acknowledged);
    ranges_release(&s->resolved);
    ranges_release(&s->over);
    finished_branches_release(&s->finished);
    left_branches_release(&s->left);
}

static void session_release(struct app_session *s)
{
    resends_close(&s->resends);
    open_txns_release(&s->open_txns);
    session_release_acks(s);
    copies_release(&s->copies);
    pthread_cond_destroy(&s->changed);
    pthread_mutex_destroy(&s->mutex);
}

int session_open(struct app_session *s, bool is_lazy, struct tx_error *e)
{
    int rc;

    session_init(s);
    pthread_mutex_lock(&s->mutex);
    rc = is_lazy ? TX_OK : session_attempt(s, e);
    if (rc == TX_OK && !is_lazy)
        rc = session_start_keeper(s, e);
    pthread_mutex_unlock(&s->mutex);
    if (rc != TX_OK)
        session_release(s);
    return rc;
}

/* Sends the remaining acknowledgements, in extra heartbeats if one message cannot carry them. Then closes the
 * session, unless a transaction ended in doubt or has left a branch in a broker. */
static void session_send_last(struct app_session *s, uint64_t deadline)
{
    while (!s->lost &&
           (s->acknowledged.n > RANGE_LIMIT || s->resolved.n > RANGE_LIMIT || s->finished.n > BRANCH_LIMIT)) {
        if (session_send(s, s->id, s->nonce, WIRE_HEARTBEAT, false, deadline) != TX_OK)
            return;
    }
    if (!s->lost)
        (void)session_send(s, s->id, s->nonce, s->doubt || s->left.n > 0 ? WIRE_HEARTBEAT : WIRE_CLOSE_SESSION,
                           false, deadline);
}

/* Sets `closing`. After a sign of a snapshot it first waits for the keeper, so that this process does not close
 * another copy's session. The caller holds the mutex. */
static void session_begin_closing(struct app_session *s)
{
    uint64_t until_ms = clock_now_ms() + CONTEST_MS;
    int cancel_state = thread_block_cancel();

    if (!s->lost)
        copies_look_for_signs(s);
    while (!s->closing && session_awaits_contest(s) && clock_now_ms() < until_ms)
        thread_wait_until(&s->changed, &s->mutex, until_ms);
    s->closing = true;
    thread_restore_cancel(cancel_state);
}

void session_abandon(struct app_session *s)
{
    uint64_t deadline = clock_now_ms() + CLOSE_MS, id, nonce;

    pthread_mutex_lock(&s->mutex);
    session_begin_closing(s);
    id = s->id;
    nonce = s->nonce;
    pthread_mutex_unlock(&s->mutex);
    if (session_check_kept(s, id, NULL) == TX_OK)
        (void)session_send(s, id, nonce, WIRE_CLOSE_SESSION, false, deadline);
    session_lost(s, id);
}

void session_close(struct app_session *s)
{
    uint64_t deadline = clock_now_ms() + CLOSE_MS;
    int rc;

    pthread_mutex_lock(&s->mutex);
    session_begin_closing(s);
    pthread_cond_broadcast(&s->changed);
    pthread_mutex_unlock(&s->mutex);
    rc = s->has_keeper ? pthread_join(s->keeper, NULL) : 0;
    assert(rc == 0);
    (void)rc;
    session_send_last(s, deadline);
    resends_drain(&s->resends, deadline);
    session_release(s);
}
