/* exec: runs a branch on its MariaDB connection, from the first statement to the vote.
 *
 *   exec … exec ─┬─▶ prepare:  count writes ─▶ none: XA END, XA COMMIT ONE PHASE (read-only)
 *    (XA START)  │                          └▶ receipt, XA END, XA PREPARE; MariaDB's connection is parked
 *                ├─▶ evidence: count writes ─▶ receipt ─▶ one phase: XA END, XA COMMIT ONE PHASE, and a
 *                │             flush if the server does not force that to the disk
 *                └─▶ abandon:  XA END, XA ROLLBACK
 *
 * If the connection breaks before XA PREPARE or XA COMMIT was sent, the branch is certainly rolled back; later
 * its outcome is unknown.
 *
 * The server would prepare a branch even after one of its statements has failed. So after a failure the branch
 * accepts no other statement, and votes no.
 */
#include <assert.h>
#include <inttypes.h>
#include <mysqld_error.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/lock_clause.h"
#include "libtx/shared/db/mariadb_statement.h"
#include "participant/mariadb/driver.h"
#include "participant/mariadb/watch.h"
#include "participant/rm/branch.h"
#include "participant/rm/cancel.h"

struct branch {
    struct rm_mariadb_operation op; /* must be first, because it is cast to this struct */
    struct rm_mariadb *rm;
    struct rm_mariadb_conn *conn; /* NULL while the branch has no connection */
    enum rm_branch_phase phase;
    unsigned n_begin;      /* how many of the agent's own statements begin the branch */
    bool failed;           /* a statement has failed */
    bool has_locked;       /* the branch may hold locks, so it is prepared even if it only read */
    bool has_written;      /* a statement has reported changed rows, so the counters need not be read */
    bool sent;             /* XA PREPARE or XA COMMIT may have taken effect */
    bool flushes;          /* a one-phase commit needs a flush, or a crash could undo it */
    bool asks_warnings;    /* RM_BRANCH_CHECKING: the query in flight counts the statement's warnings */
    bool asks_undo;        /* RM_BRANCH_CHECKING: the query in flight lists a failed statement's warnings */
    bool asks_counters;    /* the request in flight is that of branch_count() */
    bool is_victim;        /* branch_count_victim() has sent its request */
    bool watches;          /* RM_MARIADB_WATCH_SQL precedes the present statement */
    bool asks_writes;      /* RM_BRANCH_CHECKING: the request in flight is that of branch_ask_writes() */
    bool hides_found_rows; /* RM_MARIADB_WATCH_SQL has run since the application's last query */
    struct rm_mariadb_watch watched; /* the counters before the present statement */
    struct rm_branch_common common;
    /* The session's id and its MARIADB_STAMP. They are kept after the connection is gone, so that
     * find_prepared() can ask whether the session still exists. */
    uint64_t thread, stamp;
    char gid[GID_SIZE], xid[XA_XID_SQL_SIZE], key[RM_MARIADB_RECEIPT_SIZE];
    char text[TEXT_LIMIT + 1];
    struct rm_mariadb_result result; /* the result of the application's most recent statement */
    char failure[TEXT_LIMIT + 1];    /* the error of the statement or evidence that set `failed` */
};

static struct branch *branch_of(struct rm_mariadb_operation *op)
{
    return (struct branch *)op;
}

/* Ends the branch, and gives its connection back. */
static void branch_over(struct branch *b)
{
    struct rm_mariadb_conn *c = b->conn;

    b->phase = RM_BRANCH_OVER;
    b->conn = NULL;
    if (c != NULL)
        rm_mariadb_conn_release(c, false);
}

/* Takes the cause of the branch's next answer from `r`, which may be NULL, and writes its text.
 *
 * A switchover begins with read_only. Its error number stands for other options too, but the option's name is
 * the same in every language. */
static void branch_note_error(struct branch *b, const struct rm_mariadb_result *r, char text[TEXT_LIMIT + 1])
{
    bool writes_receipt = b->phase == RM_BRANCH_PREPARING || b->phase == RM_BRANCH_GETTING_EVIDENCE ||
                          b->phase == RM_BRANCH_COMMITTING;

    rm_mariadb_error_text(r, text, TEXT_LIMIT + 1);
    if (r == NULL)
        return;
    if (writes_receipt && r->error == MARIADB_NOT_DURABLE) {
        snprintf(text, TEXT_LIMIT + 1, "%s", MARIADB_NOT_DURABLE_TEXT);
        return;
    }
    if (r->error == ER_OPTION_PREVENTS_STATEMENT && strstr(r->text, "-read-only") != NULL)
        b->common.cause = WIRE_CAUSE_UNAVAILABLE;
    b->common.cause.number = r->error;
}

/* Sending XA commands */

