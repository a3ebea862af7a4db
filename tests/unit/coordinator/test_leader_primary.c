/* Tests the leader's verdicts on the servers that two agents of bank_b reach. */
#include "coordinator/leader/recovery/lineage.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

#define COMPLETE "{\"position\":\"first\"}"
#define SUCCESSOR "{\"position\":\"second\",\"successor\":true}"
#define LAGGING "{\"position\":\"second\",\"successor\":true,\"lacks\":\"it lags\"}"
#define COPY "{\"position\":\"first\",\"lacks\":\"it is a copy\"}"
#define WITH_OIDS(database, schema) \
    "{\"position\":\"first\",\"database_oid\":" #database ",\"schema_oid\":" #schema "}"

#define assert_verdict(agent, verdict) assert_int_equal((agent)->resource.standing, STANDING_##verdict)

enum { FIRST_RUN = 1, SECOND_RUN, THIRD_RUN };
enum { DATABASE = 1, WRONG_DATABASE };

struct fake_agent {
    const char *name;
    struct wire_resource resource;
    const char *answer; /* to every question; NULL: none */
    uint64_t next_run;  /* where a new connection leads; 0: to the same server */
    uint64_t rollback_generation;
    struct txid first_question;
    unsigned n_verdicts; /* how many the leader has sent */
    bool loses_verdicts;
    bool is_silent;
    bool was_primary; /* at any time since it connected */
};

static const struct branch_ref in_bank_b[] = {{.number = 1, .kind = BRANCH_DIRECT, .resource = "bank_b"},
                                              {.number = 2, .kind = BRANCH_DIRECT, .resource = "bank_b"}};
static struct leader_kit *k;
static const char *kind; /* of bank_b */
static struct fake_agent agents[2], *const A = &agents[0], *const B = &agents[1];
static struct fake_agent *senders[KIT_REPLIES]; /* by the request's number */

static void pull(struct fake_agent *a, const struct wire_report *report)
{
    struct wire_message m = {.type = WIRE_PULL};

    if (a->is_silent)
        return;
    m.pull = (struct wire_pull){.instance = a == A ? 2 : 3,
                                .number = ++k->pulled,
                                .name = a->name,
                                .n_resources = 1,
                                .resources = &a->resource,
                                .n_reports = report != NULL,
                                .reports = report};
    assert_true(k->asked + 1 < KIT_REPLIES);
    senders[kit_ask(k, &m)] = a;
}

static void connect_to(struct fake_agent *a, uint64_t run, uint64_t database)
{
    a->resource = (struct wire_resource){.name = "bank_b",
                                         .kind = kind,
                                         .up = run != 0,
                                         .checks_lineage = 1,
                                         .server = {run, database},
                                         .generation = run != 0 ? ++k->pulled : 0};
    a->next_run = 0;
    a->was_primary = false;
    pull(a, NULL);
}

static void disconnect(struct fake_agent *a)
{
    connect_to(a, 0, 0);
}

static void take_work(struct fake_agent *a, const struct wire_work *work)
{
    a->n_verdicts += (unsigned)work->n_standings;
    for (size_t i = 0; i < work->n_standings && !a->loses_verdicts; i++) {
        if (work->standings[i].generation == a->resource.generation)
            a->resource.standing = work->standings[i].standing;
    }
    a->was_primary = a->was_primary || a->resource.standing == STANDING_PRIMARY;
    for (const struct wire_task *t = work->items; t < work->items + work->n_items; t++) {
        if (t->kind == TASK_ROLLBACK)
            a->rollback_generation = t->generation;
        if (t->kind != TASK_INSPECT || a->answer == NULL)
            continue;
        if (t->id.sequence == 1)
            a->first_question = t->id;
        if (a->next_run != 0 && strstr(t->text, "\"reconnect\":true") != NULL)
            connect_to(a, a->next_run, DATABASE);
        pull(a, &(struct wire_report){
                    .kind = REPORT_ANSWER, .id = t->id, .resource = "bank_b", .text = a->answer});
    }
}

