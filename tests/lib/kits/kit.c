/* kit: starts and resets the kit's servers and daemons, and checks the banks. */
#include "tests/lib/kits/kit.h"

#include <cjson/cJSON.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/net/keys.h"
#include "tests/lib/world/world_internal.h"

enum { KIT_FLAGS = 16 };

void kit_fail(const char *message)
{
    fail_msg("%s", message);
}

static void open_bank(struct kit *k, int i, const struct kit_options *o)
{
    static const char *const names[2] = {"bank_a", "bank_b"};
    const struct world_server_options options = {
        .mariadb = o->mariadb, .settings = o->settings, .dialect = o->dialect};

    k->bank[i] = world_server_new(k->world, names[i], i == 1 ? &options : NULL);
    world_accounts(k->bank[i], KIT_ACCOUNTS, KIT_BALANCE);
    world_sql(k->bank[i], world_server_is_mariadb(k->bank[i])
                              ? "CREATE TABLE receipts (name varchar(100) PRIMARY KEY)"
                              : "SET ROLE app;"
                                "CREATE TABLE receipts (name text PRIMARY KEY);"
                                "CREATE TABLE checked (id int UNIQUE DEFERRABLE INITIALLY DEFERRED)");
}

/* Groups of coordinators */

/* Returns the group's flags, plus the node's own keys file if it has one. */
static const char *const *node_flags(struct kit *k, unsigned id, const char *flags[KIT_FLAGS + 3],
                                     char keys[WORLD_PATH_SIZE])
{
    size_t n = 0;

    for (; k->flags != NULL && k->flags[n] != NULL && n < KIT_FLAGS; n++)
        flags[n] = k->flags[n];
    flags[n] = flags[n + 2] = NULL;
    if (k->late_keys) {
        flags[n] = "--keys";
        flags[n + 1] = world_node_keys(k->world, id, keys);
    }
    return flags;
}

void kit_new_node(struct kit *k, unsigned id, bool listed)
{
    const char *flags[KIT_FLAGS + 3];
    char keys[WORLD_PATH_SIZE];

    k->node[id] = world_node_new(k->world, id, listed, node_flags(k, id, flags, keys));
    if (k->disk_bytes > 0)
        world_node_disk(k->world, id, k->disk_bytes);
    if (k->watched)
        world_process_watch(k->node[id]);
}

void kit_add_node(struct kit *k, unsigned id)
{
    char name[16], text[KEY_TEXT_SIZE];

    snprintf(name, sizeof name, "node_%u", id);
    if (k->late_keys)
        kit_assert_admin(
            k, WORLD_ARGS("key", "add", name, "coordinator", world_public_key(k->world, name, text)), 0, name);
    world_node_add(k->world, k->node[id], id);
}

static void open_group(struct kit *k, unsigned n)
{
    k->n_nodes = n;
    for (unsigned id = 1; id <= n; id++)
        kit_new_node(k, id, true);
    world_node_begin(k->world, k->node[1], 1);
    for (unsigned id = 2; id <= n; id++)
        kit_add_node(k, id);
}

static bool group_is_whole(void *arg)
{
    struct kit *k = arg;

    return world_group_leader(k->world, k->n_nodes) != 0;
}

unsigned kit_await_group(struct kit *k)
{
    unsigned leader = 0;

    if (!world_wait(KIT_SETTLE_MS, group_is_whole, k))
        fail_msg("the group of %u nodes is not whole again", k->n_nodes);
    while (leader == 0)
        leader = world_group_leader(k->world, k->n_nodes);
    return leader;
}

void kit_assert_admin(struct kit *k, const char *const *args, int code, const char *part)
{
    struct world_output o = world_admin(k->world, args);

    if (o.code != code || (strstr(o.text, part) == NULL && strstr(o.error, part) == NULL)) {
        fprintf(stderr, "%s%s", o.text, o.error); /* cmocka cuts long messages short */
        fail_msg("txadmin %s %s: exit code %d, not %d with \"%s\"", args[0], args[1] != NULL ? args[1] : "",
                 o.code, code, part);
    }
    world_output_release(&o);
}

struct answer {
    struct kit *kit;
    const char *const *args;
    int code;
    const char *part;
};

static bool is_answered(void *arg)
{
    const struct answer *a = arg;
    struct world_output o = world_admin(a->kit->world, a->args);
    bool yes = o.code == a->code && (strstr(o.text, a->part) != NULL || strstr(o.error, a->part) != NULL);

    world_output_release(&o);
    return yes;
}

void kit_await_admin(struct kit *k, const char *const *args, int code, const char *part)
{
    struct answer a = {k, args, code, part};

    if (!world_wait(KIT_SETTLE_MS, is_answered, &a))
        kit_assert_admin(k, args, code, part);
}