/* Sends XA END and the command that ends the branch. */
static void branch_send_end(struct branch *b, enum rm_branch_phase phase, bool commit)
{
    char end[XA_XID_SQL_SIZE + 16], sql[XA_XID_SQL_SIZE + 32];
    const char *const batch[] = {end, sql};

    snprintf(end, sizeof end, "XA END %s", b->xid);
    snprintf(sql, sizeof sql, commit ? "XA COMMIT %s ONE PHASE" : "XA ROLLBACK %s", b->xid);
    b->phase = phase;
    rm_mariadb_send(b->conn, batch, 2, !commit);
}

/* Sends the rollback, with a time limit. `phase`: RM_BRANCH_REFUSING or RM_BRANCH_ABANDONING.
 *
 * XA END fails if it was sent before, or if the server has rolled the branch back. The answer to XA ROLLBACK
 * shows what happened. */
static void branch_rollback(struct branch *b, enum rm_branch_phase phase)
{
    b->op.base.deadline_ms = rm_pool_now(&b->rm->pool) + RM_ABANDON_TIMEOUT_MS;
    branch_send_end(b, phase, false);
}

static void branch_commit(struct branch *b, enum rm_branch_phase phase)
{
    b->sent = true;
    branch_send_end(b, phase, true);
}

/* Builds the SQL that inserts the receipt of a branch that will be prepared. */
static void branch_receipt(const struct branch *b, char sql[XA_RECEIPT_SQL_SIZE])
{
    char key[XA_KEY_SQL_SIZE];

    rm_mariadb_key(b->gid, key);
    (void)xa_receipt_format(b->rm->dialect->shared, key, b->conn->stamp, sql, XA_RECEIPT_SQL_SIZE);
}

/* Commits in one phase and forces that to the disk, in one request. It also writes the receipt that every
 * prepared branch has, because a crash before the flush can leave the branch prepared. */
static void branch_commit_and_flush(struct branch *b)
{
    char receipt[XA_RECEIPT_SQL_SIZE], flush[XA_RECEIPT_SQL_SIZE];
    char sql[2 * XA_RECEIPT_SQL_SIZE + 2 * XA_XID_SQL_SIZE + 64];
    const char *const batch[] = {sql};

    branch_receipt(b, receipt);
    (void)xa_flush_format(b->key, flush, sizeof flush);
    snprintf(sql, sizeof sql, "BEGIN NOT ATOMIC %s; XA END %s; XA COMMIT %s ONE PHASE; %s; END", receipt,
             b->xid, b->xid, flush);
    b->sent = true;
    b->phase = RM_BRANCH_COMMITTING;
    rm_mariadb_send(b->conn, batch, 1, false);
}

/* Enters `phase`, and asks for the session's counters. */
static void branch_count(struct branch *b, enum rm_branch_phase phase)
{
    const char *const sql[] = {RM_MARIADB_COUNTERS_SQL};

    b->phase = phase;
    b->asks_counters = true;
    rm_mariadb_send(b->conn, sql, 1, false);
}

/* SHOW takes no LIMIT, so the application's sql_select_limit can hide counters. In that case this asks for them
 * again without the limit, and returns true. */
static bool branch_counts_again(struct branch *b, const struct rm_mariadb_reply *reply)
{
    static const char *const sql[] = {"SET @assent_limit = @@sql_select_limit, sql_select_limit = 100",
                                      RM_MARIADB_COUNTERS_SQL, "SET sql_select_limit = @assent_limit"};
    MYSQL_RES *rows = b->asks_counters ? reply->results[0].rows : NULL;

    b->asks_counters = false;
    if (rows == NULL || mysql_num_rows(rows) >= RM_MARIADB_COUNTERS)
        return false;
    rm_mariadb_send(b->conn, sql, 3, true);
    return true;
}

/* Takes the counters from the one statement of the request that returned rows. */
static bool branch_counters(const struct rm_mariadb_reply *reply, struct rm_mariadb_counters *now)
{
    unsigned i = 0;

    while (i < reply->n && reply->results[i].rows == NULL)
        i++;
    return rm_mariadb_counters_read(reply, i, now) && rm_mariadb_failure(reply) == NULL;
}

/* In MySQL, another session's FLUSH STATUS erases the branch's writes from the counters. */
static bool branch_has_only_read(const struct branch *b, const struct rm_mariadb_counters *now)
{
    return now->xa_starts != 0 && now->writes == b->conn->before.writes;
}

/* Notes why the prepare or commit fails, and sends XA ROLLBACK. branch_refused() then answers. */
static void branch_refuse(struct branch *b, const struct rm_mariadb_result *r, const char *text)
{
    if (text == NULL)
        branch_note_error(b, r, b->text);
    else
        snprintf(b->text, sizeof b->text, "%s", text);
    branch_rollback(b, RM_BRANCH_REFUSING);
}

/* Whether the reply to XA ROLLBACK shows that the branch is rolled back, by this command or earlier. */
static bool branch_is_rolled_back(const struct rm_mariadb_reply *reply)
{
    unsigned error = reply->n == 2 ? reply->results[1].error : 1;

    return mariadb_is_rolled_back(error) || error == MARIADB_NOTA;
}

