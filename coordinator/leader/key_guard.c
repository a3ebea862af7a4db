/* key_guard: see key_guard.h. */
#include "coordinator/leader/key_guard.h"

struct key_count {
    unsigned role;
    const uint8_t *except;
    size_t n;
};

static bool key_guard_count_one(void *arg, const struct ledger_key *k)
{
    struct key_count *c = arg;

    c->n += !k->revoked && (k->roles & c->role) != 0 && (c->except == NULL || !key_equal(k->key, c->except));
    return true;
}

size_t key_guard_count(const struct leader *ld, unsigned role, const uint8_t *except)
{
    struct key_count c = {.role = role, .except = except};

    ledger_each_key(ld->ledger, key_guard_count_one, &c);
    return c.n;
}

/* Checks that an operator keeps access after the revocation. Only a request made with another key proves that,
 * since the private half of any other key in the ledger may be lost. */
static int leaves_operators(const struct leader *ld, const struct leader_revocation *r, const char *name,
                            struct tx_error *e)
{
    if (r->force || (r->asker != NULL && !key_equal(r->asker, r->key)))
        return TX_OK;
    if (key_guard_count(ld, ROLE_OPERATOR, r->key) == 0)
        return err_set(e, TX_EREFUSED,
                       "this key of %s is the last operator key: add another first, or force it, and every "
                       "node will need a new key in its keys file",
                       name);
    if (r->asker == NULL)
        return TX_OK;
    return err_set(e, TX_EREFUSED,
                   "this key of %s is the one that you use: revoke it with another operator's key "
                   "(--identity), to prove that one still works; or force it",
                   name);
}

/* The nodes that could still take part after the key is revoked. */
struct nodes_left {
    uint64_t user; /* a node that uses the key; 0: none */
    size_t up;     /* nodes that are up and use another key */
    /* The nodes in `up`, plus those that are down and could come back with a key that no other node uses. */
    size_t able;
};

static bool is_active(const struct leader *ld, const uint8_t *key)
{
    const struct ledger_key *k = ledger_get_key(ld->ledger, key);

    return k != NULL && !k->revoked;
}

static struct nodes_left count_nodes(const struct leader *ld, const struct leader_revocation *r)
{
    size_t spare = key_guard_count(ld, ROLE_COORDINATOR, r->key), down;
    struct nodes_left left = {0};

    for (size_t i = 0; i < r->n_live_nodes; i++) {
        if (key_equal(r->live_nodes[i].key, r->key))
            left.user = r->live_nodes[i].node;
        else
            left.up += is_active(ld, r->live_nodes[i].key);
    }
    spare -= left.up < spare ? left.up : spare;
    down = ld->n_members - (r->n_live_nodes < ld->n_members ? r->n_live_nodes : ld->n_members);
    left.able = left.up + (down < spare ? down : spare);
    if (r->n_live_nodes == 0)
        left.up = left.able; /* it is unknown which nodes are up, so count all that could be */
    return left;
}

/* Checks that a majority of the nodes can still connect after the revocation. Otherwise the group could commit
 * nothing, not even a new key. */
static int leaves_coordinators(const struct leader *ld, const struct leader_revocation *r, const char *name,
                               struct tx_error *e)
{
    struct nodes_left left = count_nodes(ld, r);

    if (left.up < ld->n_members / 2 + 1)
        return err_set(
            e, TX_EREFUSED,
            "without this key of %s, only %zu of the group's %zu nodes could connect to each other: no "
            "majority could ever commit again. First add the node's new key, and restart the node with it",
            name, left.up, ld->n_members);
    if (left.able >= ld->n_members || r->force)
        return TX_OK;
    if (left.user != 0)
        return err_set(e, TX_EREFUSED,
                       "node %llu uses this key of %s: first add the node's new key, and restart the node with "
                       "it; or remove the node (txadmin node remove), or force it",
                       (unsigned long long)left.user, name);
    return err_set(e, TX_EREFUSED,
                   "without this key of %s, the group's %zu nodes would have %zu keys: first add the node's "
                   "new key, or remove the node (txadmin node remove), or force it",
                   name, ld->n_members, left.able);
}

int key_guard(const struct leader *ld, const struct ledger_key *key, const struct leader_revocation *revocation,
              struct tx_error *e)
{
    int rc = TX_OK;

    if ((key->roles & ROLE_COORDINATOR) != 0 && ld->n_members > 0)
        rc = leaves_coordinators(ld, revocation, key->name, e);
    if (rc == TX_OK && (key->roles & ROLE_OPERATOR) != 0)
        rc = leaves_operators(ld, revocation, key->name, e);
    return rc;
}
