/* test_agent_server: how the agent reads its applications' requests, over a real socket. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "participant/agent/agent.h"
#include "tests/lib/test.h"
#include "tests/lib/until.h"

enum { REQUESTS = 100, PATIENCE_MS = 30000 };

/* Receives what has arrived, and returns the number of messages. */
static int count_answers(struct channel *client)
{
    struct channel_message m;
    int n = 0;

    for (; channel_receive(client, &m) == 1; n++)
        channel_release(&m);
    return n;
}

TEST(test_refused_requests_leave_the_loop_its_turns)
{
    static struct agent agent;
    char address[64];
    struct channel client;
    uv_loop_t loop;
    uint64_t before;
    int n_answers = 0;

    snprintf(address, sizeof address, "ipc:///tmp/assent-agent-server-%d", (int)getpid());
    assert_int_equal(uv_loop_init(&loop), 0);
    agent.loop = &loop;
    assert_int_equal(agent_server_open(&agent.server, &agent, address, NULL), TX_OK);
    assert_int_equal(channel_dial(&client, address, ROWS_LIMIT, NULL, NULL), TX_OK);
    for (uint32_t id = 1; id <= REQUESTS; id++) {
        UNTIL (channel_send(&client, id, "?", 1) == TX_OK, PATIENCE_MS)
            n_answers += count_answers(&client);
    }

    before = channel_count_traffic().received_messages;
    uv_run(&loop, UV_RUN_ONCE);
    assert_in_range(channel_count_traffic().received_messages - before, 1, REQUESTS - 1);
    UNTIL ((n_answers += count_answers(&client)) == REQUESTS, PATIENCE_MS)
        uv_run(&loop, UV_RUN_NOWAIT);

    channel_close(&client);
    agent_server_close(&agent.server);
    uv_run(&loop, UV_RUN_DEFAULT);
    agent_server_release(&agent.server);
    assert_int_equal(uv_loop_close(&loop), 0);
    unlink(address + strlen("ipc://"));
}
