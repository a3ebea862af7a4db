/* test_leader_fleet: deadlock detection, restore points and snapshots with 1,000 resources and scripted agents.
 */
#include "coordinator/admin/restore_point.h"
#include "coordinator/leader/core/pending.h"
#include "coordinator/leader/deadlock/deadlock.h"
#include "libtx/shared/protocol/wire_field.h"
#include "libtx/shared/util/json.h"
#include "participant/rm/report.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

enum { TENANTS = 1000, BATCH = 50, BATCHES = TENANTS / BATCH, AGENTS_MOST = 5 * BATCHES, STEP_MS = 250 };

#define NO_WAITS "{\"server\":\"s\",\"target\":\"t\"}"
#define WAIT(server, backend, holder) \
    "{\"server\":\"" server "\",\"waits\":[{\"backend\":" #backend ",\"holders\":\"" #holder "\"}]}"

static struct fleet {
    struct leader_kit *k;
    char names[TENANTS][NAME_LIMIT + 1];
    struct wire_resource resources[TENANTS];
    const char *answers[TENANTS];
    int n_agents, n_questions;
    uint32_t pulls[AGENTS_MOST];
    struct buf open; /* the client's report */
    struct point *points;
    struct tx_error error; /* of the last restore point */
} f;

static void pull(int agent, const struct wire_report *reports, size_t n)
{
    char name[NAME_LIMIT + 1];
    const struct wire_message m = {WIRE_PULL,
                                   .pull = {.instance = (uint64_t)agent + 2,
                                            .number = ++f.k->pulled,
                                            .name = name,
                                            .n_resources = BATCH,
                                            .resources = &f.resources[(size_t)agent % BATCHES * BATCH],
                                            .n_reports = n,
                                            .reports = reports}};

    snprintf(name, sizeof name, "%0*d", NAME_LIMIT, agent);
    f.pulls[agent] = kit_ask(f.k, &m);
}

/* Answers the questions in the latest reply to the agent's last PULL. */
static void answer_questions(int agent)
{
    struct wire_report reports[REPORT_LIMIT];
    struct wire_message m;
    size_t n = 0;

    for (bool has_work = kit_answer(f.k, f.pulls[agent], &m); has_work && n < m.work.n_items; n++) {
        int tenant = atoi(m.work.items[n].resource);

        reports[n] = (struct wire_report){.kind = REPORT_ANSWER,
                                          .id = m.work.items[n].id,
                                          .resource = f.names[tenant],
                                          .text = f.answers[tenant]};
        f.n_questions++;
    }
    pull(agent, reports, n);
}

static void pass(int ms)
{
    const struct wire_message m = {
        WIRE_HEARTBEAT,
        .heartbeat = {.session = f.k->session, .nonce = KIT_NONCE, .open = {f.open.data, f.open.len}}};

    for (int i = 0; i < ms; i += STEP_MS) {
        kit_pass(f.k, STEP_MS);
        assert_false(pending_is_full(f.k->d));
        (void)kit_ask(f.k, &m);
        for (int agent = 0; agent < f.n_agents; agent++)
            answer_questions(agent);
    }
}

static void start_agents(int n)
{
    f.n_agents = n;
    pass(2 * STEP_MS);
    f.n_questions = 0;
}

static void begin(uint64_t backend, int first, int n)
{
    struct wire_open o = {.sequence = backend, .age_ms = 5000, .name = "", .n_branches = (size_t)n};

    for (int i = 0; i < n; i++)
        o.branches[i] = (struct wire_open_branch){f.names[first + i], backend, (uint16_t)(i + 1)};
    wire_open_put(&f.open, &o);
}

static void begin_everywhere(void)
{
    for (int i = 0; i < TENANTS; i += BATCH)
        begin((uint64_t)i + 10, i, BATCH);
}

/* All names have the greatest length. */
FIXTURE(set_up)
{
    memset(&f, 0, sizeof f);
    f.k = kit_bare(&(struct leader_options){.deadlock_timeout_ms = 1000});
    f.k->session = kit_session(f.k, KIT_NONCE);
    for (int i = 0; i < TENANTS; i++) {
        snprintf(f.names[i], sizeof f.names[i], "%0*d", NAME_LIMIT, i);
        f.resources[i] = (struct wire_resource){.name = f.names[i], .kind = "postgresql", .up = 1};
        f.answers[i] = NO_WAITS;
    }
}

