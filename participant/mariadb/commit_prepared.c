/* commit_prepared: finds a prepared branch in MariaDB or MySQL, commits it or rolls it back.
 *
 * MariaDB:
 *   its connection is parked here ─▶ XA COMMIT or XA ROLLBACK on it
 *   otherwise ─▶ traces ─▶ its session is still connected: not now; if it is the agent's own, end it
 *                        ├─▶ already committed, or nothing there: that is the answer
 *                        └─▶ a pause, XA COMMIT or XA ROLLBACK ─▶ traces again; only that counts
 *
 * The server can answer XA COMMIT with OK without committing the branch. This happens when the session that
 * prepared the branch ends at the same moment. XA RECOVER then does not list the branch until the server
 * restarts. The server answers XAER_NOTA for a branch that is still attached to a session, for one that is
 * finished, and for one that never existed.
 *
 * MySQL:
 *   XA COMMIT or XA ROLLBACK ─▶ OK: that is the answer
 *                            └▶ an error ─▶ traces; only that counts
 *
 * If two sessions finish a branch at once, one of them gets XAER_NOTA, possibly before the other is done.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "participant/mariadb/driver.h"

/* The pause before finishing a branch without a receipt. The agent does not know which session prepared it, so
 * it can only allow that session time to end. */
#define LONG_PAUSE_SQL "DO SLEEP(1)"

enum commit_prepared_phase {
    PHASE_PARKED,   /* finishes the branch on the connection that prepared it */
    PHASE_DETACHED, /* finishes a branch that belongs to no session */
    PHASE_BEFORE,   /* reads the receipt before XA COMMIT or XA ROLLBACK */
    PHASE_KILL,     /* ends the session that holds the branch */
    PHASE_COMMAND,  /* XA COMMIT or XA ROLLBACK is sent */
    PHASE_AFTER,    /* reads the receipt after XA COMMIT or XA ROLLBACK */
    PHASE_RECOVER,  /* reads the receipt together with XA RECOVER */
    PHASE_FIND,     /* only checks whether the branch is prepared */
};

struct commit_prepared {
    struct rm_mariadb_operation op; /* must be first, because it is cast to this struct */
    struct rm_mariadb_conn *conn;   /* NULL until the pool starts the operation */
    enum commit_prepared_phase phase;
    bool commit, tried, is_staged;
    bool receipt;       /* the branch had a receipt before XA COMMIT or XA ROLLBACK */
    unsigned error;     /* the error code of XA COMMIT or XA ROLLBACK; 0: success */
    uint64_t thread;    /* the session that may still hold the branch; 0: none */
    uint64_t stamp;     /* MARIADB_STAMP in that session */
    const char *damage; /* see struct rm_answer */
    rm_answer_cb done;
    void *arg;
    char gid[GID_SIZE], xid[XA_XID_SQL_SIZE], key[XA_KEY_SQL_SIZE];
    char evidence[EVIDENCE_LIMIT + 1], text[TEXT_LIMIT + 1];
};

static struct commit_prepared *commit_prepared_of(struct rm_mariadb_operation *op)
{
    return (struct commit_prepared *)op;
}

/* Releases the connection, reports the outcome and frees `p`. A connection that was parked needs a reset,
 * because the branch's statements ran in it. */
static void commit_prepared_end(struct commit_prepared *p, enum rm_outcome outcome, const char *text)
{
    const struct rm_answer a = {.outcome = outcome,
                                .text = text,
                                .evidence = p->evidence[0] == '\0' ? NULL : p->evidence,
                                .damage = p->damage};

    if (p->conn != NULL && p->phase == PHASE_DETACHED)
        rm_mariadb_conn_release_counted(p->conn, true);
    else if (p->conn != NULL)
        rm_mariadb_conn_release(p->conn, p->phase != PHASE_PARKED);
    p->done(p->arg, &a);
    free(p);
}

static void commit_prepared_dropped(struct rm_operation *op, int code, const char *text)
{
    struct commit_prepared *p = (struct commit_prepared *)op;

    (void)code;
    p->conn = NULL;
    commit_prepared_end(p, RM_UNKNOWN, text);
}

/* Sending requests */

static void commit_prepared_send_command(struct commit_prepared *p, enum commit_prepared_phase phase,
                                         const char *pause)
{
    char sql[XA_XID_SQL_SIZE + 16];
    const char *const batch[] = {pause, sql};

    p->phase = phase;
    p->tried = true;
    snprintf(sql, sizeof sql, "%s %s", p->commit ? "XA COMMIT" : "XA ROLLBACK", p->xid);
    if (pause == NULL)
        rm_mariadb_send(p->conn, batch + 1, 1, false);
    else
        rm_mariadb_send(p->conn, batch, 2, false);
}

/* Queries the branch's receipt. XA RECOVER lists every prepared branch and can be slow, so it is added only if
 * the receipt alone gave no answer. */
