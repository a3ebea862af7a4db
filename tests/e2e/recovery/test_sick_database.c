/* test_sick_database: one of an agent's databases hangs in some phase, while a healthy PostgreSQL goes on
 * committing and recovering. Both have a name, TLS and a password.
 *
 * The tests demand no speed. They show that the healthy one's work begins and ends while one request to the
 * sick one stays unanswered. Only a few cells run, unless ASSENT_SICK is set, as by `make test-sick-databases`.
 */
#include <dirent.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/exec_kit.h"
#include "tests/lib/world/secured.h"

#define ALL_NAMES "well.db.test sick.db.test"

enum {
    CROWD = 6,              /* more than libuv has threads */
    PATIENT_MS = 600000,    /* no test waits this long */
    LONG_OUTAGE_MS = 60000, /* several times the limit of a login */
    LOGIN_THREADS = 1,      /* a resource that is down makes one attempt at a time */
    CANCEL_THREADS = CROWD, /* one for each statement */
    SLOW_CANCEL_MS = 3000,  /* a connect takes this long after two lost packets */
    POLL_MS = 50,
    RETRY_MS = 200,
};

struct phase {
    const char *name;
    void (*sicken)(void);
    bool is_look_up;
    bool is_long; /* the outage lasts through many attempts */
};

struct cell {
    char name[64];
    enum secured_kind kind;
    const struct phase *phase;
};

static const struct cell *cell;
static struct secured well, sick;
static struct world_process *agent;
static tx_client *client;
static unsigned last_row, healthy_threads;

/* The program that the fault interrupts, if any. It writes its row to both databases. */
static struct {
    struct world_process *process;
    unsigned row;
} victim;

/* The programs. Their arguments are the sick server's kind, a row's number and one of their own. */

static txn *begin_program(void)
{
    const struct tx_client_options options = {.connect_timeout_ms = PATIENT_MS,
                                              .session_timeout_ms = PATIENT_MS,
                                              .transaction_timeout_ms = PATIENT_MS,
                                              .commit_timeout_ms = PATIENT_MS};

    assert_int_equal(tx_client_open(&client, &options, NULL), TX_OK);
    return kit_begin(client);
}

static int end_program(txn *t)
{
    struct tx_error e;
    int rc = txn_commit(t, TXN_COMPLETED, &e);

    puts(rc == TX_OK ? "committed" : e.msg);
    txn_free(t);
    tx_client_close(client);
    return (int)tx_result_of(rc);
}

/* An error shows at the commit. */
static void insert(txn *t, const char *resource, const char *kind, const char *row)
{
    struct txn_statement s = {resource, "INSERT INTO accounts VALUES (?, 0)", 1, WORLD_ARGS(row, "0"), NULL};

    if (strcmp(kind, "postgresql") == 0) {
        s.text = "INSERT INTO accounts VALUES ($1, 0)";
    } else if (strcmp(kind, "redis") == 0) {
        s.text = "SET";
        s.n_values = 2;
    }
    txn_id(t); /* rules out a commit in one phase */
    if (txn_exec_all(t, &s, 1, 0, NULL) != TX_OK)
        print_message("# the statement on %s has failed\n", resource);
}

static void stop_if(const char *wanted, const char *step)
{
    if (strcmp(wanted, step) == 0)
        raise(SIGSTOP);
}

/* Writes to both databases, and stops before the step that argv[3] names, if any. */
static int run_writer(int argc, char **argv)
{
    txn *t = begin_program();

    insert(t, "well", "postgresql", argv[2]);
    stop_if(argv[argc - 1], "statement");
    insert(t, "sick", argv[1], argv[2]);
    stop_if(argv[argc - 1], "prepare");
    return end_program(t);
}
CLIENT("writer", run_writer);

/* Writes to the healthy database in two phases, on its own connection with the settings argv[3]. */
static int run_direct(int argc, char **argv)
{
    PGconn *conn = PQconnectdb(argv[argc - 1]);
    txn *t = begin_program();
    char sql[64];

    puts(txn_id(t));
    kit_enlist(t, "well", conn);
    snprintf(sql, sizeof sql, "INSERT INTO accounts VALUES (%s, 0)", argv[2]);
    kit_exec(conn, sql);
    return end_program(t);
}
CLIENT("direct", run_direct);

/* The program gets the next row. */
static struct world_process *start_program(const char *program, const char *argument, const char *env)
{
    char name[32], row[16];

    snprintf(row, sizeof row, "%u", ++last_row);
    snprintf(name, sizeof name, "%s_%s", program, row);
    return world_client_start(kit.world, name, env,
                              WORLD_ARGS(program, world_server_kind(sick.server), row, argument));
}

/* Observing */

