/* query: see query.h. PostgreSQL 15 manual, libpq, "Asynchronous Command Processing". */
#include "libtx/postgresql/query.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "libtx/shared/util/err.h"

enum { PG_REMEDY_SIZE = 160 };

/* What a reply means. SQLSTATEs: PostgreSQL 15 manual, Appendix A. */

void pg_first_line(char *out, size_t size, const char *text)
{
    snprintf(out, size, "%s", text != NULL ? text : "");
    out[strcspn(out, "\n")] = '\0';
}

/* Returns the command tag that means success, or NULL if the operation returns a row instead. */
static const char *pg_tag(enum branch_op op)
{
    switch (op) {
    case OP_PREPARE:
        return "PREPARE TRANSACTION";
    case OP_COMMIT:
    case OP_COMMIT_READ_ONLY:
        return "COMMIT";
    case OP_ROLLBACK:
        return "ROLLBACK";
    case OP_COMMIT_PREPARED:
        return "COMMIT PREPARED";
    case OP_ROLLBACK_PREPARED:
        return "ROLLBACK PREPARED";
    default:
        return NULL;
    }
}

static bool pg_is(const struct pg_response *r, const char *sqlstate)
{
    return strcmp(r->sqlstate, sqlstate) == 0;
}

enum branch_answer pg_judge(enum branch_op op, const struct pg_response *r)
{
    const char *tag = pg_tag(op);
    bool finishing = op == OP_COMMIT_PREPARED || op == OP_ROLLBACK_PREPARED;
    bool lasts = op == OP_PREPARE || op == OP_COMMIT || op == OP_COMMIT_PREPARED;

    if (tag != NULL && strcmp(r->tag, tag) == 0)
        return r->early && lasts ? ANSWER_LOST : ANSWER_YES;
    if (op == OP_ASK && r->rows && !r->lost)
        return *r->column[0] != '\0' ? ANSWER_YES : ANSWER_READ_ONLY;
    if (r->lost)
        return ANSWER_LOST;
    if (finishing && pg_is(r, "55000"))
        return ANSWER_BUSY;
    /* Any other reply means no. That includes 42704 (not found), which does not show whether the branch was
     * committed or rolled back. */
    return ANSWER_NO;
}

/* What to do about each error; the first row that matches counts. `sqlstate` matches every code that begins
 * with it; OP_NONE matches any operation. */
static const struct {
    enum branch_op op;
    const char *sqlstate, *remedy;
} pg_remedies[] = {
    {OP_PREPARE, "0A000",
     "do not use temporary tables, the session's advisory locks, LISTEN/NOTIFY, WITH HOLD cursors, exported "
     "snapshots here"},
    {OP_PREPARE, "55000",
     "ALTER SYSTEM SET max_prepared_transactions = 200; as a superuser, then restart the server"},
    {OP_PREPARE, "53200", "raise max_prepared_transactions, or see txadmin transactions for stuck ones"},
    {OP_PREPARE, "42710", "check whether another program uses this branch's name"},
    {OP_PREPARE, "25006", "enlist a connection to the primary, not to a standby"},
    {OP_COMMIT_PREPARED, "42501", "the agent's role must be the branch's owner or a superuser"},
    {OP_NONE, "40", "retry the transaction"},
    {OP_NONE, "23", "a deferred constraint is violated"},
    {OP_NONE, "25P02", "a statement before it had failed"},
    {OP_NONE, "57014", "check statement_timeout, and whether somebody cancels queries"},
    {OP_NONE, "57P", "retry when the server is up again"},
    {OP_NONE, "53", "the server is out of a resource"},
    {OP_NONE, "42883", "PostgreSQL 13 or later is needed"},
};

const char *pg_remedy(enum branch_op op, const char *sqlstate)
{
    for (size_t i = 0; i < sizeof pg_remedies / sizeof pg_remedies[0]; i++) {
        const char *want = pg_remedies[i].sqlstate;

        if ((pg_remedies[i].op == OP_NONE || pg_remedies[i].op == op) &&
            strncmp(sqlstate, want, strlen(want)) == 0)
            return pg_remedies[i].remedy;
    }
    return NULL;
}

/* Like pg_remedy(), but names a number of slots if all are taken, and recognizes a PREPARE that postgres_fdw
 * refused. That name appears in the server's message in every language. */
