/* test_server_turn: a slow node ends its loop's turn early, so that Raft's messages and timers get theirs. */
#include <poll.h>

#include "coordinator/server.h"
#include "tests/lib/mocks/stopped_clock.h"
#include "tests/lib/until.h"
#include "tests/unit/coordinator/leader_kit.h"
#include "tests/unit/countdown.h"

enum { CLIENTS = 20, REQUEST_MS = 3, PATIENCE_MS = 60000 };

static unsigned served;

/* Also pauses for real, so that the front's thread has the next request ready. */
static void reply_slowly(void *ctx, const struct reply_to *to, const struct wire_message *m)
{
    (void)ctx;
    (void)to;
    (void)m;
    served++;
    stopped_clock_move(REQUEST_MS);
    poll(NULL, 0, REQUEST_MS);
}

static void send_request(struct channel *client, const char *address)
{
    struct buf request;

    buf_init(&request);
    assert_int_equal(wire_encode(&(struct wire_message){WIRE_LOCATE, .locate = {.resource = "a"}}, &request),
                     TX_OK);
    assert_int_equal(channel_dial(client, address, MESSAGE_LIMIT, NULL, NULL), TX_OK);
    UNTIL (channel_send(client, 1, request.data, request.len) == TX_OK, countdown_patience(PATIENCE_MS)) {
        poll(NULL, 0, 1);
        channel_keep(client);
    }
    buf_release(&request);
}

TEST(test_a_turn_is_bounded_by_time)
{
    const struct leader_ops ops = {.reply = reply_slowly, .propose = kit_on_propose};
    struct leader *follower;
    struct channel clients[CLIENTS];
    struct server *server;
    char address[64];
    struct server_options options = {.address = address};
    uv_loop_t loop;

    snprintf(address, sizeof address, "ipc:///tmp/assent-turn-%d", (int)getpid());
    assert_int_equal(leader_new(&follower, 1, &(struct leader_options){.node_id = 1}, &ops, NULL), TX_OK);
    assert_int_equal(audit_open(&options.audit, NULL, NULL), TX_OK);
    assert_int_equal(uv_loop_init(&loop), 0);
    assert_int_equal(server_new(&server, &loop, &options, NULL), TX_OK);
    for (int i = 0; i < CLIENTS; i++)
        send_request(&clients[i], address);
    server_start(server, follower, NULL);
    stopped_clock_begin(countdown_patience(PATIENCE_MS));
    while (served < CLIENTS && stopped_clock_stands()) {
        unsigned before = served;

        uv_run(&loop, UV_RUN_NOWAIT);
        assert_in_range(served - before, 0, 2);
    }
    stopped_clock_end(NULL);
    assert_int_equal(served, CLIENTS);
    for (int i = 0; i < CLIENTS; i++)
        channel_close(&clients[i]);
    server_close(server);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
    audit_close(options.audit);
    leader_free(follower);
    unlink(address + strlen("ipc://"));
}
