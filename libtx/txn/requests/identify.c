/* identify: asks which database each resource's agent serves, caches the answer, and compares connections with
 * it. */
#include "libtx/txn/requests/identify.h"

#include <stdio.h>
#include <string.h>

#include "libtx/shared/db/identity.h"
#include "libtx/txn/requests/refusals.h"

enum {
    IDENTIFY_LIMIT = 64, /* resources that a client remembers */
    IDENTIFY_FRESH_MS = 60000,
    IDENTIFY_AGAIN_MS = 1000, /* the shortest pause after a request that got no reply */
    /* After a request that got no reply, the pause is longer by this many times the request's duration. So a
     * hanging agent costs little time. */
    IDENTIFY_PAUSE = 50,
};

struct known_identity {
    char resource[NAME_LIMIT + 1];
    char identity[IDENTITY_LIMIT + 1]; /* the database that the agent serves; "": unknown */
    uint64_t start_us;                 /* when its server started, by the last answer; 0: unknown */
    uint64_t until_ms;
};

struct identify_memory {
    struct known_identity known[IDENTIFY_LIMIT];
    size_t next; /* the entry to overwrite next; it wraps around */
};

/* The caller must hold the client's mutex. NULL: out of memory. */
static struct identify_memory *identify_get_memory(struct tx_client *client)
{
    static const char key;

    return client_memory(client, &key, sizeof(struct identify_memory));
}

/* Returns NULL if the client has never asked for this resource. The caller must hold the client's mutex. */
static struct known_identity *identify_known(struct tx_client *client, const char *resource)
{
    struct identify_memory *m = identify_get_memory(client);

    for (size_t i = 0; m != NULL && i < IDENTIFY_LIMIT; i++) {
        if (strcmp(m->known[i].resource, resource) == 0)
            return &m->known[i];
    }
    return NULL;
}

static bool identify_is_fresh(struct tx_client *client, const char *resource)
{
    const struct known_identity *k;
    bool fresh;

    pthread_mutex_lock(&client->mutex);
    k = identify_known(client, resource);
    fresh = k != NULL && clock_now_ms() < k->until_ms;
    pthread_mutex_unlock(&client->mutex);
    return fresh;
}

/* Caches the resource's identity for `for_ms`. If `identity` is NULL, keeps the previous one, but not its
 * server's start: an agent that cannot answer may have lost that server. */
static void identify_note(struct tx_client *client, const char *resource, const char *identity, uint64_t for_ms)
{
    struct identify_memory *m;
    struct known_identity *k;

    pthread_mutex_lock(&client->mutex);
    m = identify_get_memory(client);
    k = identify_known(client, resource);
    if (k == NULL && m != NULL) {
        k = &m->known[m->next++ % IDENTIFY_LIMIT];
        k->identity[0] = '\0';
        snprintf(k->resource, sizeof k->resource, "%s", resource);
    }
    if (k != NULL) {
        k->until_ms = clock_now_ms() + for_ms;
        if (identity != NULL)
            snprintf(k->identity, sizeof k->identity, "%s", identity);
        k->start_us = identity != NULL ? identity_take_start(k->identity) : 0;
    }
    pthread_mutex_unlock(&client->mutex);
}

/* Lets other transactions use the previous answer while one of them asks again. */
static void identify_extend(struct tx_client *client, const char *resource, uint64_t until_ms)
{
    struct known_identity *k;

    pthread_mutex_lock(&client->mutex);
    k = identify_known(client, resource);
    if (k != NULL && k->identity[0] != '\0' && k->until_ms < until_ms)
        k->until_ms = until_ms;
    pthread_mutex_unlock(&client->mutex);
}

bool identify_start(struct rpc *rpc, struct tx_client *client, struct waiter *w, const char *resource)
{
    const struct wire_message m = {.type = WIRE_IDENTIFY, .locate = {.resource = resource}};
    uint64_t deadline_ms = clock_now_ms() + IDENTIFY_WAIT_MS;

    identify_extend(client, resource, deadline_ms);
    return rpc_start(rpc, client->rpcs, w, &m, NULL, deadline_ms, NULL) == TX_OK;
}

/* A coordinator that is too old for this request answers with TX_EPROTO. */
bool identify_take(struct rpc *rpc, struct tx_client *client, const char *resource)
{
    uint64_t again_ms = IDENTIFY_AGAIN_MS + IDENTIFY_PAUSE * (clock_now_ms() - rpc->started_ms);
    const struct wire_message *reply;
    int rc = rpc_result(rpc, &reply, NULL);
    const char *identity = rc == TX_OK ? reply->identity.identity : NULL;
    bool is_drained = rc == TX_ENOTFOUND;

    refusals_note(client, resource, is_drained);
    identify_note(client, resource, identity,
                  identity != NULL || rc == TX_EPROTO ? IDENTIFY_FRESH_MS : again_ms);
    rpc_end(rpc);
    return is_drained;
}