/* Takes the reply to XA ROLLBACK, whose only warning says that a write stays. */
static void branch_note_damage(struct branch *b, const struct rm_mariadb_reply *reply)
{
    if (reply->n == 2 && reply->results[1].error == 0 && mysql_warning_count(b->conn->my) > 0)
        b->common.damage = MARIADB_NOT_UNDONE_TEXT;
}

/* Reports a failed prepare or commit once XA ROLLBACK has answered. Even if that failed, the server rolls an
 * unprepared branch back when the session ends. But if XA PREPARE was sent, an error leaves the outcome
 * unknown: even XAER_NOTA can mean that the branch is prepared and detached from this session. */
static void branch_refused(struct branch *b, const struct rm_mariadb_reply *reply)
{
    bool ended = branch_is_rolled_back(reply),
         sure = !b->sent || (ended && reply->results[1].error != MARIADB_NOTA);

    branch_note_damage(b, reply);
    b->conn->base.broken = b->conn->base.broken || !ended || !sure;
    branch_over(b);
    rm_branch_answer(&b->common, sure ? RM_REFUSED : RM_UNKNOWN, b->text,
                     sure ? NULL : rm_branch_evidence(&b->common));
}

static void branch_abandoned(struct branch *b, const struct rm_mariadb_reply *reply)
{
    branch_note_damage(b, reply);
    b->conn->base.broken = b->conn->base.broken || !branch_is_rolled_back(reply);
    branch_over(b);
    rm_branch_answer(&b->common, RM_DONE, NULL, NULL);
}

/* Preparing */

static void branch_send_prepare(struct branch *b)
{
    char receipt[XA_RECEIPT_SQL_SIZE], end[XA_XID_SQL_SIZE + 16], prepare[XA_XID_SQL_SIZE + 16];
    const char *const sql[] = {b->rm->dialect->writable_sql, receipt, end, prepare};
    unsigned first = sql[0] == NULL;

    branch_receipt(b, receipt);
    snprintf(end, sizeof end, "XA END %s", b->xid);
    snprintf(prepare, sizeof prepare, "XA PREPARE %s", b->xid);
    b->phase = RM_BRANCH_PREPARING;
    b->sent = true;
    rm_mariadb_send(b->conn, sql + first, 4 - first, false);
}

void rm_mariadb_branch_keep_locks(struct rm_branch *branch)
{
    ((struct branch *)branch)->has_locked = true;
}

void rm_mariadb_branch_prepare(struct rm_branch *branch, const char *gid, rm_answer_cb done, void *arg)
{
    struct branch *b = (struct branch *)branch;

    assert(b->phase == RM_BRANCH_READY && strcmp(gid, b->gid) == 0);
    b->common.done = done;
    b->common.arg = arg;
    if (b->failed)
        branch_refuse(b, NULL, b->failure);
    else if (b->has_written || b->has_locked)
        branch_send_prepare(b);
    else
        branch_count(b, RM_BRANCH_ASKING);
}

static void branch_counted(struct branch *b, const struct rm_mariadb_reply *reply)
{
    struct rm_mariadb_counters now;

    if (!branch_counters(reply, &now))
        branch_refuse(b, rm_mariadb_failure(reply), NULL);
    else if (branch_has_only_read(b, &now))
        branch_commit(b, RM_BRANCH_COMMITTING_READS);
    else
        branch_send_prepare(b);
}

static void branch_prepared(struct branch *b, const struct rm_mariadb_reply *reply)
{
    struct rm_mariadb_conn *c = b->conn;
    const struct rm_mariadb_result *failure = rm_mariadb_failure(reply);
    unsigned statements = b->rm->dialect->writable_sql != NULL ? 4 : 3;

    if (!rm_mariadb_all_done(reply, statements)) {
        bool is_read_only = reply->n == 1 && failure != NULL && failure->error == ER_WRONG_VALUE_FOR_VAR;

        b->sent = reply->n == statements;
        if (is_read_only)
            b->common.cause = WIRE_CAUSE_UNAVAILABLE;
        branch_refuse(b, failure, is_read_only ? RM_MARIADB_READ_ONLY_TEXT : NULL);
        return;
    }
    snprintf(b->common.evidence, sizeof b->common.evidence, "thread=%" PRIu64, c->thread);
    if (!b->rm->dialect->shared->detaches) {
        b->conn = NULL;
        rm_mariadb_conn_park(c, b->gid);
    }
    branch_over(b);
    rm_branch_answer(&b->common, RM_DONE, NULL, b->common.evidence);
}

