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
 * The answers are read by position. The enums in sql.h name the positions, and a comment beside each column
 * here gives its name.
 *
 * The examples show the finished SQL for PostgreSQL 15, but without `pg_catalog.` and OPERATOR(). Angle
 * brackets stand for the text of a macro or function.
 */
#include "libtx/postgresql/sql.h"

#include <stdio.h>
#include <string.h>

#include "libtx/txn/core/txn.h"

/* True if the session would not hear that the server stopped waiting for its synchronous standby. */
#define PG_HIDES_WARNINGS "pg_catalog.current_setting('client_min_messages') OPERATOR(pg_catalog.=) 'error'"
/* Lets the session hear that warning until its transaction ends. */
#define PG_ENABLE_WARNINGS \
    "CASE WHEN " PG_HIDES_WARNINGS " THEN pg_catalog.set_config('client_min_messages', 'warning', true) END"
/* Makes the transaction wait for the synchronous standby. */
#define PG_WAIT "pg_catalog.set_config('synchronous_commit', 'on', true)"

/* Whether the transaction has run a statement that can change rows. An xid does not show that, because a row
 * lock takes one too. */
#define PG_CHANGES_ROWS                                                                  \
    "(pg_catalog.pg_current_xact_id_if_assigned() IS NOT NULL AND EXISTS (" PG_OWN_LOCKS \
    " AND l.mode OPERATOR(pg_catalog.=) 'RowExclusiveLock'))"

/* The backend's pid, or null unless every role may call the function that the short question needs. */
#define PG_PID_IF_ALLOWED                                                                 \
    "CASE WHEN pg_catalog.has_function_privilege('public', 'pg_catalog." PG_SIZE_FUNCTION \
    "(pg_catalog.regclass, pg_catalog.text)', 'EXECUTE') THEN pg_catalog.pg_backend_pid() END"

#define PG_DATABASE_COLUMNS PG_DATABASE_NUMBER ", pg_catalog.current_database()"
/* One column for what a pooler can change between two transactions: "WAL_FILE START". */
#define PG_RUN_WITHOUT_WAL "' ' OPERATOR(pg_catalog.||) " PG_SERVER_START
#define PG_RUN_COLUMN PG_XID_INFO_TIMELINE " OPERATOR(pg_catalog.||) " PG_RUN_WITHOUT_WAL
#define PG_SYSTEM_COLUMNS PG_XID_INFO_SYSTEM ", " PG_BACKEND_COLUMN ", " PG_DATABASE_COLUMNS

/* Appends one or several columns to the command's SELECT. */
static void pg_add_columns(struct pg_command *out, const char *sql)
{
    size_t n = strlen(out->columns);

    snprintf(out->columns + n, sizeof out->columns - n, "%s%s", n > 0 ? ", " : "", sql);
}

/* Appends columns for the facts about the server that libtx does not know yet. For a new connection:
 *
 *     , pg_walfile_name(pg_current_wal_insert_lsn()) || ' ' || <PG_SERVER_START>
 *     , (pg_control_system()).system_identifier, <PG_BACKEND_COLUMN>
 *     , (SELECT oid FROM pg_database WHERE datname = current_database()), current_database()
 *
 * If only the timeline is unknown, it appends the first line. */
static void pg_add_missing_columns(const struct pg_system *system, bool hides_wal, struct pg_command *out)
{
    bool is_new = *system->system == '\0';

    if (is_new || system->timeline == 0)
        pg_add_columns(out, hides_wal ? PG_RUN_WITHOUT_WAL : PG_RUN_COLUMN);
    if (is_new)
        pg_add_columns(out, PG_SYSTEM_COLUMNS);
}

/* Fetches the evidence. The query assigns an xid if there is none, as PREPARE would anyway. SHOW returns the
 * level with which COMMIT PREPARED would run. For a known writer on a known server:
 *
 *     SELECT 1, pg_current_xact_id(), pg_current_wal_insert_lsn(),
 *            current_setting('synchronous_standby_names'), current_setting('synchronous_commit'),
 *            <PG_SENDERS_COLUMN>, current_setting('fsync')
 *
 * If the server may have a synchronous standby, these follow, and then pg_add_missing_columns():
 *
 *            current_setting('client_min_messages') = 'error', set_config('synchronous_commit', 'on', true),
 *            <PG_ENABLE_WARNINGS>, NULL -- or the incarnation
 */
