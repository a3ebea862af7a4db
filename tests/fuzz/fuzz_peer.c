/*
 * fuzz_peer: fuzzes the messages between coordinators (transport.h), in clear text within this process.
 *
 * Input: length-prefixed messages. The target corrects the leading 'R', and any version but 5.
 * Checks: an accepted sender is another node with an id and addresses. A valid message still gets through
 * afterwards.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "coordinator/raft/transport.h"
#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/util/buf.h"
#include "tests/fuzz/targets.h"

enum { HERE = 1, THERE = 2, SENTINEL = 99, LIMIT = 1 << 16, MESSAGES = 16, PATIENCE_MS = 10000 };
enum { VERSION_SIZE = 2, AT_SENDER = 4 }; /* the layout of a message's header */
#define SAMPLE_INDEX 0x1122334455667788ULL

static struct {
    char here[64], there[64]; /* socket addresses that are private to this process */
    uv_loop_t loop;
    struct transport *peers;
    struct channel out; /* sends to the node under test */
    struct channel in;  /* receives from the node under test */
    uint64_t awaited, heard;
    uint8_t head[VERSION_SIZE];
    struct buf greeting, raft; /* sample messages captured from the node */
    uint8_t *index;            /* points to last_index in `greeting` */
} world;

static bool on_raft(void *ctx, uint64_t from, const void *data, size_t len)
{
    (void)ctx;
    fuzz_check(from != 0 && from != HERE && (len == 0 || data != NULL));
    return from % 2 == 0;
}

static bool on_greeting(void *ctx, const struct peer_greeting *g)
{
    (void)ctx;
    fuzz_check(g->id != 0 && g->id != HERE);
    fuzz_check(*g->address != '\0' && strlen(g->address) <= ADDRESS_LIMIT);
    fuzz_check(*g->clients != '\0' && strlen(g->clients) <= ADDRESS_LIMIT);
    world.heard = g->last_index;
    return g->id % 2 == 0;
}

static void on_watermarks(void *ctx, uint64_t from, const struct watermark_list *list)
{
    (void)ctx;
    fuzz_check(from != 0 && from != HERE && list->n <= WATERMARK_LIMIT);
}

static void send_one(const void *data, size_t len)
{
    while (channel_send(&world.out, 1, data, len) != TX_OK)
        uv_run(&world.loop, UV_RUN_NOWAIT);
}

/* Copies a message from the node into `to`. Returns false if none has arrived. */
static bool has_caught(struct buf *to)
{
    struct channel_message m;

    uv_run(&world.loop, UV_RUN_NOWAIT);
    if (channel_receive(&world.in, &m) != 1)
        return false;
    buf_reset(to);
    buf_put_bytes(to, m.data, m.len);
    channel_release(&m);
    return true;
}

static bool is_greeting(const struct buf *b)
{
    return b->len == world.greeting.len && memcmp(b->data, world.greeting.data, b->len) == 0;
}

/*
 * Captures a greeting and a Raft message. Messages are dropped until the connection is up, so the greeting is
 * repeated and may arrive several times.
 */
static void catch_samples(void)
{
    const struct peer_greeting g = {.group = 7, .log = 7, .last_index = SAMPLE_INDEX, .clients = "tcp://h:1"};
    uint8_t sample[8];

    do
        transport_greet(world.peers, THERE, world.there, &g);
    while (!has_caught(&world.greeting));
    transport_send(world.peers, THERE, world.there, "raft", 4);
    while (!has_caught(&world.raft) || is_greeting(&world.raft))
        ;
    memcpy(world.head, world.greeting.data, VERSION_SIZE);
    le_put(sample, SAMPLE_INDEX, 8);
    world.index = memmem(world.greeting.data, world.greeting.len, sample, sizeof sample);
    fuzz_check(world.index != NULL);
}

static void remove_sockets(void)
{
    unlink(world.here + strlen("ipc://"));
    unlink(world.there + strlen("ipc://"));
}

static void begin(void)
{
    const struct transport_options options = {.node_id = HERE,
                                              .listen = world.here,
                                              .address = world.here,
                                              .receive = on_raft,
                                              .greeted = on_greeting,
                                              .take_watermarks = on_watermarks};

    if (world.peers != NULL)
        return;
    snprintf(world.here, sizeof world.here, "ipc:///tmp/assent-fuzz-%d-here", (int)getpid());
    snprintf(world.there, sizeof world.there, "ipc:///tmp/assent-fuzz-%d-there", (int)getpid());
    atexit(remove_sockets);
    fuzz_check(uv_loop_init(&world.loop) == 0);
    fuzz_check(transport_open(&world.peers, &world.loop, &options, NULL) == TX_OK);
    fuzz_check(channel_dial(&world.out, world.here, LIMIT, NULL, NULL) == TX_OK);
    fuzz_check(channel_listen(&world.in, world.there, LIMIT, NULL, NULL) == TX_OK);
    catch_samples();
}

/* Sends a valid greeting with a new index from a node outside the group, and waits until it is received. */
static void await_sentinel(void)
{
    uint64_t deadline;

    le_put(world.greeting.data + AT_SENDER, SENTINEL, 8);
    le_put(world.index, ++world.awaited, 8);
    send_one(world.greeting.data, world.greeting.len);
    deadline = uv_now(&world.loop) + PATIENCE_MS;
    while (world.heard != world.awaited) {
        uv_run(&world.loop, UV_RUN_ONCE);
        fuzz_check(uv_now(&world.loop) < deadline);
    }
}

void fuzz_peer_run(const uint8_t *data, size_t len)
{
    struct cur c;

    begin();
    cur_init(&c, data, len);
    for (int i = 0; i < MESSAGES && c.p < c.end; i++) {
        size_t n = cur_u8(&c);
        uint8_t *message = fuzz_bytes(&c, &n);

        memcpy(message, world.head, n < VERSION_SIZE ? n : VERSION_SIZE);
        send_one(message, n);
        free(message);
    }
    await_sentinel();
}

static void put_message(struct buf *to, const struct buf *message, uint8_t from)
{
    buf_put_u8(to, (uint8_t)message->len);
    buf_put_bytes(to, message->data, message->len);
    to->data[to->len - message->len + AT_SENDER] = from;
}

void fuzz_peer_seed(struct fuzz_sink *to)
{
    struct buf b;

    begin();
    buf_init(&b);
    put_message(&b, &world.greeting, 2);
    put_message(&b, &world.raft, 2);
    put_message(&b, &world.raft, 3);
    put_message(&b, &world.greeting, 5);
    fuzz_put_buf(to, &b);
}