FIXTURE(tear_down)
{
    if (f.k != NULL)
        kit_free(f.k);
    point_free_all(&f.points);
    buf_release(&f.open);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

/* Deadlocks */

static void expect_gaps(unsigned n, const char *reason)
{
    pass(2000);
    assert_int_equal(f.k->n_gaps, n);
    assert_true(n == 0 || strstr(f.k->gap_reason, reason) != NULL);
}

TEST(long_transactions_do_not_hide_a_deadlock_in_the_last_resources)
{
    start_agents(4 * BATCHES);
    begin_everywhere();
    begin(1, TENANTS - 2, 2);
    begin(2, TENANTS - 2, 2);
    f.answers[TENANTS - 2] = WAIT("a", 1, 2);
    f.answers[TENANTS - 1] = WAIT("b", 2, 1);
    expect_gaps(0, "");
    assert_non_null(deadlock_history(f.k->d));
}

TEST(too_many_resources_are_reported)
{
    start_agents(AGENTS_MOST);
    begin_everywhere();
    expect_gaps(1, "too many resources");
}

TEST(a_missing_answer_is_reported_once_a_minute)
{
    start_agents(1);
    begin(1, 0, 2);
    f.answers[0] = "{\"error\":\"busy\"}";
    expect_gaps(1, "did not report");
    pass(60000);
    expect_gaps(2, "did not report");
}

TEST(a_stopped_agent_is_reported)
{
    start_agents(1);
    f.n_agents = 0;
    pass(11000);
    begin(1, 0, 2);
    expect_gaps(1, "did not report");
}

TEST(a_kind_without_lock_waits_is_not_reported)
{
    f.resources[0].kind = "redis";
    f.answers[0] = "{\"error\":\"no waits\"}";
    start_agents(1);
    begin(1, 0, 2);
    expect_gaps(0, "");
}

static void answer_with_waits(int n_waits, int n_holders)
{
    static char json[32768];
    FILE *out = fmemopen(json, sizeof json, "w");

    assert_non_null(out);
    fputs("{\"server\":\"s\",\"waits\":[", out);
    for (int i = 1; i <= n_waits; i++) {
        fprintf(out, "{\"backend\":%d,\"holders\":\"", i);
        for (int k = 0; k < n_holders; k++)
            fprintf(out, "%d ", 1000 + k);
        fputs(i < n_waits ? "\"}," : "\"}]}", out);
    }
    fclose(out);
    f.answers[0] = json;
}

TEST(lists_that_an_agent_has_cut_off_are_reported)
{
    start_agents(1);
    begin(1, 0, 2);
    answer_with_waits(atoi(RM_WAITS_LIMIT) - 1, 1);
    expect_gaps(0, "");
    answer_with_waits(atoi(RM_WAITS_LIMIT), 1);
    expect_gaps(1, "too many sessions");
    answer_with_waits(1, atoi(RM_HOLDERS_LIMIT));
    expect_gaps(2, "too many lock holders");
}

/* Restore points and snapshots */

static void on_point(void *arg, const struct tx_error *e, struct buf *backup)
{
    (void)arg;
    (void)backup;
    f.error = *e;
}

/* Returns the number of resources in the answer. */
static int make_point(enum point_step step)
{
    cJSON *answer = cJSON_CreateObject();
    char *text;
    int n;

    point_begin(&f.points, f.k->d, f.k->now,
                &(struct point_request){.step = step, .target = "t", .answer = answer, .done = on_point});
    pass(2000);
    assert_null(f.points);
    n = cJSON_GetArraySize(json_member(answer, "resources"));
    text = cJSON_PrintUnformatted(answer);
    cJSON_Delete(answer);
    assert_non_null(text);
    assert_true(strlen(text) < JSON_LIMIT / 2); /* the first piece of the ledger must fit too */
    cJSON_free(text);
    return n;
}

TEST(points_and_snapshots_take_1000_resources)
{
    for (int i = 0; i < TENANTS; i++)
        f.answers[i] = "{\"target\":\"t\",\"lsn\":\"FFFFFFFF/FFFFFFFF\",\"timeline\":\"1\","
                       "\"wal_file\":\"00000001FFFFFFFF000000FF\"}";
    start_agents(BATCHES);
    assert_int_equal(make_point(POINT_CHECK), TENANTS);
    assert_int_equal(make_point(POINT_RESERVE), TENANTS);
}

TEST(more_resources_are_refused_before_any_agent_is_asked)
{
    start_agents(BATCHES);
    kit_agent(f.k);
    assert_int_equal(make_point(POINT_RESERVE), 0);
    assert_non_null(strstr(f.error.msg, "at most 1000 resources"));
    assert_int_equal(f.n_questions, 0);
}
