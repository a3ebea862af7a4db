/* proxied_kit: puts a proxy in front of each node and agent of a kit. */
#include "tests/lib/kits/proxied_kit.h"
#include "tests/lib/test.h"

#include <stdio.h>

/* An agent advertises its own socket path, so the proxy moves that socket aside and listens in its place. */
static void open_agent(struct proxied_kit *m, int i)
{
    static const char *const names[2] = {"agent_a", "agent_b"};
    char advertised[WORLD_PATH_SIZE], moved[WORLD_PATH_SIZE + 8];
    struct kit *k = &m->kit;

    snprintf(advertised, sizeof advertised, "ipc://%.80s/%s.socket", world_dir(k->world), names[i]);
    snprintf(moved, sizeof moved, "%s.moved", advertised);
    k->agent[i] = world_agent_new(k->world, names[i], &k->bank[i], 1,
                                  WORLD_ARGS("--scan_interval", "500ms", "--listen", advertised));
    world_process_start_ready(k->agent[i], NULL);
    if (rename(advertised + 6, moved + 6) != 0)
        fail_msg("%s cannot be moved", advertised);
    m->proxies[PROXIED_FIRST_AGENT + i] = message_proxy_new(advertised, moved);
}

void proxied_open(struct proxied_kit *m, const char *name, bool insecure)
{
    const struct kit_options options = {
        .nodes = PROXIED_NODES, .insecure = insecure, .proxies = true, .no_agents = true};

    kit_open(&m->kit, name, &options);
    for (unsigned id = 1; id <= PROXIED_NODES; id++) {
        m->proxies[2 * id - 2] = world_proxy(m->kit.world, id, false);
        m->proxies[2 * id - 1] = world_proxy(m->kit.world, id, true);
    }
    for (int i = 0; i < 2; i++)
        open_agent(m, i);
}

void proxied_close(struct proxied_kit *m)
{
    int failed = kit_close(&m->kit, test_has_failed());

    for (int i = PROXIED_FIRST_AGENT; i < PROXIED_ADDRESSES; i++) {
        if (m->proxies[i] != NULL)
            message_proxy_free(m->proxies[i]);
    }
    assert_int_equal(failed, 0);
}

void proxied_settle(struct proxied_kit *m)
{
    proxied_set_faults(m, NULL);
    if (m->kit.load.client != NULL)
        world_process_kill(m->kit.load.client); /* left over from a failed test */
    kit_settle(&m->kit);
}

struct world_process *proxied_daemon(struct proxied_kit *m, int proxy)
{
    return proxy < PROXIED_FIRST_AGENT ? m->kit.node[1 + proxy / 2] : m->kit.agent[proxy - PROXIED_FIRST_AGENT];
}

void proxied_set_faults(struct proxied_kit *m, const struct message_faults *faults)
{
    for (int i = 0; i < PROXIED_ADDRESSES; i++)
        message_proxy_set_faults(m->proxies[i], faults);
}

size_t proxied_disturbed(struct proxied_kit *m)
{
    size_t n = 0;

    for (int i = 0; i < PROXIED_ADDRESSES; i++)
        n += message_proxy_disturbed(m->proxies[i]);
    return n;
}
