/* test_restore_xid: a group was restored from a backup, and an agent reports branches of a session from before
 * that. The leader rolls back what began after the restore, and leaves the rest to an operator.
 */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

enum { AGENTS_MS = 10000 /* the time that agents get to report all branches of a transaction */ };

/* The evidence of two branches. Both banks were at xid 1000 at the restore. NULL: no branch; "": no evidence.
 */
static const struct row {
    const char *name, *evidence_texts[2];
    uint64_t for_ms; /* how long the agent keeps reporting them */
    bool aborted;
} rows[] = {
    {"both began later", {"xid=1001 sys=7 tli=1", "xid=1002 sys=7 tli=1"}, AGENTS_MS, true},
    {"the other resource has no order", {"xid=1001 sys=7 tli=1", ""}, AGENTS_MS, true},
    {"another one may not be reported yet", {"xid=1001 sys=7 tli=1", NULL}, AGENTS_MS - 500, false},
    {"one began earlier", {"xid=1001 sys=7 tli=1", "xid=999 sys=7 tli=1"}, AGENTS_MS, false},
    {"both began earlier", {"xid=998 sys=7 tli=1", "xid=999 sys=7 tli=1"}, AGENTS_MS, false},
    {"it may be the moment's own", {"xid=1000 sys=7 tli=1", NULL}, AGENTS_MS, false},
    {"no proof at all", {"", ""}, AGENTS_MS, false},
    {"another server", {"xid=1001 sys=8 tli=1", NULL}, AGENTS_MS, false},
    {"another timeline", {"xid=1001 sys=7 tli=2", NULL}, AGENTS_MS, false},
    {"no number of this age", {"xid=18446744069414584421 sys=7 tli=1", NULL}, AGENTS_MS, false},
};

/* Answers the leader's question about this bank's moment, which must be in the answer to `pull`. */
static void answer_moment(struct leader_kit *k, uint32_t pull, const char *bank, const char *json)
{
    struct wire_message m;

    assert_true(kit_answer(k, pull, &m));
    for (size_t i = 0; i < m.work.n_items; i++) {
        struct wire_report r = {
            .kind = REPORT_ANSWER, .id = m.work.items[i].id, .resource = bank, .text = json};

        if (m.work.items[i].kind != TASK_INSPECT || strcmp(m.work.items[i].resource, bank) != 0)
            continue;
        assert_non_null(strstr(m.work.items[i].text, "\"moment\""));
        (void)kit_pull(k, &r, 1);
        return;
    }
    fail_msg("nobody has asked the agent of %s", bank);
}

static void on_confirmed(void *arg, int rc, enum verdict verdict)
{
    (void)arg;
    (void)verdict;
    assert_int_equal(rc, TX_OK);
}

static struct leader_kit *restored_with(const struct leader_options *options, const char *json)
{
    struct leader_kit *k = kit_new(options);
    uint32_t pull;

    kit_begin_anew(k);
    assert_int_equal(leader_confirm_restore(k->d, k->now, KIT_WALL + k->now, on_confirmed, NULL, NULL), 0);
    kit_turn(k);
    kit_agent(k);
    pull = kit_pull(k, NULL, 0);
    kit_pass(k, 100);
    answer_moment(k, pull, "bank_a", json);
    answer_moment(k, pull, "bank_b", json);
    return k;
}

static struct leader_kit *restored(const char *json)
{
    return restored_with(NULL, json);
}

/* Reports the branches of transaction 1 repeatedly for `for_ms`, as scans do. Returns the last PULL. */
static uint32_t find(struct leader_kit *k, const char *const evidence_texts[2], uint64_t for_ms)
{
    uint64_t end = k->now + for_ms;
    struct wire_report r[2];
    size_t n = 0;
    uint32_t pull;

    for (uint16_t i = 0; i < 2; i++) {
        if (evidence_texts[i] != NULL)
            r[n++] = (struct wire_report){.kind = REPORT_FOUND,
                                          .id = kit_id(k, 1),
                                          .branch = (uint16_t)(i + 1),
                                          .resource = i == 0 ? "bank_a" : "bank_b",
                                          .evidence = *evidence_texts[i] != '\0' ? evidence_texts[i] : NULL};
    }
    for (; k->now < end; kit_pass(k, 500))
        (void)kit_pull(k, r, n);
    (void)kit_pull(k, r, n);
    pull = kit_pull(k, NULL, 0);
    kit_turn(k);
    return pull;
}

