/* commit_fsm: the table of a transaction's transitions, and the functions that step through it.
 *
 *            ASKED, votes needed             all VOTED
 *      NEW ─────────────────────▶ PREPARING ───────────▶ DECIDING
 *       │ │                         │     REFUSED,          │ │
 *       │ │ ASKED, all prepared;    │     OVERDUE, CHOSEN   │ │ LOST: the clients ask again
 *       │ │ CHOSEN                  │   ─────────────────▶  │ └──────────────────────────────────▶ OVER
 *       │ └─────────────────────────┼──────────────────────▶│                                       ▲
 *       │                           │ PRESUMED              │ PRESUMED                              │
 *       │                           └───────────────────────┴───────────────────────────────────────┤
 *       │ DECISION_LOGGED (also by an earlier leader)       │ DECISION_LOGGED                       │
 *       └──────────────────────────────▶ RESOLVING ◀────────┘                                       │
 *                                            │ all REPORTED                                         │
 *                                            └──────────────▶ ENDING ───────────────────────────────┘
 *                                                                     ENDED
 *
 * In a parallel commit, the leader takes the path below while the branches prepare.
 *
 *      NEW ──STAGE──▶ STAGING ──STAGE_LOGGED──▶ STAGED ──CLIENT_SILENT──▶ INSPECTING
 *       │               │                      ▲ │  ▲                      │
 *       └─STAGE_LOGGED──┼──────────────────────┘ │  │ STAGE_LOGGED         │ ASKED, CHOSEN,
 *                       │ ASKED, CHOSEN          ▼  │                      │ REFUSED, all VOTED
 *                       └─────────────────────▶ DECIDING ◀─────────────────┘
 *
 * In NEW and PREPARING there is no verdict yet, and any failure leads to ABORT. STAGED and INSPECTING have no
 * verdict either, but the client may already know that it is COMMIT. So ABORT needs the client, an operator, or
 * evidence that a branch is not prepared. From DECIDING on, the log determines the verdict. */
#include "coordinator/leader/core/commit_fsm.h"

#include <assert.h>
#include <string.h>

enum guard { ALWAYS, VOTES_MISSING, VOTES_IN, BRANCHES_LEFT, BRANCHES_DONE, LATER_TURN_IS_DUE };

/* ◆ The verdict that a row proposes. KEEP leaves it as it is: as the caller has chosen it in NEW, and as it was
 * proposed or logged later. */
enum proposal { KEEP = VERDICT_NONE, COMMIT = VERDICT_COMMIT, ABORT = VERDICT_ABORT, STAGE = VERDICT_STAGED };

