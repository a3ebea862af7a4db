/* test_statements: who may execute what through an agent. It covers named statements, agents that allow none,
 * access to another client's branch, and added and revoked keys. */
#include <unistd.h>

#include "tests/lib/kits/directory_kit.h"
#include "tests/lib/kits/keys_kit.h"

#include "libtx/client/client.h"
#include "libtx/libtx_pg.h"
#include "libtx/libtx_step.h"
#include "libtx/shared/util/json.h"

enum { SETTLE_MS = 30000, ACCOUNTS = 10, BALANCE = 1000 };

static struct world_server *bank;

/* Three agents serve one database. Each one's resource is named after the statements that it allows. */
enum { NAMED, NONE, ANY, AGENTS };

static const char *const resources[AGENTS] = {[NAMED] = "named", [NONE] = "none", [ANY] = "any"};
static struct world_process *agents[AGENTS];

/* set up */

static const char *write_statements(const char *name, const char *text, char path[WORLD_PATH_SIZE])
{
    FILE *f;

    snprintf(path, WORLD_PATH_SIZE, "%s/%s", world_dir(world), name);
    f = fopen(path, "w");
    assert_non_null(f);
    fputs(text, f);
    fclose(f);
    return path;
}

/* `flag` may be NULL. */
static struct world_process *new_agent(const char *name, const char *statements, const char *flag)
{
    char conninfo[WORLD_PATH_SIZE], resource[2 * WORLD_PATH_SIZE];

    snprintf(resource, sizeof resource, "--resource.%s=postgresql %s", name,
             world_server_conninfo(bank, "assent_agent", conninfo));
    return world_agent_new(world, name, NULL, 0, WORLD_ARGS(resource, "--statements", statements, flag));
}

FIXTURE(open_group)
{
    char path[WORLD_PATH_SIZE];

    open_world("statements");
    bank = world_server_new(world, "bank_a", NULL);
    write_statements("statements",
                     "# all that the shop needs\n"
                     "debit = UPDATE accounts SET balance = balance - $2 WHERE id = $1\n"
                     "look = SELECT balance FROM accounts WHERE id = $1\n",
                     path);
    for (int i = 0; i < AGENTS; i++) {
        agents[i] = new_agent(resources[i], i == NAMED ? path : resources[i], NULL);
        world_process_start_ready(agents[i], NULL);
    }
}

FIXTURE(set_up)
{
    world_accounts(bank, ACCOUNTS, BALANCE);
}

/* clients */

static tx_client *open_client(const char *who)
{
    char identity[WORLD_PATH_SIZE];

    return kit_open_client(world, (struct tx_client_options){.identity = world_identity(world, who, identity),
                                                             .transaction_timeout_ms = 20000});
}

static txn *begin(tx_client *client)
{
    struct tx_error e;
    txn *t;

    if (txn_begin(client, &t, &e) != TX_OK)
        fail_msg("%s", e.msg);
    return t;
}

static int exec(txn *t, int agent, const char *statement, struct tx_error *e)
{
    static const char *const values[] = {"1", "10"};
    int n = strstr(statement, "$2") != NULL || strcmp(statement, "@debit") == 0 ? 2 : 1;

    return txn_exec(t, resources[agent], statement, n, values, NULL, e);
}

/* Runs a statement in its own transaction, and commits if it succeeds. */
static int exec_alone(tx_client *client, int agent, const char *statement, struct tx_error *e)
{
    txn *t = begin(client);
    int rc = exec(t, agent, statement, e);

    if (rc == TX_OK)
        rc = txn_commit(t, TXN_COMPLETED, e);
    txn_free(t);
    return rc;
}

struct trial {
    tx_client *client;
    int agent;
};

static bool is_found(void *arg)
{
    struct trial *trial = arg;
    struct tx_error e;

    return exec_alone(trial->client, trial->agent, "@look", &e) != TX_ENOTFOUND;
}

/* Opens a client, and waits until the coordinator knows this agent. */
static tx_client *open_client_of(int agent)
{
    struct trial trial = {open_client("client"), agent};

    if (!world_wait(SETTLE_MS, is_found, &trial))
        fail_msg("no coordinator knows the agent");
    return trial.client;
}

