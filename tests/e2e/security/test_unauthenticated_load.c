/* test_unauthenticated_load: hundreds of unauthenticated callers flood a coordinator's client port, its peer
 * port, and an agent's port. They stay silent, repeat handshakes, send garbage, or leave handshakes unfinished.
 * Callers with a key are still served, and the daemons' memory and logs stay small. */
#include <errno.h>
#include <pthread.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "libtx/shared/net/admission.h"
#include "tests/lib/kits/unauthenticated_kit.h"
#include "tests/lib/proxies/raw_tls.h"
#include "tests/lib/test.h"

enum {
    MAX_CONNECTIONS = 1500,
    SILENT = 1000,
    BURST = 80, /* fewer connections than a daemon's backlog holds */
    TOO_MANY = MAX_CONNECTIONS + 500,
    MAX_HANDSHAKES = 1024, /* unfinished ones at a port */
    HANDSHAKE_KIB = 200,   /* the most memory that one of them holds */
    CROWD = 2 * MAX_HANDSHAKES,
    FILES = CROWD + 1000, /* descriptors that this program needs at most */
    FLOODERS = 2,         /* threads per target */
    HELD = 50,            /* connections per thread */
    FLOOD_MS = 1500,
    FLOOD_MIN = 300, /* connections of all threads; a flood lasts longer until it has made them */
    GARBAGE_MAX = 1 << 16,
    UNFINISHED = 24,
    UNFINISHED_BYTES = 1000000,
};

static struct sp silent[CROWD];

static SSL_CTX *stranger; /* has a key that nobody knows */
static SSL_CTX *forger;   /* shows the client's certificate without its secret */

static void connect_patiently(struct sp *s, const char *address)
{
    UNTIL ((s->fd = sp_socket_connect(address)) >= 0, KIT_SETTLE_MS)
        world_sleep_ms(1);
}

/* Waits until the daemon has accepted all earlier connections, because it has closed a later one. */
static void await_accepted(const char *address)
{
    uint8_t nonsense = 0xff;
    struct sp probe;

    connect_patiently(&probe, address);
    (void)sp_write(&probe, &nonsense, 1);
    (void)sp_read_some(&probe, &nonsense, 1, KIT_SETTLE_MS);
    sp_close(&probe);
}

/* Opens connections that send these bytes and no more. It keeps pace with the daemon, because an attempt that
 * finds the backlog full costs a second. */
static void open_stalled(const char *address, int n, const void *bytes, size_t len)
{
    for (int i = 0; i < n; i++) {
        connect_patiently(&silent[i], address);
        (void)sp_write(&silent[i], bytes, len);
        if ((i + 1) % BURST == 0)
            await_accepted(address);
    }
}

static void open_silent(const char *address, int n)
{
    open_stalled(address, n, NULL, 0);
}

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

struct flooder;

/* Opens one connection and misuses it. Returns false if the daemon has closed it before that. */
typedef bool misuse(struct flooder *f, struct raw_tls *t);

struct flooder {
    pthread_t thread;
    const char *address;
    misuse *call;
    atomic_bool ends;
    unsigned seed;
    struct raw_tls held[HELD];
    uint8_t hello[1024]; /* always the same, so that it costs the daemon more than the caller */
    size_t hello_len;
    uint8_t bytes[GARBAGE_MAX];
};

static struct flooder flooders[TARGETS * FLOODERS];
static int n_flooders; /* threads that were started and not yet joined */
static atomic_uint n_misused;

static bool connect_and_send(struct flooder *f, struct raw_tls *t, const void *bytes, size_t n)
{
    t->socket.fd = sp_socket_connect(f->address);
    return sp_write(&t->socket, bytes, n);
}

/* Lets the daemon sign a handshake that nobody finishes. */
static bool send_hello(struct flooder *f, struct raw_tls *t)
{
    return connect_and_send(f, t, f->hello, f->hello_len) &&
           sp_read_some(&t->socket, f->bytes, sizeof f->bytes, KIT_SETTLE_MS) > 0;
}

static bool prove_unknown_key(struct flooder *f, struct raw_tls *t)
{
    return raw_tls_call(t, stranger, f->address) && raw_tls_flush(t);
}

static bool forge_signature(struct flooder *f, struct raw_tls *t)
{
    return raw_tls_call(t, forger, f->address) && raw_tls_flush(t);
}

