/* nodes: keeps the ledger's list of nodes equal to the group's members. */
#include "coordinator/leader/core/nodes.h"

#include <string.h>

#include "coordinator/leader/core/state.h"
#include "coordinator/leader/core/trust.h"

struct nodes {
    const char *addresses[NODE_LIMIT]; /* the list that nodes_list() has last returned */
};

static bool is_member(const struct leader *ld, uint64_t id)
{
    for (size_t i = 0; i < ld->n_members; i++) {
        if (ld->members[i].id == id)
            return true;
    }
    return false;
}

static bool remove_non_member(void *arg, const struct ledger_node *n)
{
    struct leader *ld = arg;
    struct record r = {.type = RECORD_REMOVE_NODE, .node = {.id = n->id}};

    if (!is_member(ld, n->id))
        (void)leader_log(ld, &r);
    return true;
}

/* Updates the ledger's list of nodes. */
static void nodes_begin(struct leader *ld)
{
    if (ld->n_members > 0)
        ledger_each_node(ld->ledger, remove_non_member, ld);
    if (ld->options.address != NULL)
        leader_set_node_address(ld, ld->now, ld->options.node_id, ld->options.address);
}

/* Returns the node's existing entry if it is a member already, otherwise a new one. */
static struct group_member member_make(const struct leader *ld, uint64_t id)
{
    for (size_t i = 0; i < ld->n_members; i++) {
        if (ld->members[i].id == id)
            return ld->members[i];
    }
    return (struct group_member){.id = id};
}

void leader_set_members(struct leader *ld, uint64_t now, const uint64_t *ids, size_t n)
{
    struct group_member members[NODE_LIMIT];

    ld->now = now;
    n = n < NODE_LIMIT ? n : NODE_LIMIT;
    for (size_t i = 0; i < n; i++)
        members[i] = member_make(ld, ids[i]);
    if (n > 0)
        memcpy(ld->members, members, n * sizeof *members);
    ld->n_members = n;
    if (ld->leading)
        nodes_begin(ld);
}

/* May log the address twice, if the node reports it again before the record is applied. That is harmless. */
void leader_set_node_address(struct leader *ld, uint64_t now, uint64_t id, const char *address)
{
    const struct ledger_node *n = ledger_get_node(ld->ledger, id);
    struct record r = {.type = RECORD_ADD_NODE, .node = {.id = id, .address = address}};

    ld->now = now;
    for (size_t i = 0; i < ld->n_members; i++)
        ld->members[i].has_greeted |= ld->members[i].id == id;
    if (!ld->leading || !is_member(ld, id) || (n != NULL && strcmp(n->address, address) == 0))
        return;
    (void)leader_log(ld, &r);
}

struct node_listing {
    struct leader *ld;
    size_t n;
};

static bool list_node(void *arg, const struct ledger_node *n)
{
    struct node_listing *l = arg;

    l->ld->nodes->addresses[l->n++] = n->address;
    return l->n < NODE_LIMIT;
}

struct wire_nodes nodes_list(struct leader *ld)
{
    struct node_listing l = {.ld = ld};
    struct wire_nodes nodes;

    ledger_each_node(ld->ledger, list_node, &l);
    nodes = (struct wire_nodes){.n = l.n, .addresses = ld->nodes->addresses};
    trust_nodes(ld, &nodes);
    return nodes;
}

const struct leader_part nodes_part = {
    PART_STATE(nodes),
    .begin = nodes_begin,
};
