/* sim_pg: replaces the driver's pool and connection, and answers its queries at once. This file also has the
 * sabotage switches for the marker and the other proofs of an xid. */
#include "tests/sim/sim_pg.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define SYSTEM "7000000000000000001"

enum {
    COLUMNS = 3,
    WRITE_LIMIT = 4096,
    XIDS_BEFORE_WRAP = 40, /* a marker has 32 bits of an xid, and these wrap around early in each seed */
};

/* The values of the two sequences after each write. */
static struct marker_write {
    uint64_t step, xid;
    uint64_t current, inherited;
} writes[WRITE_LIMIT];
static unsigned n_writes;

static struct {
    unsigned incarnation;
    struct pg_rm rm;
} drivers[SIM_AGENTS];

/* The one connection, with the server that it leads to and the reply to its last request. */
static struct {
    struct pg_conn conn;
    const struct pg_view *view;
    struct pg_reply reply;
    bool is_checking;
} session;

/* The server */

static uint64_t wide_xid(uint64_t xid)
{
    return (UINT64_C(1) << 32) - XIDS_BEFORE_WRAP + xid;
}

static struct marker_write find_write(uint64_t step)
{
    unsigned n = n_writes;

    while (n > 0 && writes[n - 1].step > step)
        n--;
    return n > 0 ? writes[n - 1] : (struct marker_write){0};
}

uint64_t sim_pg_marker_step(void)
{
    return find_write(UINT64_MAX).step;
}

uint64_t sim_pg_marker_xid(void)
{
    return find_write(UINT64_MAX).xid;
}

bool sim_pg_has_marker_of(const struct pg_view *v, unsigned timeline)
{
    struct marker_write last = find_write(v->step);

    return last.current >> 32 == timeline + 1 || last.inherited >> 32 == timeline + 1;
}

/* Returns a result with one row. A NULL value is null. */
static PGresult *make_row(const char *first, const char *second, const char *third)
{
    static char name[] = "column";
    PGresAttDesc columns[COLUMNS] = {{.name = name}, {.name = name}, {.name = name}};
    const char *values[COLUMNS] = {first, second, third};
    PGresult *r = PQmakeEmptyPGresult(NULL, PGRES_TUPLES_OK);

    if (r == NULL || !PQsetResultAttrs(r, COLUMNS, columns))
        abort();
    for (int i = 0; i < COLUMNS; i++) {
        if (!PQsetvalue(r, 0, i, (char *)(uintptr_t)values[i], values[i] != NULL ? (int)strlen(values[i]) : -1))
            abort();
    }
    return r;
}

static PGresult *select_markers(void)
{
    struct marker_write last = find_write(session.view->step);
    char current[24], inherited[24];

    snprintf(current, sizeof current, "%" PRIu64, last.current);
    snprintf(inherited, sizeof inherited, "%" PRIu64, last.inherited);
    return make_row(last.current != 0 ? current : NULL, last.inherited != 0 ? inherited : NULL, "t");
}

static PGresult *select_lsn(uint64_t step, const char *second)
{
    char lsn[24];

    snprintf(lsn, sizeof lsn, "0/%" PRIX64, step);
    return make_row(lsn, second, NULL);
}

static PGresult *select_recovery(void)
{
    return select_lsn(session.view->recovery_step, session.view->was_standby ? "t" : "f");
}

/* Answers for the xid of a commit. If a copy's log lacks the xid, another program has committed under it. */
static PGresult *select_status(uint64_t xid)
{
    const struct pg_view *v = session.view;
    const struct work_item *w = server_works(v->server);

    while (w != NULL && wide_xid(w->xid) != xid)
        w = w->next;
    if (w == NULL || w->state != WORK_COMMITTED)
        return make_row(NULL, NULL, NULL); /* an operator has interfered */
    if (w->logged_step <= v->step && w->reached[WORK_COMMITTED] > v->step)
        return make_row("in progress", NULL, NULL);
    return make_row("committed", NULL, NULL);
}

