/* test_removal: the manual's commands remove Assent from each kind of database, and keep the user's data. */
#include <stdio.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/manual.h"

/* Commits in every resource, so that each has traces of Assent, and then stops the agents. */
FIXTURE(use_and_stop)
{
    tx_client *client;
    txn *t;

    kit_open(&kit, "removal", &(struct kit_options){.mariadb = true, .redis = true});
    client = kit_default_client(&kit);
    t = kit_begin(client);
    for (int i = 0; i < 2; i++)
        assert_int_equal(txn_exec(t, world_server_name(kit.bank[i]),
                                  "UPDATE accounts SET balance = 7 WHERE id = 1", 0, NULL, NULL, NULL),
                         TX_OK);
    assert_int_equal(txn_exec(t, "jobs", "LPUSH", 2, WORLD_ARGS("mail", "4711"), NULL, NULL), TX_OK);
    kit_commit(t, TXN_COMPLETED);
    tx_client_close(client);
    world_process_stop(kit.agent[0]);
    world_process_stop(kit.agent[1]);
    world_process_stop(kit.redis_agent);
}

SUITE(.open = use_and_stop, .close = close_kit);

static void follow(const char *heading, const char *const *words)
{
    manual_follow(&(struct manual){.world = kit.world, .page = "docs/operations/resources.md", .words = words},
                  heading);
}

/* `traces` is a query that counts Assent's objects and grants. */
static void assert_removes(struct world_server *s, const char *heading, const char *const *words,
                           const char *traces)
{
    assert_true(world_sql_number(s, "%s", traces) >= 2);
    follow(heading, words);
    assert_int_equal(world_sql_number(s, "%s", traces), 0);
    assert_int_equal(world_sql_number(s, "SELECT balance FROM accounts WHERE id = 1"), 7);
}

TEST(test_postgresql)
{
    const char *admin = world_hosting() == WORLD_SELF_HOSTED ? "postgres" : "dbadmin";
    char conninfo[WORLD_PATH_SIZE], client[2 * WORLD_PATH_SIZE];

    snprintf(client, sizeof client, "psql -X '%s'", world_server_conninfo(kit.bank[0], admin, conninfo));
    assert_removes(kit.bank[0], "In each PostgreSQL database",
                   WORLD_ARGS("sudo -iu postgres psql bank", client),
                   "SELECT num_nonnulls(to_regnamespace('assent'), to_regrole('assent_agent'))");
}

TEST(test_mariadb_or_mysql)
{
    char program[WORLD_PATH_SIZE], client[2 * WORLD_PATH_SIZE];

    snprintf(client, sizeof client, "'%s' --no-defaults -h 127.0.0.1 -P %u -u root",
             world_server_program(kit.bank[1], "mysql", program), world_server_port(kit.bank[1]));
    assert_removes(kit.bank[1], "In MySQL or MariaDB",
                   WORLD_ARGS("sudo mysql", client, "@localhost", "@127.0.0.1"),
                   "SELECT (SELECT count(*) FROM information_schema.schemata WHERE schema_name = 'assent')"
                   " + (SELECT count(*) FROM mysql.user WHERE user = 'assent_agent')"
                   " + (SELECT count(*) FROM mysql.tables_priv WHERE db = 'assent')"
                   " + (SELECT count(*) FROM mysql.procs_priv WHERE db = 'assent')");
}

TEST(test_redis)
{
    char client[64];

    snprintf(client, sizeof client, "redis-cli -p %u", world_server_port(kit.redis));
    world_redis_do(kit.redis, "ACL SETUSER assent_agent on");
    assert_true(world_redis_number(kit.redis, "DBSIZE") > 1);
    follow("In Redis", WORLD_ARGS("redis-cli", client));
    assert_int_equal(world_redis_number(kit.redis, "DBSIZE"), 1);
    assert_int_equal(world_redis_number(kit.redis, "LLEN mail"), 1);
    assert_false(world_redis_says(kit.redis, "ACL USERS", "assent_agent"));
}
