/* Tests that a Redis branch commits after the databases' branches, with real servers. Most cases hold a
 * database's commit back, and check that no job exists until it is through. */
#include <cjson/cJSON.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/kits/step_kit.h"

enum { POSTGRESQL, MARIADB, PATIENT_MS = 600000, SHORT_MS = 6000, ORDERS = 40 };

static const char *const banks[] = {"bank_a", "bank_b"};

/* The client. Each order is a row in one bank and a job, both named after the transaction. */

struct shop {
    const char *how; /* direct, logged, step, remote, or early: remote with early votes */
    int bank;
    tx_client *client;
    struct step_conn db;
};

static bool is(const struct shop *s, const char *how)
{
    return strcmp(s->how, how) == 0;
}

static int insert_directly(struct shop *s, txn *t, const char *sql, struct tx_error *e)
{
    struct step_reply reply;
    int rc;

    if (is(s, "step"))
        rc = txn_enlist(t, banks[s->bank], s->db.conn, 0, e) == TX_OK ? step_run(t, e) : e->code;
    else if (s->bank == MARIADB)
        rc = txn_enlist_mariadb(t, banks[s->bank], s->db.mariadb, e);
    else
        rc = txn_enlist_pg(t, banks[s->bank], s->db.pg, e);
    if (rc == TX_OK)
        step_execute(&s->db, TX_QUERY, sql, &reply);
    return rc;
}

static int place_order(struct shop *s, txn *t, struct tx_error *e)
{
    const char *job[] = {"queue", txn_id(t)};
    const struct txn_value typed[] = {{.type = TXN_TEXT, .data = job[0]}, {.type = TXN_TEXT, .data = job[1]}};
    const struct txn_typed_statement push = {"jobs", "LPUSH", 2, typed, NULL};
    char sql[64 + KIT_ID_SIZE];
    const struct txn_statement both[] = {{"jobs", "LPUSH", 2, job, NULL}, {banks[s->bank], sql, 0, NULL, NULL}};
    int rc;

    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", job[1]);
    if (is(s, "remote") || is(s, "early"))
        rc = txn_exec_all(t, both, 2, is(s, "early"), e);
    else
        rc = insert_directly(s, t, sql, e);
    if (rc == TX_OK && is(s, "step")) {
        rc = txn_start_exec(t, &push, 1, 0, e) == TX_OK ? step_run(t, e) : e->code;
        return rc == TX_OK && txn_start_commit(t, TXN_COMPLETED, e) == TX_OK ? step_run(t, e) : e->code;
    }
    if (rc == TX_OK && (is(s, "direct") || is(s, "logged")))
        rc = txn_exec(t, "jobs", "LPUSH", 2, job, NULL, e);
    return rc == TX_OK ? txn_commit(t, is(s, "logged") ? TXN_DECISION_LOGGED : TXN_COMPLETED, e) : rc;
}

/* Arguments: how, bank, its conninfo or port, count, commit timeout. Reports each id, and then its result. */
static int run_shop(int argc, char **argv)
{
    const struct tx_client_options options = {.session_timeout_ms = PATIENT_MS,
                                              .transaction_timeout_ms = PATIENT_MS,
                                              .commit_timeout_ms = (uint32_t)strtoul(argv[argc - 1], NULL, 10)};
    struct shop s = {.how = argv[1], .bank = strcmp(argv[2], banks[MARIADB]) == 0};
    struct tx_error e = {0};
    txn *t;

    if (tx_client_open(&s.client, &options, &e) != TX_OK)
        return 1;
    if (s.bank == MARIADB)
        step_open_mariadb(&s.db, kit_connect_mariadb((unsigned)strtoul(argv[3], NULL, 10)), true);
    else
        step_open_pg(&s.db, PQconnectdb(argv[3]), 0, true);
    for (long n = strtol(argv[4], NULL, 10); n > 0 && txn_begin(s.client, &t, &e) == TX_OK; n--) {
        int rc;

        world_client_report("%s", txn_id(t));
        rc = place_order(&s, t, &e);
        world_client_report("%d %s", rc, rc == TX_OK ? "" : e.msg);
        txn_free(t);
    }
    step_close(&s.db);
    tx_client_close(s.client);
    return 0;
}
CLIENT("shop", run_shop);

/* The test's side of it */

struct order {
    const char *how;
    int bank;
    const char *env;
    int count;           /* 0 means 1 */
    unsigned timeout_ms; /* for the commit; 0: a long one */
    struct world_process *client;
    char id[WORLD_LINE_SIZE], result[WORLD_LINE_SIZE];
};