TEST(test_agent_reports_the_writes_of_named_statements)
{
    tx_client *client = open_client_of(NAMED);
    txn *t = begin(client);

    txn_watch_writes(t, 1);
    for (int writes = 1; writes >= 0; writes--) {
        txn_rows *rows;

        assert_int_equal(
            txn_exec(t, "named", writes ? "@debit" : "@look", 1 + writes, WORLD_ARGS("1", "10"), &rows, NULL),
            TX_OK);
        assert_int_equal(txn_rows_wrote(rows), writes ? TXN_WROTE_SOMETHING : TXN_WROTE_NOTHING);
        txn_rows_free(rows);
    }
    txn_free(t);
    tx_client_close(client);
}

static void assert_balance(long long balance)
{
    assert_int_equal(world_sql_number(bank, "SELECT balance FROM accounts WHERE id = 1"), balance);
}

SUITE(.open = open_group, .set_up = set_up);

/* what may be executed */

TEST(named_statements_alone)
{
    tx_client *client;
    struct tx_error e;

    client = open_client_of(NAMED);
    if (exec_alone(client, NAMED, "@debit", &e) != TX_OK)
        fail_msg("%s", e.msg);
    assert_balance(BALANCE - 10);
    assert_int_equal(exec_alone(client, NAMED, "UPDATE accounts SET balance = 0 WHERE id = $1", &e),
                     TX_EDENIED);
    assert_non_null(strstr(e.msg, "only named statements"));
    assert_int_equal(exec_alone(client, NAMED, "@credit", &e), TX_EDENIED);
    assert_balance(BALANCE - 10);
    world_process_await(agents[NAMED], "event=audit name=client", SETTLE_MS);
    world_process_await(agents[NAMED], "act=exec resource=named outcome=denied", SETTLE_MS);
    tx_client_close(client);
}

TEST(a_named_statement_takes_typed_values)
{
    const struct txn_value values[] = {{TXN_NUMBER, "1", 0}, {TXN_NUMBER, "100", 2}};
    tx_client *client = open_client_of(NAMED);
    txn *t = begin(client);

    assert_int_equal(txn_exec_typed(t, resources[NAMED], "@debit", 2, values, NULL, NULL), TX_OK);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, NULL), TX_OK);
    txn_free(t);
    assert_balance(BALANCE - 10);
    tx_client_close(client);
}

/* A denied statement forces a rollback, like any other failed statement. */
TEST(a_denied_statement_leaves_rollback)
{
    tx_client *client;
    struct tx_error e;
    txn *t;

    client = open_client_of(NAMED);
    t = begin(client);
    assert_int_equal(exec(t, NAMED, "@debit", &e), TX_OK);
    assert_int_equal(exec(t, NAMED, "DELETE FROM accounts WHERE id = $1", &e), TX_EDENIED);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    txn_free(t);
    assert_balance(BALANCE);
    tx_client_close(client);
}

/* An agent that allows no statements still finishes prepared branches. */
TEST(no_statements_but_recovery)
{
    char conninfo[WORLD_PATH_SIZE];
    tx_client *client;
    struct tx_error e;
    PGconn *conn;
    txn *t;

    client = open_client_of(NONE);
    assert_int_equal(exec_alone(client, NONE, "SELECT $1", &e), TX_EDENIED);
    assert_non_null(strstr(e.msg, "executes no statements"));
    assert_int_equal(exec_alone(client, NONE, "@debit", &e), TX_EDENIED);
    conn = PQconnectdb(world_server_conninfo(bank, "app", conninfo));
    t = begin(client);
    (void)txn_id(t);
    if (txn_enlist_pg(t, resources[NONE], conn, &e) != TX_OK)
        fail_msg("%s", e.msg);
    PQclear(PQexec(conn, "UPDATE accounts SET balance = balance - 10 WHERE id = 1"));
    if (txn_commit(t, TXN_DECISION_LOGGED, &e) != TX_OK)
        fail_msg("%s", e.msg);
    txn_free(t);
    PQfinish(conn);
    assert_true(world_wait_nothing_prepared(world, SETTLE_MS));
    assert_balance(BALANCE - 10);
    tx_client_close(client);
}

TEST(a_bad_file_ends_the_agent)
{
    char path[WORLD_PATH_SIZE];
    struct world_process *agent;

    agent = new_agent("bad", write_statements("bad", "look = SELECT 1\nDROP TABLE accounts\n", path), NULL);
    world_process_start(agent, NULL);
    assert_int_equal(world_process_wait(agent, SETTLE_MS), 1);
    assert_true(world_process_logged(agent, "bad:2: write NAME = SQL"));
}

/* who may execute statements */

static struct rpc_server *agent_of_any(tx_client *other)
{
    struct placement p = {.resource = "any", .id = &(struct txid){0}};

    assert_int_equal(directory_kit_join(other, &p, clock_now_ms() + SETTLE_MS), TX_OK);
    return p.connection;
}

