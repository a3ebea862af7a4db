/* test_bench: txbench measures what it claims to, and fails if it cannot. */
#include <cjson/cJSON.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/lib/kits/banks_kit.h"

enum { MORE_LIMIT = 8 };

/* Runs one short round of txbench on the two banks, with the extra flags in `more`. */
static struct world_output bench(const char *const *more)
{
    char program[WORLD_PATH_SIZE], databases[2 * WORLD_PATH_SIZE + 32], a[WORLD_PATH_SIZE], b[WORLD_PATH_SIZE];
    const char *args[MORE_LIMIT + 10] = {world_program(kit.world, "txbench", program),
                                         databases,
                                         "--init=true",
                                         "--accounts=1000",
                                         "--seconds=1",
                                         "--rounds=1",
                                         "--clients=1",
                                         "--json=true"};

    snprintf(databases, sizeof databases, "--databases=%s; %s", world_server_conninfo(kit.bank[0], "app", a),
             world_server_conninfo(kit.bank[1], "app", b));
    for (size_t i = 0; more[i] != NULL; i++) {
        assert_true(i < MORE_LIMIT);
        args[8 + i] = more[i];
    }
    return world_run(kit.world, args);
}

static cJSON *bench_rows(const char *const *more)
{
    struct world_output o = bench(more);
    cJSON *rows = cJSON_Parse(o.text);

    if (o.code != 0 || rows == NULL)
        fail_msg("exit code %d: %s%s", o.code, o.text, o.error);
    world_output_release(&o);
    return rows;
}

static void expect_failure(const char *const *more, int code, const char *says)
{
    struct world_output o = bench(more);

    assert_int_equal(o.code, code);
    if (strstr(o.error, says) == NULL)
        fail_msg("it does not say \"%s\": %s", says, o.error);
    assert_string_equal(o.text, "");
    world_output_release(&o);
}

static const cJSON *find(const cJSON *rows, const char *mode, double branches)
{
    const cJSON *row;

    cJSON_ArrayForEach(row, rows)
    {
        if (strcmp(cJSON_GetStringValue(cJSON_GetObjectItem(row, "mode")), mode) == 0 &&
            cJSON_GetNumberValue(cJSON_GetObjectItem(row, "branches")) == branches)
            return row;
    }
    fail_msg("there is no row for %s with %.0f branches", mode, branches);
    return NULL;
}

static double number(const cJSON *row, const char *name)
{
    return cJSON_GetNumberValue(cJSON_GetObjectItem(row, name));
}

static void expect_near(const cJSON *row, const char *name, double value, double tolerance)
{
    double n = number(row, name);

    if (!(n >= value - tolerance && n <= value + tolerance))
        fail_msg("%s of %s with %.0f branches is %f, not about %f", name,
                 cJSON_GetStringValue(cJSON_GetObjectItem(row, "mode")), number(row, "branches"), n, value);
}

/* Writes a script that runs the shell command `deed` for each request. Returns the --peer flag for it. */
static const char *peer(const char *name, const char *deed, char flag[2 * WORLD_PATH_SIZE])
{
    char path[WORLD_PATH_SIZE];
    FILE *f;

    snprintf(path, sizeof path, "%.400s/%s", world_dir(kit.world), name);
    f = fopen(path, "w");
    assert_non_null(f);
    fprintf(f, "while read -r clients seconds; do %s; done\n", deed);
    fclose(f);
    snprintf(flag, 2 * WORLD_PATH_SIZE, "--peer=sh %s", path);
    return flag;
}

KIT(.no_reset = true);

/* Tests */

TEST(test_modes_compared)
{
    static const char *const modes[] = {"floor",  "plain",  "journal",  "step",  "direct",
                                        "remote", "logged", "parallel", "apart", "other"};
    char flag[2 * WORLD_PATH_SIZE];
    cJSON *rows =
        bench_rows(WORLD_ARGS("--modes=floor,plain,journal,step,direct,remote,logged,parallel,apart,peer",
                              "--peer_name=other", peer("good", "echo 7 8 9", flag)));

    for (size_t i = 0; i < sizeof modes / sizeof *modes; i++) {
        assert_true(number(find(rows, modes[i], 2), "transactions_per_second") > 1);
        assert_true(number(find(rows, modes[i], 2), "throughput_to_base") > 0);
    }
    expect_near(find(rows, "floor", 2), "p50_to_base", 1, 0);
    expect_near(find(rows, "other", 2), "p50_ms", 8, 0);
    expect_near(find(rows, "other", 2), "p99_ms", 9, 0);
    cJSON_Delete(rows);
}

