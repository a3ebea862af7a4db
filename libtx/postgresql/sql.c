/* sql: writes the columns and the statement of each operation.
 *
 * The string with PREPARE TRANSACTION also fetches the branch's evidence (postgresql.h), which
 * is valid only if the PREPARE succeeds.
 *
 * With a synchronous standby, a branch counts as prepared or committed only when the standby has it too. So
 * PREPARE waits for the standby whatever the session's settings say, and makes sure that libtx sees the warning
 * if the server stops waiting. COMMIT PREPARED cannot change the session's settings, and SET LOCAL has
 * ended by then. If they are not sufficient, libtx leaves the commit to the agent.
 *
 * The examples show the finished SQL for PostgreSQL 15, but without `pg_catalog.` and OPERATOR(). Angle
 * brackets stand for the text of a macro or function.
 */
#include "libtx/postgresql/sql.h"

#include <stdio.h>
#include <string.h>

#include "libtx/postgresql/pgpool.h"
#include "libtx/txn/core/txn.h"

/* True if the session would not hear that the server stopped waiting for its synchronous standby. */
#define PG_HIDES_WARNINGS "pg_catalog.current_setting('client_min_messages') OPERATOR(pg_catalog.=) 'error'"
#define PG_ENABLE_WARNINGS \
    "CASE WHEN " PG_HIDES_WARNINGS " THEN pg_catalog.set_config('client_min_messages', 'warning', true) END"
#define PG_WAIT "pg_catalog.set_config('synchronous_commit', 'on', true)"

/* Whether the transaction has run a statement that can change rows. An xid does not show that, because a row
 * lock takes one too. */
#define PG_CHANGES_ROWS                                                                  \
    "(pg_catalog.pg_current_xact_id_if_assigned() IS NOT NULL AND EXISTS (" PG_OWN_LOCKS \
    " AND l.mode OPERATOR(pg_catalog.=) 'RowExclusiveLock'))"

#define PG_PID_IF_ALLOWED                                                                 \
    "CASE WHEN pg_catalog.has_function_privilege('public', 'pg_catalog." PG_SIZE_FUNCTION \
    "(pg_catalog.regclass, pg_catalog.text)', 'EXECUTE') THEN pg_catalog.pg_backend_pid() END"

#define PG_DATABASE_COLUMNS PG_DATABASE_NUMBER ", pg_catalog.current_database()"
/* One column for what a pooler can change between two transactions: "WAL_FILE START". */
#define PG_RUN_WITHOUT_WAL "' ' OPERATOR(pg_catalog.||) " PG_SERVER_START
#define PG_RUN_COLUMN PG_XID_INFO_TIMELINE " OPERATOR(pg_catalog.||) " PG_RUN_WITHOUT_WAL
#define PG_SYSTEM_COLUMNS ", " PG_XID_INFO_SYSTEM ", " PG_BACKEND_COLUMN ", " PG_DATABASE_COLUMNS

/* Returns SQL columns for the facts about the server that libtx does not know yet; "" if it knows all. For a
 * new connection:
 *
 *     , pg_walfile_name(pg_current_wal_insert_lsn()) || ' ' || <PG_SERVER_START>
 *     , (pg_control_system()).system_identifier, <PG_BACKEND_COLUMN>
 *     , (SELECT oid FROM pg_database WHERE datname = current_database()), current_database()
 *
 * If only the timeline is unknown, it returns the first line. */
static const char *pg_missing_columns(const struct pg_system *system, bool hides_wal)
{
    if (*system->system == '\0')
        return hides_wal ? ", " PG_RUN_WITHOUT_WAL PG_SYSTEM_COLUMNS : ", " PG_RUN_COLUMN PG_SYSTEM_COLUMNS;
    if (system->timeline != 0)
        return "";
    return hides_wal ? ", " PG_RUN_WITHOUT_WAL : ", " PG_RUN_COLUMN;
}

