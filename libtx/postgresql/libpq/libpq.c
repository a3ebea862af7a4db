/* libpq: executes the commands of branch.h on the application's PGconn. It also follows the command tags on
 * the connection (txn_state.h), so it needs no guard, and rarely has to ask whether the branch has written. And
 * it can open a second connection, so it needs an agent only to look up a lost commit after its password has
 * expired. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/postgresql/libpq/libpq_internal.h"
#include "libtx/postgresql/libpq/socket.h"
#include "libtx/postgresql/libpq/status.h"
#include "libtx/shared/util/err.h"
#include "libtx/shared/util/standard_fds.h"
#include "libtx/txn/core/txn.h"

enum { COPY_END_MS = 1000 /* a pooler may send the end of a reply apart from its last result */ };

bool pg_is_recovering(const PGconn *conn)
{
    const char *standby = PQparameterStatus(conn, "in_hot_standby"); /* NULL: before PostgreSQL 14 */

    return standby != NULL && strcmp(standby, "on") == 0;
}

/* Returns whether libpq itself has refused the last statement. That fires no event, and leaves only a message,
 * which the next request clears. Other functions leave messages too, so only these count. */
static bool pg_find_refusal(struct pg_link *l)
{
    static const char *const refusals[] = {"number of parameters must", "is a null pointer",
                                           "length must be given", "memory for output buffer"};
    const char *message = PQerrorMessage(l->watch->conn);

    for (size_t i = 0; *message != '\0' && i < sizeof refusals / sizeof *refusals; i++) {
        if (PQtransactionStatus(l->watch->conn) == PQTRANS_INTRANS && strstr(message, refusals[i]) != NULL)
            pg_first_line(l->refusal, sizeof l->refusal, message);
    }
    return *l->refusal != '\0';
}

/* OP_CHECK. The application, its driver or its pool may have sent COMMIT or ROLLBACK on the connection.
 * Somebody else may then be in a transaction on it, and libtx must neither prepare nor end that one. */

static enum pg_block pg_block_of(const PGconn *conn)
{
    switch (PQtransactionStatus(conn)) {
    case PQTRANS_IDLE:
        return BLOCK_NONE;
    case PQTRANS_INERROR:
        return BLOCK_FAILED;
    case PQTRANS_UNKNOWN:
        return BLOCK_UNKNOWN;
    default:
        return BLOCK_OPEN;
    }
}

enum pg_fate pg_branch_fate(const struct txn_branch *b)
{
    const struct pg_watch *w = ((const struct pg_link *)b->link)->watch;

    return pg_track_fate(&w->track, pg_block_of(w->conn));
}

/* Returns true if the connection is certainly in the branch's transaction, or was until it broke. */
static bool pg_is_in_branch(struct txn_branch *b)
{
    const PGconn *conn = pg_branch_conn(b);

    return PQtransactionStatus(conn) != PQTRANS_ACTIVE && PQpipelineStatus(conn) == PQ_PIPELINE_OFF &&
           pg_branch_fate(b) == PG_HELD;
}

/* Returns false after a statement's last result, and during a COPY. It limits the wait, because a thread that
 * was cancelled inside recv() may have dropped a part of the reply. */
static bool pg_discard_result(PGconn *conn, uint64_t deadline_ms)
{
    PGresult *result;
    ExecStatusType status;

    /* Skip the socket if a result is ready, because each read makes libpq move its whole buffer. */
    if (PQisBusy(conn))
        pg_await_result(conn, deadline_ms);
    result = PQgetResult(conn);
    if (result == NULL)
        return false;
    status = PQresultStatus(result);
    PQclear(result);
    return status != PGRES_COPY_IN && status != PGRES_COPY_OUT && status != PGRES_COPY_BOTH;
}

/* Ends a statement, COPY or pipeline that the application left unfinished. Blocks until the server has
 * cancelled it. */
static void pg_quiesce(PGconn *conn, uint64_t deadline_ms)
{
    PGcancel *cancel = PQgetCancel(conn);
    bool pipeline = PQpipelineStatus(conn) != PQ_PIPELINE_OFF;
    char why[256];

    standard_fds_reserve();
    if (cancel != NULL)
        (void)PQcancel(cancel, why, sizeof why);
    PQfreeCancel(cancel);
    if (!pipeline) {
        while (pg_discard_result(conn, deadline_ms) && PQstatus(conn) == CONNECTION_OK)
            ;
        PQclear(PQexec(conn, "")); /* PQexec() first ends a COPY */
        return;
    }
    (void)PQpipelineSync(conn);
    while (PQexitPipelineMode(conn) == 0 && PQstatus(conn) == CONNECTION_OK)
        (void)pg_discard_result(conn, deadline_ms); /* up to the synchronisation point */
}

