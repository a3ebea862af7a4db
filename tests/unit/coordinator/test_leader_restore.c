/* test_leader_restore: the leader of a group that was restored from a backup, and the decisions that it leaves
 * to an operator. */
#include "coordinator/leader/recovery/recovery.h"
#include "coordinator/ledger/record.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/staged_kit.h"

/* Restores the ledger from a copy of itself, so the client's session predates the restore. */
static void restore_as(struct leader_kit *k, bool is_point)
{
    struct record r = {.type = RECORD_RESTORE};
    struct buf snapshot, entry;

    buf_init(&snapshot);
    buf_init(&entry);
    leader_snapshot(k->d, &snapshot);
    if (is_point)
        ledger_snapshot_rewind(snapshot.data, k->session + 1);
    r.restore.total = r.restore.len = (uint32_t)snapshot.len;
    r.restore.data = snapshot.data;
    record_begin(&entry);
    record_append(&entry, &r);
    leader_set_role(k->d, k->now, KIT_WALL + k->now, false, 0); /* a leader restores only an empty ledger */
    assert_int_equal(leader_apply(k->d, k->now, ++k->index, entry.data, entry.len, NULL), 0);
    buf_release(&snapshot);
    buf_release(&entry);
    kit_fail_over(k);
    kit_agent(k);
}

static void restore(struct leader_kit *k)
{
    restore_as(k, false);
}

static void on_done(void *arg, int rc, enum verdict stands)
{
    assert_int_equal(rc, TX_OK);
    *(enum verdict *)arg = stands;
}

static int resolve(struct leader_kit *k, enum verdict verdict, enum verdict *stands)
{
    struct txid id = kit_id(k, 1);

    return leader_resolve(k->d, k->now, KIT_WALL + k->now, &id, verdict, on_done, stands, NULL);
}

static int forget(struct leader_kit *k, enum verdict *stands)
{
    struct txid id = kit_id(k, 1);

    return leader_forget(k->d, k->now, KIT_WALL + k->now, &id, on_done, stands, NULL);
}

static void keep_left(void *arg, const struct leader_transaction *t)
{
    *(bool *)arg = t->left_to_operator;
}

static bool is_left(struct leader_kit *k)
{
    struct txid id = kit_id(k, 1);
    bool left = false;

    (void)leader_show(k->d, k->now, KIT_WALL + k->now, &id, keep_left, &left);
    return left;
}

/* A scan reports the branch again while the operator's commit is on its way into the log. */
TEST(test_seen_while_the_operator_commits)
{
    struct leader_kit *k = kit_new(NULL);
    enum verdict stands = VERDICT_NONE;
    uint32_t pull;

    restore(k);
    pull = kit_found(k, 1, 1, 20000);
    kit_pass(k, 2000);
    assert_true(is_left(k));
    assert_null(kit_work(k, pull, TASK_ROLLBACK, 1));
    assert_int_equal(resolve(k, VERDICT_COMMIT, &stands), 0);
    pull = kit_found(k, 1, 1, 20000);
    kit_flush(k);
    assert_null(kit_work(k, pull, TASK_ROLLBACK, 1));
    kit_turn(k);
    assert_int_equal(stands, VERDICT_COMMIT);
    assert_null(kit_work(k, pull, TASK_ROLLBACK, 1));
    kit_expect_work(k, pull, TASK_COMMIT, 1);
    assert_false(is_left(k));
    kit_free(k);
}

/* The branch's session is from before the restore, and the group has dropped all that it knew of it. */
TEST(test_a_given_up_branch_waits_after_a_restore)
{
    struct leader_kit *k = kit_new(&(struct leader_options){.retention_ms = 1000});
    enum verdict stands = VERDICT_NONE;
    struct leader_given_up n;
    struct txid id = kit_id(k, 1);
    uint32_t pull;

    (void)kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_turn(k);
    kit_fail_over(k);
    assert_int_equal(leader_give_up(k->d, k->now, KIT_WALL + k->now, "bank_a", &n, on_done, &stands, NULL), 0);
    assert_int_equal(leader_give_up(k->d, k->now, KIT_WALL + k->now, "bank_b", &n, on_done, &stands, NULL), 0);
    kit_pass(k, 500);
    restore(k);
    assert_int_equal(forget(k, &stands), 0);
    kit_pass(k, 2000);
    assert_null(record_of(k));
    assert_int_equal(ledger_branch_status(leader_ledger(k->d), &id), STATUS_LOST);
    pull = kit_found(k, 1, 1, 20000);
    kit_turn(k);
    assert_null(kit_work(k, pull, TASK_COMMIT, 1));
    assert_true(is_left(k));
    assert_int_equal(resolve(k, VERDICT_COMMIT, &stands), 0);
    kit_turn(k);
    kit_expect_work(k, pull, TASK_COMMIT, 1);
    assert_false(is_left(k));
    kit_free(k);
}

