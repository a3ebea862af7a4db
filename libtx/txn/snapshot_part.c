/* snapshot_part: see snapshot_part.h. */
#include "libtx/txn/snapshot_part.h"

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

int snapshot_parts_run(struct snapshot_part *parts, size_t n, enum snapshot_op op, unsigned timeout_ms,
                       struct tx_error *e)
{
    uint64_t deadline_ms = call_now_ms() + timeout_ms;
    struct pollfd fds[BRANCH_LIMIT];
    size_t running;
    int rc = TX_OK;

    for (size_t i = 0; i < n; i++)
        part_start(&parts[i], op);
    while ((running = parts_step(parts, n, op, fds)) > 0 && call_now_ms() < deadline_ms)
        (void)poll(fds, running, calls_poll_ms(deadline_ms));
    for (struct snapshot_part *p = parts; p < parts + n; p++) {
        if (p->is_running)
            part_abandon(p, timeout_ms);
        if (rc == TX_OK && p->error.code != TX_OK)
            rc = err_set(e, p->error.code, "%s: %s", p->resource, p->error.msg);
    }
    return rc;
}
