/* agent_kit: an agent without a network or a loop, with the resources "bank" and "shop". The test moves its
 * clock. Its log lines and whatever the test notes go into one transcript. */
#ifndef ASSENT_AGENT_KIT_H
#define ASSENT_AGENT_KIT_H

#include <stdio.h>
#include <string.h>

#include "participant/agent/agent.h"
#include "tests/lib/assertions.h"
#include "tests/lib/test.h"

enum { GROUP = 7, SCAN_INTERVAL_MS = 30000 };

static struct agent agent;
static struct resource *const bank = &agent.resources[0], *const shop = &agent.resources[1];
static uint64_t now_ms;
static char transcript[4096];

#define note(...) snprintf(transcript + strlen(transcript), sizeof transcript - strlen(transcript), __VA_ARGS__)
/* Checks what has happened since the last check. */
#define assert_happened(expected) (assert_string_equal(transcript, expected), *transcript = '\0')

uint64_t uv_now(const uv_loop_t *loop)
{
    (void)loop;
    return now_ms;
}

/* Adds a log line to the transcript: its event, and everything from `state=` on. */
static inline void note_line(void *arg, const char *line)
{
    const char *event = strstr(line, "event=") + 6;

    (void)arg;
    note("[%.*s%s] ", (int)strcspn(event, " "), event, strstr(line, " state=") ? strstr(line, " state=") : "");
}

static inline void agent_kit_open(const struct rm_ops *ops)
{
    static struct coordinator_conn leader;

    memset(&agent, 0, sizeof agent);
    agent.group = GROUP;
    agent.n_resources = 2;
    agent.coordinator.leader = &leader;
    agent.options.scan_interval_ms = SCAN_INTERVAL_MS;
    outbox_init(&agent.outbox);
    branch_table_init(&agent.branches, 0);
    *shop = *bank =
        (struct resource){.agent = &agent, .name = "bank", .ops = ops, .rm = (void *)&agent, .up = true};
    strcpy(shop->name, "shop");
    now_ms = 100000;
    *transcript = '\0';
    log_divert(note_line, NULL);
}

static inline void acknowledge_reports(void)
{
    while (outbox_fill(&agent.outbox, 1, agent.reports) > 0)
        outbox_received(&agent.outbox, 1);
}

FIXTURE(agent_kit_close)
{
    agent_server_release(&agent.server);
    decision_cache_release(&agent.decisions);
    branch_table_release(&agent.branches);
    outbox_release(&agent.outbox);
}

#endif
