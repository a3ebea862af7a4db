/* decision_cache: stores recent decisions and begun branches by transaction. */
#include "participant/agent/decision_cache.h"

#include <stdbool.h>
#include <stdlib.h>

/* One decision or begun branch. It omits the txid's nonce, because a group never reuses a session number. */
struct decision_entry {
    uint64_t session, sequence;
    enum verdict verdict; /* VERDICT_NONE: the entry says that `branch` was begun */
    uint16_t branch;
};

static bool entry_is_about(const struct decision_entry *entry, const struct txid *id)
{
    return entry->session == id->session && entry->sequence == id->sequence;
}

static void decision_cache_append(struct decision_cache *v, const struct txid *id, enum verdict verdict,
                                  uint16_t branch)
{
    if (v->ring == NULL)
        v->ring = calloc(DECISION_CACHE_LIMIT, sizeof *v->ring);
    if (v->ring != NULL)
        v->ring[v->n++ % DECISION_CACHE_LIMIT] =
            (struct decision_entry){id->session, id->sequence, verdict, branch};
}

void decision_cache_note(struct decision_cache *v, const struct txid *id, enum verdict verdict)
{
    decision_cache_append(v, id, verdict, 0);
}

void decision_cache_note_begun(struct decision_cache *v, const struct txid *id, uint16_t branch)
{
    decision_cache_append(v, id, VERDICT_NONE, branch);
}

enum verdict decision_cache_find(const struct decision_cache *v, const struct txid *id)
{
    size_t n = v->n < DECISION_CACHE_LIMIT ? v->n : DECISION_CACHE_LIMIT;

    for (size_t i = 1; i <= n; i++) {
        const struct decision_entry *entry = &v->ring[(v->n - i) % DECISION_CACHE_LIMIT];

        if (entry->verdict != VERDICT_NONE && entry_is_about(entry, id))
            return entry->verdict;
    }
    return VERDICT_NONE;
}

uint64_t decision_cache_begun(const struct decision_cache *v, const struct txid *id)
{
    size_t n = v->n < DECISION_CACHE_LIMIT ? v->n : DECISION_CACHE_LIMIT;
    uint64_t begun = 0;

    for (size_t i = 0; i < n; i++) {
        const struct decision_entry *entry = &v->ring[i];

        if (entry->verdict == VERDICT_NONE && entry->branch >= 1 && entry->branch <= BRANCH_LIMIT &&
            entry_is_about(entry, id))
            begun |= UINT64_C(1) << (entry->branch - 1);
    }
    return begun;
}

void decision_cache_release(struct decision_cache *v)
{
    free(v->ring);
    *v = (struct decision_cache){0};
}
