/* lineage: checks whether the server has the commits that were finished in the resource.
 *
 * A position is "SYSTEM TIMELINE EVIDENCE": a server, and the evidence from the vote of a committed branch, the
 * reference commit. A position does not use the end of the server's log, because a synchronous standby may lack
 * that without lacking a commit. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/identity.h"
#include "libtx/shared/util/memory.h"
#include "participant/postgresql/driver.h"

/* The columns of RESULT_LSN. pg_restore --clean drops the schema and creates it again. */
#define LINEAGE_FACTS                                                    \
    "SELECT pg_catalog.pg_current_wal_insert_lsn(), " PG_DATABASE_NUMBER \
    ", (SELECT oid FROM pg_catalog.pg_namespace WHERE nspname OPERATOR(pg_catalog.=) 'assent')"

enum lineage_result { RESULT_OLD, RESULT_REFERENCE, RESULT_LSN, RESULT_HISTORY, POSITION_RESULTS };

struct pg_lineage {
    rm_lineage_cb done;
    void *arg;
    char system[PG_SYSTEM_SIZE]; /* "": there is no old position */
    uint32_t timeline;
    struct pg_xid_info old, reference; /* the xid is "" if there is none */
};

static bool is_of_other_timeline(const struct pg_conn *c, const struct pg_xid_info *p)
{
    return p->timeline != 0 && p->timeline != c->timeline;
}

static void lineage_status_sql(const struct pg_xid_info *p, char sql[96])
{
    if (p->xid[0] == '\0')
        snprintf(sql, 96, "SELECT NULL");
    else
        snprintf(sql, 96, "SELECT pg_catalog.pg_xact_status('%s')", p->xid);
}

static void lineage_send(struct pg_conn *c, void *arg)
{
    const struct pg_lineage *p = arg;
    char old[96], reference[96], history[96];
    const char *const sql[POSITION_RESULTS] = {old, reference, LINEAGE_FACTS, history};
    bool needs_history = (p->timeline != 0 && p->timeline != c->timeline) || is_of_other_timeline(c, &p->old) ||
                         is_of_other_timeline(c, &p->reference);

    lineage_status_sql(&p->old, old);
    lineage_status_sql(&p->reference, reference);
    rm_pg_timeline_question(c, history);
    rm_pg_send_batch(c, sql, needs_history && c->timeline > 1 ? POSITION_RESULTS : RESULT_HISTORY);
}

/* pg_xact_status() fails like this for an xid that the server has not issued yet. */
static bool is_in_future(const PGresult *r)
{
    return rm_pg_is_sqlstate(r, "22023");
}

/* Returns a result that failed for a reason that may be temporary, or NULL. A missing privilege, function or
 * history file is permanent, so the check goes on without that result. */
static const PGresult *lineage_failure(const struct pg_reply *reply)
{
    for (int i = 0; i < reply->n; i++) {
        const PGresult *r = rm_pg_result(reply, i);

        if (PQresultStatus(r) != PGRES_TUPLES_OK && !is_in_future(r) && !rm_pg_is_sqlstate(r, "42501") &&
            !rm_pg_is_sqlstate(r, "42883") && !rm_pg_is_sqlstate(r, "3F000") && !rm_pg_is_sqlstate(r, "58P01"))
            return r;
    }
    return NULL;
}

/* Returns whether the server has the log of `timeline` up to `lsn`. Without the history, it assumes that a
 * later timeline does. */
static bool has_log(const struct pg_conn *c, const struct pg_reply *reply, uint32_t timeline, uint64_t lsn)
{
    const char *history = rm_pg_value(rm_pg_result(reply, RESULT_HISTORY), 0);
    uint64_t end = pg_lsn_parse(rm_pg_value(rm_pg_result(reply, RESULT_LSN), 0));

    if (timeline == c->timeline)
        return end == 0 || lsn <= end;
    if (history == NULL)
        return timeline < c->timeline;
    return rm_pg_history_fork(history, timeline, &end) && lsn <= end;
}

