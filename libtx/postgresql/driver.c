/* driver: see driver.h. One operation is one string of SQL on the connection. */
#include "libtx/postgresql/driver.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "libtx/postgresql/query.h"
#include "libtx/postgresql/status.h"
#include "libtx/postgresql/txn_state.h"
#include "libtx/shared/util/err.h"
#include "libtx/txn/txn.h"

enum { PG_OLDEST = 130000, PG_SQL_SIZE = 2560, PG_BEGIN_SIZE = GID_SIZE + 64 };

#define EVIDENCE_PREFIX "xid="
#define PG_ENDED_REMEDY "; leave COMMIT and ROLLBACK to libtx"

struct pg_link {
    struct pg_watch *watch; /* tracks the application's connection; NULL once the transaction is over */
    bool over;              /* the operation ended without asking the server */
    bool gone;              /* the connection has left the branch; libtx leaves it alone */
    bool interrupted;       /* the connection was busy at commit or rollback */
    /* Created when the connection is enlisted, because the cancelling thread must not read the PGconn; may be
     * NULL. */
    PGcancel *cancel;
    struct pg_query query;
    enum pg_level level;   /* from OP_ASK or OP_PREPARE */
    bool confirming;       /* OP_COMMIT: committed, but the synchronous standby may not have it yet */
    bool may_miss_standby; /* COMMIT PREPARED would not wait long enough for the standby, or nobody would see
                     the warning that the server stopped waiting */
    char incarnation[PG_COLUMN_SIZE]; /* the server's incarnation when it issued the xid, see postgresql.h */
    struct pg_status *status;         /* the look-up of a lost commit's outcome (OP_STATUS), or NULL */
};

/* Returns the application's connection, or NULL if the application has closed it. libpq's functions accept
 * NULL. */
static PGconn *pg_branch_conn(const struct txn_branch *b)
{
    return ((const struct pg_link *)b->link)->watch->conn;
}

/* Sets the branch's cause to `why` and returns false. */
static bool pg_refuse(struct txn_branch *b, const char *why)
{
    err_set(&b->cause, TX_EROLLBACK, "%s: %s", b->resource, why);
    return false;
}

/* The SQL of each operation, and the meaning of its columns
 *
 * The string with PREPARE TRANSACTION also fetches the branch's evidence (postgresql.h), which
 * is valid only if the PREPARE succeeds.
 *
 * With a synchronous standby, a branch counts as prepared or committed only when the standby has it too. So
 * PREPARE waits for the standby whatever the session's settings say, and makes sure that libtx sees the warning
 * if the server stops waiting. COMMIT PREPARED cannot change the session's settings, and SET LOCAL has
 * ended by then. If they are not sufficient, libtx leaves the commit to the agent.
 */

/* True if the session would not hear that the server stopped waiting for its synchronous standby. */
#define PG_HIDES_WARNINGS "pg_catalog.current_setting('client_min_messages') OPERATOR(pg_catalog.=) 'error'"
#define PG_ENABLE_WARNINGS \
    "CASE WHEN " PG_HIDES_WARNINGS " THEN pg_catalog.set_config('client_min_messages', 'warning', true) END"
#define PG_WAIT "pg_catalog.set_config('synchronous_commit', 'on', true)"

/* The number of columns in the SELECT before PREPARE: the xid so far and those of the evidence, and those that
 * are added if the server may have a synchronous standby. */
enum { EVIDENCE_COLUMNS = 5, CAREFUL_COLUMNS = 3 };

/* Returns the cached facts about the connection's server, after clearing them if they have expired. */
static struct pg_system *pg_branch_system(const struct txn_branch *b)
{
    struct pg_system *system = &((const struct pg_link *)b->link)->watch->system;

    pg_system_age(system, clock_now_ms());
    return system;
}

static bool pg_may_have_standby(const struct pg_system *system)
{
    return *system->system == '\0' || system->standby;
}

/* Returns SQL columns for the facts about the server that libtx does not know yet; "" if it knows all. */
static const char *pg_missing_columns(const struct pg_system *system)
{
    if (*system->system == '\0')
        return ", " PG_XID_INFO_TIMELINE ", " PG_XID_INFO_SYSTEM ", " PG_BACKEND_COLUMN ", " PG_DATABASE_NUMBER
               ", pg_catalog.current_database()";
    return system->timeline == 0 ? ", " PG_XID_INFO_TIMELINE : "";
}

