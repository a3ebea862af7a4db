/* rm_mariadb_status: establishes the outcome of a commit in one phase whose answer was lost; see
 * rm_mariadb_impl.h.
 *
 * The receipt shows the outcome. If the server had to prepare the branch first, it may have crashed, or the
 * connection may have broken, before XA COMMIT. The application asks for the outcome only after it has asked
 * for the commit, so the agent then completes the commit.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "participant/mariadb/rm_mariadb_impl.h"

struct maria_status {
    struct maria_job job;    /* must be first, because it is cast to this struct */
    struct maria_conn *conn; /* NULL until the pool starts the job */
    bool committing;         /* the request in flight is XA COMMIT */
    bool tried;              /* this job has already sent XA COMMIT once */
    uint64_t written_at;     /* when the receipt was written, in the server's unix time */
    rm_answer_cb done;
    void *arg;
    char key[PROOF_LIMIT], xid[XA_XID_SQL_SIZE];
    char proof[PROOF_LIMIT + 1];
};

static void maria_status_end(struct maria_status *s, enum rm_outcome outcome, const char *text)
{
    struct rm_answer a = {outcome, text, s->proof};

    if (s->conn != NULL)
        rm_mariadb_conn_release(s->conn, true);
    s->done(s->arg, &a);
    free(s);
}

static void maria_status_dropped(struct rm_job *job, int code, const char *text)
{
    struct maria_status *s = (struct maria_status *)job;

    (void)code;
    s->conn = NULL;
    maria_status_end(s, RM_UNKNOWN, text);
}

/* Reads the receipt, and then the time up to which old receipts were deleted (rm_mariadb_receipt.c). The order
 * matters, because that time is advanced before each deletion. */
static void maria_status_ask(struct maria_status *s)
{
    struct maria_evidence_sql q;
    const char *batch[MARIA_EVIDENCE];

    s->committing = false;
    rm_mariadb_evidence_sql(&q, s->key);
    memcpy(batch, q.sql + 1, sizeof q.sql - sizeof *q.sql);
    batch[MARIA_EVIDENCE - 1] = "SELECT UNIX_TIMESTAMP(at) FROM assent.receipt WHERE gid = ''";
    rm_mariadb_send(s->conn, batch, MARIA_EVIDENCE, false);
}

static void maria_status_start(struct maria_job *job, struct maria_conn *c)
{
    struct maria_status *s = (struct maria_status *)job;

    s->conn = c;
    maria_status_ask(s);
}

/* Sends XA COMMIT for a branch whose session is gone. If the branch was never prepared, the server is rolling
 * it back, and the command has no effect. */
static void maria_status_commit(struct maria_status *s)
{
    char sql[XA_XID_SQL_SIZE + 16];
    const char *const batch[] = {MARIA_PAUSE_SQL, sql};

    s->committing = true;
    s->tried = true;
    snprintf(sql, sizeof sql, "XA COMMIT %s", s->xid);
    rm_mariadb_send(s->conn, batch, 2, false);
}

static void maria_status_known(struct maria_status *s, const struct maria_reply *reply)
{
    const char *cutoff = rm_mariadb_value(reply, MARIA_EVIDENCE - 1, 0);
    struct maria_evidence v;

    if (!rm_mariadb_evidence(s->conn, reply, MARIA_EVIDENCE - 2, NULL, &v))
        maria_status_end(s, RM_UNKNOWN, "its receipt cannot be read");
    else if (v.committed)
        maria_status_end(s, RM_DONE, NULL);
    else if (v.written && !v.connected && !s->tried && s->xid[0] != '\0')
        maria_status_commit(s);
    else if (v.written)
        maria_status_end(s, RM_UNKNOWN, "its transaction is still open");
    else if (s->written_at == 0 || (cutoff != NULL && s->written_at <= strtoull(cutoff, NULL, 10)))
        maria_status_end(s, RM_HAZARD, "receipts as old as its own have been deleted");
    else
        maria_status_end(s, RM_REFUSED, "the agent or its connection was lost before XA COMMIT was done");
}

static void maria_status_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    struct maria_status *s = (struct maria_status *)job;

    (void)c;
    if (s->committing)
        maria_status_ask(s);
    else
        maria_status_known(s, reply);
}

void rm_mariadb_status(struct rm *rm, const char *proof, rm_answer_cb done, void *arg)
{
    struct maria_status *s = memory_require(1, sizeof *s, "a question");

    s->done = done;
    s->arg = arg;
    s->job.start = maria_status_start;
    s->job.replied = maria_status_replied;
    s->job.base.dropped = maria_status_dropped;
    snprintf(s->proof, sizeof s->proof, "%s", proof);
    rm_mariadb_receipt_parse(proof, s->key, &s->written_at);
    rm_mariadb_receipt_xid(s->key, s->xid);
    rm_pool_submit(&maria_rm_of(rm)->pool, &s->job.base);
}
