/* sim_sabotage_staged: the coordinator's rules for what is staged that are broken on purpose. Those of the
 * ledger's register are in sim_sabotage.c, the client's in sim_sabotage_client.c.
 */
#include "coordinator/leader/flights/staged.h"
#include "coordinator/ledger/ledger.h"
#include "tests/sim/sim.h"

enum standing __real_ledger_branch_standing(const struct ledger *l, const struct txid *id);
enum standing __wrap_ledger_branch_standing(const struct ledger *l, const struct txid *id);
enum standing __real_ledger_outcome(const struct ledger *l, const struct txid *id);
enum standing __wrap_ledger_outcome(const struct ledger *l, const struct txid *id);
void __real_staged_vote(struct leader *d, struct flight *f, struct commit_branch *b,
                        const struct wire_report *r);
void __wrap_staged_vote(struct leader *d, struct flight *f, struct commit_branch *b,
                        const struct wire_report *r);
void __real_staged_settle(struct leader *d, struct flight *f);
void __wrap_staged_settle(struct leader *d, struct flight *f);

/* As if there were no record. */
static enum standing presume(const struct ledger *l, const struct txid *id, enum standing standing)
{
    const struct session *s = ledger_session(l, id->session);

    if (standing != STANDING_STAGED || sim_options.sabotage != SABOTAGE_STAGED_IS_PRESUMED)
        return standing;
    return s != NULL && s->state == SESSION_OPEN ? STANDING_OPEN : STANDING_ABORT;
}

enum standing __wrap_ledger_branch_standing(const struct ledger *l, const struct txid *id)
{
    return presume(l, id, __real_ledger_branch_standing(l, id));
}

enum standing __wrap_ledger_outcome(const struct ledger *l, const struct txid *id)
{
    return presume(l, id, __real_ledger_outcome(l, id));
}

void __wrap_staged_vote(struct leader *d, struct flight *f, struct commit_branch *b,
                        const struct wire_report *r)
{
    struct wire_report other = *r;

    if (sim_options.sabotage == SABOTAGE_NO_RECOVERY)
        return;
    if (sim_options.sabotage == SABOTAGE_ABORT_UNSEEN)
        other.kind = REPORT_REFUSED;
    __real_staged_vote(d, f, b, &other);
}

void __wrap_staged_settle(struct leader *d, struct flight *f)
{
    if (sim_options.sabotage != SABOTAGE_NO_RECOVERY)
        __real_staged_settle(d, f);
}