/* Sends a request about transaction `id` to the agent, as the client `other`. Returns the result code. */
static int ask_as(tx_client *other, const char *id, const struct wire_message *what, enum wire_type want,
                  struct tx_error *e)
{
    struct wire_message m = *what;
    struct txid txid;
    const struct wire_message *reply;
    struct rpc rpc;
    int rc;

    assert_true(txid_parse(id, &txid));
    m.exec.id = m.type == WIRE_EXEC ? txid : m.exec.id;
    m.finish.id = m.type == WIRE_FINISH ? txid : m.finish.id;
    rc = rpc_sync(&rpc, other->rpcs, &m, agent_of_any(other), clock_now_ms() + SETTLE_MS, &reply, e);
    if (rc == TX_OK && want == WIRE_ROWS)
        rc = reply->rows.code;
    rpc_end(&rpc);
    return rc;
}

TEST(another_clients_branch)
{
    const struct wire_message statement = {
        .type = WIRE_EXEC,
        .exec = {.branch = 1, .number = 2, .timeout_ms = 20000, .resource = "any", .statement = "SELECT 1"}};
    const struct wire_message roll_back = {.type = WIRE_FINISH,
                                           .finish = {.op = FINISH_ROLLBACK, .branch = 1, .resource = "any"}};
    tx_client *client, *other;
    struct tx_error e;
    txn *t;

    add_key("other", "other", "client", "*");
    client = open_client_of(ANY);
    other = open_client("other");
    t = begin(client);
    assert_int_equal(exec(t, ANY, "UPDATE accounts SET balance = balance - $2 WHERE id = $1", &e), TX_OK);
    assert_int_equal(ask_as(other, txn_id(t), &statement, WIRE_ROWS, &e), TX_EDENIED);
    assert_int_equal(ask_as(other, txn_id(t), &roll_back, WIRE_FINISHED, &e), TX_EDENIED);
    assert_non_null(strstr(e.msg, "begun by a client"));
    world_process_await(agents[ANY], "event=audit name=other", SETTLE_MS);
    if (txn_commit(t, TXN_COMPLETED, &e) != TX_OK)
        fail_msg("%s", e.msg);
    assert_balance(BALANCE - 10);
    txn_free(t);
    tx_client_close(other);
    tx_client_close(client);
}

static bool nothing_is_prepared(void *arg)
{
    (void)arg;
    return world_sql_number(bank, "SELECT count(*) FROM pg_prepared_xacts") == 0;
}

static bool something_is_prepared(void *arg)
{
    return !nothing_is_prepared(arg);
}

/* A restarted agent has forgotten who owned a branch. Work that another client then sends under the same id
 * must not be committed. With `last`, the other client also gets its work prepared. */
static void work_after_a_restart(tx_client *client, tx_client *other, bool last)
{
    struct wire_message statement = {.type = WIRE_EXEC,
                                     .exec = {.branch = 1,
                                              .number = 1,
                                              .timeout_ms = 20000,
                                              .resource = "any",
                                              .statement = "UPDATE accounts SET balance = 0"}};
    struct tx_error e;
    txn *t = begin(client);

    assert_true(*txn_id(t) != '\0'); /* reading the id rules out a one-phase commit */
    assert_int_equal(exec(t, ANY, "UPDATE accounts SET balance = balance - $2 WHERE id = $1", &e), TX_OK);
    world_process_kill(agents[ANY]);
    world_process_start_ready(agents[ANY], NULL);
    /* A client has the agent's mark only if it has heard from the agent very recently. */
    for (int i = 0; last && i < 100 && statement.exec.epoch == 0; i++) {
        assert_int_equal(exec_alone(other, ANY, "UPDATE accounts SET balance = balance WHERE id = $1", &e),
                         TX_OK);
        statement.exec.epoch = directory_epoch(&other->directory, "any", agent_of_any(other));
    }
    assert_int_equal(statement.exec.epoch != 0, last);
    if (ask_as(other, txn_id(t), &statement, WIRE_ROWS, &e) != TX_OK)
        fail_msg("%s", e.msg);
    assert_true(!last || world_wait(SETTLE_MS, something_is_prepared, NULL));
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "begun by a client"));
    txn_free(t);
    assert_true(world_wait(SETTLE_MS, nothing_is_prepared, NULL));
    assert_balance(BALANCE);
}

