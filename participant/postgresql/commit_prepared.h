/* commit_prepared: looks for a prepared branch in PostgreSQL, commits it, rolls it back, or establishes how it
 * ended; see driver.h.
 *
 * COMMIT PREPARED and ROLLBACK PREPARED work on any connection to the database. Only the branch's owner and
 * superusers may execute them. An agent that is a member of the owner's role must SET ROLE to it first;
 * pg_prepared_xacts shows who the owner is.
 *
 * If the server doesn't find the branch (42704), it may have been committed, rolled back, never prepared, or
 * not be prepared yet. Then pg_xact_status() shows what became of its xid, provided that the xid still means
 * the same transaction (timeline.c). A commit found that way counts only once the standby has it too. The
 * same holds if the server stopped waiting for the standby (standby.c). If a failover undoes a rollback,
 * the rollback is repeated.
 *
 * If a right is missing or the server refuses for another reason, the answer is RM_FAILED, with what to do. If
 * the branch is busy (55000) or the connection breaks, it is RM_UNKNOWN. */
#ifndef ASSENT_PARTICIPANT_POSTGRESQL_COMMIT_PREPARED_H
#define ASSENT_PARTICIPANT_POSTGRESQL_COMMIT_PREPARED_H

#include "participant/postgresql/driver.h"

enum pg_finish_phase {
    PG_FINISH_OWNER,   /* asks which role owns the branch */
    PG_FINISH_COMMAND, /* COMMIT PREPARED or ROLLBACK PREPARED is sent */
    /* The branch is missing after a failover: asks whether its xid still means the same transaction. */
    PG_FINISH_HISTORY,
    PG_FINISH_XID_STATUS, /* the branch is missing: asks what became of its xid */
    PG_FINISH_RESET,      /* returns to the agent's role before a question */
    PG_FINISH_LOOK,       /* only checks whether the branch is prepared */
    PG_FINISH_ONE_PHASE,  /* only asks for the outcome of a commit in one phase */
    PG_FINISH_STANDBY,    /* waits until the standby has the result, too */
};

struct pg_finish {
    struct pg_job job; /* must be first, because it is cast to this struct */
    struct pg_rm *rm;
    struct pg_conn *conn; /* NULL until the pool starts the job */
    enum pg_finish_phase phase;
    bool commit, looked_up, by_application;
    enum pg_level level; /* what a commit must wait for; PG_LEVEL_UNSTATED in other jobs */
    bool sets;           /* SET ROLE or RESET ROLE was sent before the command */
    bool alone;          /* the branch failed in a batch, so it is retried alone */
    unsigned n_batched;  /* number of jobs in `batched`, which this job owns and sends with its own command */
    struct pg_finish *batched[PG_BATCH - 1];
    void (*resume)(struct pg_finish *f); /* the step to run after PG_FINISH_RESET */
    rm_answer_cb done;
    void *arg;
    char gid[GID_SIZE], evidence[EVIDENCE_LIMIT + 1], text[TEXT_LIMIT + 1];
    char owner[PG_USER_SIZE];        /* the role for SET ROLE; "": the agent's own */
    bool by_superuser;               /* the owner may be a superuser */
    char backend[PG_CONDITION_SIZE]; /* PG_FINISH_LOOK: the backend that may still be preparing the branch */
    struct pg_xid_info vote;         /* PG_FINISH_HISTORY, PG_FINISH_XID_STATUS: the contents of `evidence` */
    char xid[PG_XID_SIZE], epoch[PG_EPOCH_SIZE]; /* PG_FINISH_ONE_PHASE: the contents of `evidence` */
};

/* Defined in commit_prepared.c */

/* Asks the server which role has prepared the branch. */
void rm_pg_command_ask_owner(struct pg_finish *f);

#endif
