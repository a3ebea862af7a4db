/* advice: the rules that turn what is known of a transaction into advice. */
#include "coordinator/admin/advice.h"

#include <stdbool.h>
#include <stdio.h>

/* Facts about a transaction that the advice rules test for, as bits. */
enum sign {
    PREPARED = 1 << 0,        /* a branch is prepared and waits for the decision */
    COMMITTED = 1 << 1,       /* a resource proves that its branch is committed */
    RECEIVED_COMMIT = 1 << 2, /* an agent remembers that the group decided COMMIT */
    RECEIVED_ABORT = 1 << 3,
    YOUNG = 1 << 4,
    UNSEEN = 1 << 5,   /* a resource cannot be asked */
    MISSING = 1 << 6,  /* there may be a branch that no resource reports */
    UNLISTED = 1 << 7, /* no staged record lists the branches */
    VACANT = 1 << 8,   /* a resource reports no branch */
    JOINED = 1 << 9,   /* a service's branch is prepared; the lost decision may have left it out */
    BROKER = 1 << 10,  /* a branch is prepared in a broker, where a transaction often has several */
};

#define CHECK_FOR_DUPLICATES                                                                                 \
    ", so that was the decision. If a service's prepared branch repeats another one, roll that back in its " \
    "database; then commit the transaction"

static const char undoes_or_splits[] =
    "abort may undo what its application was told is committed, and commit loses a branch that is not listed";
static const char undoes_or_doubles[] =
    "abort may undo what its application was told is committed, and commit may double what it has retried";
static const char splits_commit[] = "abort would undo a part of what is committed";
static const char splits_abort[] = "commit would keep a part of what is rolled back";
static const char splits[] = "the wrong decision leaves one part committed and another rolled back";
static const char repeats[] = "commit applies every prepared branch, also that of a duplicate request";

/* A rule of advice. The first rule whose conditions (`signs`) all hold applies. Its reason must fit into
 * ADVICE_TEXT together with a resource's name and an agent's error. */
struct advice_rule {
    unsigned signs; /* the rule applies if all of these signs are present */
    enum advice_action action;
    /* The reason is `before`, the name of the first resource with this sign, and `after`. 0: it names no
     * resource. */
    enum sign by;
    const char *before, *after;
    const char *risk;
};

