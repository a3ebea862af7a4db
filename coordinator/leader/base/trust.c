/* trust: see trust.h. */
#include "coordinator/leader/base/trust.h"

#include <string.h>

/* Keys from this node's file */

/* Returns false if the ledger has the key, or if its name belongs to a key with other rights. */
static bool propose(struct leader *d, const struct key_entry *entry)
{
    struct record r = {.type = RECORD_ADD_KEY,
                       .key = {.name = entry->name, .roles = (uint8_t)entry->roles, .grant = entry->grant}};

    if (ledger_key(d->ledger, entry->key) != NULL ||
        !ledger_key_fits(d->ledger, entry->name, entry->roles, entry->grant))
        return false;
    memcpy(r.key.key, entry->key, KEY_SIZE);
    d->trust_last = leader_log(d, &r);
    if (d->trust_first == 0)
        d->trust_first = d->trust_last;
    return true;
}

/* The coordinators' keys go first, so that they are in one log entry: whoever has been sent some of the
 * coordinators' keys trusts no other coordinator. */
void trust_begin(struct leader *d)
{
    const struct keyring *file = d->options.bootstrap;

    d->trust_due = false;
    for (size_t i = 0; file != NULL && i < file->n; i++)
        if (file->entries[i].roles & ROLE_COORDINATOR)
            (void)propose(d, &file->entries[i]);
    for (size_t i = 0; file != NULL && i < file->n; i++)
        if ((file->entries[i].roles & ROLE_COORDINATOR) == 0)
            (void)propose(d, &file->entries[i]);
}

bool leader_add_operator(struct leader *d, uint64_t now, const struct key_entry *entry)
{
    d->now = now;
    return d->leading && !trust_busy(d) && propose(d, entry);
}

void trust_tick(struct leader *d)
{
    if (d->trust_due && d->trust_last == 0)
        trust_begin(d);
}

void trust_proposed(struct leader *d, uint64_t ticket, bool committed)
{
    if (d->trust_last == 0 || ticket < d->trust_first || ticket > d->trust_last)
        return;
    if (!committed)
        d->trust_due = true;
    if (ticket == d->trust_last)
        d->trust_first = d->trust_last = 0;
}

void trust_clear(struct leader *d)
{
    d->trust_due = false;
    d->trust_first = d->trust_last = 0;
}

void trust_restored(struct leader *d)
{
    d->trust_due = true;
    d->work_dirty = true;
}

static bool operator_changes_them(const struct leader *d)
{
    const struct ask *a;

    DL_FOREACH(d->asks, a)
    {
        if (a->changes_keys)
            return true;
    }
    return false;
}

bool trust_busy(const struct leader *d)
{
    return d->trust_last != 0 || operator_changes_them(d);
}

/* Keys that clients and agents are sent */

static bool take_node(void *arg, const struct ledger_key *k)
{
    struct leader *d = arg;

    if (k->revoked || (k->roles & ROLE_COORDINATOR) == 0)
        return true;
    memcpy(d->node_keys + d->n_node_keys++ * KEY_SIZE, k->key, KEY_SIZE);
    return d->n_node_keys < NODE_KEY_LIMIT;
}

void trust_nodes(struct leader *d, struct wire_nodes *nodes)
{
    if (d->node_keys_version != ledger_keys_version(d->ledger)) {
        d->n_node_keys = 0;
        ledger_each_key(d->ledger, take_node, d);
        d->node_keys_version = ledger_keys_version(d->ledger);
    }
    nodes->n_keys = d->n_node_keys;
    nodes->keys = d->node_keys;
}

void leader_each_stale_peer(struct leader *d, uint64_t now, uint64_t version,
                            void (*f)(void *arg, const struct leader_stale_peer *u), void *arg)
{
    struct lease *lease, *next;
    struct known_agent *a, *next_agent;

    d->now = now;
    HASH_ITER(hh, d->leases, lease, next)
    {
        const struct session *s = ledger_session(d->ledger, lease->id);

        if (lease->nodes_told < version && s != NULL)
            f(arg, &(struct leader_stale_peer){lease->id, s->name});
    }
    HASH_ITER(hh, d->agents, a, next_agent)
    {
        if (a->nodes_told < version && leader_hears(d, a))
            f(arg, &(struct leader_stale_peer){0, a->name});
    }
}

struct client_list {
    struct leader *d;
    size_t n;
};

static bool take_client(void *arg, const struct ledger_key *k)
{
    struct client_list *c = arg;

    if (!k->revoked && (k->roles & ROLE_CLIENT) != 0)
        c->d->clients[c->n++] = (struct wire_client_key){k->key, k->name};
    return c->n < KEY_LIMIT;
}

size_t trust_clients(struct leader *d)
{
    struct client_list c = {.d = d};

    ledger_each_key(d->ledger, take_client, &c);
    return c.n;
}
