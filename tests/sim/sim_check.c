/* sim_check: records what really happens to each transaction, and compares that with the guarantees. */
#include "tests/sim/sim_check.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "tests/sim/sim_app.h"
#include "tests/sim/sim_calls.h"
#include "tests/sim/sim_server.h"
#include "tests/sim/sim_world.h"

enum { DECISIONS_MOST = 400, RETENTION_US = 3500000, RECENT = 64, PROOF_WAIT_US = 400000 };

struct branch_truth {
    struct branch_truth *next;
    unsigned number;
    bool wrote, rolled_back; /* rolled_back: after it was prepared */
    bool named;              /* an ABORT record lists the branch's xid, and it was not prepared again since */
    const struct work_item *work, *done; /* the newest attempt; the attempt that wrote and committed */
};

/* What really happened to a transaction, and what was reported about it. */
struct truth {
    UT_hash_handle hh;
    struct {
        uint64_t session, sequence;
    } key;
    struct branch_truth *branches;
    struct txid id; /* set when the first branch is seen */
    enum verdict stands;
    uint64_t promised;    /* the step at which reported_commit was set */
    uint64_t unproven_us; /* when an agent first lacked the proof of a commit; 0: never */
    bool meddled, heuristic;
    bool reported_commit, reported_rollback, reported_doubt;
    bool final_lost; /* the client's final request was lost */
};

/* The time at which each session ended, indexed by session id. It is 0 for an open session. */
static struct {
    uint64_t *ended_us;
    size_t n;
} sessions;

static struct truth *truths;

/* A ring of the most recently decided transactions. */
static struct {
    struct truth *list[RECENT];
    size_t n;
} decided;

/* The ledger's digest at each log index, from the first node that applied the entry. */
static struct {
    uint64_t *digests;
    size_t n;
} applied;

static struct truth *truth_of(uint64_t session, uint64_t sequence)
{
    struct truth *t, probe;

    memset(&probe.key, 0, sizeof probe.key);
    probe.key.session = session;
    probe.key.sequence = sequence;
    HASH_FIND(hh, truths, &probe.key, sizeof probe.key, t);
    if (t != NULL)
        return t;
    t = calloc(1, sizeof *t);
    assert(t != NULL);
    t->key.session = session;
    t->key.sequence = sequence;
    HASH_ADD(hh, truths, key, sizeof t->key, t);
    return t;
}

static struct branch_truth *branch_of(struct truth *t, unsigned number)
{
    struct branch_truth *b = t->branches;

    while (b != NULL && b->number != number)
        b = b->next;
    if (b != NULL)
        return b;
    b = calloc(1, sizeof *b);
    assert(b != NULL);
    *b = (struct branch_truth){.next = t->branches, .number = number};
    t->branches = b;
    return b;
}

static void fail_of(const struct truth *t, const char *property, const char *what)
{
    sim_about(t->key.session, t->key.sequence);
    sim_fail("%s: transaction %llu/%llu: %s", property, (unsigned long long)t->key.session,
             (unsigned long long)t->key.sequence, what);
}

/* Claims 1 and 2: the branches agree with each other and with the reported outcome */

static bool any_committed(const struct truth *t)
{
    for (const struct branch_truth *b = t->branches; b != NULL; b = b->next) {
        if (b->wrote && b->done != NULL)
            return true;
    }
    return false;
}

static bool any_rolled_back(const struct truth *t)
{
    for (const struct branch_truth *b = t->branches; b != NULL; b = b->next) {
        if (b->rolled_back && b->done == NULL)
            return true;
    }
    return false;
}

static bool all_committed(const struct truth *t)
{
    for (const struct branch_truth *b = t->branches; b != NULL; b = b->next) {
        if (b->wrote && b->done == NULL)
            return false;
    }
    return true;
}