static const struct advice_rule advice_rules[] = {
    {PREPARED | COMMITTED | RECEIVED_ABORT, ADVICE_LOOK, COMMITTED, "it is committed in ",
     ", but an agent was told to roll it back: compare the data", splits},
    {PREPARED | RECEIVED_COMMIT | RECEIVED_ABORT, ADVICE_LOOK, RECEIVED_ABORT, "the agent of ",
     " was told to roll it back, and another one to commit it: compare the data", splits},
    {JOINED | COMMITTED, ADVICE_LOOK, COMMITTED, "it is committed in ", CHECK_FOR_DUPLICATES, repeats},
    {JOINED | RECEIVED_COMMIT, ADVICE_LOOK, RECEIVED_COMMIT, "the agent of ",
     " was told to commit it" CHECK_FOR_DUPLICATES, repeats},
    {PREPARED | COMMITTED, ADVICE_COMMIT, COMMITTED, "it is committed in ", ", so that was the decision",
     splits_commit},
    {PREPARED | RECEIVED_COMMIT, ADVICE_COMMIT, RECEIVED_COMMIT, "the agent of ",
     " was told to commit it, so that was the decision", splits_commit},
    {PREPARED | RECEIVED_ABORT, ADVICE_ABORT, RECEIVED_ABORT, "the agent of ",
     " was told to roll it back. The abort rests on that order, and on no sign of a commit in the resources "
     "that have answered",
     splits_abort},
    {PREPARED | YOUNG, ADVICE_WAIT, PREPARED, "it was prepared in ",
     " a moment ago, and its application may still be working on it", NULL},
    {UNSEEN, ADVICE_WAIT, UNSEEN, "", " may have a branch of it, and cannot be asked", NULL},
    {JOINED, ADVICE_LOOK, JOINED, "a service has prepared it in ",
     ", and nothing proves which calls had succeeded. Commit it if one of its changes is committed elsewhere, "
     "or its application has seen a success; otherwise abort it",
     repeats},
    {PREPARED | MISSING, ADVICE_LOOK, PREPARED, "it is prepared in ",
     ", and nothing proves what became of its other branches: look for what it changed elsewhere. If that is "
     "there, commit it; if not, abort it",
     splits},
    {PREPARED | UNLISTED | VACANT, ADVICE_LOOK, VACANT, "its known branches are prepared, but it has none in ",
     ", and a lost branch leaves no trace. Abort it if it wrote to a resource without a listed branch and the "
     "change is not there; otherwise commit it, because its application may have seen a success",
     splits},
    {BROKER, ADVICE_LOOK, BROKER, "it is prepared in the broker ",
     ", where each session has its own branch, and a lost one leaves no trace. Commit it if the broker's "
     "prepared "
     "branches have all that it received and sent; otherwise abort it",
     splits},
    {PREPARED | UNLISTED, ADVICE_LOOK, 0,
     "it is prepared in every resource that this group knows, so its application may have seen a success. "
     "Commit it, unless it also wrote to a resource that was added after the backup, and that change is "
     "missing",
     "", undoes_or_splits},
    {PREPARED, ADVICE_LOOK, 0,
     "it is prepared in every resource that its staged record lists, so its application may have seen a "
     "success. Commit it, unless the application has seen a rollback",
     "", undoes_or_doubles},
    /* Only a staged transaction has a record to forget. Any other has already ended, and is listed only because
     * the last scan is out of date. */
    {UNLISTED, ADVICE_NONE, 0, "no branch of it is prepared any more", "", NULL},
    {0, ADVICE_FORGET, 0, "no branch of it is prepared any more, and only its record is left", "", NULL},
};

static unsigned signs_in(const struct recollection *r)
{
    bool is_prepared = r->prepared != 0 || r->has_joined_prepared;
    bool is_committed = r->committed != 0 || r->has_joined_committed;

    return (is_prepared ? PREPARED : 0) | (is_committed ? COMMITTED : 0) |
           (r->has_joined_prepared ? JOINED : 0) | (r->received == VERDICT_COMMIT ? RECEIVED_COMMIT : 0) |
           (r->received == VERDICT_ABORT ? RECEIVED_ABORT : 0) | (r->unanswered != NULL ? UNSEEN : 0) |
           (!is_prepared && !is_committed ? VACANT : 0) | (is_prepared && r->is_broker ? BROKER : 0);
}

/* Whether there is evidence of a branch that no resource reports.
 *
 * Without a staged record nobody knows how many branches there were. Branches are numbered from 1, so a gap
 * shows a missing one. A missing last branch shows only if an agent remembers starting it. A single known
 * branch suggests a missing one, because a transaction with one branch needs no decision unless its application
 * has asked for its id. */
static bool is_missing(uint64_t staged, uint64_t begun, uint64_t known)
{
    if ((begun & ~known) != 0)
        return true;
    if (staged != 0)
        return (staged & ~known) != 0;
    return known == 1 || (known & (known + 1)) != 0;
}

static unsigned signs_of(const struct advice_case *c)
{
    unsigned signs = c->age_ms < ADVICE_YOUNG_MS ? YOUNG : 0;
    uint64_t known = 0, begun = 0;

    for (size_t i = 0; i < c->n; i++) {
        signs |= signs_in(&c->recollections[i]);
        known |= c->recollections[i].prepared | c->recollections[i].committed;
        begun |= c->recollections[i].begun;
    }
    return signs | (c->staged == 0 ? UNLISTED : 0) | (is_missing(c->staged, begun, known) ? MISSING : 0);
}

