/* rm_mariadb_vote: ends a branch's work: prepares it, commits it in one phase, or rolls it back; see
 * rm_mariadb_work.h. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "participant/mariadb/rm_mariadb_work.h"

void rm_mariadb_work_over(struct maria_work *w)
{
    struct maria_conn *c = w->conn;

    w->phase = RM_WORK_OVER;
    w->conn = NULL;
    if (c != NULL)
        rm_mariadb_conn_release(c, false);
}

/* Sending XA commands */

/* Sends XA END and the command that ends the branch. */
static void maria_work_send_end(struct maria_work *w, enum rm_work_phase phase, bool commit)
{
    char end[XA_XID_SQL_SIZE + 16], sql[XA_XID_SQL_SIZE + 32];
    const char *const batch[] = {end, sql};

    snprintf(end, sizeof end, "XA END %s", w->xid);
    snprintf(sql, sizeof sql, commit ? "XA COMMIT %s ONE PHASE" : "XA ROLLBACK %s", w->xid);
    w->phase = phase;
    rm_mariadb_send(w->conn, batch, 2, !commit);
}

/* XA END fails if it was sent before, or if the server has rolled the branch back. The answer to XA ROLLBACK
 * shows what happened. */
void rm_mariadb_work_rollback(struct maria_work *w, enum rm_work_phase phase)
{
    w->job.base.deadline_ms = rm_pool_now(&w->rm->pool) + RM_ABANDON_TIMEOUT_MS;
    maria_work_send_end(w, phase, false);
}

static void maria_work_commit(struct maria_work *w, enum rm_work_phase phase)
{
    w->sent = true;
    maria_work_send_end(w, phase, true);
}

/* Builds the SQL that inserts the receipt of a branch that will be prepared. */
static void maria_work_receipt(const struct maria_work *w, char sql[XA_RECEIPT_SQL_SIZE])
{
    struct txid id;
    unsigned branch;

    if (!gid_parse(w->gid, &id, &branch))
        abort();
    xa_xid_receipt(&id, branch, sql);
}

/* Does a one-phase commit as XA PREPARE and XA COMMIT in one request. It also writes the receipt that every
 * prepared branch has, because the branch stays prepared if the connection breaks before XA COMMIT. */
static void maria_work_commit_prepared(struct maria_work *w)
{
    char receipt[XA_RECEIPT_SQL_SIZE], sql[XA_RECEIPT_SQL_SIZE + 3 * XA_XID_SQL_SIZE + 64];
    const char *const batch[] = {sql};

    maria_work_receipt(w, receipt);
    snprintf(sql, sizeof sql, "BEGIN NOT ATOMIC %s; XA END %s; XA PREPARE %s; XA COMMIT %s; END", receipt,
             w->xid, w->xid, w->xid);
    w->sent = true;
    w->phase = RM_WORK_COMMITTING;
    rm_mariadb_send(w->conn, batch, 1, false);
}

void rm_mariadb_work_count(struct maria_work *w, enum rm_work_phase phase)
{
    const char *const sql[] = {MARIA_COUNTERS_SQL};

    w->phase = phase;
    rm_mariadb_send(w->conn, sql, 1, false);
}

/* Notes why the prepare or commit fails, and sends XA ROLLBACK. maria_work_refused() then answers. */
static void maria_work_refuse(struct maria_work *w, const struct maria_result *r, const char *text)
{
    if (text == NULL)
        rm_mariadb_error_text(r, w->text, sizeof w->text);
    else
        snprintf(w->text, sizeof w->text, "%s", text);
    rm_mariadb_work_rollback(w, RM_WORK_REFUSING);
}

/* Whether the reply to XA ROLLBACK shows that the branch is rolled back, by this command or earlier. */
static bool maria_work_is_rolled_back(const struct maria_reply *reply)
{
    unsigned error = reply->n == 2 ? reply->results[1].error : 1;

    return mariadb_is_rolled_back(error) || error == MARIADB_NOTA;
}

/* Reports a failed prepare or commit once XA ROLLBACK has answered. Even if that failed, the server rolls an
 * unprepared branch back when the session ends. But if XA PREPARE was sent, an error leaves the outcome
 * unknown: even XAER_NOTA can mean that the branch is prepared and detached from this session. */
static void maria_work_refused(struct maria_work *w, const struct maria_reply *reply)
{
    bool ended = maria_work_is_rolled_back(reply),
         sure = !w->sent || (ended && reply->results[1].error != MARIADB_NOTA);

    w->conn->base.broken = w->conn->base.broken || !ended || !sure;
    rm_mariadb_work_over(w);
    rm_caller_answer(&w->caller, sure ? RM_REFUSED : RM_UNKNOWN, w->text,
                     sure ? NULL : rm_caller_proof(&w->caller));
}