static void look(const struct truth *t)
{
    bool committed = any_committed(t), rolled_back = any_rolled_back(t);

    if (t->meddled)
        return;
    if (committed && rolled_back)
        fail_of(t, "atomicity", "one branch is committed and another rolled back");
    if (committed && t->reported_rollback)
        fail_of(t, "truth", "the application was told \"rolled back\", and a branch is committed");
    if (rolled_back && t->reported_commit)
        fail_of(t, "truth", "the application was told \"committed\", and a branch is rolled back");
    if (committed && t->stands == VERDICT_ABORT)
        fail_of(t, "decision", "ABORT stands, and a branch is committed");
    if (rolled_back && t->stands == VERDICT_COMMIT)
        fail_of(t, "decision", "COMMIT stands, and a branch is rolled back");
    if (t->reported_commit && t->reported_rollback)
        fail_of(t, "one answer", "it was told \"committed\" and \"rolled back\"");
    if (t->reported_commit && t->stands == VERDICT_ABORT)
        fail_of(t, "truth", "the application was told \"committed\", and ABORT stands");
    if (t->reported_rollback && t->stands == VERDICT_COMMIT)
        fail_of(t, "truth", "the application was told \"rolled back\", and COMMIT stands");
}

/* Checks a branch of a service whose vote was not accepted: it is a duplicate, or its response was lost. */
static void check_unaccepted(const struct truth *t, const struct work_item *w)
{
    if (w->wrote && w->state == WORK_COMMITTED && !t->meddled)
        fail_of(t, "calls", "a service's branch is committed, and its vote was not accepted");
    if (w->after_vote && t->stands == VERDICT_COMMIT)
        sim_count(FAULT_unlisted_rolled_back);
}

void check_work(const struct work_item *w)
{
    struct truth *t = truth_of(w->id.session, w->id.sequence);
    struct branch_truth *b = branch_of(t, w->number);

    t->id = w->id;
    if (w->taken)
        return; /* the application ended this branch itself; the others must be rolled back */
    if (!work_is_accepted(w)) {
        check_unaccepted(t, w);
        return;
    }
    b->work = w;
    b->named = b->named && w->state != WORK_PREPARED;
    b->wrote = b->wrote || (w->wrote && w->state != WORK_ROLLED_BACK);
    if (w->wrote && w->state == WORK_COMMITTED && b->done != NULL && b->done != w && !t->meddled)
        fail_of(t, "atomicity", "a branch was done twice, and both are committed");
    if (w->wrote && w->state == WORK_PREPARED && b->done != NULL && b->done != w && !t->meddled)
        fail_of(t, "atomicity", "a committed branch is prepared a second time");
    if (w->wrote && w->state == WORK_COMMITTED)
        b->done = w;
    b->rolled_back = b->rolled_back || w->after_vote;
    look(t);
}

void check_meddled(const struct txid *id)
{
    truth_of(id->session, id->sequence)->meddled = true;
}

void check_given_up(const struct ledger *l, unsigned server)
{
    for (struct truth *t = truths; t != NULL; t = t->hh.next) {
        const struct decision *d = ledger_decision(l, t->key.session, t->key.sequence);

        for (struct branch_truth *b = t->branches; d != NULL && !d->ended && b != NULL; b = b->next)
            b->named = b->named && (b->work == NULL || b->work->server != server);
    }
}

void check_unproven(const struct txid *id)
{
    struct truth *t = truth_of(id->session, id->sequence);

    if (t->unproven_us == 0)
        t->unproven_us = sim_now_us;
}

bool check_is_meddled(const struct txid *id)
{
    return truth_of(id->session, id->sequence)->meddled;
}

bool check_has_expired(const struct txid *id)
{
    return id->session < sessions.n && sessions.ended_us[id->session] != 0;
}

bool check_promised_before(const struct txid *id, uint64_t step)
{
    const struct truth *t = truth_of(id->session, id->sequence);

    return t->reported_commit && t->promised < step;
}

