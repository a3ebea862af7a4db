/* test_call_waits: lock waits among the parts of a transaction that spans services, and deadlocks across
 * services. Each part has a client of its own. bank_a is PostgreSQL, and bank_b MariaDB or MySQL. */
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/libtx_call.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/kits/step_kit.h"

enum { PG, MARIA, BANKS };
enum { PART_LIMIT = 24 };
enum mode { BLOCKING, STEPWISE, REMOTE };

#define CAUSE "a lock of another call, or the caller, in the same transaction"

static const char *const banks[BANKS] = {"bank_a", "bank_b"};

/* A caller or a service. It works in at most one bank. */
struct part {
    tx_client *client;
    txn *t;
    struct part *caller; /* NULL unless it is a service */
    tx_call *call;
    struct step_conn conn;
    int bank, row;
    pthread_t thread;
    int rc; /* of the latest update */
    struct tx_error error;
};

static struct part parts[PART_LIMIT];
static size_t n_parts;
static enum mode mode;

static int await(struct part *p, int rc)
{
    return rc == TX_OK ? step_run(p->t, &p->error) : rc;
}

static void assert_ok(const struct part *p, int rc)
{
    if (rc != TX_OK)
        fail_msg("error %d: %s", rc, p->error.msg);
}

static struct part *part_new(void)
{
    struct part *p = &parts[n_parts++];

    assert_true(n_parts <= PART_LIMIT);
    p->client = kit_default_client(&kit);
    return p;
}

static struct part *begin(void)
{
    struct part *p = part_new();

    p->t = kit_begin(p->client);
    return p;
}

static struct part *call(struct part *caller)
{
    struct part *p = part_new();
    const char *context;

    assert_ok(p, txn_call(caller->t, "stock", &p->call, &p->error));
    p->caller = caller;
    context = tx_call_context(p->call);
    assert_ok(p, mode == STEPWISE ? await(p, txn_start_join(p->client, context, NULL, &p->t, &p->error))
                                  : txn_join(p->client, context, NULL, &p->t, &p->error));
    return p;
}

static struct part *enlist(struct part *p, int bank)
{
    struct step_conn *c = &p->conn;

    p->bank = bank;
    if (mode == REMOTE)
        return p;
    if (bank == PG)
        step_open_pg(c, kit_connect(&kit, bank), TX_SCRIPT_VALUE | TX_WARNINGS, true);
    else
        step_open_mariadb(c, kit_connect_mariadb(world_server_port(kit.bank[bank])), true);
    if (mode == STEPWISE)
        assert_ok(p, await(p, txn_enlist(p->t, banks[bank], c->conn, step_flags(c), &p->error)));
    else if (bank == PG)
        assert_ok(p, txn_enlist_pg(p->t, banks[bank], c->pg, &p->error));
    else
        assert_ok(p, txn_enlist_mariadb(p->t, banks[bank], c->mariadb, &p->error));
    return p;
}

static int run(struct part *p, const char *sql)
{
    struct step_reply answer;
    int rc;

    if (mode == REMOTE)
        return txn_exec_all(p->t, &(struct txn_statement){.resource = banks[p->bank], .text = sql}, 1, 0,
                            &p->error);
    step_work(&p->conn, sql, &answer);
    rc = txn_check(p->t, &p->error);
    return rc == TX_OK && answer.reply.kind != TX_REPLY_OK ? TX_ESTATEMENT : rc;
}

static void *update(void *arg)
{
    struct part *p = arg;
    char sql[96];

    snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance + 1 WHERE id = %d", p->row);
    p->rc = run(p, sql);
    return NULL;
}

static struct part *hold(struct part *p, int bank, int row)
{
    enlist(p, bank)->row = row;
    update(p);
    assert_ok(p, p->rc);
    return p;
}

/* Updates the row in a thread, which runs `work`. */
static struct part *want(struct part *p, int bank, int row, void *(*work)(void *))
{
    enlist(p, bank)->row = row;
    assert_int_equal(pthread_create(&p->thread, NULL, work, p), 0);
    return p;
}

static int vote(struct part *p)
{
    return mode == STEPWISE ? await(p, txn_start_vote(p->t, &p->error)) : txn_vote(p->t, &p->error);
}

static int roll_back(struct part *p)
{
    return mode == STEPWISE ? await(p, txn_start_rollback(p->t, &p->error)) : txn_rollback(p->t, &p->error);
}

