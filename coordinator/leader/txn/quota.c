/* quota: counts sessions and transactions by client and by resource, and refuses those over the limit. */
#include "coordinator/leader/txn/quota.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/core/resources.h"

enum {
    RESOURCE_PART = 3, /* a resource is full at RESOURCE_PART transactions for each free slot */
    /* A client that has used up its quota may still take 1/SMALL_PART of the free slots in each resource. */
    SMALL_PART = 16,
    JOIN_SLOTS = 4, /* the slots for joins, as a multiple of max_transactions */
};

struct resource_quota {
    size_t txns; /* all clients' transactions with an unfinished branch in the resource */
};

/* Counts a client's transactions in one resource. */
struct quota {
    const char *name; /* the resource's name */
    struct resource_quota *total;
    size_t n; /* the client's transactions with an unfinished branch in the resource; never 0 */
    UT_hash_handle hh;
};

/* A client, identified by the name of its keys, with the counts of its sessions and transactions. */
struct quota_client {
    char name[NAME_LIMIT + 1];
    size_t n;     /* sessions that are open or being opened */
    size_t txns;  /* transactions under way, including those of ended sessions */
    size_t joins; /* joins of its open transactions */
    struct quota *quotas;
    UT_hash_handle hh;
};

struct quotas {
    struct quota_client *by_name;
    /* Stand-in clients: `recovery` for transactions that recovery began, `nobody` for clients without a key. */
    struct quota_client recovery, nobody;
    size_t joins; /* of all clients */
};

_Static_assert(BRANCH_LIMIT <= 64, "leader_txn.counted has a bit for each branch");

/* Clients */

/* Writes the key's name to `name`, or the key itself as text if this node does not know it. */
static void name_key(const struct leader *ld, const uint8_t key[KEY_SIZE], char name[NAME_LIMIT + 1])
{
    const struct ledger_key *known = ledger_get_key(ld->ledger, key);
    const struct keyring *file = ld->options.bootstrap;
    const struct key_entry *entry = known == NULL && file != NULL ? keyring_find(file, key) : NULL;
    char text[KEY_TEXT_SIZE];

    key_format(key, text);
    snprintf(name, NAME_LIMIT + 1, "%s", known != NULL ? known->name : entry != NULL ? entry->name : text);
}

static struct quota_client *quota_client_find_by_name(const struct leader *ld, const char *name)
{
    struct quota_client *client;

    HASH_FIND_STR(ld->quotas->by_name, name, client);
    return client;
}

static struct quota_client *quota_client_get(struct leader *ld, const uint8_t key[KEY_SIZE])
{
    char name[NAME_LIMIT + 1];
    struct quota_client *client;

    name_key(ld, key, name);
    client = quota_client_find_by_name(ld, name);
    if (client != NULL)
        return client;
    client = leader_alloc(1, sizeof *client);
    strcpy(client->name, name);
    HASH_ADD_STR(ld->quotas->by_name, name, client);
    return client;
}

static void quota_client_free_if_unused(struct leader *ld, struct quota_client *client)
{
    if (client->n > 0 || client->txns > 0 || client->joins > 0 || client == &ld->quotas->recovery ||
        client == &ld->quotas->nobody)
        return;
    HASH_DEL(ld->quotas->by_name, client);
    free(client);
}

int quota_check_session(const struct leader *ld, const uint8_t key[KEY_SIZE], struct tx_error *e)
{
    char name[NAME_LIMIT + 1];
    const struct quota_client *client;

    name_key(ld, key, name);
    client = quota_client_find_by_name(ld, name);
    if (client == NULL || client->n < ld->options.max_sessions_per_key)
        return TX_OK;
    return err_set(e, TX_EBUSY,
                   "%zu sessions of client %s are open, and that is the limit for one (max_sessions_per_key)",
                   ld->options.max_sessions_per_key, client->name);
}

struct quota_client *quota_add_session(struct leader *ld, const uint8_t key[KEY_SIZE])
{
    struct quota_client *client = quota_client_get(ld, key);

    client->n++;
    return client;
}

void quota_remove_session(struct leader *ld, struct quota_client *client)
{
    if (client == NULL)
        return;
    client->n--;
    quota_client_free_if_unused(ld, client);
}

/* Joins */

