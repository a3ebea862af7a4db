/* Tests how the leader checks a resource's server, and what waits for that. */
#include "coordinator/leader/recovery/lineage.h"
#include "coordinator/leader/recovery/recovery.h"
#include "coordinator/leader/recovery/references.h"
#include "coordinator/leader/recovery/stale_reports.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

#define FIRST "{\"position\":\"first\"}"
#define SUCCESSOR "{\"position\":\"second\",\"successor\":true}"
#define BEHIND "{\"position\":\"second\",\"successor\":true,\"lacks\":\"it is behind\"}"
#define COPY "{\"position\":\"first\",\"lacks\":\"it is a copy\"}"
#define EMPTY "{\"held\":0,\"listed\":0}"

enum { OLD_MS = 5000 };

/* Reports the resources. Only the server of bank_b can be checked. */
static void introduce(struct leader_kit *k, bool up)
{
    const struct wire_resource resources[] = {
        kit_resources[0], {.name = "bank_b", .kind = "postgresql", .up = up, .checks_lineage = 1}};
    struct wire_message m = {.type = WIRE_PULL};

    m.pull = (struct wire_pull){
        .instance = 1, .number = ++k->pulled, .name = "agent-a", .n_resources = 2, .resources = resources};
    (void)kit_ask(k, &m);
    kit_turn(k);
}

static void reconnect(struct leader_kit *k)
{
    introduce(k, false);
    introduce(k, true);
}

/* Returns the newest work of this kind for bank_b, after a pause that lets the leader send it. */
static const struct wire_task *next_work(struct leader_kit *k, enum task_kind kind, uint16_t branch)
{
    uint32_t pull = kit_pull(k, NULL, 0);

    kit_pass(k, 1200);
    return kit_work(k, pull, kind, branch);
}

/* Answers the open question, which must contain `part`. */
static void answer(struct leader_kit *k, const char *part, const char *json)
{
    const struct wire_task *item = next_work(k, TASK_INSPECT, 0);
    struct wire_report r = {.kind = REPORT_ANSWER, .resource = "bank_b", .text = json};

    assert_non_null(item);
    assert_non_null(strstr(item->text, part));
    r.id = item->id;
    (void)kit_pull(k, &r, 1);
    kit_turn(k);
    kit_turn(k);
}

