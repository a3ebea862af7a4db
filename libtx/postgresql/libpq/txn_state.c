/* txn_state: follows the results and resets of a PGconn with an event procedure. */
#include "libtx/postgresql/libpq/txn_state.h"

#include <libpq-events.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "libtx/postgresql/libpq/query.h"
#include "libtx/txn/core/txn.h"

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

static void watch_savepoints(struct pg_savepoints *s, struct txn *t, const char *tag)
{
    unsigned n_far_writes = t->n_far_writes;

    if (n_far_writes != s->n_far_writes)
        s->far_depth = s->depth;
    s->n_far_writes = n_far_writes;
    if (strcmp(tag, "SAVEPOINT") == 0) {
        s->depth++;
        t->n_savepoints++;
    } else if (strcmp(tag, "RELEASE") == 0 && s->depth > 0) {
        s->depth--;
        t->n_savepoints--;
        s->far_depth = MIN(s->far_depth, s->depth);
    } else if (strcmp(tag, "ROLLBACK") == 0) {
        s->has_stranded |= s->far_depth == s->depth;
    }
}

static void watch_tag(struct pg_watch *w, const PGresult *res)
{
    const char *tag = PQcmdStatus((PGresult *)(uintptr_t)res);

    w->has_copied = strncmp(tag, "COPY", strlen("COPY")) == 0;
    shortcut_note_tag(&w->history.shortcuts, tag);
    if (!w->has_own_savepoint || strcmp(tag, "SAVEPOINT") != 0)
        pg_track_command(&w->track, tag);
    if (PQnfields(res) > 0 && strcmp(PQfname(res, 0), "pg_notify") == 0)
        w->track.notified = true;
    if (w->branch != NULL)
        watch_savepoints(&w->savepoints, w->branch->txn, tag);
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
    w->savepoints = (struct pg_savepoints){.far_depth = -1, .n_far_writes = b->txn->n_far_writes};
}

void pg_watch_release(struct pg_watch *w)
{
    if (w == NULL)
        return;
    w->branch = NULL;
    watch_free_if_unused(w);
}

bool pg_watch_leave_snapshot(struct pg_watch *w)
{
    bool is_open = w->conn != NULL;

    w->in_snapshot = false;
    watch_free_if_unused(w);
    return is_open;
}
