/* libtx_call: one transaction across services.
 *
 * The caller opens a call, and sends its context with a request. The service joins with that context, works on
 * its own connections, prepares them, and sends its vote with the response. The caller accepts the vote, and
 * commits. Agents finish the service's branches, so the service need keep nothing once it has answered.
 *
 * The guide "One transaction across services" in docs/guide/services.md says when to use this, and has an
 * example in C near its end.
 */
#ifndef LIBTX_CALL_H
#define LIBTX_CALL_H

#include "libtx_step.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Contexts and votes */

/* Contexts and votes are printable ASCII without blanks or commas. Over HTTP they travel in these headers, and
 * over gRPC under the same names in lower case. An HTTP service must also send `Vary: Assent-Context` with
 * every response, and `Cache-Control: no-store` with a vote. */
#define TX_CONTEXT_HEADER "Assent-Context"
#define TX_VOTE_HEADER "Assent-Vote"

/* The caller
 *
 * These functions send no message and never wait, so they have no step-wise form. Any thread may call them,
 * also during an operation, from the transaction's begin until txn_free(). They do not change txn_cause(). */

/* One request to a service. It belongs to its transaction, and is valid until txn_free(). */
typedef struct tx_call tx_call;

/* Opens a call, which you need for each request. From now on the transaction commits only if txn_accept()
 * succeeds for this call. `service` is the name that errors and txadmin show: it has 1 to 63 ASCII letters,
 * digits, underscores, dots and hyphens. In a joined transaction, NULL repeats the service's own name.
 *
 * Do not send the request after any error. Unless its commit or rollback has begun, the transaction can then
 * only be rolled back. Besides TX_ENOMEM, the errors are:
 * TX_EINVAL                     The transaction's commit or rollback has begun, or the name is invalid.
 * TX_EREFUSED                   The transaction would have more than 256 calls.
 * TX_EROLLBACK                  The transaction has failed earlier.
 * TX_EUNREACHABLE, TX_ETIMEOUT  The transaction began without a session. These errors are temporary. */
TX_API TX_MUST_USE int txn_call(txn *t, const char *service, tx_call **out, struct tx_error *error);

/* Returns the context for the request. It admits one join, until the transaction ends or times out. */
TX_API const char *tx_call_context(const tx_call *call);

/* Takes the vote from the service's response. Pass NULL or "" if the response has none. After an error the
 * transaction can only be rolled back, and tx_call_cause() says whether a retry can help. Besides TX_ENOMEM,
 * the errors are:
 * TX_EROLLBACK   The service has refused or could not prepare, and the message says why.
 * TX_EDEADLOCK   The service's part was the victim of a deadlock.
 * TX_EHEURISTIC  The service has refused, but has committed some of its work by itself.
 * TX_EHAZARD     The service has refused, but may have committed some of its work by itself.
 * TX_EPROTO      The vote, or that of a nested call, is missing, damaged, or answers another call. The service
 *                may have committed by itself, so do not run the transaction again.
 * TX_EREFUSED    The transaction would have more than 64 branches, or the call already has another vote.
 * TX_EINVAL      The commit or rollback has begun. */
TX_API TX_MUST_USE int txn_accept(tx_call *call, const char *vote, struct tx_error *error);

/* Reports that the program has not got the call's whole response, or that a proxy answered in the service's
 * place. This withdraws an accepted vote. The commit then fails with `why` in its message. `was_sent` is 0 only
 * if the request has certainly not left, as after a refused connection.
 *
 * The failure counts as temporary only if the request was not sent, the service's last answer to this client
 * had a vote, or the leader has admitted this call's join. Otherwise the service may have committed by itself,
 * without joining. */
TX_API void tx_call_fail(tx_call *call, const char *why, int was_sent);

/* Reports a lost request or response, if the service certainly joins. The commit then fails with `why` in its
 * message, and counts as temporary. A later txn_accept() still counts. Does nothing if the call has a vote. */
TX_API void tx_call_note_lost(tx_call *call, const char *why);

/* Like txn_cause(), for the error of txn_accept(). */
TX_API void tx_call_cause(const tx_call *call, struct tx_cause *cause, size_t size);

/* Reports work that the transaction's rollback cannot undo, such as another transaction that a service has
 * committed for the same request. The transaction can still commit, but none of its errors counts as temporary.
 * A vote passes this on to the caller. */
TX_API void txn_forbid_retry(txn *t);

