/* lineage: checks whether the server has the commits that were finished in the resource.
 *
 * A position is "SYSTEM TIMELINE EVIDENCE": a server, and the evidence from the vote of a committed branch, the
 * reference commit. A position does not use the end of the server's log, because a synchronous standby may lack
 * that without lacking a commit. A new position waits for an asynchronous standby, because a healthy failover
 * would otherwise fail the check. The leader relies on that wait too (unconfirmed.h).
 *
 * If the agent cannot read the history of timelines, " marker=TIMELINE/XID" follows; see marker.h. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/identity.h"
#include "libtx/shared/util/log.h"
#include "libtx/shared/util/memory.h"
#include "participant/postgresql/marker.h"

#define POSITION_MARKER " marker="

/* The columns of RESULT_LSN. pg_restore --clean drops the schema and creates it again. */
#define LINEAGE_FACTS(lsn)                \
    "SELECT " lsn ", " PG_DATABASE_NUMBER \
    ", (SELECT oid FROM pg_catalog.pg_namespace WHERE nspname OPERATOR(pg_catalog.=) 'assent')"

enum lineage_result {
    RESULT_OLD,
    RESULT_REFERENCE,
    RESULT_LSN,
    RESULT_MARKERS,
    RESULT_HISTORY,
    RESULT_REPLAYED,
    POSITION_RESULTS
};

struct pg_lineage {
    struct pg_operation op; /* must be first, because it is cast to this struct */
    rm_lineage_cb done;
    void *arg;
    char system[PG_SYSTEM_SIZE]; /* "": there is no old position */
    uint32_t timeline;
    struct pg_xid_info old, reference; /* the xid is "" if there is none */
    struct pg_marker marker;           /* of the old position, and then of the new one */
    struct pg_marker inherited;        /* for pg_marker_write() */
    struct pg_marker written;          /* the new marker, until a standby has it */
    bool confirms;                     /* the check fails if a standby is behind */
    struct rm_lineage_answer answer;
};

static bool is_in_history(const struct pg_conn *c, uint32_t timeline)
{
    return timeline != 0 && timeline != c->timeline && rm_pg_has_history_of(c, timeline);
}

static void lineage_status_sql(const struct pg_xid_info *p, char sql[96])
{
    if (p->xid[0] == '\0')
        snprintf(sql, 96, "SELECT NULL");
    else
        snprintf(sql, 96, "SELECT pg_catalog.pg_xact_status('%s')", p->xid);
}

static bool needs_markers(const struct pg_conn *c)
{
    return c->hides_wal || !(c->rm->reads_history || c->rm->superuser);
}

static void lineage_send(struct pg_operation *op, struct pg_conn *c)
{
    const struct pg_lineage *p = (struct pg_lineage *)op;
    char old[96], reference[96], history[96];
    const char *const sql[POSITION_RESULTS] = {
        [RESULT_OLD] = old,
        [RESULT_REFERENCE] = reference,
        [RESULT_LSN] =
            c->hides_wal ? LINEAGE_FACTS("NULL") : LINEAGE_FACTS("pg_catalog.pg_current_wal_insert_lsn()"),
        [RESULT_MARKERS] =
            needs_markers(c) || p->marker.timeline != 0 ? pg_markers_sql : "SELECT NULL WHERE false",
        [RESULT_HISTORY] = history,
        [RESULT_REPLAYED] = PG_RECOVERY_END_SQL,
    };
    bool needs_history = is_in_history(c, p->timeline) || is_in_history(c, p->old.timeline) ||
                         is_in_history(c, p->reference.timeline);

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
    for (int i = 0; i < reply->n && i < RESULT_REPLAYED; i++) {
        const PGresult *r = rm_pg_result(reply, i);

        if (PQresultStatus(r) != PGRES_TUPLES_OK && !is_in_future(r) && !rm_pg_is_history_denied(r) &&
            !rm_pg_is_sqlstate(r, "58P01"))
            return r;
    }
    return NULL;
}

/* Returns false if the server is known to lack the log of `timeline` up to `lsn`. Without the history, the end
 * of its last recovery limits where it can have forked. */
