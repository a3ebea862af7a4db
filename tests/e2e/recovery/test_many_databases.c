/* test_many_databases: a snapshot and a restore point of 300 databases under load, and a restore from that
 * point. The databases take 5 GB, so only `make test-many-databases` runs it. */
#include "tests/lib/kits/points_kit.h"

enum {
    TENANTS = 300,
    SERVERS = 2, /* neighbouring tenants are on different servers */
    BATCH = 60,  /* the tenants of an agent, and of a wide transaction */
    AGENTS = TENANTS / BATCH,
    PATIENCE_MS = 120000,
};

static struct world_server *servers[SERVERS];
static struct world_process *agents[AGENTS], *node;

/* Returns a static buffer. */
static const char *tenant_name(int tenant)
{
    static char name[32];

    snprintf(name, sizeof name, "tenant_%03d", tenant % TENANTS);
    return name;
}

/* The servers' ports are in the environment, so that clients have them too. */
static const char *const port_variables[SERVERS] = {"EVEN_PORT", "ODD_PORT"};

static PGconn *tenant_connect(int tenant)
{
    PGconn *conn = PQsetdbLogin("127.0.0.1", getenv(port_variables[tenant % SERVERS]), NULL, NULL,
                                tenant_name(tenant), "app", NULL);

    assert_int_equal(PQstatus(conn), CONNECTION_OK);
    return conn;
}

/* Clients */

static tx_client *open_patient_client(void)
{
    return kit_open_client(NULL, (struct tx_client_options){.coordinators = getenv("ASSENT_COORDINATORS"),
                                                            .session_timeout_ms = 10 * PATIENCE_MS,
                                                            .transaction_timeout_ms = 10 * PATIENCE_MS});
}

/* Runs the statement in `n` tenants, in one transaction. */
static void commit_in(tx_client *client, int first, int n, const char *sql)
{
    txn *t = kit_begin(client);
    PGconn *conns[BATCH];

    for (int i = 0; i < n; i++) {
        conns[i] = tenant_connect(first + i);
        kit_enlist(t, tenant_name(first + i), conns[i]);
        kit_exec(conns[i], sql);
    }
    kit_commit(t, TXN_COMPLETED);
    for (int i = 0; i < n; i++)
        PQfinish(conns[i]);
}

static int run_batch(int argc, char **argv)
{
    tx_client *client = open_patient_client();

    assert_int_equal(argc, 3);
    commit_in(client, atoi(argv[1]), BATCH, argv[2]);
    tx_client_close(client);
    return 0;
}

CLIENT("batch", run_batch);

/* Each transaction adds a receipt to both servers. */
static int run_load(int argc, char **argv)
{
    tx_client *client = open_patient_client();

    (void)argc;
    (void)argv;
    for (int i = 0; i < 1000000; i++) {
        commit_in(client, i, SERVERS, "INSERT INTO receipts VALUES ('load')");
        if (i == 0)
            fputs("the load runs\n", stderr);
    }
    tx_client_close(client);
    return 0;
}

CLIENT("load", run_load);

/* Writes a receipt in every tenant. `crash` kills the clients, or is NULL. */
static void write_everywhere(const char *receipt, const char *crash)
{
    for (int i = 0; i < TENANTS; i += BATCH) {
        char first[16], sql[64];
        struct world_process *client;

        snprintf(first, sizeof first, "%d", i);
        snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", receipt);
        client = world_client_start(kit.world, receipt, crash, WORLD_ARGS("batch", first, sql));
        assert_int_equal(world_process_wait(client, PATIENCE_MS), crash != NULL ? -SIGKILL : 0);
    }
}

/* The installation */

static void run_on_data(const struct world_server *s, const char *script)
{
    struct world_process *p =
        world_process_new(kit.world, "shell", WORLD_ARGS("/bin/sh", "-ec", script, "sh", s->data));

    world_process_start(p, NULL);
    assert_int_equal(world_process_wait(p, PATIENCE_MS), 0);
}

/* Creates the server's tenants, and takes its base backup. */
static void open_server(int number)
{
    const struct world_server_options options = {
        .max_prepared_transactions = 2 * TENANTS,
        .settings = WORLD_ARGS("max_connections=800", "wal_keep_size=1GB", "autovacuum=off")};
    struct world_server *s = world_server_new(kit.world, number == 0 ? "even" : "odd", &options);
    char port[16], settings[WORLD_PATH_SIZE];

    servers[number] = s;
    snprintf(port, sizeof port, "%u", s->port);
    setenv(port_variables[number], port, 1);
    world_sql(s, "SET ROLE app; CREATE TABLE receipts (name text)");
    for (int i = number; i < TENANTS; i += SERVERS) {
        world_sql(s, "CREATE DATABASE %s TEMPLATE bank OWNER app STRATEGY file_copy", tenant_name(i));
        snprintf(settings, sizeof settings, "host=127.0.0.1 port=%s user=assent_agent dbname=%s", port,
                 tenant_name(i));
        cJSON_Delete(txadmin_answer(WORLD_ARGS("resource", "add", tenant_name(i), "postgresql", settings)));
    }
    world_server_stop(s);
    run_on_data(s, "cp -a \"$1\" \"$1.base\"");
    world_server_start(s);
}