static void maria_work_abandoned(struct maria_work *w, const struct maria_reply *reply)
{
    w->conn->base.broken = w->conn->base.broken || !maria_work_is_rolled_back(reply);
    rm_mariadb_work_over(w);
    rm_caller_answer(&w->caller, RM_DONE, NULL, NULL);
}

/* Preparing */

void rm_mariadb_work_prepare(struct rm_work *work, const char *gid, rm_answer_cb done, void *arg)
{
    struct maria_work *w = (struct maria_work *)work;

    assert(w->phase == RM_WORK_READY && strcmp(gid, w->gid) == 0);
    w->caller.done = done;
    w->caller.arg = arg;
    if (w->failed)
        maria_work_refuse(w, NULL, w->failure);
    else
        rm_mariadb_work_count(w, RM_WORK_ASKING);
}

static void maria_work_send_prepare(struct maria_work *w)
{
    char receipt[XA_RECEIPT_SQL_SIZE], end[XA_XID_SQL_SIZE + 16], prepare[XA_XID_SQL_SIZE + 16];
    const char *const sql[] = {receipt, end, prepare};

    maria_work_receipt(w, receipt);
    snprintf(end, sizeof end, "XA END %s", w->xid);
    snprintf(prepare, sizeof prepare, "XA PREPARE %s", w->xid);
    w->phase = RM_WORK_PREPARING;
    w->sent = true;
    rm_mariadb_send(w->conn, sql, 3, false);
}

static void maria_work_counted(struct maria_work *w, const struct maria_reply *reply)
{
    struct maria_counters now;

    if (!rm_mariadb_counters(reply, 0, &now))
        maria_work_refuse(w, rm_mariadb_failure(reply), NULL);
    else if (now.writes == w->conn->before.writes)
        maria_work_commit(w, RM_WORK_COMMITTING_READS);
    else
        maria_work_send_prepare(w);
}

static void maria_work_prepared(struct maria_work *w, const struct maria_reply *reply)
{
    struct maria_conn *c = w->conn;

    if (!rm_mariadb_all_done(reply, 3)) {
        w->sent = reply->n == 3;
        maria_work_refuse(w, rm_mariadb_failure(reply), NULL);
        return;
    }
    snprintf(w->caller.proof, sizeof w->caller.proof, "thread=%" PRIu64, c->thread);
    w->conn = NULL;
    rm_mariadb_conn_park(c, w->gid);
    rm_mariadb_work_over(w);
    rm_caller_answer(&w->caller, RM_DONE, NULL, w->caller.proof);
}

static void maria_work_read_committed(struct maria_work *w, const struct maria_reply *reply)
{
    w->sent = false; /* the branch wrote nothing, so its outcome doesn't matter */
    if (!rm_mariadb_all_done(reply, 2)) {
        maria_work_refuse(w, rm_mariadb_failure(reply), NULL);
        return;
    }
    rm_mariadb_work_over(w);
    rm_caller_answer(&w->caller, RM_READ_ONLY, NULL, NULL);
}

/* Committing in one phase */

void rm_mariadb_work_prove(struct rm_work *work, rm_answer_cb done, void *arg)
{
    struct maria_work *w = (struct maria_work *)work;

    assert(w->phase == RM_WORK_READY);
    w->caller.proved_done = done;
    w->caller.proved_arg = arg;
    rm_mariadb_work_count(w, RM_WORK_COUNTING);
}

static void maria_work_send_receipt(struct maria_work *w)
{
    char sql[sizeof w->key + MARIA_RECEIPT_SQL_SIZE];
    const char *const batch[] = {sql};

    rm_mariadb_receipt_one_phase(w->key, sql, sizeof sql);
    w->phase = RM_WORK_PROVING;
    rm_mariadb_send(w->conn, batch, 1, false);
}

/* Reports that prove() has failed. After that the work can only be abandoned. */
static void maria_work_not_proved(struct maria_work *w, const struct maria_result *r)
{
    if (!w->failed)
        rm_mariadb_error_text(r, w->failure, sizeof w->failure);
    snprintf(w->text, sizeof w->text, "%s", w->failure);
    w->failed = true;
    w->phase = RM_WORK_READY;
    rm_caller_answer_proof(&w->caller, RM_REFUSED, w->text);
}