static PGresult *run_query(const char *sql)
{
    uint64_t xid;

    if (strcmp(sql, pg_markers_sql) == 0)
        return select_markers();
    if (strcmp(sql, PG_RECOVERY_END_SQL) == 0)
        return select_recovery();
    if (sscanf(sql, "SELECT pg_catalog.pg_xact_status('%" SCNu64, &xid) == 1)
        return select_status(xid);
    if (strstr(sql, "pg_current_wal_insert_lsn") != NULL)
        return select_lsn(sim_tally->steps, NULL);
    if (strstr(sql, ".history") == NULL && strstr(sql, "SELECT NULL") != sql)
        sim_fail("the simulated server does not know the query %s", sql);
    return make_row(NULL, NULL, NULL);
}

static PGresult *write_marker(const char *sql)
{
    const char *given = strstr(sql, " FROM (SELECT ");
    struct marker_write next = find_write(UINT64_MAX);
    uint64_t timeline, inherited;
    char value[24];

    if (given == NULL ||
        sscanf(given, " FROM (SELECT %" SCNu64 "::int8 AS timeline, %" SCNu64, &timeline, &inherited) != 2)
        sim_fail("the simulated server does not know the statement %s", sql);
    if (!session.view->is_writable)
        return make_row(NULL, NULL, NULL);
    if (next.current != 0 && next.current >> 32 != timeline)
        next.inherited = inherited;
    next.step = sim_tally->steps;
    next.xid = server_force_xid(session.view->server);
    next.current = timeline << 32 | (uint32_t)wide_xid(next.xid);
    assert(n_writes < WRITE_LIMIT);
    writes[n_writes++] = next;
    sim_count(FAULT_marker_written);
    snprintf(value, sizeof value, "%" PRIu64, next.current);
    return make_row(value, NULL, NULL);
}

/* The driver's pool and connection */

__typeof__(rm_pool_submit) __wrap_rm_pool_submit;
__typeof__(rm_pool_now) __wrap_rm_pool_now;
__typeof__(rm_pg_send) __wrap_rm_pg_send;
__typeof__(rm_pg_send_batch) __wrap_rm_pg_send_batch;
__typeof__(rm_pg_conn_release) __wrap_rm_pg_conn_release;
__typeof__(rm_pg_standby_gave_up) __wrap_rm_pg_standby_gave_up;
__typeof__(rm_pg_declare_never_promoted) __wrap_rm_pg_declare_never_promoted;
__typeof__(rm_pg_standby_ask) __wrap_rm_pg_standby_ask;
__typeof__(rm_pg_standby_replied) __wrap_rm_pg_standby_replied;

void __wrap_rm_pool_submit(struct rm_pool *p, struct rm_operation *base)
{
    struct pg_operation *op = (struct pg_operation *)base;

    (void)p;
    op->start(op, &session.conn);
    while (session.reply.n > 0) {
        struct pg_reply reply = session.reply;

        session.reply.n = 0;
        op->replied(op, &session.conn, &reply);
        for (int i = 0; i < reply.n; i++)
            PQclear(reply.results[i]);
    }
}

uint64_t __wrap_rm_pool_now(const struct rm_pool *p)
{
    (void)p;
    return sim_now_us / 1000;
}

/* Only the marker's write comes here. Two statements that change settings precede it. */
void __wrap_rm_pg_send(struct pg_conn *c, const char *sql)
{
    (void)c;
    session.reply = (struct pg_reply){3, {NULL, NULL, write_marker(sql)}};
}

void __wrap_rm_pg_send_batch(struct pg_conn *c, const char *const *sql, unsigned n)
{
    (void)c;
    for (unsigned i = 0; i < n; i++)
        session.reply.results[session.reply.n++] = run_query(sql[i]);
}

void __wrap_rm_pg_conn_release(struct pg_conn *c, bool clean)
{
    (void)c;
    (void)clean;
}

bool __wrap_rm_pg_standby_gave_up(struct pg_conn *c)
{
    (void)c;
    return false;
}

/* A managed server's standby has everything at once. */
void __wrap_rm_pg_declare_never_promoted(const struct pg_conn *c)
{
    (void)c;
}

void __wrap_rm_pg_standby_ask(struct pg_conn *c, enum pg_standby_kind kinds)
{
    (void)c;
    (void)kinds;
    session.reply = (struct pg_reply){1, {NULL}};
}

enum pg_standby __wrap_rm_pg_standby_replied(struct pg_conn *c, const struct pg_reply *reply,
                                             enum pg_level level)
{
    (void)c;
    (void)reply;
    (void)level;
    return PG_STANDBY_HAS;
}

/* The driver's questions */