/* The status is null if there is no xid, or if it is so old that the server has deleted its status. */
static bool has_commit(const struct pg_conn *c, const struct pg_reply *reply, const struct pg_xid_info *p,
                       enum lineage_result which)
{
    const char *status = rm_pg_value(rm_pg_result(reply, (int)which), 0);

    if (p->system[0] != '\0' && (strcmp(p->system, c->system) != 0 || !has_log(c, reply, p->timeline, p->lsn)))
        return false;
    return !is_in_future(rm_pg_result(reply, (int)which)) &&
           (status == NULL || strcmp(status, "committed") == 0);
}

static uint32_t lineage_oid(const struct pg_reply *reply, int column)
{
    const char *oid = rm_pg_value(rm_pg_result(reply, RESULT_LSN), column);

    return oid != NULL ? (uint32_t)strtoul(oid, NULL, 10) : 0;
}

static void lineage_judge(const struct pg_lineage *p, const struct pg_conn *c, const struct pg_reply *reply,
                          struct rm_lineage_answer *a)
{
    bool has_old = p->system[0] != '\0';
    char evidence[EVIDENCE_LIMIT + 1];

    a->is_unrelated = has_old && strcmp(p->system, c->system) != 0;
    if (a->is_unrelated)
        snprintf(a->lacks, sizeof a->lacks, "its system identifier is %s, and branches were committed on %s",
                 c->system, p->system);
    else if (has_old && !has_log(c, reply, p->timeline, 0))
        snprintf(a->lacks, sizeof a->lacks,
                 "it is on timeline %" PRIu32 ", and branches were committed on timeline %" PRIu32, c->timeline,
                 p->timeline);
    else if (!has_commit(c, reply, &p->old, RESULT_OLD))
        snprintf(a->lacks, sizeof a->lacks, "it lacks the commit of xid %s on timeline %" PRIu32, p->old.xid,
                 p->timeline);
    a->is_successor = a->is_unrelated || (has_old && p->timeline != c->timeline);
    a->database_oid = lineage_oid(reply, 1);
    a->schema_oid = lineage_oid(reply, 2);
    a->lacks_reference = !has_commit(c, reply, &p->reference, RESULT_REFERENCE);
    pg_xid_info_format(a->lacks_reference || p->reference.xid[0] == '\0' ? &p->old : &p->reference, evidence);
    snprintf(a->position, sizeof a->position, "%s %" PRIu32 " %s", c->system, c->timeline, evidence);
}

static void lineage_failed(void *arg, const char *text, const char *error)
{
    struct pg_lineage *p = arg;

    (void)text;
    p->done(p->arg, NULL, error);
    free(p);
}

static bool lineage_answer(const struct pg_conn *c, const struct pg_reply *reply, rm_text_cb failed, void *arg)
{
    const PGresult *failure = lineage_failure(reply);
    struct rm_lineage_answer a = {0};
    struct pg_lineage *p = arg;
    char error[TEXT_LIMIT + 1];

    if (failure != NULL) {
        rm_pg_error_text(failure, error, sizeof error);
        failed(p, NULL, error);
        return true;
    }
    lineage_judge(p, c, reply, &a);
    p->done(p->arg, &a, NULL);
    free(p);
    return true;
}

void rm_pg_check_lineage(struct rm *rm, const struct rm_lineage *question, rm_lineage_cb done, void *arg)
{
    static const struct pg_question ask = {.send = lineage_send, .answer = lineage_answer};
    struct pg_lineage *p = memory_require(1, sizeof *p, "an inquiry");
    int evidence_at = 0;

    p->done = done;
    p->arg = arg;
    if (sscanf(question->position, "%23s %9" SCNu32 " %n", p->system, &p->timeline, &evidence_at) != 2 ||
        !pg_xid_info_parse(question->position + evidence_at, &p->old))
        p->old = (struct pg_xid_info){0};
    if (!pg_xid_info_parse(question->evidence, &p->reference))
        p->reference = (struct pg_xid_info){0};
    rm_pg_ask(rm, &ask, lineage_failed, p);
}
