/* harness: see harness.h. */
#include "tests/e2e/drivers/harness.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { POLL_MS = 5, CONNECT_MS = 5000 };

struct kit harness_kit;
struct bank harness_banks[BANKS];

static const char *const agent_flags[] = {"--scan_interval", "500ms", NULL};
static struct world_server *standby;
static pid_t held_receiver; /* the standby's WAL receiver, while it is stopped */
static bool is_asynchronous;
static struct world_pooler pooler, pgpool;
static PGconn *rivals[2]; /* other clients of the pooler; the first one may occupy a session */

/* Banks */

long long bank_ask(struct bank *b, const char *format, ...)
{
    char sql[WORLD_LINE_SIZE];
    struct step_reply result;
    va_list args;

    va_start(args, format);
    vsnprintf(sql, sizeof sql, format, args);
    va_end(args);
    step_execute(&b->observer, TX_QUERY, sql, &result);
    if (result.reply.kind != TX_REPLY_OK)
        fail_msg("%s: %s: %s", b->resource, sql, result.reply.text);
    return result.reply.text != NULL ? strtoll(result.reply.text, NULL, 10) : 0;
}

/* The first column of XA RECOVER is the format's number, which is not 0 in Assent's branches. */
bool bank_has_prepared(struct bank *b)
{
    return bank_ask(b, world_server_is_mariadb(b->server) ? "XA RECOVER"
                                                          : "SELECT count(*) FROM pg_prepared_xacts") != 0;
}

bool bank_shows(struct bank *b, const char *mark)
{
    return bank_ask(b, "SELECT count(*) FROM marks WHERE name = '%s' AND by_program", mark) == 1;
}

/* The insert waits for every transaction that has written the same key. So an outcome cannot change after it,
 * and a branch that was left open makes it time out. */
bool bank_keeps(struct bank *b, const char *mark)
{
    bank_ask(b,
             world_server_is_mariadb(b->server)
                 ? "INSERT IGNORE INTO marks VALUES ('%s', false)"
                 : "INSERT INTO marks VALUES ('%s', false) ON CONFLICT DO NOTHING",
             mark);
    return bank_shows(b, mark);
}

static void open_observer(struct bank *b)
{
    if (world_server_is_mariadb(b->server)) {
        b->observer.mariadb = mysql_init(NULL);
        assert_non_null(mysql_real_connect(b->observer.mariadb, "127.0.0.1", "root", "", "bank",
                                           world_server_port(b->server), NULL, 0));
        bank_ask(b, "SET innodb_lock_wait_timeout = 60");
    } else {
        b->observer.pg = world_server_connect(b->server, "postgres");
        bank_ask(b, "SET lock_timeout = '60s'; SET synchronous_commit = off");
    }
}

static void open_bank(enum bank_id id, struct world_server *server, unsigned port)
{
    struct bank *b = &harness_banks[id];

    b->resource = world_server_name(server);
    b->server = server;
    b->proxy = requests_open_proxy(&b->meter, server, port);
    open_observer(b);
}

/* Each server has its own agent, so a delegation that reaches the wrong agent cannot succeed by luck. */
static struct world_server *add_server(struct bank *b, const char *name, bool mariadb)
{
    const struct world_server_options options = {.mariadb = mariadb};
    struct world_server *server = world_server_new(harness_kit.world, name, &options);
    char agent[32];

    world_accounts(server, KIT_ACCOUNTS, KIT_BALANCE);
    snprintf(agent, sizeof agent, "agent_of_%s", name);
    b->agent = world_agent_new(harness_kit.world, agent, &server, 1, agent_flags);
    world_process_start_ready(b->agent, NULL);
    return server;
}

/* A program's wait for a lock must not time out, or a deadlock would end without a cancel. */
static void set_up_server(struct world_server *server)
{
    static const char table[] =
        "CREATE TABLE marks (name varchar(32) PRIMARY KEY, by_program boolean NOT NULL DEFAULT true)";

    if (world_server_is_mariadb(server))
        world_sql(server, "SET GLOBAL innodb_lock_wait_timeout = 3600; %s", table);
    else
        world_sql(server, "SET ROLE app; %s", table);
}

/* The standby and the pooler */

