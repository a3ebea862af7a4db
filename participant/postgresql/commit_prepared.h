/* commit_prepared: an operation that finds a prepared branch in PostgreSQL, commits it, rolls it back, or
 * establishes how it ended. driver.h declares the functions that start one. Only these files use this header:
 *
 *   commit_prepared.c    starts the operation, sends the command, and passes each reply to its phase
 *   prepared_owner.c     finds the role that may send the command
 *   prepared_outcome.c   asks what became of the branch
 *
 * If a right is missing or the server refuses for another reason, the answer is RM_FAILED, with what to do. If
 * the branch is busy (55000) or the connection breaks, it is RM_UNKNOWN. */
#ifndef ASSENT_PARTICIPANT_POSTGRESQL_COMMIT_PREPARED_H
#define ASSENT_PARTICIPANT_POSTGRESQL_COMMIT_PREPARED_H

#include "libtx/shared/db/identity.h"
#include "participant/postgresql/driver.h"

enum { COMMAND_SQL_SIZE = GID_SIZE + 32 };

enum pg_commit_prepared_phase {
    PHASE_OWNER,   /* asks which role owns the branch */
    PHASE_COMMAND, /* COMMIT PREPARED or ROLLBACK PREPARED is sent */
    /* The branch is missing after a failover: asks whether its xid still means the same transaction. */
    PHASE_HISTORY,
    PHASE_MARKER,     /* asks the markers instead, because there is no history */
    PHASE_XID_STATUS, /* the branch is missing: asks what became of its xid */
    PHASE_RESET,      /* returns to the agent's role before a question */
    PHASE_FIND,       /* only checks whether the branch is prepared */
    PHASE_DATABASE,   /* checks that a client's delegation is about this database */
    PHASE_ONE_PHASE,  /* only asks for the outcome of a commit in one phase */
    PHASE_STANDBY,    /* waits until the standby has the result, too */
};

/* How the agent chose the role in which it sends the command. */
enum pg_owner_source {
    OWNER_GUESSED,
    OWNER_CACHED, /* pg_rm.sole_owner; wrong if the branch is newer than that, or is the agent's own */
    OWNER_READ,
    OWNER_MISSING, /* pg_prepared_xacts did not list the branch */
};

struct pg_commit_prepared {
    struct pg_operation op; /* must be first, because it is cast to this struct */
    struct pg_rm *rm;
    struct pg_conn *conn; /* NULL until the pool starts the operation */
    enum pg_commit_prepared_phase phase;
    enum pg_owner_source owner_source;
    bool commit, by_application;
    enum pg_level level;   /* what a commit must wait for; PG_LEVEL_UNSTATED in other operations */
    bool awaits_streaming; /* PHASE_STANDBY covers an asynchronous standby too */
    bool sets;             /* SET ROLE or RESET ROLE was sent before the command */
    bool alone;            /* the branch failed in a batch, so it is retried alone */
    unsigned n_batched;    /* entries in `batched`; this operation owns them, and sends them with its command */
    struct pg_commit_prepared *batched[PG_BATCH - 1];
    void (*resume)(struct pg_commit_prepared *p); /* the step to run after PHASE_RESET */
    rm_answer_cb done;
    void *arg;
    char gid[GID_SIZE], evidence[EVIDENCE_LIMIT + 1], text[TEXT_LIMIT + 1];
    char owner[PG_USER_SIZE];        /* the role for SET ROLE; "": the agent's own */
    bool by_superuser;               /* the owner may be a superuser, or has been dropped */
    char backend[PG_CONDITION_SIZE]; /* PHASE_FIND: the backend that may still be preparing the branch */
    struct pg_xid_info vote;         /* the contents of a prepared branch's `evidence` */
    bool is_unproven; /* PHASE_XID_STATUS: the xid may mean another transaction; `text` says why */
    char xid[PG_XID_SIZE], epoch[PG_EPOCH_SIZE]; /* PHASE_ONE_PHASE: the contents of `evidence` */
    char identity[PG_IDENTITY_SIZE];             /* the database that a client's delegation names */
    bool only_confirms;                          /* the client's delegation is DELEGATION_OP_CONFIRM */
};

/* commit_prepared.c */

/* Gives the connection back, answers, and frees `p`. */
void commit_prepared_end(struct pg_commit_prepared *p, enum rm_outcome outcome, const char *text);
/* If the branch has no evidence yet, makes it from its PG_PREPARED_ROW. */
void commit_prepared_take_evidence(struct pg_commit_prepared *p, const PGresult *r);
/* Writes the branch's COMMIT PREPARED or ROLLBACK PREPARED. */
void commit_prepared_format(const struct pg_commit_prepared *p, char out[COMMAND_SQL_SIZE]);
/* Sends the batch's commands, and any change of role or level, in one round trip. Each command is a transaction
 * of its own. */
void commit_prepared_send_commands(struct pg_commit_prepared *p);

/* prepared_owner.c */

/* Writes the SET ROLE or RESET ROLE for p->owner. */
void commit_prepared_format_role(const struct pg_commit_prepared *p, char *out, size_t size);
/* Guesses that this branch has the same owner as the one finished last. The guess is made only when the branch
 * gets a connection, so that thousands of queued branches benefit from the first one's look-up. */
void commit_prepared_guess_owner(struct pg_commit_prepared *p);
/* If the connection has an application's role, sends RESET ROLE, returns true, and calls `resume` later. Call
 * it before a query, because an application's role may lack the rights. */
bool commit_prepared_reset_role(struct pg_commit_prepared *p, void (*resume)(struct pg_commit_prepared *p));
/* Asks the server which role has prepared the branch. */
void commit_prepared_ask_owner(struct pg_commit_prepared *p);
/* Takes the reply to commit_prepared_ask_owner(), and sends the command as that owner. */
void commit_prepared_take_owner(struct pg_commit_prepared *p, const struct pg_reply *reply);
/* Handles a command that was denied for lack of a privilege. Retries as the branch's owner, and if that fails
 * too, reports the remedy. It never advises making the agent a superuser. */
void commit_prepared_refused(struct pg_commit_prepared *p, const PGresult *r);
/* Notes which role the connection has now. If that is uncertain, the connection is not used again. */
void commit_prepared_note_role(struct pg_commit_prepared *p, const struct pg_reply *reply);

/* prepared_outcome.c
 *
 * Each "ask" sends a question. The "take" beside it gets the reply, and ends the operation or asks further. */

void commit_prepared_ask_standby(struct pg_commit_prepared *p);
void commit_prepared_take_standby(struct pg_commit_prepared *p, enum pg_standby standby);
void commit_prepared_ask_status(struct pg_commit_prepared *p);
void commit_prepared_take_one_phase_status(struct pg_commit_prepared *p, const PGresult *r);
void commit_prepared_ask_database(struct pg_commit_prepared *p);
void commit_prepared_take_database(struct pg_commit_prepared *p, const PGresult *r);
void commit_prepared_ask_prepared(struct pg_commit_prepared *p);
void commit_prepared_take_prepared(struct pg_commit_prepared *p, const struct pg_reply *reply);

/* Handles SQLSTATE 42704: the branch is finished already, or was never prepared. */
void commit_prepared_not_there(struct pg_commit_prepared *p);
/* These take the replies to the questions that follow from commit_prepared_not_there(). */
void commit_prepared_take_history(struct pg_commit_prepared *p, const PGresult *r);
void commit_prepared_take_markers(struct pg_commit_prepared *p, const struct pg_reply *reply);
void commit_prepared_take_xid_status(struct pg_commit_prepared *p, const PGresult *r);

#endif