/* Lets time pass, while the agents take their verdicts and answer questions. */
static void pass(uint64_t ms)
{
    for (uint64_t end = k->now + ms; k->now < end;) {
        pull(A, NULL);
        pull(B, NULL);
        kit_pass(k, 50);
        for (const struct kit_reply *r = k->replies; r < k->replies + k->n_replies; r++) {
            struct wire_message m;

            assert_int_equal(wire_decode(&m, r->bytes.data, r->bytes.len, &k->scratch, NULL), 0);
            if (m.type == WIRE_WORK && !senders[r->to]->is_silent)
                take_work(senders[r->to], &m.work);
        }
        kit_forget_replies(k);
    }
}

/* Agent A reaches the new leader first. */
static void fail_over(void)
{
    kit_fail_over(k);
    pull(A, NULL);
}

static void bar_second_agent(uint64_t database)
{
    connect_to(B, SECOND_RUN, database);
    pass(300);
    assert_verdict(B, OTHER);
}

/* Leaves agent A on the primary, which has a position, and transaction 1 committed and forgotten. */
static void start(const char *resource_kind)
{
    const struct range first = {1, 1};

    kind = resource_kind;
    k = kit_bare(NULL);
    *A = (struct fake_agent){.name = "agent-a", .answer = COMPLETE};
    *B = (struct fake_agent){.name = "agent-b", .answer = COMPLETE};
    connect_to(A, FIRST_RUN, DATABASE);
    disconnect(B);
    k->nonce = KIT_NONCE;
    k->session = kit_session(k, KIT_NONCE);
    (void)kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, in_bank_b);
    kit_turn(k);
    (void)kit_beat(k, WIRE_HEARTBEAT, &first, &first);
    pass(1500);
    assert_verdict(A, PRIMARY);
    assert_string_equal(ledger_get_position(leader_ledger(k->d), "bank_b").text, "first db=0000000000000001");
}

FIXTURE(set_up)
{
    start("postgresql");
}

FIXTURE(set_up_service)
{
    start("service");
}

FIXTURE(tear_down)
{
    kit_free(k);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_a_second_server_gets_no_work)
{
    connect_to(B, SECOND_RUN, DATABASE);
    pass(300);
    assert_verdict(A, PRIMARY);
    assert_verdict(B, OTHER);
}

TEST(test_a_second_database_gets_no_work)
{
    connect_to(B, FIRST_RUN, WRONG_DATABASE);
    pass(300);
    assert_verdict(B, OTHER);
}

TEST(test_the_primary_needs_no_question)
{
    A->answer = B->answer = NULL;
    connect_to(B, FIRST_RUN, DATABASE);
    pass(100);
    assert_verdict(B, PRIMARY);
}

TEST(test_a_moved_address_is_no_second_server)
{
    A->next_run = SECOND_RUN;
    connect_to(B, SECOND_RUN, DATABASE);
    pass(500);
    assert_verdict(A, PRIMARY);
    assert_verdict(B, PRIMARY);
}

TEST(test_a_refused_server_does_not_take_over)
{
    bar_second_agent(DATABASE);
    disconnect(A);
    connect_to(B, SECOND_RUN, DATABASE);
    pass(4000);
    assert_verdict(B, OTHER);
}

TEST(test_a_standby_of_a_service_takes_over_only_from_a_primary_that_is_gone, .set_up = set_up_service)
{
    bar_second_agent(DATABASE);
    pass(4000);
    assert_verdict(A, PRIMARY);
    assert_verdict(B, OTHER);
    A->is_silent = true;
    pass(15000);
    assert_verdict(B, PRIMARY);
}

/* The leader answers a PULL without work only if no newer one replaces it. */
static void await_keepalive(void)
{
    kit_pass(k, 1500);
    pass(100);
}

TEST(test_a_verdict_is_repeated_until_the_agent_confirms_it)
{
    B->loses_verdicts = true;
    connect_to(B, SECOND_RUN, DATABASE);
    pass(1500);
    assert_verdict(B, UNCHECKED);
    B->loses_verdicts = false;
    await_keepalive();
    assert_verdict(B, OTHER);
    B->n_verdicts = 0;
    await_keepalive();
    assert_int_equal(B->n_verdicts, 0);
}

TEST(test_a_new_leader_keeps_the_refusal)
{
    bar_second_agent(DATABASE);
    disconnect(A);
    fail_over();
    pass(4000);
    assert_verdict(B, OTHER);
}

