/* borrowed_watch: follows the results on a driver's PGconn with an event procedure. PostgreSQL 15 manual,
 * libpq, "Event System". */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/postgresql/borrowed.h"
#include "libtx/postgresql/shortcut.h"
#include "libtx/postgresql/steps.h"
#include "libtx/postgresql/track.h"
#include "libtx/shared/util/err.h"

/* Takes no lock: a forked child may close a connection whose mutex another thread of its parent held. */
static void borrowed_release(struct conn_watch *watch)
{
    struct borrowed *w = (struct borrowed *)watch;

    if (--w->n_owners == 0)
        free(w);
}

/* libpq's events */

/* Returns BLOCK_UNKNOWN if the server has not sent the status yet. It usually arrives with the last result, and
 * PQisBusy() parses it. */
static enum pg_block borrowed_status(const struct libpq *pq, void *pgconn)
{
    static const enum pg_block blocks[] = {
        [LIBPQ_IDLE] = BLOCK_NONE, [LIBPQ_INTRANS] = BLOCK_OPEN, [LIBPQ_INERROR] = BLOCK_FAILED};
    size_t status;

    if (pq->pipelineStatus != NULL && pq->pipelineStatus(pgconn) != 0)
        return BLOCK_UNKNOWN; /* libpq's status is that of the last synchronization */
    (void)pq->isBusy(pgconn);
    status = (size_t)pq->transactionStatus(pgconn);
    return status < sizeof blocks / sizeof *blocks ? blocks[status] : BLOCK_UNKNOWN;
}

static bool borrowed_is_own(const struct borrowed *w)
{
    if (!w->is_asked || !pthread_equal(w->thread, pthread_self()))
        return false;
    return w->id != w->conn->branch->exchange->id || w->is_reading;
}

static void borrowed_keep_value(struct borrowed *w, void *result)
{
    struct conn_reply *reply = &w->conn->branch->exchange->reply;

    if (w->has_value || w->pq.ntuples(result) == 0 || w->pq.nfields(result) == 0)
        return;
    snprintf(reply->text, sizeof reply->text, "%s", w->pq.getvalue(result, 0, 0));
    w->has_value = true;
}

/* Reports a command that came after the end of the branch. Ignores BEGIN and DEALLOCATE ALL, which the caller
 * may send to make its driver leave the transaction. A BEGIN from another thread shows that the driver has left
 * it. */
static void borrowed_note_stray(struct borrowed *w, const char *tag)
{
    if (strcmp(tag, SHORTCUT_FORGETTING_TAG) == 0)
        return;
    if (strcmp(tag, "BEGIN") != 0)
        w->events |= TX_SAW_STRAY;
    else if (!pthread_equal(w->thread, pthread_self()))
        w->phase = BORROWED_FREE;
}

static void borrowed_note_success(struct borrowed *w, void *result, const char *tag, enum pg_block status)
{
    bool resumes = borrowed_is_own(w) && w->is_resuming && strcmp(tag, "ROLLBACK") == 0;
    const char *end = resumes ? NULL : pg_tag_ending(tag, status);

    if (strcmp(tag, "COMMIT") == 0)
        w->events |= TX_SAW_COMMIT;
    if (status == BLOCK_NONE)
        w->events |= TX_SAW_IDLE;
    if (w->phase != BORROWED_WORKING && shortcut_tag_forgets(tag))
        w->has_forgotten = true;
    if (resumes)
        w->phase = BORROWED_ENDING; /* the error before it was only a shortcut's miss */
    else if (borrowed_is_own(w))
        borrowed_keep_value(w, result);
    else if (w->phase == BORROWED_WORKING)
        tx_conn_note_result(w->conn, tag, (int)status);
    else if (w->phase == BORROWED_ENDING)
        w->late_tag = end;
    else if (w->phase == BORROWED_ENDED && end == NULL)
        borrowed_note_stray(w, tag);
    if (w->phase == BORROWED_ENDING && end != NULL)
        w->phase = BORROWED_ENDED;
}

/* Counts an error while the branch is ending as its end, because a failed PREPARE TRANSACTION or COMMIT ends
 * the transaction too. */
static void borrowed_note_error(struct borrowed *w)
{
    if (w->phase == BORROWED_WORKING)
        tx_conn_note_result(w->conn, NULL, BLOCK_FAILED);
    else if (w->phase == BORROWED_ENDING)
        w->phase = BORROWED_ENDED;
}

