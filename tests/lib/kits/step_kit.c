/* step_kit: executes the SQL that txn_step() hands out, with libpq or libmariadb. */
#include "tests/lib/kits/step_kit.h"

#include <errmsg.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void require(int rc, const struct tx_error *error)
{
    if (rc != TX_OK) {
        fprintf(stderr, "step_kit: %s\n", error->msg);
        abort();
    }
}

static void set_text(struct step_reply *out, const char *text)
{
    snprintf(out->text, sizeof out->text, "%s", text);
    out->reply.text = out->text;
}

/* libpq */

static void note_warning(void *arg, const PGresult *notice)
{
    struct step_conn *c = arg;
    const char *severity = PQresultErrorField(notice, PG_DIAG_SEVERITY_NONLOCALIZED);

    if (severity != NULL && strcmp(severity, "WARNING") == 0)
        c->warned = true;
}

/* An error without an SQLSTATE comes from libpq itself, so the server has not answered. */
static void take_pg_error(const PGresult *result, struct step_reply *out)
{
    const char *sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);

    if (sqlstate == NULL) {
        out->reply.kind = TX_REPLY_LOST;
        set_text(out, PQresultErrorMessage(result));
        return;
    }
    out->reply.kind = TX_REPLY_ERROR;
    snprintf(out->sqlstate, sizeof out->sqlstate, "%s", sqlstate);
    out->reply.sqlstate = out->sqlstate;
    set_text(out, PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY));
}

static void take_copy(PGconn *pg, struct step_reply *out)
{
    char *row;

    while (PQgetCopyData(pg, &row, 0) > 0) {
        set_text(out, row);
        PQfreemem(row);
    }
}

static void execute_pg(struct step_conn *c, bool wants_value, bool notes_results, const char *sql,
                       struct step_reply *out)
{
    PGresult *result;

    c->warned = false;
    if (!PQsendQuery(c->pg, sql)) {
        set_text(out, PQerrorMessage(c->pg));
        return;
    }
    out->reply.kind = TX_REPLY_OK;
    while ((result = PQgetResult(c->pg)) != NULL) {
        if (notes_results)
            tx_conn_note_result(c->conn, PQcmdStatus(result),
                                PQresultStatus(result) == PGRES_FATAL_ERROR ? 'E' : 0);
        if (PQresultStatus(result) == PGRES_COPY_OUT) {
            take_copy(c->pg, out);
        } else if (PQresultStatus(result) == PGRES_FATAL_ERROR) {
            if (out->reply.kind == TX_REPLY_OK)
                take_pg_error(result, out);
        } else if (wants_value && PQntuples(result) > 0) {
            wants_value = false;
            if (!PQgetisnull(result, 0, 0))
                set_text(out, PQgetvalue(result, 0, 0));
        }
        PQclear(result);
    }
    out->reply.warned = c->warned && (c->abilities & TX_WARNINGS) != 0;
}

/* libmariadb */

static void take_mariadb_error(MYSQL *mariadb, struct step_reply *out)
{
    unsigned number = mysql_errno(mariadb);
    bool is_from_client = (number >= CR_MIN_ERROR && number <= CR_MAX_ERROR) ||
                          (number >= CER_MIN_ERROR && number <= CER_MAX_ERROR);

    out->reply.kind = is_from_client ? TX_REPLY_LOST : TX_REPLY_ERROR;
    out->reply.number = is_from_client ? 0 : number;
    set_text(out, mysql_error(mariadb));
}

static void execute_mariadb(MYSQL *mariadb, const char *sql, struct step_reply *out)
{
    bool wants_value = true;
    int status = mysql_real_query(mariadb, sql, strlen(sql)) == 0 ? 0 : 1;

    for (; status == 0; status = mysql_next_result(mariadb)) {
        MYSQL_RES *result = mysql_store_result(mariadb);
        MYSQL_ROW row = result != NULL ? mysql_fetch_row(result) : NULL;

        if (result == NULL && mysql_field_count(mariadb) > 0)
            break;
        if (wants_value && row != NULL) {
            wants_value = false;
            if (row[0] != NULL)
                set_text(out, row[0]);
        }
        mysql_free_result(result);
    }
    if (status < 0)
        out->reply.kind = TX_REPLY_OK;
    else
        take_mariadb_error(mariadb, out);
}

/* Connections */

