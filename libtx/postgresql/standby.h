/* standby: makes a direct branch wait for asynchronous standbys; see postgresql_standby.h. Pure.
 *
 * If the session is known to have a standby, the wait shares one request with PREPARE TRANSACTION. A request of
 * its own would need another of a pooler's sessions, which may all be waiting for the branch's locks. For that
 * reason a connection that has seen a standby at its start examines the senders before its first vote.
 *
 *   examine ─▶ PREPARE; wait               a standby was there from the start
 *              PREPARE ─▶ examine ─▶ wait  a standby has connected later
 *              COMMIT PREPARED ─▶ wait     no agent runs that could do this wait for the leader
 */
#ifndef ASSENT_LIBTX_POSTGRESQL_STANDBY_H
#define ASSENT_LIBTX_POSTGRESQL_STANDBY_H

#include "libtx/postgresql/reply.h"
#include "libtx/postgresql/sql.h"

enum pg_standby_stage {
    STANDBY_IS_OVER,
    STANDBY_EXAMINES_FIRST,
    STANDBY_WAITS_IN_VOTE,
    STANDBY_EXAMINES_AFTER,
    STANDBY_WAITS_AFTER,
};

/* If the operation must examine the senders first, writes that command and returns true. */
bool pg_standby_precede(struct txn_branch *b, struct pg_command *out);
/* Adds the wait to the command of OP_PREPARE, if the session needs it. */
void pg_standby_extend(struct txn_branch *b, struct pg_command *vote);
/* Takes the columns of a vote. Returns whether its evidence needs PG_LEVEL_STREAMED. */
bool pg_standby_note_vote(struct txn_branch *b, const struct pg_response *r);
/* Returns whether the branch is prepared or may be, and the response's error comes from the wait. */
bool pg_standby_has_failed(struct txn_branch *b, const struct pg_response *r);
/* Returns false if the response is for the operation itself. Otherwise sets b->answer, and b->cause after a
 * failure. */
bool pg_standby_take(struct txn_branch *b, const struct pg_response *r);
/* Call it when the operation has its answer. Returns true if a further command must succeed first. */
bool pg_standby_follow(struct txn_branch *b, struct pg_command *out);

#endif
