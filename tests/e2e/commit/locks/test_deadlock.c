/* test_deadlock: deadlocks across two PostgreSQL servers and a MariaDB server, with three coordinators and the
 * default deadlock_timeout. ASSENT_QUEUE_SECONDS=60 lengthens the test of a queue. */
#include <signal.h>

#include "libtx/shared/util/json.h"
#include "tests/lib/kits/deadlock_kit.h"
#include "tests/lib/test.h"

enum { PLAYERS = 8, REMOTE = 7 };

static struct player players[PLAYERS];

static bool banks_are_up(void *arg)
{
    (void)arg;
    return world_resources_up(kit.world, NULL) == BANKS + 1;
}

/* bank_b2 is a second resource in bank_b's server, with another agent. */
FIXTURE(open_group)
{
    char twin[2 * WORLD_PATH_SIZE], conninfo[WORLD_PATH_SIZE];

    assert_int_equal(mysql_library_init(0, NULL, NULL), 0);
    memcpy(banks, kit.bank, sizeof kit.bank);
    banks[PG_C] = world_server_new(kit.world, "bank_c", NULL);
    world_accounts(banks[PG_C], KIT_ACCOUNTS, KIT_BALANCE);
    for (int bank = PG_A; bank <= PG_C; bank += 2)
        world_sql(banks[bank], "ALTER DATABASE bank SET lock_timeout = '60s'");
    snprintf(twin, sizeof twin, "--resource.bank_b2=%s %s", world_dialect()->kind,
             world_server_conninfo(banks[MARIA_B], "assent_agent", conninfo));
    world_process_start_ready(world_agent_new(kit.world, "agent_c", &banks[PG_C], 1, WORLD_ARGS(twin)), NULL);
    assert_true(world_wait(KIT_SETTLE_MS, banks_are_up, NULL));
}

FIXTURE(tear_down)
{
    players_close(players, PLAYERS, kit.world);
    assert_int_equal(world_sum_balances(kit.world), BANKS * KIT_ACCOUNTS * KIT_BALANCE);
}

/* Each letter is a player and the bank of the row that it holds. It then wants the next player's row. */
static int start_ring(const char *ring)
{
    int n = (int)strlen(ring);

    for (int i = 0; i < n; i++)
        player_take(&players[i], ring[i] - 'a', i + 1);
    for (int i = 0; i < n; i++)
        player_give(&players[i], ring[(i + 1) % n] - 'a', (i + 1) % n + 1);
    return n;
}

/* Causes the deadlock that `ring` describes, and then retries the victim on the same connections. */
static void play_ring(const char *ring, unsigned even_remote, unsigned odd_remote)
{
    struct player *victim;

    for (int i = 0; i < PLAYERS; i++)
        players[i].remote = i % 2 == 0 ? even_remote : odd_remote;
    victim = players_await(players, start_ring(ring));
    for (int i = 0; ring[i] != '\0'; i++) {
        /* A server itself shows a player that holds and waits in it, so the leader need not await its report.
         */
        bool crosses_banks = ring[i] != ring[ring[i + 1] != '\0' ? i + 1 : 0];

        assert_non_null(strstr(victim->error.msg, bank_names[ring[i] - 'a']));
        if (crosses_banks && &players[i] != victim)
            assert_non_null(strstr(victim->error.msg, players[i].id));
    }
    player_take(victim, ring[victim - players] - 'a', 9);
    player_finish(victim);
    assert_int_equal(victim->rc, TX_OK);
}

KIT(.mariadb = true, .nodes = 3, .coordinator_flags = WORLD_ARGS("--election", "1s"),
    .agent_flags = (const char *const[]){NULL},
    .settings = WORLD_ARGS("innodb-lock-wait-timeout=60", "innodb-autoinc-lock-mode=1",
                           "loose-information-schema-stats-expiry=0"),
    .no_reset = true);
SUITE(.open = open_group, .tear_down = tear_down);

TEST(test_two_direct)
{
    play_ring("ac", 0, 0);
    play_ring("ba", 0, 0);
}

