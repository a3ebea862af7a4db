/* stage test|rules|integrations|calls|jms COMMAND…: runs a command beside a coordinator and an agent. `test`
 * has two PostgreSQL servers, a standby of bank_b, MariaDB, the example service and Redis. `rules` has four
 * servers of each kind instead, and `integrations` two of each and Redis. `calls` has one of each, whose agent
 * seldom scans. The variables STAGE_* say where they are. With STAGE_WITH_PGPOOL=1, `test` also has Pgpool-II
 * in front of bank_b and its standby.
 * With STAGE_WITH_AUTHORITY=1, the daemons of `test` and the command have certificates of an
 * authority, and PostgreSQL offers TLS too. STAGE_SSLMODE says whether it does.
 *
 * `jms` has three coordinators, bank_a with PgBouncer, and bank_m. It restarts a
 * coordinator that dies. The command can move a request to STAGE_KILL_FILE, which is removed when it is done:
 * "leader" kills the leader, and "all [NAME=VALUE]" restarts all nodes, with that variable.
 *
 * Each server has the database `bank` with the table `accounts`, and the user `app`, who may create tables
 * there. MariaDB listens on 127.0.0.1, at STAGE_BANK_M_PORT. The administrator is `postgres`, or `root` on
 * MariaDB. No user needs a password. STAGE_BANK_M_KIND is `mysql` if
 * MySQL stands in for MariaDB, otherwise `mariadb`. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/lib/world/world_redis.h"

enum { ACCOUNTS = 100, BALANCE = 1000, NODES = 3, POLL_MS = 20, FLAG_LIMIT = 16 };

/* Many tests wait for the deadlock detector, or for an agent's scan. */
static const char *const test_flags[] = {"--snapshot_clients=client", "--deadlock_timeout=200ms", NULL};
static const char *const agent_test_flags[] = {"--scan_interval=500ms", NULL};

static struct world_pooler pgpool, pgbouncer;
static struct world_process *nodes[NODES];

static const char *export_number(const char *variable, long number)
{
    char text[24];

    snprintf(text, sizeof text, "%ld", number);
    setenv(variable, text, 1);
    return getenv(variable);
}

static bool has_authority(void)
{
    return getenv("STAGE_WITH_AUTHORITY") != NULL;
}

static struct world_server *open_with_tls(struct world *w, const char *name)
{
    char path[WORLD_PATH_SIZE], certificate[WORLD_PATH_SIZE + 32], key[WORLD_PATH_SIZE + 32];

    world_tls_authority(w, name); /* it signs itself, which is all that a server needs */
    world_tls_give_to_servers(w, name);
    snprintf(certificate, sizeof certificate, "ssl_cert_file=%s", world_tls_file(w, name, "crt", path));
    snprintf(key, sizeof key, "ssl_key_file=%s", world_tls_file(w, name, "key", path));
    return world_server_new(w, name,
                            &(struct world_server_options){.settings = WORLD_ARGS("ssl=on", certificate, key)});
}

static struct world_server *open_bank(struct world *w, const char *name, const char *variable)
{
    char conninfo[WORLD_PATH_SIZE];
    struct world_server *s = has_authority() ? open_with_tls(w, name) : world_server_new(w, name, NULL);

    world_accounts(s, ACCOUNTS, BALANCE);
    setenv(variable, world_server_conninfo(s, "app", conninfo), 1);
    return s;
}

static struct world_server *open_mariadb_bank(struct world *w, const char *name, const char *port_variable)
{
    struct world_server *s = world_server_new(w, name, &(struct world_server_options){.mariadb = true});

    world_accounts(s, ACCOUNTS, BALANCE);
    export_number(port_variable, world_server_port(s));
    setenv("STAGE_BANK_M_KIND", world_server_kind(s), 1);
    return s;
}

static void start_daemon(struct world_process *p, const char *pid_variable)
{
    world_process_start_ready(p, NULL);
    export_number(pid_variable, world_process_pid(p));
}

static void start_stock(struct world *w)
{
    char program[WORLD_PATH_SIZE], journal[WORLD_PATH_SIZE];
    const char *port = export_number("STAGE_STOCK_PORT", world_port(w));

    snprintf(journal, sizeof journal, "%s/stock.journal", world_dir(w));
    world_program(w, "examples/service", program);
    world_process_start_ready(world_process_new(w, "stock", WORLD_ARGS(program, journal, port)), NULL);
}

