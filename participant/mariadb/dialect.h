/* dialect: the agent's SQL and advice that differ between MariaDB and MySQL. The differences that libtx knows
 * too are in mariadb_dialect.h. */
#ifndef ASSENT_PARTICIPANT_MARIADB_DIALECT_H
#define ASSENT_PARTICIPANT_MARIADB_DIALECT_H

#include "libtx/shared/db/mariadb_dialect.h"

/* The columns of rm_mariadb_dialect.facts_sql. */
enum rm_mariadb_fact {
    SERVER_THREAD,
    SERVER_USER,
    SERVER_TIME,
    SERVER_FLUSH_SETTING,
    SERVER_FORCES_LOG,
    SERVER_SYNC_SETTING,
    SERVER_FORCES_BINLOG,
    SERVER_IS_GALERA,
    SERVER_STAMP,
    SERVER_LOCATION, /* the first of the four columns of the server's location */
    /* A dialect may omit the rest, which then count as false. */
    SERVER_DOES_NOT_DETACH = SERVER_LOCATION + 4,
    SERVER_IS_MULTI_PRIMARY,
};

/* The columns of rm_mariadb_dialect.role_sql. MariaDB omits the last one. */
enum rm_mariadb_role { ROLE_HAS_SOURCE, ROLE_IS_READ_ONLY, ROLE_IS_RESTRICTED, ROLE_IS_IN_GROUP };

struct rm_mariadb_dialect {
    const struct mariadb_dialect *shared;

    /* The server's own temporary tables count as writes, so the agent's queries change the counters. */
    bool has_coarse_counters;
    bool lists_one_phase; /* XA RECOVER lists a branch during its XA COMMIT … ONE PHASE */
    bool has_returning;   /* INSERT … RETURNING exists */
    /* The server converts a date and time with an offset. But it takes 03:04:05+02:00 for 2003-04-05 02:00,
     * without a warning. */
    bool reads_offsets;
    /* A placeholder's type comes from the statement, and not from its value; see placeholders.h. */
    bool derives_types;

    const char *facts_sql; /* what the agent checks in a new session */
    const char *role_sql;  /* whether the server is a replica, and whether the session has restrictions */
    /* Restrictions are settings that can refuse or change the agent's own statements. `lift_sql` saves and
     * lifts them, and `restrict_sql` puts them back for an application's statements. */
    const char *lift_sql, *restrict_sql;
    /* Fails while read_only is ON. NULL: the server itself then refuses the agent's writes. */
    const char *writable_sql;
    const char *server_variable; /* distinguishes a server from its replicas */
    const char *restore_sql; /* restores the agent's settings after a reset; fails if the session is unfit */
    /* An expression: whether the agent may stop other users' statements. NULL: only its role could allow that,
     * and the table does not show a role's privileges. */
    const char *may_cancel_sql;

    /* These return the id of a session's current wait in InnoDB or for a metadata lock, as `waits` reports it.
     * Append the session's id. NULL: the statement of mariadb_cancel_sql() checks that itself. */
    const char *wait_id_sql[2];
    unsigned too_late_error, kill_denied_error; /* errors of mariadb_cancel_sql() */

    /* What the operator must do if the agent lacks a privilege */
    const char *receipt_remedy, *process_remedy, *recover_remedy, *cancel_remedy;
};

extern const struct rm_mariadb_dialect rm_mariadb_dialect, rm_mysql_dialect;

#define RM_MARIADB_READ_ONLY_TEXT                                                                         \
    "read_only is ON, as on a replica: branches must be prepared and finished on the primary. Point the " \
    "resource at the primary, or set read_only to OFF if this server was promoted"

/* SQL that gives a session the agent's own settings. */
#define RM_MARIADB_SESSION_SQL "SET autocommit = 1, NAMES utf8mb4"

/* Begins a statement that fails with MARIADB_LOCK_TIMEOUT instead of waiting behind a backup or a change of the
 * table, which may themselves wait for a prepared branch. Each server ignores the other's comment. MySQL's
 * shortest wait is a second. */
#define RM_MARIADB_NO_WAIT(verb) \
    "/*M! SET STATEMENT lock_wait_timeout = 0 FOR */ " verb " /*+ SET_VAR(lock_wait_timeout = 1) */ "

/* MySQL has no id for a statement, so this expression computes one for a wait, from its row in data_lock_waits.
 * It is never 0, and differs for the session's next wait. */
#define MYSQL_WAIT_ID                                                                                          \
    "CRC32(CONCAT_WS(' ', REQUESTING_ENGINE_LOCK_ID, REQUESTING_ENGINE_TRANSACTION_ID, REQUESTING_EVENT_ID)) " \
    "+ 1"
/* The same for a row m of metadata_locks */
#define MYSQL_METADATA_WAIT_ID "CRC32(CONCAT_WS(' ', m.OBJECT_INSTANCE_BEGIN, m.OWNER_EVENT_ID)) + 1"

#endif