static bool is_forgotten(struct kit *k, const char *id)
{
    int code;
    cJSON *answer = world_admin_json(k->world, WORLD_ARGS("show", id), &code);
    bool is_past = cJSON_HasObjectItem(cJSON_GetObjectItem(answer, "transaction"), "from_history");

    cJSON_Delete(answer);
    return code == 1 || is_past;
}

void kit_await_forgotten(struct kit *k, const char *id)
{
    UNTIL (is_forgotten(k, id), KIT_SETTLE_MS)
        world_sleep_ms(20);
}

static bool nothing_is_left(void *arg)
{
    struct kit *k = arg;
    int code;
    cJSON *answer = world_admin_json(k->world, WORLD_ARGS("resolve", "--all", "--yes"), &code), *t;

    cJSON_ArrayForEach(t, cJSON_GetObjectItem(answer, "transactions"))
    {
        const char *id = cJSON_GetStringValue(cJSON_GetObjectItem(t, "id"));
        const char *action = cJSON_GetStringValue(cJSON_GetObjectItem(t, "action"));
        bool is_whole =
            strstr(cJSON_GetStringValue(cJSON_GetObjectItem(t, "reason")), "in every resource") != NULL;

        if (strcmp(action, "look") == 0)
            kit_assert_admin(
                k, WORLD_ARGS("resolve", id, is_whole || kit_receipts(k, id) > 0 ? "commit" : "abort", "--yes"),
                0, "Decided");
    }
    cJSON_Delete(answer);
    return code == 0;
}

void kit_resolve_all(struct kit *k)
{
    if (!world_wait(KIT_SETTLE_MS, nothing_is_left, k))
        kit_assert_admin(k, WORLD_ARGS("resolve", "--all", "--yes"), 0, "Nothing is left");
}

void kit_make_leader(struct kit *k, unsigned id)
{
    char number[16];

    snprintf(number, sizeof number, "%u", id);
    for (int i = 0; i < 10 && kit_await_group(k) != id; i++) {
        struct world_output o = world_admin(k->world, WORLD_ARGS("node", "transfer", number));

        world_output_release(&o);
        world_sleep_ms(100);
    }
    assert_int_equal(kit_await_group(k), id);
}

void kit_remove_node(struct kit *k, unsigned id)
{
    char number[16];

    snprintf(number, sizeof number, "%u", id);
    kit_assert_admin(k, WORLD_ARGS("node", "remove", number), 0, "remove its data directory");
    world_process_kill(k->node[id]);
    world_node_wipe(k->world, id);
}

/* The whole kit */

void kit_open(struct kit *k, const char *name, const struct kit_options *options)
{
    static const struct kit_options defaults;
    static const char *const eager[] = {"--scan_interval", "500ms", NULL};
    static const char *const names[2] = {"agent_a", "agent_b"};
    struct world_options world = {.name = name, .fail = kit_fail};
    const char *const *agent_flags;

    if (options == NULL)
        options = &defaults;
    agent_flags = options->agent_flags != NULL ? options->agent_flags : eager;
    memset(k, 0, sizeof *k);
    world.network = options->network;
    world.named = options->named;
    world.insecure = options->insecure;
    world.disorder = options->disorder;
    world.proxies = options->proxies;
    world.host = options->host;
    k->world = world_new(&world);
    k->flags = options->coordinator_flags;
    k->disk_bytes = options->disk_bytes;
    k->watched = options->watched;
    k->late_keys = options->late_keys;
    if (options->nodes > 0) {
        open_group(k, options->nodes);
    } else {
        k->coordinator = world_coordinator_new(k->world, "coordinator", options->coordinator_flags);
        world_process_start_ready(k->coordinator, NULL);
    }
    for (int i = 0; i < 2; i++) {
        open_bank(k, i, options);
        if (options->no_agents)
            continue;
        k->agent[i] = world_agent_new(k->world, names[i], &k->bank[i], 1, agent_flags);
        world_process_start_ready(k->agent[i], NULL);
    }
    if (options->redis)
        k->redis = world_redis_new(k->world, "jobs", options->redis_settings);
    if (options->redis && !options->no_agents) {
        k->redis_agent = world_agent_new(k->world, "agent_jobs", &k->redis, 1, agent_flags);
        world_process_start_ready(k->redis_agent, NULL);
    }
    if (options->stock)
        stock_open(&k->stock, k->world);
}

int kit_close(struct kit *k, int failed)
{
    bool sound = k->world == NULL || world_free(k->world, failed != 0);

    k->world = NULL;
    return failed != 0 || !sound;
}

static bool agents_are_up(void *arg)
{
    struct kit *k = arg;

    return world_resources_up(k->world, WORLD_ARGS("bank_a", "bank_b")) == 2 &&
           (k->redis_agent == NULL || world_resources_up(k->world, WORLD_ARGS("jobs")) >= 1);
}