TEST(test_two_remote)
{
    play_ring("ac", REMOTE, REMOTE);
    play_ring("ba", REMOTE, REMOTE);
}

TEST(test_two_mixed)
{
    play_ring("ab", 1U << PG_A, 1U << MARIA_B);
}

TEST(test_five)
{
    play_ring("abcab", 0, 0);
    play_ring("cbacb", REMOTE, REMOTE);
    play_ring("bcabc", 1U << PG_A, 1U << MARIA_B);
    play_ring("ababb", REMOTE, 0);
}

/* From PostgreSQL 16 on, a membership keeps the INHERIT setting that the role had when it was granted. */
#define GRANT_APP_AGAIN "; REVOKE app FROM assent_agent; GRANT app TO assent_agent"

TEST(test_without_the_right_to_read_statements)
{
    world_sql(banks[PG_A],
              "REVOKE pg_read_all_stats FROM assent_agent; ALTER ROLE assent_agent NOINHERIT" GRANT_APP_AGAIN);
    play_ring("ac", 0, 0);
    world_sql(banks[PG_A],
              "ALTER ROLE assent_agent INHERIT; GRANT pg_read_all_stats TO assent_agent" GRANT_APP_AGAIN);
    kit_assert_admin(&kit, WORLD_ARGS("deadlocks", "--limit", "1"), 0, "insufficient privilege");
}

static bool has_prepared(void *bank)
{
    return world_prepared_count(bank) > 0;
}

TEST(test_through_prepared_remote_branches)
{
    for (int i = 0; i < 2; i++) {
        players[i].remote = REMOTE;
        player_take(&players[i], i, 1);
        players[i].is_last = true;
        assert_int_equal(player_add(&players[i], i, 2, 0), TX_OK);
        assert_true(world_wait(KIT_SETTLE_MS, has_prepared, banks[i]));
    }
    player_give(&players[0], MARIA_B, 1);
    player_give(&players[1], PG_A, 1);
    players_await(players, 2);
}

/* The younger transaction is prepared in bank_c, while its PREPARE in bank_a waits to check a constraint. */
static void play_against_a_commit(int key)
{
    char insert[64];

    snprintf(insert, sizeof insert, "INSERT INTO checked VALUES (%d)", key);
    player_take(&players[0], PG_A, 1);
    assert_int_equal(player_run(&players[0], PG_A, insert), TX_OK);
    player_take(&players[1], PG_C, 1);
    assert_int_equal(player_add(&players[1], PG_A, 2, 1), TX_OK);
    assert_int_equal(player_run(&players[1], PG_A, insert), TX_OK);
    player_give(&players[1], PG_A, 0);
    assert_true(world_wait(KIT_SETTLE_MS, has_prepared, banks[PG_C]));
    if (players[1].when == TXN_DECISION_LOGGED)
        kit_await_admin(&kit, WORLD_ARGS("show", players[1].id), 0, "staged");
    player_give(&players[0], PG_C, 1);
    assert_ptr_equal(players_await(players, 2), &players[0]);
}

TEST(test_preparing_and_staged_transactions_are_no_victims)
{
    play_against_a_commit(1);
    players[1].when = TXN_DECISION_LOGGED;
    play_against_a_commit(2);
}

TEST(test_through_an_ordinary_session)
{
    PGconn *plain = kit_connect(&kit, PG_A);

    player_take(&players[0], PG_A, 1);
    player_take(&players[1], MARIA_B, 1);
    kit_exec(plain, "BEGIN; UPDATE accounts SET balance = balance WHERE id = 2");
    assert_true(PQsendQuery(plain, "UPDATE accounts SET balance = 0 + balance WHERE id = 1; COMMIT"));
    player_give(&players[0], MARIA_B, 1);
    player_give(&players[1], PG_A, 2);
    players_await(players, 2);
    for (PGresult *r; (r = PQgetResult(plain)) != NULL; PQclear(r))
        assert_int_equal(PQresultStatus(r), PGRES_COMMAND_OK);
    PQfinish(plain);
    kit_assert_admin(&kit, WORLD_ARGS("deadlocks", "--limit", "1"), 0, "0 + balance");
}

