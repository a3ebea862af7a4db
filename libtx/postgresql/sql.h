/* sql: the SQL of a direct PostgreSQL branch's operations, and the positions of its columns. Pure. */
#ifndef ASSENT_LIBTX_POSTGRESQL_SQL_H
#define ASSENT_LIBTX_POSTGRESQL_SQL_H

#include "libtx/postgresql/server.h"
#include "libtx/shared/protocol/txid.h"
#include "libtx/txn/branch.h"

/* A parameter that marks an enlisted transaction: libtx sets it to the branch's name with SET LOCAL. It lasts
 * exactly as long as the transaction, whatever happens to savepoints. And unlike a SELECT, it leaves the
 * application free to choose the isolation level afterwards. */
#define PG_MARKER "assent.branch"
/* SQL: a comparison of the marker with the text that follows. It is null if the marker was never set. */
#define PG_MARKER_IS "pg_catalog.current_setting('" PG_MARKER "', true) OPERATOR(pg_catalog.=) "
/* SQL: a query for the session's locks `l`. Further conditions may follow. */
#define PG_OWN_LOCKS \
    "SELECT FROM pg_catalog.pg_lock_status() l WHERE l.pid OPERATOR(pg_catalog.=) pg_catalog.pg_backend_pid()"

enum { PG_COLUMNS_SQL_SIZE = 2560, PG_STATEMENT_SIZE = GID_SIZE + 32 };

/* What one operation executes, in this order. A driver decides how to send it. */
struct pg_command {
    char columns[PG_COLUMNS_SQL_SIZE]; /* the list of a SELECT; "": none */
    char statement[PG_STATEMENT_SIZE]; /* "": none */
    bool shows_level;                  /* the session's synchronous_commit, for pg_response.shown */
    /* OP_PREPARE of a writer, on a known server without a pooler or a standby. Its columns are always the same.
     */
    bool is_usual_vote;
};

/* What a driver knows about its connection and its transaction. */
struct pg_hints {
    int version;        /* as from PQserverVersion() */
    int pid;            /* the one that the driver got when it connected; 0: unknown */
    bool is_recovering; /* the server is certainly a standby */
    bool wrote;         /* the transaction has certainly written */
    bool notified;      /* it has certainly sent NOTIFY */
    bool uses_agent;    /* the agent may have to look at the server later (delegation.h) */
};

/* The columns of OP_ASK. The last three are there only with pg_hints.uses_agent. */
enum pg_ask_column {
    ASK_XID,
    ASK_INCARNATION,
    ASK_STANDBY_NAMES,
    ASK_LEVEL,
    ASK_CHANGES_ROWS,
    ASK_SYSTEM,
    ASK_DATABASE_NUMBER,
    ASK_DATABASE_NAME
};

/* The columns of OP_PREPARE. Those from PREPARE_HIDES_WARNINGS on are there only if
 * pg_system_may_have_standby(). The facts that the struct pg_system lacks follow. */
enum pg_prepare_column {
    PREPARE_WROTE, /* null if the branch has not written */
    PREPARE_XID,
    PREPARE_LSN,
    PREPARE_STANDBY_NAMES,
    PREPARE_LEVEL,
    PREPARE_HIDES_WARNINGS,
    PREPARE_INCARNATION = PREPARE_HIDES_WARNINGS + 3, /* null without pg_hints.uses_agent */
    PREPARE_CAREFUL_END,
};

/* Writes the command of an operation. Not for OP_BEGIN, OP_CHECK and OP_STATUS. */
void pg_sql(const struct txn_branch *b, enum branch_op op, const struct pg_hints *hints,
            const struct pg_system *system, struct pg_command *out);
/* Writes a small transaction that waits for the synchronous standby, if there is one. When it is over, the
 * standby also has everything that the server had committed before, at this level. */
void pg_sql_confirm(enum pg_level level, struct pg_command *out);

#endif
