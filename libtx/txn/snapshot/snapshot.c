/* snapshot: reads of several databases as of one moment. See libtx.h and docs/guide/locks.md. */
#include "libtx/txn/snapshot/snapshot.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "libtx/shared/db/identity.h"
#include "libtx/txn/requests/identify.h"
#include "libtx/txn/snapshot/snapshot_pause.h"
#include "libtx/txn/snapshot/snapshot_step.h"

enum { SNAPSHOT_TRIES = 5 /* a try fails if the leader changes, or an operator commits a transaction */ };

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

void snapshot_round_start(struct snapshot_round *r)
{
    r->deadline_ms = clock_now_ms() + r->timeout_ms;
    for (size_t i = 0; i < r->n; i++) {
        r->conns[i].deadline_ms = r->deadline_ms;
        conn_start(&r->conns[i], r->op);
    }
}

static void conn_time_out(struct snapshot_conn *p, unsigned timeout_ms)
{
    p->driver->abandon(p);
    p->is_running = false;
    err_set(&p->error, TX_ETIMEOUT, "no answer within %u ms (the commit timeout); open a new connection",
            timeout_ms);
}

size_t snapshot_round_step(const struct snapshot_round *r, struct pollfd fds[BRANCH_LIMIT])
{
    size_t running = 0;

    for (struct snapshot_conn *p = r->conns; p < r->conns + r->n; p++) {
        p->is_running = p->is_running && !p->driver->step(p, r->op, &fds[running]);
        if (p->is_running && clock_now_ms() >= r->deadline_ms)
            conn_time_out(p, r->timeout_ms);
        running += p->is_running;
    }
    return running;
}

static void round_run(struct snapshot_round *r)
{
    struct pollfd fds[BRANCH_LIMIT];
    size_t running;

    snapshot_round_start(r);
    while ((running = snapshot_round_step(r, fds)) > 0)
        (void)poll(fds, running, MIN(rpcs_poll_ms(r->deadline_ms), DRIVER_REREAD_MS));
}

/* Runs the operation on these connections at once, and returns the first error with its resource's name.
 * TX_ESTATEMENT goes before other errors, because it can mean that the application has read wrong data. */
static int conns_run(tx_snapshot *s, struct snapshot_conn *conns, size_t n, enum snapshot_op op,
                     struct tx_error *e)
{
    struct snapshot_round r = {.conns = conns, .n = n, .op = op, .timeout_ms = s->client->commit_timeout_ms};
    int rc = TX_OK;

    if (s->steps != NULL)
        snapshot_steps_run(s->steps, &r);
    else
        round_run(&r);
    for (const struct snapshot_conn *p = conns; p < conns + n && rc != TX_ESTATEMENT; p++) {
        if (p->error.code == TX_ESTATEMENT || (rc == TX_OK && p->error.code != TX_OK))
            rc = err_set(e, p->error.code, "%s: %s", p->resource, p->error.msg);
    }
    return rc;
}

static int run_everywhere(tx_snapshot *s, enum snapshot_op op, struct tx_error *e)
{
    return conns_run(s, s->conns, s->n, op, e);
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
        return err_set(e, TX_EINVAL, "the snapshot is open; close it first");
    return client_check_process(s->client, e);
}

static int check_blocking(const tx_snapshot *s, struct tx_error *e)
{
    if (s->steps == NULL)
        return TX_OK;
    return err_set(e, TX_EINVAL,
                   "the snapshot is step-wise; use tx_snapshot_add(), tx_snapshot_start_open() and "
                   "tx_snapshot_start_close()");
}

static int check_conn_idle(const struct snapshot_conn *p, struct tx_error *e)
{
    int rc = p->driver->check_idle != NULL ? p->driver->check_idle(p->conn, e) : TX_OK;

    return rc == TX_OK ? rc : err_wrap(e, rc, "%s", p->resource);
}

/* Adding connections */

int snapshot_check_add(const tx_snapshot *s, const char *resource, struct tx_error *e)
{
    if (resource == NULL || !wire_name_valid(resource))
        return err_set(e, TX_EINVAL, "a resource's name has 1 to %d of a-z A-Z 0-9 _ . -", NAME_LIMIT);
    if (s->n == BRANCH_LIMIT)
        return err_set(e, TX_EREFUSED, "a snapshot has at most %d connections", BRANCH_LIMIT);
    return check_closed(s, e);
}

