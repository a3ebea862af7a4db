/* reconnect: saves a session's state as the rows of one query, and replays them after PQreset(). */
#include "libtx/postgresql/libpq/reconnect.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/postgresql/libpq/query.h"
#include "libtx/shared/util/err.h"
#include "libtx/shared/util/standard_fds.h"
#include "libtx/txn/run.h"

enum { SAVED_KIND, SAVED_NAME, SAVED_VALUE, SAVED_TYPES };
enum saved_kind { KIND_UNRESTORABLE = '0', KIND_SETTING, KIND_STATEMENT };

/* SQL's PREPARE cannot be restored, because its saved text is the whole request, with any other statements. */
#define SAVE_SQL                                                                                               \
    "SELECT (name <> 'search_path')::pg_catalog.int4, name, setting, '' FROM pg_catalog.pg_settings "          \
    "WHERE source = 'session' AND name NOT IN "                                                                \
    "('transaction_isolation', 'transaction_read_only', 'transaction_deferrable') "                            \
    "UNION ALL SELECT 1, 'session_user', session_user::pg_catalog.text, '' "                                   \
    "UNION ALL SELECT 1, 'current_user', current_user::pg_catalog.text, '' "                                   \
    "UNION ALL SELECT 0, 'advisory lock', '', '' FROM pg_catalog.pg_locks "                                    \
    "WHERE locktype = 'advisory' AND pid = pg_catalog.pg_backend_pid() "                                       \
    "UNION ALL SELECT 0, 'LISTEN', '', '' FROM pg_catalog.pg_listening_channels() "                            \
    "UNION ALL SELECT 0, 'cursor', '', '' FROM pg_catalog.pg_cursors WHERE is_holdable "                       \
    "UNION ALL SELECT 0, 'temporary objects', '', '' FROM pg_catalog.pg_depend "                               \
    "WHERE refclassid = 'pg_catalog.pg_namespace'::pg_catalog.regclass "                                       \
    "AND refobjid = pg_catalog.pg_my_temp_schema() "                                                           \
    "UNION ALL SELECT CASE WHEN from_sql THEN 0 ELSE 2 END, CASE WHEN from_sql THEN 'PREPARE' ELSE name END, " \
    "statement, pg_catalog.array_to_string(parameter_types::pg_catalog.oid[], ' ') "                           \
    "FROM pg_catalog.pg_prepared_statements WHERE name !~ '^assent_[0-9a-f]+_[0-9a-f]+_[0-9]$' ORDER BY 1"

/* Like PQexec(), with a deadline. */
static PGresult *inspect_session(PGconn *conn, uint64_t deadline_ms)
{
    PGresult *last = NULL, *next = NULL;

    /* Send two statements, which Pgpool-II passes to the primary. */
    if (!PQsendQuery(conn, "SELECT 1; " SAVE_SQL))
        return NULL;
    do {
        PQclear(last);
        last = next;
        pg_await_result(conn, deadline_ms);
    } while ((next = PQgetResult(conn)) != NULL);
    return last;
}

void pg_save_session(struct pg_watch *w, uint64_t deadline_ms)
{
    struct pg_saved_session *s = &w->saved;
    const char *sqlstate;
    PGresult *rows;

    if ((s->age == SAVED_CURRENT && !s->is_pending) || s->has_varied || s->is_hidden ||
        PQtransactionStatus(w->conn) != PQTRANS_IDLE || PQpipelineStatus(w->conn) != PQ_PIPELINE_OFF)
        return;
    rows = inspect_session(w->conn, deadline_ms);
    if (PQresultStatus(rows) == PGRES_TUPLES_OK) {
        PQclear(s->rows);
        *s = (struct pg_saved_session){.rows = rows, .age = SAVED_CURRENT, .is_pooled = w->session.is_pooled};
        return;
    }
    sqlstate = PQresultErrorField(rows, PG_DIAG_SQLSTATE);
    s->is_hidden = sqlstate != NULL && strcmp(sqlstate, "42501") == 0;
    PQclear(rows);
}

static bool restore_statement(PGconn *conn, const char *name, const char *sql, const char *types)
{
    Oid *oids = calloc(strlen(types) / 2 + 1, sizeof *oids);
    bool is_prepared;
    PGresult *res;
    char *end;
    int n = 0;

    if (oids == NULL)
        return false;
    for (; *types != '\0'; types = end)
        oids[n++] = (Oid)strtoul(types, &end, 10);
    res = PQprepare(conn, name, sql, n, oids);
    is_prepared = PQresultStatus(res) == PGRES_COMMAND_OK;
    PQclear(res);
    free(oids);
    return is_prepared;
}

/* Only compares the users. Behind a pooler it compares every setting, which may be another client's.
 * Another client's application_name does no harm. */
