/* test_ledger_locks: named locks in the ledger. Sessions 1 to 4 are open, and each has a transaction 1. */
#include "coordinator/ledger/ledger_locks.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/ledger_kit.h"

enum { EXCLUSIVE, SHARED, HANDLE = 9 /* the sequence number of a lock handle */ };

static struct kit k;

FIXTURE(set_up)
{
    kit_init(&k);
    for (uint64_t s = 1; s <= 4; s++)
        kit_open_as(&k, s, (uint8_t)s);
}

FIXTURE(tear_down)
{
    kit_release(&k);
}

/* Reloads the ledger from a snapshot before the look-up, so that each check also covers snapshots. */
static const struct locker *locker(uint64_t session, uint64_t sequence)
{
    kit_restore(&k);
    return locker_find(ledger_locks(k.l), session, sequence);
}

static enum lock_state state_of(uint64_t session, uint64_t sequence)
{
    const struct locker *found = locker(session, sequence);

    return found != NULL ? found->state : LOCK_GONE;
}

static enum lock_state ask(uint64_t session, uint64_t sequence, struct lock_request r)
{
    r.thread = 1;
    r.handle = sequence == HANDLE || r.op == LOCK_REQUIRE ? HANDLE : 0;
    kit_apply(&k, (struct record){.type = RECORD_LOCK, .session = session, .sequence = sequence, .lock = r});
    return state_of(session, sequence);
}

static enum lock_state take(uint64_t session, const char *name, uint8_t mode)
{
    return ask(session, 1, (struct lock_request){LOCK_ACQUIRE, mode, k.index, .name = name});
}

static enum lock_state ask_a(uint64_t session, uint64_t sequence, uint8_t op, uint64_t number)
{
    return ask(session, sequence, (struct lock_request){op, EXCLUSIVE, number, .name = "a"});
}

static void break_a(uint64_t token)
{
    kit_apply(&k, (struct record){.type = RECORD_BREAK_LOCK, .break_lock = {"a", token}});
}

SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_a_reader_does_not_pass_a_writer)
{
    assert_int_equal(take(1, "a", SHARED), LOCK_GRANTED);
    assert_int_equal(take(2, "a", EXCLUSIVE), LOCK_QUEUED);
    assert_int_equal(take(3, "a", SHARED), LOCK_QUEUED);
    assert_int_equal(take(4, "a", SHARED), LOCK_QUEUED);
    kit_acknowledge(&k, 1, 1, 5);
    assert_int_equal(state_of(3, 1), LOCK_QUEUED);
    kit_key(&k, 2, "revoked", 0, "");
    assert_int_equal(locker(3, 1)->claims->token, 3);
    assert_int_equal(locker(4, 1)->claims->token, 4);
}

TEST(test_upgrade)
{
    take(1, "a", SHARED);
    take(2, "a", SHARED);
    take(3, "a", EXCLUSIVE);
    assert_int_equal(take(1, "a", SHARED), LOCK_GRANTED);
    assert_int_equal(take(1, "a", EXCLUSIVE), LOCK_QUEUED);
    assert_int_equal(take(2, "a", EXCLUSIVE), LOCK_DEADLOCK);
    kit_acknowledge(&k, 2, 1, 1);
    assert_int_equal(state_of(1, 1), LOCK_GRANTED);
    assert_int_equal(state_of(3, 1), LOCK_QUEUED);
}

TEST(test_deadlock_through_a_queue)
{
    take(1, "a", SHARED);
    take(3, "b", EXCLUSIVE);
    assert_int_equal(take(2, "a", EXCLUSIVE), LOCK_QUEUED);
    assert_int_equal(take(3, "a", SHARED), LOCK_QUEUED);
    assert_int_equal(take(4, "b", SHARED), LOCK_QUEUED);
    assert_int_equal(take(1, "b", SHARED), LOCK_DEADLOCK);
}

