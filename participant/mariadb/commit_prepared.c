/* commit_prepared: looks for a prepared branch in MariaDB, commits it or rolls it back; see
 * driver.h.
 *
 *   its connection is parked here ─▶ XA COMMIT or XA ROLLBACK on it
 *   otherwise ─▶ traces ─▶ its session is still connected: not now; if it is the agent's own, end it
 *                        ├─▶ already committed, or nothing there: that is the answer
 *                        └─▶ a pause, XA COMMIT or XA ROLLBACK ─▶ traces again; only that counts
 *
 * The server can answer XA COMMIT with OK without committing the branch. This happens when the session that
 * prepared the branch ends at the same moment. XA RECOVER then does not list the branch until the server
 * restarts. The server answers XAER_NOTA for a branch that is still attached to a session, for one that is
 * finished, and for one that never existed.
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

/* The server's start time is computed from its uptime, and can be off by this many seconds. */
enum { UPTIME_SLACK = 1 };

enum maria_finish_phase {
    MARIA_FINISH_PARKED,  /* finishes the branch on the connection that prepared it */
    MARIA_FINISH_BEFORE,  /* reads the receipt before XA COMMIT or XA ROLLBACK */
    MARIA_FINISH_KILL,    /* ends the session that holds the branch */
    MARIA_FINISH_COMMAND, /* XA COMMIT or XA ROLLBACK is sent */
    MARIA_FINISH_AFTER,   /* reads the receipt after XA COMMIT or XA ROLLBACK */
    MARIA_FINISH_RECOVER, /* reads the receipt together with XA RECOVER */
    MARIA_FINISH_LOOK,    /* only checks whether the branch is prepared */
};

struct maria_finish {
    struct maria_job job;    /* must be first, because it is cast to this struct */
    struct maria_conn *conn; /* NULL until the pool starts the job */
    enum maria_finish_phase phase;
    bool commit, tried, settles;
    bool receipt;    /* the branch had a receipt before XA COMMIT or XA ROLLBACK */
    unsigned error;  /* the error code of XA COMMIT or XA ROLLBACK; 0: success */
    uint64_t thread; /* the session that may still hold the branch; 0: none */
    uint64_t since;  /* the server's start time when session `thread` was opened */
    rm_answer_cb done;
    void *arg;
    char gid[GID_SIZE], xid[XA_XID_SQL_SIZE], key[XA_KEY_SQL_SIZE];
    char evidence[EVIDENCE_LIMIT + 1], text[TEXT_LIMIT + 1];
};

static struct maria_finish *maria_finish_of(struct maria_job *job)
{
    return (struct maria_finish *)job;
}

/* Releases the connection, reports the outcome and frees `f`. A connection that was parked needs a reset,
 * because the branch's statements ran in it. */
static void maria_finish_end(struct maria_finish *f, enum rm_outcome outcome, const char *text)
{
    struct rm_answer a = {outcome, text, f->evidence[0] == '\0' ? NULL : f->evidence};

    if (f->conn != NULL)
        rm_mariadb_conn_release(f->conn, f->phase != MARIA_FINISH_PARKED);
    f->done(f->arg, &a);
    free(f);
}

static void maria_finish_dropped(struct rm_job *job, int code, const char *text)
{
    struct maria_finish *f = (struct maria_finish *)job;

    (void)code;
    f->conn = NULL;
    maria_finish_end(f, RM_UNKNOWN, text);
}

/* Sending requests */

static void maria_finish_send_command(struct maria_finish *f, enum maria_finish_phase phase, const char *pause)
{
    char sql[XA_XID_SQL_SIZE + 16];
    const char *const batch[] = {pause, sql};

    f->phase = phase;
    f->tried = true;
    snprintf(sql, sizeof sql, "%s %s", f->commit ? "XA COMMIT" : "XA ROLLBACK", f->xid);
    if (pause == NULL)
        rm_mariadb_send(f->conn, batch + 1, 1, false);
    else
        rm_mariadb_send(f->conn, batch, 2, false);
}

/* Queries the branch's receipt. XA RECOVER lists every prepared branch and can be slow, so it is added only if
 * the receipt alone gave no answer. */
