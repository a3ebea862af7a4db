/* test_salvage: what a restore makes of a salvaged log, and which backup may replace which. */
#include "coordinator/ledger/backup.h"
#include "coordinator/ledger/ledger_table.h"
#include "coordinator/ledger/salvage.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/ledger_kit.h"

enum { NONCE = 7, OWNER = 9 };

static const struct branch_ref branch = {1, BRANCH_DIRECT, "bank_a", "proof", NULL, NULL, .rank = RANK_WRITER};

/* The unapplied entries, with one record each. */
#define LOG(...) ((const struct record[]){__VA_ARGS__, {0}})
#define DECIDE(n, v)                                                                              \
    {                                                                                             \
        RECORD_DECIDE, 1, n, .decide = { v, ORIGIN_CLIENT, .n_branches = 1, .branches = &branch } \
    }
#define END(n)                                            \
    {                                                     \
        .type = RECORD_END, .session = 1, .sequence = (n) \
    }

static struct ledger_kit applied;
static struct salvage salvaged;

FIXTURE(set_up)
{
    salvaged = (struct salvage){0};
    kit_init(&applied);
    kit_key(&applied, OWNER, "app", ROLE_CLIENT, "");
    assert_int_equal(kit_open_as(&applied, NONCE, OWNER), 1);
}

FIXTURE(tear_down)
{
    salvage_release(&salvaged);
    kit_release(&applied);
}

static void each_record(const void *log, salvage_entry_cb f, void *arg)
{
    uint64_t index = applied.index;

    for (const struct record *r = log; r->type != 0; r++) {
        struct buf entry;

        buf_init(&entry);
        record_begin(&entry);
        record_append(&entry, r);
        f(arg, ++index, entry.data, entry.len);
        buf_release(&entry);
    }
}

static void restore(struct ledger *l)
{
    struct buf snapshot;

    buf_init(&snapshot);
    ledger_snapshot(l, &snapshot);
    assert_int_equal(ledger_adopt(l, snapshot.data, snapshot.len, 5000), TX_OK);
    buf_release(&snapshot);
}

static void salvage_and_restore(const struct record *log)
{
    const struct salvage_source from = {applied.l, applied.index, each_record, log};

    assert_int_equal(salvage_run(&salvaged, &from, NULL), TX_OK);
    restore(salvaged.safe);
}

static enum ledger_status status_of(uint64_t sequence)
{
    return ledger_branch_status(salvaged.safe, &(struct txid){GROUP, 1, sequence, NONCE});
}

SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(an_end_confirms_the_log_up_to_its_commit)
{
    salvage_and_restore(LOG(DECIDE(1, VERDICT_COMMIT), DECIDE(2, VERDICT_COMMIT), DECIDE(3, VERDICT_COMMIT),
                            DECIDE(4, VERDICT_ABORT), END(2)));
    assert_int_equal(salvaged.confirmed_index, applied.index + 2);
    for (uint64_t n = 1; n <= 4; n++) {
        assert_int_equal(status_of(n), n <= 2 ? STATUS_COMMIT : STATUS_LOST);
        assert_int_equal(salvage_leaves_out(&salvaged, ledger_decision(salvaged.whole, 1, n)), n > 2);
    }
}

/* A leader may propose the end of an abort before the abort is committed. */
TEST(the_end_of_an_abort_confirms_nothing)
{
    salvage_and_restore(LOG(DECIDE(1, VERDICT_COMMIT), DECIDE(2, VERDICT_ABORT), END(2)));
    assert_int_equal(salvaged.confirmed_index, applied.index);
    assert_int_equal(status_of(1), STATUS_LOST);
}

TEST(an_unconfirmed_expiry_aborts_nothing)
{
    salvage_and_restore(LOG({.type = RECORD_EXPIRE_SESSION, .session = 1}));
    assert_int_equal(status_of(1), STATUS_LOST);
}

TEST(an_unconfirmed_revocation_holds_and_aborts_nothing)
{
    salvage_and_restore(LOG({.type = RECORD_REVOKE_KEY, .key = {{OWNER}, "app", 0, ""}}));
    assert_true(ledger_get_key(salvaged.safe, (const uint8_t[KEY_SIZE]){OWNER})->revoked);
    assert_int_equal(status_of(1), STATUS_LOST);
}

/* The log begins with a restore, whose backup has a decision at index 3 of the earlier log. */
TEST(an_index_of_an_earlier_log_confirms_nothing)
{
    struct buf b;

    kit_decide(&applied, 1, 1, VERDICT_COMMIT, ORIGIN_CLIENT, 2);
    buf_init(&b);
    ledger_snapshot(applied.l, &b);
    kit_release(&applied);
    kit_init(&applied);
    salvage_and_restore(LOG({.type = RECORD_RESTORE, .restore = {0, b.len, (uint32_t)b.len, b.data}}, END(1)));
    buf_release(&b);
    assert_int_equal(salvaged.confirmed_index, 1);
    assert_int_equal(status_of(1), STATUS_COMMIT);
}

static void each_damaged(const void *log, salvage_entry_cb f, void *arg)
{
    f(arg, 3, log, 0);
}

TEST(a_damaged_entry_is_an_error)
{
    struct tx_error e;

    assert_int_equal(salvage_run(&salvaged, &(struct salvage_source){applied.l, 2, each_damaged, ""}, &e),
                     TX_ECORRUPT);
    assert_non_null(strstr(e.msg, "log entry 3"));
}

TEST(backups_are_ordered_by_restore_and_then_by_index)
{
    static const uint64_t indexes[] = {5, 6287, 4, 9, 3};
    enum { N = sizeof indexes / sizeof *indexes };
    struct backup b[N];
    bool is_new_log;

    for (size_t i = 0; i < N; i++) {
        struct buf file;

        if (i > 0 && indexes[i] < indexes[i - 1])
            restore(applied.l);
        buf_init(&file);
        backup_make(applied.l, indexes[i], &file);
        assert_int_equal(backup_decode(&b[i], file.data, file.len, "b", NULL), TX_OK);
        buf_release(&file);
    }
    for (size_t old = 0; old < N; old++) {
        for (size_t fresh = 0; fresh < N; fresh++)
            assert_int_equal(backup_check_successor(&b[old], &b[fresh], &is_new_log, NULL),
                             fresh >= old ? TX_OK : TX_EREFUSED);
    }
    for (size_t i = 0; i < N; i++)
        backup_release(&b[i]);
}
