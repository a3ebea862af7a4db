/* call_context: the text that lets a service join its caller's transaction (docs/internals/architecture.md,
 * "Calls to services"). The caller signs it, and the leader verifies it.
 *
 *   assent-call1:<transaction>:<signer>:<call>:<term>:<expires, ms>:<service>:<signature>
 */
#ifndef ASSENT_PROTOCOL_CALL_CONTEXT_H
#define ASSENT_PROTOCOL_CALL_CONTEXT_H

#include "libtx/shared/protocol/txid.h"

enum { CALL_CONTEXT_SIZE = 336, SIGNATURE_SIZE = 64 };

/* Returns the number of a transaction's call. `sequence` is that of the signer's own id. */
static inline uint64_t call_context_number(uint64_t sequence, size_t index)
{
    return sequence * CALL_LIMIT + index;
}

struct call_context {
    struct txid id;
    uint64_t signer; /* the session that opened the call: that of `id`, or one that has joined */
    uint64_t call;   /* unique among the signer's calls */
    /* The join term that the transaction's own client knew at its first call. Nested calls repeat it. */
    uint64_t term;
    uint64_t expires_ms; /* the end of the transaction's timeout, by the leader's wall clock */
    char service[NAME_LIMIT + 1];
    uint8_t signature[SIGNATURE_SIZE]; /* of all other fields; zeros if the signer has no key */
};

/* The keys are those of a struct identity. */
void call_context_sign(struct call_context *c, const uint8_t *secret_key);
bool call_context_verify(const struct call_context *c, const uint8_t key[KEY_SIZE]);

void call_context_format(const struct call_context *c, char out[CALL_CONTEXT_SIZE]);
/* Returns false unless the text is exactly what call_context_format() writes. Checks no signature. */
bool call_context_parse(const char *text, struct call_context *out);

/* ◆ Branch numbers. No two joins of a transaction share one, so a duplicate request can never take the place of
 * a branch that the decision lists. A leader does not log its joins. Instead it takes a new join term from the
 * ledger before the first one, and each term has numbers of its own. They repeat after JOIN_TERMS terms, and by
 * then the transaction's contexts are refused. */

/* Returns whether the leader of `term` may admit a join with this context. */
static inline bool call_context_fits_term(const struct call_context *c, uint64_t term)
{
    return term >= c->term && term - c->term < JOIN_TERMS;
}

/* Returns the first of the JOIN_BRANCH_LIMIT numbers of a join. `index` counts the transaction's joins in this
 * term, and is less than CALL_LIMIT. */
static inline uint16_t join_first_branch(uint64_t term, unsigned index)
{
    return (uint16_t)(JOINED_FIRST * (1 + term % JOIN_TERMS) + index * JOIN_BRANCH_LIMIT);
}

#endif