static void maria_finish_send_traces(struct maria_finish *f, enum maria_finish_phase phase)
{
    unsigned skip = phase == MARIA_FINISH_RECOVER ? 0 : 1;
    struct maria_traces_sql q;

    f->phase = phase;
    rm_mariadb_traces_sql(&q, f->key);
    rm_mariadb_send(f->conn, q.sql + skip, MARIA_EVIDENCE - skip, false);
}

static void maria_finish_send_kill(struct maria_finish *f, uint64_t thread)
{
    char sql[64];
    const char *const batch[] = {sql};

    f->phase = MARIA_FINISH_KILL;
    f->thread = thread;
    snprintf(sql, sizeof sql, "KILL CONNECTION %" PRIu64, thread);
    rm_mariadb_send(f->conn, batch, 1, false);
}

/* First asks whether the work's session still exists, and then whether the branch is prepared. In this order,
 * "no" to both is final. If the server has restarted, the session counts as gone, because a new session may
 * have the same id. */
static void maria_finish_send_look(struct maria_finish *f)
{
    struct maria_traces_sql q;
    const char *batch[1 + MARIA_EVIDENCE];
    char sql[160];

    if (f->conn->server_since > f->since + UPTIME_SLACK)
        f->thread = 0;
    snprintf(sql, sizeof sql,
             "SELECT ID FROM information_schema.PROCESSLIST WHERE ID = %" PRIu64
             " AND USER = SUBSTRING_INDEX(USER(), '@', 1)",
             f->thread);
    rm_mariadb_traces_sql(&q, f->key);
    batch[0] = sql;
    memcpy(batch + 1, q.sql, sizeof q.sql);
    rm_mariadb_send(f->conn, batch, 1 + MARIA_EVIDENCE, false);
}

static void maria_finish_start(struct maria_job *job, struct maria_conn *c)
{
    struct maria_finish *f = maria_finish_of(job);

    f->conn = c;
    switch (f->phase) {
    case MARIA_FINISH_PARKED:
        maria_finish_send_command(f, MARIA_FINISH_PARKED, NULL);
        return;
    case MARIA_FINISH_LOOK:
        maria_finish_send_look(f);
        return;
    default:
        maria_finish_send_traces(f, MARIA_FINISH_BEFORE);
    }
}

/* Handling replies */

/* Handles the reply to XA COMMIT or XA ROLLBACK in the session that prepared the branch. If the error says that
 * the branch is missing or rolled back, the outcome is reported as unknown. After any other error the branch
 * stays prepared in that session. */
static void maria_finish_own_done(struct maria_finish *f, const struct maria_reply *reply)
{
    const struct maria_result *failed = rm_mariadb_failure(reply);
    struct rm_answer a = {RM_FAILED, f->text, NULL};

    if (failed == NULL) {
        maria_finish_end(f, RM_DONE, NULL);
        return;
    }
    rm_mariadb_error_text(failed, f->text, sizeof f->text);
    if (failed->error == MARIADB_NOTA || mariadb_is_rolled_back(failed->error)) {
        f->conn->base.broken = true;
        maria_finish_end(f, RM_UNKNOWN, f->text);
        return;
    }
    rm_mariadb_conn_park(f->conn, f->gid);
    f->done(f->arg, &a);
    free(f);
}

static void maria_finish_not_read(struct maria_finish *f, const struct maria_reply *reply)
{
    rm_mariadb_error_text(rm_mariadb_failure(reply), f->text, sizeof f->text);
    maria_finish_end(f, RM_FAILED, f->text);
}

static void maria_finish_is_committed(struct maria_finish *f)
{
    if (f->commit)
        maria_finish_end(f, RM_DONE, NULL);
    else
        maria_finish_end(f, RM_HEURISTIC_COMMIT, "somebody committed it by hand (its receipt is there)");
}

static void maria_finish_is_connected(struct maria_finish *f, uint64_t thread)
{
    snprintf(f->text, sizeof f->text,
             "its session, thread %" PRIu64
             ", is still connected, so no other can finish it. If its application "
             "hangs, end that, or run KILL %" PRIu64,
             thread, thread);
    maria_finish_end(f, RM_UNKNOWN, f->text);
}