/* Writes the SQL that fetches the evidence and prepares the branch. The query assigns an xid if there is none,
 * as PREPARE would anyway. Its first column is null if the branch has not written. SHOW returns the level with
 * which COMMIT PREPARED would run. */
static void pg_prepare_sql(const struct txn_branch *b, const char *gid, char out[PG_SQL_SIZE])
{
    const struct pg_system *system = pg_branch_system(b);
    bool careful = pg_may_have_standby(system);
    bool wrote = ((const struct pg_link *)b->link)->watch->track.wrote;

    snprintf(out, PG_SQL_SIZE, "SELECT %s, " PG_XID_INFO_COLUMNS "%s%s; PREPARE TRANSACTION '%s'%s",
             wrote ? "1" : "pg_catalog.pg_current_xact_id_if_assigned()",
             careful ? ", " PG_HIDES_WARNINGS ", " PG_WAIT ", " PG_ENABLE_WARNINGS : "",
             pg_missing_columns(system), gid, careful ? "; SHOW synchronous_commit" : "");
}

/* Writes the query that asks whether the branch has written, that is, has an xid. A branch that holds a lock or
 * wrote through a foreign table may lack one, and gets one here. A standby cannot assign an xid, so the query
 * does not try that for a transaction's only branch: its locks end with the whole transaction anyway. */
static void pg_ask_sql(const struct txn_branch *b, char out[PG_SQL_SIZE])
{
    const struct pg_track *t = &((const struct pg_link *)b->link)->watch->track;
    const char *standby =
        PQparameterStatus(pg_branch_conn(b), "in_hot_standby"); /* NULL: before PostgreSQL 14 */
    bool recovers = standby != NULL && strcmp(standby, "on") == 0;

    snprintf(out, PG_SQL_SIZE,
             "SELECT CASE WHEN %s%s THEN pg_catalog.pg_current_xact_id() END, %s, " PG_LEVEL_COLUMNS
             ", " PG_ENABLE_WARNINGS,
             t->wrote || t->notified ? "true" : PG_HOLDS,
             b->txn->n_branches == 1 ? " AND NOT pg_catalog.pg_is_in_recovery()" : "",
             recovers ? "NULL" : pg_incarnation(PQserverVersion(pg_branch_conn(b))));
}

/* Writes the SQL of an operation. Not for OP_CHECK and OP_STATUS. */
static void pg_sql(const struct txn_branch *b, enum branch_op op, char out[PG_SQL_SIZE])
{
    char gid[GID_SIZE];

    gid_format(&b->txn->id, b->number, gid);
    if (op == OP_ASK)
        pg_ask_sql(b, out);
    else if (op == OP_PREPARE)
        pg_prepare_sql(b, gid, out);
    else if (op == OP_COMMIT_PREPARED || op == OP_ROLLBACK_PREPARED)
        snprintf(out, PG_SQL_SIZE, "%s PREPARED '%s'", op == OP_COMMIT_PREPARED ? "COMMIT" : "ROLLBACK", gid);
    else
        snprintf(out, PG_SQL_SIZE, "%s", op == OP_ROLLBACK ? "ROLLBACK" : "COMMIT");
}

/* Reads the columns that pg_missing_columns() asked for. */
static void pg_learn_system(struct pg_watch *w, uint32_t timeline, const char (*column)[PG_COLUMN_SIZE])
{
    const struct pg_system_answer a = {.system = column[1],
                                       .backend = column[2],
                                       .database_number = column[3],
                                       .database_name = column[4],
                                       .timeline = timeline};

    pg_system_learn(&w->system, &a, PQbackendPID(w->conn), clock_now_ms());
}

/* Returns whether COMMIT PREPARED on this connection is known to wait long enough, and to report if it stops.
 */
static bool pg_session_waits(const struct pg_response *r, enum pg_level level)
{
    bool suffices = strcmp(r->shown, "remote_apply") == 0 || strcmp(r->shown, pg_level_setting(level)) == 0;

    return suffices && !r->hides_warnings && *r->column[EVIDENCE_COLUMNS] != 't';
}