static void pg_prepare_columns(const struct pg_hints *h, const struct pg_system *system, struct pg_command *out)
{
    bool may_have_standby = pg_system_may_have_standby(system);
    /* An agent needs the incarnation. A connection's first PREPARE fetches it too, because that one is a trial
     * of whether the server hides its WAL (pg_history.hides_wal), and must call every function that a later one
     * may. */
    bool needs_incarnation = h->uses_agent || h->tries_wal;

    pg_add_columns(out, h->wrote ? "1" : "pg_catalog.pg_current_xact_id_if_assigned()"); /* PREPARE_WROTE */
    /* PREPARE_XID to PREPARE_FSYNC */
    pg_add_columns(out, h->hides_wal ? PG_XID_INFO_COLUMNS_WITHOUT_WAL : PG_XID_INFO_COLUMNS);
    if (may_have_standby) {
        pg_add_columns(out, PG_HIDES_WARNINGS);               /* PREPARE_HIDES_WARNINGS */
        pg_add_columns(out, PG_WAIT ", " PG_ENABLE_WARNINGS); /* only their effects matter */
        /* PREPARE_INCARNATION */
        pg_add_columns(out, needs_incarnation ? pg_incarnation(h->version, h->hides_wal) : "NULL");
    }
    pg_add_missing_columns(system, h->hides_wal, out);
    out->shows_level = may_have_standby;
    if (h->wrote && !may_have_standby && !h->tries_wal && system->timeline != 0)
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
    bool is_writer = h->wrote || h->notified;

    /* ASK_XID */
    snprintf(out->columns, sizeof out->columns, "CASE WHEN %s%s THEN pg_catalog.pg_current_xact_id() END",
             is_writer ? "true" : PG_HOLDS, is_only_branch ? " AND NOT pg_catalog.pg_is_in_recovery()" : "");
    /* ASK_INCARNATION */
    pg_add_columns(out, h->is_recovering ? "NULL" : pg_incarnation(h->version, h->hides_wal));
    pg_add_columns(out, PG_LEVEL_COLUMNS); /* ASK_STANDBY_NAMES, ASK_LEVEL */
    pg_add_columns(out, is_writer || is_only_branch ? "true" : PG_CHANGES_ROWS); /* ASK_CHANGES_ROWS */
    pg_add_columns(out, PG_PID_IF_ALLOWED);                                      /* ASK_PID */
    if (h->uses_agent) {
        pg_add_columns(out, PG_XID_INFO_SYSTEM);  /* ASK_SYSTEM */
        pg_add_columns(out, PG_DATABASE_COLUMNS); /* ASK_DATABASE_NUMBER, ASK_DATABASE_NAME */
    }
    pg_add_columns(out, PG_ENABLE_WARNINGS); /* only its effect matters */
}

void pg_sql_clear(struct pg_command *c)
{
    c->columns[0] = c->statement[0] = '\0';
    c->shows_level = c->may_be_pooled = c->reopens = false;
    c->shortcut = SHORTCUT_NONE;
}

/* 3118 is the oid of the catalog pg_foreign_table. If that is empty, a transaction without an xid cannot have
 * written through a foreign table.
 *
 *     SELECT pg_current_xact_id_if_assigned(),
 *            CASE WHEN pg_current_xact_id_if_assigned() IS NULL THEN pg_relation_size(3118, 'main') END,
 *            current_setting('synchronous_standby_names'), current_setting('synchronous_commit'),
 *            CASE WHEN current_setting('client_min_messages') = 'error'
 *                THEN set_config('client_min_messages', 'warning', true) END
 */
void pg_sql_short_question(struct pg_command *out)
{
    pg_sql_clear(out);
    pg_add_columns(out, "pg_catalog.pg_current_xact_id_if_assigned()");                 /* ASK_XID */
    pg_add_columns(out, "CASE WHEN " PG_WROTE_NOTHING " THEN " PG_FOREIGN_SIZE " END"); /* ASK_FOREIGN_SIZE */
    pg_add_columns(out, PG_LEVEL_COLUMNS);   /* ASK_STANDBY_NAMES, ASK_LEVEL */
    pg_add_columns(out, PG_ENABLE_WARNINGS); /* only its effect matters */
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
    pg_sql_clear(out);
    pg_add_columns(out, "CASE WHEN " PG_HOLDS " THEN pg_catalog.pg_current_xact_id() END"); /* ASK_XID */
    pg_add_columns(out, "0");                /* fills the place of ASK_INCARNATION */
    pg_add_columns(out, PG_LEVEL_COLUMNS);   /* ASK_STANDBY_NAMES, ASK_LEVEL */
    pg_add_columns(out, PG_CHANGES_ROWS);    /* ASK_CHANGES_ROWS */
    pg_add_columns(out, PG_ENABLE_WARNINGS); /* only its effect matters */
    out->shortcut = SHORTCUT_HOLDS;
}

/* For OP_PREPARE:
 *
 *     SELECT <pg_prepare_columns()>; PREPARE TRANSACTION 'GID'
 */
void pg_sql(const struct txn_branch *b, enum branch_op op, const struct pg_hints *hints,
            const struct pg_system *system, struct pg_command *out)
{
    char gid[GID_SIZE];

    pg_sql_clear(out);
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
}

/* A transaction waits for the standby only if it has written to the log. So this one creates and deletes a
 * large object. That changes only catalogs, which consumers of logical decoding do not receive.
 *
 *     SELECT set_config('synchronous_commit', 'on', true), set_config('client_min_messages', 'warning', true),
 *            CASE WHEN current_setting('synchronous_standby_names') <> '' THEN lo_unlink(lo_create(0)) END
 */
void pg_sql_confirm(enum pg_level level, struct pg_command *out)
{
    pg_sql_clear(out);
    snprintf(out->columns, sizeof out->columns,
             "pg_catalog.set_config('synchronous_commit', '%s', true),"
             " pg_catalog.set_config('client_min_messages', 'warning', true),"
             " CASE WHEN pg_catalog.current_setting('synchronous_standby_names') OPERATOR(pg_catalog.<>) ''"
             " THEN pg_catalog.lo_unlink(pg_catalog.lo_create(0)) END",
             pg_level_setting(level));
}