static const struct transition {
    enum commit_state state;
    enum commit_event event;
    enum guard guard;
    enum commit_state next;
    enum proposal proposal;
    unsigned actions;
    const char *reason;
} transitions[] = {
    {COMMIT_NEW, COMMIT_ASKED, VOTES_MISSING, COMMIT_PREPARING, KEEP, COMMIT_DO_PREPARE,
     "remote branches vote first"},
    {COMMIT_NEW, COMMIT_ASKED, VOTES_IN, COMMIT_DECIDING, COMMIT, COMMIT_DO_PROPOSE,
     "every branch is prepared"},
    {COMMIT_NEW, COMMIT_STAGE, ALWAYS, COMMIT_STAGING, STAGE, COMMIT_DO_PROPOSE,
     "its branches are being prepared"},
    {COMMIT_NEW, COMMIT_CHOSEN, ALWAYS, COMMIT_DECIDING, KEEP, COMMIT_DO_PROPOSE,
     "no vote can change the verdict"},
    {COMMIT_NEW, COMMIT_STAGE_LOGGED, ALWAYS, COMMIT_STAGED, KEEP, 0, "staged before this leader took over"},
    {COMMIT_NEW, COMMIT_DECISION_LOGGED, BRANCHES_LEFT, COMMIT_RESOLVING, KEEP, COMMIT_DO_HAND_OUT,
     "decided before this leader took over"},
    {COMMIT_NEW, COMMIT_DECISION_LOGGED, BRANCHES_DONE, COMMIT_ENDING, KEEP, COMMIT_DO_END,
     "decided and finished before this leader took over"},

    {COMMIT_PREPARING, COMMIT_ASKED, ALWAYS, COMMIT_PREPARING, KEEP, 0,
     "asked again; the answer comes with the votes"},
    {COMMIT_PREPARING, COMMIT_STAGE, ALWAYS, COMMIT_PREPARING, KEEP, 0, "the answer comes with the votes"},
    {COMMIT_PREPARING, COMMIT_CHOSEN, ALWAYS, COMMIT_DECIDING, ABORT, COMMIT_DO_PROPOSE,
     "abort while votes are pending"},
    {COMMIT_PREPARING, COMMIT_VOTED, VOTES_MISSING, COMMIT_PREPARING, KEEP, 0, "other votes are still pending"},
    {COMMIT_PREPARING, COMMIT_VOTED, VOTES_IN, COMMIT_DECIDING, COMMIT, COMMIT_DO_PROPOSE,
     "all have voted yes"},
    {COMMIT_PREPARING, COMMIT_REFUSED, ALWAYS, COMMIT_DECIDING, ABORT, COMMIT_DO_PROPOSE,
     "one no vote aborts it"},
    {COMMIT_PREPARING, COMMIT_OVERDUE, ALWAYS, COMMIT_DECIDING, ABORT, COMMIT_DO_PROPOSE,
     "no vote in time counts as no"},
    {COMMIT_PREPARING, COMMIT_STAGE_LOGGED, ALWAYS, COMMIT_STAGED, KEEP, 0,
     "the staged record was logged after all"},
    {COMMIT_PREPARING, COMMIT_DECISION_LOGGED, BRANCHES_LEFT, COMMIT_RESOLVING, KEEP,
     COMMIT_DO_ANSWER | COMMIT_DO_HAND_OUT, "another proposal came first"},
    {COMMIT_PREPARING, COMMIT_DECISION_LOGGED, BRANCHES_DONE, COMMIT_ENDING, KEEP,
     COMMIT_DO_ANSWER | COMMIT_DO_END, "another proposal came first and left nothing to do"},
    {COMMIT_PREPARING, COMMIT_PRESUMED, ALWAYS, COMMIT_OVER, KEEP, COMMIT_DO_ANSWER | COMMIT_DO_DROP,
     "the session is over: agents roll back what their scans find"},
    {COMMIT_PREPARING, COMMIT_REPORTED, ALWAYS, COMMIT_PREPARING, KEEP, 0,
     "nothing to finish yet: a stray report"},

    {COMMIT_STAGING, COMMIT_ASKED, ALWAYS, COMMIT_DECIDING, COMMIT, COMMIT_DO_PROPOSE,
     "all are prepared, and the client did not wait for the stage"},
    {COMMIT_STAGING, COMMIT_STAGE, ALWAYS, COMMIT_STAGING, KEEP, 0,
     "asked again; the answer comes with the log"},
    {COMMIT_STAGING, COMMIT_CHOSEN, ALWAYS, COMMIT_DECIDING, ABORT, COMMIT_DO_PROPOSE,
     "abort while the stage is logged"},
    {COMMIT_STAGING, COMMIT_STAGE_LOGGED, ALWAYS, COMMIT_STAGED, KEEP, COMMIT_DO_ANSWER, "it is staged"},
    {COMMIT_STAGING, COMMIT_DECISION_LOGGED, BRANCHES_LEFT, COMMIT_RESOLVING, KEEP,
     COMMIT_DO_ANSWER | COMMIT_DO_HAND_OUT, "another proposal came before the stage"},
    {COMMIT_STAGING, COMMIT_DECISION_LOGGED, BRANCHES_DONE, COMMIT_ENDING, KEEP,
     COMMIT_DO_ANSWER | COMMIT_DO_END, "another proposal came before the stage and left nothing to do"},
    {COMMIT_STAGING, COMMIT_PRESUMED, ALWAYS, COMMIT_OVER, KEEP, COMMIT_DO_ANSWER | COMMIT_DO_DROP,
     "fenced, or acknowledged before"},
    {COMMIT_STAGING, COMMIT_LOST, ALWAYS, COMMIT_OVER, KEEP, COMMIT_DO_DROP, "the client must retry"},

    {COMMIT_STAGED, COMMIT_ASKED, ALWAYS, COMMIT_DECIDING, COMMIT, COMMIT_DO_PROPOSE,
     "its client knows that all are prepared"},
    {COMMIT_STAGED, COMMIT_STAGE, ALWAYS, COMMIT_STAGED, KEEP, 0, "the answer comes from the ledger"},
    {COMMIT_STAGED, COMMIT_CHOSEN, ALWAYS, COMMIT_DECIDING, ABORT, COMMIT_DO_PROPOSE,
     "abort, by its client or an operator"},
    {COMMIT_STAGED, COMMIT_VOTED, VOTES_MISSING, COMMIT_STAGED, KEEP, 0, "other branches are still unknown"},
    {COMMIT_STAGED, COMMIT_VOTED, VOTES_IN, COMMIT_DECIDING, COMMIT, COMMIT_DO_PROPOSE,
     "staged, and all are prepared"},
    {COMMIT_STAGED, COMMIT_REFUSED, ALWAYS, COMMIT_DECIDING, ABORT, COMMIT_DO_PROPOSE,
     "a branch can never be prepared"},
    {COMMIT_STAGED, COMMIT_CLIENT_SILENT, ALWAYS, COMMIT_INSPECTING, KEEP, COMMIT_DO_RESOLVE_STAGED,
     "its client is silent"},
    {COMMIT_STAGED, COMMIT_DECISION_LOGGED, BRANCHES_LEFT, COMMIT_RESOLVING, KEEP,
     COMMIT_DO_ANSWER | COMMIT_DO_HAND_OUT, "an earlier proposal was logged after all"},
    {COMMIT_STAGED, COMMIT_DECISION_LOGGED, BRANCHES_DONE, COMMIT_ENDING, KEEP,
     COMMIT_DO_ANSWER | COMMIT_DO_END, "an earlier proposal was logged after all, and left nothing to do"},

    {COMMIT_INSPECTING, COMMIT_ASKED, ALWAYS, COMMIT_DECIDING, COMMIT, COMMIT_DO_PROPOSE,
     "its client knows that all are prepared"},
    {COMMIT_INSPECTING, COMMIT_STAGE, ALWAYS, COMMIT_INSPECTING, KEEP, 0, "the answer comes from the ledger"},
    {COMMIT_INSPECTING, COMMIT_CHOSEN, ALWAYS, COMMIT_DECIDING, ABORT, COMMIT_DO_PROPOSE,
     "abort, by its client or an operator"},
    {COMMIT_INSPECTING, COMMIT_VOTED, VOTES_MISSING, COMMIT_INSPECTING, KEEP, 0,
     "other branches are still unknown"},
    {COMMIT_INSPECTING, COMMIT_VOTED, VOTES_IN, COMMIT_DECIDING, COMMIT, COMMIT_DO_PROPOSE,
     "staged, and all are prepared"},
    {COMMIT_INSPECTING, COMMIT_REFUSED, ALWAYS, COMMIT_DECIDING, ABORT, COMMIT_DO_PROPOSE,
     "a branch can never be prepared"},
    {COMMIT_INSPECTING, COMMIT_DECISION_LOGGED, BRANCHES_LEFT, COMMIT_RESOLVING, KEEP,
     COMMIT_DO_ANSWER | COMMIT_DO_HAND_OUT, "an earlier proposal was logged after all"},
    {COMMIT_INSPECTING, COMMIT_DECISION_LOGGED, BRANCHES_DONE, COMMIT_ENDING, KEEP,
     COMMIT_DO_ANSWER | COMMIT_DO_END, "an earlier proposal was logged after all, and left nothing to do"},

    {COMMIT_DECIDING, COMMIT_ASKED, ALWAYS, COMMIT_DECIDING, KEEP, 0,
     "asked again; the answer comes with the log"},
    {COMMIT_DECIDING, COMMIT_STAGE, ALWAYS, COMMIT_DECIDING, KEEP, 0, "the answer comes with the log"},
    {COMMIT_DECIDING, COMMIT_CHOSEN, ALWAYS, COMMIT_DECIDING, KEEP, 0, "a verdict is proposed already"},
    {COMMIT_DECIDING, COMMIT_VOTED, ALWAYS, COMMIT_DECIDING, KEEP, 0, "a vote after the verdict"},
    {COMMIT_DECIDING, COMMIT_REFUSED, ALWAYS, COMMIT_DECIDING, KEEP, 0, "a vote after the verdict"},
    {COMMIT_DECIDING, COMMIT_OVERDUE, ALWAYS, COMMIT_DECIDING, KEEP, 0, "the votes do not matter any more"},
    {COMMIT_DECIDING, COMMIT_STAGE_LOGGED, ALWAYS, COMMIT_STAGED, KEEP, 0,
     "the ledger refused the abort, or the proposal was lost: the client must retry"},
    {COMMIT_DECIDING, COMMIT_DECISION_LOGGED, BRANCHES_LEFT, COMMIT_RESOLVING, KEEP,
     COMMIT_DO_ANSWER | COMMIT_DO_HAND_OUT, "the decision is logged"},
    {COMMIT_DECIDING, COMMIT_DECISION_LOGGED, BRANCHES_DONE, COMMIT_ENDING, KEEP,
     COMMIT_DO_ANSWER | COMMIT_DO_END, "the decision is logged and no branch is left"},
    {COMMIT_DECIDING, COMMIT_PRESUMED, ALWAYS, COMMIT_OVER, KEEP, COMMIT_DO_ANSWER | COMMIT_DO_DROP,
     "fenced, or acknowledged before"},
    {COMMIT_DECIDING, COMMIT_LOST, ALWAYS, COMMIT_OVER, KEEP, COMMIT_DO_DROP, "the client must retry"},
    {COMMIT_DECIDING, COMMIT_REPORTED, ALWAYS, COMMIT_DECIDING, KEEP, 0,
     "nothing to finish yet: a stray report"},

    {COMMIT_RESOLVING, COMMIT_ASKED, ALWAYS, COMMIT_RESOLVING, KEEP, 0, "the answer comes from the ledger"},
    {COMMIT_RESOLVING, COMMIT_STAGE, ALWAYS, COMMIT_RESOLVING, KEEP, 0, "the answer comes from the ledger"},
    {COMMIT_RESOLVING, COMMIT_CHOSEN, ALWAYS, COMMIT_RESOLVING, KEEP, 0, "the answer comes from the ledger"},
    {COMMIT_RESOLVING, COMMIT_VOTED, ALWAYS, COMMIT_RESOLVING, KEEP, 0, "a vote after the decision"},
    {COMMIT_RESOLVING, COMMIT_REFUSED, ALWAYS, COMMIT_RESOLVING, KEEP, 0, "a vote after the decision"},
    {COMMIT_RESOLVING, COMMIT_OVERDUE, ALWAYS, COMMIT_RESOLVING, KEEP, 0, "the votes do not matter any more"},
    {COMMIT_RESOLVING, COMMIT_DECISION_LOGGED, ALWAYS, COMMIT_RESOLVING, KEEP, 0,
     "a later proposal got the same answer"},
    {COMMIT_RESOLVING, COMMIT_REPORTED, LATER_TURN_IS_DUE, COMMIT_RESOLVING, KEEP,
     COMMIT_DO_HAND_OUT | COMMIT_DO_COMPLETE, "the branches that waited may commit now"},
    {COMMIT_RESOLVING, COMMIT_REPORTED, BRANCHES_LEFT, COMMIT_RESOLVING, KEEP, COMMIT_DO_COMPLETE,
     "other branches are still being finished"},
    {COMMIT_RESOLVING, COMMIT_REPORTED, BRANCHES_DONE, COMMIT_ENDING, KEEP, COMMIT_DO_COMPLETE | COMMIT_DO_END,
     "every branch is finished"},
    {COMMIT_RESOLVING, COMMIT_ENDED, ALWAYS, COMMIT_OVER, KEEP, COMMIT_DO_COMPLETE | COMMIT_DO_DROP,
     "an earlier leader has ended it"},

    {COMMIT_ENDING, COMMIT_ASKED, ALWAYS, COMMIT_ENDING, KEEP, 0, "the answer comes from the ledger"},
    {COMMIT_ENDING, COMMIT_STAGE, ALWAYS, COMMIT_ENDING, KEEP, 0, "the answer comes from the ledger"},
    {COMMIT_ENDING, COMMIT_CHOSEN, ALWAYS, COMMIT_ENDING, KEEP, 0, "the answer comes from the ledger"},
    {COMMIT_ENDING, COMMIT_VOTED, ALWAYS, COMMIT_ENDING, KEEP, 0, "a vote after the decision"},
    {COMMIT_ENDING, COMMIT_REFUSED, ALWAYS, COMMIT_ENDING, KEEP, 0, "a vote after the decision"},
    {COMMIT_ENDING, COMMIT_OVERDUE, ALWAYS, COMMIT_ENDING, KEEP, 0, "the votes do not matter any more"},
    {COMMIT_ENDING, COMMIT_DECISION_LOGGED, ALWAYS, COMMIT_ENDING, KEEP, 0,
     "a later proposal got the same answer"},
    {COMMIT_ENDING, COMMIT_REPORTED, ALWAYS, COMMIT_ENDING, KEEP, 0, "reported twice"},
    {COMMIT_ENDING, COMMIT_LOST, ALWAYS, COMMIT_ENDING, KEEP, COMMIT_DO_END, "the end is proposed again"},
    {COMMIT_ENDING, COMMIT_ENDED, ALWAYS, COMMIT_OVER, KEEP, COMMIT_DO_DROP, "the end is logged"},
};

