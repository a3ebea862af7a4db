/* test_step_snapshot: snapshots of the step-wise interface. bank_a is PostgreSQL, and bank_b is MariaDB. */
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/kits/step_kit.h"

enum { ALL_MONEY = 2 * KIT_ACCOUNTS * KIT_BALANCE, READS = 60, PG = 0, MARIADB = 1, CONNS = 3 };
#define SUM "SELECT sum(balance) FROM accounts"
#define WRITE "INSERT INTO receipts VALUES ('own work')"

static tx_client *client;
static tx_snapshot *snapshot;
static struct step_conn conns[CONNS], *const pg = &conns[PG], *const my = &conns[MARIADB],
                                             *const spare = &conns[2];
static struct world_process *writer;
static struct tx_error e;

static void expect(int rc, int code, const char *text)
{
    if (rc != code || (rc != TX_OK && strstr(e.msg, text) == NULL))
        fail_msg("%s: %s", tx_strerror(rc), rc != TX_OK ? e.msg : text);
}

static void ok(int rc)
{
    expect(rc, TX_OK, "");
}

/* Returns the statement's value, until the next call; NULL if it fails. */
static const char *query(struct step_conn *c, const char *sql)
{
    static struct step_reply r;

    step_execute(c, TX_QUERY, sql, &r);
    return r.reply.kind != TX_REPLY_OK ? NULL : r.reply.text != NULL ? r.text : "";
}

static long long number(struct step_conn *c, const char *sql)
{
    const char *value = query(c, sql);

    assert_non_null(value);
    return value != NULL ? atoll(value) : 0;
}

static bool is_closed(const struct step_conn *c)
{
    return c->pg == NULL && c->mariadb == NULL;
}

static void expect_idle(struct step_conn *c)
{
    assert_false(is_closed(c));
    if (c->pg != NULL)
        kit_assert_usable(c->pg);
    else
        assert_int_equal(number(c, "SELECT @@in_transaction"), 0);
}

static void open_all(tx_client *owner)
{
    step_open_pg(pg, kit_connect(&kit, 0), 0, false);
    step_open_pg(spare, kit_connect(&kit, 0), TX_SCRIPT_VALUE | TX_WARNINGS, true);
    step_open_mariadb(my, kit_connect_mariadb(world_server_port(kit.bank[1])), false);
    assert_non_null(query(my, "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED"));
    ok(tx_snapshot_new(owner, &snapshot, &e));
    ok(tx_snapshot_add(snapshot, "bank_a", pg->conn, &e));
    ok(tx_snapshot_add(snapshot, "bank_b", my->conn, &e));
}

static void free_snapshot(void)
{
    tx_snapshot_free(snapshot);
    snapshot = NULL;
}

static void close_all(void)
{
    for (int i = 0; i < CONNS; i++)
        step_close(&conns[i]);
    free_snapshot();
}

static void use_client(const struct tx_client_options *options)
{
    close_all();
    tx_client_close(client);
    ok(tx_client_open(&client, options, &e));
    open_all(client);
}

FIXTURE(set_up)
{
    client = kit_client(&kit);
    open_all(client);
}

FIXTURE(tear_down)
{
    if (writer != NULL)
        world_process_kill(writer);
    writer = NULL;
    close_all();
    tx_client_close(client);
}

/* The loop */

static void execute(const struct tx_request *r)
{
    struct step_conn *c = r->user;
    struct step_reply answer;

    assert_ptr_equal(r->conn, c->conn);
    assert_in_range(r->wait_ms, 1, 3600000);
    for (const char *at = r->sql; *at != '\0'; at++)
        assert_true(*at >= ' ' && *at <= '~' && strchr("%?$", *at) == NULL);
    assert_true(r->action == TX_SCRIPT || strchr(r->sql, ';') == NULL);
    step_execute(c, r->action, r->sql, &answer);
    ok(tx_snapshot_reply(snapshot, r->id, &answer.reply, &e));
}