TEST(test_a_handle_counts_for_its_thread)
{
    take(1, "a", EXCLUSIVE);
    assert_int_equal(ask_a(1, HANDLE, LOCK_ACQUIRE, 1), LOCK_DEADLOCK);
    assert_int_equal(ask_a(1, 2, LOCK_ACQUIRE, 1), LOCK_QUEUED);
    kit_decide(&k, 1, 1, VERDICT_COMMIT, ORIGIN_CLIENT, 2);
    assert_int_equal(ask_a(1, HANDLE, LOCK_ACQUIRE, 2), LOCK_QUEUED);
}

TEST(test_duplicate_and_late_requests)
{
    ask_a(1, 1, LOCK_ACQUIRE, 1);
    assert_int_equal(ask_a(1, 1, LOCK_ACQUIRE, 1), LOCK_GRANTED);
    assert_int_equal(ask_a(2, 1, LOCK_TRY, 1), LOCK_TAKEN);
    kit_acknowledge(&k, 1, 1, 1);
    assert_int_equal(ask_a(1, 1, LOCK_ACQUIRE, 1), LOCK_GONE);
    assert_int_equal(ask_a(2, 1, LOCK_TRY, 1), LOCK_TAKEN);
    ask_a(2, 1, LOCK_WITHDRAW, 2);
    assert_int_equal(ask_a(2, 1, LOCK_ACQUIRE, 2), LOCK_GONE);
    assert_int_equal(ask_a(2, 1, LOCK_ACQUIRE, 3), LOCK_GRANTED);
    assert_int_equal(ask_a(2, 1, LOCK_WITHDRAW, 2), LOCK_GRANTED);
    ask_a(2, 1, LOCK_WITHDRAW, 3);
    assert_null(ledger_locks(k.l)->locks);
}

TEST(test_a_broken_lock_aborts_whoever_asks)
{
    for (uint64_t s = 1; s <= 4; s++)
        take(s, "a", s < 4 ? SHARED : EXCLUSIVE);
    break_a(3);
    break_a(3);
    assert_int_equal(state_of(4, 1), LOCK_GRANTED);
    assert_int_equal(take(1, "b", SHARED), LOCK_BROKEN);
    for (uint64_t s = 1; s <= 3; s++) {
        kit_decide(&k, s, 1, s == 2 ? VERDICT_STAGED : VERDICT_COMMIT, s == 3 ? ORIGIN_OPERATOR : ORIGIN_CLIENT,
                   2);
        assert_int_equal(k.result.verdict, VERDICT_ABORT);
        assert_string_equal(ledger_decision(k.l, s, 1)->reason, "an operator has broken its lock \"a\"");
    }
    assert_null(ledger_decision(k.l, 2, 1)->branches[0].evidence);
}

/* Breaking the first reader grants the second one's upgrade, with a token that the operator has not seen. */
TEST(test_a_break_takes_the_upgrade_too)
{
    take(1, "a", SHARED);
    take(2, "a", SHARED);
    take(2, "a", EXCLUSIVE);
    take(3, "a", EXCLUSIVE);
    break_a(2);
    assert_int_equal(state_of(2, 1), LOCK_BROKEN);
    assert_int_equal(state_of(3, 1), LOCK_GRANTED);
}

TEST(test_unfinished_branches_keep_the_lock)
{
    ask_a(1, HANDLE, LOCK_ACQUIRE, 1);
    take(2, "a", SHARED);
    assert_int_equal(ask_a(1, 1, LOCK_REQUIRE, 1), LOCK_GRANTED);
    kit_decide(&k, 1, 1, VERDICT_STAGED, ORIGIN_CLIENT, 2);
    break_a(1);
    assert_int_equal(ask_a(1, 2, LOCK_REQUIRE, 1), LOCK_BROKEN);
    kit_acknowledge(&k, 1, 1, HANDLE);
    kit_do(&k, RECORD_EXPIRE_SESSION, 1, 0);
    kit_decide(&k, 1, 1, VERDICT_COMMIT, ORIGIN_INSPECTION, 2);
    assert_int_equal(k.result.verdict, VERDICT_COMMIT);
    assert_int_equal(state_of(2, 1), LOCK_QUEUED);
    kit_do(&k, RECORD_END, 1, 1);
    assert_int_equal(state_of(2, 1), LOCK_GRANTED);
}

