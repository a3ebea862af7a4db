/* watch: finds out whether an application's statement has changed anything that a commit would keep. No I/O.
 *
 * The server counts the rows that a session inserts, updates and deletes, also in the catalogs. It does not
 * reset those counts inside a transaction. So the agent reads their sum before and after the statement. An xid
 * would not do, because a row lock or an earlier statement assigns one too. PostgreSQL 15 manual, "Viewing
 * Statistics". */
#ifndef ASSENT_PARTICIPANT_POSTGRESQL_WATCH_H
#define ASSENT_PARTICIPANT_POSTGRESQL_WATCH_H

#include "participant/postgresql/driver.h"

/* SQL that needs PG_OWN_NAMES: the sum, and whether a write could have left it unchanged. The server counts
 * nothing for a foreign table, and need not for another access method than heap (2). TRUNCATE lowers the sum. A
 * table that is newer than the transaction's snapshot is missing from it. */
#define PG_WATCH_SQL                                                                                         \
    "SELECT (SELECT sum(pg_stat_get_xact_tuples_inserted(oid) + pg_stat_get_xact_tuples_updated(oid)"        \
    " + pg_stat_get_xact_tuples_deleted(oid)) FROM pg_class WHERE relkind IN ('r', 'm')),"                   \
    " (pg_current_xact_id_if_assigned() IS NOT NULL AND NOT current_setting('track_counts')::bool)"          \
    " OR EXISTS (SELECT FROM pg_lock_status() l WHERE pid = pg_backend_pid() AND locktype = 'relation'"      \
    " AND (mode = 'AccessExclusiveLock' OR coalesce((SELECT relkind = 'f' OR (relkind = 'r' AND relam <> 2)" \
    " FROM pg_class WHERE oid = l.relation), mode = 'RowExclusiveLock')))"

/* No query shows a pending notification. With these settings the server reports each NOTIFY and LISTEN in a
 * notice, also if a function runs it. */
#define PG_WATCH_TRACE "SET LOCAL trace_notify = on"
#define PG_WATCH_HEAR "SET LOCAL client_min_messages = debug1"

/* The results that each reading of PG_WATCH_SQL adds to a reply: its own, and that of the clean-up. */
enum { PG_WATCH_RESULTS = 2 };

/* Whether a notice from this function of the server (PG_DIAG_SOURCE_FUNCTION) reports such a command. */
bool rm_pg_watch_is_notification(const char *function);
/* Compares two results of PG_WATCH_SQL, which may be errors. */
enum txn_wrote rm_pg_watch_compare(const PGresult *before, const PGresult *after);

#endif