static bool standby_is_synchronous(void *bank)
{
    return bank_ask(bank, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'") == 1;
}

static bool standby_is_asynchronous(void *bank)
{
    return !standby_is_synchronous(bank);
}

void harness_set_synchronous(bool is_on)
{
    struct bank *b = &harness_banks[BANK_REPLICATED];

    is_asynchronous = !is_on;
    bank_ask(b, "ALTER PROCEDURE assent.await_standby() OWNER TO postgres");
    bank_ask(b, "ALTER SYSTEM SET synchronous_standby_names = '%s'", is_on ? "standby" : "");
    bank_ask(b, "SELECT pg_reload_conf()");
    assert_true(world_wait(HARNESS_WAIT_MS, is_on ? standby_is_synchronous : standby_is_asynchronous, b));
}

static void open_standby(struct bank *b)
{
    standby = world_standby_new(harness_kit.world, "standby", b->server, false);
    world_sql(b->server, "CREATE ROLE blind CREATEROLE");
    harness_set_synchronous(true);
}

void harness_hold_standby(bool hold)
{
    if (hold) {
        held_receiver = (pid_t)world_sql_number(standby, "SELECT pid FROM pg_stat_wal_receiver");
        assert_true(held_receiver > 0);
        assert_int_equal(kill(held_receiver, SIGSTOP), 0);
    } else if (held_receiver > 0) {
        kill(held_receiver, SIGCONT);
        held_receiver = 0;
    }
}

long long harness_count_standby_transactions(void)
{
    return world_sql_number(standby, "SELECT count(*) FROM pg_stat_activity"
                                     " WHERE usename = 'app' AND state LIKE 'idle in transaction%%'");
}

static void open_pgpool(struct world_server *server)
{
    world_sql(server, "SET ROLE app; CREATE TABLE checked (id int UNIQUE DEFERRABLE INITIALLY DEFERRED)");
    world_pgpool_open(&pgpool, server, standby, true, "");
    open_bank(BANK_PGPOOL, server, pgpool.port);
}

static void open_pooler(struct world_server *server)
{
    char conninfo[WORLD_PATH_SIZE];

    world_pooler_open(&pooler, server, "pooler", "transaction", 1);
    open_bank(BANK_POOLED, server, pooler.port);
    for (int i = 0; i < 2; i++)
        rivals[i] = PQconnectdb(world_pooler_conninfo(&pooler, "app", conninfo));
    kit_exec(rivals[0], "BEGIN");
}

/* PgBouncer hands out the session that was released last. One rival takes that, and the other releases its own.
 */
void harness_swap_pooled_session(void)
{
    PGconn *taker = rivals[1];

    kit_exec(taker, "BEGIN");
    kit_exec(rivals[0], "COMMIT");
    rivals[1] = rivals[0];
    rivals[0] = taker;
}

/* The whole harness */

static bool is_up(void *bank)
{
    return world_resources_up(harness_kit.world, WORLD_ARGS(((struct bank *)bank)->resource)) == 1;
}

void harness_open(void)
{
    static const char *const node_flags[] = {"--election", "1s", "--deadlock_timeout", "200ms", NULL};
    const struct kit_options options = {
        .mariadb = true, .nodes = 3, .coordinator_flags = node_flags, .agent_flags = agent_flags};

    kit_open(&harness_kit, "drivers", &options);
}

static void open_direct_bank(enum bank_id id)
{
    static const char *const names[] = {
        [BANK_PG_2] = "bank_c", [BANK_MARIADB_2] = "bank_d", [BANK_REPLICATED] = "bank_e"};
    struct world_server *server = names[id] != NULL
                                      ? add_server(&harness_banks[id], names[id], id == BANK_MARIADB_2)
                                      : harness_kit.bank[id == BANK_MARIADB_1];

    set_up_server(server);
    open_bank(id, server, world_server_port(server));
    if (id == BANK_REPLICATED)
        open_standby(&harness_banks[id]);
    assert_true(world_wait(HARNESS_WAIT_MS, is_up, &harness_banks[id]));
}

struct bank *harness_open_bank(enum bank_id id)
{
    enum bank_id direct = id == BANK_POOLED ? BANK_PG_1 : id == BANK_PGPOOL ? BANK_REPLICATED : id;

    if (harness_banks[direct].proxy == NULL)
        open_direct_bank(direct);
    if (harness_banks[id].proxy == NULL)
        (id == BANK_POOLED ? open_pooler : open_pgpool)(harness_banks[direct].server);
    return &harness_banks[id];
}

static bool is_disconnected(void *bank)
{
    return tcp_proxy_open_connections(((struct bank *)bank)->proxy) == 0;
}

void harness_assert_disconnected(void)
{
    for (struct bank *b = harness_banks; b < harness_banks + BANKS; b++) {
        if (b->proxy != NULL && !world_wait(HARNESS_WAIT_MS, is_disconnected, b))
            fail_msg("a connection to %s stays open after \"close\"", b->resource);
    }
}

void harness_kill_group(void)
{
    for (unsigned id = 1; id <= harness_kit.n_nodes; id++)
        world_process_kill(harness_kit.node[id]);
}

void harness_start_group(void)
{
    for (unsigned id = 1; id <= harness_kit.n_nodes; id++) {
        if (!world_process_running(harness_kit.node[id]))
            world_process_start(harness_kit.node[id], NULL);
    }
    for (unsigned id = 1; id <= harness_kit.n_nodes; id++)
        world_process_await(harness_kit.node[id], "event=ready", HARNESS_WAIT_MS);
}

void harness_await_agents(void)
{
    for (struct bank *b = harness_banks; b < harness_banks + BANKS; b++) {
        if (b->proxy != NULL)
            assert_true(world_wait(HARNESS_WAIT_MS, is_up, b));
    }
}

void harness_settle(void)
{
    harness_hold_standby(false);
    if (is_asynchronous)
        harness_set_synchronous(true);
    for (struct bank *b = harness_banks; b < harness_banks + BANKS; b++) {
        if (b->proxy == NULL)
            continue;
        if (b->agent != NULL)
            world_process_signal(b->agent, SIGCONT);
        if (tcp_proxy_is_holding(b->proxy))
            tcp_proxy_cut(b->proxy);
        tcp_proxy_hold_at(b->proxy, 0);
    }
    harness_start_group();
}

void harness_close(void)
{
    harness_hold_standby(false);
    kit_disconnect_both(rivals);
    world_pooler_close(&pgpool);
    for (struct bank *b = harness_banks; b < harness_banks + BANKS; b++) {
        step_close(&b->observer);
        if (b->proxy != NULL)
            tcp_proxy_free(b->proxy);
    }
}

/* Programs */

void program_send(struct program *p, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(p->command, sizeof p->command, format, args);
    va_end(args);
    p->has_answered = false;
    world_client_tell(p->process, p->command);
}

static bool hear(struct program *p, unsigned timeout_ms)
{
    char line[WORLD_LINE_SIZE], *text;

    if (p->has_answered)
        return true;
    if (!world_client_hear(p->process, line, timeout_ms)) {
        if (!world_process_running(p->process))
            fail_msg("the adapter has ended during \"%s\"", p->command);
        return false;
    }
    p->code = (int)strtol(line, &text, 10);
    if (text == line || p->code > 0 || p->code < -31)
        fail_msg("the adapter has answered \"%s\" with \"%s\"", p->command, line);
    snprintf(p->text, sizeof p->text, "%s", text + strspn(text, " "));
    p->has_answered = true;
    return true;
}

bool program_poll(struct program *p)
{
    return hear(p, POLL_MS);
}

void program_expect(struct program *p, unsigned results)
{
    if (!hear(p, HARNESS_WAIT_MS))
        fail_msg("%s: no answer to \"%s\"", p->mark, p->command);
    if ((RESULT(p->code) & results) == 0)
        fail_msg("%s: \"%s\" has the unexpected result %d (%s): %s", p->mark, p->command, p->code,
                 tx_strerror(p->code), p->text);
}

bool program_await_hold(struct program *p, struct bank *b)
{
    uint64_t end_ms = world_now_ms() + HARNESS_WAIT_MS;

    while (!tcp_proxy_is_holding(b->proxy)) {
        if (program_poll(p)) {
            tcp_proxy_hold_at(b->proxy, 0);
            return false;
        }
        if (world_now_ms() > end_ms)
            fail_msg("%s: no answer to \"%s\"", p->mark, p->command);
    }
    return true;
}

void program_connect(struct program *p, const struct bank *b)
{
    program_do(p, "connect %s %u", b->resource, tcp_proxy_port(b->proxy));
}

void program_open(struct program *p, unsigned session_timeout_ms)
{
    if (!world_process_running(p->process))
        world_process_start(p->process, NULL);
    program_do(p, "open %u %u", session_timeout_ms,
               p->connect_timeout_ms != 0 ? p->connect_timeout_ms : CONNECT_MS);
    p->is_open = true;
    for (int i = 0; i < 2; i++)
        program_connect(p, p->banks[i]);
}

void program_close(struct program *p)
{
    if (p->is_open)
        program_do(p, "close");
    p->is_open = false;
}

void program_quit(struct world_process *process)
{
    int status;

    world_client_tell(process, "quit");
    status = world_process_wait(process, HARNESS_WAIT_MS);
    if (status != 0)
        fail_msg("%s has exited with status %d", world_process_name(process), status);
}

/* Transactions */

void program_send_begin(struct program *p, int n_branches)
{
    static unsigned n_marks;

    snprintf(p->mark, sizeof p->mark, "mark_%u", ++n_marks);
    p->n_branches = n_branches;
    if (n_branches == 1)
        program_send(p, "begin %s", p->banks[0]->resource);
    else
        program_send(p, "begin %s %s", p->banks[0]->resource, p->banks[1]->resource);
}

void program_send_mark(struct program *p, const struct bank *b, const char *mark)
{
    program_send(p, "sql %s INSERT INTO marks (name) VALUES ('%s')", b->resource, mark);
}

static void begin_and_write(struct program *p, int n_branches)
{
    program_send_begin(p, n_branches);
    program_expect(p, RESULT(TX_OK));
    for (int i = 0; i < n_branches; i++) {
        program_send_mark(p, p->banks[i], p->mark);
        program_expect(p, RESULT(TX_OK));
    }
}

void program_write(struct program *p, int n_branches)
{
    bool is_fast = p->is_warm && p->skips_counters;
    atomic_uint *counters = &p->banks[0]->meter.sent[SENT_COUNTERS];
    unsigned before;

    for (int i = 0; p->is_warm && i < 2; i++) {
        begin_and_write(p, 2);
        program_do(p, "commit");
    }
    if (p->is_warm && n_branches == 1 && !world_server_is_mariadb(p->banks[0]->server)) {
        begin_and_write(p, 1);
        program_do(p, "commit");
    }
    before = *counters;
    begin_and_write(p, n_branches);
    if (is_fast && *counters != before)
        fail_msg("%s: the branch has read the counters; see TX_ANNOUNCES", p->mark);
}

static bool has_nothing_prepared(void *bank)
{
    return !bank_has_prepared(bank);
}

static void assert_mark(const struct program *p, const struct bank *b, bool has, bool must_have)
{
    if (has != must_have)
        fail_msg("%s %s %s after \"%s\", whose answer was: %s %s", b->resource, has ? "has" : "lacks", p->mark,
                 p->command, p->has_answered ? tx_strerror(p->code) : "none", p->has_answered ? p->text : "");
}

void program_assert_marks(struct program *p, bool first, bool second)
{
    for (int i = 0; i < p->n_branches; i++) {
        struct bank *b = p->banks[i];

        assert_mark(p, b, bank_keeps(b, p->mark), i == 0 ? first : second);
        if (!world_wait(HARNESS_WAIT_MS, has_nothing_prepared, b))
            fail_msg("%s: a branch stays prepared in %s", p->mark, b->resource);
    }
}

void program_assert_outcome(struct program *p, unsigned results)
{
    program_expect(p, results);
    if (p->code == TX_EHAZARD) {
        program_assert_marks(p, bank_keeps(p->banks[0], p->mark), false);
    } else if (p->code == TX_OK && strcmp(p->command, "rollback") != 0) {
        for (int i = 0; i < p->n_branches && strcmp(p->command, "commit logged") != 0; i++)
            assert_mark(p, p->banks[i], bank_shows(p->banks[i], p->mark), true);
        program_assert_marks(p, true, true);
    } else {
        program_assert_marks(p, p->code == TX_EHEURISTIC, false);
    }
}
