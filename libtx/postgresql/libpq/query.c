/* query: sends SQL with libpq, and collects its results and warnings. PostgreSQL 15 manual, libpq,
 * "Asynchronous Command Processing". */
#include "libtx/postgresql/libpq/query.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "libtx/postgresql/pgpool.h"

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

/* Returns false for the statements that follow the operation's own. */
static bool pg_is_own_tag(const struct pg_response *r, const char *tag)
{
    return strcmp(tag, PGPOOL_REOPEN_TAG) != 0 && (strcmp(tag, "CALL") != 0 || *r->tag == '\0');
}

static void pg_take(struct pg_response *r, PGresult *res)
{
    switch (PQresultStatus(res)) {
    case PGRES_TUPLES_OK:
        pg_take_row(r, res);
        break;
    case PGRES_COMMAND_OK:
        if (pg_is_own_tag(r, PQcmdStatus(res)))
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

void pg_query_start_command(struct pg_query *q, PGconn *conn, const char *prefix, const struct pg_command *c)
{
    char sql[sizeof c->columns + sizeof c->statement + 128];
    bool selects = *c->columns != '\0';

    snprintf(sql, sizeof sql, "%s%s%s%s%s%s", prefix, selects ? "SELECT " : "", c->columns,
             selects && *c->statement != '\0' ? "; " : "", c->statement,
             c->shows_level ? "; SHOW synchronous_commit" : "");
    pg_query_start(q, conn, sql);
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