TEST(test_giving_up_a_resource_forgets_only_its_branches)
{
    struct leader_kit *k = kit_new(NULL);
    const struct txid first = kit_id(k, 1), second = kit_id(k, 2);

    restore(k);
    (void)kit_found(k, 1, 1, 20000);
    (void)kit_found(k, 2, 2, 20000);
    recovery_forget_resource(k->d, "bank_a");
    assert_false(recovery_has_branch(k->d, &first, 1, "bank_a"));
    assert_true(recovery_has_branch(k->d, &second, 2, "bank_b"));
    kit_free(k);
}

/* The record stays for the other branch, but FORGET has erased its hazard. */
TEST(test_a_new_leader_does_not_commit_a_given_up_branch)
{
    struct leader_kit *k = kit_new(NULL);
    enum verdict stands = VERDICT_NONE;
    struct leader_given_up n;
    uint32_t pull;

    (void)kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_turn(k);
    kit_fail_over(k);
    assert_int_equal(leader_give_up(k->d, k->now, KIT_WALL + k->now, "bank_a", &n, on_done, &stands, NULL), 0);
    kit_turn(k);
    assert_int_equal(forget(k, &stands), 0);
    kit_turn(k);
    restore(k);
    pull = kit_found(k, 1, 1, 20000);
    kit_pass(k, 2000);
    kit_expect_work(k, pull, TASK_COMMIT, 2);
    assert_null(kit_work(k, pull, TASK_COMMIT, 1));
    assert_true(is_left(k));
    kit_free(k);
}

/* The transaction was finished in the lost log. Forgetting it drops the record without reporting it as rolled
 * back. */
TEST(test_forget_what_was_staged)
{
    struct leader_kit *k = staged();
    enum verdict stands = VERDICT_NONE;

    restore(k);
    assert_true(is_left(k));
    kit_expect_outcome(k, 1, TX_OUTCOME_FORGOTTEN);
    (void)kit_found(k, 1, 1, 20000);
    assert_int_equal(forget(k, &stands), TX_EREFUSED); /* a branch waits for its decision */
    kit_pass(k, 31000);
    assert_int_equal(forget(k, &stands), 0);
    kit_turn(k);
    assert_null(record_of(k));
    kit_expect_outcome(k, 1, TX_OUTCOME_FORGOTTEN);
    assert_false(is_left(k));
    kit_free(k);
}

static bool assert_whole_id(void *arg, const struct leader_transaction *t)
{
    assert_int_equal(t->id.nonce, KIT_NONCE);
    assert_true(t->reason == NULL || strstr(t->reason, "nonce") == NULL);
    assert_null(t->branches[0].problem);
    ++*(unsigned *)arg;
    return true;
}

static void assert_listed_with_whole_id(struct leader_kit *k)
{
    unsigned n = 0;

    leader_each_transaction(k->d, k->now, KIT_WALL + k->now, NULL, assert_whole_id, &n);
    assert_int_equal(n, 1);
}

/* The next leader also needs the id to name the branch in its database. */
TEST(test_an_id_stays_whole_if_its_session_is_not_in_the_backup)
{
    struct leader_kit *k = kit_new(NULL);
    enum verdict stands = VERDICT_NONE;
    const struct wire_task *task;
    uint32_t pull;

    restore(k);
    k->session++;
    (void)kit_found(k, 1, 1, 20000);
    assert_int_equal(resolve(k, VERDICT_COMMIT, &stands), 0);
    kit_turn(k);
    assert_listed_with_whole_id(k);
    restore(k);
    assert_listed_with_whole_id(k);
    pull = kit_pull(k, NULL, 0);
    kit_pass(k, 2000);
    task = kit_work(k, pull, TASK_COMMIT, 1);
    assert_true(task != NULL && task->id.nonce == KIT_NONCE);
    kit_free(k);
}