static const char *pg_remedy_of(enum branch_op op, const struct pg_response *r, char text[PG_REMEDY_SIZE])
{
    if (op == OP_PREPARE && pg_is(r, "53200") && r->slots > 0) {
        snprintf(text, PG_REMEDY_SIZE,
                 "see txadmin transactions for stuck ones, or ALTER SYSTEM SET max_prepared_transactions = %u; "
                 "and restart the server, standbys first",
                 2 * r->slots);
        return text;
    }
    if (op == OP_PREPARE && strstr(r->text, "postgres_fdw") != NULL)
        return "enlist a connection to the foreign table's own server instead";
    return pg_remedy(op, r->sqlstate);
}

void pg_explain(struct tx_error *e, const char *resource, enum branch_op op, const struct pg_response *r)
{
    char text[PG_REMEDY_SIZE];
    const char *remedy = pg_remedy_of(op, r, text), *what = branch_op_name(op);

    if (r->early)
        err_set(e, TX_EROLLBACK,
                "%s: %s: its synchronous standby has not confirmed it: the server stopped waiting "
                "(statement_timeout, "
                "a cancel or a shutdown)",
                resource, what);
    else if (*r->sqlstate != '\0')
        err_set(e, TX_EROLLBACK, "%s: %s: %s %s%s%s", resource, what, r->sqlstate, r->text,
                remedy != NULL ? "; " : "", remedy != NULL ? remedy : "");
    else if (r->lost)
        err_set(e, TX_EROLLBACK, "%s: %s: connection lost%s%s", resource, what, *r->text != '\0' ? ": " : "",
                r->text);
    else if (strcmp(r->tag, "ROLLBACK") == 0)
        err_set(e, TX_EROLLBACK, "%s: %s: the server rolled back: a statement before it had failed", resource,
                what);
    else
        err_set(e, TX_EROLLBACK, "%s: %s: unexpected answer \"%s\" %s", resource, what, r->tag, r->text);
}

/* Executing a query */

static void pg_take_error(struct pg_response *r, const PGresult *res)
{
    const char *sqlstate = PQresultErrorField(res, PG_DIAG_SQLSTATE);
    const char *text = PQresultErrorField(res, PG_DIAG_MESSAGE_PRIMARY);
    const char *hint = PQresultErrorField(res, PG_DIAG_MESSAGE_HINT);

    if (*r->sqlstate != '\0' || *r->text != '\0')
        return;
    if (sqlstate != NULL)
        snprintf(r->sqlstate, sizeof r->sqlstate, "%s", sqlstate);
    pg_first_line(r->text, sizeof r->text, text != NULL ? text : PQresultErrorMessage(res));
    /* In every language, the value is the only number in this hint. */
    if (hint != NULL && strstr(hint, "max_prepared_transactions") != NULL)
        r->slots = (unsigned)strtoul(hint + strcspn(hint, "0123456789"), NULL, 10);
}

static void pg_take_row(struct pg_response *r, const PGresult *res)
{
    if (PQntuples(res) == 0)
        return;
    if (*r->tag != '\0' && strcmp(PQcmdStatus((PGresult *)(uintptr_t)res), "SHOW") == 0) {
        snprintf(r->shown, sizeof r->shown, "%s", PQgetvalue(res, 0, 0));
        return;
    }
    r->rows = true;
    for (int i = 0; i < PG_COLUMNS && i < PQnfields(res); i++)
        snprintf(r->column[i], PG_COLUMN_SIZE, "%s", PQgetvalue(res, 0, i));
}

static void pg_take(struct pg_response *r, PGresult *res)
{
    switch (PQresultStatus(res)) {
    case PGRES_TUPLES_OK:
        pg_take_row(r, res);
        break;
    case PGRES_COMMAND_OK:
        snprintf(r->tag, sizeof r->tag, "%s", PQcmdStatus(res));
        break;
    default:
        pg_take_error(r, res);
        break;
    }
    PQclear(res);
}

/* libpq's default notice receiver, the only one that libtx replaces during a query. An application's receiver
 * could not be restored, because libpq does not return its argument. */
static PQnoticeReceiver default_receiver;