static void branch_read_committed(struct branch *b, const struct rm_mariadb_reply *reply)
{
    b->sent = false; /* the branch wrote nothing, so its outcome doesn't matter */
    if (!rm_mariadb_all_done(reply, 2)) {
        branch_refuse(b, rm_mariadb_failure(reply), NULL);
        return;
    }
    branch_over(b);
    rm_branch_answer(&b->common, RM_READ_ONLY, NULL, NULL);
}

/* Committing in one phase */

static void branch_send_receipt(struct branch *b)
{
    b->phase = RM_BRANCH_GETTING_EVIDENCE;
    rm_mariadb_receipt_send_one_phase(b->conn, b->key);
}

void rm_mariadb_branch_get_evidence(struct rm_branch *branch, rm_answer_cb done, void *arg)
{
    struct branch *b = (struct branch *)branch;

    assert(b->phase == RM_BRANCH_READY);
    b->common.evidence_done = done;
    b->common.evidence_arg = arg;
    if (b->has_written && !b->failed)
        branch_send_receipt(b);
    else
        branch_count(b, RM_BRANCH_COUNTING);
}

/* Reports that get_evidence() has failed. After that the branch can only be abandoned. */
static void branch_refuse_evidence(struct branch *b, const struct rm_mariadb_result *r)
{
    if (!b->failed)
        branch_note_error(b, r, b->failure);
    snprintf(b->text, sizeof b->text, "%s", b->failure);
    b->failed = true;
    b->phase = RM_BRANCH_READY;
    rm_branch_answer_evidence(&b->common, RM_REFUSED, b->text);
}

static bool branch_abandons(struct branch *b)
{
    if (!b->common.abandoned)
        return false;
    rm_branch_answer_evidence(&b->common, RM_REFUSED, "the branch was rolled back meanwhile");
    branch_rollback(b, RM_BRANCH_ABANDONING);
    return true;
}

static void branch_counted_for_evidence(struct branch *b, const struct rm_mariadb_reply *reply)
{
    struct rm_mariadb_counters now;

    if (branch_abandons(b))
        return;
    if (b->failed || !branch_counters(reply, &now)) {
        branch_refuse_evidence(b, rm_mariadb_failure(reply));
        return;
    }
    if (!branch_has_only_read(b, &now)) {
        branch_send_receipt(b);
        return;
    }
    b->phase = RM_BRANCH_READY;
    b->flushes = false;
    b->common.evidence[0] = '\0';
    rm_branch_answer_evidence(&b->common, RM_DONE, NULL);
}

static void branch_receipt_written(struct branch *b, const struct rm_mariadb_reply *reply)
{
    const char *at = rm_mariadb_value(reply, reply->n - 1, 0),
               *forced = rm_mariadb_value(reply, reply->n - 1, 1);

    if (branch_abandons(b))
        return;
    if (rm_mariadb_is_true(reply, reply->n - 1, 2)) {
        snprintf(b->failure, sizeof b->failure, "%s", RM_MARIADB_READ_ONLY_TEXT);
        b->common.cause = WIRE_CAUSE_UNAVAILABLE;
        b->failed = true;
    }
    if (at == NULL || forced == NULL || b->failed) {
        branch_refuse_evidence(b, rm_mariadb_failure(reply));
        return;
    }
    b->phase = RM_BRANCH_READY;
    b->flushes = strcmp(forced, "1") != 0;
    snprintf(b->common.evidence, sizeof b->common.evidence, "receipt=%.*s at=%.10s%s%s",
             (int)strlen(b->key) - 3, b->key + 2, at,
             b->conn->server[0] != '\0' ? RM_MARIADB_EVIDENCE_SERVER : "", b->conn->server);
    rm_branch_answer_evidence(&b->common, RM_DONE, NULL);
}

void rm_mariadb_branch_one_phase(struct rm_branch *branch, rm_answer_cb done, void *arg)
{
    struct branch *b = (struct branch *)branch;

    assert(b->phase == RM_BRANCH_READY && b->common.has_evidence);
    b->common.done = done;
    b->common.arg = arg;
    if (b->flushes)
        branch_commit_and_flush(b);
    else
        branch_commit(b, RM_BRANCH_COMMITTING);
}

static void branch_one_committed(struct branch *b, const struct rm_mariadb_reply *reply)
{
    unsigned statements = b->flushes ? 1 : 2;

    if (!rm_mariadb_all_done(reply, statements)) {
        b->sent = reply->n == statements;
        branch_refuse(b, rm_mariadb_failure(reply), NULL);
        return;
    }
    branch_over(b);
    rm_branch_answer(&b->common, RM_DONE, NULL, rm_branch_evidence(&b->common));
}

/* Rolling back an abandoned branch */

