/* test_quota: a resource whose branches nobody finishes leaves room for the others. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

enum { LIMIT = 256, SHOP = 1, WEB = 2, THIRD = 3, OLD_MS = 3600000 };

static const struct leader_options options = {.max_transactions = LIMIT};

/* Sets up two agents and three client keys. The agents report nothing unless a test does it for them. */
static struct leader_kit *shares_kit(void)
{
    static const struct wire_resource more[] = {{.name = "bank_c", .kind = "postgresql", .up = 1},
                                                {.name = "bank_d", .kind = "postgresql", .up = 1}};
    struct wire_message m = {.type = WIRE_PULL};
    struct leader_kit *k = kit_bare(&options);

    kit_agent(k);
    m.pull = (struct wire_pull){.instance = 2,
                                .number = ++k->pulled,
                                .name = "agent-c",
                                .address = "tcp://127.0.0.1:7501",
                                .n_resources = 2,
                                .resources = more};
    (void)kit_ask(k, &m);
    kit_turn(k);
    kit_set_key(k, SHOP, "shop", ROLE_CLIENT);
    kit_set_key(k, WEB, "web", ROLE_CLIENT);
    kit_set_key(k, THIRD, "third", ROLE_CLIENT);
    return k;
}

/* Opens a new session for this client, which the kit's later requests use. */
static void speak_for(struct leader_kit *k, uint8_t key, const char *name)
{
    kit_as(k, key, name);
    k->nonce++;
    k->session = kit_session(k, k->nonce);
}

/* Requests a commit in these resources, for agents to finish. Returns TX_OK or the error code. */
static int commit_in(struct leader_kit *k, uint64_t sequence, const char *a, const char *b)
{
    const struct branch_ref branches[] = {{.number = 1, .kind = BRANCH_DIRECT, .resource = a, .evidence = "p"},
                                          {.number = 2, .kind = BRANCH_DIRECT, .resource = b, .evidence = "p"}};
    struct wire_message m = {.type = WIRE_DECIDE}, answer;
    uint32_t number;

    m.decide = (struct wire_decide){.id = kit_id(k, sequence),
                                    .verdict = VERDICT_COMMIT,
                                    .agents_finish = 1,
                                    .n_branches = b == NULL ? 1 : 2,
                                    .branches = branches};
    number = kit_ask(k, &m);
    kit_turn(k);
    assert_true(kit_answer(k, number, &answer));
    if (answer.type == WIRE_ERROR)
        return answer.error.code;
    assert_int_equal(answer.decided.verdict, VERDICT_COMMIT);
    return TX_OK;
}

/* Commits in the resource until the leader is busy. Returns the number of accepted commits. */
static unsigned fill(struct leader_kit *k, uint64_t *sequence, const char *resource)
{
    unsigned n = 0;
    int rc;

    while ((rc = commit_in(k, ++*sequence, resource, NULL)) == TX_OK)
        n++;
    assert_int_equal(rc, TX_EBUSY);
    kit_forget_replies(k);
    return n;
}

TEST(test_a_client_goes_on_in_other_resources)
{
    struct leader_kit *k = shares_kit();
    uint64_t sequence = 0;

    speak_for(k, SHOP, "shop");
    assert_int_equal(fill(k, &sequence, "bank_a"), LIMIT / 2);
    assert_int_equal(commit_in(k, ++sequence, "bank_b", "bank_c"), TX_OK);
    assert_int_equal(commit_in(k, ++sequence, "bank_b", "bank_a"), TX_EBUSY);
    assert_in_range(fill(k, &sequence, "bank_b"), 1, LIMIT / 8);
    assert_in_range(fill(k, &sequence, "bank_c"), 1, LIMIT / 8);
    assert_int_equal(commit_in(k, ++sequence, "bank_d", NULL), TX_OK);
    kit_fail_over(k); /* the new leader computes the same shares */
    assert_int_equal(commit_in(k, ++sequence, "bank_a", NULL), TX_EBUSY);
    assert_int_equal(commit_in(k, ++sequence, "bank_d", NULL), TX_OK);
    kit_free(k);
}

/* All clients together can fill only three quarters of the table with one resource. */
TEST(test_all_clients_go_on_in_other_resources)
{
    struct leader_kit *k = shares_kit();
    uint64_t sequence = 0;
    unsigned n = 0;

    speak_for(k, SHOP, "shop");
    n += fill(k, &sequence, "bank_a");
    speak_for(k, WEB, "web");
    n += fill(k, &sequence, "bank_a");
    speak_for(k, 0, NULL); /* a client without a key has no share of its own */
    n += fill(k, &sequence, "bank_a");
    assert_int_equal(n, LIMIT * 3 / 4);
    speak_for(k, THIRD, "third");
    assert_in_range(fill(k, &sequence, "bank_b"), LIMIT / 16, LIMIT / 4);
    kit_free(k);
}

