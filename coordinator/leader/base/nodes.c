/* nodes: see nodes.h. */
#include "coordinator/leader/base/nodes.h"

#include <string.h>

#include "coordinator/leader/base/trust.h"

static bool is_member(const struct leader *d, uint64_t id)
{
    for (size_t i = 0; i < d->n_members; i++) {
        if (d->members[i].id == id)
            return true;
    }
    return false;
}

static bool remove_stranger(void *arg, const struct ledger_node *n)
{
    struct leader *d = arg;
    struct record r = {.type = RECORD_REMOVE_NODE, .node = {.id = n->id}};

    if (!is_member(d, n->id))
        (void)leader_log(d, &r);
    return true;
}

void nodes_begin(struct leader *d)
{
    if (d->n_members > 0)
        ledger_each_node(d->ledger, remove_stranger, d);
    if (d->options.address != NULL)
        leader_set_node_address(d, d->now, d->options.node_id, d->options.address);
}

/* Keeps what the node has reported, if it was a member before. */
static struct member member_make(const struct leader *d, uint64_t id)
{
    for (size_t i = 0; i < d->n_members; i++) {
        if (d->members[i].id == id)
            return d->members[i];
    }
    return (struct member){.id = id};
}

void leader_set_members(struct leader *d, uint64_t now, const uint64_t *ids, size_t n)
{
    struct member members[NODE_LIMIT];

    d->now = now;
    n = n < NODE_LIMIT ? n : NODE_LIMIT;
    for (size_t i = 0; i < n; i++)
        members[i] = member_make(d, ids[i]);
    if (n > 0)
        memcpy(d->members, members, n * sizeof *members);
    d->n_members = n;
    if (d->leading)
        nodes_begin(d);
}

/* If a node reports its address again while the record is on its way to the log, the log gets it twice. That
 * changes nothing. */
void leader_set_node_address(struct leader *d, uint64_t now, uint64_t id, const char *address)
{
    const struct ledger_node *n = ledger_node(d->ledger, id);
    struct record r = {.type = RECORD_ADD_NODE, .node = {.id = id, .address = address}};

    d->now = now;
    if (!d->leading || !is_member(d, id) || (n != NULL && strcmp(n->address, address) == 0))
        return;
    (void)leader_log(d, &r);
}

struct node_listing {
    struct leader *d;
    size_t n;
};

static bool list_node(void *arg, const struct ledger_node *n)
{
    struct node_listing *l = arg;

    l->d->nodes[l->n++] = n->address;
    return l->n < NODE_LIMIT;
}

struct wire_nodes nodes_list(struct leader *d)
{
    struct node_listing l = {.d = d};
    struct wire_nodes nodes;

    ledger_each_node(d->ledger, list_node, &l);
    nodes = (struct wire_nodes){.n = l.n, .addresses = d->nodes};
    trust_nodes(d, &nodes);
    return nodes;
}