static void pg_learn_prepare(struct txn_branch *b, const struct pg_response *r, struct pg_xid_info *p)
{
    struct pg_link *l = b->link;
    struct pg_system *system = &l->watch->system;
    bool careful = pg_may_have_standby(system);
    const char(*unknown)[PG_COLUMN_SIZE] = &r->column[EVIDENCE_COLUMNS + (careful ? CAREFUL_COLUMNS : 0)];

    snprintf(p->xid, sizeof p->xid, "%.20s", r->column[1]);
    l->level = pg_level_parse(r->column[3], r->column[4]);
    pg_xid_info_set_position(p, r->column[2], l->level);
    p->timeline = system->timeline != 0 ? system->timeline : pg_timeline_parse(*unknown);
    if (*system->system == '\0')
        pg_learn_system(l->watch, p->timeline, unknown);
    memcpy(p->system, system->system, sizeof p->system);
    system->standby = system->standby || l->level != PG_LEVEL_UNSTATED;
    l->may_miss_standby = l->level != PG_LEVEL_UNSTATED && !pg_session_waits(r, l->level);
}

/* Stores what the reply to OP_ASK or OP_PREPARE contains: the evidence, whether the branch has written, and
 * facts about the server (txn_state.h). */
static void pg_learn(struct txn_branch *b, const struct pg_response *r)
{
    struct pg_link *l = b->link;
    struct pg_xid_info p = {.timeline = 0};

    if (!r->rows || (b->op != OP_ASK && b->op != OP_PREPARE))
        return;
    b->wrote = *r->column[0] != '\0';
    if (b->op == OP_ASK) {
        memcpy(l->incarnation, r->column[1], sizeof l->incarnation);
        l->level = pg_level_parse(r->column[2], r->column[3]);
        snprintf(p.xid, sizeof p.xid, "%.20s", r->column[0]);
    } else {
        pg_learn_prepare(b, r, &p);
    }
    pg_xid_info_format(&p, b->evidence);
}

/* OP_CHECK. The application, its driver or its pool may have sent COMMIT or ROLLBACK on the connection.
 * Somebody else may then be in a transaction on it, and libtx must neither prepare nor end that one. */

static enum pg_fate pg_branch_fate(const struct txn_branch *b)
{
    const struct pg_watch *w = ((const struct pg_link *)b->link)->watch;
    bool lost = PQstatus(w->conn) != CONNECTION_OK;

    if (lost && w->track.fate == PG_DOUBTFUL)
        return PG_ROLLED_BACK;
    return lost ? w->track.fate : pg_track_fate(&w->track, PQtransactionStatus(w->conn));
}

/* Returns true if the connection is certainly in the branch's transaction, or was until it broke. */
static bool pg_is_in_branch(struct txn_branch *b)
{
    const PGconn *conn = pg_branch_conn(b);

    return PQtransactionStatus(conn) != PQTRANS_ACTIVE && PQpipelineStatus(conn) == PQ_PIPELINE_OFF &&
           pg_branch_fate(b) == PG_HELD;
}

/* Ends a statement, COPY or pipeline that the application left unfinished. Blocks until the server has
 * cancelled it. */
static void pg_quiesce(PGconn *conn)
{
    PGcancel *cancel = PQgetCancel(conn);
    bool pipeline = PQpipelineStatus(conn) != PQ_PIPELINE_OFF;
    char why[256];

    if (cancel != NULL)
        (void)PQcancel(cancel, why, sizeof why);
    PQfreeCancel(cancel);
    if (!pipeline) {
        PQclear(PQexec(conn, "")); /* PQexec() first ends a COPY and reads all results */
        return;
    }
    (void)PQpipelineSync(conn);
    while (PQexitPipelineMode(conn) == 0 && PQstatus(conn) == CONNECTION_OK)
        PQclear(PQgetResult(conn)); /* discards the results up to the synchronisation point */
}

/* If the connection is busy, interrupts it, sets the branch's cause and returns true. */
static bool pg_interrupt(struct txn_branch *b)
{
    PGconn *conn = pg_branch_conn(b);

    if (PQpipelineStatus(conn) != PQ_PIPELINE_OFF)
        pg_refuse(b, "the connection is in pipeline mode; leave it before the commit");
    else if (PQtransactionStatus(conn) == PQTRANS_ACTIVE)
        pg_refuse(b, "the connection is busy: a result was not read or a COPY not ended before the commit");
    else
        return false;
    pg_quiesce(conn);
    return true;
}