static double forced_us(void)
{
    cJSON *status = world_admin_json(kit.world, WORLD_ARGS("status"), NULL);
    double us = number(cJSON_GetObjectItem(status, "log"), "forced_us");

    cJSON_Delete(status);
    return us;
}

/* Takes a profile in which each forced write seems to last one microsecond. Repeats it for longer until every
 * row has so many transfers that opening the session hardly counts. */
static cJSON *profile(void)
{
    enum { LEAST_TRANSFERS = 40, MOST_SECONDS = 32 };
    char program[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE], status[3 * WORLD_PATH_SIZE], length[32];

    snprintf(status, sizeof status,
             "--status='%s' --identity '%s' --json status |"
             " awk '/\"forced_writes\"/ { n = $2 } /\"forced_us\"/ { $2 = n } 1'",
             world_program(kit.world, "txadmin", program), world_identity(kit.world, "operator", key));
    for (int seconds = 1;; seconds *= 2) {
        bool is_enough = true;
        cJSON *rows, *row;

        assert_true(seconds <= MOST_SECONDS);
        snprintf(length, sizeof length, "--seconds=%d", seconds);
        rows =
            bench_rows(WORLD_ARGS("--profile=true", "--modes=floor,direct", "--branches=1,2", status, length));
        cJSON_ArrayForEach(row, rows)
        {
            is_enough = is_enough && number(row, "transactions") >= (int)LEAST_TRANSFERS;
        }
        if (is_enough)
            return rows;
        cJSON_Delete(rows);
    }
}

/* A decision costs one forced write and one request, and is needed only if two databases were written to. The
 * tolerance covers the background traffic of the agents and the session. */
TEST(test_profile)
{
    uint64_t began_ms = world_now_ms();
    double before_us = forced_us(), spent_us;
    cJSON *rows = profile();
    const cJSON *decided = find(rows, "direct", 2);

    expect_near(decided, "client_messages", 2, 0.3);
    expect_near(decided, "forced_writes", 1, 0.3);
    expect_near(find(rows, "direct", 1), "client_messages", 0, 0.3);
    expect_near(find(rows, "direct", 1), "forced_writes", 0, 0.3);
    expect_near(find(rows, "floor", 2), "client_messages", 0, 0.3);
    expect_near(find(rows, "floor", 2), "forced_writes", 0, 0.3);
    expect_near(cJSON_GetObjectItem(find(rows, "direct", 1), "steps_p50_ms"), "decide", 0, 0);
    /* txbench scales the writes' time by the decisions' median over their mean, which cannot exceed two. */
    assert_true(number(decided, "append_ms") > 0);
    assert_true(number(decided, "append_ms") <= 2 * 0.001 * number(decided, "forced_writes"));
    /* The real writes follow one another, so they fit into the run. */
    spent_us = forced_us() - before_us;
    assert_in_range(spent_us, 1, (world_now_ms() - began_ms) * 1000);
    cJSON_Delete(rows);
}

/* A constraint makes each transfer's work sleep. The commit's latency must leave that time out. */
TEST(test_commit_alone)
{
    enum { SLEEP_MS = 200 };
    cJSON *steps = bench_rows(WORLD_ARGS("--modes=floor", "--profile=true")), *alone;
    const cJSON *step = cJSON_GetObjectItem(find(steps, "floor", 2), "steps_p50_ms"), *row;

    assert_true(number(step, "work") > 0 && number(step, "prepare") > 0 && number(step, "commit") > 0);
    world_sql(kit.bank[0], "ALTER TABLE accounts ADD CHECK (pg_sleep(%d / 1000.0) IS NOT NULL) NOT VALID",
              SLEEP_MS);
    alone = bench_rows(WORLD_ARGS("--init=false", "--modes=floor", "--branches=1,2", "--latency=commit"));
    row = find(alone, "floor", 2);
    /* A median cannot exceed twice the mean, which is at most a transfer's time without the sleep. */
    assert_true(number(row, "p50_ms") > 0);
    assert_true(number(row, "p50_ms") <= 2 * (1000 / number(row, "transactions_per_second") - (int)SLEEP_MS));
    (void)find(alone, "floor", 1);
    cJSON_Delete(alone);
    cJSON_Delete(steps);
}