static void begin(struct order *o)
{
    char name[32], server[WORLD_PATH_SIZE], count[16], timeout[16];

    if (o->bank == MARIADB)
        snprintf(server, sizeof server, "%u", world_server_port(kit.bank[MARIADB]));
    else
        world_server_conninfo(kit.bank[POSTGRESQL], "app", server);
    snprintf(name, sizeof name, "shop_%u", ++kit.n_clients);
    snprintf(count, sizeof count, "%d", o->count > 0 ? o->count : 1);
    snprintf(timeout, sizeof timeout, "%u", o->timeout_ms > 0 ? o->timeout_ms : PATIENT_MS);
    o->client = world_client_start(kit.world, name, o->env,
                                   WORLD_ARGS("shop", o->how, banks[o->bank], server, count, timeout));
    assert_true(world_client_hear(o->client, o->id, KIT_SETTLE_MS));
}

static void expect_result(struct order *o, int code, const char *part)
{
    assert_true(world_client_hear(o->client, o->result, KIT_SETTLE_MS));
    if (strtol(o->result, NULL, 10) != code || strstr(o->result, part) == NULL)
        fail_msg("%s: expected %d \"%s\", got %s", o->how, code, part, o->result);
    assert_int_equal(world_process_wait(o->client, KIT_SETTLE_MS), 0);
}

static long long count_jobs(void)
{
    return world_redis_number(kit.redis, "LLEN queue");
}

static long long count_rows(int bank, const char *id)
{
    return world_sql_number(kit.bank[bank], "SELECT count(*) FROM receipts WHERE name = '%s'", id);
}

/* A worker: takes the next job, and looks for its row at once. */
static void take_job(int bank, redisContext *worker, struct step_conn *db)
{
    redisReply *job = redisCommand(worker, "BRPOP queue %d", KIT_SETTLE_MS / 1000);
    char sql[64 + KIT_ID_SIZE];
    struct step_reply row;

    assert_true(job != NULL && job->type == REDIS_REPLY_ARRAY);
    snprintf(sql, sizeof sql, "SELECT count(*) FROM receipts WHERE name = '%s'", job->element[1]->str);
    freeReplyObject(job);
    step_execute(db, TX_QUERY, sql, &row);
    if (strcmp(row.text, "1") != 0)
        fail_msg("a job came before its row in %s: %s gives %s", banks[bank], sql, row.text);
}

static void work(const struct order *o)
{
    redisContext *worker = world_redis_connect(world_server_port(kit.redis));
    struct step_conn db;

    if (o->bank == MARIADB)
        step_open_mariadb(&db, kit_connect_mariadb(world_server_port(kit.bank[MARIADB])), true);
    else
        step_open_pg(&db, kit_connect(&kit, POSTGRESQL), 0, true);
    for (int i = 0; i == 0 || i < o->count; i++)
        take_job(o->bank, worker, &db);
    step_close(&db);
    redisFree(worker);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(count_jobs(), 0);
}

/* Unlike `show`, the list does not wait for the answer of an agent that is down. */
#define LIST WORLD_ARGS("--json", "transactions", "--resource", "jobs")

/* Holds once the leader has had a scan's report of the Redis branch, or the job exists. */
static bool is_scanned(void *arg)
{
    const struct order *o = arg;
    cJSON *list = world_admin_json(kit.world, WORLD_ARGS("transactions"), NULL);
    const cJSON *t, *branch;
    bool is_seen = false;

    cJSON_ArrayForEach(t, cJSON_GetObjectItem(list, "transactions"))
    {
        if (strcmp(cJSON_GetStringValue(cJSON_GetObjectItem(t, "id")), o->id) != 0)
            continue;
        cJSON_ArrayForEach(branch, cJSON_GetObjectItem(t, "branches"))
        {
            is_seen |= strcmp(cJSON_GetStringValue(cJSON_GetObjectItem(branch, "resource")), "jobs") == 0 &&
                       cJSON_GetNumberValue(cJSON_GetObjectItem(branch, "prepared_ms")) > 0;
        }
    }
    cJSON_Delete(list);
    return is_seen || count_jobs() > 0;
}

static void expect_no_job(struct order *o)
{
    assert_true(world_wait(KIT_SETTLE_MS, is_scanned, o));
    assert_int_equal(count_jobs(), 0);
    kit_await_admin(&kit, LIST, 0, "jobs's branch commits only after that");
    assert_int_equal(count_jobs(), 0);
}

/* Leaves a committed order whose row nobody can commit. */
static void strand(struct order *o)
{
    o->env = "ASSENT_CRASH=client.decided=kill";
    world_process_kill(kit.agent[o->bank]);
    begin(o);
    kit_await_crash(o->client, "client.decided");
    expect_no_job(o);
}

static void release(const struct order *o)
{
    world_process_start_ready(kit.agent[o->bank], NULL);
    work(o);
}

