/* test_access: the agent can finish branches although its server is full, or sessions wait behind those
 * branches. If the server refuses its logins, txadmin says so, and its advice works. */
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/db/mariadb.h"
#include "tests/lib/kits/banks_kit.h"

enum kind { POSTGRESQL, MARIADB, REDIS, KINDS };
enum { DONE = 0, FINDINGS = 3 };
enum { MAX_CONNECTIONS = 14, POOL_SIZE = 16, RIVALS = 12, SQL_SIZE = 512 };
/* The agent's user always has a limit, because MariaDB and MySQL count only the sessions that began under one.
 * MariaDB also stops counting a session that was reset. */
enum { AMPLE = 1000 };

#define ADD "UPDATE accounts SET balance = balance + 1 WHERE id = 1"

static struct world_server *servers[KINDS];
static struct world_process *agent;
static tx_client *client;

/* Servers and the agent */

static const char *resource(enum kind k)
{
    return world_server_name(servers[k]);
}

static const char *password_file(void)
{
    static char path[WORLD_PATH_SIZE];

    snprintf(path, sizeof path, "%s/password", world_dir(kit.world));
    return path;
}

static void store_password(const char *password)
{
    int fd = open(password_file(), O_WRONLY | O_CREAT | O_TRUNC, 0600);

    assert_int_equal(dprintf(fd, "%s\n", password), strlen(password) + 1);
    close(fd);
}

static void require_password(const char *password)
{
    world_sql(servers[POSTGRESQL],
              "SET password_encryption = 'scram-sha-256'; ALTER ROLE assent_agent PASSWORD '%s'", password);
    world_sql(servers[MARIADB], "ALTER USER assent_agent@'127.0.0.1' IDENTIFIED BY '%s'", password);
    world_redis_do(servers[REDIS], "ACL SETUSER assent_agent on resetpass >%s ~* &* +@all", password);
}

static void limit_agent(enum kind k, long long connections)
{
    if (k == POSTGRESQL)
        world_sql(servers[k], "ALTER ROLE assent_agent CONNECTION LIMIT %lld", connections);
    else
        world_sql(servers[k], "ALTER USER assent_agent@'127.0.0.1' WITH MAX_USER_CONNECTIONS %lld",
                  connections);
}

static void format_settings(const char *password_path, char settings[KINDS][2 * WORLD_PATH_SIZE])
{
    for (enum kind k = 0; k < KINDS; k++)
        snprintf(settings[k], sizeof *settings,
                 "--resource.%s=%s host=127.0.0.1 port=%u user=assent_agent password_file=%s %s", resource(k),
                 world_server_kind(servers[k]), world_server_port(servers[k]), password_path,
                 k == REDIS ? "" : "dbname=bank");
}

FIXTURE(open_world)
{
    char limit[32], settings[KINDS][2 * WORLD_PATH_SIZE];

    snprintf(limit, sizeof limit, "max_connections=%d", MAX_CONNECTIONS);
    kit.world = world_new(&(struct world_options){.name = "access", .no_fsync = true, .fail = kit_fail});
    servers[POSTGRESQL] =
        world_server_new(kit.world, "pg", &(struct world_server_options){.settings = WORLD_ARGS(limit)});
    servers[MARIADB] = world_server_new(kit.world, "maria", &(struct world_server_options){.mariadb = true});
    servers[REDIS] = world_redis_new(kit.world, "redis", NULL);
    world_server_let_in(servers[POSTGRESQL], "host all assent_agent all scram-sha-256");
    world_accounts(servers[POSTGRESQL], 1, 0);
    world_accounts(servers[MARIADB], 1, 0);
    require_password("first");
    store_password("first");
    kit.coordinator = world_coordinator_new(kit.world, "txcoordd", NULL);
    world_process_start_ready(kit.coordinator, NULL);
    format_settings(password_file(), settings);
    agent = world_agent_new(kit.world, "agent", NULL, 0, WORLD_ARGS(settings[0], settings[1], settings[2]));
}

static void open_client(void)
{
    client = kit_open_client(kit.world, (struct tx_client_options){.connect_timeout_ms = KIT_SETTLE_MS});
}

static void await_logged(const char *before, enum kind k, const char *rest)
{
    char text[128];

    snprintf(text, sizeof text, "%sresource=%s %s", before, resource(k), rest);
    world_process_await(agent, text, KIT_SETTLE_MS);
}

