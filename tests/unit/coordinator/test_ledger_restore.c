/* test_ledger_restore: a backup becomes the ledger of a group whose log is lost. It must decide nothing that
 * the lost log may have decided otherwise.
 */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "coordinator/ledger/backup.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/ledger_kit.h"

enum { PIECE_BYTES = 100 }; /* of a backup, in one RESTORE record */
enum { ONE_BRANCH = 1, TWO_BRANCHES = 2 };
enum { OPS_KEY = 1, SHOP_KEY = 2, NEW_SHOP_KEY = 3 };

#define NOW 1790000000000ULL

/* The transactions of fill(). Each id has a group, a session, a sequence number and the session's nonce. */
static const struct txid decided = {GROUP, 1, 1, 101};
static const struct txid acknowledged = {GROUP, 1, 2, 101};
static const struct txid of_closed_session = {GROUP, 2, 1, 102};
/* Transactions that the backup does not know. Session 1 is in the backup, and session 3 is not. */
static const struct txid later_in_known_session = {GROUP, 1, 3, 101};
static const struct txid of_unknown_session = {GROUP, 3, 1, 103};

/* Opens a session, and returns the id of its first transaction. */
static struct txid open_session(struct ledger_kit *k, uint64_t nonce)
{
    return (struct txid){GROUP, kit_open(k, nonce), 1, nonce};
}

/* Proposes a verdict. k->result.verdict then has the one that stands, or VERDICT_NONE. */
static void propose(struct ledger_kit *k, struct txid id, enum verdict verdict, enum origin origin,
                    size_t n_branches)
{
    kit_decide(k, id.session, id.sequence, verdict, origin, n_branches);
}

static void acknowledge(struct ledger_kit *k, struct txid id)
{
    kit_acknowledge(k, id.session, id.sequence, id.sequence);
}

/* Makes the ledger of which the tests take a backup. It has an open and a closed session, two nodes, a valid
 * key and a revoked key. */
static void fill(struct ledger_kit *k)
{
    kit_init(k);
    kit_open(k, decided.nonce);
    kit_open(k, of_closed_session.nonce);
    propose(k, decided, VERDICT_COMMIT, ORIGIN_CLIENT, TWO_BRANCHES);
    acknowledge(k, acknowledged);
    kit_apply(k, (struct record){.type = RECORD_CLOSE_SESSION, .session = of_closed_session.session});
    kit_node(k, RECORD_ADD_NODE, 1, "tcp://lost:7401");
    kit_node(k, RECORD_ADD_NODE, 2, "tcp://lost:7402");
    kit_key(k, OPS_KEY, "ops", ROLE_OPERATOR, "");
    kit_key(k, SHOP_KEY, "shop", 0, NULL);
}

/* Applies the RESTORE records that carry the backup `b`, from its byte `from` to its end. */
static void apply_backup(struct ledger_kit *k, const struct buf *b, size_t from, uint64_t at_ms)
{
    for (size_t at = from; at < b->len; at += PIECE_BYTES) {
        struct record r = {.type = RECORD_RESTORE, .at_ms = at_ms};

        r.restore.at = at;
        r.restore.total = b->len;
        r.restore.len = (uint32_t)(b->len - at < PIECE_BYTES ? b->len - at : PIECE_BYTES);
        r.restore.data = b->data + at;
        kit_apply(k, r);
    }
}

/* Restores a backup of fill()'s ledger into a new group. The caller releases *k. */
static void start_from_backup_at(struct ledger_kit *k, uint64_t at_ms)
{
    struct ledger_kit before;
    struct buf b;

    fill(&before);
    buf_init(&b);
    ledger_snapshot(before.l, &b);
    kit_release(&before);
    kit_init(k);
    kit_node(k, RECORD_ADD_NODE, 1, "tcp://new:7401");
    kit_key(k, SHOP_KEY, "shop", ROLE_CLIENT, "");
    apply_backup(k, &b, 0, at_ms);
    buf_release(&b);
}

static void start_from_backup(struct ledger_kit *k)
{
    start_from_backup_at(k, NOW);
}

