/* txn_state: see txn_state.h. */
#include "libtx/postgresql/txn_state.h"

#include <libpq-events.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/postgresql/query.h"

/* The transaction */

bool pg_track_needs_marker(const struct pg_track *t)
{
    return t->savepoint || t->uses_savepoints;
}

void pg_track_begin(struct pg_track *t, bool in_block)
{
    struct pg_track before = *t;

    *t = (struct pg_track){.fate = PG_HELD, .in_block = true, .uses_savepoints = before.uses_savepoints};
    if (!in_block)
        return;
    t->savepoint = before.savepoint;
    t->wrote = before.wrote;
    t->notified = before.notified;
    t->unmarked = before.savepoint || !pg_track_needs_marker(&before);
}

static bool track_is(const char *tag, const char *command)
{
    return strcmp(tag, command) == 0;
}

/* A failed transaction accepts only commands that end it. So if another command succeeds after an error, that
 * error came from the COMMIT itself, and the transaction was over with it. */
static enum pg_fate track_next(const struct pg_track *t, const char *tag)
{
    if (t->fate != PG_HELD && t->fate != PG_DOUBTFUL)
        return t->fate;
    if (track_is(tag, "ROLLBACK"))
        return t->savepoint ? PG_DOUBTFUL : PG_ROLLED_BACK;
    if (t->failed)
        return PG_ROLLED_BACK;
    if (track_is(tag, "COMMIT") && t->fate == PG_HELD)
        return PG_COMMITTED;
    return track_is(tag, "COMMIT") || track_is(tag, "PREPARE TRANSACTION") ? PG_UNKNOWN : t->fate;
}

/* Whether a tag such as "UPDATE 3" or "INSERT 0 1" reports changed rows. */
static bool track_writes(const char *tag)
{
    static const char *const commands[] = {"INSERT ", "UPDATE ", "DELETE ", "MERGE "};

    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++) {
        if (strncmp(tag, commands[i], strlen(commands[i])) == 0)
            return strtoull(strrchr(tag, ' '), NULL, 10) > 0;
    }
    return false;
}

/* Clears what is known about the connection's current transaction, because that has ended or its effects are
 * unknown. */
static void track_forget(struct pg_track *t)
{
    t->in_block = t->savepoint = t->wrote = t->notified = false;
}

/* Call it after updating the fate. A command that follows an error shows that the block is over. */
static void track_note_later(struct pg_track *t, const char *tag, bool begins)
{
    bool ends = track_is(tag, "COMMIT") || track_is(tag, "PREPARE TRANSACTION");
    bool is_in_block = t->in_block && !t->failed;

    t->left_chain |= t->fate != PG_HELD && (begins || ends);
    if (t->fate == PG_HELD || begins || track_is(tag, "ROLLBACK") || track_is(tag, "SET") ||
        track_is(tag, "RESET") || track_is(tag, "SHOW") || track_is(tag, "DISCARD ALL"))
        return;
    t->ran_after_end |= t->fate == PG_ROLLED_BACK && (is_in_block ? ends : !ends);
    t->ran_after_doubt |= t->fate == PG_DOUBTFUL && !t->begun_again;
}

void pg_track_command(struct pg_track *t, const char *tag)
{
    bool begins = track_is(tag, "BEGIN") || track_is(tag, "START TRANSACTION");

    if (*tag == '\0')
        return;
    t->fate = track_next(t, tag);
    track_note_later(t, tag, begins);
    if (t->failed && !track_is(tag, "ROLLBACK"))
        t->in_block = false;
    if (track_is(tag, "COMMIT") || track_is(tag, "PREPARE TRANSACTION") ||
        (track_is(tag, "ROLLBACK") && !t->savepoint) || (begins && (!t->in_block || t->failed)))
        track_forget(t);
    t->failed = false;
    t->in_block = t->in_block || begins;
    t->begun_again = t->begun_again || (begins && t->fate == PG_DOUBTFUL);
    t->wrote = (t->wrote && !track_is(tag, "ROLLBACK")) || track_writes(tag);
    t->notified = t->notified || track_is(tag, "NOTIFY");
    t->unmarked = t->unmarked || track_is(tag, "RESET");
    t->savepoint = t->savepoint || track_is(tag, "SAVEPOINT");
    t->uses_savepoints = t->uses_savepoints || track_is(tag, "SAVEPOINT");
}

void pg_track_error(struct pg_track *t, const char *sqlstate, const char *text)
{
    if (t->failed)
        return;
    t->failed = true;
    snprintf(t->sqlstate, sizeof t->sqlstate, "%s", sqlstate);
    snprintf(t->text, sizeof t->text, "%s", text);
}

void pg_track_lost(struct pg_track *t)
{
    if (t->fate == PG_HELD || t->fate == PG_DOUBTFUL)
        t->fate = PG_ROLLED_BACK;
    t->ran_after_doubt = false;
    track_forget(t);
}

enum pg_fate pg_track_fate(const struct pg_track *t, PGTransactionStatusType status)
{
    if (t->fate != PG_HELD && t->fate != PG_DOUBTFUL)
        return t->fate;
    if (status == PQTRANS_IDLE) /* without a ROLLBACK or an error, libtx must have missed a result */
        return t->fate == PG_DOUBTFUL || t->failed ? PG_ROLLED_BACK : PG_UNKNOWN;
    if (status == PQTRANS_INERROR)
        return t->fate == PG_DOUBTFUL && t->begun_again ? PG_ROLLED_BACK : PG_HELD;
    return t->failed ? PG_DOUBTFUL : t->fate;
}

enum pg_fate pg_track_marked(const struct pg_track *t, bool marked)
{
    if (marked)
        return PG_HELD;
    if (!t->unmarked)
        return PG_ROLLED_BACK;
    return t->begun_again ? PG_DOUBTFUL : PG_HELD;
}

enum pg_fate pg_track_overrun(const struct pg_track *t, enum pg_fate fate, PGTransactionStatusType status)
{
    bool is_lost = status == PQTRANS_UNKNOWN;

    if ((status == PQTRANS_INTRANS || status == PQTRANS_INERROR) && !t->left_chain)
        return fate; /* it was ROLLBACK AND CHAIN, and the later commands are still uncommitted */
    return fate == PG_ROLLED_BACK && (t->ran_after_end || (t->ran_after_doubt && !is_lost)) ? PG_OVERRUN : fate;
}

/* The watch */

static void watch_result(struct pg_watch *w, const PGresult *res)
{
    const char *sqlstate;

    switch (PQresultStatus(res)) {
    case PGRES_COMMAND_OK:
    case PGRES_TUPLES_OK:
        pg_track_command(&w->track, PQcmdStatus((PGresult *)(uintptr_t)res));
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
    w->has_left = w->track.fate != PG_HELD && w->track.fate != PG_DOUBTFUL;
}

/* The connection has a new session, perhaps on another server. The old session has ended, and its transaction
 * with it. */
static void watch_reset(struct pg_watch *w)
{
    pg_track_lost(&w->track);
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