/* Returns 1 after txn_forbid_retry() for this transaction, or for that of a service whose vote it has taken. It
 * also returns 1 after tx_call_fail() if that service may have committed by itself; the rollback can clear that
 * doubt. */
TX_API int txn_is_retry_forbidden(const txn *t);

/* The service */

/* Joins the caller's transaction, which takes one message to the leader. `callers` lists the names of the keys
 * that may call, separated by commas; NULL admits every client of the group.
 *
 * Use *out like the result of txn_begin(), also for further calls. End it with txn_vote() or txn_rollback(),
 * not with txn_commit(). It takes at most 16 branches of its own, no named lock and no txn_export().
 *
 * *out is set after an error too, so that txn_vote_text() can report the cause to the caller. It is then over,
 * and must be freed. Only after TX_EINVAL and TX_ENOMEM is it NULL. Besides those of txn_begin(), the errors
 * are:
 * TX_EPROTO                     The text is not a context.
 * TX_EDENIED                    The context is forged or belongs to another group, or its caller is not in
 *                               `callers`.
 * TX_EREFUSED                   The request is a duplicate, or the transaction is over or has timed out.
 * TX_ETIMEOUT, TX_EUNREACHABLE  No leader has answered within connect_timeout_ms. */
TX_API TX_MUST_USE int txn_join(tx_client *client, const char *context, const char *callers, txn **out,
                                struct tx_error *error);

/* Ends a joined transaction: prepares the branches that have written, and commits those that have only read.
 * TX_OK is a yes vote, and not a commit: the caller decides later. The errors are TX_EROLLBACK, TX_EDEADLOCK,
 * TX_EHEURISTIC, TX_EHAZARD, TX_EINVAL and TX_ENOMEM, as in txn_commit().
 *
 * The connections are free afterwards. But the library ends a MariaDB connection with a prepared branch, so
 * that an agent can finish the branch, unless tx_conn_keep() has offered it. Open a new connection then. */
TX_API TX_MUST_USE int txn_vote(txn *t, struct tx_error *error);

/* Forbids a joined transaction's yes vote, and gives the caller a reason. Call txn_rollback() next. `cause` may
 * be NULL, which means that a retry cannot help; otherwise pass sizeof *cause as `size`. If the transaction has
 * already failed, that reason stays. Does nothing if it is over, or has an operation in progress. */
TX_API void txn_refuse(txn *t, const char *why, const struct tx_cause *cause, size_t size);

/* Makes the rollback of a joined transaction give a yes vote without branches, as a lookup that finds nothing
 * needs. Call it only if the transaction has written nothing, and then call txn_rollback(). The vote is still a
 * refusal if the transaction has failed, has a remote branch, or a service below it has prepared one. */
TX_API void txn_abstain(txn *t);

/* Returns the vote for the response, valid until txn_free(). Send it after a failure or rollback too. It is
 * NULL until the transaction is over, and for one that was not joined. */
TX_API const char *txn_vote_text(const txn *t);

/* The service, step by step
 *
 * These functions are for a service that uses libtx_step(3). */

/* The step-wise forms of txn_join() and txn_vote(); see txn_start() and txn_start_commit(). The library copies
 * the arguments. They return only TX_EINVAL and TX_ENOMEM themselves. */
TX_API TX_MUST_USE int txn_start_join(tx_client *client, const char *context, const char *callers, txn **out,
                                      struct tx_error *error);
TX_API TX_MUST_USE int txn_start_vote(txn *t, struct tx_error *error);

/* Offers to keep an enlisted connection after the vote, which saves a MariaDB connection its new login. Call it
 * before txn_start_vote(). `pool_size` is the most connections that its pool opens, or 0 for no limit. The
 * library keeps at most half of them at a time. It ignores the offer in all other transactions and databases.
 */
TX_API void tx_conn_keep(tx_conn *conn, unsigned pool_size);

/* Returns 1 if the connection is still enlisted after the vote's TX_DONE. A further operation has then started.
 * Send the vote, free the other connections, and run the steps in the background until the next TX_DONE, whose
 * result is 0. They finish the branch, or ask for TX_CLOSE if the caller has not decided within a second.
 * txn_interrupt() ends that wait early. If you call txn_free() before that TX_DONE, close the connection. */
TX_API int tx_conn_is_kept(const tx_conn *conn);

#ifdef __cplusplus
}
#endif

#endif