static struct buf snapshot_in(unsigned version)
{
    struct buf b;

    buf_init(&b);
    ledger_snapshot(k.l, &b);
    assert_false(b.failed);
    assert_int_equal(le_get(b.data + 4, 4), version);
    return b;
}

/* Both backups are restored twice. The first is older than the group's first lock. */
TEST(test_tokens_grow_across_restores)
{
    struct buf backups[2] = {snapshot_in(4)};
    uint64_t last = 1000000, s;

    take(1, "a", EXCLUSIVE);
    backups[1] = snapshot_in(7);
    ledger_snapshot_rewind(backups[1].data, 5);
    for (uint64_t i = 0; i < 4; i++) {
        const struct buf *b = &backups[i % 2];

        kit_apply(&k, (struct record){.type = RECORD_RESTORE,
                                      .at_ms = 1800000000000 + i,
                                      .restore = {0, b->len, (uint32_t)b->len, b->data}});
        assert_int_equal(ledger_session_lost(k.l, 1), i % 2 == 0);
        assert_int_equal(take(s = kit_open(&k, 77), "a", EXCLUSIVE), LOCK_GRANTED);
        assert_true(locker(s, 1)->claims->token > last);
        last = locker(s, 1)->claims->token;
    }
    buf_release(&backups[0]);
    buf_release(&backups[1]);
}

/* A damaged snapshot is either refused or yields a ledger whose locks can be released. */
TEST(test_damaged_snapshots)
{
    struct buf b = snapshot_in(4);
    size_t first = b.len + 1;

    buf_release(&b);
    test_deadlock_through_a_queue(NULL);
    b = snapshot_in(7);
    for (size_t at = first; at < b.len; at++) {
        assert_int_equal(ledger_restore(k.l, b.data, at, NULL), TX_ECORRUPT);
        b.data[at] ^= 3;
        (void)ledger_restore(k.l, b.data, b.len, NULL);
        b.data[at] ^= 3;
        for (uint64_t s = 1; s <= 4; s++)
            kit_do(&k, RECORD_EXPIRE_SESSION, s, 0);
        assert_null(ledger_locks(k.l)->locks);
    }
    buf_release(&b);
}

static void apply_bytes(const uint8_t *entry, size_t len)
{
    static struct record_reader reader;
    struct record r;

    assert_int_equal(record_open(&reader, entry, len, NULL), 0);
    assert_int_equal(record_next(&reader, &r, NULL), 1);
    kit_apply(&k, r);
}

/* These bytes are on users' disks. */
TEST(test_format)
{
#define U64(n) n, 0, 0, 0, 0, 0, 0, 0
#define NAME_A 2, 0, 0, 0, 'a', 0
    static const uint8_t entry[] = {7, 20, U64(2), U64(3), U64(4), 1, 1, U64(5), U64(6), U64(3), NAME_A};
    static const uint8_t broken[] = {7, 21, U64(0), U64(0), U64(4), NAME_A, U64(1)};
    static const uint8_t locks[] = {U64(2), U64(1), U64(2), U64(3), U64(5), U64(6), 2,      1,      1, 0, 0, 0,
                                    0,      U64(1), NAME_A, U64(2), U64(3), U64(5), U64(1), U64(4), 1};
    struct buf b;

    apply_bytes(entry, sizeof entry);
    b = snapshot_in(7);
    assert_memory_equal(b.data + b.len - sizeof locks, locks, sizeof locks);
    buf_release(&b);
    apply_bytes(broken, sizeof broken);
    assert_int_equal(state_of(2, 3), LOCK_BROKEN);
}
