/* test_connection_limit: opens ten thousand silent connections to a coordinator's client port, its peer port,
 * and an agent's port. Callers with a key are still served, even when all connection slots are taken. */
#include <sys/socket.h>
#include <unistd.h>

#include "tests/lib/kits/unauthenticated_kit.h"
#include "tests/lib/test.h"

enum {
    CROWD = 10000,
    MAX_CONNECTIONS = 10100, /* per daemon; leaves room for the regular callers */
    BEYOND = 500,
    FILES = CROWD + BEYOND + 500,
    GONE_MS = 5000, /* time for a daemon to drop thousands of closed or mute connections */
};

static struct sp crowd[CROWD + BEYOND];

/* Connects without sending nanomsg's protocol header. nanomsg closes such a connection after a second. */
static bool open_speechless(struct sp *s, const char *address)
{
    uint8_t theirs[SP_HEAD];

    *s = (struct sp){.fd = sp_socket_connect(address), .address = address};
    return s->fd >= 0 && recv(s->fd, theirs, sizeof theirs, MSG_WAITALL) == sizeof theirs;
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

    for (int i = 0; i < CROWD + BEYOND; i++)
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
    for (int i = 0; i < CROWD + BEYOND; i++)
        sp_close(&crowd[i]);
}

FIXTURE(set_up)
{
    leave(); /* cleans up after a failed test */
    kit_settle(&kit);
    look_at_targets();
}

FIXTURE(open_group)
{
    static const char *const agent[] = {"--scan_interval", "500ms", "--max_connections", "10100", NULL};
    static const char *const coordinator[] = {"--max_connections", "10100", NULL};
    struct kit_options options = {.nodes = 1, .agent_flags = agent, .coordinator_flags = coordinator};

    need_files(FILES);
    kit_open(&kit, "crowd", &options);
    find_targets();
    for (int i = 0; i < CROWD + BEYOND; i++)
        crowd[i].fd = -1;
}

SUITE(.open = open_group, .set_up = set_up);

TEST(test_ten_thousand)
{
    tx_client *old = kit_client(&kit);

    for (int i = 0; i < TARGETS; i++) {
        come(&targets[i], CROWD, sp_open);
        assert_in_range(held(), CROWD - CROWD / 100, CROWD);
        assert_served(old);
        leave();
        assert_served(old);
    }
    assert_bounded();
    tx_client_close(old);
    kit_assert_sound(&kit);
}

TEST(test_ten_thousand_speechless)
{
    tx_client *old = kit_client(&kit);

    for (int i = 0; i < TARGETS; i++) {
        come(&targets[i], CROWD, open_speechless);
        assert_served(old);
        if (!world_wait(GONE_MS, none_is_held, NULL))
            fail_msg("%s: %d connections are held that have not even greeted", targets[i].what, held());
        leave();
    }
    assert_bounded();
    tx_client_close(old);
    kit_assert_sound(&kit);
}

TEST(test_more_than_there_is_room_for)
{
    tx_client *old = kit_client(&kit);

    for (int i = 0; i < TARGETS; i++) {
        come(&targets[i], CROWD + BEYOND, sp_open);
        /* If connecting was slow, the daemon has already closed the first connections. */
        assert_in_range(held(), 1, MAX_CONNECTIONS + OWN_FILES);
        assert_served(old);
        world_process_await(targets[i].process, "event=connections", KIT_SETTLE_MS);
        leave();
        assert_served(old);
    }
    assert_bounded();
    tx_client_close(old);
    kit_assert_sound(&kit);
}