static bool restore_setting(PGconn *conn, const char *name, const char *value, bool is_pooled)
{
    const char *sql = "SELECT CASE WHEN $1 = 'session_user' THEN session_user::pg_catalog.text = $2 "
                      "WHEN $1 = 'current_user' THEN current_user::pg_catalog.text = $2 "
                      "WHEN $3 AND $1 = 'application_name' THEN true "
                      "WHEN $3 THEN (SELECT setting = $2 FROM pg_catalog.pg_settings WHERE name = $1) "
                      "ELSE pg_catalog.set_config($1, $2, false) IS NOT NULL END";
    const char *const values[] = {name, value, is_pooled ? "t" : "f"};
    PGresult *res = PQexecParams(conn, sql, 3, NULL, values, NULL, NULL, 0);
    bool is_set = PQntuples(res) == 1 && *PQgetvalue(res, 0, 0) == 't';

    PQclear(res);
    return is_set;
}

/* Returns what could not be restored, or NULL. */
static const char *restore_session(PGconn *conn, const struct pg_saved_session *s)
{
    for (int i = 0; i < PQntuples(s->rows); i++) {
        const char *name = PQgetvalue(s->rows, i, SAVED_NAME), *value = PQgetvalue(s->rows, i, SAVED_VALUE);

        if (*PQgetvalue(s->rows, i, SAVED_KIND) == KIND_SETTING) {
            if (!restore_setting(conn, name, value, s->is_pooled))
                return name;
        } else if (s->is_pooled || !restore_statement(conn, name, value, PQgetvalue(s->rows, i, SAVED_TYPES))) {
            return "prepared statements";
        }
    }
    return NULL;
}

/* Like PQreset(), but gives up at the deadline if the program has set no connect_timeout. */
static void reset_connection(PGconn *conn, uint64_t deadline_ms)
{
    PostgresPollingStatusType status = PGRES_POLLING_WRITING;
    PQconninfoOption *options = PQconninfo(conn);
    bool has_limit = false;

    for (const PQconninfoOption *o = options; o != NULL && o->keyword != NULL; o++)
        has_limit |= strcmp(o->keyword, "connect_timeout") == 0 && o->val != NULL;
    PQconninfoFree(options);
    standard_fds_reserve();
    if (has_limit) {
        PQreset(conn); /* only this call goes on to the next host after that time */
    } else if (PQresetStart(conn)) {
        for (; status != PGRES_POLLING_OK && status != PGRES_POLLING_FAILED; status = PQresetPoll(conn))
            pg_await_socket(conn, status == PGRES_POLLING_WRITING, deadline_ms);
    }
}

static int refuse_without(const char *missing, struct tx_error *e)
{
    char why[100];

    snprintf(why, sizeof why, "a new one would lack its %s", missing);
    return err_set(e, TX_EREFUSED, RUN_LOST_TEXT, why);
}

static int check_restorable(const struct pg_saved_session *s, struct tx_error *e)
{
    if (s->has_varied)
        return err_set(e, TX_EREFUSED, RUN_LOST_TEXT, "a new one would lack a SET");
    if (s->is_hidden)
        return err_set(e, TX_EREFUSED, RUN_LOST_TEXT,
                       "its inspection needs SELECT on pg_settings, pg_locks and similar views");
    if (s->age == SAVED_UNKNOWN)
        return err_set(e, TX_EREFUSED, RUN_LOST_TEXT, "its session may have had state that libtx has not seen");
    if (*PQgetvalue(s->rows, 0, SAVED_KIND) == KIND_UNRESTORABLE)
        return refuse_without(PQgetvalue(s->rows, 0, SAVED_NAME), e);
    return TX_OK;
}

static int report_unreachable(const PGconn *conn, int code, struct tx_error *e)
{
    char why[200];

    pg_first_line(why, sizeof why, PQerrorMessage(conn));
    return err_set(e, code, "cannot connect: %s", why);
}

/* Connects even if it must refuse the session, so that a server that is down is reported as such. */
int pg_reconnect(struct pg_watch *w, bool restores, uint64_t deadline_ms, struct tx_error *e)
{
    struct pg_saved_session saved = w->saved;
    const char *missing = NULL;
    int rc = restores ? check_restorable(&saved, e) : TX_OK;

    if (rc != TX_OK && !saved.was_reset && PQparameterStatus(w->conn, "server_version") == NULL)
        return report_unreachable(w->conn, rc, e); /* the program's own login has failed */
    w->saved.rows = NULL;                          /* the reset would free them */
    reset_connection(w->conn, deadline_ms);
    if (rc == TX_OK && restores) {
        saved =
            (struct pg_saved_session){.rows = saved.rows, .age = SAVED_CURRENT, .is_pooled = saved.is_pooled};
        if (PQstatus(w->conn) == CONNECTION_OK && (missing = restore_session(w->conn, &saved)) != NULL)
            rc = refuse_without(missing, e);
    }
    if (PQstatus(w->conn) != CONNECTION_OK)
        rc = report_unreachable(w->conn, TX_EUNREACHABLE, e);
    else if (rc != TX_OK)
        pg_break(w->conn); /* so that nobody uses the session without its state */
    w->saved = saved;
    w->saved.was_reset = true;
    if (!restores)
        w->saved.age = SAVED_UNKNOWN;
    return rc;
}