TEST(test_the_backups_decisions_survive_but_its_nodes_do_not)
{
    struct ledger_kit k;

    start_from_backup(&k);
    assert_int_equal(ledger_branch_status(k.l, &decided), STATUS_COMMIT);
    assert_int_equal(ledger_outcome(k.l, &decided), STATUS_COMMIT);
    assert_int_equal(ledger_branch_status(k.l, &acknowledged), STATUS_ABORT);
    assert_int_equal(ledger_branch_status(k.l, &of_closed_session), STATUS_ABORT);
    assert_int_equal(ledger_session(k.l, decided.session)->state, SESSION_EXPIRED);
    assert_string_equal(ledger_get_node(k.l, 1)->address, "tcp://new:7401");
    assert_null(ledger_get_node(k.l, 2));
    kit_release(&k);
}

TEST(test_the_backups_keys_replace_the_new_groups)
{
    struct ledger_kit k, before;

    fill(&before);
    start_from_backup(&k);
    assert_int_equal(kit_known(&k, OPS_KEY)->roles, ROLE_OPERATOR);
    assert_true(kit_known(&k, SHOP_KEY)->revoked);
    assert_int_equal(kit_counts(&k).keys, 2);
    /* No version of the keys that the lost log may have used is reused. */
    assert_true(ledger_keys_version(k.l) > ledger_keys_version(before.l) + (1 << 30));
    kit_key(&k, NEW_SHOP_KEY, "shop", ROLE_CLIENT, "");
    assert_true(ledger_keys_version(k.l) > ledger_keys_version(before.l) + (1 << 30));
    kit_release(&before);
    kit_release(&k);
}

/* A transaction is "lost" if the lost log may have decided it. */
static void assert_lost(struct ledger_kit *k, struct txid id)
{
    assert_int_equal(ledger_branch_status(k->l, &id), STATUS_LOST);
    assert_int_equal(ledger_outcome(k->l, &id), STATUS_FORGOTTEN);
}

/* The ledger accepts an inspection's ABORT for a transaction of an unknown session. It is the leader that must
 * first establish that the transaction began after the restore. Even an operator cannot change that decision
 * later. */
TEST(test_an_inspection_can_abort_a_transaction_of_an_unknown_session)
{
    struct ledger_kit k;

    start_from_backup(&k);
    propose(&k, of_unknown_session, VERDICT_ABORT, ORIGIN_INSPECTION, TWO_BRANCHES);
    assert_true(k.result.first && k.result.verdict == VERDICT_ABORT);
    assert_int_equal(ledger_branch_status(k.l, &of_unknown_session), STATUS_ABORT);
    propose(&k, of_unknown_session, VERDICT_COMMIT, ORIGIN_OPERATOR, TWO_BRANCHES);
    assert_int_equal(k.result.verdict, VERDICT_ABORT);
    kit_release(&k);
}

/* Neither a client nor recovery gets a verdict that the lost log may contradict. */
TEST(test_transactions_after_the_backup_are_lost)
{
    struct ledger_kit k;

    start_from_backup(&k);
    assert_lost(&k, later_in_known_session);
    assert_lost(&k, of_unknown_session);
    kit_reload(&k);
    assert_lost(&k, later_in_known_session);
    assert_lost(&k, of_unknown_session);
    propose(&k, later_in_known_session, VERDICT_COMMIT, ORIGIN_CLIENT, TWO_BRANCHES);
    assert_int_equal(k.result.verdict, VERDICT_NONE);
    propose(&k, later_in_known_session, VERDICT_ABORT, ORIGIN_RECOVERY, TWO_BRANCHES);
    assert_int_equal(k.result.verdict, VERDICT_NONE);
    propose(&k, later_in_known_session, VERDICT_COMMIT, ORIGIN_INSPECTION, TWO_BRANCHES);
    assert_int_equal(k.result.verdict, VERDICT_NONE);
    kit_apply(&k, (struct record){.type = RECORD_HEURISTIC,
                                  .session = of_unknown_session.session,
                                  .sequence = of_unknown_session.sequence,
                                  .heuristic = {1, HEURISTIC_COMMIT, "bank_a", NULL}});
    kit_apply(&k, (struct record){.type = RECORD_DROP_SESSION, .session = later_in_known_session.session});
    assert_lost(&k, later_in_known_session);
    assert_lost(&k, of_unknown_session);
    kit_release(&k);
}