/* Sends random bytes of any size, mostly few. Half of them begin as a record of some type, or as clear text. */
static bool send_garbage(struct flooder *f, struct raw_tls *t)
{
    static const uint8_t types[] = {0, SSL3_RT_ALERT, SSL3_RT_HANDSHAKE, SSL3_RT_APPLICATION_DATA};
    size_t n = 1 + (size_t)rand_r(&f->seed) % (1U << (rand_r(&f->seed) % 17));

    randombytes_buf(f->bytes, n);
    if (n > SSL3_RT_HEADER_LENGTH && rand_r(&f->seed) % 2 == 0) {
        const size_t len = n - SSL3_RT_HEADER_LENGTH;

        memcpy(f->bytes,
               (uint8_t[]){types[f->bytes[0] % sizeof types], 3, 3, (uint8_t)(len >> 8), (uint8_t)len},
               SSL3_RT_HEADER_LENGTH);
    }
    return connect_and_send(f, t, f->bytes, n);
}

/* Follows its ClientHello with a record that no key has encrypted. */
static bool send_stray(struct flooder *f, struct raw_tls *t)
{
    static const uint8_t record[200] = {SSL3_RT_APPLICATION_DATA, 3, 3, 0,
                                        sizeof record - SSL3_RT_HEADER_LENGTH};

    return send_hello(f, t) && sp_write(&t->socket, record, sizeof record);
}

/* Resets the connection, or thousands of ports would linger in TIME_WAIT. */
static void hang_up(struct raw_tls *t)
{
    (void)setsockopt(t->socket.fd, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1},
                     sizeof(struct linger));
    raw_tls_close(t);
}

static void *flood(void *arg)
{
    struct flooder *f = arg;

    f->hello_len = raw_tls_make_hello(stranger, f->hello, sizeof f->hello);
    for (size_t i = 0; i < HELD; i++)
        f->held[i].socket.fd = -1;
    for (size_t i = 0; !atomic_load(&f->ends); i = (i + 1) % HELD) {
        hang_up(&f->held[i]);
        n_misused += f->call(f, &f->held[i]);
    }
    for (size_t i = 0; i < HELD; i++)
        hang_up(&f->held[i]);
    return NULL;
}

static void flood_begin(misuse *call)
{
    n_misused = 0;
    for (int i = 0; i < TARGETS * FLOODERS; i++) {
        struct flooder *f = &flooders[i];

        memset(f, 0, sizeof *f);
        f->address = targets[i % TARGETS].address;
        f->call = call;
        f->seed = (unsigned)world_now_ms() + (unsigned)i;
        assert_int_equal(pthread_create(&f->thread, NULL, flood, f), 0);
        n_flooders++;
    }
}

/* Stops the threads that still run. */
static void flood_stop(void)
{
    for (int i = 0; i < n_flooders; i++)
        atomic_store(&flooders[i].ends, true);
    for (int i = 0; i < n_flooders; i++)
        pthread_join(flooders[i].thread, NULL);
    n_flooders = 0;
}

static void flood_all(misuse *call)
{
    tx_client *old = kit_client(&kit);

    flood_begin(call);
    world_sleep_ms(FLOOD_MS / 2);
    UNTIL (n_misused >= FLOOD_MIN, KIT_SETTLE_MS)
        world_sleep_ms(10);
    assert_served(old);
    world_sleep_ms(FLOOD_MS / 2);
    assert_served(old);
    flood_stop();
    print_message("%u connections were misused\n", n_misused);
    assert_bounded();
    tx_client_close(old);
    kit_assert_sound(&kit);
}

FIXTURE(open_group)
{
    static const char *const coordinator[] = {"--max_connections", "1500", NULL};
    static const char *const agent[] = {"--max_connections", "1500", "--scan_interval", "500ms", NULL};
    struct kit_options options = {.nodes = 1, .coordinator_flags = coordinator, .agent_flags = agent};
    char text[KEY_TEXT_SIZE];

    need_files(FILES);
    kit_open(&kit, "flood", &options);
    find_targets();
    for (int i = 0; i < CROWD; i++)
        silent[i].fd = -1;
    world_identity_make(kit.world, "stranger", text);
    stranger = raw_tls_credentials_new(kit.world, "stranger", "stranger");
    forger = raw_tls_credentials_new(kit.world, "client", "stranger");
}

FIXTURE(close_group)
{
    SSL_CTX_free(stranger);
    SSL_CTX_free(forger);
}

/* A failed test leaves its threads, connections and row locks behind, which would fail the next tests too. */
FIXTURE(tear_down)
{
    flood_stop();
    close_silent(CROWD);
    world_server_end_sessions(kit.bank[0], "usename = 'app'");
}

SUITE(.open = open_group, .close = close_group, .set_up = set_up, .tear_down = tear_down);

