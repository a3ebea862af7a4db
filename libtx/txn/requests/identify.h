/* identify: refuses a connection that was enlisted under another resource's name. Otherwise the branch would be
 * prepared in one database, and the agent that finishes abandoned branches would look for it in another.
 *
 * It also refuses one that leads to a copy of the resource's server. Only the time of its start distinguishes a
 * PostgreSQL server from a copy. A restart or a failover changes that too, so only a new answer counts.
 *
 * And it refuses a server that does not force its writes, unless the agent says that the resource allows that.
 *
 * The driver knows which database a connection leads to. The group knows which one the resource's agent serves;
 * the client asks it once a minute. If nobody can answer, the transaction continues without this check.
 *
 * During a drain the leader refuses the request. So a client that has been refused asks before each commit.
 */
#ifndef ASSENT_LIBTX_TXN_REQUESTS_IDENTIFY_H
#define ASSENT_LIBTX_TXN_REQUESTS_IDENTIFY_H

#include "libtx/txn/core/txn.h"

enum { IDENTIFY_WAIT_MS = 1000 }; /* how long the client waits for an answer */

/* Returns a branch about whose resource the client should ask before the commit, or NULL. */
struct txn_branch *identify_find_due(const struct txn *t);
/* Asks which database the resource's agent serves. If this returns true, call identify_take() when the RPC is
 * over. */
bool identify_start(struct rpc *rpc, struct tx_client *client, struct waiter *w, const char *resource,
                    uint64_t deadline_ms);
/* Caches the answer, updates `served`, and ends the RPC. Returns whether the resource is drained. */
bool identify_take(struct rpc *rpc, struct tx_client *client, const char *resource,
                   struct served_database *served);
/* Notes the leader's ABORT if a drain may have caused it, so that the next commit asks first. */
void identify_note_abort(const struct txn *t, const struct wire_decided *decided);
/* Returns whether a switchover can explain that two identities differ. A MariaDB replica has an identity of its
 * own, and an application may reach the new primary before the agent does. */
bool identify_may_be_switchover(const char *here, const char *served);
/* Returns true if, by the cached answer, the branch's connection leads to another database or server than the
 * one that the resource's agent serves, or to a volatile one; then b->cause says so. The resource may have
 * moved, so ask again before relying on it. */
bool identify_branch_mismatch(struct txn_branch *b);
/* Returns true if the cached answer says that the branch's resource has never_promoted=all. */
bool identify_promotes_no_standby(struct txn_branch *b);
/* Expires the cached answer about the branch's resource, so that the next commit asks again. */
void identify_expire(const struct txn_branch *b);
/* Like identify_branch_mismatch(), for a connection outside a transaction, whose identity is `here`. It asks as
 * necessary, and blocks for the answer. On a mismatch it returns true, and writes the identity of the agent's
 * database to `served`. */
bool identify_connection_mismatch(struct tx_client *client, const char *resource, const char *here,
                                  char served[IDENTITY_LIMIT + 1]);

#endif