TEST(test_an_operator_decides_a_lost_transaction)
{
    struct ledger_kit k;

    start_from_backup(&k);
    propose(&k, later_in_known_session, VERDICT_COMMIT, ORIGIN_OPERATOR, TWO_BRANCHES);
    assert_int_equal(k.result.verdict, VERDICT_COMMIT);
    propose(&k, of_unknown_session, VERDICT_ABORT, ORIGIN_OPERATOR, ONE_BRANCH);
    assert_int_equal(k.result.verdict, VERDICT_ABORT);
    propose(&k, of_unknown_session, VERDICT_COMMIT, ORIGIN_OPERATOR, ONE_BRANCH);
    assert_int_equal(k.result.verdict, VERDICT_ABORT);
    assert_int_equal(ledger_branch_status(k.l, &later_in_known_session), STATUS_COMMIT);
    assert_int_equal(ledger_branch_status(k.l, &of_unknown_session), STATUS_ABORT);
    kit_release(&k);
}

/* A transaction that is staged in the backup may have been committed and partly finished in the lost log,
 * whatever the state of its session. Inspecting its branches now would wrongly abort it. */
TEST(test_staged_transactions_are_lost)
{
    const struct txid of_open_session = {GROUP, 1, 1, 101}, of_expired_session = {GROUP, 2, 1, 102};
    const struct txid ids[] = {of_open_session, of_expired_session, acknowledged};
    struct ledger_kit before, k;
    struct buf b;

    kit_init(&before);
    kit_open(&before, of_open_session.nonce);
    kit_open(&before, of_expired_session.nonce);
    for (size_t i = 0; i < sizeof ids / sizeof *ids; i++)
        propose(&before, ids[i], VERDICT_STAGED, ORIGIN_CLIENT, TWO_BRANCHES);
    acknowledge(&before, acknowledged);
    kit_do(&before, RECORD_EXPIRE_SESSION, of_expired_session.session, 0);
    buf_init(&b);
    ledger_snapshot(before.l, &b);
    kit_init(&k);
    apply_backup(&k, &b, 0, NOW);
    buf_release(&b);
    for (size_t i = 0; i < sizeof ids / sizeof *ids; i++) {
        assert_lost(&k, ids[i]);
        kit_reload(&k);
        assert_lost(&k, ids[i]);
        propose(&k, ids[i], VERDICT_ABORT, ORIGIN_INSPECTION, TWO_BRANCHES);
        assert_int_equal(k.result.verdict, VERDICT_NONE);
        propose(&k, ids[i], VERDICT_COMMIT, ORIGIN_CLIENT, TWO_BRANCHES);
        assert_int_equal(k.result.verdict, VERDICT_NONE);
        assert_lost(&k, ids[i]);
        propose(&k, ids[i], VERDICT_COMMIT, ORIGIN_OPERATOR, TWO_BRANCHES);
        assert_int_equal(k.result.verdict, VERDICT_COMMIT);
        assert_int_equal(ledger_branch_status(k.l, &ids[i]), STATUS_COMMIT);
    }
    kit_release(&before);
    kit_release(&k);
}

/* The restore ends all sessions, which makes their finished aborts obsolete. It must drop those, or the next
 * snapshot would be unreadable. */
TEST(test_a_restore_drops_finished_aborts)
{
    struct ledger_kit before, k;
    struct txid id;
    struct buf b;

    kit_init(&before);
    id = open_session(&before, 101);
    propose(&before, id, VERDICT_ABORT, ORIGIN_CLIENT, ONE_BRANCH);
    kit_do(&before, RECORD_END, id.session, id.sequence);
    assert_non_null(ledger_decision(before.l, id.session, id.sequence));
    buf_init(&b);
    ledger_snapshot(before.l, &b);
    kit_init(&k);
    apply_backup(&k, &b, 0, NOW);
    buf_release(&b);
    assert_null(ledger_decision(k.l, id.session, id.sequence));
    kit_reload(&k);
    kit_release(&before);
    kit_release(&k);
}