TEST(test_greetings)
{
    flood_all(send_hello);
}

TEST(test_unknown_keys)
{
    flood_all(prove_unknown_key);
}

TEST(test_forged_proofs)
{
    flood_all(forge_signature);
}

TEST(test_garbage)
{
    flood_all(send_garbage);
}

TEST(test_strays)
{
    flood_all(send_stray);
}

/* Connections */

TEST(test_silent_connections)
{
    tx_client *old = kit_client(&kit);

    for (int i = 0; i < TARGETS; i++) {
        open_silent(targets[i].address, SILENT);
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
        open_silent(targets[i].address, TOO_MANY);
        world_process_await(targets[i].process, "event=connections", KIT_SETTLE_MS);
        UNTIL (count_open(TOO_MANY) <= MAX_CONNECTIONS, KIT_SETTLE_MS)
            world_sleep_ms(10);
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
    open_silent(targets[1].address, 1);
    assert_transfer(old);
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

/* Each caller announces a huge ClientHello, for which OpenSSL allocates memory at once. This coordinator's
 * other limits are too high to interfere. */
TEST(test_unfinished_handshakes)
{
    static const uint8_t claim[] = "\x16\x03\x01\x00\x04" /* a record of the handshake, with 4 bytes */
                                   "\x01\x01\xff\xb8";    /* a ClientHello of 131,000 bytes */
    struct world_process *roomy;
    char address[64];
    long kib;

    snprintf(address, sizeof address, "tcp://127.0.0.1:%u", world_port(kit.world));
    roomy = world_coordinator_new(kit.world, "roomy",
                                  WORLD_ARGS("--listen", address, "--handshake_rate", "100000"));
    world_process_start_ready(roomy, NULL);
    kib = world_process_peak_kib(roomy);
    open_stalled(address, CROWD, claim, sizeof claim - 1);
    tx_client_close(kit_open_client(kit.world, (struct tx_client_options){.coordinators = address}));
    assert_in_range(count_open(CROWD), 0, MAX_HANDSHAKES);
    kib = world_process_peak_kib(roomy) - kib;
    print_message("%ld KiB more than before\n", kib);
#ifndef __SANITIZE_ADDRESS__ /* the sanitizer holds on to freed memory */
    assert_true(kib <= MAX_HANDSHAKES * HANDSHAKE_KIB);
#endif
    assert_int_equal(world_process_stop(roomy), 0);
}

/* Callers with a key */

/* Announces a message of this length on a new connection that the target has accepted. */
static void announce(struct raw_tls *t, const struct target *target, uint64_t len)
{
    SSL_CTX *credentials = raw_tls_credentials_new(kit.world, target->caller, target->caller);
    uint8_t frame[8 + SP_HEADER] = {[8] = 0x80};

    assert_true(raw_tls_call(t, credentials, target->address));
    SSL_CTX_free(credentials);
    assert_int_equal(raw_tls_read_verdict(t), ADMISSION_ACCEPTED);
    sp_frame(target->address, len, frame);
    raw_tls_queue(t, frame, sizeof frame);
    assert_true(raw_tls_flush(t));
}

/* Each connection may hold memory for one unfinished message, and no more. */
TEST(test_unfinished_messages)
{
    static const uint8_t part[UNFINISHED_BYTES];
    struct raw_tls callers[TARGETS * UNFINISHED];
    tx_client *old = kit_client(&kit);

    for (int i = 0; i < TARGETS * UNFINISHED; i++) {
        announce(&callers[i], &targets[i % TARGETS], SP_HEADER + sizeof part + 1);
        raw_tls_queue(&callers[i], part, sizeof part);
        assert_true(raw_tls_flush(&callers[i]));
    }
    assert_served(old);
    for (int i = 0; i < TARGETS * UNFINISHED; i++)
        raw_tls_close(&callers[i]);
    assert_bounded();
    tx_client_close(old);
    kit_assert_sound(&kit);
}

/* A length prefix above the message limit closes the connection at once. */
TEST(test_claims)
{
    static const uint64_t lengths[] = {17 << 20, 1ULL << 31, 1ULL << 32, 1ULL << 63, UINT64_MAX};
    tx_client *old = kit_client(&kit);
    struct raw_tls t;

    for (int i = 0; i < TARGETS; i++) {
        for (size_t k = 0; k < sizeof lengths / sizeof *lengths; k++) {
            announce(&t, &targets[i], lengths[k]);
            assert_true(raw_tls_ends_in_silence(&t));
            raw_tls_close(&t);
        }
    }
    assert_served(old);
    assert_bounded();
    tx_client_close(old);
}
