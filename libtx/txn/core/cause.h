/* cause: what a program can know about an error besides its code (struct tx_cause), and whether a retry can
 * help. Pure. */
#ifndef ASSENT_LIBTX_TXN_CORE_CAUSE_H
#define ASSENT_LIBTX_TXN_CORE_CAUSE_H

#include <stdbool.h>

#include "libtx/libtx_step.h"
#include "libtx/shared/protocol/wire.h"

/* Returns the cause of an error about which only its code is known. */
struct tx_cause cause_of_code(int code);
/* Returns the cause of a database's error. `sqlstate` is "" and `number` is 0 if it has none. */
struct tx_cause cause_of_database(const char *sqlstate, unsigned number);
/* Returns the cause of an agent's answer. `text` may be NULL, and counts only if no reason is stated. */
struct tx_cause cause_of_answer(int code, const struct wire_cause *stated, const char *text);
/* Returns the cause of a coordinator's ABORT, with the resource to blame. */
struct tx_cause cause_of_decision(const struct wire_decided *decided);
/* Returns the cause of the leader's TX_ENOTFOUND for WIRE_LOCATE. `text` counts only if no reason is stated. */
struct tx_cause cause_of_missing_agent(const struct wire_cause *stated, const char *text);

/* The next two read sentences, for programs before 0.4.0 and for services that state no cause. */

/* Returns the cause of an agent's answer with this code and text. `text` may be NULL. */
struct tx_cause cause_of_agent(int code, const char *text);
/* Returns the cause of a coordinator's decision to abort, with the resource that its reason names. */
struct tx_cause cause_of_abort(const char *reason);

/* Returns `cause` with this resource to blame. */
struct tx_cause cause_blame(struct tx_cause cause, const char *resource);
/* An agent's text does not show whether five digits are an SQLSTATE or MariaDB's number, so the functions above
 * assume an SQLSTATE. Returns the cause as it is for a resource of MariaDB. */
struct tx_cause cause_for_mariadb(struct tx_cause cause);

#endif
