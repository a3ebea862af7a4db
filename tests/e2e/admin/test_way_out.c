/* test_way_out: an operator drains resources of every kind, and gives up the branches in lost ones. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/libtx_call.h"
#include "libtx/libtx_lock.h"
#include "tests/lib/kits/banks_kit.h"

#define ASSERT_ADMIN(code, part, ...) kit_assert_admin(&kit, WORLD_ARGS(__VA_ARGS__), code, part)
#define AWAIT_ADMIN(code, part, ...) kit_await_admin(&kit, WORLD_ARGS(__VA_ARGS__), code, part)
#define WRITE "UPDATE accounts SET balance = balance + 1 WHERE id = 1"

KIT(.mariadb = true, .redis = true, .stock = true, .no_reset = true);

enum resource { POSTGRESQL, MARIADB, REDIS, SERVICE, RESOURCES };
static const char *const names[RESOURCES] = {"bank_a", "bank_b", "jobs", "stock"};

static int write_to(txn *t, enum resource r, struct tx_error *e)
{
    if (r == SERVICE)
        return stock_take(kit.stock.port, t, 1, e);
    if (r == REDIS)
        return txn_exec(t, names[r], "LPUSH", 2, (const char *[]){"mail", "job"}, NULL, e);
    return txn_exec(t, names[r], WRITE, 0, NULL, NULL, e);
}

static long long count_writes(enum resource r)
{
    if (r == SERVICE)
        return STOCK_PIECES - stock_count(&kit.stock) - stock_prepared(&kit.stock);
    if (r == REDIS)
        return world_redis_number(kit.redis, "LLEN mail");
    return world_sql_number(kit.bank[r], "SELECT balance FROM accounts WHERE id = 1");
}

static struct world_process *agent_of(enum resource r)
{
    return r == SERVICE ? kit.stock.process : r == REDIS ? kit.redis_agent : kit.agent[r];
}

static struct world_server *server_of(enum resource r)
{
    return r == REDIS ? kit.redis : kit.bank[r];
}

static void restart(struct world_process *p, const char *env)
{
    world_process_kill(p);
    world_process_start_ready(p, env);
}

/* Draining */

static bool agents_are_connected(void)
{
    return world_sql_number(kit.bank[0],
                            "SELECT count(*) FROM pg_stat_activity WHERE usename = 'assent_agent'") > 0 ||
           world_sql_number(kit.bank[1],
                            "SELECT count(*) FROM information_schema.processlist WHERE user = 'assent_agent'") >
               0 ||
           !world_redis_says(kit.redis, "INFO clients", "connected_clients:1\r");
}

enum way { REMOTE, DIRECT, JOINED };

struct attempt {
    tx_client *client;
    enum resource resource;
    enum way way;
    PGconn *pg;
    MYSQL *mariadb;
    unsigned n;
};

static void write_direct(txn *t, const struct attempt *a)
{
    if (a->resource == POSTGRESQL) {
        kit_enlist(t, "bank_a", a->pg);
        kit_exec(a->pg, WRITE);
    } else {
        assert_int_equal(txn_enlist_mariadb(t, "bank_b", a->mariadb, NULL), TX_OK);
        assert_int_equal(mysql_query(a->mariadb, WRITE), 0);
    }
}

static void *vote(void *joined)
{
    return txn_vote(joined, NULL) == TX_OK ? joined : NULL;
}

/* Votes on another thread, because txn_run() does not repeat a function that has ended another transaction. */
static int write_joined(txn *t, const struct attempt *a, struct tx_error *e)
{
    struct attempt own = *a;
    pthread_t thread;
    tx_call *call;
    txn *joined;
    int rc;

    assert_int_equal(txn_call(t, "client", &call, NULL), TX_OK);
    assert_int_equal(txn_join(a->client, tx_call_context(call), "*", &joined, NULL), TX_OK);
    own.mariadb = kit_connect_mariadb(world_server_port(kit.bank[1])); /* the vote ends this connection */
    write_direct(joined, &own);
    assert_int_equal(pthread_create(&thread, NULL, vote, joined), 0);
    assert_int_equal(pthread_join(thread, NULL), 0);
    rc = txn_accept(call, txn_vote_text(joined), e);
    txn_free(joined);
    mysql_close(own.mariadb);
    return rc;
}

