/* pg_sql: the SQL for each operation on a direct branch, and the meaning of its columns. One operation is one
 * string of SQL. The string with PREPARE TRANSACTION also fetches the branch's proof (pg_proof.h), which is
 * valid only if the PREPARE succeeds.
 *
 * With a synchronous standby, a branch counts as prepared or committed only when the standby has it too. So
 * PREPARE waits for the standby whatever the session's settings say, and makes sure that libtx sees the warning
 * if the server stops waiting. COMMIT PREPARED cannot change the session's settings, and SET LOCAL has
 * ended by then. If they are not sufficient, libtx leaves the commit to the agent.
 */
#include <stdio.h>
#include <string.h>

#include "libtx/postgresql/pg_inside.h"

/* True if the session would not hear that the server stopped waiting for its synchronous standby. */
#define PG_HIDES_WARNINGS "pg_catalog.current_setting('client_min_messages') OPERATOR(pg_catalog.=) 'error'"
#define PG_ENABLE_WARNINGS \
    "CASE WHEN " PG_HIDES_WARNINGS " THEN pg_catalog.set_config('client_min_messages', 'warning', true) END"
#define PG_WAIT "pg_catalog.set_config('synchronous_commit', 'on', true)"

/* The number of columns in the SELECT before PREPARE: the xid so far and those of the proof, and those that are
 * added if the server may have a synchronous standby. */
enum { PROOF_COLUMNS = 5, CAREFUL_COLUMNS = 3 };

struct pg_system *pg_branch_system(const struct txn_branch *b)
{
    struct pg_system *system = &((const struct pg_link *)b->link)->watch->system;

    pg_system_age(system, call_now_ms());
    return system;
}

static bool pg_may_have_standby(const struct pg_system *system)
{
    return *system->system == '\0' || system->standby;
}

/* Returns SQL columns for the facts about the server that libtx does not know yet; "" if it knows all. */
static const char *pg_missing_columns(const struct pg_system *system)
{
    if (*system->system == '\0')
        return ", " PG_PROOF_TIMELINE ", " PG_PROOF_SYSTEM ", " PG_BACKEND_COLUMN ", " PG_DATABASE_NUMBER
               ", pg_catalog.current_database()";
    return system->timeline == 0 ? ", " PG_PROOF_TIMELINE : "";
}

/* Writes the SQL that fetches the proof and prepares the branch. The query assigns an xid if there is none, as
 * PREPARE would anyway. Its first column is null if the branch has not written. SHOW returns the level with
 * which COMMIT PREPARED would run. */
static void pg_prepare_sql(const struct txn_branch *b, const char *gid, char out[PG_SQL_SIZE])
{
    const struct pg_system *system = pg_branch_system(b);
    bool careful = pg_may_have_standby(system);
    bool wrote = ((const struct pg_link *)b->link)->watch->track.wrote;

    snprintf(out, PG_SQL_SIZE, "SELECT %s, " PG_PROOF_COLUMNS "%s%s; PREPARE TRANSACTION '%s'%s",
             wrote ? "1" : "pg_catalog.pg_current_xact_id_if_assigned()",
             careful ? ", " PG_HIDES_WARNINGS ", " PG_WAIT ", " PG_ENABLE_WARNINGS : "",
             pg_missing_columns(system), gid, careful ? "; SHOW synchronous_commit" : "");
}

/* Writes the query that asks whether the branch has written, that is, has an xid. A branch that holds a lock or
 * wrote through a foreign table may lack one, and gets one here. A standby cannot assign an xid, so the query
 * does not try that for a transaction's only branch: its locks end with the whole transaction anyway. */
