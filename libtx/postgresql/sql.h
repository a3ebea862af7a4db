/* sql: the SQL of a direct PostgreSQL branch's operations, and the positions of its columns. Pure. */
#ifndef ASSENT_LIBTX_POSTGRESQL_SQL_H
#define ASSENT_LIBTX_POSTGRESQL_SQL_H

#include "libtx/postgresql/server.h"
#include "libtx/shared/protocol/txid.h"
#include "libtx/txn/core/branch.h"

/* A parameter that marks an enlisted transaction: libtx sets it to the branch's name with SET LOCAL. It lasts
 * exactly as long as the transaction, whatever happens to savepoints. And unlike a SELECT, it leaves the
 * application free to choose the isolation level afterwards. */
#define PG_MARKER "assent.branch"
/* SQL: a comparison of the marker with the text that follows. It is null if the marker was never set. */
#define PG_MARKER_IS "pg_catalog.current_setting('" PG_MARKER "', true) OPERATOR(pg_catalog.=) "
/* SQL: a query for the session's locks `l`. Further conditions may follow. */
#define PG_OWN_LOCKS \
    "SELECT FROM pg_catalog.pg_lock_status() l WHERE l.pid OPERATOR(pg_catalog.=) pg_catalog.pg_backend_pid()"
#define PG_WROTE_NOTHING "pg_catalog.pg_current_xact_id_if_assigned() IS NULL"
/* SQL: 0 if the database has no foreign table, through which a transaction could write without an xid. 3118 is
 * pg_foreign_table. Unlike a query, its size also shows a table that is newer than the snapshot. */
#define PG_SIZE_FUNCTION "pg_relation_size"
#define PG_FOREIGN_SIZE "pg_catalog." PG_SIZE_FUNCTION "(3118, 'main')"
#define PG_HAS_ONLY_READ PG_WROTE_NOTHING " AND " PG_FOREIGN_SIZE " OPERATOR(pg_catalog.=) 0"

/* The commands whose text is always the same; see shortcut.h. */
enum pg_shortcut {
    SHORTCUT_VOTE,     /* OP_PREPARE of a writer, on a known server without a pooler or a synchronous standby */
    SHORTCUT_QUESTION, /* OP_ASK of a lone branch or a known writer, in a known session */
    SHORTCUT_READER,   /* OP_COMMIT_READ_ONLY without OP_ASK; it misses unless PG_HAS_ONLY_READ */
    SHORTCUT_HOLDS,    /* OP_ASK of a possible reader beside other branches, in a known session */
    SHORTCUT_KINDS,
    SHORTCUT_NONE = SHORTCUT_KINDS,
};

enum { PG_COLUMNS_SQL_SIZE = 2048, PG_STATEMENT_SIZE = GID_SIZE + 80 };

/* What one operation executes, in this order. A driver decides how to send it. */
struct pg_command {
    char columns[PG_COLUMNS_SQL_SIZE]; /* the list of a SELECT; "": none */
    char statement[PG_STATEMENT_SIZE]; /* "": none */
    bool shows_level;                  /* the session's synchronous_commit, for pg_response.shown */
    enum pg_shortcut shortcut;
    bool may_be_pooled; /* the shortcut must not use a prepared statement */
    bool reopens;       /* `statement` ends with PGPOOL_REOPEN */
};

/* What a driver knows about its connection and its transaction. */
struct pg_hints {
    int version;               /* as from PQserverVersion() */
    int pid;                   /* the one that the driver got when it connected; 0: unknown */
    bool is_recovering;        /* the server is certainly a standby */
    bool wrote;                /* the transaction has certainly written */
    bool notified;             /* it has sent NOTIFY. That makes it a writer, unless it can hold as a reader */
    bool uses_agent;           /* the agent may have to look at the server later (delegation.h) */
    bool takes_shortcuts;      /* the driver can send one, and read its columns */
    bool has_pgpool;           /* see pgpool.h */
    bool hides_wal, tries_wal; /* pg_branch_start() sets these; see pg_history.hides_wal */
};

/* The columns of OP_ASK. The last three are there only with pg_hints.uses_agent. The short question ends with
 * ASK_LEVEL, and SHORTCUT_HOLDS with ASK_CHANGES_ROWS. */
enum pg_ask_column {
    ASK_XID,
    ASK_INCARNATION,
    ASK_FOREIGN_SIZE = ASK_INCARNATION, /* in the short question; null if there is an xid */
    ASK_STANDBY_NAMES,
    ASK_LEVEL,
    ASK_CHANGES_ROWS,
    ASK_PID, /* null unless every role may ask the short question */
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
    PREPARE_SENDERS,
    PREPARE_FSYNC,
    PREPARE_HIDES_WARNINGS,
    PREPARE_INCARNATION = PREPARE_HIDES_WARNINGS + 3, /* null without pg_hints.uses_agent or tries_wal */
    PREPARE_CAREFUL_END,
};

void pg_sql_clear(struct pg_command *c);
/* Writes the command of an operation, without PGPOOL_REOPEN. Not for OP_BEGIN, OP_CHECK and OP_STATUS. */
void pg_sql(const struct txn_branch *b, enum branch_op op, const struct pg_hints *hints,
            const struct pg_system *system, struct pg_command *out);
/* Writes SHORTCUT_QUESTION. It scans no locks, and leaves out what never changes in a session. */
void pg_sql_short_question(struct pg_command *out);
/* Writes SHORTCUT_HOLDS, which is the full question without what never changes in a session. */
void pg_sql_holds_question(struct pg_command *out);
/* Writes a small transaction that waits for the synchronous standby, if there is one. When it is over, the
 * standby also has everything that the server had committed before, at this level. */
void pg_sql_confirm(enum pg_level level, struct pg_command *out);

#endif
