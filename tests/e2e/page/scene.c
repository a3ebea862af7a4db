/* scene: three coordinators, PostgreSQL, MariaDB and their agents, for test_page.js. It reads one command a
 * line and answers each with one line. At the end of its input it takes everything down. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "libtx/libtx_lock.h"
#include "libtx/shared/db/mariadb.h"
#include "libtx/shared/util/utf8.h"
#include "tests/lib/kits/kit.h"

enum { NODES = 3, STUCK_LIMIT = 128, HOUR_MS = 3600000 };

static struct kit kit;
static unsigned ports[NODES + 1];
static tx_client *client;
static txn *stuck[STUCK_LIMIT];
static int n_stuck;
static PGconn *conn, *victim;
static MYSQL *mariadb_victim;
static struct world_process *second_agent;

static void open_nodes(const char *token)
{
    char address[32], path[WORLD_PATH_SIZE];
    FILE *file;

    snprintf(path, sizeof path, "%s/token", world_dir(kit.world));
    file = fopen(path, "w");
    if (file == NULL)
        world_fail(kit.world, "cannot create %s", path);
    fputs(token, file);
    if (fclose(file) != 0 || chmod(path, 0600) != 0)
        world_fail(kit.world, "cannot write %s", path);
    for (unsigned id = 1; id <= NODES; id++) {
        ports[id] = world_port(kit.world);
        snprintf(address, sizeof address, "127.0.0.1:%u", ports[id]);
        /* A starting browser must not cause an election on a busy machine. */
        kit.node[id] =
            world_node_new(kit.world, id, true,
                           WORLD_ARGS("--election", "4s", "--http_listen", address, "--http_token_file", path));
    }
    kit.n_nodes = NODES;
    world_node_begin(kit.world, kit.node[1], 1);
    for (unsigned id = 2; id <= NODES; id++)
        kit_add_node(&kit, id);
}

static void open_scene(char *token)
{
    const struct tx_client_options options = {
        .application_name = "shop", .session_timeout_ms = HOUR_MS, .transaction_timeout_ms = HOUR_MS};
    struct tx_error e;

    open_nodes(token);
    for (int i = 0; i < 2; i++) {
        kit.bank[i] = world_server_new(kit.world, i == 0 ? "bank_a" : "bank_b",
                                       &(struct world_server_options){.mariadb = i == 1});
        world_accounts(kit.bank[i], STUCK_LIMIT + 1, KIT_BALANCE);
        kit.agent[i] = world_agent_new(kit.world, i == 0 ? "agent_a" : "agent_b", &kit.bank[i], 1,
                                       WORLD_ARGS("--scan_interval", "500ms"));
        world_process_start_ready(kit.agent[i], NULL);
    }
    kit_await_agents(&kit);
    second_agent = world_agent_new(kit.world, "agent_c", &kit.bank[1], 1, WORLD_ARGS("--weight", "3"));
    conn = kit_connect(&kit, 0);
    setenv("ASSENT_COORDINATORS", world_coordinators(kit.world), 1);
    if (tx_client_open(&client, &options, &e) != TX_OK)
        world_fail(kit.world, "%s", e.msg);
    printf("%u %u %u", ports[1], ports[2], ports[3]);
}

static txn *write_in_both(txn *t)
{
    static const char sql[] = "UPDATE accounts SET balance = balance + 1 WHERE id = 1";

    for (int i = 0; i < 2; i++)
        assert_int_equal(txn_exec(t, world_server_name(kit.bank[i]), sql, 0, NULL, NULL, NULL), TX_OK);
    return t;
}

static void transfer(char *count)
{
    for (long n = strtol(count, NULL, 10); n > 0; n--)
        kit_commit(write_in_both(kit_begin(client)), TXN_COMPLETED);
}

static void *write_and_commit(void *t)
{
    kit_commit(write_in_both(t), TXN_COMPLETED);
    return NULL;
}

/* Causes a deadlock of this named lock and a row. Answers with the victim's id. */
static void deadlock(char *lock)
{
    txn *owner = kit_begin(client), *writer;
    pthread_t thread;

    assert_int_equal(txn_lock(owner, lock, TX_LOCK_EXCLUSIVE, 0, NULL), TX_OK);
    writer = write_in_both(kit_begin(client));
    assert_int_equal(pthread_create(&thread, NULL, write_and_commit, owner), 0);
    assert_int_equal(txn_lock(writer, lock, TX_LOCK_EXCLUSIVE, TX_WAIT_FOREVER, NULL), TX_EDEADLOCK);
    printf("%s", txn_id(writer));
    txn_free(writer);
    pthread_join(thread, NULL);
}

static struct {
    char name[WORLD_LINE_SIZE];
    txn *owner;
    pthread_t waiter;
} contended;

static void *wait_for_lock(void *unused)
{
    tx_lock *lock;

    assert_int_equal(tx_lock_acquire(client, contended.name, TX_LOCK_EXCLUSIVE, TX_WAIT_FOREVER, &lock, NULL),
                     TX_OK);
    assert_int_equal(tx_lock_release(lock, NULL), TX_OK);
    return unused;
}

/* Takes this named lock in a transaction, and lets a thread wait for it. Answers with the owner's id. */
static void contend(char *lock)
{
    snprintf(contended.name, sizeof contended.name, "%s", lock);
    contended.owner = kit_begin(client);
    assert_int_equal(txn_lock(contended.owner, lock, TX_LOCK_EXCLUSIVE, 0, NULL), TX_OK);
    assert_int_equal(txn_exec(contended.owner, "bank_a", "SELECT 1", 0, NULL, NULL, NULL), TX_OK);
    assert_int_equal(pthread_create(&contended.waiter, NULL, wait_for_lock, NULL), 0);
    printf("%s", txn_id(contended.owner));
}

