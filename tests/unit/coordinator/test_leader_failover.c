/* test_leader_failover: replaces the leader between any two steps of a transaction. The new leader has only the
 * ledger, and unapplied proposals are either lost or committed late. Both branches must always end with the
 * same outcome, the one that the client received. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

enum branch { WORKING, PREPARED, COMMITTED, ROLLED_BACK };

/* In the staged scenarios, the client reports success once the transaction is staged and both branches are
 * prepared. It then asks for COMMIT, or dies. In STAGED_NEVER_PREPARED it dies earlier, and the second branch
 * stays unprepared until somebody ends its database session. */
enum scenario {
    DIRECT,
    REMOTE,
    VOTE_NO,
    CLIENT_DIES_DIRECT,
    CLIENT_DIES_REMOTE,
    STAGED,
    STAGED_CLIENT_DIES,
    STAGED_NEVER_PREPARED,
    SCENARIOS
};

enum { PREPARED_AT = 12 /* the step at which the second staged branch becomes prepared */ };

struct play {
    struct leader_kit *k;
    enum scenario scenario;
    int fail_at, fail_again, step; /* the leader is replaced at these steps */
    bool late_commit;              /* the old leader's proposals are still committed */
    enum branch branches[2];
    enum verdict reported;
    uint32_t asked, pull;
    bool asking, introduce, staged;
    struct wire_report reports[8];
    size_t n_reports;
};

static void replace_leader(struct play *p)
{
    struct leader_kit *k = p->k;
    struct buf state;
    struct kit_entry entries[KIT_ENTRIES];
    size_t n = p->late_commit ? k->n_entries : 0;

    if (p->late_commit) {
        memcpy(entries, k->entries, n * sizeof *entries);
        k->n_entries = 0;
    }
    kit_drop_entries(k);
    buf_init(&state);
    leader_snapshot(k->d, &state);
    leader_free(k->d);
    kit_new_leader(k);
    assert_int_equal(leader_restore(k->d, state.data, state.len, NULL), 0);
    buf_release(&state);
    for (size_t i = 0; i < n; i++) {
        assert_int_equal(leader_apply(k->d, k->now, ++k->index, entries[i].data, entries[i].len, NULL), 0);
        free(entries[i].data);
    }
    leader_set_role(k->d, k->now, KIT_WALL + k->now, true, KIT_NODE);
}

static void next_step(struct play *p)
{
    if (p->step == p->fail_at || p->step == p->fail_again)
        replace_leader(p);
    p->step++;
}

static bool is_staged(const struct play *p)
{
    return p->scenario >= STAGED;
}

static bool is_remote(const struct play *p)
{
    return p->scenario == REMOTE || p->scenario == VOTE_NO || p->scenario == CLIENT_DIES_REMOTE;
}

/* The client: asks until it has an answer, then finishes its branches and acknowledges */

static void finish_own(struct play *p)
{
    for (int i = 0; i < 2 && !is_remote(p); i++)
        if (p->branches[i] == PREPARED)
            p->branches[i] = p->reported == VERDICT_COMMIT ? COMMITTED : ROLLED_BACK;
}

static void client_hears(struct play *p)
{
    struct wire_message m;

    if (p->asked == 0 || !kit_answer(p->k, p->asked, &m) || m.type != WIRE_DECIDED)
        return;
    if (m.decided.verdict == VERDICT_STAGED) {
        p->staged = true;
        return;
    }
    if (p->reported != VERDICT_NONE)
        assert_int_equal(p->reported, m.decided.verdict);
    p->reported = (enum verdict)m.decided.verdict;
    p->asking = false;
    finish_own(p);
}

static const struct branch_ref staged[] = {
    {.number = 1, .kind = BRANCH_DIRECT, .resource = "bank_a", .evidence = "pid=1 start=2"},
    {.number = 2, .kind = BRANCH_DIRECT, .resource = "bank_b", .evidence = "pid=3 start=4"}};