void check_reported(const struct txid *id, int code)
{
    struct truth *t = truth_of(id->session, id->sequence);

    if (!t->reported_commit)
        t->promised = sim_tally->steps;
    t->reported_commit = t->reported_commit || code == TX_OK || code == TX_ETIMEOUT;
    t->reported_rollback = t->reported_rollback || code == TX_EROLLBACK;
    t->reported_doubt = t->reported_doubt || code == TX_EINDOUBT;
    look(t);
    if ((code == TX_EHEURISTIC || (code == TX_EHAZARD && t->unproven_us == 0)) && !t->meddled)
        fail_of(t, "truth", "told of a heuristic outcome that nobody has caused");
}

void check_committed(const struct txid *id, bool completed)
{
    const struct truth *t = truth_of(id->session, id->sequence);

    if (!t->meddled && server_lacks(id, !completed))
        fail_of(t, "truth",
                completed ? "told \"committed\", and a branch is not committed"
                          : "told \"committed\", and a branch is not even prepared");
}

void check_final_lost(const struct txid *id)
{
    truth_of(id->session, id->sequence)->final_lost = true;
}

void check_doubt_ends(const struct txid *id)
{
    const struct truth *t = truth_of(id->session, id->sequence);

    if (!t->final_lost)
        fail_of(t, "liveness", "its application lives, and is in doubt for ever");
}

const struct work_item *check_pick_undecided(void)
{
    const struct work_item *w = server_pick_prepared();

    return w != NULL && truth_of(w->id.session, w->id.sequence)->stands == VERDICT_NONE ? w : NULL;
}

/* A client in doubt has not acknowledged the outcome, so the group must keep it for the retention time. */
void check_forgotten(const struct txid *id)
{
    struct truth *t = truth_of(id->session, id->sequence);
    uint64_t ended = id->session < sessions.n ? sessions.ended_us[id->session] : 0;

    if (t->reported_doubt && !t->reported_commit && !t->reported_rollback && !t->meddled &&
        (ended == 0 || sim_now_us - ended < RETENTION_US))
        fail_of(t, "truth", "it is forgotten, and the application has never been told");
}

bool check_pick_asked(struct txid *id)
{
    uint64_t session, sequence;
    enum verdict stands;

    if (!check_pick_decided(&session, &sequence, &stands))
        return false;
    *id = truth_of(session, sequence)->id;
    return id->session != 0;
}

void check_outcome(const struct txid *id, bool committed)
{
    struct truth *t = truth_of(id->session, id->sequence);

    if (!t->meddled && committed != (t->stands == VERDICT_COMMIT))
        fail_of(t, "one answer",
                committed ? "somebody was told \"committed\", and ABORT stands"
                          : "somebody was told \"rolled back\", and COMMIT stands");
}

/* `at_ms` is the time at which the leader proposed the record, which may be applied much later. */
static void session_ended(uint64_t session, uint64_t at_ms)
{
    size_t n = sessions.n;

    if (session > UINT32_MAX)
        return; /* a restore issues such numbers, which are too large to index the array */
    if (session >= n) {
        sessions.n = session * 2 + 16;
        sessions.ended_us = realloc(sessions.ended_us, sessions.n * sizeof *sessions.ended_us);
        assert(sessions.ended_us != NULL);
        memset(sessions.ended_us + n, 0, (sessions.n - n) * sizeof *sessions.ended_us);
    }
    if (sessions.ended_us[session] == 0)
        sessions.ended_us[session] = at_ms * 1000;
}

/* Claim 4: the first decision in the log is final, on every node */

static void check_decide(const struct record *r, const struct ledger_result *result)
{
    struct truth *t;

    if (result->verdict == VERDICT_NONE || result->verdict == VERDICT_STAGED)
        return;
    t = truth_of(r->session, r->sequence);
    if (t->stands != VERDICT_NONE && t->stands != result->verdict && !t->meddled)
        fail_of(t, "one answer", "a decision stood, and another one stands now");
    if (t->stands == VERDICT_NONE) {
        t->stands = result->verdict;
        sim_log("log", "%llu/%llu is decided: %s", (unsigned long long)r->session,
                (unsigned long long)r->sequence, verdict_name(result->verdict));
        decided.list[decided.n++ % RECENT] = t;
    }
    look(t);
}