static bool has_row(const struct secured *s, unsigned row)
{
    if (s->kind == SECURED_REDIS)
        return world_redis_number(s->server, "EXISTS %u", row) == 1;
    return world_sql_number(s->server, "SELECT count(*) FROM accounts WHERE id = %u", row) == 1;
}

static bool commits(const struct secured *s)
{
    txn *t = kit_begin(client);
    struct tx_error e;
    char row[16];
    int rc;

    snprintf(row, sizeof row, "%u", ++last_row);
    insert(t, world_server_name(s->server), world_server_kind(s->server), row);
    rc = txn_commit(t, TXN_COMPLETED, &e);
    txn_free(t);
    if (rc == TX_OK)
        assert_true(has_row(s, last_row));
    else
        print_message("# %s\n", e.msg);
    return rc == TX_OK;
}

static void await_commit(const struct secured *s)
{
    UNTIL (commits(s), KIT_SETTLE_MS)
        world_sleep_ms(RETRY_MS);
}

static unsigned count_threads(void)
{
    char path[32];
    unsigned n = 0;
    DIR *tasks;

    snprintf(path, sizeof path, "/proc/%d/task", world_process_pid(agent));
    tasks = opendir(path);
    assert_non_null(tasks);
    for (const struct dirent *task; (task = readdir(tasks)) != NULL;)
        n += task->d_name[0] != '.';
    closedir(tasks);
    return n;
}

/* Returns the number of the newest connection on which the agent waits for the sick server, or 0. */
static unsigned find_stalled(void)
{
    unsigned number = tcp_proxy_connections(sick.proxy);

    while (number > 0 && !tcp_proxy_is_stalled(sick.proxy, number))
        number--;
    return number;
}

static bool is_hanging(unsigned connection)
{
    return cell->phase->is_look_up ? names_is_pending("sick") : tcp_proxy_is_stalled(sick.proxy, connection);
}

/* The phases */

static void sicken_look_up(void)
{
    secured_set_names("well.db.test");
    tcp_proxy_cut(sick.proxy);
}

/* The server goes as far as the client's first message of the TLS handshake. */
static void sicken_login(void)
{
    static const unsigned clear_flights[] = {
        [SECURED_POSTGRESQL] = 2, [SECURED_MARIADB] = 1, [SECURED_REDIS] = 0, [SECURED_MYSQL] = 1};

    tcp_proxy_freeze(sick.proxy, clear_flights[sick.kind]);
    tcp_proxy_cut(sick.proxy);
}

static void start_victim(const char *step)
{
    victim.process = start_program("writer", step, NULL);
    victim.row = last_row;
}

static void freeze_before(const char *step)
{
    start_victim(step);
    kit_await_stop(victim.process);
    tcp_proxy_freeze(sick.proxy, 0);
    world_process_signal(victim.process, SIGCONT);
}

/* Redis gets its commands only with the request to prepare. */
static void sicken_statement(void)
{
    freeze_before("statement");
}

static void sicken_prepare(void)
{
    freeze_before("prepare");
}

/* The coordinator stops between the votes and its decision. */
static void sicken_commit(void)
{
    assert_int_equal(world_process_stop(kit.coordinator), 0);
    world_process_start_ready(kit.coordinator, "ASSENT_CRASH=coord.all_voted=stop");
    UNTIL (world_resources_up(kit.world, NULL) == 2, KIT_SETTLE_MS)
        world_sleep_ms(POLL_MS);
    start_victim("");
    kit_await_stop(kit.coordinator);
    tcp_proxy_freeze(sick.proxy, 0);
    world_process_signal(kit.coordinator, SIGCONT);
    UNTIL (has_row(&well, victim.row), KIT_SETTLE_MS)
        world_sleep_ms(POLL_MS);
    assert_int_equal(world_prepared_count(sick.server), 1);
}

static long long count_sleepers(void)
{
    if (sick.kind == SECURED_POSTGRESQL)
        return world_sql_number(sick.server,
                                "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'");
    return world_sql_number(
        sick.server, "SELECT count(*) FROM information_schema.processlist WHERE info LIKE 'SELECT SLEEP%%'");
}

static void interrupt_statements(void)
{
    struct world_process *crowd[CROWD];
    char arguments[WORLD_LINE_SIZE];

    for (int i = 0; i < CROWD; i++) {
        snprintf(arguments, sizeof arguments,
                 "--on well -c 'INSERT INTO accounts VALUES (%u, 0)' --on sick -c 'SELECT %s(600)'", ++last_row,
                 sick.kind == SECURED_POSTGRESQL ? "pg_sleep" : "SLEEP");
        crowd[i] = start_exec(arguments, NULL);
    }
    UNTIL (count_sleepers() == CROWD, KIT_SETTLE_MS)
        world_sleep_ms(POLL_MS);
    tcp_proxy_freeze(sick.proxy, 0);
    for (int i = 0; i < CROWD; i++)
        world_process_signal(crowd[i], SIGINT);
}