void rm_mariadb_branch_abandon(struct rm_branch *branch, rm_answer_cb done, void *arg)
{
    struct branch *b = (struct branch *)branch;

    b->common.done = done;
    b->common.arg = arg;
    b->common.abandoned = true;
    switch (b->phase) {
    case RM_BRANCH_READY:
        branch_rollback(b, RM_BRANCH_ABANDONING);
        return;
    case RM_BRANCH_WAITING:
        rm_pool_withdraw(&b->rm->pool, &b->op.base);
        return;
    case RM_BRANCH_EXECUTING:
        b->op.base.deadline_ms = rm_pool_now(&b->rm->pool) + RM_ABANDON_TIMEOUT_MS;
        rm_mariadb_conn_cancel(b->conn);
        return;
    case RM_BRANCH_CHECKING: /* a short query is in flight, so there is no need to cancel it */
    case RM_BRANCH_COUNTING:
    case RM_BRANCH_GETTING_EVIDENCE:
        b->op.base.deadline_ms = rm_pool_now(&b->rm->pool) + RM_ABANDON_TIMEOUT_MS;
        return;
    default:
        assert(false && "abandoned in this phase");
    }
}

/* Takes the reply in any phase except RM_BRANCH_EXECUTING and RM_BRANCH_CHECKING. */
static void branch_vote_replied(struct branch *b, const struct rm_mariadb_reply *reply)
{
    static void (*const replied[])(struct branch *, const struct rm_mariadb_reply *) = {
        [RM_BRANCH_ASKING] = branch_counted,
        [RM_BRANCH_PREPARING] = branch_prepared,
        [RM_BRANCH_COMMITTING_READS] = branch_read_committed,
        [RM_BRANCH_COUNTING] = branch_counted_for_evidence,
        [RM_BRANCH_GETTING_EVIDENCE] = branch_receipt_written,
        [RM_BRANCH_COMMITTING] = branch_one_committed,
        [RM_BRANCH_REFUSING] = branch_refused,
        [RM_BRANCH_ABANDONING] = branch_abandoned,
        [RM_BRANCH_OVER] = NULL,
    };

    assert(replied[b->phase] != NULL);
    replied[b->phase](b, reply);
}

/* Executing statements */

static void branch_columns(struct rm_mariadb_operation *op, const MYSQL_FIELD *fields, unsigned n)
{
    struct rm_branch_common *common = &branch_of(op)->common;

    common->n_columns = (uint16_t)n;
    for (unsigned i = 0; i < n; i++)
        buf_put_str(&common->cells, fields[i].name);
}

/* Collects one result row. Once the rows no longer fit into a message or into memory, the rest are dropped, and
 * the server is asked to stop. */
static void branch_row(struct rm_mariadb_operation *op, const char *const *values, const unsigned long *lengths,
                       unsigned n)
{
    struct branch *b = branch_of(op);
    struct rm_branch_common *common = &b->common;
    size_t room = common->cells.cap;

    if (common->refused != NULL)
        return;
    for (unsigned i = 0; i < n; i++)
        buf_put_value(&common->cells, values[i], lengths[i]);
    rm_branch_count_row(common);
    if (common->cells.cap > room && rm_mariadb_result_limit_fills_memory(b->conn, common->cells.cap))
        rm_branch_refuse_rows(common, RM_MEMORY_TEXT);
    if (common->refused != NULL)
        rm_mariadb_conn_cancel(b->conn);
}

static void branch_fail(struct branch *b, int code, const char *text)
{
    b->failed = true;
    snprintf(b->failure, sizeof b->failure, "a statement in this branch had failed: %.200s", text);
    rm_branch_answer_error(&b->common, code, text, false);
}

static void branch_rows_result(struct branch *b, const struct rm_mariadb_result *r)
{
    char text[TEXT_LIMIT + 1];

    if (b->common.refused != NULL) {
        branch_fail(b, TX_ETOOBIG, b->common.refused);
    } else if (r->error != 0) {
        branch_note_error(b, r, text);
        branch_fail(b, TX_ESTATEMENT, text);
    } else {
        if (b->op.base.wants_new_login)
            b->common.transcript = strdup("{\"is_new_login\":true}");
        rm_branch_answer_rows(&b->common, r->affected, NULL, false);
    }
}

static void branch_gone(struct branch *b, int code, const char *why)
{
    branch_over(b);
    rm_branch_end_statement(&b->common, code, why);
}

/* Handles a failure before the statement. Usually the xid is taken, because the branch was prepared before a
 * restart. */
static void branch_not_begun(struct branch *b, const struct rm_mariadb_result *r)
{
    branch_note_error(b, r, b->text);
    branch_gone(b, TX_EROLLBACK, b->text);
}

/* Reports the result of a statement that has left the branch open, or rolls back if the branch was abandoned
 * meanwhile. */
static void branch_statement_over(struct branch *b)
{
    if (b->common.abandoned) {
        rm_branch_answer_error(&b->common, TX_EROLLBACK, "the branch was rolled back while the statement ran",
                               false);
        branch_rollback(b, RM_BRANCH_ABANDONING);
        return;
    }
    b->phase = RM_BRANCH_READY;
    branch_rows_result(b, &b->result);
}