static void answer_yes(struct part *p)
{
    assert_ok(p, vote(p));
    assert_ok(p, txn_accept(p->call, txn_vote_text(p->t), &p->error));
}

static void assert_names_cause(const struct part *p, int rc, const struct tx_cause *cause)
{
    if (rc != TX_EROLLBACK || strstr(p->error.msg, CAUSE) == NULL ||
        strstr(p->error.msg, "in one call") == NULL)
        fail_msg("mode %d, %s: error %d: %s", (int)mode, banks[p->bank], rc, p->error.msg);
    assert_false(cause->is_temporary);
}

static void assert_caller_learns_cause(struct part *p)
{
    int rc = txn_accept(p->call, txn_vote_text(p->t), &p->error);
    struct tx_cause cause;

    tx_call_cause(p->call, &cause, sizeof cause);
    assert_names_cause(p, rc, &cause);
}

/* A service's handler sees only its driver's error, and refuses with that. */
static void assert_self_blocked(struct part *p)
{
    struct tx_cause cause;

    pthread_join(p->thread, NULL);
    txn_cause(p->t, &cause, sizeof cause);
    assert_names_cause(p, p->rc, &cause);
    if (p->call == NULL)
        return;
    txn_refuse(p->t, "the statement was cancelled", NULL, 0);
    assert_ok(p, roll_back(p));
    assert_caller_learns_cause(p);
}

FIXTURE(end_parts)
{
    while (n_parts > 0) {
        struct part *p = &parts[--n_parts];

        if (p->t != NULL)
            (void)roll_back(p);
        txn_free(p->t);
        if (p->conn.conn != NULL)
            step_close(&p->conn);
        tx_client_close(p->client);
        memset(p, 0, sizeof *p);
    }
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
}

FIXTURE(open_group)
{
    assert_int_equal(mysql_library_init(0, NULL, NULL), 0);
    world_sql(kit.bank[PG], "ALTER DATABASE bank SET lock_timeout = '50s'");
}

SUITE(.open = open_group, .tear_down = end_parts);
KIT(.mariadb = true, .coordinator_flags = WORLD_ARGS("--deadlock_timeout", "200ms"));

/* Runs a scene in both banks at once, in each mode up to `last`. The scene returns the part that waits. */
static void play(struct part *(*scene)(int bank), enum mode last)
{
    for (mode = BLOCKING; mode <= last; mode++) {
        struct part *waiters[BANKS] = {scene(PG), scene(MARIA)};

        for (int bank = 0; bank < BANKS; bank++)
            assert_self_blocked(waiters[bank]);
        end_parts(NULL);
    }
}

static struct part *second_call(int bank)
{
    struct part *caller = begin();

    answer_yes(hold(call(caller), bank, 1));
    return want(call(caller), bank, 1, update);
}

TEST(test_a_second_call_waits_for_the_first)
{
    play(second_call, REMOTE);
}

static struct part *caller_after_call(int bank)
{
    struct part *caller = begin();

    answer_yes(hold(call(caller), bank, 1));
    return want(caller, bank, 1, update);
}

TEST(test_the_caller_waits_for_its_call)
{
    play(caller_after_call, REMOTE);
}

static struct part *call_after_caller(int bank)
{
    return want(call(hold(begin(), bank, 1)), bank, 1, update);
}

TEST(test_a_call_waits_for_its_caller)
{
    play(call_after_caller, STEPWISE);
}

static struct part *nested_call(int bank)
{
    return want(call(hold(call(begin()), bank, 1)), bank, 1, update);
}

TEST(test_a_call_waits_for_the_calling_service)
{
    play(nested_call, BLOCKING);
}

static struct part *concurrent_calls(int bank)
{
    struct part *caller = begin(), *first = hold(call(caller), bank, 1);
    struct part *second = want(call(caller), bank, 1, update);

    answer_yes(first);
    return second;
}

TEST(test_a_call_waits_for_a_concurrent_one)
{
    play(concurrent_calls, BLOCKING);
}

static bool postgresql_has_waiter(void *arg)
{
    (void)arg;
    return world_sql_number(kit.bank[PG], "SELECT count(*) FROM pg_locks WHERE NOT granted") > 0;
}