static void commit_prepared_send_traces(struct commit_prepared *p, enum commit_prepared_phase phase)
{
    unsigned skip = phase == PHASE_RECOVER ? 0 : 1;
    struct rm_mariadb_traces_sql q;

    p->phase = phase;
    rm_mariadb_traces_build(p->conn, &q, p->key);
    rm_mariadb_send(p->conn, q.sql + skip, RM_MARIADB_TRACES - skip, false);
}

static void commit_prepared_send_kill(struct commit_prepared *p, uint64_t thread)
{
    char sql[64];
    const char *const batch[] = {sql};

    p->phase = PHASE_KILL;
    p->thread = thread;
    snprintf(sql, sizeof sql, "KILL CONNECTION %" PRIu64, thread);
    rm_mariadb_send(p->conn, batch, 1, false);
}

/* First asks whether the branch's session still exists, and then whether the branch is prepared. In this order,
 * "no" to both is final. After a restart or a failover, the session counts as gone, because a new session may
 * have the same id. */
static void commit_prepared_ask_prepared(struct commit_prepared *p)
{
    struct rm_mariadb_traces_sql q;
    const char *batch[1 + RM_MARIADB_TRACES];
    char sql[160];

    if (p->conn->stamp != p->stamp)
        p->thread = 0;
    snprintf(sql, sizeof sql,
             "SELECT ID FROM information_schema.PROCESSLIST WHERE ID = %" PRIu64
             " AND USER = SUBSTRING_INDEX(USER(), '@', 1)",
             p->thread);
    rm_mariadb_traces_build(p->conn, &q, p->key);
    batch[0] = sql;
    memcpy(batch + 1, q.sql, sizeof q.sql);
    rm_mariadb_send(p->conn, batch, 1 + RM_MARIADB_TRACES, false);
}

static void commit_prepared_start(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c)
{
    struct commit_prepared *p = commit_prepared_of(op);

    p->conn = c;
    switch (p->phase) {
    case PHASE_PARKED:
    case PHASE_DETACHED:
        commit_prepared_send_command(p, p->phase, NULL);
        return;
    case PHASE_FIND:
        commit_prepared_ask_prepared(p);
        return;
    default:
        commit_prepared_send_traces(p, PHASE_BEFORE);
    }
}

/* Handling replies */

/* Handles the reply to XA COMMIT or XA ROLLBACK in the session that prepared the branch. If the error says that
 * the branch is missing or rolled back, the outcome is reported as unknown. After any other error the branch
 * stays prepared in that session. */
static void commit_prepared_own_done(struct commit_prepared *p, const struct rm_mariadb_reply *reply)
{
    const struct rm_mariadb_result *failed = rm_mariadb_failure(reply);
    struct rm_answer a = {.outcome = RM_FAILED, .text = p->text};

    if (failed == NULL) {
        if (!p->commit && mysql_warning_count(p->conn->my) > 0)
            p->damage = MARIADB_NOT_UNDONE_TEXT;
        commit_prepared_end(p, RM_DONE, NULL);
        return;
    }
    rm_mariadb_error_text(failed, p->text, sizeof p->text);
    if (failed->error == MARIADB_NOTA || mariadb_is_rolled_back(failed->error)) {
        p->conn->base.broken = true;
        commit_prepared_end(p, RM_UNKNOWN, p->text);
        return;
    }
    rm_mariadb_conn_park(p->conn, p->gid);
    p->done(p->arg, &a);
    free(p);
}

static void commit_prepared_not_read(struct commit_prepared *p, const struct rm_mariadb_reply *reply)
{
    rm_mariadb_error_text(rm_mariadb_failure(reply), p->text, sizeof p->text);
    commit_prepared_end(p, RM_FAILED, p->text);
}

static void commit_prepared_is_committed(struct commit_prepared *p)
{
    if (p->commit)
        commit_prepared_end(p, RM_DONE, NULL);
    else
        commit_prepared_end(p, RM_HEURISTIC_COMMIT, "somebody committed it by hand (its receipt is there)");
}

static void commit_prepared_is_connected(struct commit_prepared *p, uint64_t thread)
{
    snprintf(p->text, sizeof p->text,
             "its session, thread %" PRIu64
             ", is still connected, so no other can finish it. If its application "
             "hangs, end that, or run KILL %" PRIu64,
             thread, thread);
    commit_prepared_end(p, RM_UNKNOWN, p->text);
}