/* Serves requests. Returns true at the one that comes after `skip` others with `part` in their SQL, and leaves
 * it unanswered. Returns false at TX_DONE, with the result in `e`. */
static bool run_until(const char *part, int skip, struct tx_request *r)
{
    while (tx_snapshot_step(snapshot, r) != TX_DONE) {
        assert_int_not_equal(r->result.code, TX_OK);
        if (r->action == TX_WAIT)
            poll(&(struct pollfd){.fd = tx_snapshot_fd(snapshot), .events = POLLIN}, 1, r->wait_ms);
        else if (r->action == TX_CLOSE)
            step_serve(NULL, r);
        else if (part != NULL && strstr(r->sql, part) != NULL && skip-- == 0)
            return true;
        else
            execute(r);
    }
    e = r->result;
    return false;
}

static int run(void)
{
    struct tx_request r;

    (void)run_until(NULL, 0, &r);
    return e.code;
}

/* An overloaded machine can exceed the pause's limit. */
static int open_snapshot(void)
{
    int rc = TX_ETIMEOUT;

    for (int i = 0; i < 10 && (rc == TX_ETIMEOUT || rc == TX_EBUSY); i++) {
        ok(tx_snapshot_start_open(snapshot, &e));
        rc = run();
    }
    return rc;
}

static int close_snapshot(void)
{
    ok(tx_snapshot_start_close(snapshot, &e));
    return run();
}

static void transfer(enum kit_mode mode, int count)
{
    assert_int_equal(world_process_wait(kit_start_transfers(&kit, mode, count, NULL), KIT_SETTLE_MS), 0);
}

KIT(.coordinator_flags = WORLD_ARGS("--snapshot_clients=client"), .mariadb = true);
SUITE(.set_up = set_up, .tear_down = tear_down);

/* What a snapshot shows */

TEST(it_has_earlier_commits_and_no_later_ones)
{
    long long before = number(pg, SUM);

    transfer(KIT_LOGGED, 3);
    ok(open_snapshot());
    transfer(KIT_DIRECT, 1);
    assert_int_equal(number(pg, SUM), before - 3);
    assert_int_equal(number(my, SUM), ALL_MONEY - (before - 3));
    assert_null(query(my, WRITE));
    assert_null(query(pg, WRITE));
    ok(close_snapshot());
    expect_idle(pg);
    expect_idle(my);
    assert_int_equal(number(pg, SUM), before - 4);
}

/* Closing */

static void read_truncated_table(struct step_conn *c)
{
    world_sql(kit.bank[0], "DROP TABLE IF EXISTS \"T\"; CREATE TABLE \"T\" AS SELECT 1 a;"
                           "GRANT SELECT ON \"T\" TO app");
    ok(open_snapshot());
    world_sql(kit.bank[0], "TRUNCATE \"T\"");
    assert_int_equal(number(c, "SELECT count(*) FROM \"T\""), 0);
}

TEST(a_rewritten_table_is_an_error)
{
    read_truncated_table(pg);
    expect(close_snapshot(), TX_ESTATEMENT, "bank_a: public.\"T\" changed after");
    expect_idle(pg);
    expect_idle(my);
    ok(open_snapshot());
    ok(close_snapshot());
}

TEST(a_rewritten_table_goes_before_a_lost_connection)
{
    ok(tx_snapshot_add(snapshot, "bank_a", spare->conn, &e));
    read_truncated_table(spare);
    kit_end_session(&kit, 0, pg->pg);
    expect(close_snapshot(), TX_ESTATEMENT, "changed after");
    assert_true(is_closed(pg));
    expect_idle(spare);
    expect_idle(my);
}

TEST(an_ended_transaction_is_not_verified)
{
    read_truncated_table(pg);
    assert_non_null(query(pg, "COMMIT"));
    ok(close_snapshot());
    expect_idle(pg);
}

/* Faults at each request */

enum fault { FAULT_LOST, FAULT_ERROR, FAULT_MALFORMED, FAULT_FREED, FAULTS };

