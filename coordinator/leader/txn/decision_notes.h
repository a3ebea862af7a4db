/* decision_notes: what a decision's record keeps in its free text. Only this module knows that text's lines.
 * Pure.
 *
 * Each line is optional, and they come in this order:
 *
 *     nonce: 9f3c…               see nonce_line.h
 *     name: checkout 4711        the label, from txn_set_name()
 *     services: 4096=stock       the first branch number of each join, and its service; as many as fit
 *     ranks: 021                 COMMIT: one enum branch_rank for each branch; omitted if all are 0
 *     cause: 1 0 40001 bank_a    ABORT: enum wire_reason, error number, SQLSTATE or "-", and the resource
 *     could not serialize …      ABORT: the reason, up to the end of the text
 */
#ifndef ASSENT_LEADER_TXN_DECISION_NOTES_H
#define ASSENT_LEADER_TXN_DECISION_NOTES_H

#include "libtx/shared/protocol/wire.h"

/* The stored reason that means `is_safe_abort`. It must never change. */
#define REASON_SAFE_ABORT "decided by the operator while nobody could have committed it"

/* The pointers are borrowed from the text. */
struct decision_notes {
    char label[NAME_LIMIT + 1];  /* "": none */
    const char *services;        /* for decision_notes_find_service(); may be NULL */
    uint8_t ranks[BRANCH_LIMIT]; /* enum branch_rank, in the order of the record's branches */
    struct wire_cause cause;
    char blamed[NAME_LIMIT + 1]; /* the resource that `cause` comes from; "": there is no cause */
    const char *reason;          /* as people read it; NULL: none */
    bool is_safe_abort;          /* an operator aborted it in an open session, with nothing staged */
};

/* Accepts any text, and NULL. A malformed line counts as absent. */
void decision_notes_parse(const char *text, struct decision_notes *out);
/* Returns false, and leaves `service` unchanged, if the notes name none for this branch. */
bool decision_notes_find_service(const struct decision_notes *notes, uint16_t branch,
                                 char service[NAME_LIMIT + 1]);

/* Writes the label, the cause and the reason from `notes`, and the services and ranks from the branches. Cuts
 * the reason to fit. Returns `out`, or NULL if there is nothing to note. */
const char *decision_notes_format(const struct decision_notes *notes, enum verdict decision,
                                  const struct branch_ref *branches, size_t n, char out[TEXT_LIMIT + 1]);
/* Returns a reason that is not logged yet as people read it. `reason` may be NULL. */
const char *decision_notes_reword(const char *reason);

#endif
