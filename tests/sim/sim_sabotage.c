/*
 * sim_sabotage: wraps functions of the product (ld --wrap) to feed the checks and the coverage, and to break
 * rules on purpose. The product itself has no such switches.
 */
#include <string.h>

#include "coordinator/leader/core/commit_fsm.h"
#include "coordinator/ledger/ledger_table.h"
#include "coordinator/wal/recover.h"
#include "coordinator/wal/wal.h"
#include "participant/agent/branch_table.h"
#include "tests/sim/sim_check.h"
#include "tests/sim/sim_cover.h"
#include "tests/sim/sim_give_up.h"
#include "tests/sim/sim_rehearsal.h"
#include "tests/sim/sim_world.h"

int __real_ledger_apply(struct ledger *l, uint64_t index, const struct record *r, struct ledger_result *result);
int __wrap_ledger_apply(struct ledger *l, uint64_t index, const struct record *r, struct ledger_result *result);
unsigned __real_commit_fsm_vote(struct commit_fsm *c, struct commit_branch *b, enum commit_branch_state vote,
                                const char *evidence);
unsigned __wrap_commit_fsm_vote(struct commit_fsm *c, struct commit_branch *b, enum commit_branch_state vote,
                                const char *evidence);
int __real_wal_set_vote(struct wal *w, uint64_t term, uint64_t vote, struct tx_error *e);
int __wrap_wal_set_vote(struct wal *w, uint64_t term, uint64_t vote, struct tx_error *e);
int __real_wal_recover(const struct wal_dir *d, const struct wal_meta *meta, wal_recover_cb each, void *ctx,
                       struct wal_log *log, struct tx_error *e);
int __wrap_wal_recover(const struct wal_dir *d, const struct wal_meta *meta, wal_recover_cb each, void *ctx,
                       struct wal_log *log, struct tx_error *e);
bool __real_branch_table_had_at_epoch(const struct branch_table *t, const struct agent_branch *h,
                                      uint64_t epoch);
bool __wrap_branch_table_had_at_epoch(const struct branch_table *t, const struct agent_branch *h,
                                      uint64_t epoch);
void __real_branch_table_outdate_epochs(struct branch_table *t);
void __wrap_branch_table_outdate_epochs(struct branch_table *t);

/* the ledger */

static void also_apply(struct ledger *l, uint64_t index, const struct record *r)
{
    struct ledger_result ignored;

    (void)__real_ledger_apply(l, index, r, &ignored);
}

static void acknowledge(struct ledger *l, uint64_t index, const struct record *end)
{
    const struct range range = {end->sequence, end->sequence};
    struct record r = {.type = RECORD_ACKNOWLEDGE, .session = end->session};

    r.acknowledge.n_ranges = 1;
    r.acknowledge.ranges = &range;
    also_apply(l, index, &r);
}

static void end_all(struct ledger *l, uint64_t index, const struct record *acknowledged)
{
    for (size_t i = 0; i < acknowledged->acknowledge.n_ranges; i++) {
        const struct range *range = &acknowledged->acknowledge.ranges[i];

        if (range->to - range->from >= INT32_MAX)
            continue; /* the client has skipped these numbers */
        for (uint64_t sequence = range->from; sequence <= range->to; sequence++) {
            struct record r = {.type = RECORD_END, .session = acknowledged->session, .sequence = sequence};

            also_apply(l, index, &r);
        }
    }
}

/* Makes the session forget the acknowledged sequence numbers whose records were dropped. */
static void forget_numbers(struct ledger *l, uint64_t session)
{
    struct session_entry *s = ledger_find_session(l, session);
    uint64_t last;

    if (s == NULL || s->s.state != SESSION_OPEN || s->acknowledged.n == 0)
        return;
    last = s->acknowledged.items[s->acknowledged.n - 1].to;
    for (uint64_t sequence = 1; sequence <= last; sequence++) {
        if (ledger_find_decision(l, session, sequence) == NULL)
            (void)ranges_remove(&s->acknowledged, sequence, sequence);
    }
}

/* Returns the record to apply instead of `r`, altered to bypass the sabotaged rule. */
static struct record break_decide(struct ledger *l, const struct record *r)
{
    struct session_entry *s = ledger_find_session(l, r->session);
    struct decision_entry *e = ledger_find_decision(l, r->session, r->sequence);
    struct record other = *r;

    if (sim_options.sabotage == SABOTAGE_LAST_WINS && e != NULL)
        e->d.verdict = (enum verdict)r->decide.verdict;
    if (e == NULL || e->d.verdict != VERDICT_STAGED)
        return other;
    if (sim_options.sabotage == SABOTAGE_TIMEOUT_HITS_STAGED && r->decide.origin == ORIGIN_RECOVERY)
        other.decide.origin = ORIGIN_INSPECTION;
    if (sim_options.sabotage == SABOTAGE_FENCE_HITS_STAGED && (s == NULL || s->s.state != SESSION_OPEN)) {
        other.decide.origin = ORIGIN_INSPECTION;
        other.decide.verdict = VERDICT_ABORT;
    }
    return other;
}

/* Bypasses the fence: applies a COMMIT as if its session were still open. */
static int apply_unfenced(struct ledger *l, uint64_t index, const struct record *r,
                          struct ledger_result *result)
{
    struct session_entry *s = ledger_find_session(l, r->session);
    enum session_state state = s != NULL ? s->s.state : SESSION_OPEN;
    int rc;

