/* trust: logs the keys of this node's file, and lists the keys that clients and agents are sent. */
#include "coordinator/leader/core/trust.h"

#include <string.h>

#include "coordinator/leader/core/pending.h"
#include "coordinator/leader/core/state.h"

struct trust {
    uint8_t node_keys[NODE_KEY_LIMIT * KEY_SIZE];
    size_t n_node_keys;
    uint64_t node_keys_version; /* ledger_keys_version() when node_keys was filled; 0: never */
    bool is_due;                /* the ledger may lack keys from this node's keys file */
    /* The first and the last proposed entry that add the file's keys; 0: none. */
    uint64_t first_proposal_id, last_proposal_id;
};

/* Keys from this node's file */

static void trust_log(struct leader *ld, struct record *r, const struct key_entry *entry)
{
    memcpy(r->key.key, entry->key, KEY_SIZE);
    ld->trust->last_proposal_id = leader_log(ld, r);
    if (ld->trust->first_proposal_id == 0)
        ld->trust->first_proposal_id = ld->trust->last_proposal_id;
}

/* Proposes adding the key. Returns false if the ledger has it, or if its name belongs to a key with other
 * rights. */
static bool trust_propose_key(struct leader *ld, const struct key_entry *entry)
{
    struct record r = {.type = RECORD_ADD_KEY,
                       .key = {.name = entry->name, .roles = (uint8_t)entry->roles, .grant = entry->grant}};

    if (ledger_get_key(ld->ledger, entry->key) != NULL ||
        !ledger_key_fits(ld->ledger, entry->name, entry->roles, entry->grant))
        return false;
    trust_log(ld, &r, entry);
    return true;
}

/* Proposes the key if it is new, and the statements that its line allows if they are new. */
static void trust_propose_line(struct leader *ld, const struct key_entry *entry)
{
    const struct ledger_key *known = ledger_get_key(ld->ledger, entry->key);
    struct record r = {.type = RECORD_STATEMENT_GRANT,
                       .key = {.name = entry->name, .change = GRANT_OFFER, .grant = entry->statements}};
    bool is_due = known == NULL ? trust_propose_key(ld, entry)
                                : !known->revoked && statement_grant_is_due(&known->statements, GRANT_OFFER,
                                                                            entry->statements);

    if (is_due && *entry->statements != '\0')
        trust_log(ld, &r, entry);
}

/* Proposes the new keys of this node's keys file. The coordinators' keys go first, so that they are in one log
 * entry: a program that has received some of the coordinators' keys trusts no other coordinator. */
static void trust_begin(struct leader *ld)
{
    const struct keyring *file = ld->options.bootstrap;

    ld->trust->is_due = false;
    for (size_t i = 0; file != NULL && i < file->n; i++)
        if (file->entries[i].roles & ROLE_COORDINATOR)
            trust_propose_line(ld, &file->entries[i]);
    for (size_t i = 0; file != NULL && i < file->n; i++)
        if ((file->entries[i].roles & ROLE_COORDINATOR) == 0)
            trust_propose_line(ld, &file->entries[i]);
}

bool leader_add_operator(struct leader *ld, uint64_t now, const struct key_entry *entry)
{
    ld->now = now;
    return ld->leading && !trust_busy(ld) && trust_propose_key(ld, entry);
}

static void trust_tick(struct leader *ld)
{
    if (ld->trust->is_due && ld->trust->last_proposal_id == 0)
        trust_begin(ld);
}

static void trust_proposed(struct leader *ld, uint64_t proposal_id, bool committed)
{
    if (ld->trust->last_proposal_id == 0 || proposal_id < ld->trust->first_proposal_id ||
        proposal_id > ld->trust->last_proposal_id)
        return;
    if (!committed)
        ld->trust->is_due = true;
    if (proposal_id == ld->trust->last_proposal_id)
        ld->trust->first_proposal_id = ld->trust->last_proposal_id = 0;
}

static void trust_clear(struct leader *ld, bool notify)
{
    (void)notify;
    ld->trust->is_due = false;
    ld->trust->first_proposal_id = ld->trust->last_proposal_id = 0;
}

void trust_restored(struct leader *ld)
{
    ld->trust->is_due = true;
    ld->tasks_dirty = true;
}

bool trust_busy(const struct leader *ld)
{
    return ld->trust->last_proposal_id != 0 || pending_has_key_change(ld);
}

/* Keys that clients and agents are sent */

static bool take_node(void *arg, const struct ledger_key *k)
{
    struct leader *ld = arg;

    if (k->revoked || (k->roles & ROLE_COORDINATOR) == 0)
        return true;
    memcpy(ld->trust->node_keys + ld->trust->n_node_keys++ * KEY_SIZE, k->key, KEY_SIZE);
    return ld->trust->n_node_keys < NODE_KEY_LIMIT;
}

void trust_nodes(struct leader *ld, struct wire_nodes *nodes)
{
    if (ld->trust->node_keys_version != ledger_keys_version(ld->ledger)) {
        ld->trust->n_node_keys = 0;
        ledger_each_key(ld->ledger, take_node, ld);
        ld->trust->node_keys_version = ledger_keys_version(ld->ledger);
    }
    nodes->n_keys = ld->trust->n_node_keys;
    nodes->keys = ld->trust->node_keys;
}

uint64_t trust_nodes_version(const struct leader *ld)
{
    return ld->trust->node_keys_version;
}

void leader_each_stale_peer(struct leader *ld, uint64_t now, uint64_t version,
                            void (*f)(void *arg, const struct leader_stale_peer *u), void *arg)
{
    struct client_session *cs, *next;
    struct known_agent *a, *next_agent;

    ld->now = now;
    HASH_ITER(hh, ld->client_sessions, cs, next)
    {
        const struct session *s = ledger_session(ld->ledger, cs->id);

        if (cs->node_keys_sent < version && s != NULL)
            f(arg, &(struct leader_stale_peer){cs->id, s->name});
    }
    HASH_ITER(hh, ld->agents, a, next_agent)
    {
        if (a->node_keys_sent < version && leader_agent_is_alive(ld, a))
            f(arg, &(struct leader_stale_peer){0, a->name});
    }
}

struct client_list {
    struct wire_client_key *keys;
    size_t n;
};

static bool take_client(void *arg, const struct ledger_key *k)
{
    struct client_list *c = arg;

    if (!k->revoked && (k->roles & ROLE_CLIENT) != 0)
        c->keys[c->n++] = (struct wire_client_key){k->key, k->name, k->statements.allowed};
    return c->n < KEY_LIMIT;
}

size_t trust_clients(const struct leader *ld, struct wire_client_key out[KEY_LIMIT])
{
    struct client_list c = {.keys = out};

    ledger_each_key(ld->ledger, take_client, &c);
    return c.n;
}

const struct leader_part trust_part = {
    PART_STATE(trust),          .begin = trust_begin, .tick = trust_tick,
    .proposed = trust_proposed, .clear = trust_clear,
};
