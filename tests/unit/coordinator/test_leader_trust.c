/* test_leader_trust: how far the leader trusts an agent: which keys it sends to it, which names and tasks the
 * agent may take, and that the agent's reports affect only its own resources. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

enum { SHOP = 1, WEB, AGENT, AGENT_TOO, NODE, NODE_TOO };

/* Sends a PULL from agent-a, which serves both banks and has this version of the keys. */
static uint32_t pull_with(struct leader_kit *k, uint64_t instance, uint64_t keys_version)
{
    struct wire_message m = {.type = WIRE_PULL};

    m.pull = (struct wire_pull){.instance = instance,
                                .number = ++k->pulled,
                                .name = "agent-a",
                                .address = "tcp://127.0.0.1:7500",
                                .n_resources = 2,
                                .resources = kit_resources,
                                .keys_version = keys_version};
    return kit_ask(k, &m);
}

static uint64_t version(const struct leader_kit *k)
{
    return ledger_keys_version(leader_ledger(k->d));
}

static struct wire_work work_in(struct leader_kit *k, uint32_t pull)
{
    struct wire_message m;

    kit_turn(k);
    assert_true(kit_answer(k, pull, &m));
    assert_int_equal(m.type, WIRE_WORK);
    return m.work;
}

/* Distributing keys */

TEST(test_clients_keys)
{
    struct leader_kit *k = kit_bare(NULL);
    struct wire_work work;
    uint32_t pull;

    work = work_in(k, pull_with(k, 1, 0));
    assert_int_equal(work.keys_version, version(k)); /* even an empty list is sent */
    assert_int_equal(work.n_clients, 0);
    kit_set_key(k, SHOP, "shop", ROLE_CLIENT | ROLE_AGENT);
    kit_set_key(k, AGENT, "agent", ROLE_AGENT);
    pull = pull_with(k, 1, version(k));
    kit_turn(k);
    kit_expect_silence(k, pull);
    kit_set_key(k, WEB, "web", ROLE_CLIENT); /* the open PULL is answered at once */
    work = work_in(k, pull);
    assert_int_equal(work.keys_version, version(k));
    assert_int_equal(work.n_clients, 2);
    assert_int_equal(work.clients[0].key[0], SHOP);
    assert_string_equal(work.clients[1].name, "web");
    pull = pull_with(k, 1, version(k));
    kit_turn(k);
    kit_expect_silence(k, pull);
    kit_set_key(k, SHOP, NULL, 0);
    work = work_in(k, pull);
    assert_int_equal(work.n_clients, 1);
    assert_int_equal(work.clients[0].key[0], WEB);
    pull = pull_with(k, 1, version(k));
    kit_pass(k, 1100); /* the PULL times out; unchanged keys are not resent */
    work = work_in(k, pull);
    assert_int_equal(work.keys_version, 0);
    assert_int_equal(work.n_clients, 0);
    kit_free(k);
}

/* An answer may be lost, so the leader resends the keys, but only when the PULL times out. */
TEST(test_clients_keys_lost)
{
    struct leader_kit *k = kit_bare(NULL);
    uint32_t pull;

    kit_set_key(k, SHOP, "shop", ROLE_CLIENT);
    assert_int_equal(work_in(k, pull_with(k, 1, 0)).n_clients, 1);
    pull = pull_with(k, 1, 0);
    kit_turn(k);
    kit_expect_silence(k, pull);
    kit_pass(k, 1100);
    assert_int_equal(work_in(k, pull).n_clients, 1);
    assert_int_equal(work_in(k, pull_with(k, 2, 0)).n_clients, 1); /* a restarted agent gets them at once */
    kit_free(k);
}

static void assert_nodes_keys(const struct wire_nodes *nodes, size_t n, uint8_t first)
{
    assert_int_equal(nodes->n_keys, n);
    if (n > 0)
        assert_int_equal(nodes->keys[0], first);
}

