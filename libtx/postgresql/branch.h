/* branch: the rules of a direct PostgreSQL branch: what to execute for an operation, and what the response
 * means. They do no I/O. libpq.c executes the commands with libpq, and steps.c hands them to the caller's
 * own driver.
 *
 * A driver's link must begin with a struct pg_branch.
 */
#ifndef ASSENT_LIBTX_POSTGRESQL_BRANCH_H
#define ASSENT_LIBTX_POSTGRESQL_BRANCH_H

#include "libtx/postgresql/pgpool.h"
#include "libtx/postgresql/shortcut.h"
#include "libtx/postgresql/standby.h"

#define PG_ENDED_REMEDY "; leave COMMIT and ROLLBACK to libtx"

/* What has become of an enlisted transaction. */
enum pg_fate {
    PG_HELD,        /* the connection is in the transaction, which may have failed */
    PG_DOUBTFUL,    /* somebody sent ROLLBACK or ROLLBACK TO SAVEPOINT; only PG_MARKER shows which */
    PG_ROLLED_BACK, /* the transaction was rolled back; the connection may be in another one */
    PG_OVERRUN,     /* it was rolled back, and later statements may have committed by themselves */
    PG_COMMITTED,   /* somebody committed the transaction; the connection may be in another one */
    PG_UNKNOWN,     /* the transaction has ended, but libtx cannot find out how */
};

/* What a session's earlier commits have shown; initially zero. */
struct pg_history {
    struct shortcuts shortcuts;
    bool is_direct;  /* no pooler stands between; see server.h */
    bool was_reader; /* the last lone branch that had to be asked would have passed SHORTCUT_READER */
    /* The full question renews these every minute. A session does not outlive its server's incarnation, but an
     * operator can change that text. An outdated one makes a lost commit unknown, and never wrong. */
    uint64_t until_ms;
    bool needs_full; /* the short question has not sufficed for a branch without an xid */
    char incarnation[PG_COLUMN_SIZE], identity[PG_IDENTITY_SIZE];
    /* Only an error shows that a server hides its WAL (postgresql.h). So the first OP_ASK and the first
     * OP_PREPARE are trials: the driver sends SHORTCUT_SAVE before them. */
    bool hides_wal;
    bool hides_identity;    /* the role may not read the identity; only libpq.c can do without it */
    unsigned passed_trials; /* one bit for each enum branch_op */
};

struct pg_branch {
    /* The driver sets these four before pg_branch_start(). The first three belong to the connection, and are
     * borrowed until the transaction is over. */
    struct pg_system *system;
    struct pg_history *history;
    struct pg_session *session;
    struct pg_hints hints;

    enum pg_shortcut shortcut; /* of the present command */
    bool must_undo;            /* a shortcut has missed, so SHORTCUT_UNDO must precede the next command */
    bool was_asked;
    struct pgpool_probe probe;
    bool must_end_standby; /* the present command has PGPOOL_REOPEN */

    enum pg_level level;   /* from OP_ASK or OP_PREPARE */
    bool confirming;       /* OP_COMMIT: committed, but the synchronous standby may not have it yet */
    bool may_miss_standby; /* COMMIT PREPARED would not wait long enough for the standby, or nobody would see
                              the warning that the server stopped waiting */
    enum pg_standby_stage standby_stage; /* of the present command */
    enum pg_standby_step standby_step;   /* what must follow that command */
    bool is_streamed;                    /* the vote has PG_LEVEL_STREAMED */
    char xid[PG_XID_SIZE];
    char incarnation[PG_COLUMN_SIZE]; /* the server's incarnation when it issued the xid, see postgresql.h */
    char identity[PG_IDENTITY_SIZE];  /* with hints.uses_agent: the database in which it did so */
};

/* Returns TX_EINVAL if libtx cannot work with a server of this version. */
int pg_check_version(int version, struct tx_error *e);
/* Sets b->cause and b->detail from the response to an operation that has failed. */
void pg_branch_explain(struct txn_branch *b, const struct pg_response *r);
/* Makes the branch known to deadlock detection. */
void pg_branch_list(struct txn_branch *b, const struct pg_session *session, int pid, bool is_recovering);

/* Implements branch_driver.expects_reader, for a driver that takes shortcuts. */
bool pg_expects_reader(const struct pg_history *h);

/* Begins b->op, which is none of OP_BEGIN, OP_CHECK and OP_STATUS. Returns false if there is nothing to
 * execute; then b->answer is set. */
bool pg_branch_start(struct txn_branch *b, struct pg_command *out);
/* Returns true if the operation needs a further command after this response. */
bool pg_branch_continue(struct txn_branch *b, const struct pg_response *r, struct pg_command *out);
/* Returns whether a trial may have failed because the server hides its WAL. The driver must then find out
 * whether the savepoint still exists: a failure of PREPARE TRANSACTION itself has ended the transaction. If it
 * exists, the driver calls pg_branch_repeat_without_wal() instead of pg_branch_take(). */
bool pg_branch_suspects_hidden_wal(const struct txn_branch *b, const struct pg_response *r);
/* `is_undone`: the driver has returned to the savepoint. */
void pg_branch_repeat_without_wal(struct txn_branch *b, bool is_undone);
/* Takes the operation's response. Sets b->answer, and b->cause after a failure. Call pg_standby_follow() next.
 */
void pg_branch_take(struct txn_branch *b, const struct pg_response *r);

/* Sets b->cause for an operation that succeeded, although the synchronous standby may lack it. */
void pg_branch_explain_unconfirmed(struct txn_branch *b);
/* Sets b->cause after OP_STATUS has established that the server did not commit. */
void pg_branch_explain_uncommitted(struct txn_branch *b);
/* Sets b->cause for a branch that somebody else has ended. Does nothing for PG_HELD. */
void pg_branch_explain_fate(struct txn_branch *b, enum pg_fate fate);

#endif