/* Returns the result that the operation must have. */
static int inject(enum fault fault, const struct tx_request *r)
{
    static const struct tx_reply replies[] = {
        [FAULT_LOST] = {.kind = TX_REPLY_LOST},
        [FAULT_ERROR] = {.kind = TX_REPLY_ERROR, .sqlstate = "57014", .number = 1317, .text = "cancelled"},
    };

    if (fault == FAULT_FREED)
        step_close(r->user);
    else if (fault == FAULT_MALFORMED)
        expect(tx_snapshot_reply(snapshot, r->id, NULL, &e), TX_EINVAL, "the kind is none");
    else
        ok(tx_snapshot_reply(snapshot, r->id, &replies[fault], &e));
    return fault == FAULT_ERROR ? TX_ESTATEMENT : TX_EIO;
}

/* Returns false if the operation has fewer requests. */
static bool fail_request(bool closes, int skip, enum fault fault)
{
    struct tx_request r;
    bool must_close;
    int code;

    close_all();
    open_all(client);
    if (closes)
        ok(open_snapshot());
    ok(closes ? tx_snapshot_start_close(snapshot, &e) : tx_snapshot_start_open(snapshot, &e));
    if (!run_until("", skip, &r))
        return false;
    must_close = fault != FAULT_ERROR || strncmp(r.sql, "ROLLBACK", 8) == 0;
    code = inject(fault, &r);
    expect(run(), code, r.user == pg ? "bank_a: " : "bank_b: ");
    assert_int_equal(is_closed(r.user), must_close);
    if (!must_close)
        expect_idle(r.user);
    expect_idle(r.user == pg ? my : pg);
    return true;
}

TEST(a_fault_leaves_no_connection_in_a_transaction)
{
    for (int i = 0; i < 2 * FAULTS; i++) {
        int n = 0;

        while (fail_request(i >= FAULTS, n, (enum fault)(i % FAULTS)))
            n++;
        assert_true(n > 0);
    }
    transfer(KIT_DIRECT, 1);
}

TEST(a_reply_without_its_value_is_no_success)
{
    struct tx_request r;

    ok(open_snapshot());
    ok(tx_snapshot_start_close(snapshot, &e));
    assert_true(run_until("pg_locks", 0, &r));
    ok(tx_snapshot_reply(snapshot, r.id, &(struct tx_reply){.kind = TX_REPLY_OK}, &e));
    expect(run(), TX_EIO, "lacks the query's value");
}

TEST(a_late_reply_closes_the_connection)
{
    struct tx_request r;

    use_client(
        &(struct tx_client_options){.coordinators = world_coordinators(kit.world), .commit_timeout_ms = 3000});
    ok(tx_snapshot_start_open(snapshot, &e));
    assert_true(run_until("BEGIN", 0, &r));
    assert_in_range(r.wait_ms, 1, 3000);
    expect(run(), TX_ETIMEOUT, "bank_a: no answer within 3000 ms");
    assert_true(is_closed(pg));
    expect_idle(my);
    ok(tx_snapshot_reply(snapshot, r.id, &(struct tx_reply){.kind = TX_REPLY_OK}, &e));
    expect(tx_snapshot_reply(snapshot, r.id, &(struct tx_reply){.kind = TX_REPLY_OK}, &e), TX_EINVAL,
           "awaits no reply");
}

/* Freeing */

static void expect_abandoned(struct step_conn *c)
{
    ok(tx_snapshot_new(client, &snapshot, &e));
    expect(tx_snapshot_add(snapshot, "bank_a", c->conn, &e), TX_EINVAL, "close the connection");
    free_snapshot();
}

TEST(a_snapshot_can_be_freed_at_each_request)
{
    struct tx_request r;
    bool is_opening = true;

    for (int skip = 0; is_opening; skip++) {
        ok(tx_snapshot_start_open(snapshot, &e));
        is_opening = run_until("", skip, &r);
        free_snapshot();
        expect_abandoned(pg);
        expect_abandoned(my);
        close_all();
        open_all(client);
    }
    transfer(KIT_DIRECT, 1);
}