static void pg_report_fate(struct txn_branch *b, enum pg_fate fate)
{
    struct pg_link *l = b->link;

    l->gone = fate != PG_HELD;
    b->answer = l->gone || l->interrupted ? ANSWER_NO : ANSWER_YES;
    if (fate == PG_COMMITTED)
        err_set(&b->cause, TX_EHEURISTIC,
                "%s: its branch is committed, because COMMIT was sent on its connection" PG_ENDED_REMEDY,
                b->resource);
    else if (fate == PG_UNKNOWN)
        err_set(&b->cause, TX_EHAZARD,
                "%s: its branch may be committed, because COMMIT or PREPARE TRANSACTION was sent on its "
                "connection" PG_ENDED_REMEDY,
                b->resource);
    else if (l->gone)
        pg_refuse(b, "its branch is rolled back, because ROLLBACK or a COMMIT that failed was sent on its "
                     "connection, or the connection was closed" PG_ENDED_REMEDY);
}

/* Begins OP_CHECK. Returns true if the answer is known already, so that nothing was sent. */
static bool pg_start_check(struct txn_branch *b)
{
    struct pg_link *l = b->link;
    char gid[GID_SIZE], sql[GID_SIZE + 128];
    enum pg_fate fate;

    l->interrupted = pg_interrupt(b);
    fate = pg_branch_fate(b);
    if (fate != PG_DOUBTFUL) {
        pg_report_fate(b, fate);
        return true;
    }
    gid_format(&b->txn->id, b->number, gid);
    snprintf(sql, sizeof sql,
             "SELECT pg_catalog.current_setting('" PG_MARKER "', true) OPERATOR(pg_catalog.=) '%s'", gid);
    pg_query_start(&l->query, pg_branch_conn(b), sql);
    return false;
}

/* Takes the server's answer to OP_CHECK. Closes the connection if libtx cannot establish whether its open
 * transaction is the branch or somebody else's. Then at least nobody commits that transaction by mistake. */
static void pg_take_marker(struct txn_branch *b, const struct pg_response *r)
{
    const struct pg_watch *w = ((const struct pg_link *)b->link)->watch;
    enum pg_fate fate =
        r->rows ? pg_track_marked(&w->track, strcmp(r->column[0], "t") == 0) : pg_branch_fate(b);

    if (fate == PG_DOUBTFUL)
        (void)shutdown(PQsocket(w->conn), SHUT_RDWR);
    pg_report_fate(b, fate);
}

/* The operations of struct branch_driver */

/* Returns advice about an error of the application's own statement; "" for none. */
static const char *pg_advice(const char *sqlstate)
{
    bool helps = strcmp(sqlstate, "25006") == 0 || strncmp(sqlstate, "40", 2) == 0;
    const char *remedy = helps ? pg_remedy(OP_PREPARE, sqlstate) : NULL;

    return remedy != NULL ? remedy : "";
}

/* Checks that the connection is alive and that no statement has failed. PHASE_CHECK has already made sure that
 * it is still in the branch. */
static bool pg_ready(struct txn_branch *b)
{
    const struct pg_track *t = &((struct pg_link *)b->link)->watch->track;
    char why[sizeof t->text + 96];

    if (PQstatus(pg_branch_conn(b)) != CONNECTION_OK)
        return pg_refuse(b, "the connection is lost");
    if (PQtransactionStatus(pg_branch_conn(b)) == PQTRANS_INTRANS)
        return true;
    snprintf(why, sizeof why, "a statement had failed: %s%s%s", t->text,
             *pg_advice(t->sqlstate) != '\0' ? "; " : "", pg_advice(t->sqlstate));
    return pg_refuse(b, why);
}

/* Returns true if there is nothing to roll back, so that no ROLLBACK is sent. */
static bool pg_nothing_to_roll_back(struct txn_branch *b)
{
    const struct pg_link *l = b->link;

    b->answer = l->gone || PQstatus(pg_branch_conn(b)) == CONNECTION_OK ? ANSWER_YES : ANSWER_LOST;
    return l->gone || PQtransactionStatus(pg_branch_conn(b)) == PQTRANS_IDLE || b->answer == ANSWER_LOST;
}

static bool pg_writes(struct txn_branch *b)
{
    return ((struct pg_link *)b->link)->watch->track.wrote;
}

static const char *pg_session(struct txn_branch *b)
{
    return pg_branch_system(b)->backend;
}

static const char *pg_identity(struct txn_branch *b)
{
    return ((struct pg_link *)b->link)->watch->system.identity;
}