/* If the connection is busy, interrupts it, sets the branch's cause and returns true. */
static bool pg_interrupt(struct txn_branch *b, uint64_t deadline_ms)
{
    PGconn *conn = pg_branch_conn(b);

    pg_read_end(conn, ((const struct pg_link *)b->link)->watch->has_copied ? COPY_END_MS : 0);
    if (PQpipelineStatus(conn) != PQ_PIPELINE_OFF)
        branch_refuse(b, "the connection is in pipeline mode; leave it before the commit");
    else if (PQtransactionStatus(conn) == PQTRANS_ACTIVE)
        branch_refuse(b, "the connection is busy: a result was not read or a COPY not ended before the commit");
    else
        return false;
    pg_quiesce(conn, deadline_ms);
    return true;
}

static void pg_report_fate(struct txn_branch *b, enum pg_fate fate)
{
    struct pg_link *l = b->link;

    l->gone = fate != PG_HELD;
    b->answer = l->gone || l->interrupted ? ANSWER_NO : ANSWER_YES;
    pg_branch_explain_fate(b, pg_track_overrun(&l->watch->track, fate, pg_block_of(l->watch->conn)));
    if (l->watch->conn == NULL && b->cause.code == TX_EROLLBACK)
        branch_refuse(b, "its branch is rolled back, because " BRANCH_CLOSED_TEXT);
}

/* Begins OP_CHECK. Returns true if the answer is known already, so that nothing was sent. */
static bool pg_start_check(struct txn_branch *b, uint64_t deadline_ms)
{
    struct pg_link *l = b->link;
    char gid[GID_SIZE], sql[GID_SIZE + 128];
    enum pg_fate fate;

    (void)pg_find_refusal(l);
    l->interrupted = pg_interrupt(b, deadline_ms);
    if (pg_block_of(l->watch->conn) == BLOCK_OPEN)
        pg_track_status(&l->watch->track, BLOCK_OPEN);
    fate = pg_branch_fate(b);
    if (fate != PG_DOUBTFUL) {
        pg_report_fate(b, fate);
        return true;
    }
    gid_format(&b->txn->id, b->number, gid);
    snprintf(sql, sizeof sql, "SELECT " PG_MARKER_IS "'%s', '" PG_MARKER "'" PGPOOL_ON_PRIMARY, gid);
    pg_query_start(&l->query, pg_branch_conn(b), sql);
    return false;
}

/* Takes the server's answer to OP_CHECK. Closes the connection if libtx cannot establish whether its open
 * transaction is the branch or somebody else's. Then at least nobody commits that transaction by mistake. */
static void pg_take_marker(struct txn_branch *b, const struct pg_response *r)
{
    const struct pg_watch *w = ((const struct pg_link *)b->link)->watch;
    bool is_own = r->rows && strcmp(r->column[1], PG_MARKER) == 0; /* see pg_take_reply() */
    enum pg_fate fate = is_own ? pg_track_marked(&w->track, strcmp(r->column[0], "t") == 0) : pg_branch_fate(b);

    pg_report_fate(b, fate);
    if (fate == PG_DOUBTFUL)
        pg_break(w->conn);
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
    struct pg_link *l = b->link;
    const struct pg_track *t = &l->watch->track;
    char why[sizeof t->text + 96];

    if (PQstatus(pg_branch_conn(b)) != CONNECTION_OK)
        return branch_refuse_for_now(b, "the connection is lost");
    if (pg_find_refusal(l)) {
        snprintf(why, sizeof why, "libpq had refused a statement: %s", l->refusal);
        return branch_refuse(b, why);
    }
    if (PQtransactionStatus(pg_branch_conn(b)) == PQTRANS_INTRANS)
        return !l->watch->savepoints.has_stranded ||
               branch_refuse(
                   b, "ROLLBACK TO a savepoint cannot undo a later remote write, job or call; make those "
                      "outside of savepoints");
    snprintf(why, sizeof why, "a statement had failed: %s%s%s", t->text,
             *pg_advice(t->sqlstate) != '\0' ? "; " : "", pg_advice(t->sqlstate));
    branch_refuse(b, why);
    b->detail = cause_of_database(t->sqlstate, 0);
    return false;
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
    struct pg_watch *w = ((struct pg_link *)b->link)->watch;

    return pg_find_backend(&w->system, &w->session, clock_now_ms());
}

