/* time_limit: a transaction's timeout, and the deadline of the txn_run_within() that has begun it. It also has
 * txn_set_timeout() and txn_time_left_ms() of libtx.h, and tx_explain_timeout() of libtx_step.h. */
#ifndef ASSENT_LIBTX_TXN_CORE_TIME_LIMIT_H
#define ASSENT_LIBTX_TXN_CORE_TIME_LIMIT_H

#include "libtx/txn/core/txn.h"

/* The time for a wait that begins near the deadline or after it. A healthy server answers in that time, so the
 * deadline does not turn its commit into doubt, and does not close its connection. */
enum { LATE_WAIT_MS = 200 };

/* Returns when the transaction's work must be over: at its timeout, or at its deadline if that comes first. */
uint64_t txn_expires_ms(const struct txn *t);
bool txn_is_expired(const struct txn *t);
bool txn_is_past_deadline(const struct txn *t);

/* Returns when a wait that begins now must end. That is `until_ms`, unless the deadline comes first. */
uint64_t txn_limit_wait(const struct txn *t, uint64_t until_ms);

/* Notes that an expired transaction must roll back, sets `e`, and returns the cause. `resource` is the one that
 * the transaction was waiting for, or "". */
struct tx_cause txn_time_out(struct txn *t, const char *resource, struct tx_error *e);

#endif
