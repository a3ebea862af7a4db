/* parallel_commit: establishes definitively whether a branch of a staged transaction is prepared; see driver.h
 * and postgresql.h.
 *
 * If the branch is prepared, there is nothing more to do. If it isn't, and the application's session is in no
 * transaction, the session has left the branch, and the agent leaves it alone. Otherwise the session may still
 * prepare the branch, so the agent ends it, and waits until it is gone: it may be inside PREPARE TRANSACTION,
 * which from some point on can't be stopped and will succeed. Once the session is gone, an unprepared branch
 * can never be prepared.
 *
 *     find ─▶ prepared: RM_DONE
 *      ▲ └──▶ session gone: RM_NOT_FOUND
 *      │ └──▶ session idle: RM_NOT_FOUND
 *      │ └──▶ end the session ──▶ pause ─┐     a few rounds, then RM_UNKNOWN: the coordinator asks again
 *      └─────────────────────────────────┘
 *
 * A client identifies the session by its pid and start time, and may lie. So the agent ends only client
 * sessions in this database, and none of its own role, which includes its own connections. Everybody can see
 * the pids, so a client might also guess the start time of another's session. If many start times turn out
 * wrong, the agent therefore resolves no staged branch for a while.
 *
 * To see and end another role's session, the agent needs the rights of pg_read_all_stats and pg_signal_backend,
 * or those of that role. If its own role lacks them, it takes on the other role, if it may (PostgreSQL 15
 * manual, "Server Signaling Functions", "Viewing Statistics"). Otherwise the answer is RM_FAILED, with what to
 * do. */
#include "participant/postgresql/parallel_commit.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/postgresql.h"
#include "libtx/shared/util/log.h"
#include "libtx/shared/util/memory.h"
#include "participant/postgresql/driver.h"

/* How long each round waits after signalling the session. A busy session is usually gone after the first pause.
 * The pauses are short, so that a stuck session cannot occupy the agent's connection for long. */
static const char *const resolve_pauses[] = {
    NULL,
    "SELECT pg_catalog.pg_sleep(0.005)",
    "SELECT pg_catalog.pg_sleep(0.05)",
    "SELECT pg_catalog.pg_sleep(0.2)",
};

enum { RESOLVE_ROUNDS = sizeof resolve_pauses / sizeof *resolve_pauses };

/* The limit on requests per minute that name a session wrongly. Even an honest client does so if the pid was
 * reused, but that is rare. */
enum { WRONG_NAMES_A_MINUTE = 20, MINUTE_MS = 60000 };

enum resolve_column {
    RESOLVE_MATCHES,
    RESOLVE_MAY_END,
    RESOLVE_IDLE,
    RESOLVE_ROLE,
    RESOLVE_SUPERUSER,
    RESOLVE_MAY_BECOME,
};

/* SQL: whether the agent may end the session in this row of pg_stat_get_activity() at all. Even after SET ROLE,
 * session_user is the agent's own role. */
#define RESOLVE_IS_CLIENT                                                        \
    "(backend_type OPERATOR(pg_catalog.=) 'client backend'"                      \
    " AND datid OPERATOR(pg_catalog.=) (SELECT oid FROM pg_catalog.pg_database"  \
    "  WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database())"      \
    " AND usesysid OPERATOR(pg_catalog.<>) (SELECT oid FROM pg_catalog.pg_roles" \
    "  WHERE rolname OPERATOR(pg_catalog.=) session_user))"

/* SQL: whether the session is in no transaction, so that it can no longer prepare the branch for which it was
 * named. If the server doesn't track what sessions do ("disabled"), this is unknown. */
#define RESOLVE_IS_IDLE "(state IS NOT NULL AND state OPERATOR(pg_catalog.=) 'idle')"

struct pg_resolve_staged {
    struct pg_operation op; /* must be first, because it is cast to this struct */
    struct pg_rm *rm;
    struct pg_conn *conn; /* NULL until the pool starts the operation */
    bool has_backend;     /* the client has named its session, so `backend` is valid */
    struct pg_backend backend;
    unsigned round;
    bool prepared;           /* the branch is prepared, and the agent waits for the standby */
    unsigned facts;          /* index in the reply of the result about the session; the branch's follows */
    char role[PG_USER_SIZE]; /* the session's role, for SET ROLE; "": the agent's own */
    rm_answer_cb done;
    void *arg;
    char gid[GID_SIZE], evidence[EVIDENCE_LIMIT + 1], text[TEXT_LIMIT + 1];
};

