/* exec: a running branch on its PostgreSQL connection, from the first statement to the vote; see driver.h.
 *
 *   exec … exec ─┬─▶ prepare:   writes or locks?  ─▶ neither: COMMIT (read-only)
 *                │                               └─▶ ask for the evidence, and PREPARE TRANSACTION
 *                ├─▶ evidence:  ask for xid and epoch ─▶ one phase: COMMIT
 *                └─▶ abandon:   ROLLBACK
 *
 * If the statements and their tags show that the branch has written, prepare skips the first question. If the
 * last statement writes, it is sent together with PREPARE TRANSACTION.
 *
 * A branch that only reads is not prepared, because PREPARE TRANSACTION refuses transactions that have read
 * certain objects, such as a foreign table.
 *
 * The agent gets the evidence before it sends COMMIT, or in one round trip with PREPARE TRANSACTION. So it can
 * establish the outcome even if the answer is lost. If the connection breaks before PREPARE or COMMIT was sent,
 * the branch is certainly rolled back; later the outcome is unknown (PostgreSQL 15 manual, "PREPARE
 * TRANSACTION"). */
#ifndef ASSENT_PARTICIPANT_POSTGRESQL_EXEC_H
#define ASSENT_PARTICIPANT_POSTGRESQL_EXEC_H

#include "participant/postgresql/driver.h"
#include "participant/postgresql/transcript.h"
#include "participant/rm/branch.h"

struct pg_branch {
    struct pg_operation op; /* must be first, because it is cast to this struct */
    struct pg_rm *rm;
    struct pg_conn *conn; /* NULL while the branch has no connection */
    enum rm_branch_phase phase;
    bool votes;    /* the present statement is the last, and PREPARE TRANSACTION was sent with it */
    bool prepared; /* the last statement has prepared the branch, and prepare() has not been called yet */
    bool undoes;   /* ROLLBACK PREPARED is sent */
    bool
        awaits_standby; /* RM_BRANCH_PREPARING: the branch is prepared, and waits for an asynchronous standby */
    bool describes;     /* the present statement has types to check, so common.statement keeps a copy of it */
    bool watches;       /* the present statement was sent between two readings of PG_WATCH_SQL */
    bool clean;         /* the session has been reset already */
    bool writes;        /* the present statement writes, judging by its text */
    bool wrote;         /* an earlier statement has written */
    bool has_ended;     /* a statement of the present batch has ended the transaction */
    enum pg_statement statement; /* the kind of the present statement, or the most dangerous one of its batch */
    struct pg_transcript transcript;
    struct rm_branch_common common;
    char gid[GID_SIZE], text[TEXT_LIMIT + 1];
    /* The SQL condition that identifies the branch's backend. It is kept after the connection is gone, so that
     * find_prepared() can ask whether the backend still exists. */
    char backend[PG_CONDITION_SIZE];
};

/* The positions of the results of a request that prepares the branch, counted from the end. */
enum { VOTE_RESET, VOTE_PREPARE, VOTE_EVIDENCE, VOTE_RESULTS };

static inline const PGresult *rm_pg_vote_result(const struct pg_reply *reply, int from_last)
{
    return rm_pg_result(reply, reply->n - 1 - from_last);
}

#endif
