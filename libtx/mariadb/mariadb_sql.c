/* mariadb_sql: the statements of a direct branch; see mariadb_inside.h. Each operation is one statement. If it
 * has several parts, it is a compound statement, which ends at the first error.
 */
#include <stdio.h>
#include <stdlib.h>

#include "libtx/mariadb/mariadb_inside.h"
#include "libtx/shared/db/mariadb_server.h"

/* SELECT COUNTS COUNTERS reads the session's counters in two columns: writes plus rollbacks, and rollbacks
 * alone (UNDONE). Internal temporary tables have separate counters. Keep it short: apart from the commit,
 * reading the counters takes most of the server's time for a branch, and each further CAST or IF adds a
 * tenth. */
#define UNDONE "SUM(IF(VARIABLE_NAME = 'HANDLER_ROLLBACK', VARIABLE_VALUE, 0))"
#define COUNTS "SUM(VARIABLE_VALUE), " UNDONE
#define COUNTERS                                                     \
    " FROM information_schema.SESSION_STATUS WHERE VARIABLE_NAME IN" \
    " ('HANDLER_DELETE', 'HANDLER_ROLLBACK', 'HANDLER_UPDATE', 'HANDLER_WRITE')"

/* Fails unless the session is in exactly this branch; otherwise changes nothing. Takes the xid twice. */
#define WHILE_IN_THIS_BRANCH "XA END %s; XA START %s RESUME; "

/* A user variable that libtx sets when a branch begins. If it is missing later, the session was reset or
 * reconnected. */
#define MARKER "@assent_branch"

struct mariadb_counts mariadb_read_counts(const struct mariadb_reply *r)
{
    uint64_t all = strtoull(r->column[0], NULL, 10), undone = strtoull(r->column[1], NULL, 10);

    return (struct mariadb_counts){all - undone, undone};
}

/* The query selects NOT @@log_bin, because the server returns 0 for a plain @@log_bin next to a SUM. */
void mariadb_sql_begin(const struct mariadb_link *l, char sql[MARIADB_SQL_SIZE])
{
    snprintf(sql, MARIADB_SQL_SIZE,
             "BEGIN NOT ATOMIC SELECT " COUNTS ", @@server_id, " MARIADB_FORCES_LOG ", " MARIADB_FORCES_BINLOG
             ", NOT @@log_bin, CONNECTION_ID(), " MARIADB_STAMP ", " MARIADB_LOCATION ", " MARKER
             " := %s" COUNTERS "; XA START %s; END",
             l->key, l->xid);
}

void mariadb_sql_ask(const struct mariadb_link *l, char sql[MARIADB_SQL_SIZE])
{
    snprintf(sql, MARIADB_SQL_SIZE, "SELECT " COUNTS ", " MARKER " <=> %s, @@in_transaction" COUNTERS, l->key);
}

void mariadb_sql_prepare(const struct mariadb_link *l, char sql[MARIADB_SQL_SIZE])
{
    snprintf(sql, MARIADB_SQL_SIZE,
             "BEGIN NOT ATOMIC " WHILE_IN_THIS_BRANCH "%s; XA END %s; XA PREPARE %s; END", l->xid, l->xid,
             l->receipt, l->xid, l->xid);
}

/* Writes a statement that prepares the branch only if it has written and none of its statements has failed. */
static void sql_look_and_prepare(const struct mariadb_link *l, char sql[MARIADB_SQL_SIZE])
{
    snprintf(sql, MARIADB_SQL_SIZE,
             "BEGIN NOT ATOMIC " WHILE_IN_THIS_BRANCH "CASE (SELECT IF(" UNDONE
             " <> %llu, 'failed', IF(SUM(VARIABLE_VALUE) = %llu, 'nothing', 'wrote'))" COUNTERS ")"
             " WHEN 'failed' THEN SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = %d, MESSAGE_TEXT = 'failed';"
             " WHEN 'nothing' THEN SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = %d, MESSAGE_TEXT = 'nothing';"
             " ELSE %s; XA END %s; XA PREPARE %s; END CASE; END",
             l->xid, l->xid, (unsigned long long)l->begun.undone,
             (unsigned long long)l->begun.writes + l->begun.undone, MARIADB_FAILED, MARIADB_READ_ONLY,
             l->receipt, l->xid, l->xid);
}

/* Writes the statement for a one-phase commit. If the server would not force such a commit to disk, the
 * statement prepares the branch first; with a binary log, that depends on a setting that can change at any
 * time. The statement continues if the application dies. If the server dies between the two steps, the
 * coordinator has no record of the prepared branch, so its agent rolls it back together with its receipt. */
static void sql_commit(const struct mariadb_link *l, char sql[MARIADB_SQL_SIZE])
{
    int n = snprintf(sql, MARIADB_SQL_SIZE, "BEGIN NOT ATOMIC " WHILE_IN_THIS_BRANCH "%s; XA END %s; ", l->xid,
                     l->xid, l->receipt, l->xid);

    if (l->no_binlog)
        snprintf(sql + n, MARIADB_SQL_SIZE - (size_t)n, "XA COMMIT %s ONE PHASE; END", l->xid);
    else
        snprintf(sql + n, MARIADB_SQL_SIZE - (size_t)n,
                 "IF " MARIADB_FORCES_ONE_PHASE " THEN XA COMMIT %s ONE PHASE; "
                 "ELSE XA PREPARE %s; XA COMMIT %s; END IF; END",
                 l->xid, l->xid, l->xid);
}

void mariadb_sql_operation(const struct mariadb_link *l, enum branch_op op, char sql[MARIADB_SQL_SIZE])
{
    switch (op) {
    case OP_ASK:
        mariadb_sql_ask(l, sql);
        return;
    case OP_COMMIT_READ_ONLY:
        snprintf(sql, MARIADB_SQL_SIZE, "BEGIN NOT ATOMIC XA END %s; XA COMMIT %s ONE PHASE; END", l->xid,
                 l->xid);
        return;
    case OP_PREPARE:
        (l->counted ? mariadb_sql_prepare : sql_look_and_prepare)(l, sql);
        return;
    case OP_COMMIT:
        sql_commit(l, sql);
        return;
    case OP_COMMIT_PREPARED:
        snprintf(sql, MARIADB_SQL_SIZE, "XA COMMIT %s", l->xid);
        return;
    case OP_ROLLBACK_PREPARED:
        snprintf(sql, MARIADB_SQL_SIZE, "XA ROLLBACK %s", l->xid);
        return;
    default:
        snprintf(sql, MARIADB_SQL_SIZE, "BEGIN NOT ATOMIC XA END %s; XA ROLLBACK %s; END", l->xid, l->xid);
        return;
    }
}
