/* jobs: what the agent does for a direct branch whose client has no second connection: it looks up a lost
 * one-phase commit (mariadb.h), and cancels the statement of a deadlock's victim; see driver.h. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "libtx/shared/db/identity.h"
#include "libtx/shared/util/memory.h"
#include "libtx/shared/util/utf8.h"
#include "participant/mariadb/driver.h"

struct maria_client_job {
    struct maria_job job; /* must be first, because it is cast to this struct */
    struct mariadb_lost_commit session;
    uint64_t statement;
    bool is_checking; /* the request in flight asks whether the victim still waits */
    rm_answer_cb done;
    void *arg;
    char identity[IDENTITY_LIMIT + 1], key[XA_KEY_SQL_SIZE], text[TEXT_LIMIT + 1];
};

/* Releases the connection, which may be NULL, answers with j->text, and frees `j`. */
static void client_job_end(struct maria_client_job *j, struct maria_conn *c, enum rm_outcome outcome)
{
    if (c != NULL)
        rm_mariadb_conn_release(c, true);
    j->done(j->arg, &(struct rm_answer){outcome, j->text, NULL, {0}});
    free(j);
}

static enum rm_outcome client_job_explain(struct maria_client_job *j, enum rm_outcome outcome, const char *text)
{
    utf8_format(j->text, sizeof j->text, "%s", text);
    return outcome;
}

static void client_job_dropped(struct rm_job *job, int code, const char *text)
{
    struct maria_client_job *j = (struct maria_client_job *)job;

    (void)code;
    client_job_end(j, NULL, client_job_explain(j, RM_UNKNOWN, text));
}

static void client_job_submit(struct rm *rm, const struct wire_job *m, const struct maria_job *steps,
                              rm_answer_cb done, void *arg)
{
    struct maria_client_job *j = memory_require(1, sizeof *j, "a client's job");

    j->job = *steps;
    j->job.base = (struct rm_job){.first = true, .dropped = client_job_dropped};
    j->session = (struct mariadb_lost_commit){maria_rm_of(rm)->dialect->shared, j->identity, m->backend,
                                              m->stamp, m->age_ms};
    j->statement = m->statement;
    j->done = done;
    j->arg = arg;
    snprintf(j->identity, sizeof j->identity, "%s", m->identity);
    xa_xid_key(&m->id, m->branch, j->key);
    rm_pool_submit(&maria_rm_of(rm)->pool, &j->job.base);
}

/* Looking up a lost commit */

enum { AT_SESSION, AT_ISOLATION, AT_RECEIPT, LOOK_UP_STATEMENTS };

static void look_up_start(struct maria_job *job, struct maria_conn *c)
{
    const struct maria_client_job *j = (struct maria_client_job *)job;
    char session[MARIADB_LOOK_UP_SQL_SIZE], receipt[MARIADB_LOOK_UP_SQL_SIZE];
    const char *const sql[LOOK_UP_STATEMENTS] = {session, "SET TRANSACTION ISOLATION LEVEL READ COMMITTED",
                                                 receipt};

    mariadb_look_up_session_sql(&j->session, session);
    mariadb_look_up_receipt_sql(&j->session, j->key, receipt);
    rm_mariadb_send(c, sql, LOOK_UP_STATEMENTS, false);
}

static enum rm_outcome look_up_judge_receipt(struct maria_client_job *j, const struct maria_reply *reply)
{
    enum mariadb_receipt receipt = mariadb_look_up_judge_receipt(rm_mariadb_text(reply, AT_RECEIPT, 0),
                                                                 rm_mariadb_text(reply, AT_RECEIPT, 1));

    if (receipt == MARIADB_RECEIPT_FOUND)
        return RM_DONE;
    if (receipt == MARIADB_RECEIPT_MAYBE_PRUNED)
        return client_job_explain(j, RM_HAZARD,
                                  "receipts as old as its own have been deleted; check the data yourself");
    return client_job_explain(j, RM_REFUSED, "the connection was lost before XA COMMIT was done");
}

static enum rm_outcome look_up_judge(struct maria_client_job *j, const struct maria_reply *reply)
{
    const char *row[MARIADB_SESSION_COLUMNS];