KIT(.nodes = 3, .mariadb = true, .redis = true);

/* Without faults */

TEST(test_a_worker_finds_the_row_of_every_job)
{
    static const char *const hows[] = {"direct", "logged", "step", "remote", "early"};

    for (size_t i = 0; i < 2 * sizeof hows / sizeof *hows; i++) {
        struct order o = {.how = hows[i / 2], .bank = (int)(i % 2), .count = ORDERS};

        begin(&o);
        work(&o);
        assert_int_equal(world_process_wait(o.client, KIT_SETTLE_MS), 0);
    }
}

/* No agent can take the row over, so only the client's report releases the job. */
TEST(test_the_commit_returns_with_the_job_applied)
{
    world_process_kill(kit.agent[POSTGRESQL]);
    world_process_kill(kit.agent[MARIADB]);
    for (int i = 0; i < 4; i++) {
        struct order o = {.how = i < 2 ? "direct" : "step", .bank = i % 2};

        begin(&o);
        expect_result(&o, TX_OK, "");
        assert_int_equal(count_jobs(), i + 1);
    }
}

/* The database's commit is late */

TEST(test_the_client_dies_after_the_decision)
{
    struct order o = {.how = "direct", .bank = MARIADB};

    strand(&o);
    release(&o);
}

TEST(test_agents_finish_a_logged_decision)
{
    struct order o = {.how = "logged"};

    world_process_kill(kit.agent[o.bank]);
    begin(&o);
    expect_result(&o, TX_OK, "");
    expect_no_job(&o);
    release(&o);
}

TEST(test_the_agent_of_a_remote_branch_dies)
{
    for (int bank = POSTGRESQL; bank <= MARIADB; bank++) {
        struct order o = {.how = bank == POSTGRESQL ? "early" : "remote", .bank = bank};

        kit_await_admin(&kit, WORLD_ARGS("transactions"), 0,
                        "No transaction"); /* none may hit the crash point */
        world_process_kill(kit.agent[bank]);
        world_process_start_ready(kit.agent[bank], "ASSENT_CRASH=agent.before_commit=kill");
        kit_await_agents(&kit);
        begin(&o);
        kit_await_crash(kit.agent[bank], "agent.before_commit");
        expect_no_job(&o);
        release(&o);
        expect_result(&o, TX_OK, "");
    }
}

/* Meanwhile, the jobs of another database get through. */
TEST(test_the_database_is_down)
{
    struct order o = {.how = "direct", .env = "ASSENT_CRASH=client.decided=stop", .timeout_ms = SHORT_MS};
    struct order other = {.how = "direct", .bank = MARIADB};

    world_process_kill(kit.agent[o.bank]);
    begin(&o);
    kit_await_stop(o.client);
    world_server_stop(kit.bank[o.bank]);
    world_process_start_ready(kit.agent[o.bank], NULL);
    world_process_signal(o.client, SIGCONT);
    expect_result(&o, TX_ETIMEOUT, "committed; the branch on bank_a is not finished yet");
    expect_no_job(&o);
    begin(&other);
    expect_result(&other, TX_OK, "");
    assert_int_equal(world_redis_number(kit.redis, "LREM queue 0 %s", other.id), 1);
    assert_int_equal(count_jobs(), 0);
    world_server_start(kit.bank[o.bank]);
    work(&o);
}

TEST(test_the_leader_and_the_agent_of_redis_change)
{
    struct order o = {.how = "direct"};
    struct world_process *leader = kit.node[kit_await_group(&kit)];

    strand(&o);
    world_process_kill(kit.redis_agent);
    world_process_kill(leader);
    world_process_start_ready(leader, NULL);
    world_process_start_ready(kit.redis_agent, NULL);
    expect_no_job(&o);
    release(&o);
}

/* The commit of Redis fails */

TEST(test_the_client_gets_the_agents_text)
{
    struct order o = {.how = "direct", .env = "ASSENT_CRASH=client.decided=stop"};

    world_process_kill(kit.agent[o.bank]);
    begin(&o);
    kit_await_stop(o.client);
    world_redis_do(kit.redis, "SET queue text");
    world_process_signal(o.client, SIGCONT);
    assert_true(world_client_hear(o.client, o.result, KIT_SETTLE_MS));
    assert_true(strtol(o.result, NULL, 10) == TX_EHEURISTIC || strtol(o.result, NULL, 10) == TX_EHAZARD);
    if (strstr(o.result, ": jobs: ") == NULL || strstr(o.result, "LPUSH") == NULL)
        fail_msg("%s", o.result);
    assert_int_equal(count_rows(o.bank, o.id), 1);
    kit_await_admin(&kit, WORLD_ARGS("forget", "--yes", o.id), 0, "");
}
