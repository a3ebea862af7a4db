/* test_ledger_restore: a backup becomes the ledger of a group whose log is lost. It must decide nothing that
 * the lost log may have decided otherwise.
 */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "coordinator/ledger/backup.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/ledger_kit.h"

enum { PIECE = 100 };

#define NOW 1790000000000ULL

static struct txid id_of(uint64_t session, uint64_t sequence, uint64_t nonce)
{
    return (struct txid){GROUP, session, sequence, nonce};
}

/* Session 1 is open, with transaction 1 decided and transaction 2 acknowledged. Session 2 is closed. */
static void fill(struct ledger_kit *k)
{
    kit_init(k);
    kit_open(k, 101);
    kit_open(k, 102);
    kit_decide(k, 1, 1, VERDICT_COMMIT, ORIGIN_CLIENT, 2);
    kit_acknowledge(k, 1, 2, 2);
    kit_apply(k, (struct record){.type = RECORD_CLOSE_SESSION, .session = 2});
    kit_node(k, RECORD_ADD_NODE, 1, "tcp://lost:7401");
    kit_node(k, RECORD_ADD_NODE, 2, "tcp://lost:7402");
    kit_key(k, 1, "ops", ROLE_OPERATOR, "");
    kit_key(k, 2, "shop", 0, NULL);
}

static void feed(struct ledger_kit *k, const struct buf *b, size_t from, uint64_t at_ms)
{
    for (size_t at = from; at < b->len; at += PIECE) {
        struct record r = {.type = RECORD_RESTORE, .at_ms = at_ms};

        r.restore.at = at;
        r.restore.total = b->len;
        r.restore.len = (uint32_t)(b->len - at < PIECE ? b->len - at : PIECE);
        r.restore.data = b->data + at;
        kit_apply(k, r);
    }
}

/* Restores a backup of fill()'s ledger into a new group. The caller releases *k. */
static void restore_at(struct ledger_kit *k, uint64_t at_ms)
{
    struct ledger_kit before;
    struct buf b;

    fill(&before);
    buf_init(&b);
    ledger_snapshot(before.l, &b);
    kit_release(&before);
    kit_init(k);
    kit_node(k, RECORD_ADD_NODE, 1, "tcp://new:7401");
    kit_key(k, 2, "shop", ROLE_CLIENT, "");
    feed(k, &b, 0, at_ms);
    buf_release(&b);
}

static void restore(struct ledger_kit *k)
{
    restore_at(k, NOW);
}

TEST(test_what_the_backup_knows_stands)
{
    struct txid decided = id_of(1, 1, 101), acknowledged = id_of(1, 2, 101), closed = id_of(2, 1, 102);
    struct ledger_kit k;

    restore(&k);
    assert_int_equal(ledger_branch_status(k.l, &decided), STATUS_COMMIT);
    assert_int_equal(ledger_outcome(k.l, &decided), STATUS_COMMIT);
    assert_int_equal(ledger_branch_status(k.l, &acknowledged), STATUS_ABORT);
    assert_int_equal(ledger_branch_status(k.l, &closed), STATUS_ABORT);
    assert_int_equal(ledger_session(k.l, 1)->state, SESSION_EXPIRED);
    assert_string_equal(ledger_get_node(k.l, 1)->address, "tcp://new:7401");
    assert_null(ledger_get_node(k.l, 2));
    kit_release(&k);
}

/* The backup's keys replace those that the new group had. */
TEST(test_keys_go_along)
{
    struct ledger_kit k, before;

    fill(&before);
    restore(&k);
    assert_int_equal(kit_known(&k, 1)->roles, ROLE_OPERATOR);
    assert_true(kit_known(&k, 2)->revoked);
    assert_int_equal(kit_counts(&k).keys, 2);
    /* No version of the keys that the lost log may have used is reused. */
    assert_true(ledger_keys_version(k.l) > ledger_keys_version(before.l) + (1 << 30));
    kit_key(&k, 3, "shop", ROLE_CLIENT, "");
    assert_true(ledger_keys_version(k.l) > ledger_keys_version(before.l) + (1 << 30));
    kit_release(&before);
    kit_release(&k);
}

static void assert_lost(struct ledger_kit *k, struct txid id)
{
    assert_int_equal(ledger_branch_status(k->l, &id), STATUS_LOST);
    assert_int_equal(ledger_outcome(k->l, &id), STATUS_FORGOTTEN);
}

/* An inspection may abort a transaction that it knows began after the restore. As always, the first decision
 * wins. */
