/* test_leader_invariants: the next event notices a mistake in the leader's state. */
#include "coordinator/leader/txn/transactions.h"
#include "tests/lib/test.h"
#include "tests/unit/broken_kit.h"
#include "tests/unit/coordinator/leader_kit.h"

static struct leader_kit *kit_with_commits(uint64_t n)
{
    struct leader_kit *k = kit_new(NULL);

    for (uint64_t sequence = 1; sequence <= n; sequence++) {
        kit_decide(k, sequence, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
        kit_turn(k);
        kit_forget_replies(k);
    }
    return k;
}

TEST(test_a_verdict_that_differs_from_the_ledger)
{
    struct leader_kit *k = kit_with_commits(1);

    k->d->txns->commit.verdict = VERDICT_ABORT;
    assert_breaks(kit_flush(k), "logged->verdict == t->commit.verdict");
    kit_free(k);
}

TEST(test_a_transaction_that_is_dropped_before_its_end)
{
    struct leader_kit *k = kit_with_commits(1);

    transactions_do(k->d, k->d->txns, COMMIT_DO_DROP);
    assert_breaks(kit_flush(k), "t != NULL");
    kit_free(k);
}

static void flush_often(struct leader_kit *k)
{
    for (int i = 0; i < 200; i++)
        kit_flush(k);
}

TEST(test_a_wrong_count_in_a_large_state)
{
    struct leader_kit *k = kit_with_commits(200);

    k->d->served->lists.n_under_way++;
    assert_breaks(flush_often(k), "lists->n_under_way");
    kit_free(k);
}

TEST(test_an_operator_may_forget_a_record_before_its_end)
{
    struct leader_kit *k = kit_with_commits(1);
    struct buf entry;

    kit_beat(k, WIRE_HEARTBEAT, &(struct range){1, 1}, NULL);
    kit_report(k, 1, 1, REPORT_HEURISTIC_ROLLBACK);
    kit_report(k, 1, 2, REPORT_HEURISTIC_ROLLBACK);
    kit_turn(k);
    buf_init(&entry);
    record_begin(&entry);
    record_append(&entry, &(struct record){.type = RECORD_FORGET, .session = k->session, .sequence = 1});
    assert_int_equal(leader_apply(k->d, k->now, ++k->index, entry.data, entry.len, NULL), TX_OK);
    buf_release(&entry);
    assert_null(ledger_decision(k->d->ledger, k->session, 1));
    assert_non_null(k->d->txns);
    kit_free(k);
}