FIXTURE(set_up)
{
    limit_agent(POSTGRESQL, AMPLE);
    limit_agent(MARIADB, AMPLE);
    world_process_start_ready(agent, NULL);
    for (enum kind k = 0; k < KINDS; k++)
        await_logged("", k, "standing=primary");
    open_client();
}

FIXTURE(tear_down)
{
    tx_client_close(client);
    if (world_process_running(agent))
        assert_int_equal(world_process_stop(agent), 0);
}

static long long count_agent_sessions(enum kind k)
{
    return world_sql_number(servers[k], "SELECT count(*) FROM %s = 'assent_agent'",
                            k == POSTGRESQL ? "pg_stat_activity WHERE usename"
                                            : "information_schema.PROCESSLIST WHERE USER");
}

/* Transactions */

/* Begins a transaction that changes the row through the agent, and will commit in two phases. */
static int begin_adding(enum kind k, txn **t, struct tx_error *e)
{
    int rc = txn_begin(client, t, e);

    return rc != TX_OK || txn_id(*t) == NULL ? TX_EINVAL : txn_exec(*t, resource(k), ADD, 0, NULL, NULL, e);
}

static int add(enum kind k, struct tx_error *e)
{
    txn *t = NULL;
    int rc = begin_adding(k, &t, e);

    if (rc == TX_OK)
        rc = txn_commit(t, TXN_COMPLETED, e);
    txn_free(t);
    return rc;
}

struct rival {
    pthread_t thread;
    enum kind kind;
    struct tx_error error;
};

static void *rival_run(void *arg)
{
    struct rival *r = arg;

    (void)add(r->kind, &r->error);
    return NULL;
}

/* Returns an id whose session has ended, so that recovery rolls its branches back. */
static struct txid abandon_transaction(void)
{
    txn *t = kit_begin(client);
    struct txid id;

    assert_true(txid_parse(txn_id(t), &id));
    txn_free(t);
    tx_client_close(client);
    open_client();
    return id;
}

static void leave_postgresql_branch(void)
{
    const struct txid id = abandon_transaction();
    char gid[GID_SIZE];

    gid_format(&id, 1, gid);
    world_sql(servers[POSTGRESQL], "SET ROLE app; BEGIN; " ADD "; PREPARE TRANSACTION '%s'", gid);
}

static MYSQL *send_as_root(const char *sql)
{
    MYSQL *my = mysql_init(NULL);

    assert_non_null(
        mysql_real_connect(my, "127.0.0.1", "root", "", "bank", world_server_port(servers[MARIADB]), NULL, 0));
    assert_int_equal(mysql_query(my, "SET innodb_lock_wait_timeout = 600, lock_wait_timeout = 600"), 0);
    assert_int_equal(mysql_send_query(my, sql, strlen(sql)), 0);
    return my;
}

static void await_result(MYSQL *my)
{
    assert_int_equal(mysql_read_query_result(my), 0);
    mysql_close(my);
}

static void leave_mariadb_branch(const struct txid *id)
{
    MYSQL *my = kit_connect_mariadb(world_server_port(servers[MARIADB]));
    char xid[XA_XID_SQL_SIZE], receipt[XA_RECEIPT_SQL_SIZE], xa[3][SQL_SIZE];
    const char *const statements[] = {xa[0], ADD, receipt, xa[1], xa[2]};

    xa_xid_format(id, 1, xid);
    xa_xid_receipt(world_dialect(), id, 1, receipt);
    for (int i = 0; i < 3; i++)
        snprintf(xa[i], sizeof *xa, "XA %s %s", WORLD_ARGS("START", "END", "PREPARE")[i], xid);
    for (size_t i = 0; i < sizeof statements / sizeof *statements; i++)
        assert_int_equal(mysql_query(my, statements[i]), 0);
    mysql_close(my);
}

static void await_mariadb_session(const char *condition)
{
    UNTIL (world_sql_number(servers[MARIADB],
                            "SELECT COUNT(*) FROM information_schema.PROCESSLIST"
                            " WHERE ID <> CONNECTION_ID() AND %s",
                            condition) > 0,
           KIT_SETTLE_MS)
        world_sleep_ms(20);
}