static void start_jobs(struct world *w, const char *const *agent_flags)
{
    struct world_server *redis = world_redis_new(w, "jobs", NULL);
    char scripts[WORLD_PATH_SIZE];

    setenv("STAGE_SCRIPTS_FILE", world_redis_scripts_file(redis, scripts), 1);
    export_number("STAGE_JOBS_PORT", world_server_port(redis));
    world_process_start_ready(world_agent_new(w, "agent_jobs", &redis, 1, agent_flags), NULL);
}

/* All programs get one certificate. The daemons take it from add_certificate(), and the others from here. */
static void export_certificate(struct world *w)
{
    char path[WORLD_PATH_SIZE];

    world_tls_authority(w, "authority");
    world_tls_certificate(w, "authority", "stage", "127.0.0.1");
    setenv("ASSENT_TLS_CA", world_tls_file(w, "authority", "crt", path), 1);
    setenv("ASSENT_TLS_CERT", world_tls_file(w, "stage", "crt", path), 1);
    setenv("ASSENT_TLS_KEY", world_tls_file(w, "stage", "key", path), 1);
}

/* The result is valid until the next call. */
static const char *const *add_certificate(const char *const *flags)
{
    static const char *const names[][2] = {
        {"--tls_ca", "ASSENT_TLS_CA"}, {"--tls_cert", "ASSENT_TLS_CERT"}, {"--tls_key", "ASSENT_TLS_KEY"}};
    static const char *all[FLAG_LIMIT];
    size_t n = 0;

    if (!has_authority())
        return flags;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        all[n++] = names[i][0];
        all[n++] = getenv(names[i][1]);
    }
    while (*flags != NULL)
        all[n++] = *flags++;
    all[n] = NULL;
    return all;
}

static void open_stage(struct world *w)
{
    struct world_server *banks[] = {open_bank(w, "bank_a", "STAGE_BANK_A"),
                                    open_bank(w, "bank_b", "STAGE_BANK_B"),
                                    open_mariadb_bank(w, "bank_m", "STAGE_BANK_M_PORT")};
    char conninfo[WORLD_PATH_SIZE];
    struct world_server *standby;

    if (has_authority())
        export_certificate(w);
    start_daemon(world_coordinator_new(w, "coordinator", add_certificate(test_flags)), "STAGE_COORDINATOR_PID");
    standby = world_standby_new(w, "standby", banks[1], false);
    setenv("STAGE_STANDBY", world_server_conninfo(standby, "app", conninfo), 1);
    if (getenv("STAGE_WITH_PGPOOL") != NULL) {
        world_pgpool_open(&pgpool, banks[1], standby, true, "");
        setenv("STAGE_PGPOOL", world_pooler_conninfo(&pgpool, "app", conninfo), 1);
    }
    start_stock(w);
    start_jobs(w, add_certificate(agent_test_flags));
    start_daemon(
        world_agent_new(w, "agent", banks, sizeof banks / sizeof *banks, add_certificate(agent_test_flags)),
        "STAGE_AGENT_PID");
    export_number("STAGE_RESOURCES", 5);
    setenv("ASSENT_COORDINATORS", world_coordinators(w), 1);
    setenv("STAGE_SSLMODE", has_authority() ? "require" : "disable", 1);
}

static void open_rules_stage(struct world *w, size_t n_banks, const char *const *agent_flags)
{
    static const char *const names[] = {"postgresql_a", "mariadb_a", "postgresql_b", "mariadb_b",
                                        "postgresql_r", "mariadb_r", "postgresql_s", "mariadb_s"};
    struct world_server *banks[sizeof names / sizeof *names];
    char variable[32];

    for (size_t i = 0; i < n_banks; i++) {
        banks[i] = world_server_new(w, names[i], &(struct world_server_options){.mariadb = i % 2 == 1});
        snprintf(variable, sizeof variable, "STAGE_%s_PORT", names[i]);
        export_number(variable, world_server_port(banks[i]));
    }
    setenv("STAGE_BANK_M_KIND", world_server_kind(banks[n_banks - 1]), 1);
    world_process_start_ready(world_coordinator_new(w, "coordinator", test_flags), NULL);
    world_process_start_ready(world_agent_new(w, "agent", banks, n_banks, agent_flags), NULL);
    setenv("ASSENT_COORDINATORS", world_coordinators(w), 1);
}