/*
 * Returns whether `evidence` came from a vote. A client's value for a remote branch that has not voted is no
 * xid.
 */
static bool is_xid(const char *evidence)
{
    return evidence != NULL && *evidence == 'x';
}

/*
 * Notes which branches an ABORT record lists with an xid. Only the first node that applies the record counts.
 */
static void note_named(const struct record *r, const struct ledger_result *result)
{
    struct truth *t = truth_of(r->session, r->sequence);

    if (t->stands != VERDICT_NONE || !result->first || result->verdict != VERDICT_ABORT)
        return;
    for (size_t i = 0; i < r->decide.n_branches; i++)
        branch_of(t, r->decide.branches[i].number)->named = is_xid(r->decide.branches[i].evidence);
}

bool check_pick_decided(uint64_t *session, uint64_t *sequence, enum verdict *stands)
{
    const struct truth *t;

    if (decided.n == 0)
        return false;
    t = decided.list[sim_random(decided.n < RECENT ? decided.n : RECENT)];
    *session = t->key.session;
    *sequence = t->key.sequence;
    *stands = t->stands;
    return !t->meddled;
}

void check_record(const struct record *r, const struct ledger_result *result)
{
    if (r->type == RECORD_DECIDE) {
        note_named(r, result);
        check_decide(r, result);
    } else if (r->type == RECORD_EXPIRE_SESSION || r->type == RECORD_CLOSE_SESSION) {
        session_ended(r->session, r->at_ms);
    } else if (r->type == RECORD_HEURISTIC || r->type == RECORD_GIVE_UP) {
        struct truth *t = truth_of(r->session, r->sequence);

        t->heuristic = true;
        if (!t->meddled && t->unproven_us == 0)
            fail_of(t, "decision", "a branch ended otherwise, and nobody has meddled");
        if (!t->meddled && sim_now_us - t->unproven_us < PROOF_WAIT_US)
            fail_of(t, "false alarm", "a hazard is logged while a proof may be on its way");
    }
}

/*
 * Checks only orders to commit. A late order to roll back may name a transaction that has committed and was
 * forgotten, but then nothing is left to roll back. check_work() checks the actual rollbacks.
 */
void check_orders(const char *node, const struct wire_work *work)
{
    for (size_t i = 0; i < work->n_items; i++) {
        const struct wire_task *item = &work->items[i];
        const struct truth *t =
            item->kind == TASK_COMMIT ? truth_of(item->id.session, item->id.sequence) : NULL;

        if (t == NULL || t->meddled)
            continue;
        if (t->stands == VERDICT_COMMIT)
            continue;
        sim_about(item->id.session, item->id.sequence);
        sim_fail("orders: %s has %llu/%llu committed, and COMMIT does not stand", node,
                 (unsigned long long)item->id.session, (unsigned long long)item->id.sequence);
    }
}

/* Raft elections: one vote per node and one leader in each term */

static struct {
    uint64_t *votes; /* indexed by term * VOTERS + node */
    size_t n;
} elections;

enum { VOTERS = 64 }; /* the limit on node ids in a run */

static uint64_t *election(uint64_t term, uint64_t node)
{
    size_t n = elections.n, at = term * VOTERS + node % VOTERS;

    if (at >= n) {
        elections.n = (at + VOTERS) * 2;
        elections.votes = realloc(elections.votes, elections.n * sizeof *elections.votes);
        assert(elections.votes != NULL);
        memset(elections.votes + n, 0, (elections.n - n) * sizeof *elections.votes);
    }
    return &elections.votes[at];
}

void check_vote(uint64_t node, uint64_t term, uint64_t vote)
{
    uint64_t *before = election(term, node);

    if (vote == 0)
        return;
    if (*before != 0 && *before != vote)
        sim_fail("elections: node %llu votes for %llu and %llu in term %llu", (unsigned long long)node,
                 (unsigned long long)*before, (unsigned long long)vote, (unsigned long long)term);
    *before = vote;
}

