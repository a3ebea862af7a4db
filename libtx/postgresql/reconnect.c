/* reconnect: saves a session's state as the rows of one query, and replays them after PQreset(). */
#include "libtx/postgresql/reconnect.h"

#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "libtx/postgresql/query.h"
#include "libtx/shared/util/err.h"

enum { SAVED_NAME, SAVED_VALUE, SAVED_TYPES };

/* Lists the settings that the session has changed, and then the statements. Only a statement has types. */
#define SAVE_SQL                                                                                          \
    "SELECT name, setting, NULL, 1 FROM pg_catalog.pg_settings WHERE source = 'session' AND name NOT IN " \
    "('transaction_isolation', 'transaction_read_only', 'transaction_deferrable') "                       \
    "UNION ALL SELECT 'session_user', session_user::pg_catalog.text, NULL, 1 "                            \
    "UNION ALL SELECT 'current_user', current_user::pg_catalog.text, NULL, 1 "                            \
    "UNION ALL SELECT name, statement, CASE WHEN from_sql THEN 'sql' ELSE "                               \
    "pg_catalog.array_to_string(parameter_types::pg_catalog.oid[], ' ') END, 2 "                          \
    "FROM pg_catalog.pg_prepared_statements WHERE name !~ '^assent_[0-9a-f]+_[0-9a-f]+_[0-9]$' ORDER BY 4"

#define REMEDY "; use SET LOCAL or the connection string's options, or call PQreset() and repeat the SET"

void pg_save_session(struct pg_watch *w)
{
    PGresult *rows;

    /* Behind a pooler, the session and its state belong to the pooler. */
    if (w->saved.is_current || w->session.is_pooled || PQtransactionStatus(w->conn) != PQTRANS_IDLE ||
        PQpipelineStatus(w->conn) != PQ_PIPELINE_OFF)
        return;
    rows = PQexec(w->conn, SAVE_SQL);
    if (PQresultStatus(rows) != PGRES_TUPLES_OK) {
        const char *sqlstate = PQresultErrorField(rows, PG_DIAG_SQLSTATE);

        w->saved.is_current = w->saved.is_hidden = sqlstate != NULL && strcmp(sqlstate, "42501") == 0;
        PQclear(rows);
        return;
    }
    PQclear(w->saved.rows);
    w->saved.rows = rows;
    w->saved.is_current = true;
    w->saved.is_hidden = false;
}

/* Ignores a failure, because the statement's next use reports it. Skips SQL's PREPARE, whose saved text is the
 * whole request and may contain other statements. */
static void restore_statement(PGconn *conn, const char *name, const char *sql, const char *types)
{
    Oid *oids = calloc(strlen(types) / 2 + 1, sizeof *oids);
    char *end;
    int n = 0;

    if (oids != NULL && strcmp(types, "sql") != 0) {
        for (; *types != '\0'; types = end)
            oids[n++] = (Oid)strtoul(types, &end, 10);
        PQclear(PQprepare(conn, name, sql, n, oids));
    }
    free(oids);
}

/* Only compares the users, and fails for the search path. */
static bool restore_setting(PGconn *conn, const char *name, const char *value)
{
    const char *sql =
        "SELECT CASE $1 WHEN 'session_user' THEN session_user::pg_catalog.text = $2 "
        "WHEN 'current_user' THEN current_user::pg_catalog.text = $2 WHEN 'search_path' THEN false "
        "ELSE pg_catalog.set_config($1, $2, false) IS NOT NULL END";
    PGresult *res = PQexecParams(conn, sql, 2, NULL, (const char *const[]){name, value}, NULL, NULL, 0);
    bool is_set = PQntuples(res) == 1 && *PQgetvalue(res, 0, 0) == 't';

    PQclear(res);
    return is_set;
}

/* Returns the name of a setting that could not be restored, or NULL. */
static const char *restore_session(PGconn *conn, const PGresult *rows)
{
    for (int i = 0; i < PQntuples(rows); i++) {
        const char *name = PQgetvalue(rows, i, SAVED_NAME), *value = PQgetvalue(rows, i, SAVED_VALUE);

        if (!PQgetisnull(rows, i, SAVED_TYPES))
            restore_statement(conn, name, value, PQgetvalue(rows, i, SAVED_TYPES));
        else if (!restore_setting(conn, name, value))
            return name;
    }
    return NULL;
}

int pg_reconnect(struct pg_watch *w, struct tx_error *e)
{
    PGresult *rows = w->saved.rows;
    const char *missing = NULL;
    char why[200];
    int rc = TX_OK;

    if (w->saved.has_varied)
        return err_set(e, TX_EREFUSED, "the connection is lost, and a new one would lack a SET" REMEDY);
    if (w->saved.is_hidden)
        return err_set(e, TX_EREFUSED,
                       "the connection is lost, and a new one may lack its settings; call PQreset() and repeat "
                       "them, or grant the role SELECT on pg_settings and pg_prepared_statements");
    w->saved.rows = NULL; /* the reset would free them */
    PQreset(w->conn);
    if (PQstatus(w->conn) == CONNECTION_OK)
        missing = restore_session(w->conn, rows);
    if (PQstatus(w->conn) != CONNECTION_OK) {
        pg_first_line(why, sizeof why, PQerrorMessage(w->conn));
        rc = err_set(e, TX_EUNREACHABLE, "cannot connect: %s", why);
    } else if (missing != NULL) {
        rc = err_set(e, TX_EREFUSED, "the connection is lost, and a new one would lack its %s" REMEDY, missing);
        /* End the session, so that nobody uses it without its settings. */
        (void)shutdown(PQsocket(w->conn), SHUT_RDWR);
        PQclear(PQexec(w->conn, ""));
    }
    w->saved = (struct pg_saved_session){.rows = rows, .is_current = rows != NULL};
    return rc;
}