TEST(test_a_restarted_server_is_judged_anew)
{
    bar_second_agent(DATABASE);
    disconnect(A);
    connect_to(B, THIRD_RUN, DATABASE);
    pass(300);
    assert_verdict(B, PRIMARY);
}

TEST(test_a_wrong_database_stays_wrong)
{
    bar_second_agent(WRONG_DATABASE);
    disconnect(A);
    connect_to(B, THIRD_RUN, WRONG_DATABASE);
    pass(300);
    assert_verdict(B, OTHER);
}

TEST(test_the_position_names_the_database)
{
    connect_to(A, FIRST_RUN, WRONG_DATABASE);
    pass(300);
    assert_verdict(A, BEHIND);
}

static const struct oid_case {
    const char *name, *answer, *problem;
} oid_cases[] = {
    {"test_a_database_that_was_created_anew_is_refused", WITH_OIDS(6, 7), "the database was created anew"},
    {"test_a_schema_that_was_created_anew_is_refused", WITH_OIDS(5, 8), "schema assent was created anew"},
    {"test_the_same_oids_pass", WITH_OIDS(5, 7), NULL},
    {"test_an_agent_that_reports_no_oids_passes", COMPLETE, NULL},
};

static void compare_oids(void **state)
{
    const struct oid_case *c = *state;
    const char *problem;

    A->answer = WITH_OIDS(5, 7);
    connect_to(A, FIRST_RUN, DATABASE);
    pass(1500);
    assert_non_null(strstr(ledger_get_position(leader_ledger(k->d), "bank_b").text, "oid=5 schema=7"));
    A->answer = c->answer;
    connect_to(A, SECOND_RUN, DATABASE);
    pass(1500);
    problem = lineage_problem(k->d, "bank_b");
    if (c->problem == NULL) {
        assert_verdict(A, PRIMARY);
        assert_null(problem);
    } else {
        assert_verdict(A, BEHIND);
        assert_true(problem != NULL && strstr(problem, c->problem) != NULL);
    }
}

TEST_ROWS(oid_cases, compare_oids);

TEST(test_a_reconnect_without_a_failure_is_checked)
{
    A->answer = LAGGING;
    connect_to(A, SECOND_RUN, DATABASE);
    pass(500);
    assert_verdict(A, BEHIND);
    assert_false(A->was_primary);
    assert_string_equal(lineage_problem(k->d, "bank_b"), "it lags");
    assert_false(lineage_is_pending(k->d, "bank_b"));
    (void)lineage_accept(k->d, "bank_b");
    A->answer = COMPLETE;
    pass(1500);
    assert_verdict(A, PRIMARY);
}

/* Asks to commit a new transaction in bank_b, and returns the answer. */
static struct wire_message ask_to_commit(void)
{
    static uint64_t sequence = 1;
    struct wire_message m;
    uint32_t request = kit_decide(k, ++sequence, VERDICT_COMMIT, WAIT_DECIDED, in_bank_b);

    kit_turn(k);
    assert_true(kit_answer(k, request, &m));
    return m;
}

static void assert_new_transaction_gets(enum verdict verdict)
{
    struct wire_message m = ask_to_commit();

    assert_int_equal(m.type, WIRE_DECIDED);
    assert_int_equal(m.decided.verdict, verdict);
}

TEST(test_a_server_that_lacks_commits_takes_no_new_ones)
{
    A->answer = LAGGING;
    connect_to(A, SECOND_RUN, DATABASE);
    pass(500);
    assert_new_transaction_gets(VERDICT_ABORT);
    (void)lineage_accept(k->d, "bank_b");
    A->answer = COMPLETE;
    pass(1500);
    assert_new_transaction_gets(VERDICT_COMMIT);
}

TEST(test_a_server_that_only_may_lack_commits_takes_new_ones)
{
    A->answer = "{\"position\":\"second\",\"lacks\":\"it is another cluster\",\"unrelated\":true}";
    connect_to(A, SECOND_RUN, DATABASE);
    pass(500);
    assert_true(lineage_is_unproven(k->d, "bank_b"));
    assert_new_transaction_gets(VERDICT_COMMIT);
}

