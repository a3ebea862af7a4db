/* test_rpc_chunks: large messages in chunks, between the client and the agent. One thread plays
 * both ends, so the order of messages does not depend on time. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libtx/client/requests/rpc.h"
#include "participant/agent/chunks.h"
#include "tests/lib/test.h"
#include "tests/unit/countdown.h"

enum { CALLS = 3, LARGE = 3 * CHUNK_BYTES - 1000, SMALL = 10, MARK = 5, PATIENCE_MS = 30000 };

static char text[LARGE + 1];

/* An agent that returns each statement as its row. */
static struct {
    char dir[64], address[100];
    struct channel channel;
    struct chunk_store chunk_store;
    struct wire_scratch scratch;
    int copies;     /* how often each answer is sent */
    char seen[256]; /* for each request, its call (a, b, c) and Whole, Run, Put, Get or Drop */
    size_t largest;
} agent;

static struct {
    struct rpcs *rpcs;
    struct rpc_server *server;
    struct waiter *waiter;
    struct rpc rpc[CALLS];
    uint64_t deadline_ms;
} client;

/* Lets the client take answers. It resends nothing, because that would depend on time. */
static void turn(void)
{
    assert_true(clock_now_ms() < client.deadline_ms);
    rpcs_wait(client.rpcs, client.waiter, NULL, 0, clock_now_ms() + 1);
    for (int i = 0; i < CALLS; i++) {
        if (client.rpc[i].state == RPC_UNREACHABLE)
            (void)rpc_step(&client.rpc[i]);
    }
}

static void reply(const struct reply_to *to, struct buf *out)
{
    agent.largest = out->len > agent.largest ? out->len : agent.largest;
    for (int i = 0; i < agent.copies; i++) {
        assert_int_equal(channel_reply(&agent.channel, to, out->data, out->len), TX_OK);
        if (agent.copies > 1)
            turn(); /* the socket may have no room for two parts */
    }
    buf_release(out);
}

static void reply_part(const struct reply_to *to, struct wire_chunk chunk)
{
    struct buf out = {0};

    assert_int_equal(chunk_encode(&chunk, &out), TX_OK);
    reply(to, &out);
}

static void execute(const struct reply_to *to, const void *data, size_t len)
{
    struct wire_message in, m = {.type = WIRE_ROWS};
    struct buf cells = {0}, out = {0};
    struct chunk_key key;

    assert_int_equal(wire_decode(&in, data, len, &agent.scratch, NULL), TX_OK);
    buf_put_str(&cells, "");
    buf_put_str(&cells, in.exec.statement);
    m.rows = (struct wire_rows){.n_rows = 1, .n_columns = 1, .cells = cells.data, .cells_len = cells.len};
    assert_false(cells.failed);
    assert_int_equal(wire_encode(&m, &out), TX_OK);
    buf_release(&cells);
    key = (struct chunk_key){in.exec.id, in.exec.branch, in.exec.number, (uint32_t)out.len, MARK};
    if (out.len > CHUNK_BYTES && chunk_store_offer(&agent.chunk_store, "", &key, &out, 0))
        reply_part(to, (struct wire_chunk){.kind = CHUNK_OFFER, .key = key});
    else
        reply(to, &out);
}

static void serve_part(const struct reply_to *to, struct wire_chunk *p)
{
    uint8_t *whole = p->kind == CHUNK_RUN ? chunk_store_take(&agent.chunk_store, "", &p->key) : NULL;

    if (whole != NULL)
        execute(to, whole, p->key.total);
    else if (p->kind == CHUNK_DROP)
        chunk_store_drop(&agent.chunk_store, "", &p->key);
    else if (p->kind != CHUNK_GET)
        reply_part(to, chunk_store_put(&agent.chunk_store, "", p, 0));
    else if (chunk_store_get(&agent.chunk_store, "", p, 0))
        reply_part(to, *p);
    free(whole);
}

static void serve_one(void)
{
    struct wire_chunk chunk = {.kind = CHUNK_NONE};
    size_t n = strlen(agent.seen);
    struct channel_message m;
    bool is_part;

    while (channel_receive(&agent.channel, &m) != 1)
        turn();
    is_part = chunk_decode(&chunk, m.data, m.len);
    snprintf(agent.seen + n, sizeof agent.seen - n, "%s%c%c", n > 0 ? " " : "", 'a' + (int)m.id - 1,
             "WRPGD"[chunk.kind]);
    agent.largest = m.len > agent.largest ? m.len : agent.largest;
    if (is_part)
        serve_part(&m.origin, &chunk);
    else
        execute(&m.origin, m.data, m.len);
    channel_release(&m);
}