static int check_new_conn(const tx_snapshot *s, const char *resource, const void *conn, struct tx_error *e)
{
    int rc = check_blocking(s, e);

    if (rc == TX_OK)
        rc = snapshot_check_add(s, resource, e);
    for (size_t i = 0; i < s->n && rc == TX_OK; i++)
        if (s->conns[i].conn == conn)
            rc = err_set(e, TX_EINVAL, "%s: the connection was added already, for %s", resource,
                         s->conns[i].resource);
    return rc;
}

/* Checks that the connection leads to the database that the resource's agent serves. Commits are paused by
 * resource name, which would not protect another database or a lagging replica. */
static int check_identity(struct tx_client *client, const struct snapshot_conn *p, struct tx_error *e)
{
    char served[IDENTITY_LIMIT + 1];

    if (!identify_connection_mismatch(client, p->resource, p->identity, served))
        return TX_OK;
    if (identify_may_be_switchover(p->identity, served))
        return err_set(e, TX_EBUSY,
                       "%s: the connection leads to another server than the agent's (%.60s); try again after a "
                       "switchover, or else add it under its own resource's name",
                       p->resource, identity_name(served));
    return err_set(
        e, TX_EINVAL,
        "%s: the connection leads to another server or database than the %.60s that the agent serves "
        "under this name; add it under its own resource's name",
        p->resource, identity_name(served));
}

static int check_databases(tx_snapshot *s, struct snapshot_conn *conns, size_t n, struct tx_error *e)
{
    int rc = conns_run(s, conns, n, SNAPSHOT_IDENTIFY, e);

    for (size_t i = 0; i < n && rc == TX_OK; i++)
        rc = check_identity(s->client, &conns[i], e);
    return rc;
}

int snapshot_identify(tx_snapshot *s, struct tx_error *e)
{
    return check_databases(s, s->conns, s->n, e);
}

int snapshot_add_conn(tx_snapshot *s, const char *resource, const struct snapshot_driver *driver, void *conn,
                      struct tx_error *e)
{
    struct snapshot_conn p = {.driver = driver, .conn = conn, .timer = &s->client->expiry_timer};
    int rc = check_new_conn(s, resource, conn, e);

    if (rc != TX_OK)
        return rc;
    strcpy(p.resource, resource);
    p.query = calloc(1, driver->query_size);
    rc = p.query != NULL ? check_conn_idle(&p, e) : err_set(e, TX_ENOMEM, "out of memory");
    if (rc == TX_OK)
        rc = check_databases(s, &p, 1, e);
    if (rc == TX_OK)
        s->conns[s->n++] = p;
    else
        free(p.query);
    return rc;
}

/* Opening and closing */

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

int snapshot_check_open(const tx_snapshot *s, struct tx_error *e)
{
    return s->n > 0 ? check_closed(s, e) : err_set(e, TX_EINVAL, "it has no connections; add them first");
}

static int snapshot_try_open(tx_snapshot *s, struct tx_error *e)
{
    int rc = snapshot_check_open(s, e);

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

int snapshot_take(tx_snapshot *s, struct tx_error *e)
{
    for (int i = 0; i < SNAPSHOT_TRIES; i++) {
        int rc = snapshot_try_open(s, e);

        if (rc != TX_ENOTLEADER && rc != TX_EREFUSED)
            return rc == TX_OK ? rc : err_wrap(e, rc, "open a snapshot");
    }
    return err_wrap(e, TX_EBUSY, "open a snapshot, tried %d times", SNAPSHOT_TRIES);
}

int tx_snapshot_open(tx_snapshot *s, struct tx_error *error)
{
    int rc = check_blocking(s, error);

    return rc == TX_OK ? snapshot_take(s, error) : rc;
}

int snapshot_close(tx_snapshot *s, struct tx_error *e)
{
    int rc = client_check_process(s->client, e), ended;

    if (rc != TX_OK || !s->is_open)
        return rc;
    s->is_open = false;
    rc = run_everywhere(s, SNAPSHOT_VERIFY, e);
    ended = run_everywhere(s, SNAPSHOT_END, rc == TX_OK ? e : NULL);
    return rc == TX_OK ? ended : rc;
}

int tx_snapshot_close(tx_snapshot *s, struct tx_error *error)
{
    int rc = check_blocking(s, error);

    return rc == TX_OK ? snapshot_close(s, error) : rc;
}

void tx_snapshot_free(tx_snapshot *s)
{
    if (s == NULL)
        return;
    if (s->steps != NULL)
        snapshot_steps_free(s);
    else if (s->is_open && client_check_process(s->client, NULL) == TX_OK)
        (void)run_everywhere(s, SNAPSHOT_END, NULL);
    for (size_t i = 0; i < s->n; i++)
        free(s->conns[i].query);
    free(s);
}