/* A service's refusal reaches the application in its own protocol, so this leaves it to the commit. */
static int work(txn *t, void *arg, struct tx_error *e)
{
    struct attempt *a = arg;
    int rc = TX_OK;

    a->n++;
    assert_non_null(txn_id(t));
    if (a->way == DIRECT)
        write_direct(t, a);
    else
        rc = a->way == JOINED ? write_joined(t, a, e) : write_to(t, a->resource, e);
    return a->resource == SERVICE ? TX_OK : rc;
}

static void assert_refused_for_now(tx_client *client, enum resource r, enum way way)
{
    struct attempt a = {
        client, r, way, kit_connect(&kit, 0), kit_connect_mariadb(world_server_port(kit.bank[1])), 0};
    struct tx_error e;

    assert_int_equal(txn_run(client, work, &a, 2, NULL, &e), TX_EROLLBACK);
    if (a.n != 2 || strstr(e.msg, "an operator has drained resource") == NULL)
        fail_msg("%s, way %d, %u attempts: %s", names[r], way, a.n, e.msg);
    PQfinish(a.pg);
    mysql_close(a.mariadb);
}

static void drain_behind_open_branch(tx_client *client, enum resource r)
{
    long long before = count_writes(r);
    txn *open = kit_begin(client);

    assert_int_equal(write_to(open, r, NULL), TX_OK);
    assert_non_null(txn_id(open));
    AWAIT_ADMIN(1, "waits for branches that are open or unfinished: 1", "resource", "drain", names[r],
                "--timeout", "300ms");
    ASSERT_ADMIN(0, "draining", "resources");
    if (r != SERVICE)
        assert_refused_for_now(client, r, REMOTE);
    kit_commit(open, TXN_COMPLETED);
    ASSERT_ADMIN(0, "is drained", "resource", "drain", names[r]);
    assert_int_equal(count_writes(r), before + 1);
}

static void assert_all_drained(void)
{
    AWAIT_ADMIN(0, "0 served and up, and 4 drained\nIn doubt      no branch\n", "status");
    UNTIL (!agents_are_connected(), KIT_SETTLE_MS)
        ;
    ASSERT_ADMIN(3, "txadmin resource resume jobs", "doctor");
}

TEST(test_a_waiting_drain_fails_when_somebody_resumes)
{
    char program[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE];
    struct world_process *drain =
        world_process_new(kit.world, "drain",
                          WORLD_ARGS(world_program(kit.world, "txadmin", program), "--identity",
                                     world_identity(kit.world, "operator", key), "resource", "drain", "bank_a",
                                     "--timeout=10min"));
    tx_client *client = kit_default_client(&kit);
    txn *open = kit_begin(client);

    assert_int_equal(write_to(open, POSTGRESQL, NULL), TX_OK);
    world_process_start(drain, NULL);
    world_process_await(drain, "waits for branches", KIT_SETTLE_MS);
    ASSERT_ADMIN(0, "in service again", "resource", "resume", "bank_a");
    assert_int_equal(world_process_wait(drain, KIT_SETTLE_MS), 1);
    assert_true(world_process_logged(drain, "somebody has resumed"));
    kit_commit(open, TXN_COMPLETED);
    tx_client_close(client);
}

/* The resource stays up during an unfinished drain, so only the agent's answer shows that it takes work. */
TEST(test_an_unfinished_drain_is_over_when_resume_returns)
{
    tx_client *client = kit_default_client(&kit);

    for (enum resource r = 0; r < RESOURCES; r++) {
        txn *open = kit_begin(client), *next = kit_begin(client);

        assert_int_equal(write_to(open, r, NULL), TX_OK);
        assert_non_null(txn_id(open));
        AWAIT_ADMIN(1, "open or unfinished: 1", "resource", "drain", names[r], "--timeout", "300ms");
        ASSERT_ADMIN(0, "in service again", "resource", "resume", names[r]);
        assert_int_equal(r <= MARIADB ? txn_exec(next, names[r], "SELECT 1", 0, NULL, NULL, NULL)
                                      : write_to(next, r, NULL),
                         TX_OK);
        kit_commit(next, TXN_COMPLETED);
        kit_commit(open, TXN_COMPLETED);
    }
    tx_client_close(client);
}

