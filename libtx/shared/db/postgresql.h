/* postgresql: facts about PostgreSQL that libtx and the agent share: the evidence of a vote, the status of an
 * xid, and the identity of a backend. Pure.
 *
 * The evidence is a text that comes with the vote of a PostgreSQL branch. If COMMIT PREPARED later returns "not
 * found", the evidence helps to find out what became of the branch. It names the transaction, its server, and a
 * position in the server's log.
 *
 * pg_xact_status(xid) returns the outcome of a transaction, but only as long as the xid still belongs to it.
 * After a failover to a standby that lacked the end of the log, or on another server under the same name, the
 * xid may belong to another transaction. So the evidence contains the server's system identifier, its timeline,
 * and a position in its log. The branch was prepared after this position.
 *
 * A later timeline inherits the log up to the point where it forked:
 * - If it forked before the position, the branch does not exist there.
 * - If it forked after it, the log up to the position exists there, with everything that the branch had
 *   written. Every record names its xid, so the server does not issue this xid again.
 *
 * A branch without any record has written only to unlogged tables. A failover empties these, whatever becomes
 * of the branch. (One case remains undetected: deferred triggers write to other tables during PREPARE, and the
 * fork lies between the position and these writes.)
 *
 * The evidence also says how long the branch's commit must wait for the synchronous standby. The level is added
 * to the position, whose two lowest bits are otherwise zero. The sum still lies before the end of PREPARE's
 * record.
 *
 * Some managed servers hide their WAL: they refuse the functions that return a position or a timeline. There
 * the position is the lowest one, and each start of the server counts as a new, *derived* timeline.
 */
#ifndef ASSENT_DB_POSTGRESQL_H
#define ASSENT_DB_POSTGRESQL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "libtx/shared/protocol/protocol.h"

enum { PG_XID_SIZE = 24, PG_SYSTEM_SIZE = 24 };

/* What a branch's commit must wait for. PREPARE and ROLLBACK PREPARED never wait for more than the flush,
 * whatever synchronous_commit says. The numbers are stored in evidence. */
enum pg_level {
    PG_LEVEL_UNSTATED, /* the server had no synchronous standby, or the evidence is from before 0.3.0 */
    PG_LEVEL_APPLY,    /* the standby shows the commit: remote_apply */
    PG_LEVEL_FLUSH,    /* the standby has it on disk: on */
    PG_LEVEL_STREAMED, /* nothing, but its record stays until an asynchronous standby has it on disk */
};

/* Two columns that give the present transaction's enum pg_level. They must precede any change of
 * synchronous_commit. Comparing them in SQL would cost the server almost twice as much. */
#define PG_LEVEL_COLUMNS                                        \
    "pg_catalog.current_setting('synchronous_standby_names'), " \
    "pg_catalog.current_setting('synchronous_commit')"
/* Reads the values of PG_LEVEL_COLUMNS. */
enum pg_level pg_level_parse(const char *standby_names, const char *synchronous_commit);
/* Returns the value of synchronous_commit that waits long enough for this level. */
const char *pg_level_setting(enum pg_level level);

/* One column: a digest of the server's WAL senders, or null if it has none. See postgresql_standby.h. */
#define PG_SENDERS_COLUMN \
    "(SELECT pg_catalog.sum(pg_catalog.hashint4(pid)) FROM pg_catalog.pg_stat_get_wal_senders())"
#define PG_DURABILITY_COLUMNS PG_LEVEL_COLUMNS ", " PG_SENDERS_COLUMN ", pg_catalog.current_setting('fsync')"
#define PG_NO_FSYNC_TEXT "the server has fsync = off, so a power cut can lose a prepared branch"
#define PG_NO_FSYNC_REMEDY "set fsync = on, or add assume_durable=on to the resource's settings"

/* Columns to select together with PREPARE TRANSACTION: the xid (assigned now if necessary), the end of the log,
 * and PG_DURABILITY_COLUMNS. PREPARE writes its record after this position. The query writes nothing else to
 * the log, because consumers of logical decoding would receive it. Every role may call these functions. */
#define PG_XID_INFO_COLUMNS \
    "pg_catalog.pg_current_xact_id(), pg_catalog.pg_current_wal_insert_lsn(), " PG_DURABILITY_COLUMNS
#define PG_XID_INFO_COLUMNS_WITHOUT_WAL \
    "pg_catalog.pg_current_xact_id(), '0/8'::pg_catalog.text, " PG_DURABILITY_COLUMNS
/* Chooses one of those two, and puts it between two string literals. */
#define PG_XID_INFO_SQL(hides_wal, before, after) \
    ((hides_wal) ? before PG_XID_INFO_COLUMNS_WITHOUT_WAL after : before PG_XID_INFO_COLUMNS after)
/* Returns whether a server that hides its WAL could have sent this error. Both texts may be NULL. */
bool pg_may_hide_wal(const char *sqlstate, const char *message);

