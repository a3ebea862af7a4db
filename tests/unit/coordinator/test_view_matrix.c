/* test_view_matrix: for each state of a branch and of its resource, the views of transactions and resources
 * agree, and the next step names what the transaction waits for. The branch is in bank_b. */
#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/txn/suspects.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/staged_kit.h"

static struct leader_kit *k;
static struct wire_resource bank_b;
static bool is_silent; /* the agent of bank_b */

static void pull(const char *agent, const struct wire_resource *resource, const struct wire_report *report)
{
    struct wire_message m = {.type = WIRE_PULL};

    m.pull = (struct wire_pull){.instance = resource == &bank_b ? 2 : 1,
                                .number = ++k->pulled,
                                .name = agent,
                                .n_resources = 1,
                                .resources = resource,
                                .n_reports = report != NULL,
                                .reports = report};
    (void)kit_ask(k, &m);
    kit_turn(k);
}

static void report(uint16_t branch, enum report_kind kind)
{
    const struct wire_report r = {.kind = (uint8_t)kind,
                                  .id = kit_id(k, 1),
                                  .branch = branch,
                                  .resource = branch == 1 ? "bank_a" : "bank_b",
                                  .age_ms = 2000,
                                  .text = kind == REPORT_STUCK ? "disk full" : NULL};

    pull(branch == 1 ? "agent-a" : "agent-b", branch == 1 ? &kit_resources[0] : &bank_b, &r);
}

static void pass(uint64_t ms)
{
    for (uint64_t t = 0; t < ms; t += 500) {
        (void)kit_beat(k, WIRE_HEARTBEAT, NULL, NULL);
        pull("agent-a", &kit_resources[0], NULL);
        if (!is_silent)
            pull("agent-b", &bank_b, NULL);
        kit_pass(k, 500);
        kit_forget_replies(k);
    }
}

FIXTURE(set_up)
{
    k = kit_bare(&(struct leader_options){.vote_timeout_ms = 100000});
    bank_b = kit_resources[1];
    is_silent = false;
    k->nonce = KIT_NONCE;
    k->session = kit_session(k, KIT_NONCE);
    pass(500);
}