static void borrowed_note_result(struct borrowed *w, const struct libpq_result_event *e)
{
    int kind = w->pq.resultStatus(e->result);
    const char *tag = kind == LIBPQ_COMMAND_OK || kind == LIBPQ_TUPLES_OK ? w->pq.cmdStatus(e->result) : "";
    /* Read the status before taking the lock, because libpq may call the driver. */
    enum pg_block status = *tag != '\0' ? borrowed_status(&w->pq, e->pgconn) : BLOCK_UNKNOWN;

    w->n_unclaimed++;
    pthread_mutex_lock(&w->mutex);
    if (*tag != '\0')
        borrowed_note_success(w, e->result, tag, status);
    else if (kind == LIBPQ_FATAL_ERROR && w->pq.resultErrorField(e->result, LIBPQ_SQLSTATE) != NULL)
        borrowed_note_error(w);
    pthread_mutex_unlock(&w->mutex);
}

static int borrowed_event(int id, void *info, void *arg)
{
    struct borrowed *w = arg;

    if (id == LIBPQ_RESULTCREATE)
        borrowed_note_result(w, info);
    if (id == LIBPQ_CONNRESET || id == LIBPQ_CONNDESTROY)
        w->pgconn = NULL;
    if (id == LIBPQ_CONNDESTROY)
        borrowed_release(&w->watch);
    return 1;
}

/* libtx's events */

static void borrowed_notify(struct tx_conn *conn, enum conn_event event)
{
    struct borrowed *w = (struct borrowed *)conn->watch;

    pthread_mutex_lock(&w->mutex);
    w->conn = event != CONN_DETACHED ? conn : NULL;
    w->is_asked = event == CONN_ASKED;
    if (event == CONN_ASKED) {
        w->thread = pthread_self();
        w->has_value = false;
        w->is_resuming = strncmp(conn->branch->exchange->sql, SHORTCUT_UNDO, strlen(SHORTCUT_UNDO)) == 0;
        conn->branch->exchange->reply.text[0] = '\0';
    } else if (event == CONN_ANSWERED && w->late_tag != NULL) {
        tx_conn_note_result(conn, w->late_tag, 0);
        w->late_tag = NULL;
    } else if (event == CONN_WORKING) {
        if (w->has_forgotten)
            tx_conn_note_result(conn, SHORTCUT_FORGETTING_TAG, 0);
        w->has_forgotten = false;
        w->phase = BORROWED_WORKING;
        w->events = 0;
    } else if (event == CONN_ENDING && w->phase == BORROWED_WORKING) {
        w->phase = BORROWED_ENDING;
    } else if (event == CONN_DETACHED) {
        w->phase = w->phase == BORROWED_ENDED ? BORROWED_ENDED : BORROWED_FREE;
        w->late_tag = NULL;
        w->is_reopened = false;
    }
    pthread_mutex_unlock(&w->mutex);
}

unsigned tx_conn_take_events(tx_conn *conn)
{
    struct borrowed *w = borrowed_of(conn);
    unsigned events;

    if (w == NULL)
        return 0;
    pthread_mutex_lock(&w->mutex);
    events = w->events;
    w->events = 0;
    if (w->conn == NULL)
        w->phase = BORROWED_FREE;
    pthread_mutex_unlock(&w->mutex);
    return events;
}

/* Finds or creates the watch. A PGconn keeps it for good, because libpq cannot remove an event procedure. NULL:
 * out of memory. */
static struct borrowed *borrowed_find(const struct libpq *pq, void *pgconn)
{
    struct borrowed *w = pq->instanceData(pgconn, borrowed_event);

    if (w != NULL)
        return w;
    w = malloc(sizeof *w);
    if (w == NULL)
        return NULL;
    *w = (struct borrowed){.watch = {borrowed_notify, borrowed_release},
                           .pq = *pq,
                           .n_owners = 1,
                           .mutex = PTHREAD_MUTEX_INITIALIZER};
    if (!pq->registerEventProc(pgconn, borrowed_event, "libtx", w)) {
        free(w);
        return NULL;
    }
    (void)pq->setInstanceData(pgconn, borrowed_event, w);
    return w;
}

int tx_conn_watch_libpq(tx_conn *conn, void *pgconn, const char *module, int version, struct tx_error *error)
{
    struct libpq pq;
    struct borrowed *w;

    if (conn_check_free(conn, NULL, error) != TX_OK)
        return TX_EINVAL;
    if (conn->kind != &pg_conn_kind || conn->watch != NULL || pgconn == NULL || module == NULL)
        return err_set(error, TX_EINVAL, "pass an unwatched connection to PostgreSQL, its PGconn and a module");
    if (libpq_borrow(&pq, module, version, error) != TX_OK)
        return TX_EREFUSED;
    if ((uint32_t)pq.backendPID(pgconn) != (uint32_t)conn->backend)
        return err_set(error, TX_EREFUSED, "the PGconn is closed, or leads to another session");
    w = borrowed_find(&pq, pgconn);
    if (w == NULL)
        return err_set(error, TX_ENOMEM, "out of memory");
    w->pgconn = pgconn;
    w->n_owners++;
    conn->watch = &w->watch;
    conn->abilities |= TX_SCRIPT_VALUE | TX_TAGS;
    return TX_OK;
}