/* No session number that the lost log may have assigned is reused. */
TEST(test_new_sessions_skip_the_lost_logs_numbers)
{
    struct ledger_kit k;
    struct txid id;

    start_from_backup(&k);
    id = open_session(&k, 201);
    assert_true(id.session > 1ULL << 32);
    assert_int_equal(ledger_branch_status(k.l, &id), STATUS_OPEN);
    propose(&k, id, VERDICT_COMMIT, ORIGIN_CLIENT, ONE_BRANCH);
    assert_int_equal(k.result.verdict, VERDICT_COMMIT);
    kit_release(&k);
}

/* The log after the first restore is lost too. After the second restore, a transaction committed in that log
 * must not be attributed to a new session, or be presumed aborted. */
TEST(test_two_restores_of_one_backup_share_no_session_number)
{
    struct ledger_kit first, second;
    struct txid id;

    start_from_backup_at(&first, NOW);
    id = open_session(&first, 201);
    propose(&first, id, VERDICT_COMMIT, ORIGIN_CLIENT, TWO_BRANCHES);
    start_from_backup_at(&second, NOW + 1);
    assert_lost(&second, id);
    kit_open(&second, 301);
    assert_true(second.result.session > id.session);
    kit_apply(&second, (struct record){.type = RECORD_CLOSE_SESSION, .session = second.result.session});
    assert_lost(&second, id);
    propose(&second, id, VERDICT_COMMIT, ORIGIN_CLIENT, TWO_BRANCHES);
    assert_int_equal(second.result.verdict, VERDICT_NONE);
    kit_release(&first);
    kit_release(&second);
}

/* Includes a clock near zero and impossibly large times. */
TEST(test_session_numbers_grow_whatever_the_clock_says)
{
    static const uint64_t times[] = {1, NOW, UINT64_MAX >> 12, UINT64_MAX};
    struct ledger_kit k;

    for (size_t i = 0; i < sizeof times / sizeof *times; i++) {
        start_from_backup_at(&k, times[i]);
        assert_lost(&k, of_unknown_session);
        kit_open(&k, 201);
        assert_true(k.result.session > 1ULL << 32);
        kit_release(&k);
    }
}

TEST(test_a_backup_without_its_first_piece_is_ignored)
{
    struct ledger_kit k, before;
    struct buf b;

    fill(&before);
    buf_init(&b);
    ledger_snapshot(before.l, &b);
    kit_init(&k);
    apply_backup(&k, &b, PIECE_BYTES, NOW);
    assert_int_equal(kit_counts(&k).sessions, 0);
    apply_backup(&k, &b, 0, NOW);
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

TEST(test_only_an_undamaged_file_loads)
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

/* A rewound backup is restored together with the databases, so a transaction that it lacks is aborted, and not
 * lost. That applies only to the sessions that were opened before the hold ended. */
TEST(test_a_rewound_ledger_lacks_no_decision)
{
    const struct txid staged = {GROUP, 1, 3, 101}, undecided = {GROUP, 1, 4, 101};
    const struct txid opened_during_hold = {GROUP, 3, 1, 103}, opened_after_hold = {GROUP, 4, 1, 104};
    const struct {
        struct txid id;
        enum ledger_status status;
    } cases[] = {{decided, STATUS_COMMIT},
                 {staged, STATUS_STAGED},
                 {undecided, STATUS_ABORT},
                 {opened_during_hold, STATUS_ABORT},
                 {opened_after_hold, STATUS_LOST}};
    struct ledger_kit k;
    struct buf b;

    fill(&k);
    propose(&k, staged, VERDICT_STAGED, ORIGIN_CLIENT, ONE_BRANCH);
    buf_init(&b);
    ledger_snapshot(k.l, &b);
    assert_false(b.failed);
    ledger_snapshot_rewind(b.data, opened_after_hold.session);
    kit_release(&k);
    kit_init(&k);
    apply_backup(&k, &b, 0, NOW);
    propose(&k, undecided, VERDICT_COMMIT, ORIGIN_CLIENT, TWO_BRANCHES);
    kit_reload(&k);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        assert_int_equal(ledger_branch_status(k.l, &cases[i].id), cases[i].status);
    buf_release(&b);
    kit_release(&k);
}

/* Even a node's own snapshot is refused if it leaves no number for the next session or the next key change. */
TEST(test_a_snapshot_with_an_exhausted_counter_is_refused)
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
TEST(test_a_backup_with_a_huge_session_counter_is_refused)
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
    apply_backup(&k, &b, 0, 0);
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