/* Serves the next requests and checks that they match `requests`, in the notation of `agent.seen`. */
static void expect(const char *requests)
{
    agent.seen[0] = '\0';
    while (strlen(agent.seen) < strlen(requests))
        serve_one();
    assert_string_equal(agent.seen, requests);
}

static void start(int i, size_t size)
{
    const struct wire_message m = {
        .type = WIRE_EXEC,
        .exec = {.branch = (uint16_t)(i + 1), .number = 1, .resource = "r", .statement = text + LARGE - size}};

    assert_int_equal(rpc_start(&client.rpc[i], client.rpcs, client.waiter, &m, client.server, UINT64_MAX, NULL),
                     TX_OK);
    while (!rpc_has_left(&client.rpc[i]))
        turn();
}

static void assert_echoed(int i, size_t size)
{
    const struct wire_message *m;

    while (client.rpc[i].state != RPC_DONE)
        turn();
    assert_int_equal(rpc_result(&client.rpc[i], &m, NULL), TX_OK);
    assert_int_equal(m->rows.cells_len, size + 10);
    assert_int_equal(memcmp(m->rows.cells + 9, text + LARGE - size, size), 0);
}

static void resend(int i)
{
    client.rpc[i].again_ms = 0;
    assert_false(rpc_step(&client.rpc[i]));
}

FIXTURE(set_up)
{
    memset(&agent, 0, sizeof agent);
    memset(&client, 0, sizeof client);
    agent.copies = 1;
    strcpy(agent.dir, "/tmp/assent-parts-XXXXXX");
    assert_non_null(mkdtemp(agent.dir));
    snprintf(agent.address, sizeof agent.address, "ipc://%s/socket", agent.dir);
    assert_int_equal(channel_listen(&agent.channel, agent.address, ROWS_LIMIT, NULL, NULL), TX_OK);
    assert_int_equal(rpcs_new(&client.rpcs, agent.address, NULL, NULL), TX_OK);
    assert_int_equal(rpcs_agent(client.rpcs, agent.address, NULL, &client.server, NULL), TX_OK);
    client.waiter = rpcs_waiter_take(client.rpcs);
    assert_non_null(client.waiter);
    client.deadline_ms = clock_now_ms() + (uint64_t)countdown_patience(PATIENCE_MS);
}

