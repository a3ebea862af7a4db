/* test_unauthenticated_load: hundreds of unauthenticated callers flood a coordinator's client port, its peer
 * port, and an agent's port. They stay silent, repeat handshakes, send garbage, or leave messages unfinished.
 * Callers with a key are still served, and the daemons' memory and logs stay small. */
#include <errno.h>
#include <pthread.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/net/handshake_internal.h"
#include "tests/lib/kits/unauthenticated_kit.h"
#include "tests/lib/test.h"

enum {
    MAX_CONNECTIONS = 1500,
    SILENT = 1000,
    TOO_MANY = MAX_CONNECTIONS + 500,
    FILES = 3000, /* descriptors that this program needs at most */
    FLOODERS = 2, /* threads per target */
    LINES = 50,   /* connections per thread */
    FLOOD_MS = 1500,
    GARBAGE_MAX = 1 << 16,
    UNFINISHED = 24,
    UNFINISHED_BYTES = 1000000,
};

static struct sp silent[TOO_MANY];

/* Opens connections that send only nanomsg's header, without which they would be closed after a second. Returns
 * how many were accepted. */
static int open_silent(const char *address, int n)
{
    int taken = 0;

    for (int i = 0; i < n; i++)
        taken += sp_open(&silent[i], address);
    return taken;
}

/* A full daemon ends connections that were silent for two seconds, and then accepts others in their place. */
static int count_open(int n)
{
    int open = 0;

    for (int i = 0; i < n; i++)
        open += silent[i].fd >= 0 && !sp_closed(&silent[i]);
    return open;
}

static void close_silent(int n)
{
    for (int i = 0; i < n; i++)
        sp_close(&silent[i]);
}

FIXTURE(set_up)
{
    kit_settle(&kit);
    look_at_targets();
}

/* Callers without a key */

enum kind { HELLOS, PROOFS, GARBAGE, STRAYS };

struct flooder {
    pthread_t thread;
    const char *address;
    enum kind kind;
    atomic_bool ends;
    unsigned seed;
    unsigned long sent;
    struct sp lines[LINES];
    uint64_t handshakes[LINES]; /* for PROOFS: each connection's handshake id */
    uint8_t bytes[GARBAGE_MAX];
};

static struct flooder flooders[TARGETS * FLOODERS];
static int n_flooders; /* threads that were started and not yet joined */

static void fill(struct flooder *f, size_t n)
{
    randombytes_buf(f->bytes, n);
}

static size_t make_hello(struct flooder *f)
{
    fill(f, HELLO_BYTES);
    secure_head(f->bytes, SECURE_KIND_HELLO);
    return HELLO_BYTES;
}

/* Makes a random proof for a real handshake, so that the daemon has to verify it. */
static size_t make_proof(struct flooder *f, size_t line)
{
    static _Thread_local uint8_t answer[SP_HEADER + SECURE_HANDSHAKE_MAX];
    struct sp *s = &f->lines[line];

    if (f->handshakes[line] == 0 && sp_request(s, 1, f->bytes, make_hello(f)) &&
        sp_receive(s, answer, sizeof answer, 100) == SP_HEADER + WELCOME_BYTES)
        f->handshakes[line] = secure_get_u64(answer + SP_HEADER + HEAD);
    fill(f, AUTH_BYTES);
    secure_head(f->bytes, SECURE_KIND_AUTH);
    secure_put_u64(f->bytes + HEAD, f->handshakes[line]);
    return AUTH_BYTES;
}

/* Makes random bytes of any size, mostly small. Half of the results have a message header. */
static size_t make_garbage(struct flooder *f)
{
    size_t n = (size_t)rand_r(&f->seed) % (1U << (rand_r(&f->seed) % 17));

    fill(f, n);
    if (n >= HEAD && rand_r(&f->seed) % 2 == 0)
        secure_head(f->bytes, (enum secure_kind)(rand_r(&f->seed) % 8));
    return n;
}

/* Sends random bytes without nanomsg's framing. */
static bool send_bytes(struct flooder *f, struct sp *s)
{
    fill(f, 512);
    return sp_write(s, f->bytes, 1 + (size_t)rand_r(&f->seed) % 512);
}

/* Makes a data message for a session that does not exist. */
static size_t make_stray(struct flooder *f)
{
    fill(f, 200);
    secure_head(f->bytes, SECURE_KIND_DATA);
    return 200;
}