static void maria_finish_seen(struct maria_finish *f, const struct maria_reply *reply)
{
    struct maria_traces v;

    if (!rm_mariadb_traces(f->conn, reply, MARIA_EVIDENCE - 2, NULL, &v)) {
        maria_finish_not_read(f, reply);
        return;
    }
    f->receipt = v.written;
    if (v.committed) {
        maria_finish_is_committed(f);
    } else if (v.connected && v.own) {
        maria_finish_send_kill(f, v.thread);
    } else if (v.connected) {
        maria_finish_is_connected(f, v.thread);
    } else if (v.written) {
        maria_finish_send_command(f, MARIA_FINISH_COMMAND, MARIA_PAUSE_SQL);
    } else {
        maria_finish_send_traces(f, MARIA_FINISH_RECOVER);
    }
}

static void maria_finish_killed(struct maria_finish *f)
{
    snprintf(f->text, sizeof f->text, "the agent's former session, thread %" PRIu64 ", was killed", f->thread);
    maria_finish_end(f, RM_UNKNOWN, f->text);
}

static void maria_finish_tried(struct maria_finish *f, const struct maria_reply *reply)
{
    const struct maria_result *failed = rm_mariadb_failure(reply);

    f->error = failed == NULL ? 0 : failed->error;
    if (failed != NULL)
        rm_mariadb_error_text(failed, f->text, sizeof f->text);
    maria_finish_send_traces(f, MARIA_FINISH_AFTER);
}

/* Ends the job if the receipt shows a commit, or confirms the rollback. Otherwise reads the receipt again,
 * together with XA RECOVER. */
static void maria_finish_checked(struct maria_finish *f, const struct maria_reply *reply)
{
    struct maria_traces v;

    if (!rm_mariadb_traces(f->conn, reply, MARIA_EVIDENCE - 2, NULL, &v))
        maria_finish_end(f, RM_UNKNOWN, "its receipt cannot be read");
    else if (v.committed)
        maria_finish_is_committed(f);
    else if (!f->commit && f->receipt && !v.written && f->error == 0)
        maria_finish_end(f, RM_DONE, NULL);
    else
        maria_finish_send_traces(f, MARIA_FINISH_RECOVER);
}

/* Chooses the next step for a branch that XA RECOVER still lists as prepared. */
static void maria_finish_is_listed(struct maria_finish *f, const struct maria_traces *v)
{
    if (!v->written && f->commit)
        maria_finish_end(
            f, RM_FAILED,
            "it is prepared without a receipt, so nothing would prove its commit; XA COMMIT it by hand");
    else if (!f->tried)
        maria_finish_send_command(f, MARIA_FINISH_COMMAND, v->written ? MARIA_PAUSE_SQL : LONG_PAUSE_SQL);
    else if (f->error != 0 && f->error != MARIADB_NOTA)
        maria_finish_end(f, RM_FAILED, f->text);
    else
        maria_finish_end(f, RM_UNKNOWN, "the session that prepared it is still disconnecting");
}

static void maria_finish_verified(struct maria_finish *f, const struct maria_reply *reply)
{
    struct maria_traces v;

    if (!rm_mariadb_traces(f->conn, reply, MARIA_EVIDENCE - 1, f->gid, &v))
        maria_finish_end(f, RM_UNKNOWN, "its receipt cannot be read");
    else if (v.committed)
        maria_finish_is_committed(f);
    else if (v.connected)
        maria_finish_is_connected(f, v.thread);
    else if (v.listed)
        maria_finish_is_listed(f, &v);
    else if (v.written)
        maria_finish_end(f, RM_FAILED,
                         "not in XA RECOVER, but its receipt exists: the server is still rolling it back, or "
                         "has lost track of it until the next server restart");
    else if (f->commit)
        maria_finish_end(f, RM_HAZARD, "not prepared, and without a receipt its outcome is unknown");
    else
        maria_finish_end(f, f->tried && f->error == 0 ? RM_DONE : RM_NOT_FOUND, NULL);
}