TEST(test_behind_a_crowd)
{
    enum { CROWD = 30 };
    static const char sql[] = "UPDATE accounts SET balance = balance WHERE id = 1";
    PGconn *pg[CROWD];
    MYSQL *my[CROWD];

    player_take(&players[0], PG_A, 1);
    player_take(&players[1], MARIA_B, 1);
    for (int i = 0; i < CROWD; i++) {
        pg[i] = kit_connect(&kit, PG_A);
        my[i] = kit_connect_mariadb(world_server_port(banks[MARIA_B]));
        assert_true(PQsendQuery(pg[i], sql) && mysql_send_query(my[i], sql, sizeof sql - 1) == 0);
    }
    player_give(&players[0], MARIA_B, 1);
    player_give(&players[1], PG_A, 1);
    players_await(players, 2);
    for (int i = 0; i < CROWD; i++) {
        assert_int_equal(mysql_read_query_result(my[i]), 0);
        mysql_close(my[i]);
        PQfinish(pg[i]);
    }
}

TEST(test_through_a_shared_lock_in_mariadb)
{
    player_take(&players[0], PG_A, 1);
    player_take(&players[1], PG_A, 2);
    assert_int_equal(player_run(&players[1], MARIA_B, "SELECT * FROM accounts WHERE id = 1 LOCK IN SHARE MODE"),
                     TX_OK);
    player_give(&players[0], MARIA_B, 1);
    player_give(&players[1], PG_A, 1);
    players_await(players, 2);
}

/* The victim is the younger player, which waits in MariaDB and cannot log in to cancel its statement. */
TEST(test_through_an_account_whose_password_has_expired)
{
    static const char *const changes[] = {"IDENTIFIED BY 'new'", "PASSWORD EXPIRE"};

    for (size_t i = 0; i < sizeof changes / sizeof *changes; i++) {
        player_take(&players[0], MARIA_B, 1);
        player_take(&players[1], PG_A, 1);
        assert_int_equal(player_enlist(&players[1], MARIA_B), TX_OK);
        assert_int_equal(mysql_query(players[1].my, "SET innodb_lock_wait_timeout = 100000"), 0);
        world_sql(banks[MARIA_B], "ALTER USER app@'127.0.0.1' %s", changes[i]);
        player_give(&players[0], PG_A, 1);
        player_give(&players[1], MARIA_B, 1);
        players_await(players, 2);
        world_sql(banks[MARIA_B], "ALTER USER app@'127.0.0.1' IDENTIFIED BY ''");
    }
}

TEST(test_two_resources_in_one_server)
{
    struct tx_error e;

    player_take(players, MARIA_B, 1);
    assert_int_equal(txn_exec(players->t, "bank_b2", "DELETE FROM accounts WHERE id = 1", 0, NULL, NULL, &e),
                     TX_EDEADLOCK);
    assert_non_null(strstr(e.msg, "another branch of its own"));
    assert_int_equal(txn_rollback(players->t, NULL), TX_OK);
    txn_free(players->t);
}

/* After ROLLBACK TO, PostgreSQL would commit the victim, and its only writing branch needs no coordinator. */
TEST(test_a_victim_cannot_commit_in_one_phase)
{
    struct player *young = &players[1];

    player_take(players, PG_A, 1);
    young->t = kit_begin(players->client);
    assert_int_equal(player_add(young, PG_C, 1, -1), TX_OK);
    assert_int_equal(player_run(young, PG_A, "SAVEPOINT s"), TX_OK);
    player_give(players, PG_C, 1);
    assert_int_equal(player_add(young, PG_A, 1, 1), TX_EDEADLOCK);
    assert_int_equal(player_run(young, PG_A, "ROLLBACK TO s"), TX_OK);
    player_finish(young);
    pthread_join(players->thread, NULL);
    assert_int_equal(young->rc, TX_EDEADLOCK);
    assert_int_equal(players->rc, TX_OK);
}

