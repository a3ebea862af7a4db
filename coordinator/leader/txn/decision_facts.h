/* decision_facts: what a new leader needs to know about a decision besides its verdict: the ranks of a COMMIT's
 * branches or the cause of an ABORT, and the services that made its joined branches.
 *
 * Like the label (txn_name.h), they are lines of the record's free text, so that the log's format stays the
 * same. The lines follow the label and precede the reason. An older node shows them as part of the reason.
 *
 *     services: 4096=stock       the first branch number of each join, and its service; as many as fit
 *     ranks: 021                 one enum branch_rank for each branch of the record; omitted if all are 0
 *     cause: 1 0 40001 bank_a    enum wire_reason, error number, SQLSTATE or "-", and the resource to blame
 */
#ifndef ASSENT_LEADER_TXN_DECISION_FACTS_H
#define ASSENT_LEADER_TXN_DECISION_FACTS_H

#include "libtx/shared/protocol/wire.h"

/* Returns the text for a COMMIT in `out`, or NULL if it needs none. */
const char *decision_facts_put_ranks(const struct branch_ref *branches, size_t n, char out[TEXT_LIMIT + 1]);
/* Returns the text for an ABORT. That is `reason` itself if `resource` is NULL or the cause is unstated. */
const char *decision_facts_put_cause(const struct wire_cause *cause, const char *resource, const char *reason,
                                     char out[TEXT_LIMIT + 1]);
/* Puts the services in front of `text`, which may be NULL, within `room` bytes for both. Returns `out`, or
 * `text` itself if it adds nothing. */
const char *decision_facts_put_services(const struct branch_ref *branches, size_t n, const char *text,
                                        size_t room, char out[TEXT_LIMIT + 1]);

/* These take a record's text without its label. It may be NULL. */

enum branch_rank decision_facts_get_rank(const char *text, size_t index);
/* Returns false, and leaves `cause` unchanged, if the text has none. */
bool decision_facts_get_cause(const char *text, struct wire_cause *cause, char resource[NAME_LIMIT + 1]);
/* Returns false, and leaves `service` unchanged, if the text names none for this branch. */
bool decision_facts_get_service(const char *text, uint16_t branch, char service[NAME_LIMIT + 1]);
/* Returns the reason that follows the facts, or NULL. */
const char *decision_facts_skip(const char *text);

#endif