TEST(test_a_drain_lasts_until_it_is_resumed)
{
    tx_client *client = kit_default_client(&kit);

    ASSERT_ADMIN(1, "no resource nowhere is registered", "resource", "drain", "nowhere");
    for (enum resource r = 0; r < RESOURCES; r++)
        drain_behind_open_branch(client, r);
    assert_all_drained();
    for (enum resource r = 0; r < RESOURCES; r++) {
        for (enum way way = REMOTE; way <= (r <= MARIADB ? JOINED : REMOTE); way++)
            assert_refused_for_now(client, r, way);
    }
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_all_drained();

    world_server_stop(kit.bank[0]);
    restart(kit.coordinator, NULL);
    for (enum resource r = 0; r < RESOURCES; r++) {
        restart(agent_of(r), NULL);
        ASSERT_ADMIN(0, r == POSTGRESQL ? "No agent could look" : "found no branch", "resource", "drain",
                     names[r]);
    }
    ASSERT_ADMIN(3, "an operator has drained it", "doctor");
    world_server_start(kit.bank[0]);
    assert_all_drained();

    for (enum resource r = 0; r < RESOURCES; r++) {
        txn *t = kit_begin(client);

        ASSERT_ADMIN(0, "in service again", "resource", "resume", names[r]);
        assert_int_equal(write_to(t, r, NULL), TX_OK);
        kit_commit(t, TXN_COMPLETED);
    }
    ASSERT_ADMIN(0, "4 served and up\n", "status");
    tx_client_close(client);
}

static void assert_drain_names(enum resource r, const char *prepare, const char *rollback)
{
    struct world_output o;

    world_sql(kit.bank[r], "%s", prepare);
    ASSERT_ADMIN(0, "stranger", "resource", "drain", names[r]);
    ASSERT_ADMIN(3, "stranger", "doctor");
    world_sql(kit.bank[r], "%s", rollback);
    o = world_admin(kit.world, WORLD_ARGS("resource", "drain", names[r]));
    assert_non_null(strstr(o.text, "found no branch"));
    assert_null(strstr(o.text, "Other prepared"));
    world_output_release(&o);
    ASSERT_ADMIN(0, "in service again", "resource", "resume", names[r]);
}

TEST(test_a_drain_names_the_transactions_of_other_managers)
{
    assert_drain_names(POSTGRESQL, "BEGIN; " WRITE "; PREPARE TRANSACTION 'stranger'",
                       "ROLLBACK PREPARED 'stranger'");
    assert_drain_names(MARIADB, "XA START 'stranger'; " WRITE "; XA END 'stranger'; XA PREPARE 'stranger'",
                       "XA ROLLBACK 'stranger'");
}

TEST(test_a_second_drain_finishes_a_late_branch)
{
    tx_client *client = kit_default_client(&kit);
    txn *t = kit_begin(client);

    ASSERT_ADMIN(0, "found no branch", "resource", "drain", "bank_a");
    world_sql(kit.bank[0], "SET ROLE app; BEGIN; " WRITE "; PREPARE TRANSACTION 'assent-%s-1'", txn_id(t));
    txn_free(t);
    tx_client_close(client);
    ASSERT_ADMIN(0, "found no branch", "resource", "drain", "bank_a");
    assert_int_equal(world_prepared_count(kit.bank[0]), 0);
    ASSERT_ADMIN(0, "in service again", "resource", "resume", "bank_a");
}

/* How a transaction that writes to MariaDB uses another resource. */
enum partner { OWN_WRITER, OWN_READER, CALLED_WRITER, LAST_STATEMENTS, JOB_AT_COMMIT };

