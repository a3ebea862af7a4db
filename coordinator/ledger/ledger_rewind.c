/* ledger_rewind: completes the proofs of a ledger whose databases were restored to its restore point.
 *
 * Such a restore begins a new timeline in PostgreSQL. An agent then trusts a proof only if its LSN is before
 * the fork, and the proof of a branch that recovery discovered has none. But a branch with a COMMIT in this
 * ledger was prepared before the point (docs/consistency.md). So its proof gets the lowest LSN. The agent still
 * checks the server, the timeline's ancestry and the xid's status.
 */
#include "coordinator/ledger/ledger_table.h"

#include "libtx/shared/db/pg_proof.h"

/* If the branch's proof lacks an LSN, builds one with the lowest LSN in `text`, and returns true. */
static bool complete_proof(struct decision_branch *b, char text[PROOF_LIMIT + 1])
{
    struct pg_proof proof;

    if (!pg_proof_parse(b->proof, &proof) || proof.timeline == 0 || proof.lsn != 0)
        return false;
    proof.lsn = 1;
    pg_proof_format(&proof, text);
    b->proof = text;
    return true;
}

static int complete_decision(struct ledger *l, struct decision_entry *e)
{
    struct decision_branch branches[BRANCH_LIMIT];
    char proofs[BRANCH_LIMIT][PROOF_LIMIT + 1];
    struct decision d = e->d;
    bool has_changed = false;

    for (size_t i = 0; i < d.n_branches; i++) {
        branches[i] = d.branches[i];
        has_changed = complete_proof(&branches[i], proofs[i]) || has_changed;
    }
    d.branches = branches;
    return has_changed && ledger_replace_decision(l, e, &d) == NULL ? TX_ENOMEM : 0;
}

/* Completing a decision moves it to the end of the table, so the loop visits it again. That changes nothing. */
int ledger_complete_proofs(struct ledger *l)
{
    struct decision_entry *e, *next;

    HASH_ITER(hh, l->decisions, e, next)
    {
        if (e->d.verdict == VERDICT_COMMIT && !e->d.ended && complete_decision(l, e) != 0)
            return TX_ENOMEM;
    }
    return 0;
}