static bool flood_one(struct flooder *f, size_t line)
{
    struct sp *s = &f->lines[line];
    size_t n;

    if (f->kind == GARBAGE && rand_r(&f->seed) % 16 == 0)
        return send_bytes(f, s);
    if (f->kind == GARBAGE && rand_r(&f->seed) % 2 == 0)
        return sp_send(s, f->bytes, make_garbage(f));
    n = f->kind == HELLOS   ? make_hello(f)
        : f->kind == PROOFS ? make_proof(f, line)
        : f->kind == STRAYS ? make_stray(f)
                            : make_garbage(f);
    return sp_request(s, 1, f->bytes, n);
}

static void *flood(void *arg)
{
    struct flooder *f = arg;

    for (size_t i = 0; i < LINES; i++)
        (void)sp_open(&f->lines[i], f->address);
    for (size_t i = 0; !atomic_load(&f->ends); i = (i + 1) % LINES) {
        if (f->lines[i].fd >= 0 && flood_one(f, i)) {
            f->sent++;
            continue;
        }
        sp_close(&f->lines[i]);
        f->handshakes[i] = 0;
        (void)sp_open(&f->lines[i], f->address);
    }
    for (size_t i = 0; i < LINES; i++)
        sp_close(&f->lines[i]);
    return NULL;
}

static void flood_begin(enum kind kind)
{
    for (int i = 0; i < TARGETS * FLOODERS; i++) {
        struct flooder *f = &flooders[i];

        memset(f, 0, sizeof *f);
        f->address = targets[i % TARGETS].address;
        f->kind = kind;
        f->seed = (unsigned)world_now_ms() + (unsigned)i;
        assert_int_equal(pthread_create(&f->thread, NULL, flood, f), 0);
        n_flooders++;
    }
}

/* Stops the threads that still run. Returns how many messages they have sent. */
static unsigned long flood_stop(void)
{
    unsigned long sent = 0;

    for (int i = 0; i < n_flooders; i++)
        atomic_store(&flooders[i].ends, true);
    for (int i = 0; i < n_flooders; i++) {
        pthread_join(flooders[i].thread, NULL);
        sent += flooders[i].sent;
    }
    n_flooders = 0;
    return sent;
}

static void flood_end(void)
{
    unsigned long sent = flood_stop();

    print_message("%lu messages were sent\n", sent);
    assert_true(sent > 1000);
}

static void flood_all(enum kind kind)
{
    tx_client *old = kit_client(&kit);

    flood_begin(kind);
    world_sleep_ms(FLOOD_MS / 2);
    assert_served(old);
    world_sleep_ms(FLOOD_MS / 2);
    assert_served(old);
    flood_end();
    assert_bounded();
    tx_client_close(old);
    kit_assert_sound(&kit);
}

FIXTURE(open_group)
{
    static const char *const coordinator[] = {"--max_connections", "1500", NULL};
    static const char *const agent[] = {"--max_connections", "1500", "--scan_interval", "500ms", NULL};
    struct kit_options options = {.nodes = 1, .coordinator_flags = coordinator, .agent_flags = agent};

    need_files(FILES);
    kit_open(&kit, "flood", &options);
    find_targets();
    for (int i = 0; i < TOO_MANY; i++)
        silent[i].fd = -1;
}

/* A failed test leaves its threads, connections and row locks behind, which would fail the next tests too. */
FIXTURE(tear_down)
{
    (void)flood_stop();
    close_silent(TOO_MANY);
    world_server_end_sessions(kit.bank[0], "usename = 'app'");
}

SUITE(.open = open_group, .set_up = set_up, .tear_down = tear_down);

TEST(test_greetings)
{
    flood_all(HELLOS);
}

TEST(test_forged_proofs)
{
    flood_all(PROOFS);
}

TEST(test_garbage)
{
    flood_all(GARBAGE);
}

TEST(test_strays)
{
    flood_all(STRAYS);
}

/* Connections */

TEST(test_silent_connections)
{
    tx_client *old = kit_client(&kit);

    for (int i = 0; i < TARGETS; i++) {
        assert_int_equal(open_silent(targets[i].address, SILENT), SILENT);
        assert_served(old);
        close_silent(SILENT);
    }
    assert_bounded();
    tx_client_close(old);
    kit_assert_sound(&kit);
}

/* A full daemon refuses connections but keeps descriptors for its other work. It accepts again once there is
 * room. */