/* `a` has the connections, and the client of the called service. */
static int commit_with(tx_client *client, enum partner partner, const struct attempt *a)
{
    static const struct txn_value job[] = {{TXN_TEXT, "mail", 0}, {TXN_TEXT, "job", 0}};
    static const struct txn_typed_statement push = {"jobs", "LPUSH", 2, job, NULL};
    static const struct txn_statement both[] = {{"bank_b", WRITE, 0, NULL, NULL},
                                                {"bank_a", WRITE, 0, NULL, NULL}};
    txn *t = kit_begin(client);
    struct tx_cause cause;
    int rc = TX_OK;

    if (partner == LAST_STATEMENTS)
        rc = txn_exec_all(t, both, 2, 1, NULL);
    else
        write_direct(t, &(struct attempt){.resource = MARIADB, .mariadb = a->mariadb});
    if (partner == OWN_WRITER) {
        write_direct(t, a);
    } else if (partner == OWN_READER) {
        kit_enlist(t, "bank_a", a->pg);
        rc = write_to(t, REDIS, NULL);
    } else if (partner == CALLED_WRITER) {
        rc = write_joined(t, a, NULL);
    } else if (partner == JOB_AT_COMMIT) {
        rc = txn_exec_at_commit(t, &push, 1, NULL);
    }
    if (rc == TX_OK)
        rc = txn_commit(t, TXN_COMPLETED, NULL);
    txn_cause(t, &cause, sizeof cause);
    assert_true(rc == TX_OK || partner == CALLED_WRITER || cause.is_temporary);
    txn_free(t);
    return rc;
}

static long long count_prepares(void)
{
    MYSQL *my = kit_connect_mariadb(world_server_port(kit.bank[1]));
    MYSQL_RES *rows;
    long long n;

    assert_int_equal(mysql_query(my, "SHOW GLOBAL STATUS LIKE 'Com_xa_prepare'"), 0);
    rows = mysql_store_result(my);
    n = strtoll(mysql_fetch_row(rows)[1], NULL, 10);
    mysql_free_result(rows);
    mysql_close(my);
    return n;
}

static void assert_retries_prepare_nothing(enum partner partner, const char *drained)
{
    tx_client *client = kit_default_client(&kit);
    const struct attempt a = {.client = kit_default_client(&kit),
                              .resource = POSTGRESQL,
                              .pg = kit_connect(&kit, 0),
                              .mariadb = kit_connect_mariadb(world_server_port(kit.bank[1]))};
    long long before;

    assert_int_equal(commit_with(client, partner, &a), TX_OK);
    ASSERT_ADMIN(0, "is drained", "resource", "drain", drained);
    assert_int_not_equal(commit_with(client, partner, &a), TX_OK);
    before = count_prepares();
    for (int i = 0; i < 3; i++)
        assert_int_not_equal(commit_with(client, partner, &a), TX_OK);
    assert_int_equal(count_prepares(), before);
    if (partner == OWN_WRITER)
        assert_int_equal(commit_with(client, OWN_READER, &a), TX_OK);
    ASSERT_ADMIN(0, "in service again", "resource", "resume", drained);
    assert_int_equal(commit_with(client, partner, &a), TX_OK);
    PQfinish(a.pg);
    mysql_close(a.mariadb);
    tx_client_close(a.client);
    tx_client_close(client);
}

TEST(test_a_client_that_knows_of_a_drain_prepares_nothing)
{
    assert_retries_prepare_nothing(OWN_WRITER, "bank_a");
    assert_retries_prepare_nothing(CALLED_WRITER, "bank_a");
    assert_retries_prepare_nothing(LAST_STATEMENTS, "bank_a");
    assert_retries_prepare_nothing(JOB_AT_COMMIT, "jobs");
}

/* Lost resources */

/* Leaves a committed transaction with the lock "billing", whose branch in the resource stays prepared. */
static void lose_after_decision(enum resource lost, enum resource other, char id[KIT_ID_SIZE])
{
    tx_client *client = kit_default_client(&kit);
    txn *t = kit_begin(client);

    restart(agent_of(lost), "ASSENT_CRASH=agent.before_commit=kill");
    AWAIT_ADMIN(0, "", "resource", "test", names[lost]);
    ASSERT_ADMIN(1, "can still be finished", "resource", "abandon", names[lost], "--yes");
    assert_int_equal(txn_lock(t, "billing", TX_LOCK_EXCLUSIVE, 5000, NULL), TX_OK);
    assert_int_equal(write_to(t, lost, NULL), TX_OK);
    assert_int_equal(write_to(t, other, NULL), TX_OK);
    snprintf(id, KIT_ID_SIZE, "%s", txn_id(t));
    kit_commit(t, TXN_DECISION_LOGGED);
    kit_await_crash(agent_of(lost), "agent.before_commit");
    if (lost != SERVICE)
        world_server_kill(server_of(lost));
    tx_client_close(client);
}