TEST(test_nodes_keys)
{
    struct leader_kit *k = kit_bare(NULL);
    struct wire_message m;
    uint32_t number;

    k->session = kit_session(k, 71);
    k->nonce = 71;
    assert_true(kit_answer(k, kit_beat(k, WIRE_HEARTBEAT, NULL, NULL), &m));
    assert_nodes_keys(&m.heartbeat_ok.nodes, 0, 0);
    kit_set_key(k, SHOP, "shop", ROLE_CLIENT);
    kit_set_key(k, NODE, "node1", ROLE_COORDINATOR);
    kit_set_key(k, NODE_TOO, "node2", ROLE_COORDINATOR | ROLE_OBSERVER);
    assert_true(kit_answer(k, kit_beat(k, WIRE_HEARTBEAT, NULL, NULL), &m));
    assert_nodes_keys(&m.heartbeat_ok.nodes, 2, NODE);
    assert_int_equal(m.heartbeat_ok.nodes.keys[KEY_SIZE], NODE_TOO);
    kit_set_key(k, NODE, NULL, 0);
    number = kit_open(k, 72);
    kit_turn(k);
    assert_true(kit_answer(k, number, &m));
    assert_nodes_keys(&m.session.nodes, 1, NODE_TOO);
    m.work = work_in(k, pull_with(k, 1, 0));
    assert_nodes_keys(&m.work.nodes, 1, NODE_TOO);
    kit_free(k);
}

static void count_stale_peers(void *arg, const struct leader_stale_peer *u)
{
    assert_string_equal(u->name, u->session != 0 ? "app" : "agent-a");
    ++*(size_t *)arg;
}

/* Returns how many clients and agents have not been sent the current coordinator keys. */
static size_t stale_peers(struct leader_kit *k)
{
    size_t n = 0;

    leader_each_stale_peer(k->d, k->now, version(k), count_stale_peers, &n);
    return n;
}

TEST(test_who_has_not_heard_of_a_node)
{
    struct leader_kit *k = kit_new(NULL);

    assert_int_equal(stale_peers(k), 0);
    kit_set_key(k, NODE, "node1", ROLE_COORDINATOR);
    assert_int_equal(stale_peers(k), 1); /* only the client: the agent's open PULL was answered at once */
    (void)kit_beat(k, WIRE_HEARTBEAT, NULL, NULL);
    assert_int_equal(stale_peers(k), 0);
    kit_fail_over(k); /* the new leader does not know what the old one sent */
    assert_int_equal(stale_peers(k), 1);
    kit_free(k);
}

static uint8_t located_key(struct leader_kit *k)
{
    struct wire_message m = {.type = WIRE_LOCATE, .locate = {.resource = "bank_a"}};

    assert_true(kit_answer(k, kit_ask(k, &m), &m));
    assert_int_equal(m.type, WIRE_LOCATED);
    return m.located.agents->key != NULL ? m.located.agents->key[0] : 0;
}

TEST(test_located)
{
    struct leader_kit *k = kit_bare(NULL);

    kit_agent(k);
    assert_int_equal(located_key(k), 0);
    kit_free(k);
    k = kit_bare(NULL);
    kit_as(k, AGENT, "bank");
    kit_agent(k);
    assert_int_equal(located_key(k), AGENT);
    kit_as(k, AGENT_TOO, "bank"); /* the agent's new key */
    (void)kit_pull_as(k, "agent-a", 2, true, NULL, 0);
    assert_int_equal(located_key(k), AGENT_TOO);
    kit_free(k);
}

/* Names and work of other agents */

TEST(test_name_of_another)
{
    struct leader_kit *k = kit_bare(NULL);
    uint32_t theirs;

    kit_as(k, AGENT, "bank");
    kit_agent(k);
    kit_as(k, AGENT_TOO, "thief");
    kit_expect_error(k, kit_pull_as(k, "agent-a", 2, true, NULL, 0), TX_EREFUSED);
    kit_as(k, 0, NULL);
    kit_expect_error(k, kit_pull_as(k, "agent-a", 2, true, NULL, 0), TX_EREFUSED);
    kit_as(k, AGENT, "bank");
    assert_int_equal(located_key(k), AGENT);
    /* Once the agent is gone, another key may take its name, but does not inherit its resources. */
    k->now += 11000;
    kit_as(k, AGENT_TOO, "thief");
    theirs = kit_pull_as(k, "agent-a", 2, false, NULL, 0);
    assert_int_equal(work_in(k, theirs).introduce, 1);
    kit_free(k);
}