static void commit_prepared_seen(struct commit_prepared *p, const struct rm_mariadb_reply *reply)
{
    struct rm_mariadb_traces v;

    /* Go on without the receipt if its table stays locked, because the lock's owner may be waiting for this
     * branch. Only the first read waits long enough to show that. */
    if (reply->n == 2 && reply->results[1].error == MARIADB_LOCK_TIMEOUT) {
        commit_prepared_send_command(p, PHASE_COMMAND, LONG_PAUSE_SQL);
        return;
    }
    if (!rm_mariadb_traces_read(p->conn, reply, RM_MARIADB_TRACES - 2, NULL, &v)) {
        commit_prepared_not_read(p, reply);
        return;
    }
    p->receipt = v.written;
    if (v.committed) {
        commit_prepared_is_committed(p);
    } else if (v.connected && v.own) {
        commit_prepared_send_kill(p, v.thread);
    } else if (v.connected) {
        commit_prepared_is_connected(p, v.thread);
    } else if (v.written) {
        commit_prepared_send_command(p, PHASE_COMMAND, RM_MARIADB_PAUSE_SQL);
    } else {
        commit_prepared_send_traces(p, PHASE_RECOVER);
    }
}

static void commit_prepared_killed(struct commit_prepared *p)
{
    snprintf(p->text, sizeof p->text, "the agent's former session, thread %" PRIu64 ", was killed", p->thread);
    commit_prepared_end(p, RM_UNKNOWN, p->text);
}

static void commit_prepared_tried(struct commit_prepared *p, const struct rm_mariadb_reply *reply)
{
    const struct rm_mariadb_result *failed = rm_mariadb_failure(reply);

    p->error = failed == NULL ? 0 : failed->error;
    if (failed != NULL)
        rm_mariadb_error_text(failed, p->text, sizeof p->text);
    if (failed == NULL && p->phase == PHASE_DETACHED)
        commit_prepared_end(p, RM_DONE, NULL);
    else
        commit_prepared_send_traces(p, PHASE_AFTER);
}

/* Ends the operation if the receipt shows a commit, or confirms the rollback. Otherwise reads the receipt
 * again, together with XA RECOVER. */
static void commit_prepared_checked(struct commit_prepared *p, const struct rm_mariadb_reply *reply)
{
    struct rm_mariadb_traces v;

    if (!rm_mariadb_traces_read(p->conn, reply, RM_MARIADB_TRACES - 2, NULL, &v))
        commit_prepared_end(p, RM_UNKNOWN, "its receipt cannot be read");
    else if (v.committed)
        commit_prepared_is_committed(p);
    else if (!p->commit && p->receipt && !v.written && p->error == 0)
        commit_prepared_end(p, RM_DONE, NULL);
    else
        commit_prepared_send_traces(p, PHASE_RECOVER);
}

/* Chooses the next step for a branch that XA RECOVER still lists as prepared. */
static void commit_prepared_is_listed(struct commit_prepared *p, const struct rm_mariadb_traces *v)
{
    if (!v->written && p->commit)
        commit_prepared_end(
            p, RM_FAILED,
            "it is prepared without a receipt, so nothing would prove its commit; XA COMMIT it by hand");
    else if (!p->tried)
        commit_prepared_send_command(p, PHASE_COMMAND, v->written ? RM_MARIADB_PAUSE_SQL : LONG_PAUSE_SQL);
    else if (p->error != 0 && p->error != MARIADB_NOTA)
        commit_prepared_end(p, RM_FAILED, p->text);
    else
        commit_prepared_end(p, RM_UNKNOWN, "the session that prepared it is still disconnecting");
}

/* MySQL: ends the operation for a branch that could not be finished and still exists. */
static void commit_prepared_is_busy(struct commit_prepared *p, const struct rm_mariadb_traces *v)
{
    if (v->listed && p->error != MARIADB_NOTA)
        commit_prepared_end(p, RM_FAILED, p->text);
    else if (v->listed)
        commit_prepared_end(p, RM_UNKNOWN,
                            "another session is preparing or finishing it, or has prepared it with "
                            "xa_detach_on_prepare off and is still connected");
    else
        commit_prepared_end(p, RM_UNKNOWN, "its session is still preparing it, or rolling it back");
}

static void commit_prepared_verified(struct commit_prepared *p, const struct rm_mariadb_reply *reply)
{
    struct rm_mariadb_traces v;

    if (!rm_mariadb_traces_read(p->conn, reply, RM_MARIADB_TRACES - 1, p->gid, &v))
        commit_prepared_end(p, RM_UNKNOWN, "its receipt cannot be read");
    else if (v.committed)
        commit_prepared_is_committed(p);
    else if (p->conn->rm->dialect->shared->detaches && (v.listed || v.written))
        commit_prepared_is_busy(p, &v);
    else if (v.connected)
        commit_prepared_is_connected(p, v.thread);
    else if (v.listed)
        commit_prepared_is_listed(p, &v);
    else if (v.written)
        commit_prepared_end(
            p, RM_FAILED,
            "not in XA RECOVER, but its receipt exists: the server is still rolling it back, or "
            "has lost track of it until the next server restart");
    else if (p->commit)
        commit_prepared_end(p, RM_HAZARD, "not prepared, and without a receipt its outcome is unknown");
    else
        commit_prepared_end(p, p->tried && p->error == 0 ? RM_DONE : RM_NOT_FOUND, NULL);
}