static struct pg_conn *connect_to(const struct proc *agent, const struct pg_view *v)
{
    struct pg_rm *rm = &drivers[agent->number].rm;

    if (drivers[agent->number].incarnation != agent->incarnation)
        memset(rm, 0, sizeof *rm);
    drivers[agent->number].incarnation = agent->incarnation;
    rm->pool.options.name = server_name(v->server);
    session.view = v;
    session.conn = (struct pg_conn){.rm = rm, .system = SYSTEM, .timeline = v->timeline + 1};
    session.conn.base.server.run = 1 + server_epoch(v->server);
    return &session.conn;
}

static struct pg_xid_info vote_of(const struct work_item *w)
{
    struct pg_xid_info vote = {.system = SYSTEM, .timeline = w->timeline + 1, .lsn = w->logged_step};

    snprintf(vote.xid, sizeof vote.xid, "%" PRIu64, wide_xid(w->xid));
    return vote;
}

void sim_pg_note_prepared(const struct proc *agent, const struct pg_view *v, const struct work_item *w)
{
    struct pg_xid_info vote = vote_of(w);

    if (sim_options.sabotage != SABOTAGE_SURVIVOR_UNSEEN)
        rm_pg_timeline_note_prepared(connect_to(agent, v), &vote);
}

enum pg_descent sim_pg_judge_xid(const struct proc *agent, const struct pg_view *v, const struct work_item *w)
{
    struct pg_conn *c = connect_to(agent, v);
    PGresult *markers = select_markers(), *recovery = select_recovery();
    struct pg_xid_info vote = vote_of(w);
    char text[TEXT_LIMIT + 1];
    enum pg_descent descent;

    if (sim_options.sabotage == SABOTAGE_ANY_FORK_PROVES)
        c->timeline = vote.timeline + 1;
    descent = rm_pg_timeline_descent(c, &vote, markers, recovery, text);
    PQclear(markers);
    PQclear(recovery);
    return descent;
}

static void take_answer(void *out, const struct rm_lineage_answer *answer, const char *error)
{
    if (answer == NULL)
        sim_fail("the driver's check of a simulated server fails: %s", error);
    *(struct rm_lineage_answer *)out = *answer;
}

void sim_pg_check(const struct proc *agent, const struct pg_view *v, const char *position,
                  const struct work_item *reference, struct rm_lineage_answer *out)
{
    char evidence[EVIDENCE_LIMIT + 1] = "";
    const struct rm_lineage question = {.position = position, .gid = "", .evidence = evidence};

    if (reference != NULL) {
        struct pg_xid_info vote = vote_of(reference);

        pg_xid_info_format(&vote, evidence);
    }
    session.is_checking = true;
    rm_pg_check_lineage((struct rm *)connect_to(agent, v)->rm, &question, take_answer, out);
    session.is_checking = false;
}

/* Sabotage */

__typeof__(pg_marker_covers) __real_pg_marker_covers, __wrap_pg_marker_covers;
__typeof__(pg_marker_of_evidence) __real_pg_marker_of_evidence, __wrap_pg_marker_of_evidence;
__typeof__(rm_pg_is_true) __real_rm_pg_is_true, __wrap_rm_pg_is_true;

bool __wrap_pg_marker_covers(struct pg_marker m, struct pg_marker wanted)
{
    if (sim_options.sabotage == (session.is_checking ? SABOTAGE_MARKER_UNCHECKED : SABOTAGE_OLD_MARKER_PROVES))
        m.xid = wanted.xid;
    return __real_pg_marker_covers(m, wanted);
}

struct pg_marker __wrap_pg_marker_of_evidence(const struct pg_xid_info *evidence)
{
    struct pg_marker m = __real_pg_marker_of_evidence(evidence);

    if (sim_options.sabotage == SABOTAGE_ANY_SURVIVOR_PROVES && evidence == &session.conn.rm->survivor)
        m.xid += INT32_MAX / 2;
    return m;
}

/* Column 1 is a boolean only in the result of PG_RECOVERY_END_SQL. */
bool __wrap_rm_pg_is_true(const PGresult *r, int column)
{
    if (column == 1 && sim_options.sabotage == SABOTAGE_RESTART_IS_FORK)
        return true;
    if (column == 1 && sim_options.sabotage == SABOTAGE_FORK_UNSEEN)
        return false;
    return __real_rm_pg_is_true(r, column);
}
