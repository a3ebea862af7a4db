/* cancel: cancels the statement of a deadlock's victim; see driver.h.
 *
 * One query checks that the session is still in the wait that rm_pg_waits() reported, and signals it. The
 * number that identifies a wait is computed from the session's transaction, the lock and the statement's start.
 * So a late request finds nothing.
 *
 * If the agent's own role may not signal the session, the agent repeats the query in the session's role. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "libtx/shared/util/memory.h"
#include "participant/postgresql/driver.h"

/* A format that takes the pid. The role lasts until the end of the request. */
#define CANCEL_BECOME_OWNER \
    "SELECT set_config('role', usename, true) FROM pg_stat_activity WHERE pid = %" PRIu64 "; "

/* A format that takes the pid, the stamp and the wait's number. A role that may not see the session gets no
 * start times, but the session's own role does. So the query accepts a number that was computed with or without
 * them. */
#define CANCEL_SQL                                                                        \
    "WITH given(session, stamp, wait) AS (SELECT %" PRIu64 ", %" PRIu64 ", %" PRIu64 ")," \
    " wanted AS (SELECT pid, virtualtransaction, " PG_LOCK_TAG " AS tag"                  \
    "   FROM pg_locks JOIN pg_stat_activity USING (pid), given"                           \
    "   WHERE NOT granted AND " PG_LOCK_LASTS " AND session IN (pid, leader_pid))"        \
    " SELECT pg_cancel_backend(pid) FROM pg_stat_activity, given,"                        \
    "   (SELECT " PG_WAIT_LOCKS " AS what FROM wanted) w"                                 \
    " WHERE pid = session AND datname = current_database() AND what IS NOT NULL"          \
    " AND (stamp = 0 OR backend_start IS NULL OR stamp = " PG_BACKEND_START ")"           \
    " AND wait IN (" PG_WAIT_NUMBER ", " PG_WAIT_NUMBER_UNSEEN ")"

struct pg_cancel {
    struct pg_operation op; /* must be first, because it is cast to this struct */
    uint64_t pid, stamp, statement;
    bool as_owner;
    rm_answer_cb done;
    void *arg;
};

static void cancel_end(struct pg_cancel *k, enum rm_outcome outcome, const char *text)
{
    k->done(k->arg, &(struct rm_answer){outcome, text, NULL, {0}, NULL});
    free(k);
}

static void cancel_send(struct pg_operation *op, struct pg_conn *c)
{
    const struct pg_cancel *k = (struct pg_cancel *)op;
    char become[sizeof CANCEL_BECOME_OWNER + 20] = "", sql[sizeof become + sizeof CANCEL_SQL + 256];

    if (k->as_owner)
        snprintf(become, sizeof become, CANCEL_BECOME_OWNER, k->pid);
    snprintf(sql, sizeof sql, PG_OWN_NAMES "SET LOCAL jit = off; %s" CANCEL_SQL, become, k->pid, k->stamp,
             k->statement);
    rm_pg_send(c, sql);
}

static void cancel_replied(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_cancel *k = (struct pg_cancel *)op;
    const PGresult *r = rm_pg_result(reply, reply->n - 1);
    bool is_denied = rm_pg_is_sqlstate(r, "42501"), is_done = PQresultStatus(r) == PGRES_TUPLES_OK;
    char text[TEXT_LIMIT + 1] = "";

    if (is_denied && !k->as_owner) {
        k->as_owner = true;
        cancel_send(op, c);
        return;
    }
    if (is_denied)
        snprintf(text, sizeof text,
                 "the statement of a deadlock's victim (pid %" PRIu64 ") cannot be cancelled: GRANT "
                 "pg_signal_backend TO \"%.63s\", and let no application work as a superuser",
                 k->pid, c->rm->user);
    else if (!is_done)
        rm_pg_error_text(r, text, sizeof text);
    rm_pg_conn_release(c, true);
    cancel_end(k, is_done ? RM_DONE : is_denied ? RM_FAILED : RM_UNKNOWN, text);
}

static void cancel_dropped(struct rm_operation *op, int code, const char *text)
{
    (void)code;
    cancel_end((struct pg_cancel *)op, RM_UNKNOWN, text);
}

void rm_pg_cancel(struct rm *rm, const struct wire_delegation *m, rm_answer_cb done, void *arg)
{
    struct pg_cancel *k = memory_require(1, sizeof *k, "a request to cancel a statement");

    *k = (struct pg_cancel){.op = {.base = {.first = true, .dropped = cancel_dropped},
                                   .start = cancel_send,
                                   .replied = cancel_replied},
                            .pid = m->backend,
                            .stamp = m->stamp,
                            .statement = m->statement,
                            .done = done,
                            .arg = arg};
    rm_pool_submit(&pg_rm_of(rm)->pool, &k->op.base);
}