TEST(test_operators_see_open_transactions_and_the_cycle)
{
    char key[WORLD_PATH_SIZE], line[2 * KIT_ID_SIZE];
    struct world_process *leader = kit.node[kit_await_group(&kit)];

    player_take(&players[0], PG_A, 41);
    player_take(&players[1], MARIA_B, 42);
    assert_int_equal(txn_set_name(players->t, "order 7"), TX_OK);
    kit_await_admin(&kit, WORLD_ARGS("transactions", "--resource", "bank_a"), 0, "order 7");
    kit_assert_admin(&kit, WORLD_ARGS("show", players->id), 0, "keeps its locks");
    player_give(&players[0], MARIA_B, 42);
    player_give(&players[1], PG_A, 41);
    snprintf(line, sizeof line, "victim=%s", players_await(players, 2)->id);
    assert_true(world_process_logged(leader, line) && world_process_logged(leader, "WHERE id = 41"));
    kit_assert_admin(&kit, WORLD_ARGS("deadlocks"), 0, "WHERE id = 42");
    kit_assert_admin(&kit, WORLD_ARGS("deadlocks"), 0, "order 7");
    kit_assert_admin(
        &kit, WORLD_ARGS("--identity", world_identity(kit.world, "observer", key), "--json", "deadlocks"), 0,
        "\"statement\":\tnull");
    kit_await_admin(&kit, WORLD_ARGS("transactions"), 0, "No transaction");
}

static void *insert_slowly_and_wait(void *arg)
{
    static const struct txn_statement both[] = {
        {.resource = "bank_a", .text = "UPDATE accounts SET balance = balance WHERE id = 1"},
        {.resource = "bank_b", .text = "INSERT INTO counted (n) SELECT SLEEP(IF(seq = 2, 3, 0)) FROM two"}};
    struct player *p = arg;

    p->rc = txn_exec_all(p->t, both, 2, 0, &p->error);
    txn_free(p->t);
    return NULL;
}

static bool has_inserted(void *bank)
{
    return world_sql_number(bank, "SELECT AUTO_INCREMENT FROM information_schema.TABLES"
                                  " WHERE TABLE_NAME = 'counted'") > 1;
}

/* The slow INSERT holds the table's AUTO-INC lock, but only until the statement ends. */
TEST(test_a_lock_that_ends_with_its_statement_makes_no_victim)
{
    world_sql(banks[MARIA_B], "CREATE TABLE counted (id int AUTO_INCREMENT PRIMARY KEY, n int);"
                              "CREATE TABLE two (seq int PRIMARY KEY); INSERT INTO two VALUES (1), (2)");
    player_take(&players[0], PG_A, 1);
    player_begin(&players[1]);
    assert_int_equal(pthread_create(&players[1].thread, NULL, insert_slowly_and_wait, &players[1]), 0);
    assert_true(world_wait(KIT_SETTLE_MS, has_inserted, banks[MARIA_B]));
    assert_int_equal(player_run(players, MARIA_B, "INSERT INTO counted (n) VALUES (1)"), TX_OK);
    txn_free(players->t);
    pthread_join(players[1].thread, NULL);
    assert_int_equal(players[1].rc, TX_OK);
}

/* mysql_change_user() frees the connection's user and password, perhaps while another thread cancels. */
TEST(test_cancelling_does_not_read_the_applications_connection)
{
    player_take(&players[0], MARIA_B, 1);
    players[1].t = kit_begin(players->client);
    assert_int_equal(player_add(&players[1], PG_A, 1, -1), TX_OK);
    assert_int_equal(player_enlist(&players[1], MARIA_B), TX_OK);
    players[1].my->user[0] = '?';
    player_give(&players[0], PG_A, 1);
    player_give(&players[1], MARIA_B, 1);
    players_await(players, 2);
}

static bool logs_unreadable_waits(void *agent)
{
    return world_process_logged(agent, "event=waits_unreadable") &&
           world_process_logged(agent, "view pg_locks");
}