/* Columns to select with PG_XID_INFO_COLUMNS. They make the session wait for the synchronous standby until its
 * transaction ends, so PREPARE waits too. They also make the server send its warning if it stops waiting
 * early. */
#define PG_SYNCHRONOUS                                          \
    "pg_catalog.set_config('synchronous_commit', 'on', true), " \
    "pg_catalog.set_config('client_min_messages', 'warning', true)"
/* The PG_DIAG_SOURCE_FUNCTION of the warning that the server has stopped waiting for its synchronous standby.
 * The warning's text cannot be used, because it may be translated. */
#define PG_SYNCHRONOUS_WAIT "SyncRepWaitForLSN"

/* A boolean column: whether the transaction holds something that must end together with the other branches.
 * Without an xid it has written nothing here. But it may hold an advisory lock, or a table lock that no query
 * takes, or it may have written to a foreign table or locked rows there. COMMIT would release all that.
 *
 * The query ignores SIReadLock, which only records what a serializable transaction has read. The server reads
 * the locks only if there is no xid. That takes 60 µs with max_connections = 100, and 150 µs with 600. 1259 is
 * pg_class. Every role may run this, on a standby too. */
#define PG_HOLDS                                                                                     \
    "(pg_catalog.pg_current_xact_id_if_assigned() IS NOT NULL OR EXISTS (SELECT"                     \
    " FROM pg_catalog.pg_lock_status() l WHERE CASE"                                                 \
    " WHEN l.pid OPERATOR(pg_catalog.=) pg_catalog.pg_backend_pid()"                                 \
    " AND l.locktype OPERATOR(pg_catalog.<>) 'virtualxid'"                                           \
    " AND l.mode OPERATOR(pg_catalog.<>) ALL ('{AccessShareLock,SIReadLock}')"                       \
    " THEN l.mode OPERATOR(pg_catalog.<>) ALL ('{RowShareLock,RowExclusiveLock}')"                   \
    " OR (pg_catalog.pg_identify_object(1259, l.relation, 0)).type OPERATOR(pg_catalog.=) 'foreign " \
    "table' END))"
/* SQL for the name of the current WAL file, which begins with the timeline, and for the system identifier. The
 * first fails during recovery. */
#define PG_XID_INFO_TIMELINE "pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_insert_lsn())"
#define PG_XID_INFO_SYSTEM "(pg_catalog.pg_control_system()).system_identifier"

/* Returns an SQL expression, for this PQserverVersion(), that yields the server's incarnation: a text that
 * changes with every failover and every crash, even if the postmaster restarts everything by itself. A
 * one-phase COMMIT needs it, because its xid may not have reached the disk. "committed" is only reliable in the
 * incarnation that issued the xid. "aborted" is always reliable. The expression fails during recovery. */
const char *pg_incarnation(int version, bool hides_wal);
/* Returns the `hides_wal` with which this value was read. */
bool pg_incarnation_hides_wal(const char *incarnation);
enum {
    PG_INCARNATION_SIZE = 40,
    PG_KEEPS_STATISTICS = 150000, /* an older version's incarnation needs pg_last_wal_replay_lsn() */
};

struct pg_xid_info {
    char xid[PG_XID_SIZE]; /* decimal, 64 bits; "": none */
    /* The system identifier in decimal; if it is "", `timeline` and `lsn` are unknown too. */
    char system[PG_SYSTEM_SIZE];
    uint32_t timeline; /* 0: unknown */
    uint64_t lsn;      /* PREPARE's record comes after this position; 0: unknown */
};

/* Writes "xid=… sys=… tli=… lsn=…" without the unknown fields; "" without an xid. */
void pg_xid_info_format(const struct pg_xid_info *p, char out[EVIDENCE_LIMIT + 1]);
/* Returns false if `text` is NULL or has another format. */
bool pg_xid_info_parse(const char *text, struct pg_xid_info *p);

/* Sets the evidence's position, from its column in PG_XID_INFO_COLUMNS, and its level. */
void pg_xid_info_set_position(struct pg_xid_info *p, const char *lsn, enum pg_level level);
/* Returns the level in the evidence, which may be NULL. Evidence without a position does not come from the
 * branch's session. That may have asked for any level, so the result is PG_LEVEL_APPLY. */
enum pg_level pg_xid_info_level(const char *text);
/* Returns the timeline of evidence with PG_LEVEL_STREAMED, and 0 for any other text or NULL. */
uint32_t pg_xid_info_streamed_timeline(const char *text);

/* Returns true if the transaction of `a` got its xid after that of `b`, in the same server's log. Returns false
 * if it was earlier, or if that is unknown. */
bool pg_xid_info_is_later(const struct pg_xid_info *a, const struct pg_xid_info *b);