TEST(test_too_many_connections)
{
    tx_client *old = kit_client(&kit);

    for (int i = 0; i < TARGETS; i++) {
        assert_in_range(open_silent(targets[i].address, TOO_MANY), SILENT, TOO_MANY - 1);
        assert_in_range(count_open(TOO_MANY), 0, MAX_CONNECTIONS);
        world_process_await(targets[i].process, "event=connections", KIT_SETTLE_MS);
        if (i < 2)
            assert_transfer(old);
        kit_assert_admin(&kit, WORLD_ARGS("--help"), 0, "txadmin");
        close_silent(TOO_MANY);
        world_sleep_ms(300);
        assert_served(old);
    }
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "raise max_connections");
    assert_bounded();
    tx_client_close(old);
    kit_assert_sound(&kit);
}

/* A coordinator without free descriptors keeps running and serves its connections. New callers have to wait. */
TEST(test_no_descriptors)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .connect_timeout_ms = 1000};
    tx_client *old = kit_client(&kit), *none;
    struct tx_error e;

    assert_served(old);
    world_process_limit_files(kit.node[1], 3);
    assert_int_not_equal(tx_client_open(&none, &options, &e), TX_OK);
    assert_transfer(old);
    for (int i = 0; i < 2; i++)
        assert_int_equal(open_silent(targets[i].address, 1), 0);
    world_process_limit_files(kit.node[1], 0);
    assert_served(old);
    close_silent(1);
    assert_bounded();
    tx_client_close(old);
    kit_assert_sound(&kit);
}

/* An agent without free descriptors cannot reconnect to its database. It logs the cause, and recovers later. */
TEST(test_no_descriptors_at_the_agent)
{
    tx_client *old = kit_client(&kit);
    struct tx_error e;
    txn *t;

    assert_served(old);
    world_process_limit_files(kit.agent[1], 3);
    world_server_end_sessions(kit.bank[1], "usename = 'assent_agent'");
    t = kit_begin(old);
    assert_int_not_equal(txn_exec(t, "bank_b", "SELECT 1", 0, NULL, NULL, &e), TX_OK);
    assert_int_not_equal(txn_commit(t, TXN_COMPLETED, &e), TX_OK);
    txn_free(t);
    world_process_await(kit.agent[1], strerror(EMFILE), KIT_SETTLE_MS);
    world_process_limit_files(kit.agent[1], 0);
    kit_await_agents(&kit);
    assert_served(old);
    assert_bounded();
    tx_client_close(old);
    kit_assert_sound(&kit);
}

/* Each connection may hold memory for one unfinished message, and no more. */
TEST(test_unfinished_messages)
{
    static uint8_t part[UNFINISHED_BYTES];
    struct sp lines[TARGETS][UNFINISHED];
    tx_client *old = kit_client(&kit);
    uint8_t frame[8];

    randombytes_buf(part, sizeof part);
    sp_frame("", UNFINISHED_BYTES + 1, frame);
    for (int i = 0; i < TARGETS * UNFINISHED; i++) {
        struct sp *s = &lines[i % TARGETS][i / TARGETS];

        assert_true(sp_open(s, targets[i % TARGETS].address));
        assert_true(sp_write(s, frame, sizeof frame));
        assert_true(sp_write(s, part, sizeof part));
    }
    assert_served(old);
    for (int i = 0; i < TARGETS * UNFINISHED; i++)
        sp_close(&lines[i % TARGETS][i / TARGETS]);
    assert_bounded();
    tx_client_close(old);
    kit_assert_sound(&kit);
}

/* A length prefix above the message limit closes the connection at once. */
TEST(test_claims)
{
    static const uint64_t lengths[] = {17 << 20, 1ULL << 31, 1ULL << 32, 1ULL << 63, UINT64_MAX};
    tx_client *old = kit_client(&kit);
    uint8_t frame[8];
    struct sp s;

    for (int i = 0; i < TARGETS; i++) {
        for (size_t k = 0; k < sizeof lengths / sizeof *lengths; k++) {
            assert_true(sp_open(&s, targets[i].address));
            sp_frame("", (size_t)lengths[k], frame);
            (void)sp_write(&s, frame, sizeof frame);
            assert_int_equal(sp_receive(&s, frame, sizeof frame, KIT_SETTLE_MS), -1);
            assert_true(sp_closed(&s));
            sp_close(&s);
        }
    }
    assert_served(old);
    assert_bounded();
    tx_client_close(old);
}

/* The group */