/* Fetches the evidence. The query assigns an xid if there is none, as PREPARE would anyway. SHOW returns the
 * level with which COMMIT PREPARED would run. A trial includes the incarnation, so that it calls the same
 * functions as the agent's. For a known writer on a known server:
 *
 *     SELECT 1, pg_current_xact_id(), pg_current_wal_insert_lsn(),
 *            current_setting('synchronous_standby_names'), current_setting('synchronous_commit')
 *
 * If the server may have a standby, these follow, and then pg_missing_columns():
 *
 *            current_setting('client_min_messages') = 'error', set_config('synchronous_commit', 'on', true),
 *            <PG_ENABLE_WARNINGS>, NULL -- or the incarnation
 */
static void pg_prepare_columns(const struct pg_hints *h, const struct pg_system *system, struct pg_command *out)
{
    bool careful = pg_system_may_have_standby(system);
    const char *incarnation = h->uses_agent || h->tries_wal ? pg_incarnation(h->version, h->hides_wal) : "NULL";

    snprintf(out->columns, sizeof out->columns, PG_XID_INFO_SQL(h->hides_wal, "%s, ", "%s%s%s"),
             h->wrote ? "1" : "pg_catalog.pg_current_xact_id_if_assigned()",
             careful ? ", " PG_HIDES_WARNINGS ", " PG_WAIT ", " PG_ENABLE_WARNINGS ", " : "",
             careful ? incarnation : "", pg_missing_columns(system, h->hides_wal));
    out->shows_level = careful;
    if (h->wrote && !careful && !h->tries_wal && system->timeline != 0)
        out->shortcut = SHORTCUT_VOTE;
}

/* Asks whether the branch has written, that is, has an xid. A branch that holds a lock or wrote through a
 * foreign table may lack one, and gets one here. A standby cannot assign an xid, so the query does not try that
 * for a transaction's only branch: its locks end with the whole transaction anyway.
 *
 * For the agent it also names the database. The cached name would not do, because a pooler may have changed
 * servers. For a possible reader beside other branches, without an agent:
 *
 *     SELECT CASE WHEN <PG_HOLDS> THEN pg_current_xact_id() END,
 *            extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()) || '/' ||
 *                substr(pg_walfile_name(pg_current_wal_insert_lsn()), 1, 8), -- the incarnation
 *            current_setting('synchronous_standby_names'), current_setting('synchronous_commit'),
 *            <PG_CHANGES_ROWS>, <PG_PID_IF_ALLOWED>, <PG_ENABLE_WARNINGS>
 *
 * A known writer has `true` in place of <PG_HOLDS> and <PG_CHANGES_ROWS>. */
static void pg_ask_columns(const struct pg_hints *h, bool is_only_branch, struct pg_command *out)
{
    snprintf(out->columns, sizeof out->columns,
             "CASE WHEN %s%s THEN pg_catalog.pg_current_xact_id() END, %s, " PG_LEVEL_COLUMNS
             ", %s, " PG_PID_IF_ALLOWED "%s, " PG_ENABLE_WARNINGS,
             h->wrote || h->notified ? "true" : PG_HOLDS,
             is_only_branch ? " AND NOT pg_catalog.pg_is_in_recovery()" : "",
             h->is_recovering ? "NULL" : pg_incarnation(h->version, h->hides_wal),
             h->wrote || h->notified || is_only_branch ? "true" : PG_CHANGES_ROWS,
             h->uses_agent ? ", " PG_XID_INFO_SYSTEM ", " PG_DATABASE_COLUMNS : "");
}

static void pg_clear_command(struct pg_command *c)
{
    c->columns[0] = c->statement[0] = '\0';
    c->shows_level = c->may_be_pooled = c->reopens = false;
    c->shortcut = SHORTCUT_NONE;
}

/*     SELECT pg_current_xact_id_if_assigned(),
 *            CASE WHEN pg_current_xact_id_if_assigned() IS NULL THEN pg_relation_size(3118, 'main') END,
 *            current_setting('synchronous_standby_names'), current_setting('synchronous_commit'),
 *            CASE WHEN current_setting('client_min_messages') = 'error'
 *                THEN set_config('client_min_messages', 'warning', true) END
 */