TEST(test_what_began_later_is_aborted)
{
    struct txid later = id_of(3, 1, 103);
    struct ledger_kit k;

    restore(&k);
    kit_decide(&k, 3, 1, VERDICT_ABORT, ORIGIN_INSPECTION, 2);
    assert_true(k.result.first && k.result.verdict == VERDICT_ABORT);
    assert_int_equal(ledger_branch_status(k.l, &later), STATUS_ABORT);
    kit_decide(&k, 3, 1, VERDICT_COMMIT, ORIGIN_OPERATOR, 2);
    assert_int_equal(k.result.verdict, VERDICT_ABORT);
    kit_release(&k);
}

/* Neither a client nor recovery gets a verdict that the lost log may contradict. */
TEST(test_what_came_later_is_lost)
{
    struct ledger_kit k;

    restore(&k);
    assert_lost(&k, id_of(1, 3, 101));
    assert_lost(&k, id_of(3, 1, 103));
    kit_restore(&k);
    assert_lost(&k, id_of(1, 3, 101));
    assert_lost(&k, id_of(3, 1, 103));
    kit_decide(&k, 1, 3, VERDICT_COMMIT, ORIGIN_CLIENT, 2);
    assert_int_equal(k.result.verdict, VERDICT_NONE);
    kit_decide(&k, 1, 3, VERDICT_ABORT, ORIGIN_RECOVERY, 2);
    assert_int_equal(k.result.verdict, VERDICT_NONE);
    kit_decide(&k, 1, 3, VERDICT_COMMIT, ORIGIN_INSPECTION, 2);
    assert_int_equal(k.result.verdict, VERDICT_NONE);
    kit_apply(&k, (struct record){.type = RECORD_HEURISTIC,
                                  .session = 3,
                                  .sequence = 1,
                                  .heuristic = {1, HEURISTIC_COMMIT, "bank_a", NULL}});
    kit_apply(&k, (struct record){.type = RECORD_DROP_SESSION, .session = 1});
    assert_lost(&k, id_of(1, 3, 101));
    assert_lost(&k, id_of(3, 1, 103));
    kit_release(&k);
}

TEST(test_an_operator_decides_what_is_lost)
{
    struct txid early = id_of(1, 3, 101), late = id_of(3, 1, 103);
    struct ledger_kit k;

    restore(&k);
    kit_decide(&k, 1, 3, VERDICT_COMMIT, ORIGIN_OPERATOR, 2);
    assert_int_equal(k.result.verdict, VERDICT_COMMIT);
    kit_decide(&k, 3, 1, VERDICT_ABORT, ORIGIN_OPERATOR, 1);
    assert_int_equal(k.result.verdict, VERDICT_ABORT);
    kit_decide(&k, 3, 1, VERDICT_COMMIT, ORIGIN_OPERATOR, 1);
    assert_int_equal(k.result.verdict, VERDICT_ABORT);
    assert_int_equal(ledger_branch_status(k.l, &early), STATUS_COMMIT);
    assert_int_equal(ledger_branch_status(k.l, &late), STATUS_ABORT);
    kit_release(&k);
}

/* A transaction that is staged in the backup may have been committed and partly finished in the lost log,
 * whatever the state of its session. Inspecting its branches now would wrongly abort it. */
TEST(test_what_was_staged_is_lost)
{
    struct txid ids[] = {id_of(1, 1, 101), id_of(2, 1, 102), id_of(1, 2, 101)};
    struct ledger_kit before, k;
    struct buf b;

    kit_init(&before);
    kit_open(&before, 101);
    kit_open(&before, 102);
    for (size_t i = 0; i < 3; i++)
        kit_decide(&before, ids[i].session, ids[i].sequence, VERDICT_STAGED, ORIGIN_CLIENT, 2);
    kit_acknowledge(&before, 1, 2, 2);
    kit_do(&before, RECORD_EXPIRE_SESSION, 2, 0);
    buf_init(&b);
    ledger_snapshot(before.l, &b);
    kit_init(&k);
    feed(&k, &b, 0, NOW);
    buf_release(&b);
    for (size_t i = 0; i < 3; i++) {
        assert_lost(&k, ids[i]);
        kit_restore(&k);
        assert_lost(&k, ids[i]);
        kit_decide(&k, ids[i].session, ids[i].sequence, VERDICT_ABORT, ORIGIN_INSPECTION, 2);
        assert_int_equal(k.result.verdict, VERDICT_NONE);
        kit_decide(&k, ids[i].session, ids[i].sequence, VERDICT_COMMIT, ORIGIN_CLIENT, 2);
        assert_int_equal(k.result.verdict, VERDICT_NONE);
        assert_lost(&k, ids[i]);
        kit_decide(&k, ids[i].session, ids[i].sequence, VERDICT_COMMIT, ORIGIN_OPERATOR, 2);
        assert_int_equal(k.result.verdict, VERDICT_COMMIT);
        assert_int_equal(ledger_branch_status(k.l, &ids[i]), STATUS_COMMIT);
    }
    kit_release(&before);
    kit_release(&k);
}

