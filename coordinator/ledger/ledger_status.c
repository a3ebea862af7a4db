/* ledger_status: says whether a transaction is committed, aborted or open, even if it has no record. This is
 * the core of presumed abort.
 *
 * What it means if a transaction has no record:
 *
 *                      for a branch   for a question about the outcome
 *   OPEN               open           open
 *   CLOSED, EXPIRED    abort          abort
 *   retention over     abort          forgotten
 *   gone               abort          forgotten
 *   acknowledged       abort          forgotten      (in every state above)
 *   never opened       foreign        foreign
 *
 * A staged record is no decision. It stays in all these states until a decision replaces it.
 *
 * For a branch, a missing record can mean ABORT, because the record of a COMMIT stays until every branch is
 * finished. For a question about the outcome it means ABORT only as long as no record of a COMMIT in that
 * session can have been removed.
 */
#include "coordinator/ledger/ledger_table.h"

bool ledger_never_opened(const struct ledger *l, uint64_t session)
{
    return session == 0 || session >= l->next_session;
}

struct session_entry *ledger_known_session(const struct ledger *l, uint64_t id)
{
    struct session_entry *s = ledger_find_session(l, id);

    return s == NULL || s->s.retention_over ? NULL : s;
}

bool ledger_staged_lost(const struct ledger *l, const struct decision_entry *e)
{
    return e->d.verdict == VERDICT_STAGED && ledger_session_lost(l, e->d.id.session);
}

bool ledger_is_lost(const struct ledger *l, uint64_t session, uint64_t sequence)
{
    const struct session_entry *s = ledger_find_session(l, session);

    return ledger_session_lost(l, session) && (s == NULL || !ranges_contains(&s->acknowledged, sequence));
}

/* A transaction's status */

static enum ledger_status status_of_verdict(enum verdict v)
{
    if (v == VERDICT_STAGED)
        return STATUS_STAGED;
    return v == VERDICT_COMMIT ? STATUS_COMMIT : STATUS_ABORT;
}

/* Returns whether this group never issued the id. For a session that is gone any nonce passes, because its
 * nonce is no longer known. */
static bool foreign(const struct ledger *l, const struct txid *id)
{
    const struct session_entry *s = ledger_find_session(l, id->session);

    return id->group != l->group || ledger_never_opened(l, id->session) ||
           (s != NULL && !s->gone && s->s.nonce != id->nonce);
}

enum ledger_status ledger_branch_status(const struct ledger *l, const struct txid *id)
{
    const struct session_entry *s = ledger_known_session(l, id->session);
    const struct decision_entry *e = ledger_find_decision(l, id->session, id->sequence);

    if (id->group == l->group && id->sequence == TXID_TRIAL)
        return STATUS_ABORT;
    if (foreign(l, id))
        return STATUS_FOREIGN;
    if (e != NULL)
        return ledger_staged_lost(l, e) ? STATUS_LOST : status_of_verdict(e->d.verdict);
    if (ledger_is_lost(l, id->session, id->sequence))
        return STATUS_LOST;
    if (s == NULL || s->s.state != SESSION_OPEN || ranges_contains(&s->acknowledged, id->sequence))
        return STATUS_ABORT;
    return STATUS_OPEN;
}

enum ledger_status ledger_outcome(const struct ledger *l, const struct txid *id)
{
    const struct session_entry *s = ledger_known_session(l, id->session);
    const struct decision_entry *e = ledger_find_decision(l, id->session, id->sequence);

    if (foreign(l, id))
        return STATUS_FOREIGN;
    if (e != NULL && !e->presumed)
        return ledger_staged_lost(l, e) ? STATUS_FORGOTTEN : status_of_verdict(e->d.verdict);
    if (s == NULL || ranges_contains(&s->acknowledged, id->sequence) || ledger_session_lost(l, id->session))
        return STATUS_FORGOTTEN;
    return s->s.state == SESSION_OPEN ? STATUS_OPEN : STATUS_ABORT;
}

bool decision_omits_branch(const struct decision *d, uint16_t number)
{
    if (d == NULL || d->verdict != VERDICT_COMMIT || d->origin == ORIGIN_OPERATOR)
        return false;
    for (size_t i = 0; i < d->n_branches; i++) {
        if (d->branches[i].number == number)
            return false;
    }
    return true;
}

/* Restores, which may have lost records */

bool ledger_was_restored(const struct ledger *l)
{
    return l->lost.n > 0;
}

bool ledger_awaits_confirmation(const struct ledger *l)
{
    return ledger_was_restored(l) && !l->is_confirmed;
}

bool ledger_original_may_run(const struct ledger *l, const struct txid *id)
{
    const struct decision *d;

    if (!ledger_awaits_confirmation(l) || id->session > ledger_generation(l) || id->sequence == TXID_TRIAL)
        return false;
    d = ledger_decision(l, id->session, id->sequence);
    return d == NULL || d->verdict == VERDICT_STAGED;
}

bool ledger_is_old_image(const struct ledger *l)
{
    return l->is_old_image;
}

uint64_t ledger_generation(const struct ledger *l)
{
    return l->lost.n > 0 ? l->lost.items[l->lost.n - 1].to : 0;
}

bool ledger_session_lost(const struct ledger *l, uint64_t session)
{
    return ranges_contains(&l->lost, session);
}