TEST(a_freed_connection_wakes_the_loop)
{
    struct pollfd fd = {.fd = tx_snapshot_fd(snapshot), .events = POLLIN};
    struct tx_request r;

    ok(tx_snapshot_start_open(snapshot, &e));
    assert_true(run_until("SET TRANSACTION", 0, &r));
    assert_int_equal(tx_snapshot_step(snapshot, &r), TX_WAIT);
    step_close(my);
    assert_int_equal(poll(&fd, 1, 0), 1);
    expect(run(), TX_EIO, "bank_b: connection lost");
    expect_idle(pg);
}

/* Refusals */

TEST(a_connection_in_a_transaction_keeps_its_work)
{
    for (int i = PG; i <= MARIADB; i++) {
        assert_non_null(query(&conns[i], "BEGIN"));
        assert_non_null(query(&conns[i], WRITE));
        expect(open_snapshot(), TX_EINVAL, ": the connection is in a transaction");
        assert_int_equal(kit_receipts(&kit, "own work"), 0);
        assert_int_equal(number(&conns[i], "SELECT count(*) FROM receipts"), 1);
        expect_idle(&conns[1 - i]);
        assert_non_null(query(&conns[i], "ROLLBACK"));
    }
    assert_null(query(pg, "BEGIN; SELECT 1 / 0"));
    expect(open_snapshot(), TX_EINVAL, "bank_a: the connection is in a transaction");
    assert_non_null(query(pg, "ROLLBACK"));
    ok(open_snapshot());
}

TEST(a_connection_has_one_owner)
{
    tx_snapshot *other;
    txn *t;

    ok(tx_snapshot_new(client, &other, &e));
    expect(tx_snapshot_add(other, "bank_a", pg->conn, &e), TX_EINVAL, "in a snapshot already");
    expect(tx_snapshot_add(snapshot, "bank_a", pg->conn, &e), TX_EINVAL, "in a snapshot already");
    ok(txn_start(client, &t, &e));
    ok(txn_enlist(t, "bank_a", spare->conn, 0, &e));
    ok(step_run(t, &e));
    expect(tx_snapshot_add(other, "bank_a", spare->conn, &e), TX_EINVAL, "enlisted already");
    expect(txn_enlist(t, "bank_b", my->conn, 0, &e), TX_EINVAL, "in a snapshot already");
    ok(open_snapshot());
    ok(close_snapshot());
    free_snapshot();
    ok(txn_enlist(t, "bank_b", my->conn, 0, &e));
    ok(step_run(t, &e));
    ok(txn_start_commit(t, TXN_COMPLETED, &e));
    ok(step_run(t, &e));
    txn_free(t);
    ok(tx_snapshot_add(other, "bank_a", spare->conn, &e));
    tx_snapshot_free(other);
}

TEST(the_two_interfaces_do_not_mix)
{
    expect(tx_snapshot_add_pg(snapshot, "bank_a", spare->pg, &e), TX_EINVAL, "step-wise");
    expect(tx_snapshot_open(snapshot, &e), TX_EINVAL, "step-wise");
    expect(tx_snapshot_close(snapshot, &e), TX_EINVAL, "step-wise");
    free_snapshot();
    ok(tx_snapshot_new(client, &snapshot, &e));
    ok(tx_snapshot_add_pg(snapshot, "bank_a", spare->pg, &e));
    expect(tx_snapshot_add(snapshot, "bank_b", my->conn, &e), TX_EINVAL, "step-wise");
    expect(tx_snapshot_start_open(snapshot, &e), TX_EINVAL, "step-wise");
    expect(tx_snapshot_start_close(snapshot, &e), TX_EINVAL, "step-wise");
    expect(tx_snapshot_reply(snapshot, 1, NULL, &e), TX_EINVAL, "awaits no reply");
    expect(run(), TX_EINVAL, "no operation");
}