    if (state != SESSION_OPEN && r->decide.verdict == VERDICT_COMMIT)
        s->s.state = SESSION_OPEN;
    rc = __real_ledger_apply(l, index, r, result);
    if (state != SESSION_OPEN)
        s->s.state = state;
    return rc;
}

static void count_rare(const struct ledger *l, const struct record *r, const struct ledger_result *result)
{
    const struct decision *d = ledger_decision(l, r->session, r->sequence);

    if (r->type == RECORD_EXPIRE_SESSION)
        sim_count(FAULT_expired);
    if (r->type != RECORD_DECIDE)
        return;
    if (result->verdict == VERDICT_STAGED && result->first)
        sim_count(FAULT_staged);
    if (result->verdict == VERDICT_STAGED && r->decide.verdict == VERDICT_ABORT)
        sim_count(FAULT_spared);
    if (r->decide.origin == ORIGIN_INSPECTION && result->first)
        sim_count(FAULT_inspected);
    if (result->fenced)
        sim_count(FAULT_fenced);
    if (d != NULL && !result->first)
        sim_count(d->verdict == (enum verdict)r->decide.verdict ? FAULT_decided_twice
                                                                : FAULT_decided_otherwise);
    if (result->verdict == VERDICT_NONE)
        sim_count(FAULT_late_duplicate);
}

static void break_after(struct ledger *l, uint64_t index, const struct record *r)
{
    enum sabotage s = sim_options.sabotage;

    if (s == SABOTAGE_DROP_UNACKNOWLEDGED && r->type == RECORD_END)
        acknowledge(l, index, r);
    if (s == SABOTAGE_DECIDED_ANEW && (r->type == RECORD_END || r->type == RECORD_ACKNOWLEDGE))
        forget_numbers(l, r->session);
}

int __wrap_ledger_apply(struct ledger *l, uint64_t index, const struct record *r, struct ledger_result *result)
{
    enum sabotage s = sim_options.sabotage;
    struct record other = *r;
    int rc;

    if (sim_rehearsal_is_running())
        return __real_ledger_apply(l, index, r, result);
    if (s == SABOTAGE_NO_END && r->type == RECORD_END)
        return TX_OK;
    if (s == SABOTAGE_DROP_UNRESOLVED && r->type == RECORD_ACKNOWLEDGE)
        end_all(l, index, r);
    if (r->type == RECORD_DECIDE)
        other = break_decide(l, r);
    if (s == SABOTAGE_NO_FENCE && r->type == RECORD_DECIDE)
        rc = apply_unfenced(l, index, r, result);
    else
        rc = __real_ledger_apply(l, index, &other, result);
    count_rare(l, r, result);
    break_after(l, index, r);
    sim_give_up_note_record(l, r);
    check_record(r, result);
    return rc;
}

/* the leader */

unsigned __wrap_commit_fsm_vote(struct commit_fsm *c, struct commit_branch *b, enum commit_branch_state vote,
                                const char *evidence)
{
    enum sabotage guilty = commit_fsm_staged(c) ? SABOTAGE_SOME_PREPARED : SABOTAGE_SILENCE_IS_YES;
    enum commit_state before = c->state;
    unsigned actions;

    for (size_t i = 0; i < c->n && sim_options.sabotage == guilty && vote == BRANCH_VOTED_YES; i++) {
        if (&c->branches[i] != b && c->branches[i].state == BRANCH_VOTING)
            c->branches[i].state = BRANCH_VOTED_YES;
    }
    actions = __real_commit_fsm_vote(c, b, vote, evidence);
    cover_commit(before, vote == BRANCH_VOTED_NO ? COMMIT_REFUSED : COMMIT_VOTED, c);
    return actions;
}

/* the log */

int __wrap_wal_set_vote(struct wal *w, uint64_t term, uint64_t vote, struct tx_error *e)
{
    int rc = __real_wal_set_vote(w, term, sim_options.sabotage == SABOTAGE_DOUBLE_VOTE ? 0 : vote, e);

    if (rc == TX_OK)
        check_vote(places[sim_self()->number].id, term, vote);
    /* A crash and restart during the election tests whether the node remembers its vote. */
    if (vote != 0 && !world_calm() && sim_chance(2500))
        world_stumble(sim_self());
    return rc;
}

/* Lets sim_disk distinguish the syncs of recovery from later ones. */
int __wrap_wal_recover(const struct wal_dir *d, const struct wal_meta *meta, wal_recover_cb each, void *ctx,
                       struct wal_log *log, struct tx_error *e)
{
    bool *flag = &disk_recovers[sim_self()->number];
    int rc;

    *flag = true;
    rc = __real_wal_recover(d, meta, each, ctx, log, e);
    *flag = false;
    return rc;
}

/* the agent */

bool __wrap_branch_table_had_at_epoch(const struct branch_table *t, const struct agent_branch *h,
                                      uint64_t epoch)
{
    return __real_branch_table_had_at_epoch(t, h, epoch) || sim_options.sabotage == SABOTAGE_DUPLICATE_PREPARED;
}

void __wrap_branch_table_outdate_epochs(struct branch_table *t)
{
    if (sim_options.sabotage != SABOTAGE_DECLINED_PREPARED)
        __real_branch_table_outdate_epochs(t);
}
