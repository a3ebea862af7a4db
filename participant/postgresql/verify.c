/* verify: finds out which branches of committed transactions the server has.
 *
 * A branch that the server has committed keeps its xid, with the status "committed". So any other status proves
 * that it is missing. The reverse needs more, because a restored copy or a promoted standby issues the xids of
 * lost branches again. The status then counts only if the server has inherited the log up to the vote. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "participant/postgresql/marker.h"

/* In this order, a branch that is being committed is either still listed, or already shows as committed. */
enum verify_result {
    RESULT_PREPARED,
    RESULT_STATUS,
    RESULT_RUN,
    RESULT_SCHEMA,
    RESULT_MARKERS,
    RESULT_REPLAYED,
    RESULT_HISTORY,
    VERIFY_RESULTS
};

#define NEXT_XID "pg_catalog.pg_snapshot_xmax(pg_catalog.pg_current_snapshot())"
/* pg_xact_status() would fail for an xid that the server has not issued. */
#define STATUS_BEGIN                                      \
    "SELECT CASE WHEN x OPERATOR(pg_catalog.<) " NEXT_XID \
    " THEN pg_catalog.pg_xact_status(x) ELSE 'unfinished' END FROM pg_catalog.unnest('{"
#define STATUS_END "}'::pg_catalog.xid8[]) WITH ORDINALITY u (x, n) ORDER BY n"

/* The columns of RESULT_RUN: where the log ended when the server began to write to it, and where it ends now;
 * and the seconds since the server's start, and since that or its last crash. After a clean start, the first
 * is known only until the next checkpoint. */
enum { RUN_FIRST_LSN, RUN_END_LSN, RUN_UPTIME_S, RUN_SINCE_CRASH_S };
#define START_TIME "pg_catalog.pg_postmaster_start_time()"
#define SECONDS_SINCE(time) "extract(epoch FROM pg_catalog.now() OPERATOR(pg_catalog.-) " time ")"
#define RUN_SQL                                                                                          \
    "SELECT coalesce(pg_catalog.pg_last_wal_replay_lsn(), (SELECT checkpoint_lsn"                        \
    " FROM pg_catalog.pg_control_checkpoint() WHERE checkpoint_time OPERATOR(pg_catalog.<=) " START_TIME \
    ")), pg_catalog.pg_current_wal_insert_lsn(), " SECONDS_SINCE(START_TIME) ", " SECONDS_SINCE(         \
        "greatest(" START_TIME ", pg_catalog.pg_stat_get_bgwriter_stat_reset_time())")

/* How many xids ago the oldest object in Assent's schema was created, and the next xid. A restored dump creates
 * them all anew. */
#define SCHEMA_SQL                                                                                 \
    "SELECT pg_catalog.max(pg_catalog.age(xmin)), " NEXT_XID " FROM pg_catalog.pg_depend"          \
    " WHERE refclassid" PG_EQUALS "'pg_catalog.pg_namespace'::pg_catalog.regclass::pg_catalog.oid" \
    " AND refobjid" PG_EQUALS "pg_catalog.to_regnamespace('assent')::pg_catalog.oid"

#define NO_RESULT "SELECT NULL WHERE false"

static uint64_t xid_of(const struct pg_xid_info *vote)
{
    return strtoull(vote->xid, NULL, 10);
}

static void verify_send(struct pg_conn *c, void *arg)
{
    const struct rm_verification *v = arg;
    char *status = memory_require(1, sizeof STATUS_BEGIN STATUS_END + v->n * PG_XID_SIZE, "an inquiry");
    char *end = stpcpy(status, STATUS_BEGIN), history[96];
    bool reads_history = !c->hides_wal && c->timeline > 1 && (c->rm->reads_history || c->rm->superuser);
    const char *const sql[VERIFY_RESULTS] = {
        [RESULT_PREPARED] = "SELECT gid FROM pg_catalog.pg_prepared_xacts",
        [RESULT_STATUS] = status,
        [RESULT_RUN] = c->hides_wal ? NO_RESULT : RUN_SQL,
        [RESULT_SCHEMA] = SCHEMA_SQL,
        [RESULT_MARKERS] = pg_markers_sql,
        [RESULT_REPLAYED] = c->hides_wal ? NO_RESULT : PG_RECOVERY_END_SQL,
        [RESULT_HISTORY] = reads_history ? history : NO_RESULT,
    };

    for (size_t i = 0; i < v->n; i++) {
        struct pg_xid_info vote;

        end += sprintf(end, "%s%" PRIu64, i > 0 ? "," : "",
                       pg_xid_info_parse(v->branches[i].evidence, &vote) ? xid_of(&vote) : 0);
    }
    strcpy(end, STATUS_END);
    rm_pg_timeline_question(c, history);
    rm_pg_send_batch(c, sql, VERIFY_RESULTS);
    free(status);
}

/* The server's answers, and the branch that is being judged. */
struct verify_case {
    const struct pg_conn *conn;
    const struct pg_reply *reply;
    const struct asked_branch *branch;
    struct pg_xid_info vote;
    uint64_t now_ms;
};

static const char *fact(const struct verify_case *k, enum verify_result result, int column)
{
    return rm_pg_text(rm_pg_result(k->reply, (int)result), column);
}

/* Compares ages instead of times, because the leader's clock and the server's may differ. */
static bool is_older_than(const struct verify_case *k, uint64_t at_ms, int column)
{
    return (double)k->now_ms - (double)at_ms > 1000 * strtod(fact(k, RESULT_RUN, column), NULL);
}

