/* txn_state: follows the results and resets of a PGconn with an event procedure. */
#include "libtx/postgresql/libpq/txn_state.h"

#include <libpq-events.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/postgresql/libpq/query.h"

/* Records the status after a doubtful ROLLBACK, because nothing else distinguishes it from ROLLBACK TO once the
 * connection is lost. The status usually arrives with the last result, and PQisBusy() parses it. In a pipeline
 * it would be stale. */
static void watch_status(struct pg_watch *w)
{
    if (w->branch == NULL || w->track.fate != PG_DOUBTFUL || PQpipelineStatus(w->conn) != PQ_PIPELINE_OFF)
        return;
    if (!PQisBusy(w->conn) && PQtransactionStatus(w->conn) == PQTRANS_INTRANS)
        pg_track_status(&w->track, BLOCK_OPEN);
}

static bool watch_has_prefix(const char *tag, const char *const *prefixes)
{
    while (*prefixes != NULL && strncmp(tag, *prefixes, strlen(*prefixes)) != 0)
        prefixes++;
    return *prefixes != NULL;
}

/* Returns whether a column is computed, and has the type of set_config() or of an advisory lock's function.
 * The server's names for the results of operators, constants and EXISTS rule that out. */
static bool watch_shows_call(const PGresult *res)
{
    enum { BOOL_OID = 16, TEXT_OID = 25, VOID_OID = 2278 };
    static const char *const expressions[] = {"?column?", "bool", "exists", NULL};

    for (int i = 0; i < PQnfields(res); i++) {
        Oid type = PQftype(res, i);

        if (PQftable(res, i) == InvalidOid && (type == BOOL_OID || type == TEXT_OID || type == VOID_OID) &&
            !watch_has_prefix(PQfname(res, i), expressions))
            return true;
    }
    return false;
}

/* Notes what a result may mean for the session's state. A change in a transaction counts only at its end,
 * because a retry after a loss repeats it. But a program may prepare a statement only once. */
static void watch_session_state(struct pg_watch *w, const PGresult *res, const char *tag)
{
    static const char *const queries[] = {"SELECT", "INSERT", "UPDATE", "DELETE",
                                          "MERGE",  "FETCH",  "COPY",   NULL};
    static const char *const harmless[] = {"SHOW", "SAVEPOINT", "RELEASE", "LOCK", "NOTIFY", NULL};
    static const char *const settings[] = {"SET", "RESET", "DISCARD ALL", NULL};
    struct pg_saved_session *s = &w->saved;

    if (pg_tag_begins(tag)) {
        s->is_in_block = true;
    } else if (pg_tag_ending(tag, BLOCK_UNKNOWN) != NULL) {
        s->is_in_block = false;
        if (s->is_pending && (w->branch == NULL || pg_tag_commits(tag)))
            s->age = SAVED_UNKNOWN;
    } else if ((w->branch != NULL && w->branch->op != OP_NONE) || watch_has_prefix(tag, harmless)) {
        return;
    } else if (watch_has_prefix(tag, queries) && !watch_shows_call(res)) {
        if (w->branch == NULL && s->age == SAVED_CURRENT)
            s->age = SAVED_USED;
    } else if ((s->is_in_block || w->branch != NULL) && *tag != '\0' && strcmp(tag, "PREPARE") != 0) {
        s->is_pending = true;
    } else { /* also PQprepare(), which has the empty tag */
        s->age = SAVED_UNKNOWN;
        s->has_varied |= watch_has_prefix(tag, settings) || PQfnumber(res, "set_config") >= 0;
    }
}

static void watch_tag(struct pg_watch *w, const PGresult *res)
{
    const char *tag = PQcmdStatus((PGresult *)(uintptr_t)res);

    w->has_copied = strncmp(tag, "COPY", strlen("COPY")) == 0;
    watch_session_state(w, res, tag);
    shortcut_note_tag(&w->history.shortcuts, tag);
    if (!w->has_own_savepoint || strcmp(tag, "SAVEPOINT") != 0)
        pg_track_command(&w->track, tag);
}

static void watch_result(struct pg_watch *w, const PGresult *res)
{
    const char *sqlstate;

    switch (PQresultStatus(res)) {
    case PGRES_COMMAND_OK:
    case PGRES_TUPLES_OK:
        watch_tag(w, res);
        watch_status(w);
        break;
    case PGRES_FATAL_ERROR:
        sqlstate = PQresultErrorField(res, PG_DIAG_SQLSTATE); /* NULL if the error comes from libpq itself */
        if (sqlstate != NULL)
            pg_track_error(&w->track, sqlstate, PQresultErrorField(res, PG_DIAG_MESSAGE_PRIMARY));
        break;
    case PGRES_NONFATAL_ERROR: /* only if a notice receiver calls PQfireResultCreateEvents() */
        w->wait_has_ended |= pg_is_ended_wait(res);
        break;
    default:
        break;
    }
    w->has_left = pg_track_has_ended(&w->track);
}

/* Forgets the old session and its transaction. The connection has a new session, perhaps on another server. */
static void watch_reset(struct pg_watch *w)
{
    pg_track_lost(&w->track);
    w->history = (struct pg_history){.until_ms = 0};
    w->system = (struct pg_system){.until_ms = 0};
    w->session = (struct pg_session){.is_known = false};
    PQclear(w->saved.rows);
    w->saved = (struct pg_saved_session){.rows = NULL};
}

static void watch_free_if_unused(struct pg_watch *w)
{
    if (w->conn == NULL && w->branch == NULL && !w->in_snapshot)
        free(w);
}

static void watch_closed(struct pg_watch *w)
{
    watch_reset(w);
    w->conn = NULL;
    watch_free_if_unused(w);
}

static int watch_event(PGEventId id, void *info, void *unused)
{
    struct pg_watch *w;

    (void)unused;
    if (id == PGEVT_RESULTCREATE) {
        const PGEventResultCreate *e = info;

        w = PQinstanceData(e->conn, watch_event);
        if (w != NULL)
            watch_result(w, e->result);
    } else if (id == PGEVT_CONNRESET) {
        w = PQinstanceData(((PGEventConnReset *)info)->conn, watch_event);
        if (w != NULL)
            watch_reset(w);
    } else if (id == PGEVT_CONNDESTROY) {
        w = PQinstanceData(((PGEventConnDestroy *)info)->conn, watch_event);
        if (w != NULL)
            watch_closed(w);
    }
    return 1;
}

struct pg_watch *pg_watch_of(PGconn *conn)
{
    struct pg_watch *w = PQinstanceData(conn, watch_event);

    if (w != NULL)
        return w;
    w = calloc(1, sizeof *w);
    if (w == NULL)
        return NULL;
    w->conn = conn;
    w->track.savepoint = true; /* earlier commands were not seen, and may have set a savepoint */
    if (PQregisterEventProc(conn, watch_event, "libtx", NULL) && PQsetInstanceData(conn, watch_event, w))
        return w;
    free(w);
    return NULL;
}

void pg_watch_attach(struct pg_watch *w, const struct txn_branch *b)
{
    w->branch = b;
    w->has_left = false;
}

void pg_watch_release(struct pg_watch *w)
{
    if (w == NULL)
        return;
    w->branch = NULL;
    w->saved.is_in_block = false;
    watch_free_if_unused(w);
}

bool pg_watch_leave_snapshot(struct pg_watch *w)
{
    bool is_open = w->conn != NULL;

    w->in_snapshot = false;
    watch_free_if_unused(w);
    return is_open;
}