TEST(test_so_does_that_of_a_hazard_whose_session_is_gone)
{
    struct leader_kit *k = kit_new(NULL);

    (void)kit_beat(k, WIRE_CLOSE_SESSION, NULL, NULL);
    kit_turn(k);
    assert_null(ledger_session(leader_ledger(k->d), k->session));
    (void)kit_report(k, 1, 1, REPORT_HAZARD);
    kit_turn(k);
    assert_listed_with_whole_id(k);
    kit_free(k);
}

/* The original group, which may still run if the restore is a rehearsal */

enum { LONG_MS = 30000 };

/* Restores a backup in which the session is closed, so that its branches count as aborted. */
static struct leader_kit *restore_closed_session(void)
{
    struct leader_kit *k = kit_new(NULL);

    (void)kit_beat(k, WIRE_CLOSE_SESSION, NULL, NULL);
    kit_turn(k);
    restore(k);
    return k;
}

/* Reports a branch every second. Returns whether the leader orders its rollback within `ms`. */
static bool is_rolled_back(struct leader_kit *k, uint64_t sequence, uint64_t ms)
{
    for (uint64_t end = k->now + ms; k->now < end;) {
        uint32_t pull = kit_found(k, sequence, 1, 20000);

        kit_pass(k, 1000);
        if (kit_work(k, pull, TASK_ROLLBACK, 1) != NULL)
            return true;
    }
    return false;
}

TEST(test_a_presumed_abort_waits_for_the_confirmation)
{
    struct leader_kit *k = restore_closed_session();

    assert_false(is_rolled_back(k, 1, LONG_MS));
    assert_int_equal(leader_confirm_restore(k->d, k->now, KIT_WALL + k->now, kit_on_done, k, NULL), TX_OK);
    kit_turn(k);
    assert_true(is_rolled_back(k, 1, 2000));
    kit_free(k);
}

TEST(test_a_client_of_a_point_is_told_of_no_abort_before_the_confirmation)
{
    struct leader_kit *k = kit_new(NULL);

    restore_as(k, true);
    (void)kit_expect_error(k, commit(k), TX_EUNKNOWN);
    assert_int_equal(leader_confirm_restore(k->d, k->now, KIT_WALL + k->now, kit_on_done, k, NULL), TX_OK);
    kit_turn(k);
    (void)kit_expect_decided(k, commit(k), VERDICT_ABORT);
    kit_free(k);
}

/* The inspection would end the original's database sessions, and take its commit for a missing branch. */
TEST(test_a_staged_transaction_of_a_point_is_inspected_only_after_the_confirmation)
{
    struct leader_kit *k = staged();
    uint32_t pull;

    restore_as(k, true);
    pull = kit_pull(k, NULL, 0);
    kit_pass(k, 1500);
    assert_null(kit_work(k, pull, TASK_RESOLVE_STAGED, 1));
    assert_int_equal(leader_confirm_restore(k->d, k->now, KIT_WALL + k->now, kit_on_done, k, NULL), TX_OK);
    pull = kit_pull(k, NULL, 0);
    kit_pass(k, 1500);
    assert_non_null(kit_work(k, pull, TASK_RESOLVE_STAGED, 1));
    kit_free(k);
}

/* Commits a transaction in a new session of the restored group. A scan meets its branch before the decision. */
static void commit_own_work(struct leader_kit *k)
{
    uint64_t earlier_session = k->session, earlier_nonce = k->nonce;
    uint32_t request;

    k->session = kit_session(k, ++k->nonce);
    (void)kit_found(k, 1, 1, 0);
    request = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
    kit_turn(k);
    (void)kit_expect_decided(k, request, VERDICT_COMMIT);
    k->session = earlier_session;
    k->nonce = earlier_nonce;
}

TEST(test_a_commit_in_a_rehearsal_does_not_confirm_the_restore)
{
    struct leader_kit *k = restore_closed_session();

    commit_own_work(k);
    assert_false(is_rolled_back(k, 1, LONG_MS));
    kit_free(k);
}