static void pg_start(struct txn_branch *b, enum branch_op op, uint64_t deadline_ms)
{
    struct pg_link *l = b->link;
    char sql[PG_SQL_SIZE];

    (void)deadline_ms; /* the caller abandons an operation that takes too long */
    l->over = op == OP_ROLLBACK && pg_nothing_to_roll_back(b);
    if (op == OP_CHECK)
        l->over = pg_start_check(b);
    if (op == OP_COMMIT_PREPARED && l->may_miss_standby) {
        l->over = true;
        b->answer = ANSWER_LOST; /* leaves the commit to an agent, which does wait for the standby */
    }
    if (l->over || op == OP_CHECK)
        return;
    l->confirming = false;
    if (op == OP_STATUS) {
        l->over = pg_status_start(&l->status, pg_branch_conn(b), b->evidence + strlen(EVIDENCE_PREFIX),
                                  l->incarnation, l->level) != TX_OK;
        b->answer = ANSWER_LOST;
        return;
    }
    pg_sql(b, op, sql);
    l->watch->wait_has_ended = false;
    pg_query_start(&l->query, pg_branch_conn(b), sql);
}

/* Sets the branch's cause after a failure. For a commit in doubt, it says how to look up the outcome. */
static void pg_explain_answer(struct txn_branch *b, const struct pg_response *r)
{
    const struct pg_link *l = b->link;

    if (l->confirming && b->answer == ANSWER_LOST)
        err_set(&b->cause, TX_EINDOUBT,
                "%s: committed, but its synchronous standby has not confirmed it; after a failover the change "
                "may be missing",
                b->resource);
    else if (b->op == OP_COMMIT && b->answer == ANSWER_LOST)
        err_set(&b->cause, TX_EINDOUBT,
                "%s: connection lost during COMMIT; run SELECT pg_xact_status('%s') there to find out "
                "whether it committed",
                b->resource, b->evidence + strlen(EVIDENCE_PREFIX));
    else if (b->answer != ANSWER_YES && b->answer != ANSWER_READ_ONLY)
        pg_explain(&b->cause, b->resource, b->op, r);
}

static void pg_take_reply(struct txn_branch *b)
{
    const struct pg_link *l = b->link;
    const struct pg_response *r = &l->query.reply;

    if (b->op == OP_CHECK) {
        pg_take_marker(b, r);
        return;
    }
    pg_learn(b, r);
    if (l->confirming)
        b->answer = pg_query_has_confirmed(&l->query) ? ANSWER_YES : ANSWER_LOST;
    else
        b->answer = pg_judge(b->op, r);
    pg_explain_answer(b, r);
}

static bool pg_step_status(struct txn_branch *b)
{
    struct pg_link *l = b->link;

    if (!pg_status_step(l->status, &b->answer))
        return false;
    if (b->answer == ANSWER_NO)
        err_set(&b->cause, TX_EROLLBACK, "%s: connection lost during COMMIT, the server did not commit",
                b->resource);
    else if (b->answer == ANSWER_LOST)
        err_set(&b->cause, TX_EINDOUBT,
                "%s: connection lost during COMMIT, and the server crashed or was replaced since, so its xid "
                "%s proves nothing; compare the data to find out whether it committed",
                b->resource, b->evidence + strlen(EVIDENCE_PREFIX));
    pg_status_free(l->status);
    l->status = NULL;
    return true;
}

/* If COMMIT succeeded but the server stopped waiting for its synchronous standby, starts a new wait and returns
 * true. */
static bool pg_confirm(struct txn_branch *b)
{
    struct pg_link *l = b->link;

    if (b->op != OP_COMMIT || !l->query.reply.early || l->query.reply.lost)
        return false;
    l->confirming = true;
    pg_query_start_confirming(&l->query, pg_branch_conn(b), l->level);
    return true;
}

static void pg_take_forwarded_notice(struct pg_link *l)
{
    l->query.reply.early |= l->watch->wait_has_ended;
    l->watch->wait_has_ended = false;
}

static bool pg_step(struct txn_branch *b)
{
    struct pg_link *l = b->link;

    if (l->over)
        return true;
    if (b->op == OP_STATUS)
        return pg_step_status(b);
    if (!pg_query_step(&l->query))
        return false;
    pg_take_forwarded_notice(l);
    if (pg_confirm(b))
        return false;
    pg_take_reply(b);
    return true;
}