/* Parses an LSN such as "0/16B3748". Returns 0 if `text` is NULL or not an LSN. */
uint64_t pg_lsn_parse(const char *text);
/* Returns the timeline in the name of a log file; 0 if it is no such name. `file` may be NULL. */
uint32_t pg_timeline_parse(const char *file);
/* Returns the derived timeline for this value of PG_SERVER_START. Derived timelines have no order. */
uint32_t pg_timeline_derive(uint64_t start_us);
bool pg_timeline_is_derived(uint32_t timeline);

/* Returns whether the text begins with NOTIFY, or mentions pg_notify(). No query shows a pending notification.
 */
bool pg_text_notifies(const char *sql);

/* The remedy if PREPARE TRANSACTION refuses a NOTIFY. That word appears in the server's message in every
 * language. */
#define PG_NOTIFY_REMEDY                                                                            \
    "notify after the commit, or let your queue (Procrastinate, River, Graphile Worker) poll: see " \
    "the manual's guide/jobs.md"

/* The answers of pg_xact_status() */

enum pg_xact {
    PG_XACT_COMMITTED,
    PG_XACT_ABORTED,
    PG_XACT_OPEN,      /* still running or prepared: ask again later */
    PG_XACT_FORGOTTEN, /* so old that the server has deleted its status */
    PG_XACT_UNISSUED,  /* the server has never issued this xid, or has lost the end of its log */
    PG_XACT_AMBIGUOUS, /* committed, but that may be another transaction with the same xid */
    PG_XACT_ERROR,     /* the query failed: ask again later */
};

/* `status` is the function's result: "" if that is null, and NULL if the query failed. `sqlstate` may be NULL.
 * Never returns PG_XACT_AMBIGUOUS: the caller must make sure that the xid is still its own. */
enum pg_xact pg_xact_read(const char *sqlstate, const char *status);

/* Returns the outcome of a one-phase commit, given the status that a primary reports for its xid. `then` and
 * `now` are the server's incarnations before the commit and at present; "" means unknown.
 *
 * After a crash or a failover, the server can issue an xid again if it had not reached the disk. So "committed"
 * counts only within the same incarnation. An xid that the server has never issued has left nothing there, and
 * counts as aborted. */
enum pg_xact pg_xact_one_phase_outcome(enum pg_xact status, const char *then, const char *now);

/* A text that identifies the backend that works in a branch of a staged transaction
 * (docs/internals/architecture.md, "Parallel commit"). Before an agent can resolve such a branch, it must end
 * this backend, because the backend may still prepare the branch.
 *
 * A pid alone is not enough, because the system reuses pids. So the text also contains the backend's start time
 * in microseconds. The server itself creates and compares the text, with the same expression. The time is a
 * whole number since 1970, so it does not depend on a session's time zone or date style.
 */

/* SQL: start time of the backend in this row of pg_stat_get_activity(), in microseconds since 1970. */
#define PG_BACKEND_START "(extract(epoch FROM backend_start) OPERATOR(pg_catalog.*) 1000000)::bigint"
/* SQL, one column: the text for the present session. It is NULL if the role may not see its own start time, for
 * example after SET ROLE; then the transaction cannot be staged. Numbers are cast to text first, because up to
 * PostgreSQL 13 the operator that joins a number and a text is written in SQL, and finds other operators by the
 * search path. */
#define PG_BACKEND_COLUMN                                                                            \
    "(SELECT 'pid=' OPERATOR(pg_catalog.||) pid::pg_catalog.text OPERATOR(pg_catalog.||) ' start=' " \
    "OPERATOR(pg_catalog.||) " PG_BACKEND_START "::pg_catalog.text"                                  \
    " FROM pg_catalog.pg_stat_get_activity(pg_catalog.pg_backend_pid()))"

/* SQL: whether a standby streams from this server. Every role sees these columns of its WAL sender. A
 * background worker may look the same. */
#define PG_HAS_STANDBY                                                                  \
    "EXISTS (SELECT FROM pg_catalog.pg_stat_get_activity(NULL) s WHERE s.datid IS NULL" \
    " AND s.application_name OPERATOR(pg_catalog.<>) '')"

/* A statement that only Pgpool-II answers, and only in the simple protocol. */
#define PG_FIND_PGPOOL "SHOW pool_version /* assent: harmless, this looks for Pgpool-II */"

/* The text has the form "pid=<10 digits> start=<19 digits>". */
enum { PG_BACKEND_SIZE = 48 };

struct pg_backend {
    int32_t pid;   /* always positive */
    int64_t start; /* microseconds since 1970, > 0 */
};

void pg_backend_format(const struct pg_backend *b, char out[PG_BACKEND_SIZE]);
/* Returns false if `text` is NULL or has another format. */
bool pg_backend_parse(const char *text, struct pg_backend *b);

/* Copies a message of libpq as one line, cut to size. Its lines become sentences. size > 0, and the buffers
 * must not overlap. */
void pg_join_lines(char *out, size_t size, const char *text);

#endif
