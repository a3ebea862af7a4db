/* test_step_parallel_commit: step-wise PostgreSQL branches in a parallel commit. The client dies between its
 * stages, or its driver gives an answer that could hide a prepared branch. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/txn/commit/commit.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/kits/step_kit.h"

enum { ANY = -1, NONE = 0, BOTH = 2, ALL_ABILITIES = TX_SCRIPT_VALUE | TX_WARNINGS };

static const char *const banks[2] = {"bank_a", "bank_b"};
static struct kit_account account;
static tx_client *client;
static struct step_conn conns[2];
static unsigned phases; /* one bit for each that the latest commit has entered */
static struct tx_error e;

static void ok(int rc)
{
    if (rc != TX_OK)
        fail_msg("%s", e.msg);
}

static void note_phase(enum commit_phase phase)
{
    phases |= 1U << phase;
}

static bool has_entered(enum commit_phase phase)
{
    return (phases & 1U << phase) != 0;
}

/* The receipt is the transaction's id. */
static txn *begin_transfer(void)
{
    txn *t;

    ok(txn_start(client, &t, &e));
    for (int i = 0; i < 2; i++)
        ok(txn_enlist(t, banks[i], conns[i].conn, conns[i].flags, &e));
    ok(step_run(t, &e));
    for (int i = 0; i < 2; i++) {
        if (conns[i].flags == TXN_ANNOUNCED) {
            kit_exec(conns[i].pg, "BEGIN");
            assert_null(tx_conn_announce(conns[i].conn, "UPDATE"));
            tx_conn_note_result(conns[i].conn, NULL, 'T');
        }
        kit_move(conns[i].pg, txn_id(t), i == 0 ? -1 : 1);
    }
    return t;
}

static void start_commit(txn *t, enum txn_return when)
{
    phases = 0;
    ok(txn_start_commit(t, when, &e));
}

/* Returns whether the commit was parallel. */
static bool transfer(enum txn_return when)
{
    txn *t = begin_transfer();

    start_commit(t, when);
    ok(step_run(t, &e));
    txn_free(t);
    return has_entered(PHASE_STAGE);
}

/* A client dies */

/* argv: client name, and each bank's conninfo. Reports as the kit's client does. */
static int transfer_main(int argc, char **argv)
{
    const struct tx_client_options options = {.session_timeout_ms = 2000, .parallel_commit = 1};

    assert_int_equal(argc, 3);
    ok(tx_client_open(&client, &options, &e));
    for (int i = 0; i < 2; i++)
        step_open_pg(&conns[i], PQconnectdb(argv[1 + i]), i == 0 ? ALL_ABILITIES : 0, true);
    for (int i = 0; i < 20; i++) {
        txn *t = begin_transfer();

        world_client_report("try %s", txn_id(t));
        start_commit(t, TXN_DECISION_LOGGED);
        world_client_report("told %d %s", step_run(t, NULL), txn_id(t));
        txn_free(t);
    }
    return 1;
}
CLIENT("steps", transfer_main);

struct death {
    const char *name, *point;
    int passage;
    int receipts; /* expected for the interrupted transfer, or ANY */
};

static void test_client_dies(void **state)
{
    const struct death *d = *state;
    char env[96], a[WORLD_PATH_SIZE], b[WORLD_PATH_SIZE];
    struct world_process *process;

    snprintf(env, sizeof env, "ASSENT_CRASH=%s:%d=kill", d->point, d->passage);
    process = world_client_start(kit.world, d->point, env,
                                 WORLD_ARGS("steps", world_server_conninfo(kit.bank[0], "app", a),
                                            world_server_conninfo(kit.bank[1], "app", b)));
    account.n = 0;
    kit_hear(process, &account, KIT_SETTLE_MS);
    kit_await_crash(process, d->point);
    kit_assert_results(&kit, &account);
    if (d->receipts != ANY)
        assert_int_equal(kit_receipts(&kit, account.results[account.n - 1].id), d->receipts);
}

static const struct death deaths[] = {
    {"client dies before any PREPARE", "client.stage_sent", 2, NONE},
    {"client dies between the votes", "client.one_prepared", 3, ANY},
    {"client dies when all is staged and prepared", "client.staged", 1, BOTH},
    {"client dies after it has queued its COMMIT", "client.parallel_told", 1, BOTH},
};
TEST_ROWS(deaths, test_client_dies, .set_up = no_fixture, .tear_down = no_fixture);

/* Clients in the test's own process */

FIXTURE(set_up)
{
    ok(tx_client_open(
        &client,
        &(struct tx_client_options){.coordinators = world_coordinators(kit.world), .parallel_commit = 1}, &e));
    for (int i = 0; i < 2; i++)
        step_open_pg(&conns[i], kit_connect(&kit, i), i == 0 ? 0 : ALL_ABILITIES, true);
    assert_false(transfer(TXN_DECISION_LOGGED));
}

