/* test_ledger_locks: named locks in the ledger. Four sessions are open, each with its own key. */
#include "coordinator/ledger/ledger_locks.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/ledger_kit.h"

enum { ANN = 1, BOB, CAT, DAN };                       /* the sessions, and the numbers of their keys */
enum { TXN = 1, NEXT_TXN, LATER_TXN = 5, HANDLE = 9 }; /* a session's transactions, and its lock handle */
enum { EXCLUSIVE, SHARED };
enum { BRANCHES = 2 };                                                      /* of each decision */
enum { VERSION_AT = 4, VERSION_WITHOUT_LOCKS = 4, VERSION_WITH_LOCKS = 7 }; /* of a snapshot */

#define REQUEST(n) (n) /* the nth request of a transaction or handle; the same number is a duplicate */
#define TOKEN(n) (n)   /* the fencing token of the ledger's nth grant */

static struct ledger_kit k;

FIXTURE(set_up)
{
    kit_init(&k);
    for (uint64_t s = ANN; s <= DAN; s++)
        kit_open_as(&k, s, (uint8_t)s);
}

FIXTURE(tear_down)
{
    kit_release(&k);
}

/* Reloads the ledger from a snapshot before the look-up, so that each check also covers snapshots. */
static const struct locker *locker(uint64_t session, uint64_t sequence)
{
    kit_reload(&k);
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

/* Asks for a lock in the session's first transaction, with a new request. */
static enum lock_state take(uint64_t session, const char *name, uint8_t mode)
{
    return ask(session, TXN, (struct lock_request){LOCK_ACQUIRE, mode, k.index, .name = name});
}

/* Sends a request for the exclusive lock "a". */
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
    assert_int_equal(take(ANN, "a", SHARED), LOCK_GRANTED);
    assert_int_equal(take(BOB, "a", EXCLUSIVE), LOCK_QUEUED);
    assert_int_equal(take(CAT, "a", SHARED), LOCK_QUEUED);
    assert_int_equal(take(DAN, "a", SHARED), LOCK_QUEUED);
    kit_acknowledge(&k, ANN, TXN, LATER_TXN);
    assert_int_equal(state_of(CAT, TXN), LOCK_QUEUED);
    kit_key(&k, BOB, "revoked", 0, "");
    assert_int_equal(locker(CAT, TXN)->claims->token, TOKEN(3));
    assert_int_equal(locker(DAN, TXN)->claims->token, TOKEN(4));
}

TEST(test_upgrade)
{
    take(ANN, "a", SHARED);
    take(BOB, "a", SHARED);
    take(CAT, "a", EXCLUSIVE);
    assert_int_equal(take(ANN, "a", SHARED), LOCK_GRANTED);
    assert_int_equal(take(ANN, "a", EXCLUSIVE), LOCK_QUEUED);
    assert_int_equal(take(BOB, "a", EXCLUSIVE), LOCK_DEADLOCK);
    kit_acknowledge(&k, BOB, TXN, TXN);
    assert_int_equal(state_of(ANN, TXN), LOCK_GRANTED);
    assert_int_equal(state_of(CAT, TXN), LOCK_QUEUED);
}

TEST(test_deadlock_through_a_queue)
{
    take(ANN, "a", SHARED);
    take(CAT, "b", EXCLUSIVE);
    assert_int_equal(take(BOB, "a", EXCLUSIVE), LOCK_QUEUED);
    assert_int_equal(take(CAT, "a", SHARED), LOCK_QUEUED);
    assert_int_equal(take(DAN, "b", SHARED), LOCK_QUEUED);
    assert_int_equal(take(ANN, "b", SHARED), LOCK_DEADLOCK);
}