/* Reads the counters after a watched statement. DO gives ROW_COUNT() the value 0 again. */
static void branch_ask_writes(struct branch *b)
{
    static const char *const sql[] = {RM_MARIADB_WATCH_SQL, "DO 0"};

    b->phase = RM_BRANCH_CHECKING;
    b->asks_writes = b->hides_found_rows = true;
    rm_mariadb_send(b->conn, sql, b->common.n_columns == 0 ? 2 : 1, false);
}

static void branch_writes_known(struct branch *b, const struct rm_mariadb_reply *reply)
{
    b->asks_writes = false;
    b->common.wrote =
        rm_mariadb_watch_compare(b->rm->dialect, b->watched, rm_mariadb_watch_read(&reply->results[0]));
    branch_statement_over(b);
}

/* Finds out whether a watched statement has written, and then reports its result. It leaves that unknown if
 * reading the counters would erase the statement's warnings, which the application may ask for next. */
static void branch_check_writes(struct branch *b)
{
    if (b->watches && b->common.wrote == TXN_WROTE_UNKNOWN && b->result.error == 0 && !b->common.abandoned &&
        mysql_warning_count(b->conn->my) == 0)
        branch_ask_writes(b);
    else
        branch_statement_over(b);
}

/* Asks whether the statement has ended the branch, if that is possible; otherwise reports its result. */
static void branch_check_branch(struct branch *b)
{
    if (mariadb_statement_executes_others(b->common.statement.text) ||
        (b->result.error == 0 && !rm_mariadb_io_in_transaction(b->conn)))
        branch_count(b, RM_BRANCH_CHECKING);
    else
        branch_check_writes(b);
}

/* Returns the number of the statement's first parameter that has an offset from UTC, or 0. */
static int branch_zoned(const struct branch *b)
{
    for (int i = 0; i < b->common.statement.n_values; i++) {
        if (rm_value_type(&b->common.statement, i) == TXN_ZONED_TIME)
            return i + 1;
    }
    return 0;
}

static void branch_executed(struct branch *b, const struct rm_mariadb_reply *reply)
{
    const struct rm_mariadb_result *last = &reply->results[reply->n - 1];
    unsigned n_begin = b->thread != 0 ? 0 : b->n_begin, n_own = n_begin + b->watches;

    b->thread = b->conn->thread;
    b->stamp = b->conn->stamp;
    if (reply->n <= n_own) {
        branch_not_begun(b, last);
        return;
    }
    /* If counters are missing, the branch only looks like a writer. */
    if (n_begin > 0 && b->conn->is_before_stale)
        (void)rm_mariadb_counters_read(reply, n_begin - 1, &b->conn->before);
    if (b->watches)
        b->watched = rm_mariadb_watch_read(&reply->results[n_begin]);
    b->result = *last;
    /* Affected rows alone prove no write: SELECT INTO reports them too, and so does a CALL that runs it. */
    if (last->affected > 0 && mariadb_statement_is_write(b->common.statement.text)) {
        b->has_written = true;
        b->common.wrote = b->common.statement.is_watched ? TXN_WROTE_SOMETHING : TXN_WROTE_UNKNOWN;
    }
    b->asks_warnings = last->error == 0 && branch_zoned(b) != 0;
    b->asks_undo = last->error == MARIADB_DEADLOCK || last->error == MARIADB_LOCK_TIMEOUT;
    if (b->asks_undo) {
        b->phase = RM_BRANCH_CHECKING;
        rm_mariadb_send(b->conn, (const char *const[]){"SHOW WARNINGS LIMIT 100"}, 1, false);
    } else if (b->asks_warnings) { /* the library does not report warnings that follow a prepared statement's
                                      rows */
        b->phase = RM_BRANCH_CHECKING;
        rm_mariadb_send(b->conn, (const char *const[]){"SELECT @@warning_count LIMIT 1"}, 1, false);
    } else {
        branch_check_branch(b);
    }
}

/* If the server has rolled the branch back by itself, only the failed statement's warnings show what stays. */
static void branch_undo_known(struct branch *b, const struct rm_mariadb_reply *reply)
{
    MYSQL_RES *warnings = reply->results[0].rows;
    MYSQL_ROW row;

    b->asks_undo = false;
    while (warnings != NULL && (row = mysql_fetch_row(warnings)) != NULL) {
        if (mysql_num_fields(warnings) > 1 && row[1] != NULL && strtoul(row[1], NULL, 10) == MARIADB_NOT_UNDONE)
            b->common.damage = MARIADB_NOT_UNDONE_TEXT;
    }
    branch_check_branch(b);
}

/* A string column keeps an offset. If the server reads the value as a time, it drops the offset with a warning.
 * In a procedure or compound statement, a later statement can clear that warning. */