/* Phase 2 waits for the decision. */
static void staged_client_acts(struct play *p)
{
    const struct range one = {1, 1};

    if (p->asking && p->staged && p->branches[1] == PREPARED) {
        p->reported = VERDICT_COMMIT;
        p->asking = p->scenario == STAGED;
    }
    if (p->asking && !p->staged)
        p->asked = kit_decide(p->k, 1, VERDICT_STAGED, WAIT_DECIDED, staged);
    else if (p->asking && p->reported == VERDICT_COMMIT)
        p->asked = kit_decide(p->k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    else if (p->reported != VERDICT_NONE && p->scenario == STAGED)
        (void)kit_beat(p->k, WIRE_HEARTBEAT, &one, p->branches[1] != PREPARED ? &one : NULL);
    if (p->scenario == STAGED_NEVER_PREPARED)
        p->asking = false;
}

static void client_acts(struct play *p)
{
    const struct range one = {1, 1};
    bool dies = p->scenario == CLIENT_DIES_DIRECT || p->scenario == CLIENT_DIES_REMOTE;

    if (is_staged(p)) {
        staged_client_acts(p);
        return;
    }
    if (p->asking)
        p->asked = kit_decide(p->k, 1, VERDICT_COMMIT, WAIT_DECIDED, is_remote(p) ? kit_remote : kit_direct);
    else if (p->reported != VERDICT_NONE && !dies)
        (void)kit_beat(p->k, WIRE_HEARTBEAT, &one, is_remote(p) ? NULL : &one);
    if (dies)
        p->asking = false;
}

/* The agent */

static void report(struct play *p, uint16_t branch, enum report_kind kind, uint64_t age_ms)
{
    if (p->n_reports < 8)
        p->reports[p->n_reports++] = (struct wire_report){.kind = (uint8_t)kind,
                                                          .id = kit_id(p->k, 1),
                                                          .branch = branch,
                                                          .resource = branch == 1 ? "bank_a" : "bank_b",
                                                          .age_ms = age_ms};
}

static void finish(struct play *p, uint16_t branch, enum branch how, enum report_kind kind)
{
    enum branch *b = &p->branches[branch - 1];

    if (*b == PREPARED || (*b == WORKING && !is_staged(p)))
        *b = how;
    /* An outcome is never reversed. A rollback can miss a staged branch that is not prepared yet. */
    assert_true(*b == how || (*b == WORKING && how == ROLLED_BACK));
    report(p, branch, kind, 0);
}

static void vote(struct play *p, uint16_t branch)
{
    enum branch *b = &p->branches[branch - 1];

    if (p->scenario == VOTE_NO && branch == 2)
        *b = ROLLED_BACK;
    if (*b == WORKING)
        *b = PREPARED;
    report(p, branch, *b == PREPARED ? REPORT_PREPARED : REPORT_REFUSED, 0);
}

/* Ends the branch's database session, so that the branch is either prepared already or never will be. */
static void settle(struct play *p, uint16_t branch)
{
    enum branch *b = &p->branches[branch - 1];

    if (*b == WORKING)
        *b = ROLLED_BACK;
    report(p, branch, *b == PREPARED ? REPORT_PREPARED : REPORT_REFUSED, 0);
}

static void agent_hears(struct play *p)
{
    struct wire_message m;

    if (p->pull == 0 || !kit_answer(p->k, p->pull, &m) || m.type != WIRE_WORK)
        return;
    p->pull = 0;
    p->introduce = m.work.introduce != 0;
    p->n_reports = 0;
    for (size_t i = 0; i < m.work.n_items; i++) {
        const struct wire_task *w = &m.work.items[i];

        if (w->kind == TASK_PREPARE)
            vote(p, w->branch);
        else if (w->kind == TASK_RESOLVE_STAGED)
            settle(p, w->branch);
        else if (w->kind == TASK_COMMIT)
            finish(p, w->branch, COMMITTED, REPORT_COMMITTED);
        else
            finish(p, w->branch, ROLLED_BACK, REPORT_ROLLED_BACK);
    }
}

static void agent_acts(struct play *p)
{
    for (uint16_t i = 1; i <= 2; i++)
        if (p->branches[i - 1] == PREPARED && p->n_reports < 4)
            report(p, i, REPORT_FOUND, p->k->now);
    p->pull = kit_pull_as(p->k, "agent-a", 1, p->introduce, p->reports, p->n_reports);
}

/* Running a scenario */

static void round_of(struct play *p)
{
    if (p->step >= PREPARED_AT && p->branches[1] == WORKING && is_staged(p) &&
        p->scenario != STAGED_NEVER_PREPARED)
        p->branches[1] = PREPARED;
    client_hears(p);
    agent_hears(p);
    client_acts(p);
    next_step(p);
    agent_acts(p);
    next_step(p);
    kit_flush(p->k);
    next_step(p);
    kit_apply(p->k);
    next_step(p);
    kit_flush(p->k);
    client_hears(p);
    agent_hears(p);
    next_step(p);
    p->k->now += 500;
    leader_tick(p->k->d, p->k->now, KIT_WALL + p->k->now);
}

static bool settled(const struct play *p)
{
    bool alike = p->branches[0] == p->branches[1];

    return alike && (p->branches[0] == COMMITTED || p->branches[0] == ROLLED_BACK);
}

static bool count_unended(void *arg, const struct decision *decision)
{
    size_t *n = arg;

    *n += !decision->ended;
    return true;
}

static void check(const struct play *p)
{
    size_t unended = 0;

    assert_true(settled(p));
    if (p->reported != VERDICT_NONE)
        assert_int_equal(p->branches[0], p->reported == VERDICT_COMMIT ? COMMITTED : ROLLED_BACK);
    if (p->scenario == VOTE_NO || p->scenario == STAGED_NEVER_PREPARED)
        assert_int_equal(p->branches[0], ROLLED_BACK);
    if (p->scenario == STAGED || p->scenario == STAGED_CLIENT_DIES)
        assert_int_equal(p->reported, VERDICT_COMMIT);
    ledger_each_decision(leader_ledger(p->k->d), count_unended, &unended);
    assert_int_equal(unended, 0);
}

static void perform(enum scenario scenario, int fail_at, int fail_again, bool late_commit)
{
    struct play p = {.k = kit_new(NULL),
                     .scenario = scenario,
                     .fail_at = fail_at,
                     .fail_again = fail_again,
                     .late_commit = late_commit,
                     .asking = true};

    for (int i = 0; i < 2 && !is_remote(&p); i++)
        p.branches[i] = i == 0 || !is_staged(&p) ? PREPARED : WORKING;
    for (int i = 0; i < 200; i++) { /* 100 s: longer than the session's and the transaction's timeouts */
        round_of(&p);
        if (i % 20 == 0)
            kit_forget_replies(p.k);
    }
    if (p.scenario == STAGED_NEVER_PREPARED && p.branches[1] == WORKING)
        p.branches[1] = ROLLED_BACK; /* never staged: ends with its database session */
    if (p.scenario == CLIENT_DIES_REMOTE && p.branches[0] == WORKING)
        p.branches[0] = p.branches[1] = ROLLED_BACK; /* request lost: the agent's idle timeout ends them */
    check(&p);
    kit_free(p.k);
}

TEST(test_one_failover)
{
    for (int s = 0; s < SCENARIOS; s++)
        for (int at = -1; at < 30; at++)
            for (int late = 0; late < 2; late++)
                perform((enum scenario)s, at, -1, late);
}

TEST(test_two_failovers)
{
    for (int s = 0; s < SCENARIOS; s++)
        for (int at = 0; at < 16; at++)
            for (int again = at + 1; again < 18; again++)
                perform((enum scenario)s, at, again, (at + again) % 2);
}

static uint32_t pull_of(struct leader_kit *k, const char *name, const char *address, bool introduce)
{
    struct wire_message m = {.type = WIRE_PULL};
    uint32_t number;

    m.pull = (struct wire_pull){.instance = 1,
                                .number = ++k->pulled,
                                .name = name,
                                .address = address,
                                .n_resources = introduce ? 2 : 0,
                                .resources = kit_resources};
    number = kit_ask(k, &m);
    kit_turn(k);
    return number;
}

static const struct branch_ref held_by_a[] = {
    {.number = 1, .kind = BRANCH_REMOTE, .resource = "bank_a", .agent = "tcp://127.0.0.1:7500"},
    {.number = 2, .kind = BRANCH_REMOTE, .resource = "bank_b", .agent = "tcp://127.0.0.1:7500"}};

/* Two agents serve both resources, and the one that holds the branches reaches the new leader last. The leader
 * must not ask the other one to prepare, since that one would have to vote no. */
TEST(test_the_holder_prepares)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t ask, a, b;

    kit_fail_over(k);
    b = pull_of(k, "agent-b", "tcp://127.0.0.1:7501", true);
    ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, held_by_a);
    kit_pass(k, 500);
    assert_null(kit_work(k, b, TASK_PREPARE, 1));
    a = pull_of(k, "agent-a", "tcp://127.0.0.1:7500", true);
    kit_expect_work(k, a, TASK_PREPARE, 1);
    kit_expect_work(k, a, TASK_PREPARE, 2);
    (void)kit_report(k, 1, 1, REPORT_PREPARED);
    (void)kit_report(k, 1, 2, REPORT_PREPARED);
    kit_turn(k);
    kit_expect_decided(k, ask, VERDICT_COMMIT);
    kit_free(k);
}