int quota_check_join(const struct leader *ld, const struct quota_client *client, struct tx_error *e)
{
    size_t all = ld->quotas->joins, own = client != NULL ? client->joins : 0;

    if (all + own < JOIN_SLOTS * ld->options.max_transactions)
        return TX_OK;
    return err_set(e, TX_EBUSY,
                   "open transactions have %zu calls, %zu of them of this caller, and that is the limit "
                   "(max_transactions)",
                   all, own);
}

void quota_add_join(struct leader *ld, struct quota_client *client)
{
    ld->quotas->joins++;
    if (client != NULL)
        client->joins++;
}

void quota_remove_joins(struct leader *ld, struct quota_client *client, size_t n)
{
    ld->quotas->joins -= n;
    if (client == NULL)
        return;
    client->joins -= n;
    quota_client_free_if_unused(ld, client);
}

/* A client's quota of one resource */

static struct resource_quota *resource_quota_get(struct served_resource *s)
{
    if (s->quota == NULL)
        s->quota = resources_attach(s, sizeof *s->quota);
    return s->quota;
}

static struct quota *quota_find(const struct quota_client *client, const char *resource)
{
    struct quota *s;

    HASH_FIND_STR(client->quotas, resource, s);
    return s;
}

/* Returns NULL if the group does not know the resource. Then there is nothing to finish there. */
static struct quota *quota_get(struct leader *ld, struct quota_client *client, const char *resource)
{
    struct quota *s = quota_find(client, resource);
    struct served_resource *served;

    if (s != NULL || ledger_get_resource(ld->ledger, resource) == NULL)
        return s;
    s = leader_alloc(1, sizeof *s);
    served = resources_get(ld, resource);
    s->name = served->name;
    s->total = resource_quota_get(served);
    HASH_ADD_STR(client->quotas, name, s);
    return s;
}

static void quota_release(struct quota_client *client, struct quota *s)
{
    s->total->txns--;
    if (--s->n > 0)
        return;
    HASH_DEL(client->quotas, s);
    free(s);
}

/* Counting a transaction in the quotas */

/* Leaves out a branch that waits for another branch's commit. Otherwise one database's outage would use up the
 * quota of a Redis that other databases' transactions need too. */
static bool quota_is_unfinished(const struct leader_txn *t, const struct commit_branch *b)
{
    return b->state != BRANCH_DONE && b->state != BRANCH_VOTED_READ_ONLY && b->state != BRANCH_VOTED_NO &&
           !commit_fsm_is_waiting(&t->commit, b);
}

/* Returns whether the transaction is counted in this resource. It counts once, however many branches it has
 * there. */
static bool is_counted(const struct leader_txn *t, const char *resource)
{
    for (size_t i = 0; i < t->commit.n; i++)
        if ((t->counted & (1ULL << i)) != 0 && strcmp(t->commit.branches[i].resource, resource) == 0)
            return true;
    return false;
}

static void quota_count_branch(struct leader *ld, struct leader_txn *t, size_t i)
{
    const struct commit_branch *b = &t->commit.branches[i];
    struct quota *s =
        quota_is_unfinished(t, b) && !is_counted(t, b->resource) ? quota_get(ld, t->client, b->resource) : NULL;

    if (s == NULL)
        return;
    t->counted |= 1ULL << i;
    s->n++;
    s->total->txns++;
}

static void quota_uncount_branch(struct leader_txn *t, size_t i)
{
    t->counted &= ~(1ULL << i);
    quota_release(t->client, quota_find(t->client, t->commit.branches[i].resource));
}

void quota_forget(struct leader_txn *t)
{
    for (size_t i = 0; t->counted != 0; i++)
        if ((t->counted & (1ULL << i)) != 0)
            quota_uncount_branch(t, i);
}

/* After a counted branch has finished, counts another unfinished branch of the transaction in that resource, if
 * there is one. */
static void count_another(struct leader *ld, struct leader_txn *t, const char *resource)
{
    for (size_t i = 0; i < t->commit.n; i++)
        if (strcmp(t->commit.branches[i].resource, resource) == 0)
            quota_count_branch(ld, t, i);
}