/* The restore ends all sessions, which makes their finished aborts obsolete. It must drop those, or the next
 * snapshot would be unreadable. */
TEST(test_what_the_restore_settles_goes)
{
    struct ledger_kit before, k;
    struct buf b;

    kit_init(&before);
    kit_open(&before, 101);
    kit_decide(&before, 1, 1, VERDICT_ABORT, ORIGIN_CLIENT, 1);
    kit_do(&before, RECORD_END, 1, 1);
    assert_non_null(ledger_decision(before.l, 1, 1));
    buf_init(&b);
    ledger_snapshot(before.l, &b);
    kit_init(&k);
    feed(&k, &b, 0, NOW);
    buf_release(&b);
    assert_null(ledger_decision(k.l, 1, 1));
    kit_restore(&k);
    kit_release(&before);
    kit_release(&k);
}

/* No session number that the lost log may have assigned is reused. */
TEST(test_new_sessions_are_far_off)
{
    struct ledger_kit k;
    struct txid id;

    restore(&k);
    kit_open(&k, 201);
    assert_true(k.result.session > 1ULL << 32);
    id = id_of(k.result.session, 1, 201);
    assert_int_equal(ledger_branch_status(k.l, &id), STATUS_OPEN);
    kit_decide(&k, id.session, 1, VERDICT_COMMIT, ORIGIN_CLIENT, 1);
    assert_int_equal(k.result.verdict, VERDICT_COMMIT);
    kit_release(&k);
}

/* The log after the first restore is lost too. After the second restore, a transaction committed in that log
 * must not be attributed to a new session, or be presumed aborted. */
TEST(test_the_same_backup_twice)
{
    struct ledger_kit first, second;
    struct txid id;

    restore_at(&first, NOW);
    kit_open(&first, 201);
    id = id_of(first.result.session, 1, 201);
    kit_decide(&first, id.session, 1, VERDICT_COMMIT, ORIGIN_CLIENT, 2);
    restore_at(&second, NOW + 1);
    assert_lost(&second, id);
    kit_open(&second, 301);
    assert_true(second.result.session > id.session);
    kit_apply(&second, (struct record){.type = RECORD_CLOSE_SESSION, .session = second.result.session});
    assert_lost(&second, id);
    kit_decide(&second, id.session, 1, VERDICT_COMMIT, ORIGIN_CLIENT, 2);
    assert_int_equal(second.result.verdict, VERDICT_NONE);
    kit_release(&first);
    kit_release(&second);
}

/* Includes a clock near zero and impossibly large times. */
TEST(test_numbers_grow_whatever_the_clock_says)
{
    static const uint64_t times[] = {1, NOW, UINT64_MAX >> 12, UINT64_MAX};
    struct txid id = id_of(3, 1, 103);
    struct ledger_kit k;

    for (size_t i = 0; i < sizeof times / sizeof *times; i++) {
        restore_at(&k, times[i]);
        assert_lost(&k, id);
        kit_open(&k, 201);
        assert_true(k.result.session > 1ULL << 32);
        kit_release(&k);
    }
}

TEST(test_pieces_out_of_order)
{
    struct ledger_kit k, before;
    struct buf b;

    fill(&before);
    buf_init(&b);
    ledger_snapshot(before.l, &b);
    kit_init(&k);
    feed(&k, &b, PIECE, NOW);
    assert_int_equal(kit_counts(&k).sessions, 0);
    feed(&k, &b, 0, NOW);
    assert_int_equal(kit_counts(&k).sessions, 1);
    buf_release(&b);
    kit_release(&before);
    kit_release(&k);
}

/* The backup file */

static void write_file(const char *path, const uint8_t *data, size_t len)
{
    FILE *f = fopen(path, "w");

    assert_non_null(f);
    assert_int_equal(fwrite(data, 1, len, f), len);
    fclose(f);
}