FIXTURE(tear_down)
{
    for (int i = 0; i < CALLS; i++)
        rpc_end(&client.rpc[i]);
    rpcs_waiter_give(client.rpcs, client.waiter);
    rpcs_free(client.rpcs);
    channel_close(&agent.channel);
    chunk_store_expire(&agent.chunk_store, UINT64_MAX);
    unlink(agent.address + strlen("ipc://"));
    assert_int_equal(rmdir(agent.dir), 0);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(small_calls_pass_between_parts)
{
    start(0, LARGE);
    expect("aR aP");
    start(1, SMALL);
    expect("bW");
    assert_echoed(1, SMALL);
    expect("aP aP aR aG");
    start(2, SMALL);
    expect("cW");
    assert_echoed(2, SMALL);
    expect("aG aG aD");
    assert_echoed(0, LARGE);
    assert_in_range(agent.largest, CHUNK_BYTES, CHUNK_BYTES + 64);
    assert_int_equal(agent.chunk_store.bytes, 0);
}

TEST(large_calls_take_turns)
{
    start(0, LARGE);
    start(1, LARGE - 1);
    expect("aR bR");
    while (client.rpc[1].state != RPC_QUEUED)
        turn();
    expect("aP bP aP bP aP bP aR bR aG bG aG bG aG aD bG bD");
    assert_echoed(0, LARGE);
    assert_echoed(1, LARGE - 1);
}

TEST(duplicate_answers_cause_no_requests)
{
    agent.copies = 2;
    start(0, LARGE);
    expect("aR aP aP aP aR aG aG aG aD");
    assert_echoed(0, LARGE);
}

static void lose_answer(const char *request)
{
    agent.copies = 0;
    expect(request);
    agent.copies = 1;
    resend(0);
}

TEST(only_the_lost_part_is_resent)
{
    start(0, LARGE);
    expect("aR aP");
    lose_answer("aP");
    expect("aP aP aR aG");
    lose_answer("aG");
    expect("aG aG aD");
    assert_echoed(0, LARGE);
}

TEST(a_forgotten_statement_is_sent_again)
{
    start(0, LARGE);
    expect("aR aP");
    chunk_store_expire(&agent.chunk_store, CHUNK_STORE_IDLE_MS);
    expect("aP aP aP aP aR aG aG aG aD");
    assert_echoed(0, LARGE);
}

TEST(a_full_depot_gets_the_whole_statement)
{
    agent.chunk_store.bytes = CHUNK_STORE_BYTES - CHUNK_BYTES;
    start(0, LARGE);
    expect("aR aP aW");
    assert_echoed(0, LARGE);
}

TEST(an_abandoned_call_frees_its_memory_and_place)
{
    start(0, LARGE);
    expect("aR aP");
    rpc_end(&client.rpc[0]);
    expect("aD");
    assert_int_equal(agent.chunk_store.bytes, 0);
    start(1, LARGE);
    expect("bR bP");
}

TEST(a_reply_is_kept_for_its_owner_while_it_asks)
{
    struct wire_chunk get = {.kind = CHUNK_GET, .key = {.total = LARGE, .epoch = MARK}}, other = get;
    struct buf rows = {0};

    buf_put_bytes(&rows, text, LARGE);
    assert_false(rows.failed);
    assert_true(chunk_store_offer(&agent.chunk_store, "shop", &get.key, &rows, 0));
    other.key.epoch++;
    assert_false(chunk_store_get(&agent.chunk_store, "shop", &other, 0));
    assert_false(chunk_store_get(&agent.chunk_store, "other", &get, 0));
    chunk_store_drop(&agent.chunk_store, "other", &get.key);
    assert_true(chunk_store_get(&agent.chunk_store, "shop", &get, 1));
    chunk_store_expire(&agent.chunk_store, CHUNK_STORE_IDLE_MS);
    assert_true(agent.chunk_store.bytes >= LARGE);
    chunk_store_expire(&agent.chunk_store, CHUNK_STORE_IDLE_MS + 1);
    assert_int_equal(agent.chunk_store.bytes, 0);
}

/* Also checks that no shorter or longer message is accepted. */
static bool decodes(uint8_t version, enum chunk_kind kind, uint32_t total, uint32_t offset, uint64_t epoch)
{
    struct wire_chunk p = {kind, {.total = total, .epoch = epoch}, offset, (const uint8_t *)text};
    struct buf out = {0};
    bool ok;

    assert_int_equal(chunk_encode(&p, &out), TX_OK);
    out.data[1] = version;
    ok = chunk_decode(&p, out.data, out.len);
    for (size_t len = 0; len < out.len; len++)
        assert_false(chunk_decode(&p, out.data, len));
    buf_put_u8(&out, 0);
    assert_false(chunk_decode(&p, out.data, out.len));
    buf_release(&out);
    return ok;
}

TEST(malformed_parts_are_refused, .set_up = no_fixture, .tear_down = no_fixture)
{
    assert_true(decodes(WIRE_VERSION, CHUNK_PUT, ROWS_LIMIT, ROWS_LIMIT - 1, 0));
    assert_true(decodes(WIRE_VERSION, CHUNK_GET, CHUNK_BYTES + 1, 0, MARK));
    assert_false(decodes(WIRE_VERSION + 1, CHUNK_RUN, LARGE, 0, 0));
    assert_false(decodes(WIRE_VERSION, CHUNK_NONE, LARGE, 0, 0));
    assert_false(decodes(WIRE_VERSION, CHUNK_DATA + 1, LARGE, 0, 0));
    assert_false(decodes(WIRE_VERSION, CHUNK_RUN, CHUNK_BYTES, 0, 0));
    assert_false(decodes(WIRE_VERSION, CHUNK_RUN, ROWS_LIMIT + 1, 0, 0));
    assert_false(decodes(WIRE_VERSION, CHUNK_RUN, LARGE, 0, MARK));
    assert_false(decodes(WIRE_VERSION, CHUNK_GET, LARGE, 0, 0));
    assert_false(decodes(WIRE_VERSION, CHUNK_GET, LARGE, LARGE + 1, MARK));
}

ON_START(fill_text)
{
    for (size_t i = 0; i < LARGE; i++)
        text[i] = (char)('a' + i % 23);
}