static void commit_by_agent(struct leader_kit *k, uint64_t sequence)
{
    (void)kit_decide(k, sequence, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_turn(k);
    (void)kit_report(k, sequence, 1, REPORT_COMMITTED);
    (void)kit_report(k, sequence, 2, REPORT_COMMITTED);
    (void)kit_beat(k, WIRE_HEARTBEAT, &(struct range){sequence, sequence}, NULL);
    kit_pass(k, 200);
}

static bool has_record(const struct leader_kit *k, uint64_t sequence)
{
    return ledger_decision(leader_ledger(k->d), k->session, sequence) != NULL;
}

static struct ledger_position position(const struct leader_kit *k)
{
    return ledger_get_position(leader_ledger(k->d), "bank_b");
}

/* Leaves transaction 1 committed and forgotten. Its record must wait for the first position. */
FIXTURE(set_up)
{
    struct leader_kit *k = kit_new(NULL);

    introduce(k, true);
    commit_by_agent(k, 1);
    assert_true(has_record(k, 1));
    answer(k, "\"gid\":\"assent-", FIRST);
    assert_string_equal(position(k).text, "first");
    assert_false(has_record(k, 1));
    *state = k;
}

FIXTURE(tear_down)
{
    kit_free(*state);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_an_idle_server_is_not_checked)
{
    assert_null(next_work(*state, TASK_INSPECT, 0));
}

/* Answers the questions of a drain that the leader has sent, and those of checks if `json` is not NULL. */
static void answer_all(struct leader_kit *k, const char *json)
{
    struct wire_report reports[REPORT_LIMIT];
    struct wire_message m;
    size_t n = 0;

    for (const struct kit_reply *r = k->replies; r < k->replies + k->n_replies; r++) {
        assert_int_equal(wire_decode(&m, r->bytes.data, r->bytes.len, &k->scratch, NULL), 0);
        for (size_t i = 0; m.type == WIRE_WORK && i < m.work.n_items; i++) {
            const struct wire_task *task = &m.work.items[i];
            const char *text = task->text != NULL && strstr(task->text, "\"drain\"") ? EMPTY : json;

            if (task->kind == TASK_INSPECT && text != NULL)
                reports[n++] = (struct wire_report){
                    .kind = REPORT_ANSWER, .id = task->id, .resource = "bank_b", .text = text};
        }
    }
    kit_forget_replies(k);
    (void)kit_pull(k, reports, n);
}

/* Repeats that until the drain is done, or for `ms`. */
static enum drain_state answer_drain(struct leader_kit *k, const char *json, unsigned ms)
{
    const uint64_t until = k->now + ms;

    while (k->now < until && ledger_drain_state(leader_ledger(k->d), "bank_b") != DRAIN_DONE) {
        answer_all(k, json);
        (void)kit_beat(k, WIRE_HEARTBEAT, NULL, NULL);
        kit_pass(k, 50);
    }
    return ledger_drain_state(leader_ledger(k->d), "bank_b");
}

static void drain_after_a_commit(struct leader_kit *k)
{
    (void)answer_drain(k, FIRST, APPEAR_MS);
    (void)kit_decide(k, 2, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_turn(k);
    (void)kit_beat(k, WIRE_HEARTBEAT, &(struct range){2, 2}, &(struct range){2, 2});
    assert_int_equal(
        leader_drain_resource(k->d, k->now, KIT_WALL + k->now, "bank_b", true, kit_on_done, k, NULL), 0);
}

TEST(test_a_drain_logs_the_position_of_the_last_commit)
{
    drain_after_a_commit(*state);
    assert_int_equal(answer_drain(*state, "{\"position\":\"last\"}", 800), DRAIN_DONE);
    assert_string_equal(position(*state).text, "last");
}

TEST(test_a_drain_gives_up_on_a_check_that_hangs)
{
    drain_after_a_commit(*state);
    assert_int_equal(answer_drain(*state, NULL, 4000), DRAIN_BEGUN);
    assert_int_equal(answer_drain(*state, NULL, 2000), DRAIN_DONE);
}

TEST(test_a_forgotten_branch_waits_for_a_check)
{
    struct leader_kit *k = *state;

    (void)kit_found(k, 1, 2, OLD_MS);
    assert_null(next_work(k, TASK_ROLLBACK, 2));
    answer(k, "first", FIRST);
    assert_non_null(next_work(k, TASK_ROLLBACK, 2));
}

static bool is_rolled_back_after_check(struct leader_kit *k)
{
    (void)kit_found(k, 1, 2, OLD_MS);
    assert_null(next_work(k, TASK_ROLLBACK, 2));
    answer_all(k, FIRST);
    kit_turn(k);
    return next_work(k, TASK_ROLLBACK, 2) != NULL;
}

/* A server that has all commits may be that of the original group, which can still commit the branch. */
TEST(test_a_passed_check_does_not_end_a_rehearsal)
{
    struct leader_kit *k = kit_new(NULL); /* a backup has no position */
    uint64_t earlier_session = k->session;

    commit_by_agent(k, 1);
    assert_false(has_record(k, 1));
    (void)kit_beat(k, WIRE_CLOSE_SESSION, NULL, NULL);
    kit_turn(k);
    kit_begin_anew(k);
    introduce(k, true);
    k->session = kit_session(k, ++k->nonce);
    commit_by_agent(k, 1);
    (void)answer_drain(k, FIRST, OLD_MS);
    assert_string_equal(position(k).text, "first");
    k->session = earlier_session;
    k->nonce--;
    assert_false(is_rolled_back_after_check(k));

    assert_int_equal(leader_confirm_restore(k->d, k->now, KIT_WALL + k->now, kit_on_done, k, NULL), TX_OK);
    kit_turn(k);
    assert_true(is_rolled_back_after_check(k));
    kit_free(k);
}

TEST(test_a_branch_of_the_wrong_server_is_never_rolled_back)
{
    struct leader_kit *k = *state;

    (void)kit_found(k, 1, 2, OLD_MS);
    answer(k, "first", BEHIND);
    assert_string_equal(lineage_problem(k->d, "bank_b"), "it is behind");
    assert_null(next_work(k, TASK_ROLLBACK, 2));
    answer(k, "first", FIRST);
    assert_null(lineage_problem(k->d, "bank_b"));
    assert_null(next_work(k, TASK_ROLLBACK, 2));
}

/* An agent with an address gets the work before one without. The two may reach different servers. */
TEST(test_the_agent_that_would_roll_back_is_asked)
{
    struct leader_kit *k = *state;
    const struct wire_resource bank_b = {.name = "bank_b", .kind = "postgresql", .up = 1, .checks_lineage = 1};
    struct wire_message m = {.type = WIRE_PULL};
    uint32_t pull;

    introduce(k, true); /* without an address */
    m.pull = (struct wire_pull){.instance = 2,
                                .number = ++k->pulled,
                                .name = "agent-b",
                                .address = "tcp://127.0.0.1:7501",
                                .n_resources = 1,
                                .resources = &bank_b};
    (void)kit_ask(k, &m);
    kit_turn(k);
    m.pull.number = ++k->pulled;
    pull = kit_ask(k, &m);
    kit_pass(k, 200);
    kit_expect_work(k, pull, TASK_INSPECT, 0);
}

/* A copy issues the missing commit's xid again. Then it would answer like the right server. */
TEST(test_a_copy_is_not_checked_again)
{
    struct leader_kit *k = *state;

    (void)kit_found(k, 1, 2, OLD_MS);
    answer(k, "first", COPY);
    assert_string_equal(position(k).problem, "it is a copy");
    assert_null(next_work(k, TASK_INSPECT, 0));
}

static void ignore_result(void *arg, int rc, enum verdict verdict)
{
    (void)arg, (void)rc, (void)verdict;
}

/* The operator may commit the very branch that the position names. The server can still lack others. */
TEST(test_an_operators_choice_keeps_the_problem)
{
    struct leader_kit *k = *state;
    const struct txid id = kit_id(k, 1);

    (void)kit_found(k, 1, 2, OLD_MS);
    answer(k, "first", BEHIND);
    assert_string_equal(position(k).problem, "");
    assert_int_equal(
        leader_resolve(k->d, k->now, KIT_WALL + k->now, &id, VERDICT_COMMIT, ignore_result, NULL, NULL), 0);
    kit_turn(k);
    assert_string_equal(position(k).problem, "it is behind");
}

TEST(test_a_record_waits_for_the_position_of_a_successor)
{
    struct leader_kit *k = *state;

    reconnect(k);
    commit_by_agent(k, 2);
    answer(k, "first", SUCCESSOR);
    answer(k, "scan", "{}");
    assert_true(has_record(k, 2));
    answer(k, "first", SUCCESSOR);
    assert_string_equal(position(k).text, "second");
    assert_false(has_record(k, 2));
}

static void assert_names_check(void *arg, const struct leader_transaction *t)
{
    (void)arg;
    assert_non_null(strstr(t->next, "an agent of bank_b has checked its server"));
}

TEST(test_show_says_that_a_record_waits_for_a_check)
{
    struct leader_kit *k = *state;
    const struct txid id = kit_id(k, 2);

    reconnect(k);
    commit_by_agent(k, 2);
    assert_true(leader_show(k->d, k->now, KIT_WALL + k->now, &id, assert_names_check, NULL));
}

TEST(test_a_successor_with_a_forgotten_branch_needs_an_operator)
{
    struct leader_kit *k = *state;

    reconnect(k);
    answer(k, "first", SUCCESSOR);
    (void)kit_found(k, 1, 2, OLD_MS);
    answer(k, "scan", "{}");
    answer(k, "first", SUCCESSOR);
    assert_non_null(strstr(position(k).problem, "prepared branches"));
    assert_true(lineage_is_unproven(k->d, "bank_b")); /* the branch may belong to an abort */
    kit_fail_over(k);
    kit_agent(k); /* an agent that cannot check its server */
    (void)kit_found(k, 1, 2, OLD_MS);
    assert_null(next_work(k, TASK_ROLLBACK, 2));
}

TEST(test_a_missing_witness_counts_only_after_a_reconnect)
{
    static const char missing[] = "{\"position\":\"first\",\"lacks_witness\":true}";
    struct leader_kit *k = *state;

    commit_by_agent(k, 2);
    answer(k, "first", missing);
    assert_null(lineage_problem(k->d, "bank_b"));
    commit_by_agent(k, 3);
    reconnect(k);
    answer(k, "first", missing);
    assert_non_null(strstr(position(k).problem, "it lacks one of the last commits: assent-"));
}

static void decide_commit(struct leader_kit *k, uint64_t sequence)
{
    (void)kit_decide(k, sequence, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_pass(k, 50);
}

static void report_by_client(struct leader_kit *k, uint64_t sequence)
{
    (void)kit_beat(k, WIRE_HEARTBEAT, &(struct range){sequence, sequence}, &(struct range){sequence, sequence});
    kit_turn(k);
}

static void commit_by_client(struct leader_kit *k, uint64_t from, uint64_t to)
{
    for (uint64_t sequence = from; sequence <= to; sequence++) {
        decide_commit(k, sequence);
        report_by_client(k, sequence);
    }
}

static void answer_for(struct leader_kit *k, uint64_t sequence, const char *json)
{
    const struct txid id = kit_id(k, sequence);
    char gid[GID_SIZE];

    gid_format(&id, 2, gid);
    answer(k, gid, json);
}

TEST(test_a_commit_on_the_successor_does_not_hide_a_loss)
{
    struct leader_kit *k = *state;

    introduce(k, false);
    commit_by_client(k, 2, 4);
    introduce(k, true);
    answer_for(k, 4, SUCCESSOR);
    answer_for(k, 3, "{\"error\":\"connection lost\"}");
    answer_for(k, 4, SUCCESSOR);
    answer_for(k, 3, "{\"position\":\"second\",\"successor\":true,\"lacks_witness\":true}");
    assert_non_null(strstr(position(k).problem, "it lacks one of the last commits: assent-"));
}

TEST(test_the_position_comes_from_the_newest_commit)
{
    struct leader_kit *k = *state;

    introduce(k, false);
    commit_by_client(k, 2, 3);
    introduce(k, true);
    answer_for(k, 3, "{\"position\":\"3\"}");
    answer_for(k, 2, "{\"position\":\"2\"}");
    assert_string_equal(position(k).text, "first");
    answer_for(k, 3, "{\"position\":\"3\"}");
    assert_string_equal(position(k).text, "3");
}

/* A restored copy looks like the same server, and the agents may be away for long during a restore. */
TEST(test_the_same_server_must_prove_old_commits)
{
    struct leader_kit *k = *state;

    introduce(k, false);
    commit_by_client(k, 2, 3);
    k->now += 3600 * 1000;
    kit_pass(k, 50);
    introduce(k, true);
    answer_for(k, 3, "{\"position\":\"3\"}");
    answer_for(k, 2, "{\"position\":\"1\",\"lacks_witness\":true}");
    assert_non_null(strstr(position(k).problem, "it lacks one of the last commits"));
}

TEST(test_an_unchanged_server_gets_one_question)
{
    commit_by_client(*state, 2, 9);
    answer_for(*state, 9, "{\"position\":\"9\"}");
    assert_string_equal(position(*state).text, "9");
}

TEST(test_a_late_report_of_a_lost_commit_counts)
{
    struct leader_kit *k = *state;

    decide_commit(k, 2);
    reconnect(k);
    answer(k, "first", SUCCESSOR);
    answer(k, "scan", "{}");
    answer(k, "first", SUCCESSOR);
    commit_by_client(k, 3, 3);
    report_by_client(k, 2);
    answer_for(k, 3, "{\"position\":\"second\"}");
    answer_for(k, 2, "{\"position\":\"second\",\"lacks_witness\":true}");
    assert_non_null(strstr(position(k).problem, "it lacks one of the last commits: assent-"));
}

/* The commits pause for a failover after one second, and no agent returns for twenty more. */
TEST(test_a_full_set_keeps_the_commit_before_a_pause)
{
    static struct references set;
    unsigned n_found = 0;

    for (uint64_t ms = 0; ms <= 22000; ms += ms == 1010 ? 990 : 5)
        references_add(&set, &(struct reference_commit){.at_ms = ms});
    references_add(&set, &(struct reference_commit){.at_ms = 1005});
    references_add(&set, &(struct reference_commit){.at_ms = 9001});
    assert_int_equal(set.n, REFERENCE_LIMIT);
    for (size_t i = 0; i + 1 < set.n; i++) {
        assert_true(set.items[i].at_ms < set.items[i + 1].at_ms);
        n_found += set.items[i].at_ms == 1010;
    }
    assert_int_equal(n_found, 1);
    assert_int_equal(references_get_newest(&set)->at_ms, 22000);
}

TEST(test_a_check_expires)
{
    struct leader_kit *k = *state;

    commit_by_agent(k, 2);
    assert_false(has_record(k, 2));
    answer(k, "first", FIRST);
    kit_pass(k, 2000);
    commit_by_agent(k, 3);
    assert_true(has_record(k, 3));
    answer(k, "first", FIRST);
    assert_false(has_record(k, 3));
}

/* Sends a PULL of a second agent of bank_b. `report` may be NULL. */
static uint32_t pull_second(struct leader_kit *k, const struct wire_report *report)
{
    const struct wire_resource bank_b = {.name = "bank_b", .kind = "postgresql", .up = 1, .checks_lineage = 1};
    struct wire_message m = {.type = WIRE_PULL};
    uint32_t pull;

    m.pull = (struct wire_pull){.instance = 2,
                                .number = ++k->pulled,
                                .name = "agent-b",
                                .n_resources = 1,
                                .resources = &bank_b,
                                .n_reports = report != NULL,
                                .reports = report};
    pull = kit_ask(k, &m);
    kit_pass(k, 50);
    return pull;
}

/* Neither agent reconnects, and the first one's check is too young to expire. */
TEST(test_a_new_server_voids_the_other_agents_checks)
{
    static const char *const answers[] = {SUCCESSOR, "{}", SUCCESSOR};
    struct leader_kit *k = *state;
    struct wire_report r = {.kind = REPORT_COMMITTED, .id = kit_id(k, 2), .branch = 2, .resource = "bank_b"};
    uint32_t pull;

    (void)pull_second(k, NULL);
    answer(k, "first", FIRST);
    (void)kit_decide(k, 2, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_turn(k);
    pull = pull_second(k, &r);
    for (size_t i = 0; i < sizeof answers / sizeof *answers; i++) {
        const struct wire_task *question = kit_work(k, pull, TASK_INSPECT, 0);

        assert_non_null(question);
        r = (struct wire_report){
            .kind = REPORT_ANSWER, .id = question->id, .resource = "bank_b", .text = answers[i]};
        pull = pull_second(k, &r);
    }
    assert_string_equal(position(k).text, "second");
    commit_by_agent(k, 3);
    assert_true(has_record(k, 3));
}

/* Asynchronous standbys */

#define ON_TIMELINE(n) "{\"position\":\"7 " #n " last\"}"

/* Commits a branch in bank_b whose vote on timeline 1 has waited for a standby. Returns whether the client must
 * wait for it again. */
static bool decide_streamed(struct leader_kit *k, uint64_t sequence)
{
    const struct branch_ref branches[] = {
        kit_direct[0],
        {.number = 2, .kind = BRANCH_DIRECT, .resource = "bank_b", .evidence = "xid=9 sys=7 tli=1 lsn=0/13"}};
    uint32_t request = kit_decide(k, sequence, VERDICT_COMMIT, WAIT_DECIDED, branches);

    kit_pass(k, 50);
    return kit_expect_decided(k, request, VERDICT_COMMIT).await_standbys;
}

TEST(test_a_record_stays_until_a_standby_has_the_commit)
{
    struct leader_kit *k = *state;

    assert_false(decide_streamed(k, 2));
    report_by_client(k, 2);
    answer_for(k, 2, "{\"error\":\"no standby has confirmed\"}");
    assert_true(has_record(k, 2));
    assert_string_equal(position(k).text, "first");
    answer_for(k, 2, ON_TIMELINE(1));
    assert_false(has_record(k, 2));
}

TEST(test_a_check_confirms_no_later_commit)
{
    struct leader_kit *k = *state;

    (void)decide_streamed(k, 2);
    report_by_client(k, 2);
    kit_pass(k, 300);
    (void)decide_streamed(k, 3);
    report_by_client(k, 3);
    answer_for(k, 2, ON_TIMELINE(1));
    assert_false(has_record(k, 2));
    assert_true(has_record(k, 3));
}

TEST(test_a_commit_that_a_promoted_standby_lacks_is_repeated)
{
    struct leader_kit *k = *state;

    (void)decide_streamed(k, 2);
    report_by_client(k, 2);
    answer_for(k, 2, "{\"position\":\"7 2 last\",\"lacks_witness\":true}");
    (void)kit_found(k, 2, 2, OLD_MS);
    assert_non_null(next_work(k, TASK_COMMIT, 2));
    answer(k, "scan", "{}");
    answer_for(k, 2, ON_TIMELINE(2));
    assert_null(lineage_problem(k->d, "bank_b"));
    assert_true(has_record(k, 2));
}

TEST(test_the_record_of_an_abort_stays_until_a_standby_has_the_rollback)
{
    struct leader_kit *k = *state;

    (void)decide_streamed(k, 2);
    report_by_client(k, 2);
    answer_for(k, 2, ON_TIMELINE(1));
    (void)kit_decide(k, 3, VERDICT_ABORT, WAIT_DECIDED, kit_direct);
    kit_turn(k);
    report_by_client(k, 3);
    kit_pass(k, 200);
    assert_true(has_record(k, 3));
    answer(k, "\"confirm\":true", ON_TIMELINE(1));
    assert_false(has_record(k, 3));
}

TEST(test_a_new_leader_keeps_the_record_without_an_agent_or_a_position)
{
    struct leader_kit *k = kit_new(NULL);

    introduce(k, true);
    assert_false(decide_streamed(k, 1));
    kit_fail_over(k);
    kit_turn(k);
    report_by_client(k, 1);
    kit_pass(k, 200);
    assert_true(has_record(k, 1));
    kit_free(k);
}

TEST(test_without_an_agent_the_client_waits_for_the_standby)
{
    struct leader_kit *k = *state;

    introduce(k, false);
    assert_true(decide_streamed(k, 2));
    report_by_client(k, 2);
    kit_pass(k, 200);
    assert_false(has_record(k, 2));
}

/* Reports that the end of their branch has overtaken */

/* Decides a transaction after a scan has reported its branch in bank_b. */
static void decide_slowly(struct leader_kit *k, uint64_t sequence, enum verdict verdict)
{
    (void)kit_found(k, sequence, 2, 1100);
    (void)kit_decide(k, sequence, verdict, WAIT_DECIDED, kit_direct);
    kit_turn(k);
}

static void commit_slowly(struct leader_kit *k, uint64_t sequence)
{
    decide_slowly(k, sequence, VERDICT_COMMIT);
    (void)kit_report(k, sequence, 2, REPORT_COMMITTED);
    kit_turn(k);
}

/* Reports the branch as prepared, and returns the task of this kind that follows, or NULL. */
static const struct wire_task *report_again(struct leader_kit *k, uint64_t sequence, enum task_kind kind)
{
    uint32_t pull = kit_found(k, sequence, 2, 1300);

    kit_turn(k);
    return kit_work(k, pull, kind, 2);
}

TEST(test_a_stale_report_repeats_no_commit)
{
    commit_slowly(*state, 2);
    assert_null(report_again(*state, 2, TASK_COMMIT));
    kit_pass(*state, 2 * STALE_REPORT_MS);
    assert_non_null(report_again(*state, 2, TASK_COMMIT));
}

TEST(test_the_first_report_of_a_slow_commit_may_be_stale)
{
    (void)kit_decide(*state, 2, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_pass(*state, STALE_REPORT_MS + 100);
    (void)kit_report(*state, 2, 2, REPORT_COMMITTED);
    assert_null(report_again(*state, 2, TASK_COMMIT));
}

TEST(test_a_stale_report_leaves_no_forgotten_branch_in_doubt)
{
    decide_slowly(*state, 2, VERDICT_COMMIT);
    report_by_client(*state, 2);
    kit_pass(*state, 200);
    assert_false(has_record(*state, 2));
    (void)kit_found(*state, 2, 2, 1300);
    assert_null(recovery_newest_in(((struct leader_kit *)*state)->d, "bank_b"));
}

TEST(test_a_stale_report_repeats_no_rollback)
{
    decide_slowly(*state, 2, VERDICT_ABORT);
    (void)kit_report(*state, 2, 2, REPORT_ROLLED_BACK);
    assert_null(report_again(*state, 2, TASK_ROLLBACK));
    kit_pass(*state, 2 * STALE_REPORT_MS);
    assert_non_null(report_again(*state, 2, TASK_ROLLBACK));
}

TEST(test_no_report_is_stale_after_a_reconnect)
{
    commit_slowly(*state, 2);
    reconnect(*state);
    assert_non_null(report_again(*state, 2, TASK_COMMIT));
}

TEST(test_no_report_is_stale_in_the_scan_of_a_successor)
{
    reconnect(*state);
    answer(*state, "first", SUCCESSOR);
    commit_slowly(*state, 2);
    assert_non_null(report_again(*state, 2, TASK_COMMIT));
}