TEST(test_name_of_another_gets_no_work)
{
    struct leader_kit *k = kit_bare(NULL);
    uint32_t theirs, ours;

    kit_as(k, AGENT, "bank");
    kit_agent(k);
    kit_as(k, SHOP, "shop");
    k->nonce = KIT_NONCE;
    k->session = kit_session(k, KIT_NONCE);
    (void)kit_decide(k, 1, VERDICT_ABORT, WAIT_DECIDED, kit_direct);
    k->now += 11000;
    kit_as(k, AGENT_TOO, "thief");
    theirs = kit_pull_as(k, "agent-a", 2, false, NULL, 0);
    kit_pass(k, 2000);
    assert_null(kit_work(k, theirs, TASK_ROLLBACK, 1));
    kit_as(k, AGENT, "bank");
    ours = kit_pull_as(k, "agent-b", 3, true, NULL, 0);
    kit_pass(k, 2000);
    kit_expect_work(k, ours, TASK_ROLLBACK, 1);
    kit_free(k);
}

/* A revoked agent is cut off at once, and its work goes to the next agent. */
TEST(test_revoked_agent)
{
    struct leader_kit *k = kit_bare(NULL);
    uint32_t theirs, other;

    kit_set_key(k, AGENT, "bank", ROLE_AGENT);
    kit_set_key(k, AGENT_TOO, "bank", ROLE_AGENT);
    kit_as(k, AGENT, "bank");
    theirs = pull_with(k, 1, version(k));
    kit_as(k, AGENT_TOO, "bank");
    (void)kit_pull_as(k, "agent-b", 5, true, NULL, 0);
    kit_turn(k);
    other = kit_pull_as(k, "agent-b", 5, true, NULL, 0);
    kit_turn(k);
    kit_expect_silence(k, theirs);
    assert_int_equal(located_key(k), AGENT);
    kit_set_key(k, AGENT, NULL, 0);
    kit_expect_error(k, theirs, TX_EDENIED);
    assert_int_equal(located_key(k), AGENT_TOO);
    assert_int_equal(work_in(k, other).n_clients, 0);
    kit_free(k);
}

/* Answers to inspections */

static char answered[64];

static void on_answer(void *arg, const char *json)
{
    (void)arg;
    snprintf(answered, sizeof answered, "%s", json != NULL ? json : "none");
}

static const struct wire_task *inspection_in(struct leader_kit *k, uint32_t pull)
{
    kit_turn(k);
    return kit_work(k, pull, TASK_INSPECT, 0);
}

static void answer_as(struct leader_kit *k, const char *agent, uint64_t instance, uint64_t number,
                      const char *resource, const char *json)
{
    const struct wire_report r = {
        .kind = REPORT_ANSWER, .id = {.sequence = number}, .resource = resource, .text = json};

    (void)kit_pull_as(k, agent, instance, false, &r, 1);
    kit_turn(k);
}

/* agent-a serves both banks, agent-c bank_c. */
static struct leader_kit *two_agents(const struct leader_options *options)
{
    const struct wire_resource c = {.name = "bank_c", .kind = "postgresql", .up = 1};
    struct wire_message m = {.type = WIRE_PULL};
    struct leader_kit *k = kit_new(options);

    m.pull = (struct wire_pull){.instance = 7,
                                .number = ++k->pulled,
                                .name = "agent-c",
                                .address = "tcp://127.0.0.1:7501",
                                .n_resources = 1,
                                .resources = &c};
    (void)kit_ask(k, &m);
    kit_turn(k);
    *answered = '\0';
    return k;
}

