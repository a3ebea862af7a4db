/* commit_internal: the functions of each phase, and what they share. */
#ifndef ASSENT_LIBTX_TXN_COMMIT_COMMIT_INTERNAL_H
#define ASSENT_LIBTX_TXN_COMMIT_COMMIT_INTERNAL_H

#include "libtx/txn/commit/commit.h"

/* Defined in commit_internal.c */

/* Ends the phase, and sets the next one from the table, with its deadline. The caller returns to commit_step(),
 * which begins it. Asserts that the table has a row. Without one, a release build reports TX_EINDOUBT, and
 * leaves the prepared branches to recovery. */
void commit_advance(struct commit *c, enum phase_event event);
/* Returns whether a coordinator may have accepted a request to decide or to stage. */
bool commit_was_requested(const struct commit *c);
bool commit_is_committed(const struct commit *c);
/* Returns the time limit of a phase. */
uint32_t commit_phase_timeout_ms(const struct commit *c, enum commit_phase phase);
/* Starts the time limit of the present phase. It ends early at the transaction's deadline (time_limit.h). */
void commit_start_clock(struct commit *c);
/* Writes which limit has ended a phase, as the end of a sentence such as "no answer within 500 ms, see …". */
enum { LIMIT_TEXT_SIZE = 64 };
void commit_name_limit(const struct commit *c, enum commit_phase phase, char out[LIMIT_TEXT_SIZE]);

struct txn_branch *commit_get_branch(const struct commit *c, size_t i);
size_t commit_count(const struct commit *c, enum branch_kind kind, enum branch_state state);
/* Counts the remote branches that take part. They stay ACTIVE in this process: the coordinator asks their
 * agents to prepare and finish them. */
size_t commit_remote(const struct commit *c);
/* Returns whether `b` is a direct branch that is known to have written. */
bool commit_has_written(struct txn_branch *b);
/* Returns whether `b` is a direct branch that is known or expected to have written, so OP_ASK is needless. */
bool commit_writes(const struct commit *c, struct txn_branch *b);
void commit_start(struct commit *c, struct txn_branch *b, enum branch_op op);
/* Sets c->code and c->error, unless an earlier failure has set them. */
void commit_fail(struct commit *c, int code, const char *why);
void commit_fail_branch(struct commit *c, const struct txn_branch *b);
/* Copies the branch's cause to c->ended if it is the first TX_EHEURISTIC, or else the first TX_EHAZARD. */
void commit_note_ended(struct commit *c, const struct txn_branch *b);
/* Takes a reply of COMMIT, if there was one, in a transaction that this client has to roll back. Only an
 * operator can have caused it, so the result is TX_EHEURISTIC. */
void commit_note_forced(struct commit *c);

/* Defined in commit_prepare.c */

/* Chooses the first phase. It skips those before PHASE_VOTE if they have nothing to do. */
void commit_begin(struct commit *c);
void commit_enter_identify(struct commit *c);
bool commit_step_identify(struct commit *c);
void commit_enter_caller(struct commit *c);
bool commit_step_caller(struct commit *c);
void commit_enter_check(struct commit *c);
bool commit_step_check(struct commit *c);

void commit_enter_vote(struct commit *c);
bool commit_step_vote(struct commit *c);
void commit_enter_single(struct commit *c);
bool commit_step_single(struct commit *c);

/* Defined in commit_request.c */

/* Writes the branches that the proposal concerns to `refs`, an array of BRANCH_LIMIT. Returns their number. */
/* Returns whether a branch that is rolled back would be prepared again if an asynchronous standby took over. */
bool commit_may_return(const struct txn_branch *b);
size_t commit_refs(const struct commit *c, enum verdict proposal, struct branch_ref *refs);
/* Builds a WIRE_DECIDE message with all branches that the proposal concerns, but without acknowledgements
 * (session.h). The message borrows `refs`, an array of BRANCH_LIMIT. */
void commit_build_request(struct commit *c, enum verdict proposal, enum wire_wait wait, bool agents_finish,
                          struct branch_ref *refs, struct wire_message *m);
/* Sends WIRE_DECIDE with this proposal to the coordinator. After an error nothing was sent. */
int commit_send_request(struct commit *c, enum verdict proposal, enum wire_wait wait, bool agents_finish,
                        uint64_t deadline_ms, struct tx_error *e);
/* Stores the reply in `c`, and its text in `reason` (TEXT_LIMIT + 1 bytes). Ends the request. */
int commit_read_reply(struct commit *c, char *reason, struct tx_error *e);
/* Like commit_read_reply(), but returns RPC_PENDING until the reply arrives. At the phase's deadline it ends
 * the request and returns TX_ETIMEOUT, without setting `e`. */
int commit_poll_reply(struct commit *c, char *reason, struct tx_error *e);
/* Ends the request, whose result is `rc`. Only this function sets DECISION_REQUESTED. */
void commit_end_request(struct commit *c, int rc);
/* Resends this proposal in the background until a coordinator replies, because the application gets its result
 * now (resends.h). */
void commit_keep_resending(struct commit *c, enum verdict proposal);

/* Defined in commit_decide.c */

/* Acts on the decision, or on its absence. `reason` is set if the request's `rc` is TX_OK, `e` if it is not. */
void commit_follow_decision(struct commit *c, int rc, const char *reason, const struct tx_error *e);
void commit_enter_decide(struct commit *c);
bool commit_step_decide(struct commit *c);
void commit_enter_explain(struct commit *c);
bool commit_step_explain(struct commit *c);

/* Defined in commit_finish.c */

/* Counts a prepared branch that this client has committed, and has it reported if the rest is late. */
void commit_note_committed(struct commit *c, const struct txn_branch *b);
void commit_enter_commit(struct commit *c);
bool commit_step_commit(struct commit *c);
void commit_enter_await(struct commit *c);
bool commit_step_await(struct commit *c);

/* Defined in commit_rollback.c */

/* Counts the branches whose rollback is unconfirmed. */
size_t commit_pending_rollbacks(const struct commit *c);
void commit_enter_rollback(struct commit *c);
bool commit_step_rollback(struct commit *c);
void commit_enter_hand_over(struct commit *c);
bool commit_step_hand_over(struct commit *c);
void commit_enter_session(struct commit *c);
bool commit_step_session(struct commit *c);

#endif
