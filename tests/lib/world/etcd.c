/* etcd: starts an etcd server, and waits until it leads. */
#include "tests/lib/world/etcd.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct etcd_node {
    unsigned port;
    char name[16], clients[32], peers[32];
};

const char *etcd_program(const char *name, char out[WORLD_PATH_SIZE])
{
    const char *dir = getenv("ASSENT_ETCD");

    snprintf(out, WORLD_PATH_SIZE, "%s/%s", dir != NULL ? dir : "/usr/bin", name);
    return out;
}

static void etcd_start_node(struct world *w, const struct etcd_node *n, const char *cluster)
{
    char program[WORLD_PATH_SIZE], data[WORLD_PATH_SIZE];

    snprintf(data, sizeof data, "%s/%s.data", world_dir(w), n->name);
    world_process_start(
        world_process_new(w, n->name,
                          WORLD_ARGS(etcd_program("etcd", program), "--name", n->name, "--data-dir", data,
                                     "--listen-client-urls", n->clients, "--advertise-client-urls", n->clients,
                                     "--listen-peer-urls", n->peers, "--initial-advertise-peer-urls", n->peers,
                                     "--initial-cluster", cluster)),
        NULL);
}

static bool etcd_leads(struct world *w, const struct etcd_node *n)
{
    char program[WORLD_PATH_SIZE];
    struct world_output o = world_run(
        w, WORLD_ARGS(etcd_program("etcdctl", program), "--endpoints", n->clients, "endpoint", "status"));
    bool leads = strstr(o.text, ", true, ") != NULL;

    world_output_release(&o);
    return leads;
}

unsigned etcd_start(struct world *w)
{
    struct etcd_node n = {.port = world_port(w)};
    char cluster[64];

    snprintf(n.name, sizeof n.name, "etcd_%u", n.port);
    snprintf(n.clients, sizeof n.clients, "http://127.0.0.1:%u", n.port);
    snprintf(n.peers, sizeof n.peers, "http://127.0.0.1:%u", world_port(w));
    snprintf(cluster, sizeof cluster, "%s=%s", n.name, n.peers);
    etcd_start_node(w, &n, cluster);
    for (uint64_t end = world_now_ms() + 60000; world_now_ms() < end; world_sleep_ms(100))
        if (etcd_leads(w, &n))
            return n.port;
    world_fail(w, "etcd has elected no leader");
}
