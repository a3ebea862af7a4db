/* snapshot: reads of several databases as of one moment. See libtx.h and docs/consistency.md. */
#include "libtx/txn/snapshot.h"

#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "libtx/shared/db/identity.h"
#include "libtx/txn/identify.h"

/* Asks the leader to pause commits while a snapshot is taken (WIRE_PAUSE). */

static int hold_ask(struct snapshot_pause *h, const char *const *resources, size_t n, struct tx_error *e)
{
    const struct wire_message m = {.type = WIRE_PAUSE, .hold = {h->token, h->index, n, resources}}, *reply;
    uint64_t deadline_ms = rpc_now_ms() + h->client->commit_timeout_ms;
    struct rpc rpc;
    int rc = rpc_sync(&rpc, h->client->rpcs, &m, NULL, WIRE_PAUSED, deadline_ms, &reply, e);

    if (rc == TX_EPROTO)
        err_wrap(e, rc, "the coordinator may be too old for snapshots, upgrade it");
    else if (rc == TX_OK && reply->held.code != TX_OK)
        rc = err_set(e, reply->held.code, "%s", reply->held.text);
    else if (rc == TX_OK)
        h->index = reply->held.index;
    rpc_end(&rpc);
    return rc;
}

/* Cancels the hold without waiting for an answer. If the message is lost, the hold ends at the leader's time
 * limit. */
static void hold_give_up(const struct snapshot_pause *h)
{
    const struct wire_message m = {.type = WIRE_PAUSE, .hold = {.token = h->token}};
    struct rpc rpc;

    if (rpc_start(&rpc, h->client->rpcs, NULL, &m, NULL, WIRE_PAUSED, UINT64_MAX, NULL) == TX_OK)
        rpc_end(&rpc);
}

int snapshot_pause_begin(struct snapshot_pause *h, struct tx_client *client, const char *const *resources,
                         size_t n, struct tx_error *e)
{
    int rc;

    *h = (struct snapshot_pause){.client = client};
    if (getrandom(&h->token, sizeof h->token, 0) != sizeof h->token)
        return err_set(e, TX_EIO, "no random numbers from the system");
    rc = hold_ask(h, resources, n, e);
    if (rc == TX_ETIMEOUT || rc == TX_EPROTO) /* an old follower may refuse a hold that the leader has taken */
        hold_give_up(h);
    return rc;
}

int snapshot_pause_end(struct snapshot_pause *h, struct tx_error *e)
{
    return hold_ask(h, NULL, 0, e);
}

/* One connection of a tx_snapshot, and what its kind of database must provide. */

static void part_start(struct snapshot_part *p, enum snapshot_op op)
{
    p->error.code = TX_OK;
    p->is_running = p->driver->start(p, op);
    if (p->conn == NULL)
        err_set(&p->error, TX_EINVAL, "the connection was closed before the snapshot");
    else if (!p->is_running && op != SNAPSHOT_VERIFY)
        err_set(&p->error, TX_EINVAL, "the connection is busy: read its results, then send ROLLBACK");
}

/* Advances each running part. Returns how many are still running, and puts their descriptors into `fds`. */
static size_t parts_step(struct snapshot_part *parts, size_t n, enum snapshot_op op, struct pollfd *fds)
{
    size_t running = 0;

    for (struct snapshot_part *p = parts; p < parts + n; p++) {
        p->is_running = p->is_running && !p->driver->step(p, op, &fds[running]);
        running += p->is_running;
    }
    return running;
}

static void part_abandon(struct snapshot_part *p, unsigned timeout_ms)
{
    p->driver->abandon(p);
    err_set(&p->error, TX_ETIMEOUT, "no answer within %u ms (commit_timeout_ms); open a new connection",
            timeout_ms);
}

/* Runs the operation on all parts at once, and returns the first error with its resource's name. Breaks any
 * connection that takes longer than `timeout_ms`. */
static int snapshot_parts_run(struct snapshot_part *parts, size_t n, enum snapshot_op op, unsigned timeout_ms,
                              struct tx_error *e)
{
    uint64_t deadline_ms = rpc_now_ms() + timeout_ms;
    struct pollfd fds[BRANCH_LIMIT];
    size_t running;
    int rc = TX_OK;

    for (size_t i = 0; i < n; i++)
        part_start(&parts[i], op);
    while ((running = parts_step(parts, n, op, fds)) > 0 && rpc_now_ms() < deadline_ms)
        (void)poll(fds, running, rpcs_poll_ms(deadline_ms));
    for (struct snapshot_part *p = parts; p < parts + n; p++) {
        if (p->is_running)
            part_abandon(p, timeout_ms);
        if (rc == TX_OK && p->error.code != TX_OK)
            rc = err_set(e, p->error.code, "%s: %s", p->resource, p->error.msg);
    }
    return rc;
}

/* @MAIN PART */

enum { SNAPSHOT_TRIES = 5 /* a try fails if the leader changes, or an operator commits a transaction */ };

struct tx_snapshot {
    struct tx_client *client;
    bool is_open;
    size_t n;
    struct snapshot_part parts[BRANCH_LIMIT];
};

int tx_snapshot_new(tx_client *client, tx_snapshot **out, struct tx_error *error)
{
    int rc = client_check_process(client, error);

    *out = rc == TX_OK ? calloc(1, sizeof **out) : NULL;
    if (*out == NULL)
        return rc != TX_OK ? rc : err_set(error, TX_ENOMEM, "out of memory");
    (*out)->client = client;
    return TX_OK;
}