static const char *pg_identity(struct txn_branch *b)
{
    return ((struct pg_link *)b->link)->watch->system.identity;
}

static uint64_t pg_server_start(struct txn_branch *b)
{
    return ((struct pg_link *)b->link)->watch->system.start_us;
}

static bool pg_is_volatile(struct txn_branch *b)
{
    return ((struct pg_link *)b->link)->watch->system.is_volatile;
}

static bool pg_is_likely_reader(struct txn_branch *b)
{
    const struct pg_watch *w = ((struct pg_link *)b->link)->watch;

    return !w->track.notified && pg_expects_reader(&w->history);
}

static void pg_send_command(struct pg_link *l, const char *prefix, struct pg_command *command)
{
    if (l->branch.hints.has_pgpool && *command->statement == '\0')
        strcat(command->columns, PGPOOL_ON_PRIMARY);
    pg_query_start_command(&l->query, l->watch->conn, prefix, command);
}

static void pg_send_aside(struct pg_link *l, enum pg_query_purpose purpose, const char *sql)
{
    l->purpose = purpose;
    l->track = l->watch->track;
    pg_query_start(&l->query, l->watch->conn, sql);
}

/* Shares a denial among the client's sessions on the resource, because each attempt logs an error. Returns
 * whether any of them was denied the identity. */
static bool pg_share_denial(const struct txn_branch *b, struct pg_history *h)
{
    struct tx_client *client = b->txn->client;
    struct resource_note *note;

    pthread_mutex_lock(&client->mutex);
    note = resource_notes_provide(&client->notes, b->resource);
    if (note != NULL) {
        note->hides_identity |= h->hides_identity;
        h->hides_identity = note->hides_identity;
    }
    pthread_mutex_unlock(&client->mutex);
    return h->hides_identity;
}

/* Returns true if the answer is known already, so that nothing was sent. */
static bool pg_start_command(struct txn_branch *b)
{
    struct pg_link *l = b->link;
    struct pg_watch *w = l->watch;
    struct pg_command command;
    char sql[SHORTCUT_SQL_SIZE];

    l->branch.system = &w->system;
    l->branch.history = &w->history;
    l->branch.session = &w->session;
    l->branch.hints = (struct pg_hints){.version = PQserverVersion(w->conn),
                                        .pid = PQbackendPID(w->conn),
                                        .is_recovering = pg_is_recovering(w->conn),
                                        .wrote = w->track.wrote || b->wrote,
                                        .notified = w->track.notified,
                                        .takes_shortcuts = true,
                                        .has_pgpool = w->session.pgpool == PGPOOL_PRESENT};
    /* Learn the database's identity once in a session whose password can expire; see pg_ask_agent(). */
    if (b->op == OP_ASK) {
        memcpy(l->branch.identity, w->history.identity, sizeof l->branch.identity);
        l->branch.hints.uses_agent = *l->branch.identity == '\0' && PQconnectionUsedPassword(w->conn) &&
                                     !pg_share_denial(b, &w->history);
    }
    if (w->session.pgpool == PGPOOL_UNKNOWN && (b->op == OP_ASK || b->op == OP_PREPARE)) {
        pg_send_aside(l, FOR_ROUTE,
                      "SELECT " PGPOOL_ROUTE_COLUMN PGPOOL_ON_PRIMARY); /* see pg_learn_session() */
        return false;
    }
    if (!pg_branch_start(b, &command))
        return true;
    w->wait_has_ended = false;
    w->has_own_savepoint =
        command.shortcut != SHORTCUT_NONE || l->branch.hints.tries_wal || l->branch.hints.uses_agent;
    if (command.shortcut != SHORTCUT_NONE) {
        shortcut_sql(&w->history.shortcuts, &b->txn->local_id, &command, FORM_COLUMNS, NULL, sql);
        pg_query_start(&l->query, w->conn, sql);
    } else if (l->branch.must_undo) {
        pg_send_command(l, SHORTCUT_UNDO, &command);
    } else {
        pg_send_command(l, w->has_own_savepoint ? SHORTCUT_SAVE : "", &command);
    }
    return false;
}