FIXTURE(tear_down)
{
    kit_free(k);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

/* The states of the branch */

static void decide(enum verdict verdict, const struct branch_ref *branches)
{
    (void)kit_decide(k, 1, verdict, WAIT_DECIDED, branches);
    kit_turn(k);
}

static void be_voting(void)
{
    decide(VERDICT_COMMIT, kit_remote);
}

static void be_undecided(void)
{
    report(1, REPORT_FOUND);
    report(2, REPORT_FOUND);
}

static void be_committing(void)
{
    decide(VERDICT_COMMIT, kit_direct);
}

static void be_committing_last(void)
{
    be_committing();
    report(1, REPORT_COMMITTED);
}

static void be_failing(void)
{
    be_committing();
    report(2, REPORT_STUCK);
}

static void be_rolling_back(void)
{
    decide(VERDICT_ABORT, kit_direct);
    report(1, REPORT_ROLLED_BACK);
}

static void be_presumed_aborted(void)
{
    (void)kit_beat(k, WIRE_CLOSE_SESSION, NULL, NULL);
    kit_turn(k);
    report(2, REPORT_FOUND);
}

static void be_inspected(void)
{
    (void)stage(k);
    kit_turn(k);
    (void)kit_beat(k, WIRE_CLOSE_SESSION, NULL, NULL);
    kit_pass(k, 100);
    report(1, REPORT_PREPARED);
}

static void expect_verdict(void *arg, int rc, enum verdict verdict)
{
    assert_true(rc == TX_OK && verdict == *(enum verdict *)arg);
}

static enum verdict chosen;

/* Decides as an operator, and finishes the branch in bank_a. */
static void resolve(enum verdict verdict)
{
    const struct txid id = kit_id(k, 1);

    chosen = verdict;
    assert_int_equal(
        leader_resolve(k->d, k->now, KIT_WALL + k->now, &id, verdict, expect_verdict, &chosen, NULL), TX_OK);
    kit_turn(k);
    report(1, verdict == VERDICT_COMMIT ? REPORT_COMMITTED : REPORT_ROLLED_BACK);
}

static void be_resolved(void)
{
    be_undecided();
    resolve(VERDICT_ABORT);
}

static void be_finished(void)
{
    be_committing_last();
    report(2, REPORT_COMMITTED);
    pass(500);
}

static void be_prepared_again(void)
{
    be_finished();
    report(2, REPORT_FOUND);
    report(2, REPORT_STUCK);
}

static const struct situation {
    const char *name;
    void (*arrange)(void);
    enum view_branch_state state;
    bool is_in_doubt;
    const char *next; /* while the resource works */
} situations[] = {
    {"voting", be_voting, VIEW_BRANCH_PREPARING, false, "agent-a votes on bank_a's branch"},
    {"undecided", be_undecided, VIEW_BRANCH_PREPARED, true, "waits for the client"},
    {"committing", be_committing, VIEW_BRANCH_COMMITTING, true, "agent-a commits bank_a's branch"},
    {"committing_last", be_committing_last, VIEW_BRANCH_COMMITTING, true, "agent-b commits bank_b's branch"},
    {"failing", be_failing, VIEW_BRANCH_COMMITTING, true, "tries again to commit bank_b's branch: disk full"},
    {"rolling_back", be_rolling_back, VIEW_BRANCH_ROLLING_BACK, true, "agent-b rolls back bank_b's branch"},
    {"presumed", be_presumed_aborted, VIEW_BRANCH_ROLLING_BACK, true, "agent-b rolls back bank_b's branch"},
    {"inspected", be_inspected, VIEW_BRANCH_PREPARING, true, "agent-b ends the session"},
    {"resolved", be_resolved, VIEW_BRANCH_ROLLING_BACK, true, "agent-b rolls back bank_b's branch"},
    {"finished", be_finished, VIEW_BRANCH_COMMITTED, false, "to acknowledge it"},
    {"prepared_again", be_prepared_again, VIEW_BRANCH_COMMITTING, true, "agent-b tries again to commit"},
};

/* The states of the resource */

#define PG .name = "bank_b", .kind = "postgresql"
#define CONNECTED PG, .up = 1, .server = {1, 1}, .generation = 1, .checks_lineage = 1

static const struct condition {
    const char *name;
    struct wire_resource resource;
    enum standing standing;
    unsigned silence_ms;
    bool is_up;
    const char *next; /* NULL: the situation's */
} conditions[] = {
    {"up", {PG, .up = 1}, .is_up = true},
    {"behind", {CONNECTED}, STANDING_BEHIND, .is_up = true},
    {"down",
     {PG, .error = "refused"},
     .next = "waits for the server of bank_b, which agent-b cannot reach: start"},
    {"down_after_a_scan", {PG, .in_doubt = 7, .oldest_ms = 9}, .next = "waits for the server of bank_b"},
    {"unchecked", {CONNECTED}, .next = "waits for the check of the server that agent-b reaches for bank_b"},
    {"other_server", {CONNECTED}, STANDING_OTHER, .next = "waits for an agent on the right server of bank_b"},
    {"other_kind",
     {.name = "bank_b", .kind = "redis", .up = 1},
     .next = "waits for an agent that can open bank_b"},
    {"agent_silent", {PG, .up = 1}, .silence_ms = 4000, .next = "agent-b has been silent for 4 s"},
    {"agent_dead", {PG, .up = 1, .in_doubt = 7}, .silence_ms = 11000, .next = ": start txagentd for it"},
    {"no_agent", {.name = "bank_c", .kind = "postgresql", .up = 1}, .next = "waits for an agent of bank_b to"},
};

/* test_leader_primary.c shows how the leader arrives at each standing. */
static void enter(const struct condition *c)
{
    bank_b = c->resource;
    pull("agent-b", &bank_b, NULL);
    is_silent = c->silence_ms > 0;
    pass(is_silent ? c->silence_ms : 1500);
    if (c->resource.generation != 0) {
        struct agent_resource *ar = resources_find(k->d, "bank_b")->agents;

        ar->server.standing = c->standing;
        ar->up = standing_may_finish(c->standing);
    }
}

/* The views */

struct seen {
    struct leader_branch branch;
    struct leader_resource resource;
    uint32_t in_transactions, in_resources; /* branches in doubt */
    char next[1024], reason[TEXT_LIMIT + 1];
};

static bool on_transaction(void *arg, const struct leader_transaction *t)
{
    struct seen *s = arg;

    for (size_t i = 0; i < t->n_branches; i++) {
        s->in_transactions += t->branches[i].is_in_doubt;
        if (t->branches[i].number == 2)
            s->branch = t->branches[i];
    }
    snprintf(s->next, sizeof s->next, "%s", t->next);
    snprintf(s->reason, sizeof s->reason, "%s", t->reason != NULL ? t->reason : "");
    return true;
}

static bool on_resource(void *arg, const struct leader_resource *r)
{
    struct seen *s = arg;

    s->in_resources += r->in_doubt;
    if (strcmp(r->name, "bank_b") == 0)
        s->resource = *r;
    return true;
}

static struct seen look(void)
{
    struct seen s = {0}, scraped = {0};

    leader_each_transaction(k->d, k->now, KIT_WALL + k->now, NULL, on_transaction, &s);
    leader_count_doubts(k->d, k->now);
    leader_each_listed_resource(k->d, k->now, on_resource, &scraped);
    leader_each_resource(k->d, k->now, on_resource, &s);
    assert_int_equal(scraped.in_resources, s.in_resources);
    assert_int_equal(scraped.resource.oldest_ms, s.resource.oldest_ms);
    s.in_resources += leader_unlisted_doubts(k->d).n;
    return s;
}

static struct cell {
    const struct situation *situation;
    const struct condition *condition;
    char name[64];
} cells[sizeof situations / sizeof *situations][sizeof conditions / sizeof *conditions];

static const char *expected_next(const struct cell *c)
{
    if (c->situation->arrange == be_inspected && c->condition->standing == STANDING_BEHIND)
        return "waits for an operator: the server of bank_b lacks commits";
    return c->condition->next == NULL || c->situation->arrange == be_finished ? c->situation->next
                                                                              : c->condition->next;
}

static void check_cell(void **state)
{
    const struct cell *c = *state;
    struct seen s;

    c->situation->arrange();
    enter(c->condition);
    s = look();
    assert_int_equal(s.branch.state, c->situation->state);
    assert_int_equal(s.branch.is_in_doubt, c->situation->is_in_doubt);
    assert_int_equal(s.resource.up, c->condition->is_up);
    assert_int_equal(s.resource.in_doubt, c->situation->is_in_doubt);
    assert_int_equal(s.resource.oldest_ms, s.branch.in_doubt_ms);
    assert_int_equal(s.resource.oldest_ms > 0, c->situation->is_in_doubt);
    assert_int_equal(s.in_resources, s.in_transactions);
    if (strstr(s.next, expected_next(c)) == NULL)
        fail_msg("the next step lacks \"%s\": %s", expected_next(c), s.next);
}

MORE_TESTS(add_cells)
{
    for (size_t i = 0; i < sizeof cells / sizeof *cells; i++) {
        for (size_t j = 0; j < sizeof *cells / sizeof **cells; j++) {
            struct cell *c = &cells[i][j];

            *c = (struct cell){.situation = &situations[i], .condition = &conditions[j]};
            snprintf(c->name, sizeof c->name, "%s.%s", situations[i].name, conditions[j].name);
            test_add(&(struct test){.name = c->name, .run = check_cell, .state = c});
        }
    }
}

TEST(test_a_scan_counts_unreported_branches_but_no_finished_ones)
{
    bank_b.in_doubt = bank_b.found = 3;
    bank_b.oldest_ms = 2000;
    be_presumed_aborted();
    assert_int_equal(look().resource.in_doubt, 3);
    report(2, REPORT_ROLLED_BACK);
    assert_int_equal(look().resource.in_doubt, 2);
    assert_int_equal(look().resource.resolved, 1);
    bank_b.oldest_ms = 7000; /* the next scan */
    pass(500);
    assert_int_equal(look().resource.in_doubt, 3);
}

TEST(test_a_new_leader_counts_branches_before_any_agent_connects)
{
    struct seen s;

    be_committing();
    kit_fail_over(k);
    s = look();
    assert_int_equal(s.in_transactions, 2);
    assert_int_equal(s.in_resources, 2);
}

TEST(test_a_backlog_is_counted_whole)
{
    enum { BACKLOG = 300 };
    struct seen s;

    bank_b.up = 0;
    for (uint64_t i = 1; i <= BACKLOG; i++)
        (void)kit_decide(k, i, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    pass(1500);
    s = look();
    assert_int_equal(s.resource.in_doubt, BACKLOG);
    assert_int_equal(s.in_resources, s.in_transactions);
}

/* Nodes of every release recognize a harmless abort by the stored text. */
TEST(test_an_operators_abort_is_stored_as_ever_and_reworded)
{
    static const char plain[] = "an operator aborted it with txadmin resolve";

    be_resolved();
    report(2, REPORT_ROLLED_BACK);
    assert_string_equal(record_of(k)->reason, "decided by the operator while nobody could have committed it");
    assert_int_equal(suspects_judge(record_of(k)), SUSPICION_NONE);
    assert_string_equal(look().reason, plain);
    assert_string_equal(kit_expect_decided(k, commit(k), VERDICT_ABORT).reason, plain);
}

static void assert_forget(int rc, const char *text)
{
    const struct txid id = kit_id(k, 1);
    struct tx_error e = {0};

    assert_int_equal(leader_forget(k->d, k->now, KIT_WALL + k->now, &id, expect_verdict, &chosen, &e), rc);
    assert_non_null(strstr(e.msg, text));
    kit_turn(k);
}

static void resolve_without_bank_b(enum verdict verdict)
{
    bank_b.up = 0;
    report(1, REPORT_FOUND);
    resolve(verdict);
    pass(500);
    assert_non_null(strstr(look().next, "not listed, so it waits for the server of bank_b"));
}

TEST(test_an_operators_commit_stays_until_an_unlisted_branch_is_committed)
{
    resolve_without_bank_b(VERDICT_COMMIT);
    assert_forget(TX_EREFUSED, "txadmin resource remove bank_b");
    bank_b.up = 1;
    report(2, REPORT_FOUND);
    assert_forget(TX_EREFUSED, "its branch in bank_b is still committing");
    report(2, REPORT_COMMITTED);
    assert_forget(TX_OK, "");
}

TEST(test_removing_a_lost_resource_releases_an_operators_commit)
{
    static enum verdict none = VERDICT_NONE;

    resolve_without_bank_b(VERDICT_COMMIT);
    is_silent = true;
    pass(11000);
    assert_forget(TX_EREFUSED, "bank_b cannot be asked");
    assert_int_equal(
        leader_remove_resource(k->d, k->now, KIT_WALL + k->now, "bank_b", expect_verdict, &none, NULL), TX_OK);
    kit_turn(k);
    assert_forget(TX_OK, "");
}

TEST(test_an_operators_abort_is_not_called_complete_during_an_outage)
{
    resolve_without_bank_b(VERDICT_ABORT);
    assert_null(strstr(look().next, "nothing to repair"));
    assert_forget(TX_OK, ""); /* a later branch is rolled back without the record, too */
}

TEST(test_a_record_that_is_forgotten_early_stays_for_its_branches)
{
    be_resolved();
    pass(500);
    assert_forget(TX_OK, "");
    assert_non_null(ledger_decision(leader_ledger(k->d), k->session, 1));
}