TEST(test_the_file)
{
    char path[] = "/tmp/assent-backup-XXXXXX";
    struct backup loaded;
    struct tx_error e;
    struct ledger_kit k;
    struct buf b;

    close(mkstemp(path));
    fill(&k);
    buf_init(&b);
    backup_make(k.l, 77, &b);
    write_file(path, b.data, b.len);
    assert_int_equal(backup_load(&loaded, path, &e), TX_OK);
    assert_int_equal(loaded.group, GROUP);
    assert_int_equal(loaded.index, 77);
    backup_release(&loaded);
    for (size_t n = 0; n < b.len; n += 7) {
        write_file(path, b.data, n);
        assert_int_not_equal(backup_load(&loaded, path, &e), TX_OK);
        backup_release(&loaded);
        b.data[n] ^= 0x40;
        write_file(path, b.data, b.len);
        assert_int_not_equal(backup_load(&loaded, path, &e), TX_OK);
        backup_release(&loaded);
        b.data[n] ^= 0x40;
    }
    unlink(path);
    assert_int_equal(backup_load(&loaded, path, &e), TX_EIO);
    backup_release(&loaded);
    buf_release(&b);
    kit_release(&k);
}

/* Session 3 opened during the hold, session 4 after it. */
TEST(test_a_rewound_ledger_lacks_no_decision)
{
    static const struct {
        struct txid id;
        enum ledger_status status;
    } cases[] = {{{GROUP, 1, 1, 101}, STATUS_COMMIT},
                 {{GROUP, 1, 3, 101}, STATUS_STAGED},
                 {{GROUP, 1, 4, 101}, STATUS_ABORT},
                 {{GROUP, 3, 1, 103}, STATUS_ABORT},
                 {{GROUP, 4, 1, 104}, STATUS_LOST}};
    struct ledger_kit k;
    struct buf b;

    fill(&k);
    kit_decide(&k, 1, 3, VERDICT_STAGED, ORIGIN_CLIENT, 1);
    buf_init(&b);
    ledger_snapshot(k.l, &b);
    assert_false(b.failed);
    ledger_snapshot_rewind(b.data, 4);
    kit_release(&k);
    kit_init(&k);
    feed(&k, &b, 0, NOW);
    kit_decide(&k, 1, 4, VERDICT_COMMIT, ORIGIN_CLIENT, 2);
    kit_restore(&k);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        assert_int_equal(ledger_branch_status(k.l, &cases[i].id), cases[i].status);
    buf_release(&b);
    kit_release(&k);
}

/* Even a node's own snapshot is refused if it leaves no number for the next session or the next key change. */
TEST(test_the_last_numbers)
{
    enum { AT_NEXT_SESSION = 16, BEHIND_KEYS_VERSION = 16 };
    struct ledger_kit k;
    struct buf b;

    kit_init(&k);
    buf_init(&b);
    ledger_snapshot(k.l, &b);
    memset(b.data + AT_NEXT_SESSION, 0xff, 8);
    assert_int_equal(ledger_restore(k.l, b.data, b.len, NULL), TX_ECORRUPT);
    buf_reset(&b);
    ledger_snapshot(k.l, &b);
    memset(b.data + b.len - BEHIND_KEYS_VERSION, 0xff, 8);
    assert_int_equal(ledger_restore(k.l, b.data, b.len, NULL), TX_ECORRUPT);
    buf_release(&b);
    kit_release(&k);
}

/* A backup with a valid checksum is refused if its session counter is so large that too few numbers would
 * remain. */
TEST(test_numbers_without_an_end)
{
    enum { AT_NEXT_SESSION = 16 };
    char path[] = "/tmp/assent-backup-XXXXXX";
    struct backup loaded;
    struct tx_error e;
    struct ledger_kit k;
    struct buf b;

    kit_init(&k);
    buf_init(&b);
    ledger_snapshot(k.l, &b);
    memset(b.data + AT_NEXT_SESSION, 0xff, 7);
    b.data[AT_NEXT_SESSION + 7] = 0x7f;
    feed(&k, &b, 0, 0);
    assert_int_equal(kit_counts(&k).next_session, 1);
    assert_int_equal(ledger_restore(k.l, b.data, b.len, NULL), 0); /* valid as a node's own snapshot */
    buf_reset(&b);
    backup_make(k.l, 77, &b);
    close(mkstemp(path));
    write_file(path, b.data, b.len);
    assert_int_equal(backup_load(&loaded, path, &e), TX_ECORRUPT);
    unlink(path);
    backup_release(&loaded);
    buf_release(&b);
    kit_release(&k);
}