TEST(test_a_handle_counts_for_its_thread)
{
    take(ANN, "a", EXCLUSIVE);
    assert_int_equal(ask_a(ANN, HANDLE, LOCK_ACQUIRE, REQUEST(1)), LOCK_DEADLOCK);
    assert_int_equal(ask_a(ANN, NEXT_TXN, LOCK_ACQUIRE, REQUEST(1)), LOCK_QUEUED);
    kit_decide(&k, ANN, TXN, VERDICT_COMMIT, ORIGIN_CLIENT, BRANCHES);
    assert_int_equal(ask_a(ANN, HANDLE, LOCK_ACQUIRE, REQUEST(2)), LOCK_QUEUED);
}

TEST(test_duplicate_and_late_requests)
{
    ask_a(ANN, TXN, LOCK_ACQUIRE, REQUEST(1));
    assert_int_equal(ask_a(ANN, TXN, LOCK_ACQUIRE, REQUEST(1)), LOCK_GRANTED);
    assert_int_equal(ask_a(BOB, TXN, LOCK_TRY, REQUEST(1)), LOCK_TAKEN);
    kit_acknowledge(&k, ANN, TXN, TXN);
    assert_int_equal(ask_a(ANN, TXN, LOCK_ACQUIRE, REQUEST(1)), LOCK_GONE);
    assert_int_equal(ask_a(BOB, TXN, LOCK_TRY, REQUEST(1)), LOCK_TAKEN);
    ask_a(BOB, TXN, LOCK_WITHDRAW, REQUEST(2));
    assert_int_equal(ask_a(BOB, TXN, LOCK_ACQUIRE, REQUEST(2)), LOCK_GONE);
    assert_int_equal(ask_a(BOB, TXN, LOCK_ACQUIRE, REQUEST(3)), LOCK_GRANTED);
    assert_int_equal(ask_a(BOB, TXN, LOCK_WITHDRAW, REQUEST(2)), LOCK_GRANTED);
    ask_a(BOB, TXN, LOCK_WITHDRAW, REQUEST(3));
    assert_null(ledger_locks(k.l)->locks);
}

TEST(test_a_broken_lock_aborts_whoever_asks)
{
    for (uint64_t s = ANN; s <= DAN; s++)
        take(s, "a", s == DAN ? EXCLUSIVE : SHARED);
    break_a(TOKEN(3));
    break_a(TOKEN(3));
    assert_int_equal(state_of(DAN, TXN), LOCK_GRANTED);
    assert_int_equal(take(ANN, "b", SHARED), LOCK_BROKEN);
    for (uint64_t s = ANN; s <= CAT; s++) {
        enum verdict verdict = s == BOB ? VERDICT_STAGED : VERDICT_COMMIT;
        enum origin origin = s == CAT ? ORIGIN_OPERATOR : ORIGIN_CLIENT;

        kit_decide(&k, s, TXN, verdict, origin, BRANCHES);
        assert_int_equal(k.result.verdict, VERDICT_ABORT);
        assert_string_equal(ledger_decision(k.l, s, TXN)->reason, "an operator has broken its lock \"a\"");
    }
    assert_null(ledger_decision(k.l, BOB, TXN)->branches[0].evidence);
}

/* Breaking the first reader grants the second one's upgrade, with a token that the operator has not seen. */
TEST(test_a_break_takes_the_upgrade_too)
{
    take(ANN, "a", SHARED);
    take(BOB, "a", SHARED);
    take(BOB, "a", EXCLUSIVE);
    take(CAT, "a", EXCLUSIVE);
    break_a(TOKEN(2));
    assert_int_equal(state_of(BOB, TXN), LOCK_BROKEN);
    assert_int_equal(state_of(CAT, TXN), LOCK_GRANTED);
}