static void commit_prepared_take_prepared(struct commit_prepared *p, const struct rm_mariadb_reply *reply)
{
    struct rm_mariadb_traces v;

    if (!rm_mariadb_traces_read(p->conn, reply, RM_MARIADB_TRACES, p->gid, &v)) {
        commit_prepared_end(p, RM_UNKNOWN, "cannot be looked up");
    } else if (v.listed) {
        if (v.thread != 0)
            snprintf(p->evidence, sizeof p->evidence, "thread=%" PRIu64, v.thread);
        commit_prepared_end(p, RM_DONE, NULL);
    } else if (p->is_staged) {
        snprintf(p->text, sizeof p->text, "not prepared, and sessions of applications cannot be ended in %s",
                 p->conn->rm->dialect->shared->name);
        commit_prepared_end(p, RM_FAILED, p->text);
    } else if (rm_mariadb_value(reply, 0, 0) != NULL) {
        commit_prepared_send_kill(p, p->thread);
    } else if (v.written && !v.committed) {
        commit_prepared_end(p, RM_UNKNOWN, "the session that prepares it is still running");
    } else {
        commit_prepared_end(p, RM_NOT_FOUND, NULL);
    }
}

static void commit_prepared_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                                    const struct rm_mariadb_reply *reply)
{
    struct commit_prepared *p = commit_prepared_of(op);

    (void)c;
    switch (p->phase) {
    case PHASE_PARKED:
        commit_prepared_own_done(p, reply);
        return;
    case PHASE_BEFORE:
        commit_prepared_seen(p, reply);
        return;
    case PHASE_KILL:
        commit_prepared_killed(p);
        return;
    case PHASE_DETACHED:
    case PHASE_COMMAND:
        commit_prepared_tried(p, reply);
        return;
    case PHASE_AFTER:
        commit_prepared_checked(p, reply);
        return;
    case PHASE_RECOVER:
        commit_prepared_verified(p, reply);
        return;
    case PHASE_FIND:
        commit_prepared_take_prepared(p, reply);
        return;
    }
}

/* Starting an operation */

/* Allocates an operation, and aborts the agent if memory runs out. That is safe: prepared branches stay
 * prepared, and the agent discovers them after its restart. */
static struct commit_prepared *commit_prepared_new(enum commit_prepared_phase phase, const char *gid,
                                                   rm_answer_cb done, void *arg)
{
    struct commit_prepared *p = memory_require(1, sizeof *p, "a request to finish a branch");

    p->phase = phase;
    p->done = done;
    p->arg = arg;
    p->op.start = commit_prepared_start;
    p->op.replied = commit_prepared_replied;
    p->op.base.dropped = commit_prepared_dropped;
    snprintf(p->gid, sizeof p->gid, "%s", gid);
    rm_mariadb_xid(gid, p->xid);
    rm_mariadb_key(gid, p->key);
    return p;
}

static void commit_prepared_submit(struct rm_mariadb *rm, const struct rm_prepared *what, bool commit,
                                   rm_answer_cb done, void *arg)
{
    struct commit_prepared *p = commit_prepared_new(PHASE_PARKED, what->gid, done, arg);

    p->commit = commit;
    p->op.base.first = what->awaited;
    if (what->evidence != NULL)
        snprintf(p->evidence, sizeof p->evidence, "%s", what->evidence);
    if (rm_mariadb_conn_unpark(rm, p->gid, &p->op))
        return;
    p->phase = rm->dialect->shared->detaches ? PHASE_DETACHED : PHASE_BEFORE;
    rm_pool_submit(&rm->pool, &p->op.base);
}

void rm_mariadb_commit(struct rm *rm, const struct rm_prepared *what, rm_answer_cb done, void *arg)
{
    commit_prepared_submit(rm_mariadb_of(rm), what, true, done, arg);
}

void rm_mariadb_rollback(struct rm *rm, const struct rm_prepared *what, rm_answer_cb done, void *arg)
{
    commit_prepared_submit(rm_mariadb_of(rm), what, false, done, arg);
}

void rm_mariadb_find_prepared(struct rm *rm, const struct rm_find_request *request, rm_answer_cb done,
                              void *arg)
{
    struct commit_prepared *p = commit_prepared_new(PHASE_FIND, request->gid, done, arg);

    p->is_staged = request->backend != NULL;
    if (request->rm_branch != NULL)
        p->thread = rm_mariadb_branch_thread(request->rm_branch, &p->stamp);
    rm_pool_submit(&rm_mariadb_of(rm)->pool, &p->op.base);
}