static void maria_finish_looked(struct maria_finish *f, const struct maria_reply *reply)
{
    struct maria_traces v;

    if (!rm_mariadb_traces(f->conn, reply, MARIA_EVIDENCE, f->gid, &v)) {
        maria_finish_end(f, RM_UNKNOWN, "cannot be looked up");
    } else if (v.listed) {
        if (v.thread != 0)
            snprintf(f->evidence, sizeof f->evidence, "thread=%" PRIu64, v.thread);
        maria_finish_end(f, RM_DONE, NULL);
    } else if (f->settles) {
        maria_finish_end(f, RM_FAILED, "not prepared, and sessions of applications cannot be ended in MariaDB");
    } else if (rm_mariadb_value(reply, 0, 0) != NULL) {
        maria_finish_send_kill(f, f->thread);
    } else if (v.written && !v.committed) {
        maria_finish_end(f, RM_UNKNOWN, "the session that prepares it is still running");
    } else {
        maria_finish_end(f, RM_NOT_FOUND, NULL);
    }
}

static void maria_finish_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    struct maria_finish *f = maria_finish_of(job);

    (void)c;
    switch (f->phase) {
    case MARIA_FINISH_PARKED:
        maria_finish_own_done(f, reply);
        return;
    case MARIA_FINISH_BEFORE:
        maria_finish_seen(f, reply);
        return;
    case MARIA_FINISH_KILL:
        maria_finish_killed(f);
        return;
    case MARIA_FINISH_COMMAND:
        maria_finish_tried(f, reply);
        return;
    case MARIA_FINISH_AFTER:
        maria_finish_checked(f, reply);
        return;
    case MARIA_FINISH_RECOVER:
        maria_finish_verified(f, reply);
        return;
    case MARIA_FINISH_LOOK:
        maria_finish_looked(f, reply);
        return;
    }
}

/* Starting a job */

/* Allocates a job, and aborts the agent if memory runs out. That is safe: prepared branches stay prepared, and
 * the agent discovers them after its restart. */
static struct maria_finish *maria_finish_new(enum maria_finish_phase phase, const char *gid, rm_answer_cb done,
                                             void *arg)
{
    struct maria_finish *f = memory_require(1, sizeof *f, "a request to finish a branch");

    f->phase = phase;
    f->done = done;
    f->arg = arg;
    f->job.start = maria_finish_start;
    f->job.replied = maria_finish_replied;
    f->job.base.dropped = maria_finish_dropped;
    snprintf(f->gid, sizeof f->gid, "%s", gid);
    rm_mariadb_xid(gid, f->xid);
    rm_mariadb_key(gid, f->key);
    return f;
}

static void maria_finish_submit(struct maria_rm *rm, const struct rm_finish *what, bool commit,
                                rm_answer_cb done, void *arg)
{
    struct maria_finish *f = maria_finish_new(MARIA_FINISH_PARKED, what->gid, done, arg);

    f->commit = commit;
    f->job.base.first = what->awaited;
    if (what->evidence != NULL)
        snprintf(f->evidence, sizeof f->evidence, "%s", what->evidence);
    if (rm_mariadb_conn_unpark(rm, f->gid, &f->job))
        return;
    f->phase = MARIA_FINISH_BEFORE;
    rm_pool_submit(&rm->pool, &f->job.base);
}

void rm_mariadb_commit(struct rm *rm, const struct rm_finish *what, rm_answer_cb done, void *arg)
{
    maria_finish_submit(maria_rm_of(rm), what, true, done, arg);
}

void rm_mariadb_rollback(struct rm *rm, const struct rm_finish *what, rm_answer_cb done, void *arg)
{
    maria_finish_submit(maria_rm_of(rm), what, false, done, arg);
}

void rm_mariadb_find_prepared(struct rm *rm, const struct rm_look *l, rm_answer_cb done, void *arg)
{
    struct maria_finish *f = maria_finish_new(MARIA_FINISH_LOOK, l->gid, done, arg);

    f->settles = l->backend != NULL;
    if (l->work != NULL)
        f->thread = rm_mariadb_branch_thread(l->work, &f->since);
    rm_pool_submit(&maria_rm_of(rm)->pool, &f->job.base);
}