TEST(test_unfinished_branches_keep_the_lock)
{
    ask_a(ANN, HANDLE, LOCK_ACQUIRE, REQUEST(1));
    take(BOB, "a", SHARED);
    assert_int_equal(ask_a(ANN, TXN, LOCK_REQUIRE, REQUEST(1)), LOCK_GRANTED);
    kit_decide(&k, ANN, TXN, VERDICT_STAGED, ORIGIN_CLIENT, BRANCHES);
    break_a(TOKEN(1));
    assert_int_equal(ask_a(ANN, NEXT_TXN, LOCK_REQUIRE, REQUEST(1)), LOCK_BROKEN);
    kit_acknowledge(&k, ANN, TXN, HANDLE);
    kit_do(&k, RECORD_EXPIRE_SESSION, ANN, 0);
    kit_decide(&k, ANN, TXN, VERDICT_COMMIT, ORIGIN_INSPECTION, BRANCHES);
    assert_int_equal(k.result.verdict, VERDICT_COMMIT);
    assert_int_equal(state_of(BOB, TXN), LOCK_QUEUED);
    kit_do(&k, RECORD_END, ANN, TXN);
    assert_int_equal(state_of(BOB, TXN), LOCK_GRANTED);
}

static struct buf snapshot_in(unsigned version)
{
    struct buf b;

    buf_init(&b);
    ledger_snapshot(k.l, &b);
    assert_false(b.failed);
    assert_int_equal(le_get(b.data + VERSION_AT, sizeof(uint32_t)), version);
    return b;
}

/* Both backups are restored twice. The first is older than the group's first lock. */
TEST(test_tokens_grow_across_restores)
{
    struct buf backups[2] = {snapshot_in(VERSION_WITHOUT_LOCKS)};
    const uint64_t nonce = 77;
    uint64_t last = TOKEN(1000000), s; /* the lost group may have granted many tokens since the backup */

    take(ANN, "a", EXCLUSIVE);
    backups[1] = snapshot_in(VERSION_WITH_LOCKS);
    ledger_snapshot_rewind(backups[1].data, DAN + 1);
    for (uint64_t i = 0; i < 4; i++) {
        const struct buf *b = &backups[i % 2];

        kit_apply(&k, (struct record){.type = RECORD_RESTORE,
                                      .at_ms = 1800000000000 + i,
                                      .restore = {0, b->len, (uint32_t)b->len, b->data}});
        assert_int_equal(ledger_session_lost(k.l, ANN), i % 2 == 0);
        s = kit_open(&k, nonce);
        assert_int_equal(take(s, "a", EXCLUSIVE), LOCK_GRANTED);
        assert_true(locker(s, TXN)->claims->token > last);
        last = locker(s, TXN)->claims->token;
    }
    buf_release(&backups[0]);
    buf_release(&backups[1]);
}

/* A damaged snapshot is either refused or yields a ledger whose locks can be released. */
TEST(test_damaged_snapshots)
{
    struct buf b = snapshot_in(VERSION_WITHOUT_LOCKS);
    size_t first = b.len + 1;

    buf_release(&b);
    test_deadlock_through_a_queue(NULL);
    b = snapshot_in(VERSION_WITH_LOCKS);
    for (size_t at = first; at < b.len; at++) {
        assert_int_equal(ledger_restore(k.l, b.data, at, NULL), TX_ECORRUPT);
        b.data[at] ^= 3;
        (void)ledger_restore(k.l, b.data, b.len, NULL);
        b.data[at] ^= 3;
        for (uint64_t s = ANN; s <= DAN; s++)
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
    /* Session 2 asks for a shared lock, with sequence number 3. The second entry breaks that lock. */
    static const uint8_t entry[] = {7, 20, U64(2), U64(3), U64(4), 1, 1, U64(5), U64(6), U64(3), NAME_A};
    static const uint8_t broken[] = {7, 21, U64(0), U64(0), U64(4), NAME_A, U64(1)};
    static const uint8_t locks[] = {U64(2), U64(1), U64(2), U64(3), U64(5), U64(6), 2,      1,      1, 0, 0, 0,
                                    0,      U64(1), NAME_A, U64(2), U64(3), U64(5), U64(1), U64(4), 1};
    struct buf b;

    apply_bytes(entry, sizeof entry);
    b = snapshot_in(VERSION_WITH_LOCKS);
    assert_memory_equal(b.data + b.len - sizeof locks, locks, sizeof locks);
    buf_release(&b);
    apply_bytes(broken, sizeof broken);
    assert_int_equal(state_of(2, 3), LOCK_BROKEN);
}