TEST(test_an_agent_says_why_it_cannot_read_waits)
{
    bool is_logged;

    world_sql(banks[PG_A], "REVOKE SELECT ON pg_locks FROM PUBLIC");
    start_ring("ac");
    is_logged = world_wait(KIT_SETTLE_MS, logs_unreadable_waits, kit.agent[PG_A]);
    world_sql(banks[PG_A], "GRANT SELECT ON pg_locks TO PUBLIC");
    players_await(players, 2);
    assert_true(is_logged);
}

static uint64_t queue_ends_ms;

/* All players lock in the same order, and each waits for longer than deadlock_timeout. */
static void *stand_in_queue(void *arg)
{
    struct player *p = arg;

    while (p->rc == TX_OK && world_now_ms() < queue_ends_ms &&
           (p->rc = txn_begin(p->client, &p->t, NULL)) == TX_OK) {
        p->enlisted = 0;
        (void)player_add(p, PG_C, 1 + (int)(p - players), -2);
        (void)player_add(p, PG_A, 1 + (int)(p - players) / 2, 1);
        (void)player_add(p, MARIA_B, 1, 1);
        world_sleep_ms(300);
        player_finish(p);
    }
    return NULL;
}

TEST(test_a_queue_has_no_victim)
{
    const char *seconds = getenv("ASSENT_QUEUE_SECONDS");

    for (unsigned i = 0; i < PLAYERS; i++) {
        players[i].remote = i;
        player_begin(&players[i]);
        txn_free(players[i].t);
    }
    queue_ends_ms = world_now_ms() + 1000 * (seconds != NULL ? strtoull(seconds, NULL, 10) : 3);
    for (int i = 0; i < PLAYERS; i++)
        assert_int_equal(pthread_create(&players[i].thread, NULL, stand_in_queue, &players[i]), 0);
    kit_await_admin(&kit, WORLD_ARGS("transactions"), 0, " open ");
    for (int i = 0; i < PLAYERS; i++)
        pthread_join(players[i].thread, NULL);
    for (int i = 0; i < PLAYERS; i++)
        assert_int_equal(players[i].rc, TX_OK);
}

static uint64_t clients_requests(unsigned node)
{
    cJSON *status = world_admin_json(
        kit.world, WORLD_ARGS("--coordinators", world_node_address(kit.world, node), "status"), NULL);
    const cJSON *counters = cJSON_GetObjectItem(status, "counters");
    uint64_t n = json_number(cJSON_GetObjectItem(counters, "requests"), 0) -
                 json_number(cJSON_GetObjectItem(counters, "agent_requests"), 0);

    cJSON_Delete(status);
    return n;
}

/* The allowance is for opening the client, and for heartbeats and resent requests, which depend on time. */
TEST(test_a_commit_stays_one_request)
{
    enum { COMMITS = 100, OPENING = 5 };
    unsigned leader = kit_await_group(&kit);
    uint64_t began_ms = world_now_ms(), before = clients_requests(leader), n;

    for (int i = 0; i < COMMITS; i++) {
        player_take(players, PG_A, 1);
        assert_int_equal(player_add(players, PG_C, 1, 1), TX_OK);
        kit_commit(players->t, TXN_COMPLETED);
    }
    n = clients_requests(leader) - before;
    print_message("# %u requests for %d commits\n", (unsigned)n, COMMITS);
    assert_in_range(n, COMMITS, COMMITS + OPENING + (world_now_ms() - began_ms) / 100);
}

/* A stopped agent keeps the first leader from completing the cycle. */
TEST(test_the_leader_dies_during_detection)
{
    unsigned leader = kit_await_group(&kit);

    world_process_signal(kit.agent[MARIA_B], SIGSTOP);
    start_ring("ab");
    kit_await_admin(&kit, WORLD_ARGS("transactions"), 0, players[1].id);
    world_process_kill(kit.node[leader]);
    world_process_signal(kit.agent[MARIA_B], SIGCONT);
    kit_assert_admin(&kit, WORLD_ARGS("deadlocks"), 0, players_await(players, 2)->id);
}