TEST(another_clients_work_after_a_restart)
{
    tx_client *client, *other;

    add_key("thief", "thief", "client", "*");
    client = open_client_of(ANY);
    other = open_client("thief");
    work_after_a_restart(client, other, false);
    work_after_a_restart(client, other, true);
    tx_client_close(other);
    tx_client_close(client);
}

/* After an agent restart, a duplicate request begins the branch again. The client never saw the results of that
 * branch, so it must not commit, even if later statements succeed. */
TEST(a_duplicate_after_a_restart)
{
    static const char update[] = "UPDATE accounts SET balance = balance - 1";
    const struct wire_message twice = {
        .type = WIRE_EXEC,
        .exec = {.branch = 1, .number = 1, .timeout_ms = 20000, .resource = "any", .statement = update}};
    tx_client *client = open_client_of(ANY);
    struct tx_error e;
    txn *t = begin(client);

    assert_int_equal(txn_exec(t, "any", update, 0, NULL, NULL, &e), TX_OK);
    world_process_kill(agents[ANY]);
    world_process_start_ready(agents[ANY], NULL);
    assert_int_equal(ask_as(client, txn_id(t), &twice, WIRE_ROWS, &e), TX_OK);
    assert_int_equal(txn_exec(t, "any", update, 0, NULL, NULL, &e), TX_OK);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    txn_free(t);
    tx_client_close(client);
    assert_balance(BALANCE);
}

/* The answer to a statement that ended its branch may be lost, so a duplicate must get the same answer. */
TEST(a_duplicate_of_a_row_that_is_too_large)
{
    static const char large[] = "SELECT repeat('x', 20000000)";
    const struct wire_message twice = {
        .type = WIRE_EXEC,
        .exec = {.branch = 1, .number = 1, .timeout_ms = 20000, .resource = "any", .statement = large}};
    tx_client *client = open_client_of(ANY);
    struct tx_error e;
    txn *t = begin(client);

    assert_int_equal(txn_exec(t, "any", large, 0, NULL, NULL, &e), TX_ETOOBIG);
    assert_int_equal(ask_as(client, txn_id(t), &twice, WIRE_ROWS, &e), TX_ETOOBIG);
    txn_free(t);
    tx_client_close(client);
}

/* The three rows together still fit in one message. */
TEST(large_rows_of_one_statement)
{
    tx_client *client = open_client_of(ANY);
    struct tx_error e;
    txn_rows *rows;
    txn *t = begin(client);

    if (txn_exec(t, "any", "SELECT repeat('x', 5000000) FROM generate_series(1, 3)", 0, NULL, &rows, &e) !=
        TX_OK)
        fail_msg("%s", e.msg);
    assert_int_equal(txn_rows_count(rows), 3);
    txn_rows_free(rows);
    assert_int_equal(txn_rollback(t, &e), TX_OK);
    txn_free(t);
    tx_client_close(client);
}

/* Also accepts a request whose handshake fails. A client that has reconnected after a slow answer still begins
 * transactions, because a coordinator that has lost its data refuses handshakes too. */
static bool is_informed(void *client)
{
    enum tx_outcome outcome;
    struct tx_error e;
    txn *t;
    int rc = txn_begin(client, &t, &e);

    if (rc == TX_OK) {
        rc = tx_client_outcome(client, txn_id(t), &outcome, &e);
        txn_free(t);
        if (rc == TX_EDENIED && strstr(e.msg, "the handshake failed") == NULL)
            return false;
    }
    return rc == TX_EDENIED && strstr(e.msg, "this key is not known, or was revoked") != NULL;
}

static bool is_refused(void *t)
{
    struct tx_error e;

    return exec(t, ANY, "UPDATE accounts SET balance = balance - $2 WHERE id = $1", &e) != TX_OK;
}

TEST(a_key_reaches_only_its_resources)
{
    char conninfo[WORLD_PATH_SIZE], identity[WORLD_PATH_SIZE];
    PGconn *conn = PQconnectdb(world_server_conninfo(bank, "app", conninfo));
    tx_client *client;
    struct tx_error e;
    txn *t;

    tx_client_close(open_client_of(ANY));
    tx_client_close(open_client_of(NAMED));
    add_key("shop", "shop", "client", "named");
    client = open_client("shop");
    assert_int_equal(exec_alone(client, NAMED, "@debit", &e), TX_OK);
    assert_int_equal(exec_alone(client, ANY, "UPDATE accounts SET balance = 0 WHERE id = $1", &e), TX_EDENIED);
    assert_non_null(strstr(e.msg, "txadmin key grant shop any"));
    assert_admin(WORLD_ARGS("--identity", world_identity(world, "shop", identity), "exec", "--on", "any", "-c",
                            "DELETE FROM accounts"),
                 DENIED, "txadmin key grant shop any");
    /* The program's own connection needs no grant. */
    t = begin(client);
    assert_int_equal(txn_enlist_pg(t, resources[ANY], conn, &e), TX_OK);
    PQclear(PQexec(conn, "UPDATE accounts SET balance = balance - 10 WHERE id = 1"));
    assert_int_equal(txn_exec(t, resources[NAMED], "@debit", 2, (const char *const[]){"2", "10"}, NULL, &e),
                     TX_OK);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_OK);
    txn_free(t);
    PQfinish(conn);
    assert_balance(BALANCE - 20);
    tx_client_close(client);
}