static struct pg_resolve_staged *resolve_of(struct pg_operation *op)
{
    return (struct pg_resolve_staged *)op;
}

static void resolve_end(struct pg_resolve_staged *s, enum rm_outcome outcome, const char *text)
{
    struct rm_answer a = {outcome, text, s->evidence[0] == '\0' ? NULL : s->evidence, {0}, NULL};

    if (s->conn != NULL)
        rm_pg_conn_release(s->conn, true);
    s->done(s->arg, &a);
    free(s);
}

static void resolve_dropped(struct rm_operation *op, int code, const char *text)
{
    struct pg_resolve_staged *s = (struct pg_resolve_staged *)op;

    (void)code;
    s->conn = NULL;
    resolve_end(s, RM_UNKNOWN, text);
}

/* Limiting requests that name a session wrongly */

static void resolve_count_wrong(struct pg_rm *rm)
{
    uint64_t now = rm_pool_now(&rm->pool);

    if (now - rm->wrong_names.minute_ms >= MINUTE_MS)
        rm->wrong_names = (struct pg_wrong_names){.minute_ms = now};
    rm->wrong_names.n++;
}

static bool resolve_is_paused(const struct pg_resolve_staged *s)
{
    struct pg_wrong_names *w = &s->rm->wrong_names;

    if (w->n < WRONG_NAMES_A_MINUTE || rm_pool_now(&s->rm->pool) - w->minute_ms >= MINUTE_MS)
        return false;
    if (!w->is_logged)
        log_line(LOG_WARN, "audit",
                 "resource=%s branch=%s error=\"%u sessions that clients named within a minute did not "
                 "match the server's: settling pauses until the minute is over\"",
                 s->rm->pool.options.name, s->gid, w->n);
    w->is_logged = true;
    return true;
}

/* Sending requests */

static void resolve_format_role(const struct pg_resolve_staged *s, char *out, size_t size)
{
    char *quoted = PQescapeIdentifier(s->conn->pg, s->role, strlen(s->role));

    if (quoted == NULL)
        memory_exhausted("a PostgreSQL query");
    snprintf(out, size, "SET ROLE %s", quoted);
    PQfreemem(quoted);
}

/* Writes the query for the session that has this pid now, if any. RESOLVE_MATCHES is null if the agent may not
 * see that session's start time. */
static void resolve_format_facts(const struct pg_resolve_staged *s, char *out, size_t size)
{
    snprintf(out, size,
             "SELECT " PG_BACKEND_START " OPERATOR(pg_catalog.=) %" PRId64 ", " RESOLVE_IS_CLIENT
             ", " RESOLVE_IS_IDLE ", rolname, rolsuper, pg_catalog.pg_has_role(r.oid, " PG_MAY_BECOME
             ") FROM pg_catalog.pg_stat_get_activity(%" PRId32
             ") LEFT JOIN pg_catalog.pg_roles r ON r.oid OPERATOR(pg_catalog.=) usesysid",
             s->backend.start, s->backend.pid);
}

/* Writes the SQL that ends the session. It spares the session if the branch is prepared by then, because the
 * vote is then certain. */
static void resolve_format_end(const struct pg_resolve_staged *s, char *out, size_t size)
{
    snprintf(out, size,
             "SELECT pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.pg_stat_get_activity(%" PRId32
             ") WHERE " PG_BACKEND_START " OPERATOR(pg_catalog.=) %" PRId64 " AND " RESOLVE_IS_CLIENT
             " AND NOT (" RESOLVE_IS_IDLE ")"
             " AND NOT EXISTS (SELECT FROM pg_catalog.pg_prepared_xacts WHERE gid OPERATOR(pg_catalog.=) '%s')",
             s->backend.pid, s->backend.start, s->gid);
}

/* Asks for the session's state, and then whether the branch is prepared. Each statement is its own transaction,
 * and sees the newest state. Only later rounds end the session, after round 0 saw it in a transaction. */