static void pg_start(struct txn_branch *b, enum branch_op op, uint64_t deadline_ms)
{
    struct pg_link *l = b->link;

    if (op == OP_CHECK) {
        l->over = pg_start_check(b, deadline_ms);
    } else if (op == OP_STATUS) {
        l->status_deadline_ms = deadline_ms;
        l->over = pg_status_start(&l->status, pg_branch_conn(b), l->branch.xid, l->branch.incarnation,
                                  l->branch.level) != TX_OK;
        b->answer = ANSWER_LOST;
    } else {
        l->over = (op == OP_ROLLBACK && pg_nothing_to_roll_back(b)) || pg_start_command(b);
    }
}

static bool pg_is_denied_identity(const struct pg_link *l)
{
    return l->branch.hints.uses_agent && pg_block_of(l->watch->conn) == BLOCK_FAILED &&
           (strstr(l->query.reply.text, "pg_database") != NULL ||
            strstr(l->query.reply.text, "pg_control_system") != NULL);
}

/* A one-phase commit needs the identity only for pg_ask_agent(), so it goes on without. */
static void pg_repeat_without_identity(struct txn_branch *b)
{
    struct pg_link *l = b->link;

    l->watch->history.hides_identity = true;
    l->branch.must_undo = true;
    b->answer = ANSWER_MISSED;
}

static void pg_take_reply(struct txn_branch *b)
{
    const struct pg_link *l = b->link;

    l->watch->has_own_savepoint = false;
    if (b->op == OP_CHECK)
        pg_take_marker(b, &l->query.reply);
    else if (pg_branch_suspects_hidden_wal(b, &l->query.reply) && pg_block_of(l->watch->conn) == BLOCK_FAILED)
        pg_branch_repeat_without_wal(b, false);
    else if (pg_is_denied_identity(l))
        pg_repeat_without_identity(b);
    else
        pg_branch_take(b, &l->query.reply);
    /* End a session that is still in its transaction. Either a cancel request has hit the ROLLBACK, or the
     * reply belongs to a statement that a cancelled thread has left in libpq's buffer. Each later statement
     * would then get the reply to the one before it. */
    if (b->op == OP_ROLLBACK && PQstatus(l->watch->conn) == CONNECTION_OK &&
        pg_block_of(l->watch->conn) != BLOCK_NONE)
        pg_break(l->watch->conn);
}

/* Never asks behind a pooler, which may have changed servers since libtx learned the identity. */
static bool pg_ask_agent(struct txn_branch *b)
{
    struct pg_link *l = b->link;
    const struct delegation_target target = {.identity = l->branch.identity,
                                             .xid = l->branch.xid,
                                             .incarnation = l->branch.incarnation,
                                             .level = l->branch.level};

    if (!pg_status_is_refused(l->status) || !l->watch->history.is_direct || *target.identity == '\0')
        return false;
    return delegation_step_fallback(&l->fallback, b, &target, l->status_deadline_ms);
}

static bool pg_step_status(struct txn_branch *b)
{
    struct pg_link *l = b->link;

    if (!pg_status_step(l->status, &b->answer) && !pg_ask_agent(b))
        return false;
    delegation_end(&l->fallback);
    if (b->answer == ANSWER_NO)
        pg_branch_explain_uncommitted(b);
    else if (b->answer == ANSWER_LOST)
        err_set(&b->cause, TX_EINDOUBT,
                "%s: connection lost during COMMIT, and the server crashed or was replaced since, so its xid "
                "%s proves nothing; compare the data to find out whether it committed",
                b->resource, l->branch.xid);
    pg_status_free(l->status);
    l->status = NULL;
    return true;
}

static void pg_take_forwarded_notice(struct pg_link *l)
{
    l->query.reply.early |= l->watch->wait_has_ended;
    l->watch->wait_has_ended = false;
}

/* Leaves in the query's reply what counts if the operation ends here. */
static void pg_end_aside(struct pg_link *l)
{
    struct pg_response *r = &l->query.reply;

    if (l->purpose == FOR_STANDBY && *r->sqlstate != '\0')
        pg_break(l->watch->conn);
    if (l->purpose == FOR_STANDBY)
        *r = l->kept;
    else if (l->purpose != FOR_COMMAND)
        r->rows = false;
    if (l->purpose == FOR_PROBE) /* its savepoint and its error are not the application's */
        l->watch->track = l->track;
    l->purpose = FOR_COMMAND;
}

void pg_start_probe(struct pgpool_probe *probe, const struct txn_branch *b, const char *route, bool in_block)
{
    struct pg_watch *w = ((struct pg_link *)b->link)->watch;
    char whole[PG_COLUMN_SIZE + 300];

    snprintf(whole, sizeof whole, "%s %s %s", route, PQport(w->conn), PQhost(w->conn));
    pgpool_start(probe, b, &w->session, whole, in_block);
}

