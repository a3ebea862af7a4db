/* verdicts: see verdicts.h. */
#include "participant/branches/verdicts.h"

#include <stdbool.h>
#include <stdlib.h>

/* The nonce is left out, because a group never uses the number of a session twice. */
struct verdict_told {
    uint64_t session, sequence;
    enum verdict verdict; /* VERDICT_NONE: the entry says that `branch` was begun */
    uint16_t branch;
};

static bool is_of(const struct verdict_told *told, const struct txid *id)
{
    return told->session == id->session && told->sequence == id->sequence;
}

static void note(struct verdicts *v, const struct txid *id, enum verdict verdict, uint16_t branch)
{
    if (v->told == NULL)
        v->told = calloc(VERDICTS_LIMIT, sizeof *v->told);
    if (v->told != NULL)
        v->told[v->n++ % VERDICTS_LIMIT] = (struct verdict_told){id->session, id->sequence, verdict, branch};
}

void verdicts_note(struct verdicts *v, const struct txid *id, enum verdict verdict)
{
    note(v, id, verdict, 0);
}

void verdicts_note_begun(struct verdicts *v, const struct txid *id, uint16_t branch)
{
    note(v, id, VERDICT_NONE, branch);
}

enum verdict verdicts_find(const struct verdicts *v, const struct txid *id)
{
    size_t n = v->n < VERDICTS_LIMIT ? v->n : VERDICTS_LIMIT;

    for (size_t i = 1; i <= n; i++) {
        const struct verdict_told *told = &v->told[(v->n - i) % VERDICTS_LIMIT];

        if (told->verdict != VERDICT_NONE && is_of(told, id))
            return told->verdict;
    }
    return VERDICT_NONE;
}

uint64_t verdicts_begun(const struct verdicts *v, const struct txid *id)
{
    size_t n = v->n < VERDICTS_LIMIT ? v->n : VERDICTS_LIMIT;
    uint64_t begun = 0;

    for (size_t i = 0; i < n; i++) {
        const struct verdict_told *told = &v->told[i];

        if (told->verdict == VERDICT_NONE && told->branch >= 1 && told->branch <= BRANCH_LIMIT &&
            is_of(told, id))
            begun |= UINT64_C(1) << (told->branch - 1);
    }
    return begun;
}

void verdicts_release(struct verdicts *v)
{
    free(v->told);
    *v = (struct verdicts){0};
}