static void start_agents(void)
{
    for (int i = 0; i < AGENTS; i++)
        world_process_start_ready(agents[i], NULL);
    UNTIL (world_resources_up(kit.world, NULL) == TENANTS, PATIENCE_MS)
        world_sleep_ms(500);
}

FIXTURE(open_fleet)
{
    kit.world =
        world_new(&(struct world_options){.name = "many_databases", .no_fsync = true, .fail = kit_fail});
    setenv("HOME", world_dir(kit.world), 1);
    node = world_node_new(kit.world, 1, true, WORLD_ARGS("--deadlock_timeout=1h"));
    world_node_begin(kit.world, node, 1);
    for (int i = 0; i < SERVERS; i++)
        open_server(i);
    for (int i = 0; i < AGENTS; i++) {
        char name[32], list[BATCH * 32];
        size_t at = 0;

        for (int k = 0; k < BATCH; k++)
            at += (size_t)snprintf(list + at, sizeof list - at, ",%s", tenant_name(i * BATCH + k));
        snprintf(name, sizeof name, "agent_%d", i);
        agents[i] =
            world_agent_new(kit.world, name, NULL, 0, WORLD_ARGS("--serve", list + 1, "--scan_interval=10s"));
    }
    start_agents();
}

/* The restore */

/* The old server's pg_wal serves as the archive. */
static void restore_server(struct world_server *s, const char *target)
{
    world_sql(s, "ALTER SYSTEM SET restore_command = 'cp %s.wal/%%f %%p'", s->data);
    world_sql(s, "ALTER SYSTEM SET recovery_target_name = '%s'", target);
    world_sql(s, "ALTER SYSTEM SET recovery_target_action = promote");
    world_server_kill(s);
    run_on_data(s, "mv \"$1/pg_wal\" \"$1.wal\"; mv \"$1/postgresql.auto.conf\" \"$1.base\";"
                   "rm -r \"$1\"; mv \"$1.base\" \"$1\"; touch \"$1/recovery.signal\"");
    world_server_start(s);
    UNTIL (world_sql_number(s, "SELECT pg_is_in_recovery()::int") == 0, PATIENCE_MS)
        world_sleep_ms(POLL_MS);
    assert_true(world_server_logged(s, "recovery stopping at restore point"));
    assert_true(world_prepared_count(s) >= TENANTS / SERVERS);
}

static void restore_fleet(const cJSON *point)
{
    const char *target = json_text(point, "target");

    world_process_kill(node);
    for (int i = 0; i < AGENTS; i++)
        world_process_kill(agents[i]);
    for (int i = 0; i < SERVERS; i++)
        restore_server(servers[i], target);
    world_node_wipe(kit.world, 1);
    node = world_process_make(kit.world, "restored", (const char *const *)node->argv,
                              WORLD_ARGS("--restore", json_text(point, "ledger"), "--restore_point", target));
    world_process_start_ready(node, NULL);
    kit_assert_admin(&kit, WORLD_ARGS("confirm-restore", "--yes"), 0, "the original group is gone");
    start_agents();
    assert_true(world_wait_nothing_prepared(kit.world, PATIENCE_MS));
    kit_await_admin(&kit, WORLD_ARGS("transactions", "--json"), 0, "\"transactions\":\t[]");
}

static void assert_receipts(void)
{
    int of_load[SERVERS] = {0};

    for (int i = 0; i < TENANTS; i++) {
        PGconn *conn = tenant_connect(i);
        PGresult *r = PQexec(conn, "SELECT string_agg(name, ' ') FILTER (WHERE name <> 'load'),"
                                   " count(*) FILTER (WHERE name = 'load') FROM receipts");

        assert_int_equal(PQntuples(r), 1);
        assert_string_equal(PQgetvalue(r, 0, 0), "decided");
        of_load[i % SERVERS] += atoi(PQgetvalue(r, 0, 1));
        PQclear(r);
        PQfinish(conn);
    }
    assert_true(of_load[0] > 0);
    assert_int_equal(of_load[0], of_load[1]);
}

SUITE(.set_up = open_fleet, .tear_down = close_kit);

TEST(test_300_databases_return_to_their_point)
{
    struct world_process *load = world_client_start(kit.world, "load", NULL, WORLD_ARGS("load"));
    cJSON *point;

    world_process_await(load, "the load runs", PATIENCE_MS);
    kit_assert_admin(&kit, WORLD_ARGS("snapshot", PATIENT, "--", "echo", "{resource}", "{snapshot}"), 0,
                     tenant_name(TENANTS - 1));
    write_everywhere("undecided", "ASSENT_CRASH=client.all_prepared=kill");
    write_everywhere("decided", "ASSENT_CRASH=client.decided=kill");
    point = txadmin_answer(WORLD_ARGS("restore-point", "fleet", PATIENT));
    assert_int_equal(cJSON_GetArraySize(json_member(point, "resources")), TENANTS);
    print_message("commits paused for %u ms\n", (unsigned)json_number(json_member(point, "pause_ms"), 0));
    write_everywhere("later", NULL);
    assert_true(world_process_running(load));
    world_process_kill(load);
    restore_fleet(point);
    assert_receipts();
    cJSON_Delete(point);
}