/* Takes a query's reply, and returns true if the rules of pgpool.h have sent another one. */
static bool pg_continue_for_pgpool(struct txn_branch *b)
{
    struct pg_link *l = b->link;
    struct pgpool_probe *probe = &l->branch.probe;
    const struct pg_response *r = &l->query.reply;
    enum pg_query_purpose purpose = l->purpose;
    bool has_failed = r->lost || *r->sqlstate != '\0';
    bool ends_standby = l->branch.must_end_standby && !r->lost && pg_block_of(l->watch->conn) != BLOCK_FAILED;

    pg_end_aside(l);
    l->branch.must_end_standby = false;
    if (ends_standby) {
        l->kept = *r;
        pg_send_aside(l, FOR_STANDBY, has_failed ? "ROLLBACK" : PGPOOL_COMMIT);
        return true;
    }
    if (purpose == FOR_ROUTE && !has_failed)
        pg_start_probe(probe, b, r->column[0], true);
    else if (purpose != FOR_PROBE || !pgpool_take(probe, r))
        return false;
    if (pgpool_sql(probe) == NULL)
        return !pg_start_command(b);
    pg_send_aside(l, FOR_PROBE, pgpool_sql(probe));
    return true;
}

static bool pg_step(struct txn_branch *b)
{
    struct pg_link *l = b->link;
    struct pg_command next;

    if (l->over)
        return true;
    if (b->op == OP_STATUS)
        return pg_step_status(b);
    if (!pg_query_step(&l->query))
        return false;
    pg_take_forwarded_notice(l);
    if (pg_continue_for_pgpool(b))
        return false;
    if (pg_branch_continue(b, &l->query.reply, &next)) {
        pg_send_command(l, "", &next);
        return false;
    }
    pg_take_reply(b);
    if (b->op == OP_CHECK || !pg_standby_follow(b, &next))
        return true;
    pg_send_command(l, "", &next);
    return false;
}

static size_t pg_wants(struct txn_branch *b, struct pollfd *fd, uint64_t *until_ms)
{
    uint64_t reread_ms = clock_now_ms() + DRIVER_REREAD_MS;
    struct pg_link *l = b->link;

    if (reread_ms < *until_ms)
        *until_ms = reread_ms;
    delegation_plan_fallback(&l->fallback, until_ms);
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
        delegation_abandon_fallback(&l->fallback, b);
        return;
    }
    pg_query_abandon(&l->query);
    pg_end_aside(l);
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
    standard_fds_reserve();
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

static bool pg_find_error(struct txn_branch *b, bool has_failed, struct tx_error *e, struct tx_cause *cause)
{
    struct pg_link *l = b->link;
    const struct pg_watch *w = l->watch;
    const char *advice = pg_advice(w->track.sqlstate);

    if (!has_failed || w->conn == NULL) /* the commit reports every error */
        return false;
    if (pg_find_refusal(l)) {
        *cause = cause_of_code(err_set(e, TX_ESTATEMENT, "%s", l->refusal));
        return true;
    }
    pg_notice_loss(w->conn);
    *cause = w->track.failed ? cause_of_database(w->track.sqlstate, 0) : cause_of_code(TX_EUNREACHABLE);
    cause->is_temporary |= PQstatus(w->conn) != CONNECTION_OK && pg_is_plain_loss(w->track.sqlstate);
    if (w->track.failed)
        err_set(e, TX_ESTATEMENT, "%s %s%s%s", w->track.sqlstate, w->track.text, *advice != '\0' ? "; " : "",
                advice);
    else
        err_set(e, TX_EUNREACHABLE, "the connection is lost");
    return w->track.failed || PQstatus(w->conn) != CONNECTION_OK;
}

const struct branch_driver pg_driver = {
    .ready = pg_ready,
    .start = pg_start,
    .step = pg_step,
    .wants = pg_wants,
    .abandon = pg_abandon,
    .release = pg_release,
    .session = pg_session,
    .identity = pg_identity,
    .server_start = pg_server_start,
    .is_volatile = pg_is_volatile,
    .in_branch = pg_is_in_branch,
    .writes = pg_writes,
    .expects_reader = pg_is_likely_reader,
    .let_go = pg_let_go,
    .cancel = pg_cancel_statement,
    .find_error = pg_find_error,
};