/* The agents' own role is no grant, and a change reaches open connections and open branches. */
TEST(a_grant_comes_and_goes)
{
    tx_client *client;
    struct tx_error e;
    txn *t, *finished;

    tx_client_close(open_client_of(ANY));
    add_key("till", "till", "client,agent", "any");
    client = open_client("till");
    assert_int_equal(exec_alone(client, ANY, "SELECT $1", &e), TX_EDENIED);
    assert_admin(WORLD_ARGS("key", "grant", "till", "any"), DONE, "till may now send statements to any.");
    UNTIL (exec_alone(client, ANY, "SELECT $1", &e) == TX_OK, SETTLE_MS)
        usleep(10000);
    finished = begin(client);
    assert_int_equal(
        txn_exec(finished, "any", "UPDATE accounts SET balance = 0 WHERE id = 2", 0, NULL, NULL, &e), TX_OK);
    t = begin(client);
    assert_false(is_refused(t));
    assert_admin(WORLD_ARGS("key", "withdraw", "till", "any"), DONE, "till may now send no statements");
    UNTIL (exec(t, ANY, "SELECT $1", &e) == TX_EDENIED, SETTLE_MS)
        usleep(10000);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    assert_int_equal(txn_commit(finished, TXN_COMPLETED, &e), TX_OK);
    txn_free(t);
    txn_free(finished);
    assert_balance(BALANCE);
    tx_client_close(client);
}

/* The agent accepts a key as soon as it is added, and rejects it once it is revoked. */
TEST(a_key_comes_and_goes)
{
    char text[KEY_TEXT_SIZE];
    tx_client *client;
    struct tx_error e;
    txn *t;

    tx_client_close(open_client_of(ANY));
    add_key("guest", "guest", "client", "*");
    client = open_client("guest");
    if (exec_alone(client, ANY, "SELECT $1", &e) != TX_OK)
        fail_msg("%s", e.msg);
    t = begin(client);
    assert_int_equal(exec(t, ANY, "UPDATE accounts SET balance = balance - $2 WHERE id = $1", &e), TX_OK);
    assert_admin(WORLD_ARGS("key", "revoke", key_of("guest", text), "--yes"), DONE, "guest");
    assert_true(world_wait(SETTLE_MS, is_refused, t)); /* once the revocation reaches the agent */
    assert_int_not_equal(txn_commit(t, TXN_COMPLETED, &e), TX_OK);
    txn_free(t);
    assert_true(world_wait(SETTLE_MS, is_informed, client)); /* the client finds out at its next heartbeat */
    tx_client_close(client);
    assert_balance(BALANCE);
}

TEST(an_unknown_key_learns_why_it_is_refused)
{
    char text[KEY_TEXT_SIZE], identity[WORLD_PATH_SIZE];
    /* A refusal must not wait for the timeout, which is longer than the test may run. */
    struct tx_client_options options = {.coordinators = world_coordinators(world),
                                        .connect_timeout_ms = 3600000};
    tx_client *client;
    struct tx_error e;

    world_identity_make(world, "eve", text);
    options.identity = world_identity(world, "eve", identity);
    assert_int_equal(tx_client_open(&client, &options, &e), TX_EDENIED);
    assert_non_null(strstr(e.msg, "txadmin key add"));
    options.identity = NULL;
    options.insecure = 1;
    assert_int_equal(tx_client_open(&client, &options, &e), TX_EDENIED);
    assert_non_null(strstr(e.msg, "it requires encryption"));
    options.insecure = 0;
    options.identity = "/nonexistent/key";
    assert_int_equal(tx_client_open(&client, &options, &e), TX_EIO);
    options.insecure = 1;
    options.identity = NULL;
    options.coordinators = "tcp://0.0.0.0:1";
    assert_int_equal(tx_client_open(&client, &options, &e), TX_EREFUSED);
}