/* A finished branch stops counting even while its transaction has unfinished ones. */
TEST(test_finished_branches_do_not_count)
{
    struct leader_kit *k = shares_kit();
    struct wire_report r = {.kind = REPORT_COMMITTED, .branch = 2, .resource = "bank_b"};
    uint64_t sequence = 0;

    speak_for(k, SHOP, "shop");
    while (commit_in(k, ++sequence, "bank_a", "bank_b") == TX_OK) {
        r.id = kit_id(k, sequence);
        kit_as(k, 0, NULL);
        (void)kit_pull(k, &r, 1);
        kit_turn(k);
        kit_as(k, SHOP, "shop");
        kit_forget_replies(k);
    }
    assert_int_equal(sequence, LIMIT / 2 + 1);
    assert_int_equal(commit_in(k, ++sequence, "bank_b", NULL), TX_OK);
    kit_free(k);
}

/* Two branches of one transaction in a resource count once, and until both are finished. */
TEST(test_branches_in_one_resource)
{
    struct leader_kit *k = shares_kit();
    struct wire_report r = {.kind = REPORT_COMMITTED, .branch = 1, .resource = "bank_a"};
    uint64_t sequence = 0;

    speak_for(k, SHOP, "shop");
    while (commit_in(k, ++sequence, "bank_a", "bank_a") == TX_OK)
        kit_forget_replies(k);
    assert_int_equal(sequence, LIMIT / 2 + 1);
    r.id = kit_id(k, 1);
    for (; r.branch <= 2; r.branch++) {
        assert_int_equal(commit_in(k, ++sequence, "bank_a", NULL), TX_EBUSY);
        kit_as(k, 0, NULL);
        (void)kit_pull(k, &r, 1);
        kit_pass(k, 200);
        kit_as(k, SHOP, "shop");
    }
    assert_int_equal(commit_in(k, ++sequence, "bank_a", NULL), TX_OK);
    kit_free(k);
}

/* Abandoned branches in bank_b are rolled back, although those in bank_a never finish. */
TEST(test_recovery_goes_on_in_other_resources)
{
    struct leader_kit *k = shares_kit();
    struct ledger_counts before, after;

    speak_for(k, 0, NULL);
    do {
        ledger_count(leader_ledger(k->d), &before);
        (void)kit_found(k, before.decisions + 1, 1, OLD_MS);
        kit_turn(k);
        ledger_count(leader_ledger(k->d), &after);
        kit_forget_replies(k);
    } while (after.decisions > before.decisions);
    assert_int_equal(after.decisions, LIMIT / 2);
    (void)kit_found(k, LIMIT, 2, OLD_MS);
    kit_turn(k);
    assert_non_null(ledger_decision(leader_ledger(k->d), k->session, LIMIT));
    kit_free(k);
}

static size_t kept(const struct leader_kit *k)
{
    struct ledger_counts c;

    ledger_count(leader_ledger(k->d), &c);
    return c.heuristic;
}

/* Commits in a resource and reports hazards, until the leader stops recording them. */
static void lose_branches(struct leader_kit *k, uint64_t *sequence, uint16_t branch)
{
    size_t before;

    do {
        struct wire_report r = {
            .kind = REPORT_HAZARD, .branch = 1, .resource = branch == 1 ? "bank_a" : "bank_b"};

        before = kept(k);
        assert_int_equal(commit_in(k, ++*sequence, r.resource, NULL), TX_OK);
        r.id = kit_id(k, *sequence);
        (void)kit_pull(k, &r, 1);
        kit_pass(k, 200);
        kit_forget_replies(k);
    } while (kept(k) > before);
}

/* bank_a was restored to an old state. Its heuristic outcomes must leave room for those of other resources. */
TEST(test_heuristic_outcomes_in_other_resources)
{
    struct leader_kit *k = shares_kit();
    uint64_t sequence = 0;

    speak_for(k, 0, NULL);
    lose_branches(k, &sequence, 1);
    assert_int_equal(kept(k), LIMIT * 3 / 4);
    kit_fail_over(k);
    kit_agent(k);
    lose_branches(k, &sequence, 2);
    assert_in_range(kept(k), LIMIT * 3 / 4 + 1, LIMIT);
    kit_free(k);
}
