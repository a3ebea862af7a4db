/* client_pause: maps clients' tokens to commit pauses, and answers duplicate requests. */
#include "coordinator/leader/pause/client_pause.h"

#include <stdlib.h>

#include "coordinator/leader/pause/commit_pause.h"
#include "libtx/shared/db/kind.h"

enum {
    CLIENT_PAUSE_LIMIT = PAUSE_LIMIT / 2, /* limit for clients; the other half is kept for operators */
    /* Ended pauses stay until there are this many, so that a late duplicate does not pause commits again. */
    CLIENT_PAUSE_MEMORY = 1024,
};

struct client_pause {
    uint64_t token;
    struct leader *leader;
    uint64_t id; /* from commit_pause_begin(); 0 once the pause has ended with `result` */
    /* ◆ The last log index when the pause became ready; 0: not yet. A duplicate request can begin a second
     * pause under the same token at another leader. The second has another index, so it cannot confirm the
     * first. */
    uint64_t index;
    bool is_released;
    struct tx_error result;
    struct reply_to to;
    UT_hash_handle hh;
};

struct client_pauses {
    struct client_pause *by_token; /* oldest first */
    size_t n_running;              /* those that have not ended */
};

static void reply_paused(struct leader *ld, const struct reply_to *to, int code, const char *text,
                         uint64_t index)
{
    const struct wire_message m = {.type = WIRE_PAUSED, .paused = {code, code != TX_OK ? text : NULL, index}};

    leader_reply(ld, to, &m);
}

static void reply_state(const struct client_pause *c, const struct reply_to *to)
{
    reply_paused(c->leader, to, c->result.code, c->result.msg, c->index);
}

static void on_pause_event(void *arg, enum commit_pause_event event, const struct tx_error *e)
{
    struct client_pause *c = arg;
    bool is_awaited = c->index == 0 || c->is_released;

    if (event == PAUSE_READY) {
        c->index = c->leader->applied_index;
    } else {
        c->id = 0;
        c->leader->client_pauses->n_running--;
    }
    if (e != NULL)
        c->result = *e;
    if (is_awaited)
        reply_state(c, &c->to);
}

static void client_pause_free(struct leader *ld, struct client_pause *c)
{
    HASH_DEL(ld->client_pauses->by_token, c);
    free(c);
}

static void forget_oldest_ended(struct leader *ld)
{
    struct client_pause *c = ld->client_pauses->by_token;

    while (c != NULL && c->id != 0)
        c = c->hh.next;
    if (c != NULL)
        client_pause_free(ld, c);
}

/* Refuses an unknown resource, because with a misspelled name the pause would not cover that database. */
static int check_request(const struct leader *ld, const struct wire_pause *m, struct tx_error *e)
{
    for (size_t i = 0; i < m->n_resources; i++) {
        const struct ledger_resource *r = ledger_get_resource(ld->ledger, m->resources[i]);
        const struct resource_kind *k;

        if (r == NULL)
            return err_set(e, TX_ENOTFOUND, "no resource %s: correct the name, or start its agent",
                           m->resources[i]);
        k = kind_get(r->kind);
        if (k->is_broker)
            return err_set(e, TX_EINVAL, "%s is a message broker, and has no snapshots; leave it out", r->name);
        if (k->commits_last && !k->has_snapshots)
            return err_set(e, TX_EINVAL, "%s is a %s resource, and %s has no snapshots; leave it out", r->name,
                           k->title, k->title);
    }
    if (ld->client_pauses->n_running >= CLIENT_PAUSE_LIMIT)
        return err_set(e, TX_EBUSY, "applications are opening %d snapshots, and that is the limit",
                       CLIENT_PAUSE_LIMIT);
    return TX_OK;
}

static void client_pause_begin(struct leader *ld, const struct reply_to *from, const struct wire_pause *m)
{
    struct client_pause *c = leader_alloc(1, sizeof *c);
    const struct commit_pause_request request = {.strength = PAUSE_FINISHED,
                                                 .n_resources = m->n_resources,
                                                 .resources = m->resources,
                                                 .on_event = on_pause_event,
                                                 .arg = c};
    struct tx_error e;

    *c = (struct client_pause){.token = m->token, .leader = ld, .to = *from};
    if (check_request(ld, m, &e) != TX_OK || commit_pause_begin(ld, ld->now, &request, &c->id, &e) != TX_OK) {
        leader_reply_error(ld, from, e.code, "%s", e.msg);
        free(c);
        return;
    }
    ld->client_pauses->n_running++;
    HASH_ADD(hh, ld->client_pauses->by_token, token, sizeof c->token, c);
    if (HASH_COUNT(ld->client_pauses->by_token) > CLIENT_PAUSE_MEMORY)
        forget_oldest_ended(ld);
}

/* Cancels the pause of a client that has given up or has used another leader's pause. `c` may be NULL. */
static void client_pause_cancel(struct leader *ld, struct client_pause *c, const struct reply_to *from)
{
    struct tx_error e;

    err_set(&e, TX_ENOTLEADER, "the leader changed while commits were held");
    if (c != NULL && c->id != 0) {
        commit_pause_cancel(ld, c->id);
        on_pause_event(c, PAUSE_FAILED, &e);
    }
    reply_paused(ld, from, e.code, e.msg, 0);
}

static void client_pause_release(struct leader *ld, struct client_pause *c, const struct reply_to *from,
                                 uint64_t index)
{
    if (c == NULL || index == 0 || index != c->index) {
        client_pause_cancel(ld, c, from);
    } else if (c->id == 0) {
        reply_state(c, from);
    } else {
        c->to = *from;
        c->is_released = true;
        commit_pause_release(ld, c->id);
    }
}

void client_pause_request(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                          const struct wire_pause *m)
{
    struct client_pause *c;

    HASH_FIND(hh, ld->client_pauses->by_token, &m->token, sizeof m->token, c);
    if (sender->key != NULL && !grant_has(ld->options.snapshot_clients, sender->name))
        leader_reply_error(ld, from, TX_EDENIED,
                           "client \"%s\" may not open snapshots, which pause commits; add its name to "
                           "snapshot_clients on every coordinator",
                           sender->name);
    else if (m->n_resources == 0)
        client_pause_release(ld, c, from, m->index);
    else if (c == NULL)
        client_pause_begin(ld, from, m);
    else if (c->id != 0 && c->index == 0)
        c->to = *from;
    else
        reply_state(c, from);
}

static void client_pause_clear(struct leader *ld, bool notify)
{
    struct client_pause *c, *next;

    (void)notify;
    HASH_ITER(hh, ld->client_pauses->by_token, c, next)
    {
        client_pause_free(ld, c);
    }
    ld->client_pauses->n_running = 0;
}

const struct leader_part client_pause_part = {
    PART_STATE(client_pauses),
    .clear = client_pause_clear,
};