/* If the agent that holds the branches never returns, the leader asks another, which can still see whether they
 * are prepared. */
TEST(test_the_holder_is_gone)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t b;

    kit_fail_over(k);
    (void)pull_of(k, "agent-b", "tcp://127.0.0.1:7501", true);
    (void)kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, held_by_a);
    kit_pass(k, 5000);
    b = pull_of(k, "agent-b", "tcp://127.0.0.1:7501", false);
    kit_expect_work(k, b, TASK_PREPARE, 1);
    kit_free(k);
}

static uint32_t locate(struct leader_kit *k, const char *resource)
{
    struct wire_message m = {.type = WIRE_LOCATE, .locate = {.resource = resource}};

    return kit_ask(k, &m);
}

/* Until agents have had time to reach a new leader, LOCATE returns an error that makes the client retry. */
TEST(test_agents_are_on_their_way)
{
    struct leader_kit *k = kit_new(NULL);
    struct wire_message m;

    kit_fail_over(k);
    kit_expect_error(k, locate(k, "bank_a"), TX_EUNREACHABLE);
    kit_expect_error(k, locate(k, "nobody_has_this"), TX_ENOTFOUND);
    (void)pull_of(k, "agent-a", "tcp://127.0.0.1:7500", true);
    assert_true(kit_answer(k, locate(k, "bank_a"), &m));
    assert_int_equal(m.type, WIRE_LOCATED);
    kit_fail_over(k);
    kit_pass(k, 5000);
    kit_expect_error(k, locate(k, "bank_a"), TX_ENOTFOUND);
    kit_free(k);
}