static void resolve_send(struct pg_resolve_staged *s)
{
    char set[2 * PG_USER_SIZE + 16], facts[1536], end[1536], prepared[sizeof PG_PREPARED_ROW + GID_SIZE + 8];
    const char *batch[PG_RESULTS];
    unsigned n = 0;

    if (s->role[0] != '\0') {
        resolve_format_role(s, set, sizeof set);
        batch[n++] = set;
    }
    if (s->round > 0) {
        resolve_format_end(s, end, sizeof end);
        batch[n++] = end;
        batch[n++] = resolve_pauses[s->round];
    }
    s->facts = n;
    if (s->has_backend) {
        resolve_format_facts(s, facts, sizeof facts);
        batch[n++] = facts;
    }
    snprintf(prepared, sizeof prepared, PG_PREPARED_ROW "'%s'", s->gid);
    batch[n++] = prepared;
    if (s->role[0] != '\0')
        batch[n++] = "RESET ROLE";
    rm_pg_send_batch(s->conn, batch, n);
}

static void resolve_start(struct pg_operation *op, struct pg_conn *c)
{
    struct pg_resolve_staged *s = resolve_of(op);

    s->conn = c;
    if (resolve_is_paused(s))
        resolve_end(s, RM_UNKNOWN, "too many sessions were named that don't match the server's");
    else
        resolve_send(s);
}

/* Handling replies */

/* Handles a missing privilege: retries in the session's own role, or reports which privilege the agent
 * needs. */
static void resolve_denied(struct pg_resolve_staged *s, const PGresult *facts)
{
    const char *role = rm_pg_value(facts, RESOLVE_ROLE), *super = rm_pg_value(facts, RESOLVE_SUPERUSER);
    const char *may = rm_pg_value(facts, RESOLVE_MAY_BECOME);

    if (super != NULL && strcmp(super, "t") == 0) {
        snprintf(s->text, sizeof s->text,
                 "not prepared, and the session that may still prepare it (pid %" PRId32
                 ") is a superuser's, which only superusers may end: SELECT pg_terminate_backend(%" PRId32 ")",
                 s->backend.pid, s->backend.pid);
        resolve_end(s, RM_FAILED, s->text);
    } else if (s->role[0] == '\0' && role != NULL && may != NULL && strcmp(may, "t") == 0) {
        snprintf(s->role, sizeof s->role, "%s", role);
        resolve_send(s);
    } else {
        snprintf(
            s->text, sizeof s->text,
            "not prepared, and the session that may still prepare it (pid %" PRId32
            ") cannot be ended: GRANT pg_signal_backend, pg_read_all_stats TO \"%.63s\", or end it by hand",
            s->backend.pid, s->rm->user);
        resolve_end(s, RM_FAILED, s->text);
    }
}

/* Handles a session that is still in a transaction: signals it to end, or gives up after the last round. */
static void resolve_again(struct pg_resolve_staged *s)
{
    if (++s->round < RESOLVE_ROUNDS) {
        resolve_send(s);
        return;
    }
    snprintf(s->text, sizeof s->text,
             "not prepared, and the session that may still prepare it (pid %" PRId32
             ") was told to end, but is still running",
             s->backend.pid);
    resolve_end(s, RM_UNKNOWN, s->text);
}

static void resolve_error(struct pg_resolve_staged *s, const PGresult *r)
{
    rm_pg_error_text(r, s->text, sizeof s->text);
    resolve_end(s, RM_UNKNOWN, s->text);
}

static void resolve_spared(struct pg_resolve_staged *s)
{
    snprintf(
        s->text, sizeof s->text,
        "not prepared, and the session named as the one that may still prepare it (pid %" PRId32
        ") is not ended: it is not a client of this database, or belongs to \"%.63s\", the agent's own role",
        s->backend.pid, s->rm->user);
    resolve_end(s, RM_FAILED, s->text);
}

static bool resolve_is(const PGresult *facts, enum resolve_column column, const char *what)
{
    const char *value = rm_pg_value(facts, (int)column);

    return value != NULL && strcmp(value, what) == 0;
}

/* Reports that the application's session has ended: its pid is unused, or belongs to another session. */
static void resolve_gone(struct pg_resolve_staged *s, const PGresult *facts)
{
    if (PQntuples(facts) > 0)
        resolve_count_wrong(s->rm);
    resolve_end(s, RM_NOT_FOUND, "not prepared, and the session that worked in it has ended");
}