static bool in_state(const struct commit_fsm *c, enum commit_branch_state s)
{
    for (size_t i = 0; i < c->n; i++)
        if (c->branches[i].state == s)
            return true;
    return false;
}

const struct commit_branch *commit_fsm_awaited(const struct commit_fsm *c, enum commit_order order)
{
    if (order == ORDER_FIRST || c->verdict != VERDICT_COMMIT)
        return NULL;
    for (size_t i = 0; i < c->n; i++)
        if (c->branches[i].state == BRANCH_FINISHING && c->branches[i].order < order)
            return &c->branches[i];
    return NULL;
}

bool commit_fsm_is_waiting(const struct commit_fsm *c, const struct commit_branch *b)
{
    return b->state == BRANCH_FINISHING && commit_fsm_awaited(c, (enum commit_order)b->order) != NULL;
}

bool commit_branch_is_with_client(const struct commit_branch *b)
{
    return b->kind == BRANCH_DIRECT && !branch_is_joined(b->number);
}

/* Redis has the same place in the order, but only remote branches. */
bool commit_branch_is_brokers_commit(const struct commit_branch *b)
{
    return b->order == ORDER_LAST && commit_branch_is_with_client(b);
}

bool commit_fsm_awaits_client(const struct commit_fsm *c)
{
    bool has_waiting = false, has_direct = false;

    for (size_t i = 0; i < c->n; i++) {
        const struct commit_branch *b = &c->branches[i];

        if (commit_fsm_is_waiting(c, b))
            has_waiting |= !commit_branch_is_brokers_commit(b);
        else if (b->state == BRANCH_FINISHING && commit_branch_is_with_client(b))
            has_direct = true;
    }
    return has_waiting && has_direct;
}

