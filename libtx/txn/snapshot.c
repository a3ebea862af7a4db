/* snapshot: reads of several databases as of one moment. See libtx.h and docs/consistency.md. */
#include "libtx/txn/snapshot.h"

#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/identity.h"
#include "libtx/txn/identify.h"
#include "libtx/txn/snapshot_pause.h"

enum { SNAPSHOT_TRIES = 5 /* a try fails if the leader changes, or an operator commits a transaction */ };

struct tx_snapshot {
    struct tx_client *client;
    bool is_open;
    size_t n;
    struct snapshot_conn conns[BRANCH_LIMIT];
};

/* Running an operation on the connections */

static void conn_start(struct snapshot_conn *p, enum snapshot_op op)
{
    p->error.code = TX_OK;
    p->is_running = p->driver->start(p, op);
    if (p->conn == NULL)
        err_set(&p->error, TX_EINVAL, "the connection was closed before the snapshot");
    else if (!p->is_running && op != SNAPSHOT_VERIFY)
        err_set(&p->error, TX_EINVAL, "the connection is busy: read its results, then send ROLLBACK");
}

/* Advances each running operation. Returns how many are still running, and puts their descriptors into `fds`.
 */
static size_t conns_step(struct snapshot_conn *conns, size_t n, enum snapshot_op op, struct pollfd *fds)
{
    size_t running = 0;

    for (struct snapshot_conn *p = conns; p < conns + n; p++) {
        p->is_running = p->is_running && !p->driver->step(p, op, &fds[running]);
        running += p->is_running;
    }
    return running;
}

static void conn_abandon(struct snapshot_conn *p, unsigned timeout_ms)
{
    p->driver->abandon(p);
    err_set(&p->error, TX_ETIMEOUT, "no answer within %u ms (commit_timeout_ms); open a new connection",
            timeout_ms);
}

/* Runs the operation on all connections at once, and returns the first error with its resource's name. Breaks
 * any connection that takes longer than `timeout_ms`. */
static int conns_run(struct snapshot_conn *conns, size_t n, enum snapshot_op op, unsigned timeout_ms,
                     struct tx_error *e)
{
    uint64_t deadline_ms = clock_now_ms() + timeout_ms;
    struct pollfd fds[BRANCH_LIMIT];
    size_t running;
    int rc = TX_OK;

    for (size_t i = 0; i < n; i++)
        conn_start(&conns[i], op);
    while ((running = conns_step(conns, n, op, fds)) > 0 && clock_now_ms() < deadline_ms)
        (void)poll(fds, running, rpcs_poll_ms(deadline_ms));
    for (struct snapshot_conn *p = conns; p < conns + n; p++) {
        if (p->is_running)
            conn_abandon(p, timeout_ms);
        if (rc == TX_OK && p->error.code != TX_OK)
            rc = err_set(e, p->error.code, "%s: %s", p->resource, p->error.msg);
    }
    return rc;
}

/* Creating a snapshot */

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

static int check_conn_idle(const struct snapshot_conn *p, struct tx_error *e)
{
    int rc = p->driver->check_idle(p->conn, e);

    return rc == TX_OK ? rc : err_wrap(e, rc, "%s", p->resource);
}

/* Adding connections */

static int check_new_conn(const tx_snapshot *s, const char *resource, const void *conn, struct tx_error *e)
{
    if (resource == NULL || !wire_name_valid(resource))
        return err_set(e, TX_EINVAL, "a resource's name has 1 to %d of a-z A-Z 0-9 _ . -", NAME_LIMIT);
    if (s->n == BRANCH_LIMIT)
        return err_set(e, TX_EREFUSED, "a snapshot has at most %d connections", BRANCH_LIMIT);
    for (size_t i = 0; i < s->n; i++)
        if (s->conns[i].conn == conn)
            return err_set(e, TX_EINVAL, "%s: the connection was added already, for %s", resource,
                           s->conns[i].resource);
    return check_closed(s, e);
}

/* Checks that the connection leads to the database that the resource's agent serves. Commits are paused by
 * resource name, which would not protect another database or a lagging replica. */
static int check_database(struct tx_client *client, struct snapshot_conn *p, struct tx_error *e)
{
    char served[IDENTITY_LIMIT + 1];
    int rc = check_conn_idle(p, e);

    if (rc == TX_OK)
        rc = conns_run(p, 1, SNAPSHOT_IDENTIFY, client->commit_timeout_ms, e);
    if (rc != TX_OK || !identify_connection_mismatch(client, p->resource, p->identity, served))
        return rc;
    return err_set(
        e, TX_EINVAL,
        "%s: the connection leads to another server or database than the %.60s that the agent serves "
        "under this name; add it under its own resource's name",
        p->resource, identity_name(served));
}

int snapshot_add_conn(tx_snapshot *s, const char *resource, const struct snapshot_driver *driver, void *conn,
                      struct tx_error *e)
{
    struct snapshot_conn p = {.driver = driver, .conn = conn};
    int rc = check_new_conn(s, resource, conn, e);

    if (rc != TX_OK)
        return rc;
    strcpy(p.resource, resource);
    p.query = calloc(1, driver->query_size);
    rc = p.query != NULL ? check_database(s->client, &p, e) : err_set(e, TX_ENOMEM, "out of memory");
    if (rc == TX_OK)
        s->conns[s->n++] = p;
    else
        free(p.query);
    return rc;
}

/* opening and closing */

static int run_everywhere(tx_snapshot *s, enum snapshot_op op, struct tx_error *e)
{
    return conns_run(s->conns, s->n, op, s->client->commit_timeout_ms, e);
}

static int take_while_paused(tx_snapshot *s, struct tx_error *e)
{
    const char *resources[BRANCH_LIMIT] = {NULL};
    struct snapshot_pause pause;
    int rc, ended;

    for (size_t i = 0; i < s->n; i++)
        resources[i] = s->conns[i].resource;
    rc = snapshot_pause_begin(&pause, s->client, resources, s->n, e);
    if (rc != TX_OK)
        return rc;
    rc = run_everywhere(s, SNAPSHOT_TAKE, e);
    ended = snapshot_pause_end(&pause, rc == TX_OK ? e : NULL);
    return rc == TX_OK ? ended : rc;
}

static int snapshot_try_open(tx_snapshot *s, struct tx_error *e)
{
    int rc = s->n > 0 ? check_closed(s, e) : err_set(e, TX_EINVAL, "it has no connections; add them first");

    for (size_t i = 0; i < s->n && rc == TX_OK; i++)
        rc = check_conn_idle(&s->conns[i], e);
    if (rc != TX_OK)
        return rc;
    rc = run_everywhere(s, SNAPSHOT_BEGIN, e);
    if (rc == TX_OK)
        rc = take_while_paused(s, e);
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
        free(s->conns[i].query);
    free(s);
}