static bool is_prepared(const struct verify_case *k)
{
    const PGresult *r = rm_pg_result(k->reply, RESULT_PREPARED);

    for (int row = 0; row < PQntuples(r); row++) {
        if (strcmp(PQgetvalue(r, row, 0), k->branch->gid) == 0)
            return true;
    }
    return false;
}

/* An age wraps around after 2^31 xids, so this applies only to a doubted server. */
static bool is_schema_newer(const struct verify_case *k)
{
    int64_t age = strtoll(fact(k, RESULT_SCHEMA, 0), NULL, 10);
    uint64_t next = strtoull(fact(k, RESULT_SCHEMA, 1), NULL, 10);

    return k->branch->doubted_ms != 0 && age > 0 && next > xid_of(&k->vote) + (uint64_t)age;
}

/* A restored copy can keep the timeline's number. Its own log begins where its recovery has ended. */
static enum pg_descent descent_on_timeline(const struct verify_case *k)
{
    uint64_t first = pg_lsn_parse(fact(k, RESULT_RUN, RUN_FIRST_LSN));
    uint64_t end = pg_lsn_parse(fact(k, RESULT_RUN, RUN_END_LSN));
    bool is_inherited = k->vote.lsn != 0 && k->vote.lsn <= first;

    if (end != 0 && k->vote.lsn > end)
        return PG_DESCENT_LOST;
    if (k->branch->doubted_ms != 0)
        return is_inherited ? PG_DESCENT_PROVEN : PG_DESCENT_UNPROVEN;
    /* Nobody has noticed a loss, but a server that started after the decision must have inherited the vote. */
    return first != 0 && k->vote.lsn > first && is_older_than(k, k->branch->decided_ms, RUN_UPTIME_S)
               ? PG_DESCENT_UNPROVEN
               : PG_DESCENT_PROVEN;
}

static enum pg_descent descent_across_timelines(const struct verify_case *k)
{
    const char *history = fact(k, RESULT_HISTORY, 0);
    char unused[TEXT_LIMIT + 1];
    uint64_t fork;

    if (*history == '\0' || pg_timeline_is_derived(k->vote.timeline))
        return rm_pg_timeline_descent(k->conn, &k->vote, rm_pg_result(k->reply, RESULT_MARKERS),
                                      rm_pg_result(k->reply, RESULT_REPLAYED), unused);
    if (k->vote.lsn == 0 || !rm_pg_history_fork(history, k->vote.timeline, &fork))
        return PG_DESCENT_UNPROVEN;
    return k->vote.lsn <= fork ? PG_DESCENT_PROVEN : PG_DESCENT_LOST;
}

static enum pg_descent descent_of_vote(const struct verify_case *k)
{
    bool is_on_timeline = rm_pg_is_on_timeline(k->conn, k->vote.timeline);
    enum pg_descent descent;

    if (is_on_timeline && pg_timeline_is_derived(k->vote.timeline))
        return PG_DESCENT_PROVEN; /* the server has not restarted since the vote */
    descent = is_on_timeline ? descent_on_timeline(k) : descent_across_timelines(k);
    /* ◆ A server that has started after the doubt may have inherited the log of a restored copy. */
    if (descent == PG_DESCENT_PROVEN && k->branch->doubted_ms != 0 &&
        is_older_than(k, k->branch->doubted_ms, RUN_SINCE_CRASH_S))
        return PG_DESCENT_UNPROVEN;
    return descent;
}

/* `status` is "" if the server has deleted it. */
static enum branch_finding judge_branch(struct verify_case *k, const char *status)
{
    static const enum branch_finding if_committed[] = {[PG_DESCENT_PROVEN] = FOUND_COMMITTED,
                                                       [PG_DESCENT_UNPROVEN] = FOUND_XID_AMBIGUOUS,
                                                       [PG_DESCENT_LOST] = FOUND_MISSING};

    if (is_prepared(k))
        return FOUND_PREPARED;
    if (!pg_xid_info_parse(k->branch->evidence, &k->vote) || k->vote.system[0] == '\0')
        return FOUND_NO_EVIDENCE;
    if (strcmp(k->vote.system, k->conn->system) != 0 || is_schema_newer(k))
        return FOUND_OTHER_DATABASE;
    if (*status == '\0')
        return FOUND_XID_FORGOTTEN;
    return strcmp(status, "committed") == 0 ? if_committed[descent_of_vote(k)] : FOUND_MISSING;
}

static bool verify_answer(const struct pg_conn *c, const struct pg_reply *reply, rm_text_cb done, void *arg)
{
    const struct rm_verification *v = arg;
    const PGresult *statuses = rm_pg_result(reply, RESULT_STATUS);
    char text[VERIFY_LIMIT + 1];

    for (int i = RESULT_PREPARED; i <= RESULT_STATUS; i++) {
        if (PQresultStatus(rm_pg_result(reply, i)) != PGRES_TUPLES_OK) {
            rm_pg_error_text(rm_pg_result(reply, i), text, TEXT_LIMIT + 1);
            done(arg, NULL, text);
            return true;
        }
    }
    if ((size_t)PQntuples(statuses) != v->n)
        return false;
    for (size_t i = 0; i < v->n; i++) {
        struct verify_case k = {.conn = c, .reply = reply, .branch = &v->branches[i], .now_ms = v->now_ms};

        text[i] = (char)judge_branch(&k, PQgetvalue(statuses, (int)i, 0));
    }
    text[v->n] = '\0';
    done(arg, text, NULL);
    return true;
}

void rm_pg_verify(struct rm *rm, struct rm_verification *question, rm_text_cb done)
{
    static const struct pg_question ask = {.send = verify_send, .answer = verify_answer};

    rm_pg_ask(rm, &ask, done, question);
}