static void await_recovery(enum kind k)
{
    UNTIL (world_prepared_count(servers[k]) == 0, KIT_SETTLE_MS)
        world_sleep_ms(50);
}

SUITE(.open = open_world, .set_up = set_up, .tear_down = tear_down);

/* Full servers */

TEST(test_statements_leave_a_connection_for_the_commit_that_they_wait_for)
{
    for (enum kind k = POSTGRESQL; k <= MARIADB; k++) {
        struct rival rivals[RIVALS];
        struct tx_error e;
        txn *holder;

        assert_int_equal(begin_adding(k, &holder, &e), TX_OK);
        limit_agent(k, 1);
        for (int i = 0; i < RIVALS; i++) {
            rivals[i] = (struct rival){.kind = k};
            assert_int_equal(pthread_create(&rivals[i].thread, NULL, rival_run, &rivals[i]), 0);
        }
        await_logged("event=login_refused ", k, "");
        kit_commit(holder, TXN_COMPLETED);
        for (int i = 0; i < RIVALS; i++) {
            pthread_join(rivals[i].thread, NULL);
            assert_string_equal(rivals[i].error.msg, "");
        }
        assert_int_equal(world_sql_number(servers[k], "SELECT balance FROM accounts"), 1 + RIVALS);
    }
}

TEST(test_a_statement_never_gets_the_only_connection)
{
    struct tx_error e;

    limit_agent(POSTGRESQL, 1);
    UNTIL (count_agent_sessions(POSTGRESQL) == 1, KIT_SETTLE_MS)
        world_sql(servers[POSTGRESQL], "SELECT pg_terminate_backend(max(pid)) FROM pg_stat_activity"
                                       " WHERE usename = 'assent_agent' HAVING count(*) > 1");
    assert_int_equal(add(POSTGRESQL, &e), TX_EUNREACHABLE);
    assert_non_null(strstr(e.msg, "too many connections for role"));
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), FINDINGS, "CONNECTION LIMIT -1");
    world_sql(servers[POSTGRESQL], "ALTER ROLE assent_agent CONNECTION LIMIT -1");
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), DONE, "served by");
    assert_int_equal(add(POSTGRESQL, &e), TX_OK);
}

/* The read-only setting makes the agent look for another server at the same address. */
TEST(test_a_reconnect_keeps_a_connection_to_a_full_server)
{
    limit_agent(POSTGRESQL, 0);
    world_sql(servers[POSTGRESQL], "ALTER ROLE assent_agent SET default_transaction_read_only = on");
    await_logged("event=login_refused ", POSTGRESQL, "");
    leave_postgresql_branch();
    await_recovery(POSTGRESQL);
    world_sql(servers[POSTGRESQL], "ALTER ROLE assent_agent RESET default_transaction_read_only");
}

/* The branches, the spare and the operator's test fill the pool. */
TEST(test_a_user_may_be_limited_to_the_size_of_the_pool)
{
    txn *branches[POOL_SIZE - 2];
    struct tx_error e;

    for (int i = 0; i < POOL_SIZE - 2; i++) {
        branches[i] = kit_begin(client);
        assert_int_equal(txn_exec(branches[i], "maria", "SELECT 1", 0, NULL, NULL, &e), TX_OK);
    }
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "maria"), DONE, "");
    UNTIL (count_agent_sessions(MARIADB) == POOL_SIZE, KIT_SETTLE_MS)
        world_sleep_ms(20);
    limit_agent(MARIADB, POOL_SIZE - 2); /* see AMPLE */
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), DONE, "max_user_connections");
    for (int i = 0; i < POOL_SIZE - 2; i++)
        txn_free(branches[i]);
}

/* Leaves a branch, and fills the server with sessions that wait for it. Then starts the agent. */
static void fill_postgresql(PGconn *waiters[MAX_CONNECTIONS])
{
    int n = 0;

    assert_int_equal(world_process_stop(agent), 0);
    leave_postgresql_branch();
    UNTIL (count_agent_sessions(POSTGRESQL) == 0, KIT_SETTLE_MS)
        world_sleep_ms(20);
    memset(waiters, 0, MAX_CONNECTIONS * sizeof(PGconn *));
    UNTIL (n == MAX_CONNECTIONS - world_sql_number(servers[POSTGRESQL],
                                                   "SELECT sum(setting::int) FROM pg_settings"
                                                   " WHERE name LIKE '%%reserved_connections'"),
           KIT_SETTLE_MS) {
        while ((waiters[n] = world_server_connect(servers[POSTGRESQL], "app")) != NULL)
            assert_int_equal(PQsendQuery(waiters[n++], ADD), 1);
    }
    world_process_start_ready(agent, NULL);
}