static int check_closed(const tx_snapshot *s, struct tx_error *e)
{
    if (s->is_open)
        return err_set(e, TX_EINVAL, "the snapshot is open; call tx_snapshot_close() first");
    return client_check_process(s->client, e);
}

static int check_part_idle(const struct snapshot_part *p, struct tx_error *e)
{
    int rc = p->driver->check_idle(p->conn, e);

    return rc == TX_OK ? rc : err_wrap(e, rc, "%s", p->resource);
}

/* Adding connections */

static int check_new_part(const tx_snapshot *s, const char *resource, const void *conn, struct tx_error *e)
{
    if (resource == NULL || !wire_name_valid(resource))
        return err_set(e, TX_EINVAL, "a resource's name has 1 to %d of a-z A-Z 0-9 _ . -", NAME_LIMIT);
    if (s->n == BRANCH_LIMIT)
        return err_set(e, TX_EREFUSED, "a snapshot has at most %d connections", BRANCH_LIMIT);
    for (size_t i = 0; i < s->n; i++)
        if (s->parts[i].conn == conn)
            return err_set(e, TX_EINVAL, "%s: the connection was added already, for %s", resource,
                           s->parts[i].resource);
    return check_closed(s, e);
}

/* Checks that the connection leads to the database that the resource's agent serves. Commits are paused by
 * resource name, which would not protect another database or a lagging replica. */
static int check_database(struct tx_client *client, struct snapshot_part *p, struct tx_error *e)
{
    char served[IDENTITY_LIMIT + 1];
    int rc = check_part_idle(p, e);

    if (rc == TX_OK)
        rc = snapshot_parts_run(p, 1, SNAPSHOT_IDENTIFY, client->commit_timeout_ms, e);
    if (rc != TX_OK || !identify_connection_mismatch(client, p->resource, p->identity, served))
        return rc;
    return err_set(
        e, TX_EINVAL,
        "%s: the connection leads to another server or database than the %.60s that the agent serves "
        "under this name; add it under its own resource's name",
        p->resource, identity_name(served));
}

int snapshot_add_part(tx_snapshot *s, const char *resource, const struct snapshot_driver *driver, void *conn,
                      struct tx_error *e)
{
    struct snapshot_part p = {.driver = driver, .conn = conn};
    int rc = check_new_part(s, resource, conn, e);

    if (rc != TX_OK)
        return rc;
    strcpy(p.resource, resource);
    p.query = calloc(1, driver->query_size);
    rc = p.query != NULL ? check_database(s->client, &p, e) : err_set(e, TX_ENOMEM, "out of memory");
    if (rc == TX_OK)
        s->parts[s->n++] = p;
    else
        free(p.query);
    return rc;
}

/* opening and closing */

static int run_everywhere(tx_snapshot *s, enum snapshot_op op, struct tx_error *e)
{
    return snapshot_parts_run(s->parts, s->n, op, s->client->commit_timeout_ms, e);
}

static int take_while_held(tx_snapshot *s, struct tx_error *e)
{
    const char *resources[BRANCH_LIMIT] = {NULL};
    struct snapshot_pause hold;
    int rc, held;

    for (size_t i = 0; i < s->n; i++)
        resources[i] = s->parts[i].resource;
    rc = snapshot_pause_begin(&hold, s->client, resources, s->n, e);
    if (rc != TX_OK)
        return rc;
    rc = run_everywhere(s, SNAPSHOT_TAKE, e);
    held = snapshot_pause_end(&hold, rc == TX_OK ? e : NULL);
    return rc == TX_OK ? held : rc;
}

static int snapshot_try_open(tx_snapshot *s, struct tx_error *e)
{
    int rc = s->n > 0 ? check_closed(s, e) : err_set(e, TX_EINVAL, "it has no connections; add them first");

    for (size_t i = 0; i < s->n && rc == TX_OK; i++)
        rc = check_part_idle(&s->parts[i], e);
    if (rc != TX_OK)
        return rc;
    rc = run_everywhere(s, SNAPSHOT_BEGIN, e);
    if (rc == TX_OK)
        rc = take_while_held(s, e);
    if (rc != TX_OK)
        (void)run_everywhere(s, SNAPSHOT_END, NULL);
    s->is_open = rc == TX_OK;
    return rc;
}

int tx_snapshot_open(tx_snapshot *s, struct tx_error *error)
{
    for (int i = 0; i < SNAPSHOT_TRIES; i++) {
        int rc = snapshot_try_open(s, error);

        if (rc != TX_ENOTLEADER && rc != TX_EREFUSED)
            return rc == TX_OK ? rc : err_wrap(error, rc, "open a snapshot");
    }
    return err_wrap(error, TX_EBUSY, "open a snapshot, tried %d times", SNAPSHOT_TRIES);
}

int tx_snapshot_close(tx_snapshot *s, struct tx_error *error)
{
    int rc = client_check_process(s->client, error), ended;

    if (rc != TX_OK || !s->is_open)
        return rc;
    s->is_open = false;
    rc = run_everywhere(s, SNAPSHOT_VERIFY, error);
    ended = run_everywhere(s, SNAPSHOT_END, rc == TX_OK ? error : NULL);
    return rc == TX_OK ? ended : rc;
}

void tx_snapshot_free(tx_snapshot *s)
{
    if (s == NULL)
        return;
    if (s->is_open && client_check_process(s->client, NULL) == TX_OK)
        (void)run_everywhere(s, SNAPSHOT_END, NULL);
    for (size_t i = 0; i < s->n; i++)
        free(s->parts[i].query);
    free(s);
}