TEST(test_a_foreign_transaction_is_refused_with_both_groups)
{
    struct leader_kit *k = kit_new(NULL);
    struct wire_message m = {.type = WIRE_DECIDE};

    m.decide = (struct wire_decide){.id = kit_id(k, 1),
                                    .verdict = VERDICT_COMMIT,
                                    .wait = WAIT_DECIDED,
                                    .n_branches = 2,
                                    .branches = kit_direct};
    m.decide.id.group++;
    assert_string_equal(kit_expect_error(k, kit_ask(k, &m), TX_ENOTLEADER).text,
                        "the transaction is from group 000000000000abce, but this coordinator is in group "
                        "000000000000abcd; check ASSENT_COORDINATORS");
    kit_free(k);
}

/* A deposed leader answers all waiting requests with TX_ENOTLEADER and then stays passive. */
TEST(test_deposed)
{
    struct leader_kit *k = kit_new(NULL);
    const uint64_t members[] = {KIT_NODE, 2};
    uint32_t ask, pull;

    leader_set_members(k->d, k->now, members, 2);
    leader_set_node_address(k->d, k->now, 2, "tcp://other:7401");
    kit_flush(k);
    kit_apply(k);
    ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    pull = kit_pull(k, NULL, 0);
    kit_flush(k);
    leader_set_role(k->d, k->now, KIT_WALL + k->now, false, 2);
    assert_string_equal(kit_expect_error(k, ask, TX_ENOTLEADER).leader, "tcp://other:7401");
    kit_expect_error(k, pull, TX_ENOTLEADER);
    kit_apply(k); /* the new leader commits the entry */
    assert_non_null(ledger_decision(leader_ledger(k->d), k->session, 1));
    kit_pass(k, 60000);
    assert_int_equal(ledger_session(leader_ledger(k->d), k->session)->state, SESSION_OPEN);
    ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_expect_error(k, ask, TX_ENOTLEADER);
    leader_set_role(k->d, k->now, KIT_WALL + k->now, true, KIT_NODE);
    ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_expect_decided(k, ask, VERDICT_COMMIT);
    kit_free(k);
}

