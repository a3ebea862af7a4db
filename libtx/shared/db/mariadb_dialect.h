/* mariadb_dialect: how MySQL differs from MariaDB. The two have one protocol, and share one driver in libtx and
 * one in the agent. Code asks a dialect for a property or for SQL, and does not compare its name. Pure.
 *
 * MySQL manual: "XA Transaction States", "Restrictions on XA Transactions".
 */
#ifndef ASSENT_DB_MARIADB_DIALECT_H
#define ASSENT_DB_MARIADB_DIALECT_H

#include <stdbool.h>

struct mariadb_dialect {
    const char *kind;             /* of a resource; the scripts in sql/ have it in their names */
    const char *name;             /* for people */
    unsigned long oldest_version; /* in the form of mariadb_dialect_parse_version() */
    const char *oldest_text;

    /* XA PREPARE takes the branch away from its session. Any session can then finish it, and its own is free
     * for other work. Otherwise only that session can finish the branch, for as long as it is connected. */
    bool detaches;
    /* Compound statements (BEGIN NOT ATOMIC, IF), SET STATEMENT and @@in_transaction exist. */
    bool has_compounds;
    /* FLUSH STATUS resets the counters of every session, not only those of its own. */
    bool flushes_all_counters;
    /* The binary log's filters drop XA COMMIT and XA ROLLBACK by the session's current database. */
    bool filters_xa;

    /* SQL expressions */
    const char *detaches_sql; /* whether the session's settings agree with `detaches` */
    /* Whether the server flushes a one-phase commit before it answers, if it does so for two phases. It can
     * change at any time. */
    const char *forces_one_phase_sql;

    /* Tables of VARIABLE_NAME and VARIABLE_VALUE that every user may read */
    const char *session_status, *global_status;
    /* A statement that runs in UTC is `utc_prefix`, its first word, `utc_hint` and the rest. */
    const char *utc_prefix, *utc_hint;
};

extern const struct mariadb_dialect dialect_mariadb, dialect_mysql;

/* Returns the dialect that a server speaks. `version` is the value of @@version, or the one in its greeting. */
const struct mariadb_dialect *mariadb_dialect_of_version(const char *version);
/* Turns "10.6.12-MariaDB" into 100612. */
unsigned long mariadb_dialect_parse_version(const char *version);

#endif