static bool is_later_turn_due(const struct commit_fsm *c)
{
    for (size_t i = 0; i < c->n; i++) {
        const struct commit_branch *b = &c->branches[i];

        if (b->state == BRANCH_FINISHING && b->order != ORDER_FIRST && !commit_fsm_is_waiting(c, b))
            return true;
    }
    return false;
}

static bool guard_holds(const struct commit_fsm *c, enum guard guard)
{
    switch (guard) {
    case VOTES_MISSING:
        return in_state(c, BRANCH_VOTING);
    case VOTES_IN:
        return !in_state(c, BRANCH_VOTING);
    case BRANCHES_LEFT:
        return in_state(c, BRANCH_FINISHING);
    case BRANCHES_DONE:
        return !in_state(c, BRANCH_FINISHING);
    case LATER_TURN_IS_DUE:
        return is_later_turn_due(c);
    case ALWAYS:
        break;
    }
    return true;
}

static const struct transition *find_transition(const struct commit_fsm *c, enum commit_event event)
{
    for (size_t i = 0; i < sizeof transitions / sizeof *transitions; i++)
        if (transitions[i].state == c->state && transitions[i].event == event &&
            guard_holds(c, transitions[i].guard))
            return &transitions[i];
    return NULL;
}

void commit_fsm_init(struct commit_fsm *c, enum verdict verdict, bool agents_finish,
                     struct commit_branch *branches, size_t n)
{
    memset(c, 0, sizeof *c);
    c->verdict = verdict;
    c->agents_finish = agents_finish;
    c->branches = branches;
    c->n = n;
    c->why = "new";
}