/* If a proposal's result is unknown, the waiting requests get TX_EUNKNOWN at once, and a retry is safe. */
TEST(test_lost_proposal)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct), open = kit_open(k, 5);
    struct kit_entry e;

    kit_flush(k);
    e = k->entries[0];
    k->n_entries = 0;
    leader_proposed(k->d, k->now, e.proposal_id, false);
    kit_expect_error(k, ask, TX_EUNKNOWN);
    kit_expect_error(k, open, TX_EUNKNOWN);
    ask = kit_decide(k, 1, VERDICT_ABORT, WAIT_DECIDED, kit_direct);
    kit_flush(k);
    /* The first proposal was logged after all. */
    assert_int_equal(leader_apply(k->d, k->now, ++k->index, e.data, e.len, NULL), 0);
    free(e.data);
    kit_apply(k);
    kit_expect_decided(k, ask, VERDICT_COMMIT);
    kit_free(k);
}

/* If a proposal never reached the log, the client's retry causes a new one. */
TEST(test_refused_proposal)
{
    struct leader_kit *k = kit_new(NULL);
    const struct range one = {1, 1};
    uint32_t ask, beat;

    for (int i = 0; i < 2; i++) {
        ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
        kit_flush(k);
        if (i > 0)
            break;
        kit_expect_silence(k, ask);
        leader_proposed(k->d, k->now, k->entries[0].proposal_id, false);
        kit_expect_error(k, ask, TX_EUNKNOWN);
        kit_drop_entries(k);
    }
    kit_apply(k);
    kit_expect_decided(k, ask, VERDICT_COMMIT);
    (void)kit_beat(k, WIRE_HEARTBEAT, NULL, &one);
    k->now += 150;
    kit_flush(k);
    leader_proposed(k->d, k->now, k->entries[0].proposal_id, false); /* the END record needs a retry too */
    kit_drop_entries(k);
    beat = kit_beat(k, WIRE_HEARTBEAT, &one, NULL);
    kit_pass(k, 200);
    assert_int_equal(kit_answers(k, beat), 1);
    assert_null(ledger_decision(leader_ledger(k->d), k->session, 1));
    kit_free(k);
}

/* Raft refuses proposals during a leadership transfer. The leader retries them, but not in every turn of the
 * loop. */
TEST(test_refused_for_a_while)
{
    enum { MS = 1000, TURNS = 20 /* per millisecond */ };
    struct leader_kit *k = kit_new(NULL);
    const struct range one = {1, 1};
    size_t proposed = 0;

    (void)kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_turn(k);
    (void)kit_beat(k, WIRE_HEARTBEAT, &one, &one); /* causes an END and an ACKNOWLEDGE record */
    (void)kit_decide(k, 2, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    (void)kit_open(k, 5);
    for (int i = 0; i < MS * TURNS; i++) {
        if (i % TURNS == 0)
            k->now++;
        if (i % (50 * TURNS) == 0)
            leader_tick(k->d, k->now, KIT_WALL + k->now);
        kit_flush(k);
        proposed += k->n_entries;
        for (size_t n = 0; n < k->n_entries; n++)
            leader_proposed(k->d, k->now, k->entries[n].proposal_id, false);
        kit_drop_entries(k);
    }
    assert_in_range(proposed, 2, MS / 50);
    (void)kit_beat(k, WIRE_HEARTBEAT, &one, NULL); /* the client repeats its acknowledgement */
    kit_pass(k, 200);
    assert_null(ledger_decision(leader_ledger(k->d), k->session, 1));
    kit_free(k);
}