static void open_jms_stage(struct world *w)
{
    struct world_server *banks[] = {open_bank(w, "bank_a", "STAGE_BANK_A"),
                                    open_mariadb_bank(w, "bank_m", "STAGE_BANK_M_PORT")};
    char path[WORLD_PATH_SIZE];

    for (unsigned i = 0; i < NODES; i++)
        nodes[i] = world_node_new(w, i + 1, true, NULL);
    world_node_begin(w, nodes[0], 1);
    for (unsigned i = 1; i < NODES; i++)
        world_node_add(w, nodes[i], i + 1);
    world_process_start_ready(world_agent_new(w, "agent", banks, 2, NULL), NULL);
    export_number("STAGE_RESOURCES", 2);
    world_pooler_open(&pgbouncer, banks[0], "pgbouncer", "transaction", 1);
    export_number("STAGE_PGBOUNCER_PORT", pgbouncer.port);
    snprintf(path, sizeof path, "%s/kill", world_dir(w));
    setenv("STAGE_KILL_FILE", path, 1);
    setenv("STAGE_CLIENT_KEY", world_identity(w, "client", path), 1);
    setenv("ASSENT_IDENTITY", world_identity(w, "service", path), 1);
    setenv("ASSENT_COORDINATORS", world_coordinators(w), 1);
}

/* Returns false if the request has to wait for an election. */
static bool kill_nodes(struct world *w, const char *request)
{
    const char *space = strchr(request, ' ');

    if (strcmp(request, "leader") == 0) {
        unsigned leader = world_group_leader(w, NODES);

        if (leader != 0)
            world_process_kill(nodes[leader - 1]);
        return leader != 0;
    }
    for (unsigned i = 0; i < NODES; i++) {
        world_process_kill(nodes[i]);
        world_process_start(nodes[i], space != NULL ? space + 1 : NULL);
    }
    return true;
}

static void supervise_nodes(struct world *w)
{
    char path[WORLD_PATH_SIZE], request[WORLD_LINE_SIZE];
    FILE *file;

    for (unsigned i = 0; i < NODES; i++) {
        if (!world_process_running(nodes[i]))
            world_process_start(nodes[i], NULL);
    }
    snprintf(path, sizeof path, "%s/kill", world_dir(w));
    file = fopen(path, "re");
    if (file == NULL)
        return;
    if (fgets(request, sizeof request, file) != NULL && kill_nodes(w, request))
        unlink(path);
    fclose(file);
}

static bool command_succeeds(struct world *w, char **argv)
{
    int status = 1;
    pid_t pid = fork();

    if (pid == 0) {
        execvp(argv[0], argv);
        perror(argv[0]);
        _exit(127);
    }
    while (pid > 0 && waitpid(pid, &status, nodes[0] != NULL ? WNOHANG : 0) == 0) {
        supervise_nodes(w);
        world_sleep_ms(POLL_MS);
    }
    return status == 0;
}

int main(int argc, char **argv)
{
    char key[WORLD_PATH_SIZE];
    struct world *w;
    bool ok;

    if (argc < 3) {
        fprintf(stderr, "usage: stage test|rules|integrations|calls|jms COMMAND...\n");
        return 2;
    }
    w = world_new(&(struct world_options){.name = "stage", .no_fsync = true});
    if (strcmp(argv[1], "rules") == 0) {
        open_rules_stage(w, 8, agent_test_flags);
    } else if (strcmp(argv[1], "integrations") == 0) {
        open_rules_stage(w, 4, agent_test_flags);
        start_jobs(w, agent_test_flags);
    } else if (strcmp(argv[1], "calls") == 0) {
        open_rules_stage(w, 2, WORLD_ARGS("--scan_interval=10s"));
    } else if (strcmp(argv[1], "jms") == 0) {
        open_jms_stage(w);
    } else {
        open_stage(w);
    }
    setenv("STAGE_OPERATOR_KEY", world_identity(w, "operator", key), 1);
    ok = command_succeeds(w, argv + 2);
    world_pooler_close(&pgpool);
    world_pooler_close(&pgbouncer);
    return world_free(w, !ok) && ok ? 0 : 1;
}