static size_t pg_wants(struct txn_branch *b, struct pollfd *fd, uint64_t *until_ms)
{
    struct pg_link *l = b->link;

    if (b->op == OP_STATUS)
        return pg_status_wants(l->status, fd, until_ms);
    pg_query_wants(&l->query, fd);
    return 1;
}

static void pg_abandon(struct txn_branch *b)
{
    struct pg_link *l = b->link;

    if (l->over)
        return;
    if (b->op == OP_STATUS) {
        pg_status_free(l->status);
        l->status = NULL;
        b->answer = ANSWER_LOST; /* b->cause keeps the error of the lost COMMIT */
        return;
    }
    pg_query_abandon(&l->query);
    pg_take_forwarded_notice(l);
    pg_take_reply(b);
}

static void pg_let_go(struct txn_branch *b)
{
    struct pg_link *l = b->link;

    pg_watch_release(l->watch);
    l->watch = NULL;
}

/* PQcancel() returns when the server has signalled the backend. A backend that is idle by then ignores it. */
static void pg_cancel_statement(void *link, uint64_t statement)
{
    const struct pg_link *l = link;
    char error[256];

    (void)statement;
    if (l->cancel != NULL && !l->watch->has_left)
        (void)PQcancel(l->cancel, error, sizeof error);
}

static void pg_release(struct txn_branch *b)
{
    struct pg_link *l = b->link;

    pg_let_go(b);
    PQfreeCancel(l->cancel);
    pg_status_free(l->status);
    free(l);
}

static const struct branch_driver pg_driver = {
    .ready = pg_ready,
    .start = pg_start,
    .step = pg_step,
    .wants = pg_wants,
    .abandon = pg_abandon,
    .release = pg_release,
    .session = pg_session,
    .identity = pg_identity,
    .in_branch = pg_is_in_branch,
    .writes = pg_writes,
    .let_go = pg_let_go,
    .cancel = pg_cancel_statement,
};

/* Enlisting a connection */

int pg_check_free(const PGconn *conn, struct tx_error *e)
{
    if (conn == NULL || PQstatus(conn) != CONNECTION_OK)
        return err_set(e, TX_EINVAL, "the connection is closed");
    if (PQpipelineStatus(conn) != PQ_PIPELINE_OFF)
        return err_set(e, TX_EINVAL, "the connection is in pipeline mode; leave it with PQexitPipelineMode()");
    if (PQserverVersion(conn) < PG_OLDEST)
        return err_set(e, TX_EINVAL, "the server is older than PostgreSQL 13");
    switch (PQtransactionStatus(conn)) {
    case PQTRANS_IDLE:
    case PQTRANS_INTRANS:
        return TX_OK;
    case PQTRANS_INERROR:
        return err_set(e, TX_EINVAL, "the connection's transaction has failed; send ROLLBACK first");
    case PQTRANS_ACTIVE:
        return err_set(e, TX_EINVAL, "the connection is busy: read its results, or end its COPY, first");
    default:
        return err_set(e, TX_EINVAL, "the connection is lost");
    }
}

/* Refuses a connection that is already enlisted, in this transaction or another: the two branches would share
 * one database transaction, and ending one would end both. */