/* The modes share their connections, and with them the prepared statement. With two accounts in a single
 * database, most transfers wait for a row lock that the same thread must release. */
TEST(test_one_thread_for_many_clients)
{
    cJSON *rows = bench_rows(WORLD_ARGS("--modes=step,direct", "--clients=4", "--prepared=true", "--rounds=2"));
    const cJSON *rounds = cJSON_GetObjectItem(find(rows, "step", 2), "rounds");

    assert_true(number(find(rows, "step", 2), "transactions_per_second") > 0);
    assert_int_equal(cJSON_GetArraySize(rounds), 2);
    expect_near(find(rows, "step", 2), "p50_ms",
                (number(rounds->child, "p50_ms") + number(rounds->child->next, "p50_ms")) / 2, 1e-6);
    cJSON_Delete(rows);
    rows = bench_rows(
        WORLD_ARGS("--modes=step", "--clients=4", "--accounts=2", "--branches=1", "--think_time=1ms"));
    assert_true(number(find(rows, "step", 1), "transactions_per_second") > 0);
    cJSON_Delete(rows);
}

TEST(test_a_failed_step_ends_the_run)
{
    char flag[2 * WORLD_PATH_SIZE], deed[2 * WORLD_PATH_SIZE], a[WORLD_PATH_SIZE];

    expect_failure(WORLD_ARGS("--modes=step", "--clients=2", "--resources=bank_a,no name"), 1,
                   "step: txn_enlist");
    snprintf(deed, sizeof deed,
             "psql -qX '%s' -c 'ALTER TABLE accounts ADD CHECK (false) NOT VALID' >&2; echo 7 8 9",
             world_server_conninfo(kit.bank[0], "app", a));
    expect_failure(WORLD_ARGS("--modes=peer,step", "--clients=2", peer("spoiler", deed, flag)), 1,
                   "step: UPDATE");
}

TEST(test_lost_money_found)
{
    char flag[2 * WORLD_PATH_SIZE], deed[2 * WORLD_PATH_SIZE], a[WORLD_PATH_SIZE];

    snprintf(deed, sizeof deed,
             "psql -qX '%s' -c 'UPDATE accounts SET balance = 1 WHERE id = 1' >&2; echo 7 8 9",
             world_server_conninfo(kit.bank[0], "app", a));
    expect_failure(WORLD_ARGS("--modes=peer", peer("thief", deed, flag)), 1, "balances changed");
}

TEST(test_bad_peer)
{
    char flag[2 * WORLD_PATH_SIZE];

    expect_failure(WORLD_ARGS("--modes=floor,peer", peer("silent", "exit 3", flag)), 1, "exit code 3");
    expect_failure(WORLD_ARGS("--modes=peer", peer("wrong", "echo many", flag)), 1, "answered \"many\"");
    expect_failure(WORLD_ARGS("--modes=peer", "--peer=/nowhere"), 1, "exit code 127");
}

TEST(test_wrong_settings)
{
    expect_failure(WORLD_ARGS("--modes=floor,best"), 2, "\"best\"");
    expect_failure(WORLD_ARGS("--branches=3"), 2, "branches: \"3\"");
    expect_failure(WORLD_ARGS("--clients=0"), 2, "clients: \"0\"");
    expect_failure(WORLD_ARGS("--resources=one"), 2, "same number");
    expect_failure(WORLD_ARGS("--latency=some"), 2, "latency: \"some\"");
    expect_failure(WORLD_ARGS("--modes=step", "--profile=true"), 2, "step does not work");
    expect_failure(WORLD_ARGS("--modes=peer"), 2, "--peer");
    expect_failure(WORLD_ARGS("--modes=direct", "--profile=true", "--status=false"), 1, "status");
}

TEST(test_processor_time_by_process)
{
    char below[32];
    cJSON *rows;
    const cJSON *cpu;

    snprintf(below, sizeof below, "--cpu_below=%d", (int)getpid());
    rows = bench_rows(WORLD_ARGS("--modes=logged", "--prepared=true", below));
    cpu = cJSON_GetObjectItem(find(rows, "logged", 2), "cpu_ms");
    assert_true(number(cpu, "databases") > 0);
    assert_true(number(cpu, "application") > 0);
    assert_true(number(cpu, "coordinators") > 0);
    assert_true(number(cpu, "agents") > 0);
    cJSON_Delete(rows);
}