static void pg_ask_sql(const struct txn_branch *b, char out[PG_SQL_SIZE])
{
    const struct pg_track *t = &((const struct pg_link *)b->link)->watch->track;
    const char *standby =
        PQparameterStatus(pg_branch_conn(b), "in_hot_standby"); /* NULL: before PostgreSQL 14 */
    bool recovers = standby != NULL && strcmp(standby, "on") == 0;

    snprintf(out, PG_SQL_SIZE,
             "SELECT CASE WHEN %s%s THEN pg_catalog.pg_current_xact_id() END, %s, " PG_LEVEL_COLUMNS
             ", " PG_ENABLE_WARNINGS,
             t->wrote || t->notified ? "true" : PG_HOLDS,
             b->txn->n_branches == 1 ? " AND NOT pg_catalog.pg_is_in_recovery()" : "",
             recovers ? "NULL" : pg_incarnation(PQserverVersion(pg_branch_conn(b))));
}

void pg_sql(const struct txn_branch *b, enum branch_op op, char out[PG_SQL_SIZE])
{
    char gid[GID_SIZE];

    gid_format(&b->txn->id, b->number, gid);
    if (op == OP_ASK)
        pg_ask_sql(b, out);
    else if (op == OP_PREPARE)
        pg_prepare_sql(b, gid, out);
    else if (op == OP_COMMIT_PREPARED || op == OP_ROLLBACK_PREPARED)
        snprintf(out, PG_SQL_SIZE, "%s PREPARED '%s'", op == OP_COMMIT_PREPARED ? "COMMIT" : "ROLLBACK", gid);
    else
        snprintf(out, PG_SQL_SIZE, "%s", op == OP_ROLLBACK ? "ROLLBACK" : "COMMIT");
}

/* Reads the columns that pg_missing_columns() asked for. */
static void pg_learn_system(struct pg_watch *w, uint32_t timeline, const char (*column)[PG_COLUMN_SIZE])
{
    const struct pg_system_answer a = {.system = column[1],
                                       .backend = column[2],
                                       .database_number = column[3],
                                       .database_name = column[4],
                                       .timeline = timeline};

    pg_system_learn(&w->system, &a, PQbackendPID(w->conn), call_now_ms());
}

/* Returns whether COMMIT PREPARED on this connection is known to wait long enough, and to report if it stops.
 */
static bool pg_session_waits(const struct pg_response *r, enum pg_level level)
{
    bool suffices = strcmp(r->shown, "remote_apply") == 0 || strcmp(r->shown, pg_level_setting(level)) == 0;

    return suffices && !r->hides_warnings && *r->column[PROOF_COLUMNS] != 't';
}

static void pg_learn_prepare(struct txn_branch *b, const struct pg_response *r, struct pg_proof *p)
{
    struct pg_link *l = b->link;
    struct pg_system *system = &l->watch->system;
    bool careful = pg_may_have_standby(system);
    const char(*unknown)[PG_COLUMN_SIZE] = &r->column[PROOF_COLUMNS + (careful ? CAREFUL_COLUMNS : 0)];

    snprintf(p->xid, sizeof p->xid, "%.20s", r->column[1]);
    l->level = pg_level_parse(r->column[3], r->column[4]);
    pg_proof_set_position(p, r->column[2], l->level);
    p->timeline = system->timeline != 0 ? system->timeline : pg_timeline_parse(*unknown);
    if (*system->system == '\0')
        pg_learn_system(l->watch, p->timeline, unknown);
    memcpy(p->system, system->system, sizeof p->system);
    system->standby = system->standby || l->level != PG_LEVEL_UNSTATED;
    l->may_miss_standby = l->level != PG_LEVEL_UNSTATED && !pg_session_waits(r, l->level);
}

void pg_learn(struct txn_branch *b, const struct pg_response *r)
{
    struct pg_link *l = b->link;
    struct pg_proof p = {.timeline = 0};

    if (!r->rows || (b->op != OP_ASK && b->op != OP_PREPARE))
        return;
    b->wrote = *r->column[0] != '\0';
    if (b->op == OP_ASK) {
        memcpy(l->incarnation, r->column[1], sizeof l->incarnation);
        l->level = pg_level_parse(r->column[2], r->column[3]);
        snprintf(p.xid, sizeof p.xid, "%.20s", r->column[0]);
    } else {
        pg_learn_prepare(b, r, &p);
    }
    pg_proof_format(&p, b->proof);
}
