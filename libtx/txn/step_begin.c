/* step_begin: txn_start(), txn_start_join() and txn_enlist(). Their operation waits for the session, joins, and
 * then begins all new branches at the same time. */
#include <stdlib.h>
#include <sys/param.h>

#include "libtx/txn/join.h"
#include "libtx/txn/step.h"

/* How long an interrupted begin waits for replies, to save the connections. */
enum { INTERRUPT_GRACE_MS = 1000 };

/* Returns SESSION_OPENING while the client waits for the group. */
static int begin_ask_for_id(struct txn *t, enum session_need need, uint64_t *until_ms, struct tx_error *e)
{
    struct steps *s = t->steps;
    int rc = session_try_begin(&t->client->session, need, &s->want, s->waiter, &t->local_id, e);

    if (rc == SESSION_OPENING)
        *until_ms = s->want.due_ms;
    return rc;
}

/* Returns false while the transaction has no id. If the group refuses a session, the transaction is over. */
static bool begin_get_id(struct txn *t, uint64_t *until_ms)
{
    int rc = begin_ask_for_id(t, SESSION_OPTIONAL, until_ms, &t->steps->result);

    if (rc == TX_OK && txn_is_private(t))
        (void)session_take_warning(&t->client->session, &t->steps->result);
    if (rc == TX_OK)
        txn_note_begun(t, &t->local_id);
    else if (rc < 0)
        (void)txn_note_code(t, rc);
    t->over = rc < 0;
    return rc != SESSION_OPENING;
}

/* Like begin_get_id(), but also waits for the leader to admit the service. */
static bool begin_join(struct txn *t, uint64_t *until_ms)
{
    struct steps *s = t->steps;
    struct tx_error e;
    int rc = rpc_is_open(&t->join->rpc) ? TX_OK : join_check_context(t->join, &e);

    if (rc == TX_OK && t->local_id.session == 0)
        rc = begin_ask_for_id(t, SESSION_REQUIRED, until_ms, &e);
    if (rc == SESSION_OPENING)
        return false;
    if (rc == TX_OK)
        rc = join_step(t, s->waiter, &e);
    if (rc == RPC_PENDING || rc == JOIN_NEEDS_ID) {
        *until_ms = rc == RPC_PENDING ? rpc_next_ms(&t->join->rpc) : 0;
        return false;
    }
    if (rc != TX_OK) {
        s->result = e;
        join_fail(t, &e);
    }
    return true;
}

static void begin_start_branches(struct txn *t)
{
    struct steps *s = t->steps;

    for (; s->n_begun < t->n_branches; s->n_begun++) {
        struct txn_branch *b = t->branches[s->n_begun];

        if (b->exchange == NULL)
            continue;
        s->deadline_ms = clock_now_ms() + (s->is_interrupted ? INTERRUPT_GRACE_MS : t->timeout_ms);
        b->op = OP_BEGIN;
        b->driver->start(b, OP_BEGIN, s->deadline_ms);
    }
}

/* TXN_OPTIONAL. The branch has neither work nor a place in the list of open transactions. */
static bool begin_drop_if_optional(struct txn_branch *b)
{
    struct txn *t = b->txn;

    if ((b->exchange->flags & TXN_OPTIONAL) == 0 || b->cause.code != TX_EIO ||
        b != t->branches[t->n_branches - 1])
        return false;
    b->driver->release(b);
    conn_detach(b);
    free(b->exchange);
    txn_drop_branch(t, b);
    t->steps->n_begun = t->n_branches;
    return true;
}

/* May free the branch. */
static void begin_end_branch(struct txn_branch *b)
{
    struct tx_error *result = &b->txn->steps->result;

    b->op = OP_NONE;
    b->state = branch_next(OP_BEGIN, b->answer);
    if (b->answer == ANSWER_YES) {
        conn_notify(b->exchange, CONN_WORKING);
        return;
    }
    if (result->code == TX_OK) {
        *result = b->cause;
        txn_note_cause(b->txn, cause_blame(b->detail, b->resource));
    }
    if (!begin_drop_if_optional(b))
        txn_fail_with(b->txn, &b->cause, cause_blame(b->detail, b->resource));
}

/* Returns true if the branch waits for a reply. */
static bool begin_run_branch(struct txn_branch *b)
{
    if (b->op != OP_BEGIN)
        return false;
    if (!b->driver->step(b)) {
        if (clock_now_ms() < b->txn->steps->deadline_ms)
            return true;
        b->driver->abandon(b);
        err_set(&b->cause, TX_ETIMEOUT, "%s: begin: no answer within %u ms, see the transaction timeout",
                b->resource, (unsigned)b->txn->timeout_ms);
        b->detail = cause_of_code(TX_ETIMEOUT);
    }
    begin_end_branch(b);
    return false;
}

