/* decision_facts: what a new leader needs to know about a decision besides its verdict: the ranks of a COMMIT's
 * branches, or the cause of an ABORT.
 *
 * Like the label (txn_name.h), they are one line of the record's free text, so that the log's format stays the
 * same. The line follows the label and precedes the reason. An older node shows it as part of the reason.
 *
 *     ranks: 021                 one enum branch_rank for each branch of the record; omitted if all are 0
 *     cause: 1 0 40001 bank_a    enum wire_reason, error number, SQLSTATE or "-", and the resource to blame
 */
#ifndef ASSENT_LEADER_DECISION_FACTS_H
#define ASSENT_LEADER_DECISION_FACTS_H

#include "libtx/shared/protocol/wire.h"

/* Returns the text for a COMMIT in `out`, or NULL if it needs none. */
const char *decision_facts_put_ranks(const struct branch_ref *branches, size_t n, char out[TEXT_LIMIT + 1]);
/* Returns the text for an ABORT. That is `reason` itself if `resource` is NULL or the cause is unstated. */
const char *decision_facts_put_cause(const struct wire_cause *cause, const char *resource, const char *reason,
                                     char out[TEXT_LIMIT + 1]);

/* These take a record's text without its label. It may be NULL. */

enum branch_rank decision_facts_get_rank(const char *text, size_t index);
/* Returns false, and leaves `cause` unchanged, if the text has none. */
bool decision_facts_get_cause(const char *text, struct wire_cause *cause, char resource[NAME_LIMIT + 1]);
/* Returns the reason that follows the facts, or NULL. */
const char *decision_facts_skip(const char *text);

#endif