static const struct recollection *recollection_with(const struct advice_case *c, enum sign sign)
{
    static const struct recollection none = {.resource = ""};

    for (size_t i = 0; i < c->n; i++) {
        if ((signs_in(&c->recollections[i]) & sign) != 0)
            return &c->recollections[i];
    }
    return &none;
}

static void write_reason(struct advice *out, const struct advice_rule *rule, const struct recollection *r)
{
    int n = snprintf(out->reason, sizeof out->reason, "%s%s%s", rule->before, r->resource, rule->after);

    if (rule->by == UNSEEN)
        snprintf(out->reason + n, sizeof out->reason - (size_t)n,
                 ": %s. If it is gone for good: txadmin resource remove %s", r->unanswered, r->resource);
}

void advise(const struct advice_case *c, struct advice *out)
{
    const struct advice_rule *rule = advice_rules;
    unsigned signs = signs_of(c);

    while ((rule->signs & signs) != rule->signs)
        rule++;
    *out = (struct advice){.action = rule->action, .basis = ADVICE_BY_EVIDENCE, .risk = rule->risk};
    write_reason(out, rule, recollection_with(c, rule->by));
}

void advise_by_history(enum verdict verdict, const char *at, size_t n_listed, size_t n_omitted,
                       struct advice *out)
{
    const char *detail = "";

    *out = (struct advice){.action = ADVICE_COMMIT, .risk = splits_commit};
    if (verdict == VERDICT_ABORT) {
        *out = (struct advice){.action = ADVICE_ABORT, .risk = splits_abort};
    } else if (n_listed == 0) {
        *out = (struct advice){.action = ADVICE_ABORT, .risk = repeats};
        detail = ", but without the branch that is prepared, which belongs to a duplicate request";
    } else if (n_omitted > 0) {
        *out = (struct advice){.action = ADVICE_LOOK, .risk = repeats};
        detail =
            ", but without some of the prepared branches. In its database, roll back each one that txadmin "
            "history --json does not list; then commit the transaction";
    }
    out->basis = ADVICE_BY_EVIDENCE;
    snprintf(out->reason, sizeof out->reason, "the history shows that it was %s at %s%s",
             verdict == VERDICT_COMMIT ? "committed" : "aborted", at, detail);
}

static void write_leader_advice(struct advice *out, enum advice_action action, const char *reason,
                                const char *risk)
{
    *out = (struct advice){.action = action, .basis = ADVICE_BY_LEADER, .risk = risk};
    snprintf(out->reason, sizeof out->reason, "%s", reason);
}

bool advise_by_standing(const struct advice_standing *s, struct advice *out)
{
    if (!s->is_left_to_operator)
        write_leader_advice(out, s->is_decided ? ADVICE_NONE : ADVICE_WAIT, s->next, NULL);
    else if (s->has_returned_branch)
        write_leader_advice(
            out, ADVICE_LOOK,
            "a branch that was given up is still prepared. Abort it if its change was redone by hand; "
            "otherwise commit it",
            "commit doubles a change that was redone, and abort loses one that was not");
    else
        return false;
    return true;
}

bool advise_by_obstacles(const struct advice_obstacles *o, struct advice *out)
{
    if (o->has_unprovable_branch)
        write_leader_advice(
            out, ADVICE_LOOK,
            "look at the branch's messages in the broker. Commit it if the transaction's changes are in its "
            "databases, or if it has no database and its other messages are committed; otherwise abort it",
            "the wrong decision loses or duplicates a message");
    else if (o->is_foreign)
        write_leader_advice(
            out, ADVICE_LOOK,
            "this log never issued its session, and any database user can prepare such a name. Commit it "
            "only if its changes are committed in its other databases",
            splits);
    else
        return false;
    return true;
}

uint64_t advice_branch_bit(uint64_t number)
{
    return number >= 1 && number <= BRANCH_LIMIT ? UINT64_C(1) << (number - 1) : 0;
}

const char *advice_action_name(enum advice_action action)
{
    static const char *const names[] = {"commit", "abort", "forget", "look", "wait", "none"};

    return names[action];
}