TEST(test_answers_of_others)
{
    const struct leader_inspection q = {.question = {.kind = QUESTION_DIAGNOSE, .resource = "bank_c"}};
    const struct leader_inspection named = {.question = {.kind = QUESTION_DIAGNOSE, .resource = "bank_a"},
                                            .agent = "agent-a"};
    struct leader_kit *k = two_agents(NULL);
    uint32_t pull = kit_pull_as(k, "agent-c", 7, false, NULL, 0);
    uint64_t number;

    assert_int_equal(leader_inspect(k->d, k->now, &q, on_answer, NULL, NULL), 0);
    number = inspection_in(k, pull)->id.sequence;
    answer_as(k, "agent-a", 1, number, "bank_c", "\"I am another\"");
    answer_as(k, "agent-a", 1, number, "bank_a", "\"about another\"");
    answer_as(k, "agent-c", 7, number, "bank_a", "\"about another\"");
    assert_string_equal(answered, "");
    answer_as(k, "agent-c", 7, number, "bank_c", "\"right\"");
    assert_string_equal(answered, "\"right\"");
    /* An inspection that is addressed to one agent by name. */
    *answered = '\0';
    (void)kit_pull_as(k, "agent-b", 8, true, NULL, 0);
    pull = kit_pull(k, NULL, 0);
    assert_int_equal(leader_inspect(k->d, k->now, &named, on_answer, NULL, NULL), 0);
    number = inspection_in(k, pull)->id.sequence;
    answer_as(k, "agent-b", 8, number, "bank_a", "\"I am another\"");
    assert_string_equal(answered, "");
    answer_as(k, "agent-a", 1, number, "bank_a", "\"right\"");
    assert_string_equal(answered, "\"right\"");
    kit_free(k);
}

/* Sends a report from agent-c that combines its own resource with the number of another agent's branch. */

static void report_as_c(struct leader_kit *k, uint64_t sequence, enum report_kind kind, uint64_t age_ms)
{
    const struct wire_report r = {.kind = (uint8_t)kind,
                                  .id = kit_id(k, sequence),
                                  .branch = 1,
                                  .resource = "bank_c",
                                  .age_ms = age_ms,
                                  .text = "not mine"};

    (void)kit_pull_as(k, "agent-c", 7, false, &r, 1);
    kit_turn(k);
}

struct seen {
    size_t n_branches;
    char state[16], problem[32];
};

static void on_shown(void *arg, const struct leader_transaction *t)
{
    struct seen *s = arg;

    for (size_t i = 0; i < t->n_branches; i++) {
        if (strcmp(t->branches[i].resource, "bank_a") != 0)
            continue;
        s->n_branches++;
        snprintf(s->state, sizeof s->state, "%s", view_branch_state_name(t->branches[i].state));
        snprintf(s->problem, sizeof s->problem, "%s",
                 t->branches[i].problem != NULL ? t->branches[i].problem : "");
    }
}

/* The branch in bank_a as an operator sees it. */
static struct seen show(struct leader_kit *k, uint64_t sequence)
{
    const struct txid id = kit_id(k, sequence);
    struct seen s = {0};

    (void)leader_show(k->d, k->now, KIT_WALL + k->now, &id, on_shown, &s);
    return s;
}

TEST(test_found_of_others)
{
    struct leader_kit *k = two_agents(NULL);
    uint32_t pull;

    report_as_c(k, 1, REPORT_FOUND, 10); /* the wrong agent reports first */
    (void)kit_found(k, 1, 1, 10);
    kit_turn(k);
    assert_int_equal(show(k, 1).n_branches, 1);
    report_as_c(k, 1, REPORT_STUCK, 0);
    assert_string_equal(show(k, 1).problem, "");
    report_as_c(k, 1, REPORT_COMMITTED, 0);
    report_as_c(k, 1, REPORT_HAZARD, 0);
    assert_string_equal(show(k, 1).state, "prepared");
    (void)kit_decide(k, 1, VERDICT_ABORT, WAIT_DECIDED, kit_direct);
    kit_turn(k);
    report_as_c(k, 1, REPORT_ROLLED_BACK, 0);
    report_as_c(k, 1, REPORT_HEURISTIC_COMMIT, 0);
    pull = kit_pull(k, NULL, 0);
    kit_pass(k, 2000);
    kit_expect_work(k, pull, TASK_ROLLBACK, 1);
    assert_int_equal(ledger_decision(leader_ledger(k->d), k->session, 1)->heuristic, HEURISTIC_NONE);
    kit_free(k);
}