static void identify_ask(struct tx_client *client, const char *resource)
{
    struct waiter *w = rpcs_waiter_take(client->rpcs);
    struct rpc rpc;

    if (w != NULL && identify_start(&rpc, client, w, resource)) {
        while (!rpc_step(&rpc))
            rpcs_wait(client->rpcs, w, NULL, 0, rpc_due_ms(&rpc));
        (void)identify_take(&rpc, client, resource);
    }
    rpcs_waiter_give(client->rpcs, w);
}

/* Returns whether the branch is on the connection of this program or of a service that it has called. */
static bool identify_is_direct(const struct txn_branch *b)
{
    const struct branch_ref *voted = calls_get_ref(b);

    return (voted != NULL ? voted->kind : b->kind) == BRANCH_DIRECT;
}

void identify_note_abort(const struct txn *t, const struct wire_decided *decided)
{
    if (decided->cause.reason != WIRE_REASON_UNAVAILABLE || decided->resource == NULL)
        return;
    for (size_t i = 0; i < t->n_branches; i++) {
        if (identify_is_direct(t->branches[i]) && strcmp(t->branches[i]->resource, decided->resource) == 0)
            refusals_note(t->client, decided->resource, true);
    }
}

struct txn_branch *identify_find_due(const struct txn *t)
{
    if ((t->n_branches < 2 && !t->logged) || txn_is_private(t))
        return NULL; /* a one-phase commit needs no recovery */
    for (size_t i = 0; i < t->n_branches; i++) {
        struct txn_branch *b = t->branches[i];

        if (b->is_identified || !identify_is_direct(b))
            continue;
        if (refusals_include(t->client, b->resource) ||
            (b->driver->identity != NULL && !identify_is_fresh(t->client, b->resource)))
            return b;
    }
    return NULL;
}

bool identify_may_be_switchover(const char *here, const char *served)
{
    return !identity_is_pg(here) && !identity_is_pg(served);
}

static void identify_explain(struct txn_branch *b, const char *here, const char *served)
{
    const char *name = identity_name(here), *other = identity_name(served);

    b->detail.is_temporary = identify_may_be_switchover(here, served);
    if (b->detail.is_temporary)
        err_set(&b->cause, TX_EROLLBACK,
                "%s: its connection leads to another server (%.60s) than the agent's (%.60s); try again after "
                "a switchover, or else enlist it under its own resource's name",
                b->resource, name, other);
    else if (strcmp(name, other) == 0)
        err_set(&b->cause, TX_EROLLBACK,
                "%s: its connection leads to %.60s on another server, not on the one that the agent serves "
                "under this name; enlist it under its own resource's name",
                b->resource, name);
    else
        err_set(
            &b->cause, TX_EROLLBACK,
            "%s: its connection leads to %.60s, and the agent serves %.60s under this name; enlist it under "
            "its own resource's name",
            b->resource, name, other);
}

/* Returns true if the resource's agent is known to serve another database than `here`; then `served` is that
 * database. */
static bool identify_differs(struct tx_client *client, const char *resource, const char *here,
                             char served[IDENTITY_LIMIT + 1])
{
    const struct known_identity *k;
    bool differs;

    pthread_mutex_lock(&client->mutex);
    k = identify_known(client, resource);
    differs = k != NULL && k->identity[0] != '\0' && !identity_same(k->identity, here);
    if (differs)
        strcpy(served, k->identity);
    pthread_mutex_unlock(&client->mutex);
    return differs;
}

/* The refusal is temporary, because the agent may be about to follow a switchover. */
static bool identify_is_on_copy(struct txn_branch *b)
{
    struct tx_client *client = b->txn->client;
    uint64_t start_us = b->driver->server_start != NULL ? b->driver->server_start(b) : 0;
    const struct known_identity *k;
    bool is_on_copy;

    if (start_us == 0)
        return false;
    pthread_mutex_lock(&client->mutex);
    k = identify_known(client, b->resource);
    is_on_copy = k != NULL && k->start_us != 0 && k->start_us != start_us;
    pthread_mutex_unlock(&client->mutex);
    if (is_on_copy)
        (void)branch_refuse_for_now(
            b, "its connection leads to a copy of the server that the agent serves under this name; "
               "check the addresses that the application and the agent use");
    return is_on_copy;
}

bool identify_branch_mismatch(struct txn_branch *b)
{
    struct tx_client *client = b->txn->client;
    const char *here = b->driver->identity != NULL ? b->driver->identity(b) : "";
    char served[IDENTITY_LIMIT + 1];

    if (*here == '\0')
        return false;
    if (!identify_differs(client, b->resource, here, served))
        return identify_is_on_copy(b);
    identify_explain(b, here, served);
    return true;
}

bool identify_connection_mismatch(struct tx_client *client, const char *resource, const char *here,
                                  char served[IDENTITY_LIMIT + 1])
{
    if (!identify_is_fresh(client, resource) || identify_differs(client, resource, here, served))
        identify_ask(client, resource);
    return identify_differs(client, resource, here, served);
}