static void close_waiters(PGconn *waiters[MAX_CONNECTIONS])
{
    for (int i = 0; i < MAX_CONNECTIONS; i++)
        PQfinish(waiters[i]);
}

/* Runs the SELECT that the advice for a full server contains. */
static void follow_advice(void)
{
    struct world_output o = world_admin(kit.world, WORLD_ARGS("resource", "test", "pg"));
    const char *sql = strstr(o.text, "SELECT ");

    assert_null(strstr(o.text, "start the server"));
    assert_non_null(sql);
    world_sql(servers[POSTGRESQL], "%.*s", (int)strcspn(sql, ";"), sql);
    world_output_release(&o);
}

TEST(test_sessions_that_wait_for_a_branch_have_filled_postgresql)
{
    PGconn *waiters[MAX_CONNECTIONS];

    fill_postgresql(waiters);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), FINDINGS, "connection slots are reserved");
    follow_advice();
    await_recovery(POSTGRESQL);
    close_waiters(waiters);
    if (world_sql_number(servers[POSTGRESQL], "SHOW server_version_num") < 160000)
        return;
    world_sql(servers[POSTGRESQL], "ALTER SYSTEM SET reserved_connections = 2");
    world_server_stop(servers[POSTGRESQL]);
    world_server_start(servers[POSTGRESQL]);
    fill_postgresql(waiters);
    await_recovery(POSTGRESQL);
    close_waiters(waiters);
}

/* Locks */

TEST(test_the_login_does_not_wait_behind_a_backup)
{
    const struct txid id = abandon_transaction();
    MYSQL *waiter, *backup;

    assert_int_equal(world_process_stop(agent), 0);
    leave_mariadb_branch(&id);
    waiter = send_as_root(ADD);
    await_mariadb_session("INFO LIKE 'UPDATE%' AND STATE = 'updating'");
    backup = send_as_root("FLUSH TABLES WITH READ LOCK");
    await_mariadb_session("INFO LIKE 'FLUSH%' AND STATE LIKE 'Waiting%'");
    world_process_start_ready(agent, NULL);
    await_recovery(MARIADB);
    await_result(waiter);
    await_result(backup);
}

/* The branch's receipt holds up an ALTER TABLE, and that holds up all readers of the table. */
static MYSQL *change_receipts(const char *prefix)
{
    char sql[SQL_SIZE];
    MYSQL *my;

    snprintf(sql, sizeof sql, "%s ALTER TABLE assent.receipt COMMENT = 'changed'", prefix);
    my = send_as_root(sql);
    await_mariadb_session("INFO LIKE '%ALTER%' AND (STATE LIKE 'Waiting%' OR STATE LIKE 'Committing%')");
    return my;
}

static int commit_directly(int argc, char **argv)
{
    const struct tx_client_options options = {.session_timeout_ms = 2000};
    MYSQL *my = kit_connect_mariadb((unsigned)atoi(argv[argc - 1]));
    tx_client *c;
    txn *t;

    return my == NULL || tx_client_open(&c, &options, NULL) != TX_OK || txn_begin(c, &t, NULL) != TX_OK ||
           txn_id(t) == NULL || txn_enlist_mariadb(t, "maria", my, NULL) != TX_OK ||
           mysql_query(my, ADD) != 0 || txn_commit(t, TXN_COMPLETED, NULL) != TX_OK;
}

CLIENT("application", commit_directly);

TEST(test_a_commit_does_not_wait_behind_a_change_of_the_receipts)
{
    long long before = world_sql_number(servers[MARIADB], "SELECT balance FROM accounts");
    struct world_process *application;
    char port[16];
    MYSQL *change;

    snprintf(port, sizeof port, "%u", world_server_port(servers[MARIADB]));
    application = world_client_start(kit.world, "application", "ASSENT_CRASH=client.decided=stop",
                                     WORLD_ARGS("application", port));
    kit_await_stop(application);
    world_process_signal(agent, SIGSTOP);
    change = change_receipts("");
    world_process_kill(application);
    world_process_signal(agent, SIGCONT);
    await_recovery(MARIADB);
    await_result(change);
    assert_int_equal(world_sql_number(servers[MARIADB], "SELECT balance FROM accounts"), before + 1);
}