void commit_branch_init(struct commit_branch *b, const struct branch_ref *ref, enum commit_branch_state state)
{
    b->number = ref->number;
    b->kind = ref->kind;
    b->state = (uint8_t)state;
    b->order = ref->rank;
    b->resource = ref->resource;
    b->evidence = ref->evidence;
}

unsigned commit_fsm_step(struct commit_fsm *c, enum commit_event event)
{
    const struct transition *t = find_transition(c, event);

    assert(t != NULL);
    if (t->proposal != KEEP)
        c->verdict = (enum verdict)t->proposal;
    c->state = t->next;
    c->why = t->reason;
    return t->actions;
}

bool commit_fsm_get_row(size_t i, struct commit_row *out)
{
    if (i >= sizeof transitions / sizeof *transitions)
        return false;
    *out = (struct commit_row){.state = transitions[i].state,
                               .next = transitions[i].next,
                               .event = transitions[i].event,
                               .reason = transitions[i].reason};
    return true;
}

struct commit_branch *commit_fsm_find(const struct commit_fsm *c, uint16_t number, const char *resource)
{
    for (size_t i = 0; i < c->n; i++)
        if (c->branches[i].number == number && strcmp(c->branches[i].resource, resource) == 0)
            return &c->branches[i];
    return NULL;
}