static void test_rows(void **state)
{
    const struct row *r = *state;
    struct leader_kit *k = restored("{\"moment\":\"xid=1000 sys=7 tli=1 lsn=0/1\"}");
    uint32_t pull = find(k, r->evidence_texts, r->for_ms);

    for (uint16_t i = 0; i < 2; i++) {
        if (r->evidence_texts[i] != NULL)
            assert_int_equal(kit_work(k, pull, TASK_ROLLBACK, (uint16_t)(i + 1)) != NULL, r->aborted);
    }
    assert_null(kit_work(k, pull, TASK_COMMIT, 1));
    kit_expect_outcome(k, 1, r->aborted ? TX_OUTCOME_ABORTED : TX_OUTCOME_FORGOTTEN);
    kit_free(k);
}
TEST_ROWS(rows, test_rows);

/*
 * The second branch's database was down. When it returns, the record is gone because its branches are finished.
 */
TEST(test_another_branch_turns_up)
{
    static const char *const first[2] = {"xid=1001 sys=7 tli=1", NULL}, *const second[2] = {NULL, ""};
    struct leader_kit *k = restored("{\"moment\":\"xid=1000 sys=7 tli=1\"}");

    kit_expect_work(k, find(k, first, AGENTS_MS), TASK_ROLLBACK, 1);
    (void)kit_report(k, 1, 1, REPORT_ROLLED_BACK);
    kit_pass(k, 500);
    assert_null(ledger_decision(leader_ledger(k->d), k->session, 1));
    kit_expect_work(k, find(k, second, 0), TASK_ROLLBACK, 2);
    kit_free(k);
}

/* The leader has no room to roll the transaction back now, so an operator may still commit it. */
TEST(test_no_room)
{
    static const char *const later[2] = {"xid=1001 sys=7 tli=1", NULL};
    const struct leader_options options = {.max_transactions = 1};
    struct leader_kit *k = restored_with(&options, "{\"moment\":\"xid=1000 sys=7 tli=1\"}");
    uint64_t lost = k->session;

    (void)find(k, later, AGENTS_MS - 500);
    k->session = kit_session(k, KIT_NONCE + 1);
    k->nonce = KIT_NONCE + 1;
    (void)kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_remote);
    k->session = lost;
    k->nonce = KIT_NONCE;
    assert_null(kit_work(k, find(k, later, 500), TASK_ROLLBACK, 1));
    kit_expect_outcome(k, 1, TX_OUTCOME_FORGOTTEN);
    kit_free(k);
}

/* Until the abort is logged, a new leader might not know of it. */
TEST(test_abort_is_sent_after_it_is_logged)
{
    static const char *const later[2] = {"xid=1001 sys=7 tli=1", NULL};
    struct leader_kit *k = restored("{\"moment\":\"xid=1000 sys=7 tli=1\"}");
    struct wire_report r = {
        .kind = REPORT_FOUND, .id = kit_id(k, 1), .branch = 1, .resource = "bank_a", .evidence = later[0]};

    (void)find(k, later, AGENTS_MS - 500);
    k->now += 500;
    (void)kit_pull(k, &r, 1);
    kit_flush(k);
    assert_true(k->n_entries > 0);
    kit_expect_outcome(k, 1, TX_OUTCOME_FORGOTTEN);
    kit_turn(k);
    kit_expect_outcome(k, 1, TX_OUTCOME_ABORTED);
    kit_free(k);
}

TEST(test_no_moment_is_taken_before_the_confirmation)
{
    struct leader_kit *k = kit_new(NULL);
    struct wire_message m;
    uint32_t pull;

    kit_begin_anew(k);
    kit_agent(k);
    pull = kit_pull(k, NULL, 0);
    kit_pass(k, 1000);
    assert_true(kit_answer(k, pull, &m));
    for (size_t i = 0; i < m.work.n_items; i++)
        assert_true(m.work.items[i].kind != TASK_INSPECT || strstr(m.work.items[i].text, "\"moment\"") == NULL);
    kit_free(k);
}

TEST(test_an_agent_that_names_no_xid)
{
    struct leader_kit *k = restored("{\"error\":\"the agent does not understand the question\"}");
    static const char *const later[2] = {"xid=1001 sys=7 tli=1", NULL};

    assert_null(kit_work(k, find(k, later, AGENTS_MS), TASK_ROLLBACK, 1));
    kit_free(k);
}

/* The first answer to an old session says that the group was restored. */
TEST(test_the_client_is_refused)
{
    struct leader_kit *k = restored("{}");
    struct wire_error e;

    e = kit_expect_error(k, kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct), TX_ESESSION);
    assert_non_null(strstr(e.text, "restored from a backup"));
    kit_expect_error(k, kit_decide(k, 1, VERDICT_ABORT, WAIT_DECIDED, kit_direct), TX_ESESSION);
    kit_expect_error(k, kit_beat(k, WIRE_HEARTBEAT, NULL, NULL), TX_ESESSION);
    k->session++; /* opened after the backup, so unknown to this group */
    kit_expect_error(k, kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct), TX_ESESSION);
    kit_free(k);
}
