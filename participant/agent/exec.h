/* exec: handles applications' requests. exec.c executes their statements (WIRE_EXEC), and exec_finish.c ends
 * branches as they ask (WIRE_FINISH).
 *
 * The statements of a branch are numbered. If a number comes again, the agent does not execute the statement
 * again, but repeats its reply.
 *
 * Any client whose key is known may begin a branch. Nobody else may continue or end that branch. allowlist.h
 * says which statements may be executed. The agent writes an audit line for everything that it refuses for
 * these reasons. */
#ifndef ASSENT_PARTICIPANT_AGENT_EXEC_H
#define ASSENT_PARTICIPANT_AGENT_EXEC_H

#include "participant/agent/server.h"

struct agent_branch;

/* Registers a branch's next statement, which the caller executes itself. The first one begins the branch.
 * TX_EUNREACHABLE: the agent doesn't know its group yet; TX_EREFUSED: the transaction is of another group, or
 * the statement is a duplicate; TX_EROLLBACK: the branch is over, or statements before this one never came;
 * TX_EBUSY, TX_ENOTFOUND, TX_EINVAL, TX_ENOMEM. */
int agent_exec_join(struct agent_server *s, const struct wire_exec *x, struct tx_error *e);
/* Whether the application has been silent for too long in this branch. */
bool agent_exec_is_overdue(const struct agent_branch *branch, uint64_t now);
/* Whether the agent may prepare the branch for the client `owner`. False if another client works in the branch,
 * or has prepared it with its last statement. Always true if `owner` is NULL. */
bool agent_exec_may_prepare(const struct agent_branch *branch, const char *owner);
/* Whether an active branch has had all its statements, so that it can end. False: a statement is missing or
 * under way, the last one has failed, or `evidence` belongs to another branch of the same name: after a restart
 * of the agent, a late duplicate of the first statement can begin a branch anew. `evidence` is "statements=<n>
 * mark=<m>" (struct wire_finish). */
bool agent_exec_is_complete(const struct agent_branch *branch, const char *evidence);
/* Answers the application if it waits for the end of this branch (DO_ANSWER). */
void agent_exec_answer_finish(struct agent_branch *branch);

/* For the server */

void agent_exec_send_error(struct agent_server *s, const struct reply_to *to, int code, const char *text);
/* Checks that the branch (may be NULL) belongs to the sender of the current message. TX_EDENIED: another client
 * began it. */
int agent_exec_check_owner(const struct agent_server *s, const struct agent_branch *branch, struct tx_error *e);
/* Writes an audit line about a refusal. */
void agent_exec_log_denial(struct agent_server *s, const char *act, const char *resource, const char *why);

void agent_exec_send_chunk(struct agent_server *s, const struct reply_to *to, const struct wire_chunk *chunk);
void agent_exec_send_rows_error(struct agent_server *s, const struct reply_to *to, int code, const char *text);
/* Answers a duplicate of the newest statement, without executing it again. */
void agent_exec_repeat_reply(struct agent_server *s, struct agent_branch *branch, const struct reply_to *from);
/* Whether statement `number` duplicates the branch's newest one, resent because its reply was lost. A duplicate
 * can also come after the branch has left ACTIVE: the last statement prepared it, or the statement itself ended
 * it, and the reply says why. */
bool agent_exec_is_repeated(const struct agent_branch *branch, uint32_t number);

/* These handle WIRE_EXEC and WIRE_FINISH. The reply goes to `from`, now or later. */
void agent_exec_statement(struct agent_server *s, const struct wire_exec *x, const struct reply_to *from);
void agent_exec_finish(struct agent_server *s, const struct wire_finish *f, const struct reply_to *from);

/* For exec_finish.c */

/* Sends the message, or an error if it cannot be encoded. */
void agent_exec_reply(struct agent_server *s, const struct reply_to *to, const struct wire_message *m);
/* Checks that this agent works for the transaction's group. TX_EUNREACHABLE: it doesn't know its group yet;
 * TX_EREFUSED: it works for another one. */
int agent_exec_admit(const struct agent_server *s, const struct txid *id, struct tx_error *e);
/* Makes the sender of the current message the branch's owner, unless the branch has one. A branch that no
 * application has used gets no owner. */
void agent_exec_take_ownership(const struct agent_server *s, struct agent_branch *branch);

#endif