static void find_default_receiver(void)
{
    PGconn *none = PQconnectStart("="); /* an invalid string, so it connects nowhere */

    default_receiver = PQsetNoticeReceiver(none, NULL, NULL);
    PQfinish(none);
}

bool pg_is_ended_wait(const PGresult *notice)
{
    const char *function = PQresultErrorField(notice, PG_DIAG_SOURCE_FUNCTION);

    return function != NULL && strcmp(function, PG_SYNCHRONOUS_WAIT) == 0;
}

static void query_notice(void *arg, const PGresult *res)
{
    struct pg_query *q = arg;

    if (pg_is_ended_wait(res))
        q->reply.early = true;
    else
        q->receiver(NULL, res);
}

static void query_listen(struct pg_query *q)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, find_default_receiver);
    q->reply.hides_warnings = PQsetNoticeReceiver(q->conn, NULL, NULL) != default_receiver;
    if (!q->reply.hides_warnings)
        q->receiver = PQsetNoticeReceiver(q->conn, query_notice, q);
}

static bool pg_query_over(struct pg_query *q)
{
    if (q->receiver != NULL)
        PQsetNoticeReceiver(q->conn, q->receiver, NULL);
    q->reply.lost = PQstatus(q->conn) != CONNECTION_OK;
    if (q->reply.lost && *q->reply.text == '\0')
        pg_first_line(q->reply.text, sizeof q->reply.text, PQerrorMessage(q->conn));
    if (!q->was_nonblocking)
        (void)PQsetnonblocking(q->conn, 0);
    q->conn = NULL;
    return true;
}

void pg_query_start(struct pg_query *q, PGconn *conn, const char *sql)
{
    int left;

    memset(q, 0, sizeof *q);
    q->conn = conn;
    q->was_nonblocking = PQisnonblocking(conn);
    (void)PQsetnonblocking(conn, 1);
    query_listen(q);
    if (PQsendQuery(conn, sql) == 0) {
        pg_first_line(q->reply.text, sizeof q->reply.text, PQerrorMessage(conn));
        return; /* nothing was sent, so the first step reads "no more results" */
    }
    left = PQflush(conn);
    q->unsent = left == 1;
    q->just_sent = left >= 0;
}

/* A transaction waits for the standby only if it has written to the log. So this one creates and deletes a
 * large object. That changes only catalogs, which consumers of logical decoding do not receive. */
void pg_query_start_confirming(struct pg_query *q, PGconn *conn, enum pg_level level)
{
    char sql[384];

    snprintf(sql, sizeof sql,
             "SELECT pg_catalog.set_config('synchronous_commit', '%s', true),"
             " pg_catalog.set_config('client_min_messages', 'warning', true),"
             " CASE WHEN pg_catalog.current_setting('synchronous_standby_names') OPERATOR(pg_catalog.<>) ''"
             " THEN pg_catalog.lo_unlink(pg_catalog.lo_create(0)) END",
             pg_level_setting(level));
    pg_query_start(q, conn, sql);
}

bool pg_query_has_confirmed(const struct pg_query *q)
{
    return q->reply.rows && *q->reply.sqlstate == '\0' && !q->reply.early && !q->reply.lost;
}

bool pg_query_step(struct pg_query *q)
{
    bool lost;
    PGresult *res;

    if (q->just_sent) {
        q->just_sent = false;
        return false;
    }
    if (q->unsent)
        q->unsent = PQflush(q->conn) == 1;
    lost = PQconsumeInput(q->conn) == 0 || PQstatus(q->conn) != CONNECTION_OK;
    /* On a lost connection PQgetResult() returns what came before, then the error, and never blocks. */
    while (lost || PQisBusy(q->conn) == 0) {
        res = PQgetResult(q->conn);
        if (res == NULL)
            return pg_query_over(q);
        pg_take(&q->reply, res);
    }
    return false;
}

void pg_query_wants(const struct pg_query *q, struct pollfd *fd)
{
    short events = q->unsent ? POLLIN | POLLOUT : POLLIN;

    *fd = (struct pollfd){PQsocket(q->conn), events, 0};
}

void pg_query_abandon(struct pg_query *q)
{
    int fd = PQsocket(q->conn);

    if (fd >= 0)
        (void)shutdown(fd, SHUT_RDWR);
    while (!pg_query_step(q))
        ;
}