void step_open_pg(struct step_conn *c, PGconn *pg, unsigned abilities, bool shows_backend)
{
    uint64_t backend = shows_backend ? (uint64_t)PQbackendPID(pg) : 0;
    struct tx_error error;

    *c = (struct step_conn){.pg = pg, .abilities = abilities};
    PQsetNoticeReceiver(pg, note_warning, c);
    require(tx_conn_new(&c->conn, TX_POSTGRESQL, abilities, backend, c, &error), &error);
}

void step_open_mariadb(struct step_conn *c, MYSQL *mariadb, bool shows_backend)
{
    uint64_t backend = shows_backend ? mysql_thread_id(mariadb) : 0;
    struct tx_error error;

    *c = (struct step_conn){.mariadb = mariadb};
    require(tx_conn_new(&c->conn, mariadb_connection(mariadb) ? TX_MARIADB : TX_MYSQL, 0, backend, c, &error),
            &error);
}

void step_renew_mariadb(struct step_conn *c, unsigned abilities)
{
    struct tx_error error;

    tx_conn_free(c->conn);
    c->abilities = abilities;
    require(tx_conn_new(&c->conn, TX_MYSQL, abilities, 0, c, &error), &error);
}

static void disconnect(struct step_conn *c)
{
    PQfinish(c->pg);
    mysql_close(c->mariadb);
    c->pg = NULL;
    c->mariadb = NULL;
}

void step_close(struct step_conn *c)
{
    disconnect(c);
    tx_conn_free(c->conn);
    c->conn = NULL;
}

/* Steps */

void step_execute(struct step_conn *c, enum tx_action action, const char *sql, struct step_reply *out)
{
    out->reply = (struct tx_reply){.kind = TX_REPLY_LOST};
    if (c->pg != NULL)
        execute_pg(c, action == TX_QUERY || (c->abilities & TX_SCRIPT_VALUE) != 0, false, sql, out);
    else if (c->mariadb != NULL)
        execute_mariadb(c->mariadb, sql, out);
}

static bool shows_status(const struct step_conn *c)
{
    return c->pg != NULL &&
           ((c->abilities & (TX_TAGS | TX_COPY_VALUE)) != 0 || (c->flags & TXN_ANNOUNCED) != 0);
}

void step_work(struct step_conn *c, const char *sql, struct step_reply *out)
{
    static const char letters[PQTRANS_UNKNOWN + 1] = {
        [PQTRANS_IDLE] = 'I', [PQTRANS_INTRANS] = 'T', [PQTRANS_INERROR] = 'E'};
    const char *first;

    if (c->must_begin)
        step_execute(c, TX_QUERY, (c->flags & TXN_READ_ONLY) != 0 ? "BEGIN READ ONLY" : "BEGIN", out);
    c->must_begin = false;
    while ((first = tx_conn_announce(c->conn, sql)) != NULL)
        step_execute(c, TX_QUERY, first, out);
    if (!shows_status(c)) {
        step_execute(c, TX_QUERY, sql, out);
        return;
    }
    out->reply = (struct tx_reply){.kind = TX_REPLY_LOST};
    execute_pg(c, true, (c->abilities & (TX_TAGS | TX_LATE_COPY)) != 0, sql, out);
    tx_conn_note_result(c->conn, NULL, letters[PQtransactionStatus(c->pg)]);
}

unsigned step_flags(struct step_conn *c)
{
    c->must_begin = c->pg != NULL && (c->flags & TXN_ANNOUNCED) != 0;
    return c->flags | (shows_status(c) && PQtransactionStatus(c->pg) == PQTRANS_IDLE ? TXN_IDLE : 0);
}

void step_serve(txn *t, const struct tx_request *request)
{
    struct step_reply answer;
    struct tx_error error;

    switch (request->action) {
    case TX_QUERY:
    case TX_SCRIPT:
        step_execute(request->user, request->action, request->sql, &answer);
        require(txn_reply(t, request->id, &answer.reply, &error), &error);
        break;
    case TX_CLOSE:
        disconnect(request->user);
        break;
    case TX_WAIT:
        poll(&(struct pollfd){.fd = txn_fd(t), .events = POLLIN}, 1, request->wait_ms);
        break;
    case TX_DONE:
        break;
    }
}

int step_run(txn *t, struct tx_error *error)
{
    struct tx_request request;

    while (txn_step(t, &request) != TX_DONE)
        step_serve(t, &request);
    if (error != NULL)
        *error = request.result;
    return request.result.code;
}