FIXTURE(tear_down)
{
    step_close(&conns[0]);
    step_close(&conns[1]);
    tx_client_close(client);
    kit_assert_sound(&kit);
}

FIXTURE(observe_commits)
{
    commit_observe(note_phase);
}

KIT();
SUITE(.open = observe_commits, .set_up = set_up, .tear_down = tear_down);

TEST(test_only_a_logged_commit_is_parallel)
{
    assert_true(transfer(TXN_DECISION_LOGGED));
    assert_false(transfer(TXN_COMPLETED));
}

/* A pooler gives the driver a pid that is not the backend's. */
TEST(test_an_unknown_backend_is_never_named)
{
    for (int is_pooled = 0; is_pooled < 2; is_pooled++) {
        tx_conn_free(conns[1].conn);
        ok(tx_conn_new(&conns[1].conn, TX_POSTGRESQL, ALL_ABILITIES,
                       is_pooled ? (uint64_t)PQbackendPID(conns[1].pg) + 1 : 0, &conns[1], &e));
        assert_false(transfer(TXN_DECISION_LOGGED));
        assert_false(transfer(TXN_DECISION_LOGGED));
    }
}

static void expect_rollback(txn *t)
{
    assert_int_equal(step_run(t, &e), TX_EROLLBACK);
    assert_true(has_entered(PHASE_STAGE));
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, txn_id(t)), NONE);
    txn_free(t);
}

TEST(test_a_no_is_final)
{
    txn *t = begin_transfer();

    kit_exec(conns[1].pg, "INSERT INTO checked VALUES (1), (1)");
    start_commit(t, TXN_DECISION_LOGGED);
    expect_rollback(t);
    assert_non_null(strstr(e.msg, "23505"));
    assert_false(has_entered(PHASE_UNSTAGE));
    kit_assert_usable(conns[0].pg);
    kit_assert_usable(conns[1].pg);
}

/* Commits until bank_b has prepared, and leaves that request unanswered. */
static txn *prepare_silently(struct tx_request *r)
{
    txn *t = begin_transfer();
    struct step_reply answer;

    start_commit(t, TXN_DECISION_LOGGED);
    while (txn_step(t, r) != TX_SCRIPT || r->user != &conns[1] || !has_entered(PHASE_STAGE)) {
        assert_int_not_equal(r->action, TX_DONE);
        step_serve(t, r);
    }
    step_execute(&conns[1], r->action, r->sql, &answer);
    assert_int_equal(answer.reply.kind, TX_REPLY_OK);
    assert_true(has_entered(PHASE_STAGE));
    return t;
}

/* Recovery would commit, so the client must roll back nothing before the ABORT is logged. */
static void expect_logged_abort(txn *t)
{
    expect_rollback(t);
    assert_true(has_entered(PHASE_UNSTAGE));
    assert_null(conns[1].pg);
}

static void test_an_unclear_vote_is_not_a_no(void **state)
{
    const char *sqlstate = *state;
    const struct tx_reply reply = {.kind = sqlstate != NULL ? TX_REPLY_ERROR : TX_REPLY_LOST,
                                   .sqlstate = sqlstate};
    struct tx_request r;
    txn *t = prepare_silently(&r);

    ok(txn_reply(t, r.id, &reply, &e));
    expect_logged_abort(t);
}
TEST_AS("a lost vote is not a no", test_an_unclear_vote_is_not_a_no);
TEST_AS("a cancelled PREPARE is not a no", test_an_unclear_vote_is_not_a_no, .state = "57014");
TEST_AS("a driver's own error is not a no", test_an_unclear_vote_is_not_a_no, .state = "HY000");
TEST_AS("an error that may be a crash is not a no", test_an_unclear_vote_is_not_a_no, .state = "53000");

static void repeat_after_a_reconnect(unsigned flags)
{
    struct tx_request r;
    txn *t;

    conns[1].flags = flags;
    t = prepare_silently(&r);
    PQreset(conns[1].pg);
    step_serve(t, &r);
    expect_logged_abort(t);
}

TEST(test_a_prepare_repeated_after_a_reconnect_is_not_a_no)
{
    repeat_after_a_reconnect(0);
}

TEST(test_a_repeated_prepare_without_a_marker_is_not_a_no)
{
    repeat_after_a_reconnect(TXN_ANNOUNCED);
}

/* Recovery would see that the named session is gone, and abort while the real one prepares. */
TEST(test_only_the_named_session_prepares)
{
    txn *t;

    PQreset(conns[1].pg);
    t = begin_transfer();
    start_commit(t, TXN_DECISION_LOGGED);
    expect_rollback(t);
    assert_non_null(strstr(e.msg, "after each reconnect"));
}

TEST(test_freeing_in_the_middle_is_atomic)
{
    struct tx_request r;
    txn *t = prepare_silently(&r);
    char id[KIT_ID_SIZE];

    snprintf(id, sizeof id, "%s", txn_id(t));
    txn_free(t);
    step_close(&conns[0]);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, id), NONE);
}
