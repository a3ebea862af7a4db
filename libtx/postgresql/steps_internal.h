/* steps_internal: the state that steps.c, steps_begin.c and steps_fate.c share. */
#ifndef ASSENT_LIBTX_POSTGRESQL_STEPS_INTERNAL_H
#define ASSENT_LIBTX_POSTGRESQL_STEPS_INTERNAL_H

#include "libtx/postgresql/guard.h"
#include "libtx/postgresql/steps.h"
#include "libtx/postgresql/track.h"
#include "libtx/txn/requests/delegation.h"

enum steps_stage {
    STAGE_OVER,    /* b->answer is set */
    STAGE_SESSION, /* OP_BEGIN asks which session the connection leads to */
    STAGE_OPEN,    /* OP_BEGIN sends BEGIN by itself */
    STAGE_PROBE,   /* OP_BEGIN looks for Pgpool-II */
    STAGE_BEGIN,
    STAGE_UNDO_BEGIN,       /* the server has refused, and may be in a failed transaction */
    STAGE_CHECK,            /* see PGPOOL_CHECK */
    STAGE_SAVE,             /* a trial's savepoint, for a driver that cannot send it with the columns */
    STAGE_UNDO_TRIAL,       /* see pg_branch_suspects_hidden_wal() */
    STAGE_COLUMNS,          /* the command's columns, for a driver that returns no value from a script */
    STAGE_COMMAND,          /* the command, or the rest of it */
    STAGE_SHOW,             /* pg_command.shows_level */
    STAGE_FOLLOW,           /* see pg_standby_follow() */
    STAGE_GUARDED_ROLLBACK, /* see guard_rollback_sql() */
    STAGE_ROLLBACK,
    STAGE_END_STANDBY, /* b->answer is set; see pgpool.h */
    STAGE_FATE,        /* somebody else has ended the branch; asks how */
    STAGE_CONFIRM,     /* the agent waits for the synchronous standby */
    STAGE_LOOK_UP,     /* the agent finds out what became of a lost COMMIT */
};

/* What a tx_conn remembers. */
struct steps_memory {
    struct pg_session session;
    struct pg_system system;
    int version;        /* 0: libtx must ask for it and `allows_token` before the next begin */
    bool allows_token;  /* see GUARD_ALLOWS_TOKEN */
    bool is_recovering; /* when libtx last asked */
    struct pg_history history;
    struct pg_track track; /* of the present branch, from tx_conn_note_result() */
};

struct steps_link {
    struct pg_branch branch; /* must be first */
    const struct txn_branch *owner;
    enum steps_stage stage;
    uint64_t deadline_ms;
    bool has_opened;            /* STAGE_OPEN has succeeded */
    bool has_session;           /* STAGE_SESSION has succeeded */
    bool has_started_end;       /* an operation has followed OP_BEGIN */
    bool has_begun;             /* the begin script has succeeded */
    bool has_delegation_failed; /* the branch's cause has that delegation's error */
    bool is_adopted;            /* its marker was set after some of its work */
    bool has_savepoint;         /* a prepared question has left SHORTCUT_SAVEPOINT */
    bool is_copied;             /* the reply has the output of a COPY */
    bool has_setting;           /* an announced statement may have changed a setting of the session */
    /* These four matter only with TXN_ANNOUNCED. */
    bool has_statement;
    bool has_stray;       /* a statement was announced during the commit */
    bool may_write;       /* by the text of a statement */
    enum pg_block status; /* after the last statement */
    enum guard_finding found;
    struct guard_mark mark;
    struct delegation_target
        target; /* `backend` and `stamp` never change after OP_BEGIN, so any thread may read them */
    struct pg_command command;
    struct pg_response response;
    struct delegation delegation;
};

static inline struct steps_memory *steps_memory(const struct txn_branch *b)
{
    return (struct steps_memory *)b->exchange->conn->memory;
}

static inline bool steps_can(const struct txn_branch *b, enum tx_ability ability)
{
    return (b->exchange->conn->abilities & ability) != 0;
}

static inline bool steps_has_flag(const struct txn_branch *b, unsigned any)
{
    return (b->exchange->flags & any) != 0;
}

static inline void steps_send(struct txn_branch *b, enum steps_stage stage, enum tx_action action,
                              const char *sql)
{
    ((struct steps_link *)b->link)->stage = stage;
    conn_send(b, action, sql);
}

static inline void steps_end(struct txn_branch *b, enum branch_answer answer)
{
    ((struct steps_link *)b->link)->stage = STAGE_OVER;
    b->answer = answer;
}

/* steps.c */

/* Sends a single SELECT so that it reaches the primary. */
void steps_send_query(struct txn_branch *b, enum steps_stage stage, const char *select);
/* Like pg_steps_read(), for the branch's response. Closes a lost connection. */
bool steps_read(struct txn_branch *b, const struct conn_reply *reply, bool has_row);

/* steps_begin.c */

/* Starts OP_BEGIN, and takes the replies of its stages. */
void steps_start_begin(struct txn_branch *b);
void steps_take_session(struct txn_branch *b, const struct conn_reply *reply);
void steps_take_open(struct txn_branch *b, const struct conn_reply *reply);
void steps_take_probe(struct txn_branch *b, const struct conn_reply *reply);
void steps_take_begin(struct txn_branch *b, const struct conn_reply *reply);
void steps_take_undo_begin(struct txn_branch *b, const struct conn_reply *reply);
const char *steps_announce(struct tx_conn *conn, const char *sql);

/* steps_fate.c */

/* Starts OP_ROLLBACK, and takes the replies of its stages. */
void steps_roll_back(struct txn_branch *b);
void steps_take_rollback(struct txn_branch *b, const struct conn_reply *reply);
void steps_take_fate(struct txn_branch *b, const struct conn_reply *reply);
/* Call it when the connection is lost inside the branch. Replaces b->cause if the application may have
 * committed something. */
void steps_explain_loss(struct txn_branch *b);

#endif