void pg_sql_short_question(struct pg_command *out)
{
    pg_clear_command(out);
    strcpy(out->columns, "pg_catalog.pg_current_xact_id_if_assigned(), CASE WHEN " PG_WROTE_NOTHING
                         " THEN " PG_FOREIGN_SIZE " END, " PG_LEVEL_COLUMNS ", " PG_ENABLE_WARNINGS);
    out->shortcut = SHORTCUT_QUESTION;
}

/*     SELECT CASE WHEN <PG_HOLDS> THEN pg_current_xact_id() END, 0,
 *            current_setting('synchronous_standby_names'), current_setting('synchronous_commit'),
 *            (pg_current_xact_id_if_assigned() IS NOT NULL AND EXISTS (SELECT FROM pg_lock_status() l
 *                WHERE l.pid = pg_backend_pid() AND l.mode = 'RowExclusiveLock')),
 *            <PG_ENABLE_WARNINGS>
 */
void pg_sql_holds_question(struct pg_command *out)
{
    pg_clear_command(out);
    strcpy(out->columns, "CASE WHEN " PG_HOLDS " THEN pg_catalog.pg_current_xact_id() END, 0, " PG_LEVEL_COLUMNS
                         ", " PG_CHANGES_ROWS ", " PG_ENABLE_WARNINGS);
    out->shortcut = SHORTCUT_HOLDS;
}

/* For OP_PREPARE behind Pgpool-II:
 *
 *     SELECT <pg_prepare_columns()>; PREPARE TRANSACTION 'GID'; START TRANSACTION
 */
void pg_sql(const struct txn_branch *b, enum branch_op op, const struct pg_hints *hints,
            const struct pg_system *system, struct pg_command *out)
{
    char gid[GID_SIZE];

    pg_clear_command(out);
    gid_format(&b->txn->id, b->number, gid);
    if (op == OP_ASK) {
        pg_ask_columns(hints, b->txn->n_branches == 1 && b->txn->join == NULL, out);
    } else if (op == OP_PREPARE) {
        pg_prepare_columns(hints, system, out);
        snprintf(out->statement, sizeof out->statement, "PREPARE TRANSACTION '%s'", gid);
    } else if (op == OP_COMMIT_PREPARED || op == OP_ROLLBACK_PREPARED) {
        snprintf(out->statement, sizeof out->statement, "%s PREPARED '%s'",
                 op == OP_COMMIT_PREPARED ? "COMMIT" : "ROLLBACK", gid);
    } else {
        snprintf(out->statement, sizeof out->statement, "%s", op == OP_ROLLBACK ? "ROLLBACK" : "COMMIT");
    }
    out->reopens = hints->has_pgpool && (op == OP_PREPARE || op == OP_COMMIT || op == OP_COMMIT_READ_ONLY);
    if (out->reopens)
        strcat(out->statement, PGPOOL_REOPEN);
}

/* A transaction waits for the standby only if it has written to the log. So this one creates and deletes a
 * large object. That changes only catalogs, which consumers of logical decoding do not receive.
 *
 *     SELECT set_config('synchronous_commit', 'on', true), set_config('client_min_messages', 'warning', true),
 *            CASE WHEN current_setting('synchronous_standby_names') <> '' THEN lo_unlink(lo_create(0)) END
 */
void pg_sql_confirm(enum pg_level level, struct pg_command *out)
{
    pg_clear_command(out);
    snprintf(out->columns, sizeof out->columns,
             "pg_catalog.set_config('synchronous_commit', '%s', true),"
             " pg_catalog.set_config('client_min_messages', 'warning', true),"
             " CASE WHEN pg_catalog.current_setting('synchronous_standby_names') OPERATOR(pg_catalog.<>) ''"
             " THEN pg_catalog.lo_unlink(pg_catalog.lo_create(0)) END",
             pg_level_setting(level));
}