/* A presumed abort needs the check that the server has all commits, which reads the receipts. */
TEST(test_doctor_names_a_lock_on_the_receipts)
{
    const struct txid id = abandon_transaction();
    struct tx_error e;
    MYSQL *change;

    assert_int_equal(add(MARIADB, &e), TX_OK); /* gives the check a commit to look for */
    kit_await_admin(&kit, WORLD_ARGS("transactions"), DONE, "No transaction");
    world_process_signal(agent, SIGSTOP);
    leave_mariadb_branch(&id);
    change = change_receipts("/*M! SET STATEMENT innodb_lock_wait_timeout = 6 FOR */");
    world_process_signal(agent, SIGCONT);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), FINDINGS, "and KILL it");
    world_sql(servers[MARIADB], "KILL %lu", mysql_thread_id(change));
    mysql_close(change);
    await_recovery(MARIADB);
}

/* Refused logins */

static unsigned count_in(const char *text, const char *part)
{
    unsigned n = 0;

    for (; (text = strstr(text, part)) != NULL; text++)
        n++;
    return n;
}

TEST(test_a_changed_password_is_reported_while_old_connections_work)
{
    struct world_output o;

    require_password("second");
    o = world_admin(kit.world, WORLD_ARGS("doctor"));
    assert_int_equal(o.code, FINDINGS);
    assert_int_equal(count_in(o.text, "served by"), KINDS);
    assert_int_equal(count_in(o.text, "password into the agent's password_file"), KINDS);
    world_output_release(&o);
    for (enum kind k = 0; k < KINDS; k++) {
        await_logged("event=login_refused ", k, "");
        kit_assert_admin(&kit, WORLD_ARGS("resource", "test", resource(k)), FINDINGS, "password_file");
    }
    store_password("second");
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), DONE, "served by");
}

/* Returns -1 if doctor finds an error. */
static int count_further_failures(void)
{
    struct world_output o = world_admin(kit.world, WORLD_ARGS("doctor"));
    int n = o.code == DONE ? (int)count_in(o.text, "agent further: a new login fails") : -1;

    world_output_release(&o);
    return n;
}

TEST(test_doctor_tries_a_login_on_each_agent)
{
    char path[WORLD_PATH_SIZE + 8], settings[KINDS][2 * WORLD_PATH_SIZE];
    struct world_process *further;

    snprintf(path, sizeof path, "%s.old", password_file());
    assert_int_equal(link(password_file(), path), 0);
    format_settings(path, settings);
    further = world_agent_new(kit.world, "further", NULL, 0,
                              WORLD_ARGS("--weight=0", settings[0], settings[1], settings[2]));
    world_process_start_ready(further, NULL);
    for (enum kind k = 0; k < KINDS; k++) {
        char text[128];

        snprintf(text, sizeof text, "resource=%s standing=primary", resource(k));
        world_process_await(further, text, KIT_SETTLE_MS);
    }
    assert_int_equal(unlink(password_file()), 0);
    store_password("third");
    require_password("third");
    UNTIL (count_further_failures() == KINDS, KIT_SETTLE_MS)
        world_sleep_ms(50);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(link(password_file(), path), 0);
    UNTIL (count_further_failures() == 0, KIT_SETTLE_MS)
        world_sleep_ms(50);
    store_password("stale");
    kit_await_admin(&kit, WORLD_ARGS("doctor"), FINDINGS, "agent agent: a new login fails");
    store_password("third");
    assert_int_equal(world_process_stop(further), 0);
}

/* This leaves Redis full, so it comes last. */
TEST(test_a_full_server_is_reported_while_old_connections_work)
{
    limit_agent(MARIADB, 1);
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), FINDINGS, "MAX_USER_CONNECTIONS");
    limit_agent(MARIADB, AMPLE);
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), DONE, "served by");
    world_redis_do(servers[REDIS], "CONFIG SET maxclients 1");
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), FINDINGS, "raise maxclients with CONFIG SET");
}