static bool has_log(const struct pg_conn *c, const struct pg_reply *reply, uint32_t timeline, uint64_t lsn)
{
    const char *history = rm_pg_value(rm_pg_result(reply, RESULT_HISTORY), 0);
    uint64_t end = pg_lsn_parse(rm_pg_value(rm_pg_result(reply, RESULT_LSN), 0));
    uint64_t replayed = pg_lsn_parse(rm_pg_value(rm_pg_result(reply, RESULT_REPLAYED), 0));

    if (!rm_pg_has_history_of(c, timeline))
        return true;
    if (timeline == c->timeline)
        return end == 0 || lsn <= end;
    if (history == NULL)
        return timeline < c->timeline && (replayed == 0 || lsn <= replayed);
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

/* ◆ Returns whether the server has the position's marker, or needs none. Without it, the reference commit's xid
 * may belong to another transaction. Updates p->marker and p->inherited.
 *
 * A marker of the position's own timeline stands for an older one, which that server has proven before. */
static bool lineage_check_marker(struct pg_lineage *p, const struct pg_conn *c, const struct pg_reply *reply,
                                 const struct pg_markers *markers)
{
    struct pg_marker found = pg_markers_find(markers, p->marker.timeline),
                     later = pg_markers_find(markers, p->timeline);
    bool is_here = rm_pg_is_on_timeline(c, p->timeline);
    bool has_history =
        rm_pg_has_history_of(c, p->timeline) && rm_pg_value(rm_pg_result(reply, RESULT_HISTORY), 0) != NULL;

    p->inherited = markers->current;
    if (is_here ? !markers->is_kept || !needs_markers(c) : has_history)
        p->marker = (struct pg_marker){0};
    if (p->marker.timeline == 0)
        return true;
    if (later.timeline == 0 || later.timeline == p->marker.timeline) {
        p->inherited = found;
        return pg_marker_covers(found, p->marker);
    }
    if (!is_here)
        p->marker = p->inherited = later;
    return true;
}

static void lineage_judge(struct pg_lineage *p, const struct pg_conn *c, const struct pg_reply *reply,
                          const struct pg_markers *markers)
{
    struct rm_lineage_answer *a = &p->answer;
    bool has_old = p->system[0] != '\0';

    a->is_unrelated = has_old && strcmp(p->system, c->system) != 0;
    a->is_successor = a->is_unrelated || (has_old && !rm_pg_is_on_timeline(c, p->timeline));
    if (a->is_unrelated) {
        snprintf(a->lacks, sizeof a->lacks, "its system identifier is %s, and branches were committed on %s",
                 c->system, p->system);
    } else if (has_old && !has_log(c, reply, p->timeline, 0)) {
        snprintf(a->lacks, sizeof a->lacks,
                 "it is on timeline %" PRIu32 ", and branches were committed on timeline %" PRIu32, c->timeline,
                 p->timeline);
    } else if (!has_commit(c, reply, &p->old, RESULT_OLD)) {
        int n = snprintf(a->lacks, sizeof a->lacks, "it lacks the commit of xid %s", p->old.xid);

        if (!pg_timeline_is_derived(p->timeline))
            snprintf(a->lacks + n, sizeof a->lacks - (size_t)n, " on timeline %" PRIu32, p->timeline);
    } else if (!lineage_check_marker(p, c, reply, markers)) {
        a->is_unrelated = true; /* it may have lost nothing but the marker */
        snprintf(
            a->lacks, sizeof a->lacks,
            "it lacks the marker that followed the last commits, as a lagging replica or an older copy does");
    }
    a->database_oid = lineage_oid(reply, 1);
    a->schema_oid = lineage_oid(reply, 2);
    a->lacks_reference = !has_commit(c, reply, &p->reference, RESULT_REFERENCE);
}

static bool has_new_reference(const struct pg_lineage *p)
{
    return !p->answer.lacks_reference && p->reference.xid[0] != '\0';
}

/* Warns once for each failover if only its xid speaks for the new reference commit. It does not refuse the
 * server, because even a synchronous failover under load leaves such a commit. */
static void lineage_warn_if_unproven(const struct pg_lineage *p, struct pg_conn *c,
                                     const struct pg_reply *reply)
{
    const struct pg_xid_info *r = &p->reference;
    char text[TEXT_LIMIT + 1];

    if (!needs_markers(c) || !has_new_reference(p) || r->timeline == 0 ||
        rm_pg_is_on_timeline(c, r->timeline) ||
        rm_pg_timeline_descent(c, r, rm_pg_result(reply, RESULT_MARKERS), rm_pg_result(reply, RESULT_REPLAYED),
                               text) == PG_DESCENT_PROVEN ||
        c->rm->unproven_timeline == r->timeline)
        return;
    c->rm->unproven_timeline = r->timeline;
    strcpy(c->rm->unproven_xid, r->xid);
    c->rm->unproven_at_ms = rm_pool_now(&c->rm->pool);
    snprintf(text, sizeof text, PG_UNPROVEN_TEXT, r->xid);
    log_line(LOG_WARN, "server", "resource=%s error=\"%s\"", c->rm->pool.options.name, text);
}

/* Returns whether no marker has followed the last commit yet. So an idle database sees no writes. */
static bool is_marker_due(const struct pg_lineage *p, const struct pg_conn *c)
{
    if (p->answer.lacks[0] != '\0' || p->answer.lacks_reference || !needs_markers(c))
        return false;
    if (has_new_reference(p) && strcmp(p->reference.xid, p->old.xid) != 0)
        return true;
    if (p->old.xid[0] == '\0')
        return false;
    return p->marker.timeline == 0 ||
           (p->old.timeline == c->timeline && !pg_marker_covers(p->marker, pg_marker_of_evidence(&p->old)));
}

static void lineage_dropped(struct rm_operation *op, int code, const char *text)
{
    struct pg_lineage *p = (struct pg_lineage *)op;

    (void)code;
    p->done(p->arg, NULL, text);
    free(p);
}

static void lineage_end(struct pg_lineage *p, struct pg_conn *c)
{
    char evidence[EVIDENCE_LIMIT + 1], marker[32] = "";

    pg_xid_info_format(has_new_reference(p) ? &p->reference : &p->old, evidence);
    if (p->marker.timeline != 0)
        snprintf(marker, sizeof marker, POSITION_MARKER "%" PRIu32 "/%" PRIu32, p->marker.timeline,
                 p->marker.xid);
    snprintf(p->answer.position, sizeof p->answer.position, "%s %" PRIu32 " %s%s", c->system, c->timeline,
             evidence, marker);
    rm_pg_conn_release(c, true);
    p->done(p->arg, &p->answer, NULL);
    free(p);
}

/* ◆ Fails the check if a standby may lack a branch's end. A new marker alone can wait for a later check. */
static void lineage_confirmed(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    enum pg_standby standby = rm_pg_standby_replied(c, reply, PG_LEVEL_FLUSH);
    struct pg_lineage *p = (struct pg_lineage *)op;
    char error[TEXT_LIMIT + 1];

    if (standby == PG_STANDBY_ASKED)
        return;
    if (standby == PG_STANDBY_LACKS && p->confirms) {
        strcpy(error, c->wait.error);
        rm_pg_conn_release(c, true);
        lineage_dropped(&op->base, TX_EIO, error);
        return;
    }
    if (standby == PG_STANDBY_HAS && p->written.timeline != 0)
        p->marker = p->written;
    lineage_end(p, c);
}

static void lineage_confirm(struct pg_lineage *p, struct pg_conn *c)
{
    if (p->answer.lacks[0] != '\0' || (!p->confirms && p->written.timeline == 0)) {
        lineage_end(p, c);
        return;
    }
    p->op.replied = lineage_confirmed;
    rm_pg_declare_never_promoted(c);
    rm_pg_standby_ask(c, PG_STREAMING_STANDBY);
}

/* If the write has failed, the position keeps its old marker, and a later check tries again. */
static void lineage_marked(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_lineage *p = (struct pg_lineage *)op;

    pg_marker_take_written(c, reply, &p->written);
    lineage_confirm(p, c);
}

static void lineage_replied(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_markers markers = pg_markers_read(rm_pg_result(reply, RESULT_MARKERS));
    const PGresult *failure = lineage_failure(reply);
    struct pg_lineage *p = (struct pg_lineage *)op;
    char error[TEXT_LIMIT + 1];

    if (failure != NULL) {
        rm_pg_error_text(failure, error, sizeof error);
        rm_pg_conn_release(c, true);
        lineage_dropped(&op->base, TX_EIO, error);
        return;
    }
    lineage_judge(p, c, reply, &markers);
    lineage_warn_if_unproven(p, c, reply);
    if (markers.is_kept && is_marker_due(p, c)) {
        op->replied = lineage_marked;
        pg_marker_write(c, p->inherited);
    } else {
        lineage_confirm(p, c);
    }
}

static void lineage_parse_position(struct pg_lineage *p, const char *position)
{
    char text[TEXT_LIMIT + 1], *marker;
    int evidence_at = 0;

    snprintf(text, sizeof text, "%s", position);
    marker = strstr(text, POSITION_MARKER);
    if (marker != NULL) {
        (void)sscanf(marker, POSITION_MARKER "%9" SCNu32 "/%10" SCNu32, &p->marker.timeline, &p->marker.xid);
        *marker = '\0';
    }
    if (sscanf(text, "%23s %9" SCNu32 " %n", p->system, &p->timeline, &evidence_at) != 2 ||
        !pg_xid_info_parse(text + evidence_at, &p->old))
        p->old = (struct pg_xid_info){0};
}

void rm_pg_check_lineage(struct rm *rm, const struct rm_lineage *question, rm_lineage_cb done, void *arg)
{
    struct pg_lineage *p = memory_require(1, sizeof *p, "an inquiry");

    p->op = (struct pg_operation){
        .base = {.first = true, .dropped = lineage_dropped}, .start = lineage_send, .replied = lineage_replied};
    p->done = done;
    p->arg = arg;
    lineage_parse_position(p, question->position);
    if (!pg_xid_info_parse(question->evidence, &p->reference))
        p->reference = (struct pg_xid_info){0};
    p->confirms = question->confirms || p->reference.xid[0] != '\0';
    rm_pool_submit(&pg_rm_of(rm)->pool, &p->op.base);
}