static bool begin_run(struct txn *t, uint64_t *until_ms)
{
    bool is_waiting = false;

    if (t->id.session == 0 && !t->over &&
        !(t->join != NULL ? begin_join(t, until_ms) : begin_get_id(t, until_ms)))
        return false;
    if (t->over)
        return true;
    begin_start_branches(t);
    for (size_t i = 0; i < t->n_branches; i++)
        is_waiting |= begin_run_branch(t->branches[i]);
    *until_ms = MIN(*until_ms, t->steps->deadline_ms);
    return !is_waiting;
}

static bool begin_advance(struct txn *t, uint64_t *until_ms)
{
    if (!begin_run(t, until_ms))
        return false;
    if (t->steps->is_interrupted)
        steps_end_interrupted(t);
    return true;
}

static void begin_give_up(struct txn *t)
{
    static const struct tx_error interrupted = {TX_EROLLBACK, INTERRUPTED_TEXT};

    if (t->id.session != 0)
        return;
    session_stop_wanting(&t->client->session, &t->steps->want);
    if (t->join != NULL && !t->over)
        join_fail(t, &interrupted);
    t->over = true;
}

static void begin_interrupt(struct txn *t)
{
    open_txns_interrupt(&t->listed, INTERRUPTED_TEXT);
    t->steps->deadline_ms = MIN(t->steps->deadline_ms, clock_now_ms() + INTERRUPT_GRACE_MS);
    begin_give_up(t);
}

static const struct operation begin_operation = {
    .advance = begin_advance, .give_up = begin_give_up, .interrupt = begin_interrupt};

/* Frees `t` after an error. */
static int begin_start(struct txn *t, txn **out, struct tx_error *e)
{
    int rc = steps_prepare(t, e);

    if (rc != TX_OK) {
        join_free(t->join);
        free(t);
        return rc;
    }
    steps_start(t, &begin_operation);
    *out = t;
    return TX_OK;
}

int txn_start(tx_client *client, txn **out, struct tx_error *error)
{
    struct txn *t;
    int rc = txn_new(client, &t, error);

    return rc != TX_OK ? rc : begin_start(t, out, error);
}

int txn_start_join(tx_client *client, const char *context, const char *callers, txn **out,
                   struct tx_error *error)
{
    struct txn *t;
    int rc = join_new(client, context, callers, &t, error);

    *out = NULL;
    return rc != TX_OK ? rc : begin_start(t, out, error);
}

/* Enlisting */

static int enlist_check_conn(const struct txn *t, const struct tx_conn *conn, unsigned flags,
                             struct tx_error *e)
{
    if (conn != NULL && (flags & ~conn->kind->flags) != 0)
        return err_set(e, TX_EINVAL, "flags: this kind of connection does not take 0x%x", flags);
    return conn_check_free(conn, t, e);
}

static int enlist_add_branch(struct txn *t, const char *resource, struct tx_conn *conn, unsigned flags,
                             struct tx_error *e)
{
    void *link = calloc(1, conn->kind->link_size);
    struct txn_branch *b;
    int rc;

    if (link == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    rc = txn_append_branch(t, BRANCH_DIRECT, resource, conn->kind->driver, link, &b, e);
    if (rc == TX_OK && !conn_attach(b, conn, flags)) {
        txn_drop_branch(t, b);
        rc = err_set(e, TX_ENOMEM, "out of memory");
    }
    if (rc != TX_OK)
        free(link);
    return rc;
}

int txn_enlist(txn *t, const char *resource, tx_conn *conn, unsigned flags, struct tx_error *error)
{
    bool joins = t->operation == &begin_operation && !t->steps->is_done;
    struct tx_error e;
    int rc = joins ? client_check_process(t->client, &e) : txn_check_idle(t, &e);

    if (rc == TX_OK)
        rc = txn_check_interface(t, true, &e);
    if (rc == TX_OK)
        rc = enlist_check_conn(t, conn, flags, &e);
    if (rc == TX_OK)
        rc = steps_prepare(t, &e);
    if (rc == TX_OK)
        rc = enlist_add_branch(t, resource, conn, flags, &e);
    if (rc == TX_OK && !joins)
        steps_start(t, &begin_operation);
    return txn_end_enlist(t, resource, false, rc, &e, error);
}