    for (unsigned k = 0; k < MARIADB_SESSION_COLUMNS; k++)
        row[k] = rm_mariadb_text(reply, AT_SESSION, k);
    switch (mariadb_look_up_judge_session(&j->session, row)) {
    case MARIADB_SESSION_ELSEWHERE:
        utf8_format(j->text, sizeof j->text, RM_OTHER_DATABASE_TEXT, identity_name(j->identity));
        return RM_NOT_FOUND;
    case MARIADB_SESSION_UNNAMED:
        return client_job_explain(j, RM_HAZARD, "its session's id is unknown; check the data yourself");
    case MARIADB_SESSION_LIVES:
        snprintf(j->text, sizeof j->text,
                 "its session is still connected and may yet commit; KILL %" PRIu64 " ends it",
                 j->session.thread);
        return RM_UNKNOWN;
    default:
        return look_up_judge_receipt(j, reply);
    }
}

static void look_up_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    struct maria_client_job *j = (struct maria_client_job *)job;

    if (rm_mariadb_all_done(reply, LOOK_UP_STATEMENTS)) {
        client_job_end(j, c, look_up_judge(j, reply));
        return;
    }
    rm_mariadb_error_text(rm_mariadb_failure(reply), j->text, sizeof j->text);
    c->base.broken = true; /* an isolation level may still wait for the next transaction */
    client_job_end(j, c, RM_UNKNOWN);
}

void rm_mariadb_look_up(struct rm *rm, const struct wire_job *job, rm_answer_cb done, void *arg)
{
    client_job_submit(rm, job, &(struct maria_job){.start = look_up_start, .replied = look_up_replied}, done,
                      arg);
}

/* Cancelling a victim's statement
 *
 * MySQL can only stop whatever a session executes. So the agent first checks that the session is still in the
 * wait for which it was chosen. */

static void victim_kill(struct maria_client_job *j, struct maria_conn *c)
{
    char sql[MARIADB_CANCEL_SQL_SIZE];
    const char *const batch[] = {sql};

    j->is_checking = false;
    mariadb_cancel_sql(j->session.dialect, j->session.thread, j->statement, sql);
    rm_mariadb_send(c, batch, 1, false);
}

static void victim_check(struct maria_client_job *j, struct maria_conn *c)
{
    char sql[MARIA_TRACES_SQL_SIZE];
    const char *const batch[] = {sql};

    j->is_checking = true;
    snprintf(sql, sizeof sql, "%s%" PRIu64 " LIMIT 1", c->rm->dialect->wait_id_sql, j->session.thread);
    rm_mariadb_send(c, batch, 1, false);
}

static void victim_start(struct maria_job *job, struct maria_conn *c)
{
    struct maria_client_job *j = (struct maria_client_job *)job;

    if (j->session.stamp != 0 && j->session.stamp != c->stamp)
        client_job_end(j, c, client_job_explain(j, RM_NOT_FOUND, "the victim's session is not on this server"));
    else if (c->rm->dialect->wait_id_sql != NULL)
        victim_check(j, c);
    else
        victim_kill(j, c);
}

static void victim_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    struct maria_client_job *j = (struct maria_client_job *)job;
    const struct maria_dialect *d = c->rm->dialect;
    const struct maria_result *failed = rm_mariadb_failure(reply);
    const char *wait = j->is_checking ? rm_mariadb_value(reply, 0, 0) : NULL;

    if (wait != NULL && strtoull(wait, NULL, 10) == j->statement) {
        victim_kill(j, c);
    } else if (failed == NULL || failed->error == d->too_late_error) {
        client_job_end(j, c, RM_DONE);
    } else if (failed->error == d->kill_denied_error) {
        snprintf(j->text, sizeof j->text,
                 "the statement of a deadlock's victim (thread %" PRIu64 ") cannot be cancelled: %s",
                 j->session.thread, d->cancel_remedy);
        client_job_end(j, c, RM_FAILED);
    } else {
        rm_mariadb_error_text(failed, j->text, sizeof j->text);
        client_job_end(j, c, RM_UNKNOWN);
    }
}

void rm_mariadb_cancel(struct rm *rm, const struct wire_job *job, rm_answer_cb done, void *arg)
{
    client_job_submit(rm, job, &(struct maria_job){.start = victim_start, .replied = victim_replied}, done,
                      arg);
}