static void assert_lock_is_freed(void)
{
    tx_client *client = kit_default_client(&kit);
    tx_lock *lock;

    assert_int_equal(tx_lock_acquire(client, "billing", TX_LOCK_EXCLUSIVE, KIT_SETTLE_MS, &lock, NULL), TX_OK);
    assert_int_equal(tx_lock_release(lock, NULL), TX_OK);
    tx_client_close(client);
}

static void resolve_returned(const char *id, const char *verdict)
{
    AWAIT_ADMIN(0, "was given up, but is still prepared", "show", id);
    ASSERT_ADMIN(3, "was given up, but is still prepared: 1", "doctor");
    ASSERT_ADMIN(3, "if its change was redone", "resolve", "--all", "--yes");
    ASSERT_ADMIN(0, "Decided", "resolve", id, verdict, "--yes");
}

static void give_up_and_return(enum resource lost)
{
    enum resource other = lost == REDIS ? POSTGRESQL : REDIS;
    long long before = count_writes(lost), other_before = count_writes(other);
    char id[KIT_ID_SIZE], advice[64];

    lose_after_decision(lost, other, id);
    snprintf(advice, sizeof advice, "txadmin resource abandon %s", names[lost]);
    AWAIT_ADMIN(3, advice, "doctor");
    ASSERT_ADMIN(0, "finishing", "locks");
    ASSERT_ADMIN(0, ": 1 of committed transactions, 0 of", "resource", "abandon", names[lost], "--yes");
    assert_lock_is_freed();
    assert_int_equal(count_writes(other), other_before + 1);
    ASSERT_ADMIN(0, "an operator gave it up", "show", id);
    ASSERT_ADMIN(3, "then txadmin forget ID", "doctor");
    ASSERT_ADMIN(0, "Forgotten", "forget", id, "--yes");

    restart(kit.coordinator, NULL);
    AWAIT_ADMIN(0, "is removed", "resource", "remove", names[lost]);
    AWAIT_ADMIN(0, "none is known to be in doubt", "doctor");

    if (lost != SERVICE)
        world_server_start(server_of(lost));
    world_process_start_ready(agent_of(lost), NULL);
    resolve_returned(id, "commit");
    UNTIL (count_writes(lost) == before + 1, KIT_SETTLE_MS)
        ;
    AWAIT_ADMIN(0, "none is known to be in doubt", "doctor");
}

TEST(test_a_lost_postgresql_database_is_given_up_and_waits_if_it_returns)
{
    give_up_and_return(POSTGRESQL);
}

TEST(test_so_does_mariadb)
{
    give_up_and_return(MARIADB);
}

TEST(test_so_does_redis)
{
    give_up_and_return(REDIS);
}

TEST(test_so_does_a_service)
{
    give_up_and_return(SERVICE);
}

/* The agent has the order to commit, and retries it throughout the outage. The hazard is forgotten last. */
static void give_up_and_redo(enum resource lost)
{
    long long before = count_writes(lost);
    char id[KIT_ID_SIZE];

    lose_after_decision(lost, lost == REDIS ? POSTGRESQL : REDIS, id);
    world_process_start_ready(agent_of(lost), NULL);
    world_sleep_ms(3000); /* the leader resends its order each second */
    AWAIT_ADMIN(0, "Connect the replacement first", "resource", "abandon", names[lost], "--yes");
    world_server_start(server_of(lost));
    resolve_returned(id, "abort");
    AWAIT_ADMIN(0, "rolled back in the end", "show", id);
    ASSERT_ADMIN(0, "Forgotten", "forget", id, "--yes");
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(count_writes(lost), before);
}

TEST(test_a_running_agent_does_not_double_a_redone_change)
{
    for (enum resource r = POSTGRESQL; r <= REDIS; r++)
        give_up_and_redo(r);
}