TEST(a_refused_start_starts_nothing)
{
    expect(tx_snapshot_add(snapshot, "bank_a", NULL, &e), TX_EINVAL, "NULL");
    expect(tx_snapshot_add(snapshot, "bank a", spare->conn, &e), TX_EINVAL, "name has");
    ok(tx_snapshot_start_close(snapshot, &e));
    expect(tx_snapshot_start_open(snapshot, &e), TX_EINVAL, "operation in progress");
    expect(tx_snapshot_start_close(snapshot, &e), TX_EINVAL, "operation in progress");
    expect(tx_snapshot_add(snapshot, "bank_a", spare->conn, &e), TX_EINVAL, "operation in progress");
    ok(run());
    ok(open_snapshot());
    expect(tx_snapshot_start_open(snapshot, &e), TX_EINVAL, "is open");
    expect(tx_snapshot_add(snapshot, "bank_a", spare->conn, &e), TX_EINVAL, "is open");
    expect(run(), TX_EINVAL, "no operation");
    free_snapshot();
    ok(tx_snapshot_new(client, &snapshot, &e));
    expect(tx_snapshot_start_open(snapshot, &e), TX_EINVAL, "no connections");
    expect(run(), TX_EINVAL, "no operation");
}

static int open_alone(struct step_conn *c, const char *resource)
{
    int rc;

    free_snapshot();
    ok(tx_snapshot_new(client, &snapshot, &e));
    ok(tx_snapshot_add(snapshot, resource, c->conn, &e));
    rc = open_snapshot();
    if (rc == TX_OK)
        ok(close_snapshot());
    expect_idle(c);
    return rc;
}

/* The check is skipped while the agent's answer is late. */
static bool refuses_the_wrong_name(void *c)
{
    return open_alone(c, c == pg ? "bank_b" : "bank_a") == TX_EINVAL &&
           strstr(e.msg, "another server or database") != NULL;
}

TEST(a_wrong_database_is_refused)
{
    assert_true(world_wait(KIT_SETTLE_MS, refuses_the_wrong_name, pg));
    assert_true(world_wait(KIT_SETTLE_MS, refuses_the_wrong_name, my));
    expect(open_alone(pg, "bank_x"), TX_ENOTFOUND, "no resource bank_x");
}

TEST(a_client_needs_the_permission)
{
    char key[WORLD_PATH_SIZE];

    use_client(&(struct tx_client_options){.coordinators = world_coordinators(kit.world),
                                           .identity = world_identity(kit.world, "service", key)});
    expect(open_snapshot(), TX_EDENIED, "snapshot_clients");
    expect_idle(pg);
    expect_idle(my);
}

TEST(it_waits_for_the_branch_of_a_dead_client)
{
    kit_await_crash(kit_start_transfers(&kit, KIT_DIRECT, 1, "ASSENT_CRASH=client.decided=kill"),
                    "client.decided");
    ok(open_snapshot());
    assert_int_equal(world_prepared_count(kit.bank[0]) + world_prepared_count(kit.bank[1]), 0);
}

TEST(it_shows_whole_transfers_under_load)
{
    char line[WORLD_LINE_SIZE];

    writer = kit_start_transfers(&kit, KIT_DIRECT, 100000000, NULL);
    for (int i = 0; i < READS; i++) {
        assert_true(world_client_hear(writer, line, KIT_SETTLE_MS));
        ok(open_snapshot());
        assert_int_equal(number(pg, SUM) + number(my, SUM), ALL_MONEY);
        ok(close_snapshot());
        while (world_client_hear(writer, line, 0))
            continue;
    }
}

TEST(a_standby_is_refused)
{
    struct world_server *standby = world_standby_new(kit.world, "standby", kit.bank[0], false);

    step_close(spare);
    step_open_pg(spare, world_server_connect(standby, "app"), 0, true);
    expect(open_alone(spare, "bank_a"), TX_EINVAL, "standby");
}
