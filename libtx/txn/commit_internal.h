/* commit_internal: declarations that the finish*.c files share. commit.c (the state machine, rollback) calls
 * the phases: commit_prepare.c (branches that the application has ended itself), commit_prepare.c (phase one),
 * parallel_commit.c (parallel commit) and commit_decide.c (the decision and phase two). All of them use
 * commit_internal.c.
 */
#ifndef ASSENT_LIBTX_TXN_COMMIT_INTERNAL_H
#define ASSENT_LIBTX_TXN_COMMIT_INTERNAL_H

#include "libtx/txn/commit.h"

/* Defined in commit_internal.c */

/* Sets the next phase and its deadline. Every change of phase goes through here. The caller returns to
 * finish_step(), which begins the phase. */
void finish_enter(struct finish *f, enum finish_phase phase);
/* Returns the time limit of a phase. */
uint32_t finish_timeout_ms(const struct finish *f, enum finish_phase phase);
/* Returns the time limit of PHASE_CONFIRM. */
uint32_t finish_confirm_ms(const struct finish *f);

struct txn_branch *finish_branch(const struct finish *f, size_t i);
size_t finish_count(const struct finish *f, enum branch_kind kind, enum branch_state state);
/* Counts the remote branches that take part. They stay ACTIVE in this process: the coordinator asks their
 * agents to prepare and finish them. */
size_t finish_remote(const struct finish *f);
/* Returns whether `b` is a direct branch that is known or expected to have written, so OP_ASK is needless. */
bool finish_writes(const struct finish *f, struct txn_branch *b);
void finish_start(struct finish *f, struct txn_branch *b, enum branch_op op);
/* Sets f->code and f->error, unless an earlier failure has set them. */
void finish_fail(struct finish *f, int code, const char *why);
void finish_fail_branch(struct finish *f, const struct txn_branch *b);
/* Copies the branch's cause to f->ended if it is the first TX_EHEURISTIC, or else the first TX_EHAZARD. */
void finish_note_ended(struct finish *f, const struct txn_branch *b);

/* Defined in commit_prepare.c */

/* Chooses the first phase. That is PHASE_LOOK if a connection may no longer hold its branch. */
void finish_begin(struct finish *f);
void finish_enter_look(struct finish *f);
bool finish_step_look(struct finish *f);

/* Defined in commit_prepare.c */

void finish_enter_vote(struct finish *f);
bool finish_step_vote(struct finish *f);
void finish_enter_single(struct finish *f);
bool finish_step_single(struct finish *f);

/* Defined in parallel_commit.c */

/* Returns whether the transaction can use parallel commit. */
bool finish_can_stage(struct finish *f);
void finish_enter_stage(struct finish *f);
bool finish_step_stage(struct finish *f);
void finish_enter_confirm(struct finish *f);
bool finish_step_confirm(struct finish *f);
void finish_enter_unstage(struct finish *f);
bool finish_step_unstage(struct finish *f);

/* Defined in commit_decide.c */

/* Builds a WIRE_DECIDE message with all branches that the verdict concerns, but without acknowledgements
 * (session.h). The message borrows `refs`, an array of BRANCH_LIMIT. */
void finish_request(struct finish *f, enum verdict verdict, enum wire_wait wait, bool agents_finish,
                    struct branch_ref *refs, struct wire_message *m);
/* Sends WIRE_DECIDE with this verdict to the coordinator. After an error nothing was sent. */
int finish_ask(struct finish *f, enum verdict verdict, enum wire_wait wait, bool agents_finish,
               uint64_t deadline_ms, struct tx_error *e);
/* Stores the answer to finish_ask() in `f`, and its text in `reason` (TEXT_LIMIT + 1 bytes). Ends the call.
 */
int finish_answer(struct finish *f, char *reason, struct tx_error *e);
/* Ends the call that finish_ask() began. `rc` is the call's result. */
void finish_asked(struct finish *f, int rc);
/* Resends this verdict in the background until a coordinator answers it, because the application gets its
 * result now (session.h). */
void finish_keep_resending(struct finish *f, enum verdict verdict);
void finish_enter_explain(struct finish *f);
bool finish_step_explain(struct finish *f);
/* Acts on the result of finish_answer() or finish_ask(). `reason` is set if rc is TX_OK, `e` if it is not. */
void finish_apply_answer(struct finish *f, int rc, const char *reason, const struct tx_error *e);

void finish_enter_decide(struct finish *f);
bool finish_step_decide(struct finish *f);
void finish_enter_carry_out(struct finish *f);
bool finish_step_carry_out(struct finish *f);
void finish_enter_await(struct finish *f);
bool finish_step_await(struct finish *f);

#endif
