/* test_corrupted_messages: under load, a man in the middle (tests/lib/kits/proxied_kit.h) corrupts, drops,
 * duplicates, delays and misroutes messages, and silences connections without closing them. Transactions must
 * stay atomic, and every reported outcome must be true. */
#include "tests/lib/kits/proxied_kit.h"
#include "tests/lib/test.h"

static struct proxied_kit proxied;
static struct kit *const kit = &proxied.kit;

enum {
    DISTURBED_MS = 1000,
    MIN_DISTURBED = 2, /* at least this many messages must be disturbed in that time */
};

FIXTURE(set_up)
{
    proxied_settle(&proxied);
}

/* Diverts every fifth message into another connection of the same proxy. */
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
    if (proxied_disturbed(&proxied) - before < MIN_DISTURBED)
        fail_msg("%zu messages alone were disturbed", proxied_disturbed(&proxied) - before);
    proxied_set_faults(&proxied, NULL);
    kit_load_end_mixed(kit);
}

/* `flips` corrupts messages and nanomsg's length prefixes. `flips_alone` spares the prefixes, for Unix sockets:
 * nanomsg 1.1.5 aborts on a bad prefix there, so anyone who can write to the socket can end the program. */
static const struct message_faults flips = {.flip = 150, .break_frame = 30};
static const struct message_faults flips_alone = {.flip = 150};

FIXTURE(open_group)
{
    proxied_open(&proxied, "disturbed");
}

FIXTURE(close_group)
{
    proxied_close(&proxied);
}

SUITE(.open = open_group, .close = close_group, .set_up = set_up);

/* Four requests are open at once, and answers arrive under the id of the wrong request. */
TEST(test_answers_misplaced)
{
    static const struct message_faults plan = {.misplace = 500};

    kit_load_begin(kit, KIT_CROWD);
    proxied_set_faults(&proxied, &plan);
    kit_load_progress(kit, 10 * KIT_LOAD_PROGRESS);
    proxied_set_faults(&proxied, NULL);
    assert_true(proxied_disturbed(&proxied) > 0);
    kit_load_end(kit);
}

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
    disturb(&flips_alone, PROXIED_FIRST_AGENT, PROXIED_ADDRESSES - 1, KIT_REMOTE);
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

TEST(test_rough)
{
    static const struct message_faults plan = {.lose = 50, .twice = 200, .late = 300};

    disturb(&plan, 0, PROXIED_FIRST_AGENT - 2, KIT_CROWD);
}

TEST(test_rough_to_agents)
{
    static const struct message_faults plan = {.lose = 50, .twice = 200, .late = 300};

    disturb(&plan, PROXIED_FIRST_AGENT, PROXIED_ADDRESSES - 1, KIT_REMOTE);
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

/* The group */