void kit_await_agents(struct kit *k)
{
    if (!world_wait(KIT_SETTLE_MS, agents_are_up, k))
        fail_msg("the agents have not told the coordinator that they are up");
}

struct world_process *kit_drop_dbname(struct kit *k)
{
    struct world_process *named = k->agent[1];
    char resource[WORLD_PATH_SIZE];

    snprintf(resource, sizeof resource, "--resource.bank_b=%s host=127.0.0.1 port=%u user=assent_agent",
             world_server_kind(k->bank[1]), world_server_port(k->bank[1]));
    assert_int_equal(world_process_stop(named), 0);
    k->agent[1] = world_agent_new(k->world, "agent_unnamed", NULL, 0, WORLD_ARGS(resource));
    world_process_start_ready(k->agent[1], NULL);
    kit_await_agents(k);
    return named;
}

static void settle_process(struct world_process *p)
{
    if (p == NULL || (world_process_running(p) && !p->armed && !world_process_stopped(p)))
        return;
    world_process_kill(p);
    world_process_start_ready(p, NULL);
}

static void settle_redis(struct kit *k)
{
    if (!world_process_running(k->redis->process))
        world_server_start(k->redis);
    world_redis_do(k->redis, "EVAL %s 0",
                   "for _, key in ipairs(redis.call('KEYS', '*')) do"
                   " if key:sub(1, 7) ~= 'assent:' then redis.call('DEL', key) end end");
}

void kit_settle(struct kit *k)
{
    if (k->redis != NULL)
        settle_redis(k);
    for (int i = 0; i < 2; i++) {
        if (!world_process_running(k->bank[i]->process))
            world_server_start(k->bank[i]);
    }
    settle_process(k->coordinator);
    for (unsigned id = 1; id <= k->n_nodes; id++)
        settle_process(k->node[id]);
    if (k->n_nodes > 0)
        (void)kit_await_group(k);
    settle_process(k->agent[0]);
    settle_process(k->agent[1]);
    settle_process(k->redis_agent);
    if (k->agent[0] != NULL)
        kit_await_agents(k);
    for (int i = 0; i < 2; i++)
        world_sql(k->bank[i], "DELETE FROM receipts");
    if (k->stock.process != NULL) {
        settle_process(k->stock.process);
        stock_await(k->world);
        stock_fill(&k->stock);
    }
}

tx_client *kit_open_client(struct world *w, struct tx_client_options options)
{
    struct tx_error e;
    tx_client *client;

    if (options.coordinators == NULL)
        options.coordinators = world_coordinators(w);
    if (tx_client_open(&client, &options, &e) != TX_OK)
        fail_msg("tx_client_open: %s", e.msg);
    return client;
}

tx_client *kit_default_client(struct kit *k)
{
    return kit_open_client(k->world, (struct tx_client_options){0});
}

tx_client *kit_client(struct kit *k)
{
    return kit_open_client(k->world, (struct tx_client_options){.application_name = "test",
                                                                .connect_timeout_ms = KIT_SETTLE_MS,
                                                                .session_timeout_ms = 2000,
                                                                .transaction_timeout_ms = 4000});
}

PGconn *kit_connect(struct kit *k, int bank)
{
    PGconn *conn = world_server_connect(k->bank[bank], "app");

    assert_non_null(conn);
    return conn;
}

void kit_end_session(struct kit *k, int bank, const PGconn *conn)
{
    char condition[32];

    snprintf(condition, sizeof condition, "pid = %d", PQbackendPID(conn));
    world_server_end_sessions(k->bank[bank], condition);
}

void kit_connect_both(struct kit *k, PGconn *conn[2])
{
    for (int i = 0; i < 2; i++)
        conn[i] = kit_connect(k, i);
}

void kit_disconnect_both(PGconn *conn[2])
{
    for (int i = 0; i < 2; i++)
        PQfinish(conn[i]);
}

txn *kit_begin(tx_client *client)
{
    struct tx_error e;
    txn *t;

    if (txn_begin(client, &t, &e) != TX_OK)
        fail_msg("txn_begin: %s", e.msg);
    return t;
}

void kit_enlist(txn *t, const char *resource, PGconn *conn)
{
    struct tx_error e;

    if (txn_enlist_pg(t, resource, conn, &e) != TX_OK)
        fail_msg("txn_enlist_pg: %s", e.msg);
}

void kit_commit(txn *t, enum txn_return when)
{
    struct tx_error e;

    if (txn_commit(t, when, &e) != TX_OK)
        fail_msg("txn_commit: %s", e.msg);
    txn_free(t);
}

