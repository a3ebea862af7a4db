/* scene: three coordinators, two PostgreSQL servers and their agents, for test_page.js. It reads one command a
 * line and answers each with one line. At the end of its input it takes everything down. Node 3 requires a
 * token. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "tests/lib/kit.h"

enum { NODES = 3, STUCK_LIMIT = 128, HOUR_MS = 3600000 };

static struct kit kit;
static unsigned ports[NODES + 1];
static tx_client *client;
static txn *stuck[STUCK_LIMIT];
static int n_stuck;
static PGconn *conns[2], *victim;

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
        kit.node[id] = world_node_new(kit.world, id, true,
                                      WORLD_ARGS("--election", "4s", "--http_listen", address,
                                                 id == NODES ? "--http_token_file" : NULL, path));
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
        kit.bank[i] = world_server_new(kit.world, i == 0 ? "bank_a" : "bank_b", NULL);
        world_accounts(kit.bank[i], STUCK_LIMIT + 1, KIT_BALANCE);
        kit.agent[i] = world_agent_new(kit.world, i == 0 ? "agent_a" : "agent_b", &kit.bank[i], 1,
                                       WORLD_ARGS("--scan_interval", "500ms"));
        world_process_start_ready(kit.agent[i], NULL);
    }
    kit_await_agents(&kit);
    kit_connect_both(&kit, conns);
    setenv("ASSENT_COORDINATORS", world_coordinators(kit.world), 1);
    if (tx_client_open(&client, &options, &e) != TX_OK)
        world_fail(kit.world, "%s", e.msg);
    printf("%u %u %u", ports[1], ports[2], ports[3]);
}

static void transfer(char *count)
{
    for (long n = strtol(count, NULL, 10); n > 0; n--) {
        txn *t = kit_begin(client);

        for (int i = 0; i < 2; i++) {
            kit_enlist(t, world_server_name(kit.bank[i]), conns[i]);
            kit_exec(conns[i], "UPDATE accounts SET balance = balance WHERE id = 1");
        }
        kit_commit(t, TXN_COMPLETED);
    }
}

/* Leaves what a commit leaves that hangs after its first PREPARE. Answers with the id. */
static void stick(char *name)
{
    txn *t = kit_begin(client);
    char sql[256];

    if (n_stuck == STUCK_LIMIT)
        world_fail(kit.world, "too many stuck transactions");
    stuck[n_stuck++] = t;
    txn_set_name(t, name);
    snprintf(sql, sizeof sql,
             "BEGIN; UPDATE accounts SET balance = 0 WHERE id = %d; PREPARE TRANSACTION 'assent-%s-1'",
             n_stuck + 1, txn_id(t));
    kit_exec(conns[0], sql);
    printf("%s", txn_id(t));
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

static void run_txadmin(char *words)
{
    const char *args[8] = {0};
    struct world_output o;

    for (size_t n = 0; n < 7 && words != NULL; n++)
        args[n] = strsep(&words, " ");
    o = world_admin(kit.world, args);
    fputs(o.error, stderr);
    printf("%d", o.code);
    world_output_release(&o);
}

static struct world_process *process_named(const char *name)
{
    struct world_process *const all[] = {kit.node[1], kit.node[2], kit.node[3], kit.agent[0], kit.agent[1]};

    for (size_t i = 0; i < NODES + 2; i++)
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
    } commands[] = {{"open", open_scene},   {"transfer", transfer},   {"stick", stick},
                    {"block", block},       {"txadmin", run_txadmin}, {"kill", kill_process},
                    {"stop", stop_process}, {"start", start_process}};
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
    kit_disconnect_both(conns);
    return kit_close(&kit, 0);
}