static void branch_warned(struct branch *b, const struct rm_mariadb_reply *reply)
{
    const struct rm_mariadb_result *failed = rm_mariadb_failure(reply);

    b->asks_warnings = false;
    if (failed != NULL) {
        b->result = *failed;
    } else if (strcmp(rm_mariadb_text(reply, 0, 0), "0") != 0 ||
               mariadb_statement_executes_others(b->common.statement.text)) {
        b->result.error = MARIADB_WRONG_ARGUMENTS;
        snprintf(b->result.text, sizeof b->result.text,
                 "parameter %d may have lost its offset from UTC: %s's times have none, and the "
                 "statement raised a warning or can hide one. Convert it, and pass it without an offset",
                 branch_zoned(b), b->rm->dialect->shared->name);
    }
    branch_check_branch(b);
}

/* The message for a branch that the server has rolled back while a procedure hid the error. */
#define VICTIM_TEXT                                                                                           \
    "the server has rolled the branch back within the statement: it was the victim of a deadlock, or waited " \
    "too long for a lock; retry the transaction"

/* MySQL shows a deadlock's victim no counters until it has sent XA ROLLBACK. */
static void branch_count_victim(struct branch *b)
{
    char rollback[XA_XID_SQL_SIZE + 16];
    const char *const sql[] = {rollback, "SET sql_select_limit = 100", RM_MARIADB_COUNTERS_SQL};

    snprintf(rollback, sizeof rollback, "XA ROLLBACK %s", b->xid);
    rm_mariadb_send(b->conn, sql, 3, false);
    b->is_victim = true;
}

static void branch_checked(struct branch *b, const struct rm_mariadb_reply *reply)
{
    const struct rm_mariadb_result *failed = rm_mariadb_failure(reply);
    struct rm_mariadb_counters now;

    if (failed != NULL &&
        failed->error == MARIADB_INTERRUPTED) { /* a late KILL QUERY hit this check, so repeat it */
        branch_count(b, RM_BRANCH_CHECKING);
    } else if (failed != NULL && mariadb_is_rolled_back(failed->error) && !b->is_victim) {
        branch_count_victim(b);
    } else if (!branch_counters(reply, &now) || now.xa_ends != b->conn->before.xa_ends) {
        b->conn->base.broken = true; /* later statements would not belong to this branch */
        branch_gone(b, TX_EHEURISTIC, RM_ENDED_TEXT);
    } else if (now.xa_starts == 0 && !b->is_victim && !rm_mariadb_io_in_transaction(b->conn)) {
        b->conn->base.broken = true;
        branch_gone(b, TX_EHAZARD, RM_UNCHECKED_TEXT ": FLUSH STATUS has reset the session's counters");
    } else if (b->result.error == 0 && !rm_mariadb_io_in_transaction(b->conn)) {
        b->conn->base.broken = true;
        b->common.cause = WIRE_CAUSE_CONFLICT;
        branch_gone(b, TX_EROLLBACK, VICTIM_TEXT);
    } else {
        if (b->result.error == 0 && now.ends > b->conn->before.ends) {
            b->result.error = MARIADB_RMFAIL;
            strcpy(b->result.text, MARIADB_HIDDEN_END_TEXT);
        }
        branch_check_writes(b);
    }
}

/* XA START comes first, and then the counters are read. A later FLUSH STATUS also resets Com_xa_start to 0,
 * which shows that the values in `before` are no longer valid. */
static void branch_start(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c)
{
    struct branch *b = branch_of(op);
    char sql[XA_XID_SQL_SIZE + 16];
    const char *own[4];
    unsigned n = 0;

    if (c->restrictions == RM_MARIADB_LIFTED) {
        own[n++] = c->rm->dialect->restrict_sql;
        c->restrictions = RM_MARIADB_RESTRICTED;
    }
    own[n++] = sql;
    if (c->is_before_stale)
        own[n++] = RM_MARIADB_COUNTERS_SQL;
    b->n_begin = n;
    if (b->watches)
        own[n++] = RM_MARIADB_WATCH_SQL;
    b->conn = c;
    b->phase = RM_BRANCH_EXECUTING;
    snprintf(sql, sizeof sql, "XA START %s", b->xid);
    rm_mariadb_send_statement(c, own, n, &b->common.statement);
}

int rm_mariadb_branch_exec(struct rm_branch *branch, const struct rm_statement *s, rm_rows_cb done, void *arg,
                           struct tx_error *e)
{
    struct branch *b = (struct branch *)branch;

