/* test_ledger_memory: fails each of the ledger's allocations in turn. A failed record returns an error and
 * leaves the ledger consistent. A failed restore of a snapshot or backup changes nothing and can be retried. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/ledger_kit.h"
#include "tests/unit/countdown.h"

enum { TRIES = 200 }; /* more allocations than any tested operation makes */

static const struct branch_ref branch = {1, BRANCH_DIRECT, "bank_a", NULL, NULL, NULL, .rank = RANK_WRITER};

/* Session 1 is open. Session 2 is closed and has a heuristic outcome. Session 3 is gone. Session 4 has
 * acknowledgements, a decision and a staged transaction. */
static void fill(struct ledger_kit *k)
{
    kit_init(k);
    for (uint64_t nonce = 1; nonce <= 4; nonce++)
        kit_open(k, nonce);
    kit_decide(k, 1, 1, VERDICT_COMMIT, ORIGIN_CLIENT, 1);
    kit_decide(k, 2, 1, VERDICT_COMMIT, ORIGIN_CLIENT, 1);
    kit_heuristic(k, 2, 1, 1, HEURISTIC_ROLLBACK);
    kit_do(k, RECORD_CLOSE_SESSION, 2, 0);
    kit_do(k, RECORD_CLOSE_SESSION, 3, 0);
    kit_decide(k, 4, 7, VERDICT_COMMIT, ORIGIN_CLIENT, 2);
    kit_decide(k, 4, 8, VERDICT_STAGED, ORIGIN_CLIENT, 2);
    kit_acknowledge(k, 4, 5, 6);
    kit_resource(k, RECORD_ADD_RESOURCE, "bank_a", "postgresql");
    kit_node(k, RECORD_ADD_NODE, 1, "tcp://10.0.0.1:7401");
    kit_key(k, 1, "shop", ROLE_CLIENT, "");
}

static void snapshot_of(struct ledger_kit *k, struct buf *out)
{
    buf_init(out);
    ledger_snapshot(k->l, out);
    assert_false(out->failed);
}

/* A node stops on TX_ENOMEM, but its ledger must still yield a readable snapshot. */
static void assert_apply_survives(void (*before)(struct ledger_kit *k), struct record r)
{
    int rc = TX_ENOMEM;
    long n;

    for (n = 1; rc != 0; n++) {
        struct ledger_kit k;

        assert_true(n < TRIES);
        before(&k);
        countdown_set(n);
        rc = ledger_apply(k.l, 99, &r, &k.result);
        countdown_set(0);
        assert_true(rc == 0 || rc == TX_ENOMEM);
        kit_reload(&k);
        kit_release(&k);
    }
    assert_true(n > 2); /* at least one allocation failed */
}

TEST(test_apply)
{
    static const struct range ranges[] = {{100, 100}, {200, 200}, {300, 300}, {400, 400}, {500, 500}};
    const struct record records[] = {
        {.type = RECORD_OPEN_SESSION, .open_session = {99, 1, 1, "a", {0}}},
        {.type = RECORD_DECIDE,
         .session = 1,
         .sequence = 50,
         .decide = {.verdict = VERDICT_COMMIT, .n_branches = 1, .branches = &branch}},
        {.type = RECORD_DECIDE,
         .session = 4,
         .sequence = 8,
         .decide = {.verdict = VERDICT_COMMIT, .n_branches = 1, .branches = &branch}},
        {.type = RECORD_ACKNOWLEDGE, .session = 1, .acknowledge = {5, ranges}},
        {.type = RECORD_HEURISTIC,
         .session = 1,
         .sequence = 1,
         .heuristic = {2, HEURISTIC_COMMIT, "bank_b", NULL}},
        {.type = RECORD_HEURISTIC,
         .session = 3,
         .sequence = 2,
         .heuristic = {2, HEURISTIC_COMMIT, "bank_b", NULL}},
        {.type = RECORD_FORGET, .session = 2, .sequence = 1},
        {.type = RECORD_ADD_RESOURCE, .resource = {.name = "bank_c", .kind = "redis"}},
        {.type = RECORD_ADD_NODE, .node = {3, "tcp://10.0.0.3:7401"}},
        {.type = RECORD_ADD_KEY, .key = {{9}, "web", ROLE_CLIENT, ""}},
        {.type = RECORD_REVOKE_KEY, .key = {.key = {9}, .name = "web"}},
    };

    for (size_t i = 0; i < sizeof records / sizeof *records; i++)
        assert_apply_survives(fill, records[i]);
}