static bool maria_work_abandons(struct maria_work *w)
{
    if (!w->caller.abandoned)
        return false;
    rm_caller_answer_proof(&w->caller, RM_REFUSED, "the branch was rolled back meanwhile");
    rm_mariadb_work_rollback(w, RM_WORK_ABANDONING);
    return true;
}

static void maria_work_prove_counted(struct maria_work *w, const struct maria_reply *reply)
{
    struct maria_counters now;

    if (maria_work_abandons(w))
        return;
    if (w->failed || !rm_mariadb_counters(reply, 0, &now)) {
        maria_work_not_proved(w, rm_mariadb_failure(reply));
        return;
    }
    if (now.writes != w->conn->before.writes) {
        maria_work_send_receipt(w);
        return;
    }
    w->phase = RM_WORK_READY;
    w->prepares = false;
    w->caller.proof[0] = '\0';
    rm_caller_answer_proof(&w->caller, RM_DONE, NULL);
}

static void maria_work_receipt_written(struct maria_work *w, const struct maria_reply *reply)
{
    const char *at = rm_mariadb_value(reply, 0, 0), *forced = rm_mariadb_value(reply, 0, 1);

    if (maria_work_abandons(w))
        return;
    if (at == NULL || forced == NULL) {
        maria_work_not_proved(w, rm_mariadb_failure(reply));
        return;
    }
    w->phase = RM_WORK_READY;
    w->prepares = strcmp(forced, "1") != 0;
    snprintf(w->caller.proof, sizeof w->caller.proof, "receipt=%.*s at=%.10s", (int)strlen(w->key) - 3,
             w->key + 2, at);
    rm_caller_answer_proof(&w->caller, RM_DONE, NULL);
}

void rm_mariadb_work_one_phase(struct rm_work *work, rm_answer_cb done, void *arg)
{
    struct maria_work *w = (struct maria_work *)work;

    assert(w->phase == RM_WORK_READY && w->caller.proved);
    w->caller.done = done;
    w->caller.arg = arg;
    if (w->prepares)
        maria_work_commit_prepared(w);
    else
        maria_work_commit(w, RM_WORK_COMMITTING);
}

static void maria_work_one_committed(struct maria_work *w, const struct maria_reply *reply)
{
    unsigned statements = w->prepares ? 1 : 2;

    if (!rm_mariadb_all_done(reply, statements)) {
        w->sent = reply->n == statements;
        maria_work_refuse(w, rm_mariadb_failure(reply), NULL);
        return;
    }
    rm_mariadb_work_over(w);
    rm_caller_answer(&w->caller, RM_DONE, NULL, rm_caller_proof(&w->caller));
}

/* Rolling back abandoned work */

void rm_mariadb_work_abandon(struct rm_work *work, rm_answer_cb done, void *arg)
{
    struct maria_work *w = (struct maria_work *)work;

    w->caller.done = done;
    w->caller.arg = arg;
    w->caller.abandoned = true;
    switch (w->phase) {
    case RM_WORK_READY:
        rm_mariadb_work_rollback(w, RM_WORK_ABANDONING);
        return;
    case RM_WORK_WAITING:
        rm_pool_withdraw(&w->rm->pool, &w->job.base);
        return;
    case RM_WORK_EXECUTING:
        w->job.base.deadline_ms = rm_pool_now(&w->rm->pool) + RM_ABANDON_TIMEOUT_MS;
        rm_mariadb_conn_cancel(w->conn);
        return;
    case RM_WORK_CHECKING: /* a short query is in flight, so there is no need to cancel it */
    case RM_WORK_COUNTING:
    case RM_WORK_PROVING:
        w->job.base.deadline_ms = rm_pool_now(&w->rm->pool) + RM_ABANDON_TIMEOUT_MS;
        return;
    default:
        assert(false && "abandoned in this phase");
    }
}

void rm_mariadb_vote_replied(struct maria_work *w, const struct maria_reply *reply)
{
    static void (*const replied[])(struct maria_work *, const struct maria_reply *) = {
        [RM_WORK_ASKING] = maria_work_counted,
        [RM_WORK_PREPARING] = maria_work_prepared,
        [RM_WORK_COMMITTING_READS] = maria_work_read_committed,
        [RM_WORK_COUNTING] = maria_work_prove_counted,
        [RM_WORK_PROVING] = maria_work_receipt_written,
        [RM_WORK_COMMITTING] = maria_work_one_committed,
        [RM_WORK_REFUSING] = maria_work_refused,
        [RM_WORK_ABANDONING] = maria_work_abandoned,
        [RM_WORK_OVER] = NULL,
    };

    assert(replied[w->phase] != NULL);
    replied[w->phase](w, reply);
}