/* PostgreSQL says that the second call waits for the stranger, which looks like an ordinary deadlock. */
TEST(test_a_stranger_queues_between_two_calls)
{
    struct part *caller, *stranger;

    mode = BLOCKING;
    caller = begin();
    answer_yes(hold(call(caller), PG, 1));
    stranger = want(begin(), PG, 1, update);
    assert_true(world_wait(KIT_SETTLE_MS, postgresql_has_waiter, NULL));
    assert_self_blocked(want(call(caller), PG, 1, update));
    assert_ok(caller, roll_back(caller));
    pthread_join(stranger->thread, NULL);
    assert_ok(stranger, stranger->rc);
}

TEST(test_a_deferred_constraint_waits_during_the_vote)
{
    world_sql(kit.bank[PG], "CREATE TABLE seats (id int UNIQUE DEFERRABLE INITIALLY DEFERRED);"
                            " GRANT ALL ON seats TO app");
    for (mode = BLOCKING; mode <= STEPWISE; mode++) {
        struct part *caller = begin(), *first = enlist(call(caller), PG), *second = enlist(call(caller), PG);
        struct tx_cause cause;
        int rc;

        assert_ok(first, run(first, "INSERT INTO seats VALUES (1)"));
        answer_yes(first);
        assert_ok(second, run(second, "INSERT INTO seats VALUES (1)"));
        rc = vote(second);
        txn_cause(second->t, &cause, sizeof cause);
        assert_names_cause(second, rc, &cause);
        assert_caller_learns_cause(second);
        end_parts(NULL);
    }
}

/* The server has more prepared branches than an agent probes at a time. One of them belongs to the patient
 * call's transaction, but the call waits for another. */
TEST(test_a_wait_for_another_transaction_goes_on)
{
    enum { STUCK = 5 };
    struct part *other, *caller, *patient, *stuck[STUCK];

    mode = BLOCKING;
    other = begin();
    answer_yes(hold(call(other), MARIA, 11));
    caller = begin();
    answer_yes(hold(call(caller), MARIA, 12));
    patient = want(call(caller), MARIA, 11, update);
    for (int i = 0; i < STUCK; i++) {
        struct part *own = begin();

        answer_yes(hold(call(own), MARIA, i + 1));
        stuck[i] = want(call(own), MARIA, i + 1, update);
    }
    for (int i = 0; i < STUCK; i++)
        assert_self_blocked(stuck[i]);
    assert_ok(other, txn_commit(other->t, TXN_COMPLETED, &other->error));
    pthread_join(patient->thread, NULL);
    assert_ok(patient, patient->rc);
    answer_yes(patient);
    assert_ok(caller, txn_commit(caller->t, TXN_COMPLETED, &caller->error));
}

/* Serves a call, and then ends the transaction as its caller would. */
static void *update_and_end(void *arg)
{
    struct part *p = arg, *caller = p->caller;

    update(p);
    (void)vote(p);
    caller->rc = txn_accept(p->call, txn_vote_text(p->t), &caller->error);
    (void)roll_back(caller);
    return NULL;
}

/* No part has more than one branch. Each transaction holds its row itself, or in a service that has voted. */
static void play_deadlock(bool holds_in_service)
{
    struct part *callers[BANKS], *waiters[BANKS];
    struct tx_cause cause;
    int victim;

    for (int bank = 0; bank < BANKS; bank++) {
        callers[bank] = begin();
        if (holds_in_service)
            answer_yes(hold(call(callers[bank]), bank, 1));
        else
            hold(callers[bank], bank, 1);
    }
    for (int bank = 0; bank < BANKS; bank++)
        waiters[bank] = want(call(callers[bank]), !bank, 1, update_and_end);
    for (int bank = 0; bank < BANKS; bank++)
        pthread_join(waiters[bank]->thread, NULL);
    victim = waiters[PG]->rc == TX_OK;
    assert_int_equal(waiters[victim]->rc, TX_EDEADLOCK);
    assert_int_equal(callers[victim]->rc, TX_EDEADLOCK);
    assert_non_null(strstr(waiters[victim]->error.msg, txn_id(callers[!victim]->t)));
    tx_call_cause(waiters[victim]->call, &cause, sizeof cause);
    assert_true(cause.is_temporary);
    assert_ok(callers[!victim], callers[!victim]->rc);
    end_parts(NULL);
}

TEST(test_a_deadlock_across_services)
{
    for (mode = BLOCKING; mode <= STEPWISE; mode++) {
        play_deadlock(false);
        play_deadlock(true);
    }
}