/* The first record of each kind also allocates its table. */
TEST(test_tables)
{
    assert_apply_survives(kit_init,
                          (struct record){.type = RECORD_OPEN_SESSION, .open_session = {1, 1, 1, "a", {0}}});
    assert_apply_survives(kit_init, (struct record){.type = RECORD_ADD_RESOURCE,
                                                    .resource = {.name = "bank_c", .kind = "redis"}});
    assert_apply_survives(kit_init,
                          (struct record){.type = RECORD_ADD_NODE, .node = {3, "tcp://10.0.0.3:7401"}});
    assert_apply_survives(kit_init,
                          (struct record){.type = RECORD_ADD_KEY, .key = {{9}, "web", ROLE_CLIENT, ""}});
}

TEST(test_snapshot)
{
    struct buf whole, b;
    struct ledger_kit k;

    fill(&k);
    snapshot_of(&k, &whole);
    for (long n = 1;; n++) {
        assert_true(n < TRIES);
        buf_init(&b);
        countdown_set(n);
        ledger_snapshot(k.l, &b);
        countdown_set(0);
        if (!b.failed)
            break;
        buf_release(&b);
    }
    assert_int_equal(b.len, whole.len);
    assert_memory_equal(b.data, whole.data, b.len);
    buf_release(&b);
    buf_release(&whole);
    kit_release(&k);
}

/* The ledger stays unchanged until the whole snapshot has been read. */
TEST(test_restore)
{
    struct ledger_kit full, k, untouched;
    struct buf snapshot;
    int rc = TX_ENOMEM;

    fill(&full);
    snapshot_of(&full, &snapshot);
    kit_init(&k);
    kit_init(&untouched);
    for (long n = 1; rc != 0; n++) {
        struct tx_error e = {0};

        assert_true(n < TRIES);
        countdown_set(n);
        rc = ledger_restore(k.l, snapshot.data, snapshot.len, &e);
        countdown_set(0);
        assert_int_equal(e.code, rc);
        assert_true(rc == 0 || rc == TX_ENOMEM);
        kit_assert_same(k.l, rc == 0 ? full.l : untouched.l);
    }
    buf_release(&snapshot);
    kit_release(&k);
    kit_release(&untouched);
    kit_release(&full);
}

/* Returns a RESTORE record for the ledger that `before` builds. The record points into `bytes`. */
static struct record backup_of(void (*before)(struct ledger_kit *k), struct buf *bytes)
{
    struct record r = {.type = RECORD_RESTORE, .at_ms = 1790000000000ULL};
    struct ledger_kit k;

    before(&k);
    snapshot_of(&k, bytes);
    kit_release(&k);
    r.restore.total = bytes->len;
    r.restore.len = (uint32_t)bytes->len;
    r.restore.data = bytes->data;
    return r;
}

/* Checks that a failed restore leaves the ledger unchanged, and that a retry succeeds. */
static void assert_backup_survives(void (*before)(struct ledger_kit *k), size_t sessions)
{
    const struct txid later = {GROUP, 99, 1, 1};
    struct buf backup;
    struct record r = backup_of(before, &backup);
    int rc = TX_ENOMEM;
    struct ledger_kit k;

    kit_init(&k);
    kit_node(&k, RECORD_ADD_NODE, 2, "tcp://10.0.0.2:7401");
    for (long n = 1; rc != 0; n++) {
        assert_true(n < TRIES);
        countdown_set(n);
        rc = ledger_apply(k.l, 99, &r, &k.result);
        countdown_set(0);
        assert_true(rc == 0 || rc == TX_ENOMEM);
        assert_int_equal(kit_counts(&k).sessions, rc == 0 ? sessions : 0);
        assert_non_null(ledger_get_node(k.l, 2));
        assert_int_equal(ledger_branch_status(k.l, &later), rc == 0 ? STATUS_LOST : STATUS_FOREIGN);
    }
    buf_release(&backup);
    kit_release(&k);
}

TEST(test_backup)
{
    assert_backup_survives(fill, 3);
    assert_backup_survives(kit_init, 0);
}

/* Restores an empty backup. An operator's decision for a session from the lost log must then allocate that
 * session. */
static void lost(struct ledger_kit *k)
{
    struct buf backup;
    struct record r = backup_of(kit_init, &backup);

    kit_init(k);
    assert_int_equal(ledger_apply(k->l, 98, &r, &k->result), 0);
    buf_release(&backup);
}

TEST(test_decided_without_session)
{
    assert_apply_survives(lost, (struct record){.type = RECORD_DECIDE,
                                                .session = 2,
                                                .sequence = 1,
                                                .decide = {.verdict = VERDICT_COMMIT,
                                                           .origin = ORIGIN_OPERATOR,
                                                           .n_branches = 1,
                                                           .branches = &branch}});
}
