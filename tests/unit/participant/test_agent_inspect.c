/*
 * test_agent_inspect: the agent queries its databases for applications and operators. A silent database must
 * leave room for queries to the others. The agent's loop does not run here.
 */
#include <cjson/cJSON.h>
#include <stdio.h>
#include <string.h>

#include <uv.h>

#include "libtx/shared/protocol/question.h"
#include "participant/agent/agent.h"
#include "participant/agent/inspect.h"
#include "tests/lib/test.h"

enum { GROUP = 7, MANY = 4096 };

struct rm {
    unsigned asked;
    struct {
        rm_answer_cb status;
        rm_text_cb text;
        void *arg;
    } questions[MANY];
};

static struct {
    struct agent agent;
    uv_loop_t loop;
    struct rm stuck, other;
} x;

static void take_status(struct rm *rm, const char *evidence, rm_answer_cb done, void *arg)
{
    (void)evidence;
    rm->questions[rm->asked].status = done;
    rm->questions[rm->asked++].arg = arg;
}

static void take_identity(struct rm *rm, rm_text_cb done, void *arg)
{
    rm->questions[rm->asked].text = done;
    rm->questions[rm->asked++].arg = arg;
}

static const struct rm_ops ops = {.kind = "test", .status = take_status, .identify = take_identity};

static void answer_all(struct rm *rm)
{
    const struct rm_answer unknown = {RM_UNKNOWN, "why", NULL, {0}, NULL};

    for (unsigned i = 0; i < rm->asked; i++) {
        if (rm->questions[i].status != NULL)
            rm->questions[i].status(rm->questions[i].arg, &unknown);
        else
            rm->questions[i].text(rm->questions[i].arg, "db", NULL);
    }
}

FIXTURE(set_up)
{
    memset(&x, 0, sizeof x);
    uv_loop_init(&x.loop);
    x.agent.loop = &x.loop;
    x.agent.group = GROUP;
    x.agent.n_resources = 2;
    x.agent.server.agent = &x.agent;
    x.agent.server.channel.socket = -1;
    outbox_init(&x.agent.outbox);
    x.agent.resources[0] = (struct resource){.agent = &x.agent, .name = "stuck", .ops = &ops, .rm = &x.stuck};
    x.agent.resources[1] = (struct resource){.agent = &x.agent, .name = "other", .ops = &ops, .rm = &x.other};
}

FIXTURE(tear_down)
{
    answer_all(&x.stuck);
    answer_all(&x.other);
    assert_null(x.agent.inspections);
    assert_int_equal(x.agent.server.asking, 0);
    outbox_release(&x.agent.outbox);
    buf_release(&x.agent.server.out);
    assert_int_equal(uv_loop_close(&x.loop), 0);
}

static void ask_as_application(const char *resource)
{
    const struct wire_finish f = {.op = FINISH_STATUS,
                                  .id = {.group = GROUP, .session = 1},
                                  .branch = 1,
                                  .resource = resource,
                                  .evidence = "xid=5"};
    const struct reply_to from = {0};

    agent_exec_finish(&x.agent.server, &f, &from);
}

static void ask_as_operator(const char *resource, uint64_t number)
{
    char question[64];
    const struct wire_task item = {.kind = TASK_INSPECT,
                                   .id = {.group = GROUP, .sequence = number},
                                   .resource = resource,
                                   .text = question};

    snprintf(question, sizeof question, "{\"identify\":\"%s\"}", resource);
    inspect_take_task(&x.agent, &item);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_of_applications)
{
    for (unsigned i = 0; i < MANY; i++)
        ask_as_application("stuck");
    assert_in_range(x.stuck.asked, 1, MANY - 1);
    ask_as_application("other");
    assert_int_equal(x.other.asked, 1);
}

TEST(test_of_operators)
{
    for (unsigned i = 1; i <= MANY; i++)
        ask_as_operator("stuck", i);
    assert_in_range(x.stuck.asked, 1, MANY - 1);
    ask_as_operator("other", MANY + 1);
    assert_int_equal(x.other.asked, 1);
}

/* A restore point and a round of deadlock detection each ask every resource. */
TEST(test_a_full_agent_takes_several_questions_for_each_resource)
{
    x.agent.n_resources = RESOURCE_LIMIT;
    for (unsigned i = 0; i < RESOURCE_LIMIT; i++) {
        x.agent.resources[i] = (struct resource){.agent = &x.agent, .ops = &ops, .rm = &x.other};
        snprintf(x.agent.resources[i].name, sizeof x.agent.resources[i].name, "tenant%u", i);
    }
    for (unsigned i = 0; i < 3 * RESOURCE_LIMIT; i++)
        ask_as_operator(x.agent.resources[i % RESOURCE_LIMIT].name, i + 1);
    assert_int_equal(x.other.asked, 3 * RESOURCE_LIMIT);
}

static void get_work_after(struct resource *r, uint64_t pause_ms)
{
    r->drain.work_ms = agent_now(&x.agent) - pause_ms;
    resource_note_work(r);
}

TEST(test_a_drain_outlasts_an_outage_but_not_a_leader_that_is_silent_about_it)
{
    struct resource *r = &x.agent.resources[0];

    cJSON_Delete(resource_drain(r, DRAIN_BEGUN));
    get_work_after(r, 10 * DRAIN_LEASE_MS);
    assert_true(agent_is_draining(&x.agent, "stuck"));
    for (unsigned ms = 0; ms < DRAIN_LEASE_MS; ms += 500)
        get_work_after(r, 500);
    assert_false(agent_is_draining(&x.agent, "stuck"));
}

/* The leader has yet to ask for the receipts of the last commits. */
TEST(test_old_receipts_stay_while_no_leader_can_ask_for_them)
{
    const uint64_t now = agent_now(&x.agent), left_ms = now - RM_GATE_ABSENCE_MS;
    struct rm_gate gate = {
        .generation = 1, .standing = STANDING_PRIMARY, .contact_ms = left_ms, .keep_until_ms = left_ms};

    assert_true(rm_gate_may_prune(&gate, now));
    x.agent.resources[0].gate = &gate;
    resource_turn(&x.agent.resources[0]);
    x.agent.resources[0].gate = NULL;
    assert_false(rm_gate_may_prune(&gate, now + 1));
}