/* The other branch's vote is first delayed, and then lost. */
static void abort_prepared_branch(void)
{
    start_victim("prepare");
    kit_await_stop(victim.process);
    tcp_proxy_freeze(well.proxy, UINT_MAX);
    world_process_signal(victim.process, SIGCONT);
    UNTIL (world_prepared_count(sick.server) == 1, KIT_SETTLE_MS)
        world_sleep_ms(POLL_MS);
    tcp_proxy_freeze(sick.proxy, 0);
    tcp_proxy_cut(well.proxy);
    await_commit(&well);
}

/* Redis has no running statement to cancel, so there the agent rolls back instead. */
static void sicken_cancel(void)
{
    if (sick.kind == SECURED_REDIS)
        abort_prepared_branch();
    else
        interrupt_statements();
    await_no_branch(well.server);
}

/* The agent gives the silent server up, which then acknowledges no goodbye. */
static void sicken_close(void)
{
    unsigned n_open;

    tcp_proxy_freeze(sick.proxy, 0);
    n_open = tcp_proxy_open_connections(sick.proxy);
    UNTIL (tcp_proxy_abandoned_connections(sick.proxy) >= n_open, KIT_SETTLE_MS) {
        assert_true(commits(&well));
        world_sleep_ms(RETRY_MS);
    }
}

static const struct phase phases[] = {
    {.name = "look_up", .sicken = sicken_look_up, .is_look_up = true},
    {.name = "login", .sicken = sicken_login},
    {.name = "statement", .sicken = sicken_statement},
    {.name = "prepare", .sicken = sicken_prepare},
    {.name = "commit", .sicken = sicken_commit},
    {.name = "cancel", .sicken = sicken_cancel},
    {.name = "close", .sicken = sicken_close},
    {.name = "long_look_up", .sicken = sicken_look_up, .is_look_up = true, .is_long = true},
    {.name = "long_login", .sicken = sicken_login, .is_long = true},
};

/* A cell */

static void sicken(void)
{
    cell->phase->sicken();
    UNTIL (is_hanging(find_stalled()), KIT_SETTLE_MS)
        world_sleep_ms(POLL_MS);
}

static void heal(void)
{
    secured_set_names(ALL_NAMES);
    names_answer(NULL);
    tcp_proxy_thaw(sick.proxy);
}

/* Makes the healthy database commit, log in anew, and finish a crashed program's commit. Returns whether one
 * request has hung throughout. On a busy machine the agent may give that request up too soon. */
static bool works_during_one_hang(void)
{
    unsigned stalled = find_stalled();
    char conninfo[WORLD_PATH_SIZE];

    if (!is_hanging(stalled))
        return false;
    assert_true(commits(&well));
    tcp_proxy_cut(well.proxy);
    await_commit(&well);
    world_server_conninfo(well.server, "app", conninfo);
    kit_await_crash(start_program("direct", conninfo, "ASSENT_CRASH=client.decided=kill"), "client.decided");
    UNTIL (has_row(&well, last_row), KIT_SETTLE_MS)
        world_sleep_ms(POLL_MS);
    return is_hanging(stalled);
}

/* The count must fall to the bound during the outage. It may be higher for a moment, since logins come and go.
 */
static void assert_threads_are_bounded(void)
{
    uint64_t end_ms = world_now_ms() + (cell->phase->is_long ? LONG_OUTAGE_MS : 0);
    unsigned most = healthy_threads + (cell->phase->is_long ? LOGIN_THREADS : LOGIN_THREADS + CANCEL_THREADS);

    UNTIL (world_now_ms() >= end_ms && count_threads() <= most, LONG_OUTAGE_MS + KIT_SETTLE_MS) {
        assert_true(commits(&well));
        world_sleep_ms(RETRY_MS);
    }
}

/* Both databases work, and agree with what the victim has learned. */
static void assert_recovered(void)
{
    await_commit(&well);
    UNTIL (commits(&sick), KIT_SETTLE_MS) {
        names_answer(NULL);
        world_sleep_ms(RETRY_MS);
    }
    if (victim.process != NULL) {
        int result = world_process_wait(victim.process, KIT_SETTLE_MS);

        assert_in_range(result, TX_RESULT_COMMITTED, TX_RESULT_ROLLED_BACK);
        assert_int_equal(has_row(&well, victim.row), result == TX_RESULT_COMMITTED);
        assert_int_equal(has_row(&sick, victim.row), result == TX_RESULT_COMMITTED);
    }
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
}

/* For a look-up, the agent has further resources, whose names never resolve. Together they would fill a shared
 * pool of threads. One is a list, which libpq looks up itself. */
