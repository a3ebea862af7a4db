/* test_corrupted_messages: under load, a man in the middle (tests/lib/kits/proxied_kit.h) corrupts, drops,
 * duplicates, delays and misroutes the records of TLS, and silences connections without closing them. In an
 * insecure group, the same disorder reaches the protocol itself. Transactions must stay atomic, and every
 * reported outcome must be true. */
#include "tests/lib/kits/proxied_kit.h"
#include "tests/lib/test.h"

static struct proxied_kit proxied;
static struct kit *const kit = &proxied.kit;

enum {
    DISTURBED_MS = 1000,
    MIN_DISTURBED = 2, /* a disturbance lasts longer until it has hit this many messages */
};

FIXTURE(set_up)
{
    proxied_settle(&proxied);
}

/* Diverts every fifth record into another connection of the same proxy. */
static bool cross(void *ctx, struct message_proxy *r, struct proxied_message *m)
{
    unsigned *count = ctx;

    if (++*count % 5 != 0)
        return true;
    for (unsigned other = m->connection + 8; other > 0; other--) {
        if (other != m->connection && message_proxy_send_in_hook(r, other, m->way, m->body, m->len))
            return false;
    }
    return true;
}

/* Applies the plan to the proxies from `first` to `last`, under load. The nodes' client and peer proxies
 * alternate, so it takes every second one of those. */
static void disturb(const struct message_faults *plan, int first, int last, enum kit_mode mode)
{
    size_t before = proxied_disturbed(&proxied);

    kit_load_begin(kit, mode);
    for (int i = first; i <= last; i += first < PROXIED_FIRST_AGENT ? 2 : 1)
        message_proxy_set_faults(proxied.proxies[i], plan);
    kit_hear(kit->load.client, &kit->load.account, DISTURBED_MS);
    UNTIL (proxied_disturbed(&proxied) - before >= MIN_DISTURBED, KIT_SETTLE_MS)
        kit_hear(kit->load.client, &kit->load.account, 10);
    proxied_set_faults(&proxied, NULL);
    kit_load_end_mixed(kit);
}

static const struct message_faults flips = {.flip = 150, .break_frame = 30};
static const struct message_faults rough = {.lose = 50, .twice = 200, .late = 300};

FIXTURE(open_group)
{
    proxied_open(&proxied, "disturbed", false);
}

FIXTURE(close_group)
{
    proxied_close(&proxied);
}

SUITE(.open = open_group, .close = close_group, .set_up = set_up);

TEST(test_connections_crossed)
{
    static unsigned count;
    static const struct message_faults plan = {.hook = cross, .ctx = &count};

    disturb(&plan, 0, PROXIED_FIRST_AGENT - 2, KIT_CROWD);
}

TEST(test_bits_to_callers)
{
    disturb(&flips, 0, PROXIED_FIRST_AGENT - 2, KIT_CROWD);
}

TEST(test_bits_between_peers)
{
    disturb(&flips, 1, PROXIED_FIRST_AGENT - 1, KIT_DIRECT);
}

TEST(test_bits_to_agents)
{
    disturb(&flips, PROXIED_FIRST_AGENT, PROXIED_ADDRESSES - 1, KIT_REMOTE);
}

TEST(test_rough)
{
    disturb(&rough, 0, PROXIED_FIRST_AGENT - 2, KIT_CROWD);
}

TEST(test_rough_to_agents)
{
    disturb(&rough, PROXIED_FIRST_AGENT, PROXIED_ADDRESSES - 1, KIT_REMOTE);
}

/* Existing connections stay open but drop all requests, while new connections work */

static unsigned last[PROXIED_ADDRESSES];

static bool swallow(void *ctx, struct message_proxy *r, struct proxied_message *m)
{
    (void)r;
    return m->connection > *(unsigned *)ctx || m->way == PROXY_TO_INITIATOR;
}

static void swallow_all(int first, int step, int limit)
{
    for (int i = first; i < limit; i += step) {
        const struct message_faults plan = {.hook = swallow, .ctx = &last[i]};

        last[i] = message_proxy_connection(proxied.proxies[i]);
        message_proxy_set_faults(proxied.proxies[i], &plan);
    }
}

TEST(test_dead_connections_between_peers)
{
    kit_load_begin(kit, KIT_DIRECT);
    for (int i = 1; i < PROXIED_FIRST_AGENT; i += 2) {
        swallow_all(i, 2, i + 1);
        kit_load_progress(kit, KIT_LOAD_PROGRESS);
        (void)kit_await_group(kit);
    }
    kit_load_end_mixed(kit);
}

TEST(test_dead_connections_to_callers)
{
    kit_load_begin(kit, KIT_REMOTE);
    swallow_all(0, 2, PROXIED_FIRST_AGENT);
    kit_load_progress(kit, KIT_LOAD_PROGRESS);
    kit_load_end_mixed(kit);
}

TEST(test_dead_connections_to_agents)
{
    kit_load_begin(kit, KIT_REMOTE);
    swallow_all(PROXIED_FIRST_AGENT, 1, PROXIED_ADDRESSES);
    kit_load_progress(kit, KIT_LOAD_PROGRESS);
    kit_load_end_mixed(kit);
}

/* Without TLS, a connection outlives a lost, duplicated or late message */

FIXTURE(open_insecure_group)
{
    proxied_open(&proxied, "disturbed", true);
}

SUITE(.open = open_insecure_group, .close = close_group, .set_up = set_up);

TEST_AS("test_rough_messages", test_rough);
TEST_AS("test_rough_messages_to_agents", test_rough_to_agents);