    assert(b->phase == RM_BRANCH_NEW || b->phase == RM_BRANCH_READY);
    if (mariadb_statement_ends_transaction(s->text))
        return err_set(
            e, TX_EREFUSED,
            "transactions are begun and ended by the coordinator; leave XA, BEGIN, COMMIT and ROLLBACK "
            "to it (savepoints are allowed)");
    if (b->failed)
        return err_set(e, TX_ESTATEMENT, "roll back: %s", b->failure);
    if (b->hides_found_rows && mariadb_statement_reads_found_rows(s->text))
        return err_set(
            e, TX_EREFUSED,
            "FOUND_ROWS() has lost its value, because the agent checks for writes while another connection has "
            "a savepoint; call it right after a SELECT SQL_CALC_FOUND_ROWS, or use COUNT(*)");
    if (rm_branch_keep_statement(&b->common, s, e) != TX_OK)
        return TX_ENOMEM;
    b->watches = s->is_watched && mariadb_statement_can_be_counted(s->text);
    b->hides_found_rows = (b->hides_found_rows || b->watches) && !mariadb_statement_is_query(s->text);
    rm_branch_expect_rows(&b->common, done, arg);
    b->has_locked = b->has_locked || lock_clause_is_in(s->text);
    if (b->phase == RM_BRANCH_NEW) {
        b->phase = RM_BRANCH_WAITING;
        b->op.base.wants_new_login = s->transcribes;
        rm_pool_submit(&b->rm->pool, &b->op.base);
        return TX_OK;
    }
    b->phase = RM_BRANCH_EXECUTING;
    rm_mariadb_send_statement(b->conn, (const char *const[]){RM_MARIADB_WATCH_SQL}, b->watches,
                              &b->common.statement);
    return TX_OK;
}

/* Callbacks for the connection pool */

/* Whether a statement is under way that may have ended the branch, and the agent has not checked that yet. */
static bool branch_is_unchecked(const struct branch *b, enum rm_branch_phase phase)
{
    return (phase == RM_BRANCH_CHECKING && !b->asks_writes) ||
           (phase == RM_BRANCH_EXECUTING && mariadb_statement_executes_others(b->common.statement.text));
}

static void branch_dropped(struct rm_operation *op, int code, const char *text)
{
    struct branch *b = (struct branch *)op;
    enum rm_branch_phase phase = b->phase;

    b->conn = NULL;
    b->phase = RM_BRANCH_OVER;
    if (branch_is_unchecked(b, phase)) {
        snprintf(b->text, sizeof b->text, RM_UNCHECKED_TEXT ": %.100s", text);
        rm_branch_end_statement(&b->common, TX_EHAZARD, b->text);
        return;
    }
    /* XA PREPARE or XA COMMIT can take effect despite an error. The answer to XA ROLLBACK would have shown
     * whether it did, but that answer is lost. */
    if (phase == RM_BRANCH_REFUSING)
        rm_branch_answer(&b->common,
                         b->sent && (b->common.evidence[0] != '\0' || !b->common.has_evidence) ? RM_UNKNOWN
                                                                                               : RM_REFUSED,
                         text, rm_branch_evidence(&b->common));
    else
        rm_branch_answer_dropped(&b->common, phase, code, text);
}

static void branch_replied(struct rm_mariadb_operation *op, struct rm_mariadb_conn *c,
                           const struct rm_mariadb_reply *reply)
{
    struct branch *b = branch_of(op);

    rm_cancel_note_answer(&c->base);
    if (branch_counts_again(b, reply))
        return;
    if (b->phase == RM_BRANCH_EXECUTING)
        branch_executed(b, reply);
    else if (b->phase == RM_BRANCH_CHECKING && b->asks_warnings)
        branch_warned(b, reply);
    else if (b->phase == RM_BRANCH_CHECKING && b->asks_undo)
        branch_undo_known(b, reply);
    else if (b->phase == RM_BRANCH_CHECKING && b->asks_writes)
        branch_writes_known(b, reply);
    else if (b->phase == RM_BRANCH_CHECKING)
        branch_checked(b, reply);
    else
        branch_vote_replied(b, reply);
}

struct rm_branch *rm_mariadb_branch_begin(struct rm *rm, const char *gid,
                                          void (*lost)(void *arg, const char *why), void *arg)
{
    struct branch *b = calloc(1, sizeof *b);

    if (b == NULL)
        return NULL;
    b->op.base.is_long_running = true;
    b->op.base.gid = b->gid;
    b->op.start = branch_start;
    b->op.replied = branch_replied;
    b->op.base.dropped = branch_dropped;
    b->op.columns = branch_columns;
    b->op.row = branch_row;
    b->rm = rm_mariadb_of(rm);
    b->common.lost = lost;
    b->common.lost_arg = arg;
    snprintf(b->gid, sizeof b->gid, "%s", gid);
    rm_mariadb_xid(gid, b->xid);
    rm_mariadb_key(gid, b->key);
    return (struct rm_branch *)b;
}

void rm_mariadb_branch_end(struct rm_branch *branch)
{
    struct branch *b = (struct branch *)branch;

    assert(b->phase == RM_BRANCH_OVER || b->phase == RM_BRANCH_NEW);
    rm_branch_release(&b->common);
    free(b);
}

uint64_t rm_mariadb_branch_thread(const struct rm_branch *branch, uint64_t *stamp)
{
    const struct branch *b = (const struct branch *)branch;

    *stamp = b->stamp;
    return b->thread;
}
