/* replog_internal: small helpers that all parts of replog use: fatal errors, abandoned proposals, and the list
 * of members. */
#include "coordinator/raft/replog_internal.h"

#include <stdlib.h>

enum { COMPLAIN_MS = 60000 };

void replog_die(struct replog *r, const struct tx_error *e)
{
    if (r->fatal)
        return;
    r->fatal = true;
    uv_timer_stop(&r->timer);
    uv_idle_stop(&r->turn);
    r->cb.fatal(r->cb.ctx, e);
}

void replog_die_no_memory(struct replog *r)
{
    struct tx_error e;

    err_set(&e, TX_ENOMEM, "out of memory");
    replog_die(r, &e);
}

void replog_die_raft(struct replog *r, int rv, const char *what)
{
    struct tx_error e;

    err_set(&e, rv == RAFT_NOMEM ? TX_ENOMEM : TX_EIO, "%s: %s (%s)", what, raft_strerror(rv),
            raft_errmsg(&r->raft));
    replog_die(r, &e);
}

uint64_t replog_unapplied(const struct replog *r)
{
    return r->applied < r->log.first ? r->log.first : r->applied + 1;
}

void replog_give_up(struct replog *r)
{
    struct replog_entry *e;
    replog_propose_cb cb;

    for (uint64_t i = replog_unapplied(r); i <= log_cache_last(&r->log); i++) {
        e = log_cache_at(&r->log, i);
        cb = e->cb;
        e->cb = NULL;
        if (cb != NULL)
            cb(e->arg, REPLOG_UNKNOWN, 0);
    }
}

int replog_reserve(struct replog *r, size_t n)
{
    struct raft_entry *batch;
    struct wal_entry *wal_batch;

    if (n <= r->batch_cap)
        return 0;
    batch = realloc(r->batch, 2 * n * sizeof *batch);
    if (batch != NULL)
        r->batch = batch;
    wal_batch = realloc(r->wal_batch, 2 * n * sizeof *wal_batch);
    if (wal_batch != NULL)
        r->wal_batch = wal_batch;
    if (batch == NULL || wal_batch == NULL)
        return TX_ENOMEM;
    r->batch_cap = 2 * n;
    return 0;
}

int replog_decode_config(const struct buf *config, struct raft_configuration *out)
{
    struct raft_buffer b = {.base = config->data, .len = config->len};

    return raft_configuration_decode(&b, out);
}

const struct raft_server *replog_find_server(const struct replog *r, uint64_t id)
{
    const struct raft_configuration *c = &r->raft.configuration;

    for (unsigned i = 0; i < c->n; i++) {
        if (c->servers[i].id == id)
            return &c->servers[i];
    }
    return NULL;
}

size_t replog_list_members(const struct replog *r, struct replog_member *out, size_t cap)
{
    const struct raft_configuration *c = &r->raft.configuration;
    raft_index match;
    size_t n = 0;

    for (; n < c->n && n < cap; n++) {
        out[n] = (struct replog_member){.id = c->servers[n].id,
                                        .address = c->servers[n].address,
                                        .voter = c->servers[n].role == RAFT_VOTER};
        if (r->leading_term != 0 && raft_match_index(&r->raft, out[n].id, &match) == 0)
            out[n].match_index = match;
    }
    return n;
}

bool replog_may_warn(struct replog *r, uint64_t from)
{
    uint64_t now = uv_now(r->loop), *last = &r->warned_ms[from % REPLOG_MESSAGE_NODES];

    if (*last != 0 && now - *last < COMPLAIN_MS)
        return false;
    *last = now;
    return true;
}