bool commit_fsm_staged(const struct commit_fsm *c)
{
    return c->state == COMMIT_STAGED || c->state == COMMIT_INSPECTING;
}

unsigned commit_fsm_vote(struct commit_fsm *c, struct commit_branch *b, enum commit_branch_state vote,
                         const char *evidence)
{
    assert(vote == BRANCH_VOTED_YES || vote == BRANCH_VOTED_READ_ONLY || vote == BRANCH_VOTED_NO);
    if (c->state == COMMIT_RESOLVING && c->verdict == VERDICT_ABORT && vote != BRANCH_VOTED_YES)
        return commit_fsm_report(c, b); /* the branch has ended, so it counts as finished */
    if (c->state == COMMIT_PREPARING || commit_fsm_staged(c)) {
        if (b->state != BRANCH_VOTING)
            return 0; /* a duplicate; the first vote counts */
        b->state = (uint8_t)vote;
        b->evidence = evidence;
    }
    return commit_fsm_step(c, vote == BRANCH_VOTED_NO ? COMMIT_REFUSED : COMMIT_VOTED);
}

unsigned commit_fsm_report(struct commit_fsm *c, struct commit_branch *b)
{
    if (b->state == BRANCH_FINISHING)
        b->state = BRANCH_DONE;
    return commit_fsm_step(c, COMMIT_REPORTED);
}

unsigned commit_fsm_report_direct(struct commit_fsm *c)
{
    for (size_t i = 0; i < c->n; i++)
        if (commit_branch_is_with_client(&c->branches[i]) && c->branches[i].state == BRANCH_FINISHING)
            c->branches[i].state = BRANCH_DONE;
    return commit_fsm_step(c, COMMIT_REPORTED);
}

bool commit_fsm_completed(const struct commit_fsm *c)
{
    return commit_fsm_completed_up_to(c, ORDER_LAST);
}

bool commit_fsm_completed_up_to(const struct commit_fsm *c, enum commit_order order)
{
    if (c->state != COMMIT_RESOLVING)
        return c->state == COMMIT_ENDING || c->state == COMMIT_OVER;
    for (size_t i = 0; i < c->n; i++)
        if (c->branches[i].state == BRANCH_FINISHING && c->branches[i].order <= order &&
            (c->agents_finish || !commit_branch_is_with_client(&c->branches[i])))
            return false;
    return true;
}

size_t commit_fsm_decided_branches(const struct commit_fsm *c, struct branch_ref *out)
{
    size_t n = 0;

    for (size_t i = 0; i < c->n; i++) {
        const struct commit_branch *b = &c->branches[i];

        if (b->state != BRANCH_VOTED_READ_ONLY && b->state != BRANCH_VOTED_NO)
            out[n++] = (struct branch_ref){.number = b->number,
                                           .kind = b->kind,
                                           .resource = b->resource,
                                           .evidence = b->evidence,
                                           .rank = b->order};
    }
    return n;
}

const char *commit_fsm_state_name(enum commit_state s)
{
    static const char *const names[] = {"new",      "preparing", "staging", "staged", "inspecting",
                                        "deciding", "resolving", "ending",  "over"};

    return names[s];
}
