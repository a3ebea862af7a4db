/* exec: the applications' side of the agent. It listens on a channel, executes statements (WIRE_EXEC),
 * and ends branches as their applications ask (WIRE_FINISH).
 *
 * The statements of a branch are numbered. If a number comes again, the agent does not execute the statement
 * again, but repeats its reply. Large statements and replies travel in chunks (wire_chunk.h).
 *
 * Any client whose key is known may begin a branch. Nobody else may continue or end that branch. allowlist.h
 * says which statements may be executed. The agent writes an audit line for everything that it refuses for
 * these reasons. Until the coordinator has sent the clients' keys, the agent reads nothing from the channel, so
 * that callers wait instead of being refused.
 */
#ifndef ASSENT_PARTICIPANT_AGENT_EXEC_H
#define ASSENT_PARTICIPANT_AGENT_EXEC_H

#include <uv.h>

#include "libtx/shared/net/channel.h"
#include "libtx/shared/protocol/wire.h"
#include "libtx/shared/util/buf.h"
#include "participant/agent/auth.h"
#include "participant/agent/chunks.h"

struct agent;
struct agent_branch;

struct statements {
    struct agent *agent;
    struct channel channel;
    struct channel_security security;
    uv_poll_t poll;
    struct chunk_store chunk_store;
    uv_timer_t expiry; /* runs while the chunk store holds messages, to drop idle ones */
    bool listening;
    uint64_t opened_ms; /* when statements_open() was called */
    /* The key and the name of the client whose message is being handled. NULL: the message came in clear text,
     * or the request comes from this program itself. */
    const uint8_t *key;
    const char *who;
    bool binary; /* the client accepts values that contain zero bytes, and a reply in chunks */
    struct log_limiter denials, malformed;
    struct buf out;
    struct wire_scratch *scratch;
    const char **values; /* memory for VALUE_LIMIT values */
    unsigned asking;     /* number of FINISH_STATUS requests under way */
};

/* Listens on `address`, unless that is NULL. Errors: TX_EINVAL, TX_EIO, TX_ENOMEM. */
int statements_open(struct statements *s, struct agent *a, const char *address, struct tx_error *e);
/* Starts to read requests. Call it when the clients' keys are known; further calls do no harm. */
void statements_begin(struct statements *s);
/* Closes the connections of a client that has been removed. */
void statements_drop(struct statements *s, const uint8_t key[KEY_SIZE]);
void statements_close(struct statements *s);
void statements_release(struct statements *s);
/* Registers a branch's next statement, which the caller executes itself. The first one begins the branch.
 * TX_EUNREACHABLE: the agent doesn't know its group yet; TX_EREFUSED: the transaction is of another group, or
 * the statement is a duplicate; TX_EROLLBACK: the branch is over, or statements before this one never came;
 * TX_EBUSY, TX_ENOTFOUND, TX_EINVAL, TX_ENOMEM. */
int statements_join(struct statements *s, const struct wire_exec *x, struct tx_error *e);
/* Whether the application has been silent for too long in this branch. */
bool statements_overdue(const struct agent_branch *branch, uint64_t now);
/* Whether the agent may prepare the branch for the client `owner`. False if another client works in the branch,
 * or has prepared it with its last statement. Always true if `owner` is NULL. */
bool statements_may_prepare(const struct agent_branch *branch, const char *owner);
/* Whether an active branch has had all its statements, so that it can end. False: a statement is missing or
 * under way, the last one has failed, or `evidence` belongs to another branch of the same name: after a restart
 * of the agent, a late duplicate of the first statement can begin a branch anew. `evidence` is "statements=<n>
 * mark=<m>" (struct wire_finish). */
bool statements_complete(const struct agent_branch *branch, const char *evidence);
/* Answers the application if it waits for the end of this branch (DO_ANSWER). */
void statements_answer(struct agent_branch *branch);

/* The functions below are private to the statements*.c files. */

void statements_error(struct statements *s, const struct reply_to *to, int code, const char *text);
/* Checks that this agent works for the transaction's group. TX_EUNREACHABLE: it doesn't know its group yet;
 * TX_EREFUSED: it works for another one. */
int statements_admit(const struct statements *s, const struct txid *id, struct tx_error *e);
/* Checks that the branch (may be NULL) belongs to the sender of the current message. TX_EDENIED: another client
 * began it. */
int statements_check_owner(const struct statements *s, const struct agent_branch *branch, struct tx_error *e);
/* Writes an audit line about a refusal. */
void statements_denied(struct statements *s, const char *act, const char *resource, const char *why);

void statements_send_chunk(struct statements *s, const struct reply_to *to, const struct wire_chunk *chunk);
void statements_rows_error(struct statements *s, const struct reply_to *to, int code, const char *text);
/* Answers a duplicate of the newest statement, without executing it again. */
void statements_repeat(struct statements *s, struct agent_branch *branch, const struct reply_to *from);
/* Whether statement `number` duplicates the branch's newest one, resent because its reply was lost. A duplicate
 * can also come after the branch has left ACTIVE: the last statement prepared it, or the statement itself ended
 * it, and the reply says why. */
bool statements_is_repeated(const struct agent_branch *branch, uint32_t number);

void statements_exec(struct statements *s, const struct wire_exec *x, const struct reply_to *from);
void statements_finish(struct statements *s, const struct wire_finish *f, const struct reply_to *from);

#endif