static int pg_check_enlisted(const struct txn *t, PGconn *conn, struct pg_watch **w, struct tx_error *e)
{
    *w = pg_watch_of(conn);
    if (*w == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    if ((*w)->branch != NULL)
        return err_set(e, TX_EINVAL, "the connection is enlisted already, for %s%s", (*w)->branch->resource,
                       (*w)->branch->txn == t ? "" : " in another transaction that is not over");
    return TX_OK;
}

/* Finds out once which session the connection leads to. It asks only outside a transaction block, because a
 * query would fix the block's snapshot and isolation level. Inside one, an earlier PREPARE may have the answer.
 */
static int pg_learn_session(struct pg_watch *w, struct tx_error *e)
{
    struct pg_backend backend;
    char why[200];
    PGresult *res;

    if (!w->session.is_known && pg_backend_parse(w->system.backend, &backend))
        w->session = (struct pg_session){.is_known = true, .start = backend.start};
    if (w->session.is_known || PQtransactionStatus(w->conn) != PQTRANS_IDLE)
        return TX_OK;
    res = PQexec(w->conn, "SELECT pg_catalog.pg_backend_pid(), " PG_BACKEND_COLUMN);
    w->session.is_known = true;
    if (PQntuples(res) == 1 && PQnfields(res) == 2) {
        w->session.is_pooled = strtol(PQgetvalue(res, 0, 0), NULL, 10) != PQbackendPID(w->conn);
        w->session.start = pg_backend_parse(PQgetvalue(res, 0, 1), &backend) ? backend.start : 0;
    }
    PQclear(res);
    if (PQstatus(w->conn) == CONNECTION_OK)
        return TX_OK;
    pg_first_line(why, sizeof why, PQerrorMessage(w->conn));
    return err_set(e, TX_EINVAL, "the connection is lost: %s", why);
}

static void pg_list_branch(struct txn_branch *b, const struct pg_watch *w)
{
    const char *standby = PQparameterStatus(w->conn, "in_hot_standby"); /* NULL: before PostgreSQL 14 */

    if (w->session.is_pooled || (standby != NULL && strcmp(standby, "on") == 0))
        txn_list_branch(b, OPEN_HIDDEN_BACKEND, 0);
    else
        txn_list_branch(b, (uint32_t)PQbackendPID(w->conn), (uint64_t)w->session.start);
}

/* Begins a transaction block if there is none, and marks it with the branch's name. */
static int pg_begin(const struct txn_branch *b, struct tx_error *e)
{
    struct pg_watch *w = ((struct pg_link *)b->link)->watch;
    bool in_block = PQtransactionStatus(w->conn) == PQTRANS_INTRANS;
    char gid[GID_SIZE], sql[PG_BEGIN_SIZE], why[200];
    PGresult *res;
    int rc = TX_OK;

    if (in_block && !pg_track_needs_marker(&w->track)) {
        pg_track_begin(&w->track, in_block);
        return TX_OK;
    }
    gid_format(&b->txn->id, b->number, gid);
    snprintf(sql, sizeof sql, "%sSET LOCAL " PG_MARKER " = '%s'", in_block ? "" : "BEGIN; ", gid);
    res = PQexec(w->conn, sql);
    if (PQresultStatus(res) != PGRES_COMMAND_OK) {
        pg_first_line(why, sizeof why, PQerrorMessage(w->conn));
        rc = err_set(e, TX_EINVAL, "%s failed: %s", in_block ? "SET LOCAL " PG_MARKER : "BEGIN", why);
    }
    PQclear(res);
    if (rc != TX_OK && !in_block && PQtransactionStatus(w->conn) != PQTRANS_IDLE)
        PQclear(PQexec(w->conn, "ROLLBACK"));
    pg_track_begin(&w->track, in_block);
    return rc;
}

/* Adds the branch to the transaction, which assigns the number that PG_MARKER needs, and then begins it on the
 * server. If that fails, removes the branch again. */
static int pg_join(struct txn *t, const char *resource, struct pg_link *l, struct tx_error *e)
{
    struct txn_branch *b;
    int rc = txn_add_branch(t, BRANCH_DIRECT, resource, &pg_driver, l, &b, e);

    if (rc != TX_OK)
        return rc;
    rc = pg_learn_session(l->watch, e);
    if (rc == TX_OK)
        rc = pg_begin(b, e);
    if (rc != TX_OK) {
        txn_drop_branch(t, b);
        return rc;
    }
    pg_watch_attach(l->watch, b);
    l->cancel = PQgetCancel(l->watch->conn);
    pg_list_branch(b, l->watch);
    return TX_OK;
}

int txn_enlist_pg(txn *t, const char *resource, PGconn *conn, struct tx_error *error)
{
    struct pg_watch *watch = NULL;
    struct pg_link *l = NULL;
    struct tx_error e;
    int rc = client_check_process(t->client, &e);

    if (rc == TX_OK)
        rc = pg_check_free(conn, &e);
    if (rc == TX_OK)
        rc = pg_check_enlisted(t, conn, &watch, &e);
    if (rc == TX_OK && (l = calloc(1, sizeof *l)) == NULL)
        rc = err_set(&e, TX_ENOMEM, "out of memory");
    if (rc == TX_OK) {
        l->watch = watch;
        rc = pg_join(t, resource, l, &e);
    }
    if (rc != TX_OK) {
        free(l);
        err_wrap(&e, rc, "enlist %.63s", resource != NULL ? resource : "NULL");
    }
    return txn_end_call(t, rc, &e, error);
}