void quota_update(struct leader *ld, struct leader_txn *t)
{
    bool begins = t->counted == 0;

    for (size_t i = 0; i < t->commit.n; i++) {
        if (begins) {
            quota_count_branch(ld, t, i);
        } else if ((t->counted & (1ULL << i)) != 0 && !quota_is_unfinished(t, &t->commit.branches[i])) {
            quota_uncount_branch(t, i);
            count_another(ld, t, t->commit.branches[i].resource);
        } else if (t->commit.branches[i].order != ORDER_FIRST) {
            quota_count_branch(ld, t, i);
        }
    }
}

void quota_join(struct leader *ld, struct leader_txn *t)
{
    const struct session *s = ledger_session(ld->ledger, t->id.session);

    if (t->origin == ORIGIN_RECOVERY)
        t->client = &ld->quotas->recovery;
    else if (s == NULL || !ledger_session_owned(s))
        t->client = &ld->quotas->nobody;
    else
        t->client = t->client_session != NULL ? t->client_session->client : quota_client_get(ld, s->owner);
    t->client->txns++;
}

void quota_leave(struct leader *ld, struct leader_txn *t)
{
    quota_forget(t);
    t->client->txns--;
    quota_client_free_if_unused(ld, t->client);
}

/* Admission */

static size_t quota_free_slots(const struct leader *ld)
{
    size_t all = HASH_COUNT(ld->txns);

    return all < ld->options.max_transactions ? ld->options.max_transactions - all : 0;
}

/* Returns how many transactions the client has in the resource. Clients without a key have no quotas of their
 * own. */
static size_t quota_size(const struct leader *ld, const struct quota_client *client, const char *resource)
{
    const struct quota *s = client != &ld->quotas->nobody ? quota_find(client, resource) : NULL;

    return s != NULL ? s->n : 0;
}

/* Checks whether the resource has room for another transaction of this client. The client's own transactions
 * count RESOURCE_PART times, so a busy client is refused before a new one is. A client that is alone may have
 * half of all slots. */
static int quota_check_resource(struct leader *ld, const struct quota_client *client, const char *resource,
                                struct tx_error *e)
{
    size_t all = resource_quota_get(resources_get(ld, resource))->txns;

    if (all + (RESOURCE_PART - 1) * quota_size(ld, client, resource) < RESOURCE_PART * quota_free_slots(ld))
        return TX_OK;
    return err_set(
        e, TX_EBUSY,
        "%zu transactions are unfinished in resource %s, and the remaining slots are reserved for other "
        "resources: see txadmin doctor",
        all, resource);
}

static bool fits_small_quota(const struct leader *ld, const struct quota_client *client,
                             const struct branch_ref *branches, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (ledger_get_resource(ld->ledger, branches[i].resource) == NULL ||
            SMALL_PART * quota_size(ld, client, branches[i].resource) >= quota_free_slots(ld))
            return false;
    return n > 0;
}

int quota_check(struct leader *ld, const struct quota_client *client, const struct branch_ref *branches,
                size_t n, struct tx_error *e)
{
    int rc = TX_OK;

    if (client == NULL)
        client = &ld->quotas->nobody;
    if (client != &ld->quotas->nobody && client->txns >= quota_free_slots(ld) &&
        !fits_small_quota(ld, client, branches, n))
        return err_set(e, TX_EBUSY,
                       "%zu transactions of client %s are under way, and the remaining slots are reserved for "
                       "other clients",
                       client->txns, client->name);
    for (size_t i = 0; i < n && rc == TX_OK; i++)
        if (ledger_get_resource(ld->ledger, branches[i].resource) != NULL)
            rc = quota_check_resource(ld, client, branches[i].resource, e);
    return rc;
}

bool quota_admits_recovery(struct leader *ld, const struct branch_ref *branches, size_t n)
{
    return quota_check(ld, &ld->quotas->recovery, branches, n, NULL) == TX_OK;
}

bool quota_keep_heuristic(const struct leader *ld, const char *resource)
{
    struct ledger_counts c;

    ledger_count(ld->ledger, &c);
    return c.heuristic < ld->options.max_transactions &&
           ledger_heuristic_in(ld->ledger, resource) <
               RESOURCE_PART * (ld->options.max_transactions - c.heuristic);
}

const struct leader_part quota_part = {
    PART_STATE(quotas),
};