TEST(test_votes_of_others)
{
    struct leader_kit *k = two_agents(NULL);
    uint32_t commit = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_remote);

    (void)kit_report(k, 1, 2, REPORT_PREPARED);
    report_as_c(k, 1, REPORT_PREPARED, 0);
    report_as_c(k, 1, REPORT_REFUSED, 0);
    report_as_c(k, 1, REPORT_READ_ONLY, 0);
    kit_expect_silence(k, commit);
    (void)kit_report(k, 1, 1, REPORT_PREPARED);
    kit_turn(k);
    kit_expect_decided(k, commit, VERDICT_COMMIT);
    kit_free(k);
}

/* An agent can report any number of heuristic outcomes for ended sessions, so the ledger must limit them. */
TEST(test_heuristic_outcomes_have_a_bound)
{
    const struct leader_options options = {.max_transactions = 3};
    struct leader_kit *k = kit_new(&options);
    struct ledger_counts c;

    (void)kit_beat(k, WIRE_CLOSE_SESSION, NULL, NULL);
    kit_turn(k);
    for (uint64_t sequence = 1; sequence <= 9; sequence++) {
        (void)kit_report(k, sequence, 1, REPORT_HAZARD);
        kit_turn(k);
    }
    ledger_count(leader_ledger(k->d), &c);
    assert_int_equal(c.heuristic, 3);
    kit_free(k);
}

/* The limit on heuristic outcomes also holds if a client commits branches that it never prepared. A branch
 * whose hazard does not fit stays unfinished until there is room. */
TEST(test_hazards_of_a_client_have_a_bound)
{
    const struct leader_options options = {.max_transactions = 3};
    struct leader_kit *k = kit_new(&options);
    struct ledger_counts c;

    for (uint64_t sequence = 1; sequence <= 9; sequence++) {
        (void)kit_decide(k, sequence, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
        kit_turn(k);
        (void)kit_report(k, sequence, 1, REPORT_HAZARD);
        kit_turn(k);
        (void)kit_report(k, sequence, 2, REPORT_COMMITTED);
        kit_turn(k);
        kit_pass(k, 200);
    }
    ledger_count(leader_ledger(k->d), &c);
    assert_int_equal(c.heuristic, 3);
    assert_int_equal(c.decisions, 6);
    assert_non_null(strstr(show(k, 4).problem, "too many heuristic"));
    kit_free(k);
}

/* One agent that floods the leader with prepared branches does not block the recovery of another agent's. */
TEST(test_found_branches_have_a_bound)
{
    const struct leader_options options = {.max_transactions = 8};
    struct leader_kit *k = two_agents(&options);
    uint32_t pull;

    (void)kit_beat(k, WIRE_CLOSE_SESSION, NULL, NULL);
    kit_turn(k);
    for (uint64_t sequence = 1; sequence <= 50; sequence++)
        report_as_c(k, sequence, REPORT_FOUND, 10);
    pull = kit_found(k, 51, 1, 10);
    kit_turn(k);
    kit_expect_work(k, pull, TASK_ROLLBACK, 1);
    kit_free(k);
}

/* An agent can make recovery abort many transactions of an open session, and never finish their branches.
 * Clients must still have room for their own transactions. */
TEST(test_what_recovery_aborts_has_a_bound)
{
    const struct leader_options options = {.max_transactions = 8};
    struct leader_kit *k = two_agents(&options);
    uint32_t commit;

    for (uint64_t sequence = 1; sequence <= 20; sequence++) {
        report_as_c(k, sequence, REPORT_FOUND, 3600000);
        kit_pass(k, 20000);
        (void)kit_beat(k, WIRE_HEARTBEAT, NULL, NULL);
    }
    commit = kit_decide(k, 21, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_turn(k);
    kit_expect_decided(k, commit, VERDICT_COMMIT);
    kit_free(k);
}
