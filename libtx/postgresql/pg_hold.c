/* pg_hold: checks before a transaction ends whether each connection still holds its branch. The application,
 * its driver or its pool may have sent COMMIT or ROLLBACK on it. Somebody else may then be in a transaction on
 * the same connection, and libtx must neither prepare nor end that one. See pg_track.h.
 */
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "libtx/postgresql/pg_inside.h"
#include "libtx/shared/util/err.h"

#define PG_ENDED_REMEDY "; leave COMMIT and ROLLBACK to libtx"

static enum pg_fate pg_branch_fate(const struct txn_branch *b)
{
    const struct pg_watch *w = ((const struct pg_link *)b->link)->watch;
    bool lost = PQstatus(w->conn) != CONNECTION_OK;

    if (lost && w->track.fate == PG_DOUBTFUL)
        return PG_ROLLED_BACK;
    return lost ? w->track.fate : pg_track_fate(&w->track, PQtransactionStatus(w->conn));
}

bool pg_holds(struct txn_branch *b)
{
    const PGconn *conn = pg_branch_conn(b);

    return PQtransactionStatus(conn) != PQTRANS_ACTIVE && PQpipelineStatus(conn) == PQ_PIPELINE_OFF &&
           pg_branch_fate(b) == PG_HELD;
}

/* Ends a statement, COPY or pipeline that the application left unfinished. Blocks until the server has
 * cancelled it. */
static void pg_quiesce(PGconn *conn)
{
    PGcancel *cancel = PQgetCancel(conn);
    bool pipeline = PQpipelineStatus(conn) != PQ_PIPELINE_OFF;
    char why[256];

    if (cancel != NULL)
        (void)PQcancel(cancel, why, sizeof why);
    PQfreeCancel(cancel);
    if (!pipeline) {
        PQclear(PQexec(conn, "")); /* PQexec() first ends a COPY and reads all results */
        return;
    }
    (void)PQpipelineSync(conn);
    while (PQexitPipelineMode(conn) == 0 && PQstatus(conn) == CONNECTION_OK)
        PQclear(PQgetResult(conn)); /* discards the results up to the synchronisation point */
}

/* If the connection is busy, interrupts it, sets the branch's cause and returns true. */
static bool pg_interrupt(struct txn_branch *b)
{
    PGconn *conn = pg_branch_conn(b);

    if (PQpipelineStatus(conn) != PQ_PIPELINE_OFF)
        pg_refuse(b, "the connection is in pipeline mode; leave it before the commit");
    else if (PQtransactionStatus(conn) == PQTRANS_ACTIVE)
        pg_refuse(b, "the connection is busy: a result was not read or a COPY not ended before the commit");
    else
        return false;
    pg_quiesce(conn);
    return true;
}

static void pg_report_fate(struct txn_branch *b, enum pg_fate fate)
{
    struct pg_link *l = b->link;

    l->gone = fate != PG_HELD;
    b->answer = l->gone || l->interrupted ? ANSWER_NO : ANSWER_YES;
    if (fate == PG_COMMITTED)
        err_set(&b->cause, TX_EHEURISTIC,
                "%s: its branch is committed, because COMMIT was sent on its connection" PG_ENDED_REMEDY,
                b->resource);
    else if (fate == PG_UNKNOWN)
        err_set(&b->cause, TX_EHAZARD,
                "%s: its branch may be committed, because COMMIT or PREPARE TRANSACTION was sent on its "
                "connection" PG_ENDED_REMEDY,
                b->resource);
    else if (l->gone)
        pg_refuse(b, "its branch is rolled back, because ROLLBACK or a COMMIT that failed was sent on its "
                     "connection, or the connection was closed" PG_ENDED_REMEDY);
}

bool pg_look(struct txn_branch *b)
{
    struct pg_link *l = b->link;
    char gid[GID_SIZE], sql[GID_SIZE + 128];
    enum pg_fate fate;

    l->interrupted = pg_interrupt(b);
    fate = pg_branch_fate(b);
    if (fate != PG_DOUBTFUL) {
        pg_report_fate(b, fate);
        return true;
    }
    gid_format(&b->txn->id, b->number, gid);
    snprintf(sql, sizeof sql,
             "SELECT pg_catalog.current_setting('" PG_MARKER "', true) OPERATOR(pg_catalog.=) '%s'", gid);
    pg_query_start(&l->query, pg_branch_conn(b), sql);
    return false;
}

/* Closes the connection if libtx cannot establish whether its open transaction is the branch or somebody
 * else's. Then at least nobody commits that transaction by mistake. */
void pg_take_marker(struct txn_branch *b, const struct pg_response *r)
{
    const struct pg_watch *w = ((const struct pg_link *)b->link)->watch;
    enum pg_fate fate =
        r->rows ? pg_track_marked(&w->track, strcmp(r->column[0], "t") == 0) : pg_branch_fate(b);

    if (fate == PG_DOUBTFUL)
        (void)shutdown(PQsocket(w->conn), SHUT_RDWR);
    pg_report_fate(b, fate);
}