static void start_agent(void)
{
    char texts[2 + CROWD][SECURED_FLAG_SIZE];
    const char *flags[3 + CROWD + 1] = {"--stop_timeout=200ms",
                                        secured_flag(&well, "well", "host=well.db.test", texts[0]),
                                        secured_flag(&sick, "sick", "host=sick.db.test", texts[1])};

    for (int i = 0; cell->phase->is_look_up && !cell->phase->is_long && i < CROWD; i++) {
        char name[32], place[64];

        snprintf(name, sizeof name, "lost%d", i);
        snprintf(place, sizeof place, "host=%s.db.test%s", name,
                 i == 0 && sick.kind == SECURED_POSTGRESQL ? ",lost.db.test" : "");
        flags[3 + i] = secured_flag(&sick, name, place, texts[2 + i]);
    }
    agent = world_agent_new(kit.world, "agent", NULL, 0, flags);
    world_process_start(agent, NULL);
}

FIXTURE(open_cell)
{
    cell = *state;
    secured_set_names(ALL_NAMES);
    names_answer(NULL);
    secured_open_kit(&kit, "sick");
    secured_open(&well, kit.world, "well", SECURED_POSTGRESQL);
    secured_open(&sick, kit.world, "sick", cell->kind);
    client = kit_open_client(kit.world, (struct tx_client_options){.connect_timeout_ms = KIT_SETTLE_MS,
                                                                   .transaction_timeout_ms = KIT_SETTLE_MS});
}

static bool has_cancels(void)
{
    return sick.kind == SECURED_POSTGRESQL && cell->phase->sicken == sicken_cancel;
}

static void await_no_sleepers(void)
{
    UNTIL (sick.kind == SECURED_REDIS || count_sleepers() == 0, KIT_SETTLE_MS)
        world_sleep_ms(POLL_MS);
}

/* Returns whether a stopping agent has waited for cancels that the server confirms late. On a busy machine the
 * test may heal the server too late. */
static bool waits_for_slow_cancels(void)
{
    bool has_waited;

    sicken();
    world_process_signal(agent, SIGTERM);
    world_sleep_ms(SLOW_CANCEL_MS);
    has_waited = world_process_running(agent);
    heal();
    assert_int_equal(world_process_wait(agent, KIT_SETTLE_MS), 0);
    has_waited = has_waited && !world_process_logged(agent, "cancels=");
    world_process_start(agent, NULL);
    assert_recovered();
    await_no_sleepers();
    return has_waited;
}

static void stop_beside_sick_server(void)
{
    assert_int_equal(world_process_stop(agent), 0);
    if (has_cancels())
        assert_true(world_process_logged(agent, "event=draining state=timeout cancels="));
    else if (cell->phase->is_look_up)
        assert_false(world_process_logged(agent, "cancels="));
}

/* The server falls sick twice: first the agent outlasts that, and then it is stopped meanwhile. */
static void check_cell(TEST_STATE)
{
    start_agent();
    await_commit(&well);
    await_commit(&sick);
    healthy_threads = count_threads();

    sicken();
    UNTIL (works_during_one_hang(), 2 * KIT_SETTLE_MS)
        world_sleep_ms(POLL_MS);
    assert_threads_are_bounded();
    heal();
    assert_recovered();
    await_no_sleepers();
    UNTIL (!has_cancels() || waits_for_slow_cancels(), 2 * KIT_SETTLE_MS)
        world_sleep_ms(POLL_MS);

    sicken();
    stop_beside_sick_server();
    heal();
    world_process_start(agent, NULL);
    assert_recovered();
    assert_int_equal(world_process_stop(agent), 0);
}

FIXTURE(close_cell)
{
    tx_client_close(client);
    client = NULL;
    victim.process = NULL;
    secured_close(&well);
    secured_close(&sick);
    close_kit(state);
}

ON_START(open_names)
{
    secured_open_names();
}

MORE_TESTS(add_cells)
{
    static const char *const kinds[] = {[SECURED_POSTGRESQL] = "postgresql",
                                        [SECURED_MARIADB] = "mariadb",
                                        [SECURED_REDIS] = "redis",
                                        [SECURED_MYSQL] = "mysql"};
    static const char short_run[] = "postgresql.look_up postgresql.cancel mariadb.login redis.look_up";
    enum { KINDS = sizeof kinds / sizeof *kinds, PHASES = sizeof phases / sizeof *phases };
    static struct cell cells[KINDS * PHASES];

    for (unsigned i = 0; i < KINDS * PHASES; i++) {
        struct cell *c = &cells[i];

        *c = (struct cell){.kind = i / PHASES, .phase = &phases[i % PHASES]};
        snprintf(c->name, sizeof c->name, "%s.%s", kinds[c->kind], c->phase->name);
        if (getenv("ASSENT_SICK") != NULL || strstr(short_run, c->name) != NULL)
            test_add(&(struct test){
                .name = c->name, .run = check_cell, .set_up = open_cell, .tear_down = close_cell, .state = c});
    }
}