static void release(char *unused)
{
    (void)unused;
    txn_free(contended.owner);
    pthread_join(contended.waiter, NULL);
}

/* Begins a transaction that lasts until the scene ends. Answers with its id. */
static txn *begin_lasting(const char *name)
{
    txn *t = kit_begin(client);

    if (n_stuck == STUCK_LIMIT)
        world_fail(kit.world, "too many stuck transactions");
    stuck[n_stuck++] = t;
    txn_set_name(t, name);
    printf("%s", txn_id(t));
    return t;
}

static void leave_open(char *name)
{
    write_in_both(begin_lasting(name));
}

/* Imitates a commit that hangs after its first PREPARE. */
static void stick(char *name)
{
    txn *t = begin_lasting(name);
    char sql[256];

    snprintf(sql, sizeof sql,
             "BEGIN; UPDATE accounts SET balance = 0 WHERE id = %d; SELECT FROM pg_roles;"
             " PREPARE TRANSACTION 'assent-%s-1'",
             n_stuck + 1, txn_id(t));
    kit_exec(conn, sql);
}

/* Leaves a prepared branch in MariaDB, from a session that then ends. */
static void stick_in_mariadb(char *name)
{
    MYSQL *my = kit_connect_mariadb(world_server_port(kit.bank[1]));
    char xid[XA_XID_SQL_SIZE], receipt[XA_RECEIPT_SQL_SIZE], sql[1024];
    struct txid id;

    assert_true(txid_parse(txn_id(begin_lasting(name)), &id));
    xa_xid_format(&id, 1, xid);
    xa_xid_receipt(world_dialect(), &id, 1, receipt);
    snprintf(sql, sizeof sql,
             "BEGIN NOT ATOMIC XA START %s; UPDATE accounts SET balance = 0 WHERE id = %d; %s;"
             " XA END %s; XA PREPARE %s; END",
             xid, n_stuck + 1, receipt, xid, xid);
    assert_int_equal(mysql_query(my, sql), 0);
    mysql_close(my);
}

/*
 * Makes a session wait up to `seconds` for the newest stuck transaction. Answers with the session's thread id.
 */
static void block_in_mariadb(char *seconds)
{
    char sql[256];

    mariadb_victim = kit_connect_mariadb(world_server_port(kit.bank[1]));
    snprintf(sql, sizeof sql, "SELECT 1 FROM accounts WHERE id = %d FOR UPDATE WAIT %.9s", n_stuck + 1,
             seconds);
    assert_int_equal(mysql_send_query(mariadb_victim, sql, strlen(sql)), 0);
    printf("%lu", mysql_thread_id(mariadb_victim));
}

/* Lets a session of this application wait for the newest stuck transaction. Answers with its pid. */
static void block(char *application)
{
    char sql[256];

    PQfinish(victim);
    victim = kit_connect(&kit, 0);
    PQclear(PQexecParams(victim, "SELECT set_config('application_name', $1, false)", 1, NULL,
                         WORLD_ARGS(application), NULL, NULL, 0));
    snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance - 5 WHERE id = %d", n_stuck + 1);
    assert_true(PQsendQuery(victim, sql));
    printf("%d", PQbackendPID(victim));
}

/* Answers with the exit code and the output. */
static void run_txadmin(char *words)
{
    const char *args[8] = {0};
    struct world_output o;

    for (size_t n = 0; n < 7 && words != NULL; n++)
        args[n] = strsep(&words, " ");
    o = world_admin(kit.world, args);
    fputs(o.error, stderr);
    utf8_make_line(o.text);
    printf("%d %s", o.code, o.text);
    world_output_release(&o);
}

static struct world_process *process_named(const char *name)
{
    struct world_process *const all[] = {kit.node[1],  kit.node[2],  kit.node[3],
                                         kit.agent[0], kit.agent[1], second_agent};

    for (size_t i = 0; i < NODES + 3; i++)
        if (strcmp(world_process_name(all[i]), name) == 0)
            return all[i];
    world_fail(kit.world, "no process %s", name);
}

static void kill_process(char *name)
{
    world_process_kill(process_named(name));
}

static void stop_process(char *name)
{
    printf("%d", world_process_stop(process_named(name)));
}

static void start_process(char *name)
{
    world_process_start_ready(process_named(name), NULL);
}

static void obey(char *line)
{
    static const struct {
        const char *name;
        void (*run)(char *argument);
    } commands[] = {{"open", open_scene},
                    {"transfer", transfer},
                    {"deadlock", deadlock},
                    {"contend", contend},
                    {"release", release},
                    {"stick", stick},
                    {"block", block},
                    {"txadmin", run_txadmin},
                    {"kill", kill_process},
                    {"stop", stop_process},
                    {"start", start_process},
                    {"leave-open", leave_open},
                    {"stick-mariadb", stick_in_mariadb},
                    {"block-mariadb", block_in_mariadb}};
    const char *name = strsep(&line, " ");

    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++) {
        if (line != NULL && strcmp(commands[i].name, name) == 0) {
            commands[i].run(line);
            return;
        }
    }
    world_fail(kit.world, "no command %s", name);
}

int main(void)
{
    char line[WORLD_LINE_SIZE];

    kit.world = world_new(&(struct world_options){.name = "page", .no_fsync = true});
    while (fgets(line, sizeof line, stdin) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        obey(line);
        puts("");
        fflush(stdout);
    }
    while (n_stuck > 0)
        txn_free(stuck[--n_stuck]);
    tx_client_close(client);
    PQfinish(victim);
    PQfinish(conn);
    mysql_close(mariadb_victim);
    return kit_close(&kit, 0);
}
