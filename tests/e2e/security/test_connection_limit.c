/* test_connection_limit: opens ten thousand silent connections to a coordinator's client port, its peer port,
 * and an agent's port. Callers with a key are still served, even when all connection slots are taken. */
#include <pthread.h>
#include <sys/socket.h>
#include <unistd.h>

#include "libtx/shared/net/admission.h"
#include "tests/lib/kits/unauthenticated_kit.h"
#include "tests/lib/proxies/raw_tls.h"
#include "tests/lib/test.h"

enum {
    CROWD = 10000,
    FEW_SLOTS = 300, /* a busy machine must fill them before the daemon closes the first silent connection */
    BEYOND = 500,
    FILES = CROWD + 500,
    GONE_MS = 30000, /* time for a daemon to drop thousands of mute connections */
    PER_KEY = 1000,  /* the default of max_lines_per_key */
    CLIENTS = 500,
    BATCH = 50, /* connections that fit into the kernel's queue of a port */
};

static struct sp crowd[CROWD];
static SSL_CTX *credentials;

/* Waits until the daemon has accepted all earlier connections. It closes one that begins like HTTP. */
static void await_acceptance(const char *address)
{
    struct sp s = {.fd = sp_socket_connect(address), .address = address};
    uint8_t byte;

    (void)sp_write(&s, "G", 1);
    (void)recv(s.fd, &byte, 1, 0);
    sp_close(&s);
}

static bool open_speechless(struct sp *s, const char *address)
{
    if ((s - crowd) % BATCH == 0)
        await_acceptance(address);
    *s = (struct sp){.fd = sp_socket_connect(address), .address = address};
    return s->fd >= 0;
}

static bool open_with_a_key(struct sp *s, const char *address)
{
    struct raw_tls t;
    bool is_accepted = raw_tls_call(&t, credentials, address) && raw_tls_read_verdict(&t) == ADMISSION_ACCEPTED;

    *s = (struct sp){.fd = dup(t.socket.fd), .address = address};
    raw_tls_close(&t);
    return is_accepted;
}

static void come(const struct target *t, int n, bool (*open)(struct sp *s, const char *address))
{
    uint64_t start = world_now_ms();
    int taken = 0;

    for (int i = 0; i < n; i++)
        taken += open(&crowd[i], t->address);
    print_message("%s: %d of %d connections in %llu ms\n", t->what, taken, n,
                  (unsigned long long)(world_now_ms() - start));
}

static int held(void)
{
    int n = 0;

    for (int i = 0; i < CROWD; i++)
        n += crowd[i].fd >= 0 && !sp_closed(&crowd[i]);
    return n;
}

static bool none_is_held(void *arg)
{
    (void)arg;
    return held() == 0;
}

static void leave(void)
{
    for (int i = 0; i < CROWD; i++)
        sp_close(&crowd[i]);
}

FIXTURE(set_up)
{
    leave(); /* cleans up after a failed test */
    kit_settle(&kit);
    look_at_targets();
}

static void open_with_slots(int slots)
{
    static char text[8];
    static const char *const agent[] = {"--scan_interval", "500ms", "--max_connections", text, NULL};
    static const char *const coordinator[] = {"--max_connections", text, NULL};
    struct kit_options options = {.nodes = 1, .agent_flags = agent, .coordinator_flags = coordinator};

    snprintf(text, sizeof text, "%d", slots);
    need_files(FILES);
    kit_open(&kit, "crowd", &options);
    find_targets();
    for (int i = 0; i < CROWD; i++)
        crowd[i].fd = -1;
}

FIXTURE(open_group)
{
    open_with_slots(CROWD + 100); /* leaves room for the regular callers */
}

FIXTURE(open_small_group)
{
    open_with_slots(FEW_SLOTS);
}

static int close_group(void **state)
{
    (void)state;
    leave();
    return kit_close(&kit, test_has_failed());
}

SUITE(.open = open_group, .close = close_group, .set_up = set_up);

static bool is_at_the_limit_of_a_key(void *arg)
{
    (void)arg;
    return held() <= PER_KEY;
}

TEST(test_a_key_keeps_a_limited_number)
{
    tx_client *old = kit_client(&kit);

    credentials = raw_tls_credentials_new(kit.world, "operator", "operator");
    come(&targets[0], PER_KEY + BATCH, open_with_a_key);
    SSL_CTX_free(credentials);
    assert_true(world_wait(GONE_MS, is_at_the_limit_of_a_key, NULL));
    assert_in_range(held(), PER_KEY - BATCH, PER_KEY);
    assert_served(old);
    assert_bounded();
    tx_client_close(old);
}

static pthread_barrier_t all_ready;

static void *open_client(void *out)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .connect_timeout_ms = 2 * GONE_MS};
    struct tx_error e;

    pthread_barrier_wait(&all_ready);
    if (tx_client_open(out, &options, &e) != TX_OK)
        fprintf(stderr, "tx_client_open: %s\n", e.msg);
    return NULL;
}

TEST(test_five_hundred_clients_open_at_once)
{
    static pthread_t threads[CLIENTS];
    static tx_client *clients[CLIENTS];
    int n_open = 0;

    pthread_barrier_init(&all_ready, NULL, CLIENTS);
    for (int i = 0; i < CLIENTS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, open_client, &clients[i]), 0);
    for (int i = 0; i < CLIENTS; i++)
        pthread_join(threads[i], NULL);
    pthread_barrier_destroy(&all_ready);
    for (int i = 0; i < CLIENTS; i++) {
        n_open += clients[i] != NULL;
        tx_client_close(clients[i]);
    }
    assert_int_equal(n_open, CLIENTS);
}

TEST(test_ten_thousand_speechless)
{
    tx_client *old = kit_client(&kit);

    for (int i = 0; i < TARGETS; i++) {
        come(&targets[i], CROWD, open_speechless);
        assert_served(old);
        if (i == 0 && !world_wait(GONE_MS, none_is_held, NULL))
            fail_msg("%s: %d connections are held that have sent nothing", targets[i].what, held());
        leave();
    }
    assert_bounded();
    tx_client_close(old);
    kit_assert_sound(&kit);
}

SUITE(.open = open_small_group, .close = close_group, .set_up = set_up);

TEST(test_more_than_there_is_room_for)
{
    tx_client *old = kit_client(&kit);

    for (int i = 0; i < TARGETS; i++) {
        come(&targets[i], FEW_SLOTS + BEYOND, open_speechless);
        assert_in_range(held(), 1, FEW_SLOTS + OWN_FILES);
        assert_served(old);
        world_process_await(targets[i].process, "event=connections", KIT_SETTLE_MS);
        leave();
        assert_served(old);
    }
    assert_bounded();
    tx_client_close(old);
    kit_assert_sound(&kit);
}