/* Decides the next step for an unprepared branch. `end` is the result of pg_terminate_backend(), or NULL in the
 * first round. */
static void resolve_not_prepared(struct pg_resolve_staged *s, const PGresult *facts, const PGresult *end)
{
    if (PQresultStatus(facts) != PGRES_TUPLES_OK)
        resolve_error(s, facts);
    else if (PQntuples(facts) == 0 || resolve_is(facts, RESOLVE_MATCHES, "f"))
        resolve_gone(s, facts);
    else if (resolve_is(facts, RESOLVE_MAY_END, "f"))
        resolve_spared(s);
    else if (resolve_is(facts, RESOLVE_IDLE, "t"))
        resolve_end(s, RM_NOT_FOUND, "not prepared, and the session that worked in it has left it");
    else if (!resolve_is(facts, RESOLVE_MATCHES, "t") || (end != NULL && rm_pg_is_sqlstate(end, "42501")))
        resolve_denied(s, facts);
    else if (end != NULL && PQresultStatus(end) != PGRES_TUPLES_OK)
        resolve_error(s, end);
    else
        resolve_again(s);
}

/* Whether SET ROLE and RESET ROLE succeeded, or were not needed. If not, the connection is not used again. */
static bool resolve_roles_were_set(const struct pg_resolve_staged *s, const struct pg_reply *reply)
{
    return s->role[0] == '\0' ||
           (rm_pg_is_tag(reply->results[0], "SET") && rm_pg_is_tag(reply->results[reply->n - 1], "RESET"));
}

static void resolve_standby_known(struct pg_resolve_staged *s, enum pg_standby standby)
{
    if (standby == PG_STANDBY_HAS)
        resolve_end(s, RM_DONE, NULL);
    else if (standby == PG_STANDBY_LACKS)
        resolve_end(s, RM_UNKNOWN, strcpy(s->text, s->conn->wait.error));
}

static void resolve_replied(struct pg_operation *op, struct pg_conn *c, const struct pg_reply *reply)
{
    struct pg_resolve_staged *s = resolve_of(op);
    int prepared = (int)s->facts + (s->has_backend ? 1 : 0);
    bool complete = reply->n == prepared + (s->role[0] == '\0' ? 1 : 2);

    if (s->prepared) {
        resolve_standby_known(s, rm_pg_standby_replied(c, reply, PG_LEVEL_FLUSH));
        return;
    }
    if (!complete || !resolve_roles_were_set(s, reply)) {
        c->base.broken = true;
        resolve_end(s, RM_UNKNOWN, "cannot be looked up");
    } else if (PQresultStatus(reply->results[prepared]) != PGRES_TUPLES_OK) {
        resolve_error(s, reply->results[prepared]);
    } else if (PQntuples(reply->results[prepared]) > 0) {
        rm_pg_evidence_of_prepared(c, rm_pg_value(reply->results[prepared], 1),
                                   rm_pg_value(reply->results[prepared], 2), s->evidence);
        s->prepared = true;
        rm_pg_standby_ask(c, PG_ANY_STANDBY);
    } else if (!s->has_backend) {
        resolve_end(s, RM_FAILED, "not prepared, and no session is named that may still prepare it");
    } else {
        resolve_not_prepared(s, reply->results[s->facts], s->round > 0 ? reply->results[s->facts - 2] : NULL);
    }
}

/* Aborts the agent if memory runs out. That is safe: it has not voted yet, so the coordinator will ask
 * again. */
void rm_pg_resolve_staged(struct rm *rm, const struct rm_find_request *request, rm_answer_cb done, void *arg)
{
    struct pg_resolve_staged *s = memory_require(1, sizeof *s, "a PostgreSQL query");

    s->rm = pg_rm_of(rm);
    s->has_backend = pg_backend_parse(request->backend, &s->backend);
    s->done = done;
    s->arg = arg;
    s->op.start = resolve_start;
    s->op.replied = resolve_replied;
    s->op.base.dropped = resolve_dropped;
    snprintf(s->gid, sizeof s->gid, "%s", request->gid);
    rm_pool_submit(&pg_rm_of(rm)->pool, &s->op.base);
}