TEST(test_commits_wait_for_the_check_of_a_changed_server)
{
    struct wire_message m;

    connect_to(A, SECOND_RUN, DATABASE);
    m = ask_to_commit();
    assert_int_equal(m.type, WIRE_ERROR);
    assert_int_equal(m.error.code, TX_EBUSY);
    pass(1500);
    assert_new_transaction_gets(VERDICT_COMMIT);
}

TEST(test_commits_do_not_wait_for_a_silent_agent)
{
    connect_to(A, SECOND_RUN, DATABASE);
    A->is_silent = true;
    pass(3000);
    assert_new_transaction_gets(VERDICT_COMMIT);
}

TEST(test_commits_wait_neither_for_the_same_server_nor_without_an_agent)
{
    connect_to(A, FIRST_RUN, DATABASE);
    assert_new_transaction_gets(VERDICT_COMMIT);
    pass(500);
    fail_over();
    assert_new_transaction_gets(VERDICT_COMMIT);
    disconnect(A);
    assert_new_transaction_gets(VERDICT_COMMIT);
}

TEST(test_a_silent_agent_loses_its_verdict)
{
    A->is_silent = true;
    connect_to(B, SECOND_RUN, DATABASE);
    pass(2000);
    assert_verdict(B, UNCHECKED);
    pass(5000);
    assert_verdict(B, PRIMARY);
    A->is_silent = false;
    pass(500);
    assert_verdict(A, OTHER);
}

TEST(test_a_new_leader_inherits_the_primary)
{
    A->answer = NULL;
    fail_over();
    pass(300);
    assert_verdict(A, PRIMARY);
}

TEST(test_a_new_leader_waits_for_the_primarys_agent)
{
    A->is_silent = true;
    B->answer = SUCCESSOR;
    fail_over();
    connect_to(B, SECOND_RUN, DATABASE);
    pass(2000);
    assert_verdict(B, UNCHECKED);
    pass(1500);
    assert_verdict(B, PRIMARY);
}

TEST(test_an_outdated_verdict_yields_to_the_right_server)
{
    A->answer = LAGGING;
    fail_over();
    connect_to(B, SECOND_RUN, DATABASE);
    pass(1500);
    assert_verdict(B, PRIMARY);
    assert_verdict(A, OTHER);
}

TEST(test_an_outdated_verdict_ends_without_a_second_agent)
{
    A->answer = LAGGING;
    fail_over();
    pass(1500);
    assert_verdict(A, BEHIND);
}

TEST(test_a_checked_primary_that_loses_data_stays_the_primary)
{
    fail_over();
    pass(1500);
    A->answer = LAGGING;
    connect_to(A, FIRST_RUN, DATABASE);
    pass(1500);
    assert_non_null(lineage_problem(k->d, "bank_b"));
    assert_verdict(A, PRIMARY);
}

TEST(test_an_inherited_primary_with_a_problem_is_checked_after_each_outage)
{
    A->answer = COPY;
    connect_to(A, FIRST_RUN, DATABASE);
    pass(1500);
    A->answer = COMPLETE;
    fail_over();
    pass(1500);
    assert_string_equal(lineage_problem(k->d, "bank_b"), "it is a copy");
    assert_verdict(A, PRIMARY);
    disconnect(A);
    pass(300);
    A->answer = LAGGING;
    connect_to(A, FIRST_RUN, DATABASE);
    pass(1500);
    assert_verdict(A, BEHIND);
}

TEST(test_a_presumed_abort_names_its_generation)
{
    pull(A, &(struct wire_report){
                .kind = REPORT_FOUND, .id = kit_id(k, 1), .branch = 2, .resource = "bank_b", .age_ms = 5000});
    pass(500);
    assert_int_equal(A->rollback_generation, A->resource.generation);
}

TEST(test_an_answer_to_an_earlier_leader_does_not_count)
{
    assert_int_equal(A->first_question.sequence, 1);
    A->answer = NULL;
    kit_fail_over(k);
    connect_to(A, SECOND_RUN, DATABASE);
    pass(100);
    pull(A, &(struct wire_report){
                .kind = REPORT_ANSWER, .id = A->first_question, .resource = "bank_b", .text = COMPLETE});
    pass(100);
    assert_false(A->was_primary);
}