MYSQL *kit_connect_mariadb(unsigned port)
{
    MYSQL *my = mysql_init(NULL);

    mysql_options(my, MYSQL_OPT_PROTOCOL, &(unsigned){MYSQL_PROTOCOL_TCP});
    /* Limit the wait for the greeting, because a dying server may accept a connection and never reset it. */
    mysql_options(my, MYSQL_OPT_CONNECT_TIMEOUT, &(unsigned){10});
    if (mysql_real_connect(my, "127.0.0.1", "app", "", "bank", port, NULL, 0) != NULL)
        return my;
    mysql_close(my);
    return NULL;
}

void kit_exec(PGconn *conn, const char *sql)
{
    PGresult *r = PQexec(conn, sql);

    if (PQresultStatus(r) != PGRES_COMMAND_OK && PQresultStatus(r) != PGRES_TUPLES_OK)
        fail_msg("%s: %s", sql, PQerrorMessage(conn));
    PQclear(r);
}

void kit_move(PGconn *conn, const char *receipt, int amount)
{
    char sql[256];

    snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance + (%d) WHERE id = 1", amount);
    kit_exec(conn, sql);
    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", receipt);
    kit_exec(conn, sql);
}

void kit_prepare(struct kit *k, const char *id)
{
    char sql[256];

    for (int i = 0; i < 2; i++) {
        PGconn *conn = kit_connect(k, i);

        kit_exec(conn, "BEGIN");
        snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", id);
        kit_exec(conn, sql);
        snprintf(sql, sizeof sql, "PREPARE TRANSACTION 'assent-%s-%d'", id, i + 1);
        kit_exec(conn, sql);
        PQfinish(conn);
    }
}

void kit_transfer(struct kit *k, tx_client *client)
{
    txn *t = kit_begin(client);
    PGconn *conn[2];

    kit_connect_both(k, conn);
    for (int i = 0; i < 2; i++) {
        kit_enlist(t, i == 0 ? "bank_a" : "bank_b", conn[i]);
        kit_move(conn[i], txn_id(t), i == 0 ? -1 : 1);
    }
    kit_commit(t, TXN_COMPLETED);
    kit_disconnect_both(conn);
}

long long kit_receipts(struct kit *k, const char *receipt)
{
    long long n = 0;

    for (int i = 0; i < 2; i++)
        n += world_sql_number(k->bank[i], "SELECT count(*) FROM receipts WHERE name = '%s'", receipt);
    return n;
}

void kit_assert_usable(PGconn *conn)
{
    assert_int_equal(PQstatus(conn), CONNECTION_OK);
    assert_int_equal(PQtransactionStatus(conn), PQTRANS_IDLE);
    assert_int_equal(PQpipelineStatus(conn), PQ_PIPELINE_OFF);
    kit_exec(conn, "SELECT 1");
}

char *kit_all_receipts(struct kit *k, int bank)
{
    return world_sql_text(k->bank[bank],
                          world_server_is_mariadb(k->bank[bank])
                              ? "SELECT /*+ SET_VAR(group_concat_max_len = 1048576) */"
                                " group_concat(name ORDER BY name SEPARATOR ' ') FROM receipts"
                              : "SELECT string_agg(name, ' ' ORDER BY name COLLATE \"C\") FROM receipts");
}

static bool stock_agrees(void *arg)
{
    struct kit *k = arg;

    return stock_prepared(&k->stock) == 0 && STOCK_PIECES - stock_count(&k->stock) ==
                                                 world_sql_number(k->bank[0], "SELECT count(*) FROM receipts");
}

static void assert_stock_agrees(struct kit *k)
{
    if (!world_wait(KIT_SETTLE_MS, stock_agrees, k))
        fail_msg("%ld pieces are gone, %lld receipts are there; the service has %u branches in doubt",
                 STOCK_PIECES - stock_count(&k->stock),
                 world_sql_number(k->bank[0], "SELECT count(*) FROM receipts"), stock_prepared(&k->stock));
}

void kit_assert_sound(struct kit *k)
{
    char *receipts[2];

    if (!world_wait_nothing_prepared(k->world, KIT_SETTLE_MS))
        fail_msg("branches stay prepared: %lld in bank_a, %lld in bank_b, %lld in Redis",
                 world_prepared_count(k->bank[0]), world_prepared_count(k->bank[1]),
                 k->redis != NULL ? world_prepared_count(k->redis) : 0);
    for (int i = 0; i < 2; i++)
        receipts[i] = kit_all_receipts(k, i);
    if (strcmp(receipts[0], receipts[1]) != 0)
        fail_msg("half a transaction: bank_a has receipts \"%s\", bank_b has \"%s\"", receipts[0], receipts[1]);
    free(receipts[0]);
    free(receipts[1]);
    assert_int_equal(world_sum_balances(k->world), 2 * KIT_ACCOUNTS * KIT_BALANCE);
    if (k->stock.process != NULL)
        assert_stock_agrees(k);
}