/* No node has id 0, so that slot stores the term's leader. */
void check_leader(uint64_t term, uint64_t node)
{
    uint64_t *before = election(term, 0);

    if (*before != 0 && *before != node)
        sim_fail("elections: nodes %llu and %llu lead in term %llu", (unsigned long long)*before,
                 (unsigned long long)node, (unsigned long long)term);
    *before = node;
}

/* the ledger */

void check_applied(uint64_t index, uint64_t digest)
{
    size_t n = applied.n;

    if (index >= n) {
        applied.n = index * 2 + 256;
        applied.digests = realloc(applied.digests, applied.n * sizeof *applied.digests);
        assert(applied.digests != NULL);
        memset(applied.digests + n, 0, (applied.n - n) * sizeof *applied.digests);
    }
    if (applied.digests[index] != 0 && applied.digests[index] != digest)
        sim_fail("ledgers: two nodes differ at index %llu", (unsigned long long)index);
    applied.digests[index] = digest;
}

void check_forget_log(void)
{
    memset(elections.votes, 0, elections.n * sizeof *elections.votes);
    memset(applied.digests, 0, applied.n * sizeof *applied.digests);
}

void check_bounds(const struct ledger *l)
{
    struct ledger_counts c;

    ledger_count(l, &c);
    if (c.decisions > DECISIONS_MOST)
        sim_fail("bounds: %zu decisions are kept", c.decisions);
}

/* Claim 3: every transaction is eventually resolved */

static bool count_unfinished(void *arg, const struct decision *d)
{
    if (d->heuristic == HEURISTIC_NONE)
        ++*(size_t *)arg;
    return true;
}

static const char *check_ledger_rest(const struct ledger *l)
{
    static char text[96];
    size_t unfinished = 0;

    ledger_each_decision(l, count_unfinished, &unfinished);
    if (unfinished > 0)
        snprintf(text, sizeof text, "%zu records are left in the ledger", unfinished);
    return unfinished > 0 ? text : NULL;
}

/*
 * Returns whether a manual commit is detectable: the ABORT record has the xid, and the server still knows it.
 */
static bool commit_can_be_seen(const struct truth *t)
{
    for (const struct branch_truth *b = t->branches; b != NULL; b = b->next) {
        if (b->named && b->done != NULL && b->work->state == WORK_COMMITTED && b->work->xid != 0)
            return true;
    }
    return false;
}

static const char *check_truths(void)
{
    static char text[128];
    struct truth *t, *next;
    const char *what = NULL;

    HASH_ITER(hh, truths, t, next)
    {
        if (!t->meddled && (any_committed(t) || t->reported_commit) && !all_committed(t))
            what = "is not committed in every branch";
        else if (t->meddled && t->stands == VERDICT_COMMIT && any_rolled_back(t) && !t->heuristic)
            what = "was lost or rolled back by hand in a branch, and nobody was told";
        else if (t->meddled && t->stands == VERDICT_ABORT && commit_can_be_seen(t) && !t->heuristic)
            what = "was committed by hand in a branch, and nobody was told";
        if (what == NULL)
            continue;
        sim_about(t->key.session, t->key.sequence);
        snprintf(text, sizeof text, "transaction %llu/%llu %s", (unsigned long long)t->key.session,
                 (unsigned long long)t->key.sequence, what);
        return text;
    }
    return NULL;
}

const char *check_rest(const struct ledger *leader)
{
    static char text[96];
    size_t prepared;

    for (unsigned s = 0; s < SIM_SERVERS; s++) {
        prepared = server_prepared(s);
        if (prepared == 0)
            continue;
        snprintf(text, sizeof text, "%zu branches are in doubt in %s", prepared, server_name(s));
        return text;
    }
    return leader == NULL                      ? "nobody leads"
           : check_ledger_rest(leader) != NULL ? check_ledger_rest(leader)
                                               : check_truths();
}
