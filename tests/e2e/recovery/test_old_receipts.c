/* test_old_receipts: agents return after more time than receipts are kept. The leader must get to check the
 * last commits before their receipts are deleted. One test covers both kinds, because the deletion takes a
 * while. */
#include <unistd.h>

#include "tests/lib/kits/banks_kit.h"

KIT(.mariadb = true, .redis = true);

/* Pauses between the commits, so that the leader asks for each one (references.h). */
static void commit_in_mariadb(tx_client *client, int n)
{
    PGconn *pg = kit_connect(&kit, 0);
    MYSQL *my = kit_connect_mariadb(world_server_port(kit.bank[1]));

    for (int i = 0; i < n; i++) {
        txn *t = kit_begin(client);

        kit_enlist(t, "bank_a", pg);
        kit_exec(pg, "SELECT pg_sleep(0.03); UPDATE accounts SET balance = balance - 1 WHERE id = 1");
        assert_int_equal(txn_enlist_mariadb(t, "bank_b", my, NULL), TX_OK);
        assert_int_equal(mysql_query(my, "UPDATE accounts SET balance = balance + 1 WHERE id = 1"), 0);
        kit_commit(t, TXN_COMPLETED);
    }
    mysql_close(my);
    PQfinish(pg);
}

static void commit_in_redis(tx_client *client)
{
    txn *t = kit_begin(client);

    assert_int_equal(txn_exec(t, "bank_a", "UPDATE accounts SET balance = balance", 0, NULL, NULL, NULL),
                     TX_OK);
    assert_int_equal(txn_exec(t, "jobs", "INCR", 1, WORLD_ARGS("n"), NULL, NULL), TX_OK);
    kit_commit(t, TXN_COMPLETED);
}

static long long count_old_in_mariadb(void)
{
    return world_sql_number(
        kit.bank[1], "SELECT COUNT(*) FROM assent.receipt WHERE gid <> '' AND at < NOW() - INTERVAL 8 DAY");
}

/* Runs doctor, which makes the leader check each server for lost commits. */
static void assert_no_alarm(void)
{
    kit_await_agents(&kit);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "");
}

/* Backdates only the receipts that are written after the agent's death. The leader may have recorded the true
 * time of an earlier one, and would take its early deletion for a lost commit. */
static void leave_mariadb(tx_client *client)
{
    world_process_kill(kit.agent[1]);
    world_sql(kit.bank[1], "CREATE TABLE earlier AS SELECT gid FROM assent.receipt");
    commit_in_mariadb(client, 40);
    world_sql(kit.bank[1],
              "UPDATE assent.receipt SET at = at - INTERVAL 9 DAY WHERE gid NOT IN (SELECT gid FROM earlier)");
}

/* The agent dies right after a commit. The cutoff covers the position, as it would after a real absence. */
static void leave_redis(tx_client *client)
{
    commit_in_redis(client);
    commit_in_redis(client);
    world_process_kill(kit.redis_agent);
    world_redis_do(kit.redis, "EVAL %s 1 assent:jobs:receipts",
                   "for _, gid in ipairs(redis.call('LRANGE', 'assent:jobs:expiry', 0, -1)) do "
                   "local time = string.match(redis.call('HGET', KEYS[1], gid), '%d+') "
                   "redis.call('HSET', 'assent:jobs:meta', 'cutoff', time) "
                   "redis.call('HSET', KEYS[1], gid, '1000 committed') end");
}

TEST(test_returning_agents_raise_no_alarm_and_delete_later)
{
    tx_client *client = kit_default_client(&kit);

    commit_in_mariadb(client, 1);
    tx_client_close(client); /* reports the commit */
    client = kit_default_client(&kit);
    commit_in_redis(client);
    assert_no_alarm();
    leave_redis(client);
    leave_mariadb(client);
    tx_client_close(client);

    world_process_start_ready(kit.redis_agent, NULL);
    world_process_start_ready(kit.agent[1], NULL);
    UNTIL (count_old_in_mariadb() == 0 && world_redis_number(kit.redis, "HLEN assent:jobs:receipts") == 0,
           4 * KIT_SETTLE_MS)
        usleep(100000);
    assert_no_alarm();
}
