/* client_holds: see client_holds.h. */
#include "coordinator/leader/client_holds.h"

#include <stdlib.h>

#include "coordinator/leader/hold.h"

enum {
    CLIENT_HOLD_LIMIT = HOLD_LIMIT / 2, /* limit for clients; the other half is kept for operators */
    /* Ended holds stay until there are this many, so that a late duplicate does not pause commits again. */
    CLIENT_HOLD_MEMORY = 1024,
};

struct client_hold {
    uint64_t token;
    struct leader *leader;
    uint64_t id; /* from hold_begin(); 0 once the hold has ended with `result` */
    /* ◆ The last log index when the hold became ready; 0: not yet. A duplicate request can begin a second hold
     * under the same token at another leader. The second has another index, so it cannot confirm the first. */
    uint64_t index;
    bool is_released;
    struct tx_error result;
    struct reply_to to;
    UT_hash_handle hh;
};

static void reply_held(struct leader *ld, const struct reply_to *to, int code, const char *text, uint64_t index)
{
    const struct wire_message m = {.type = WIRE_HELD, .held = {code, code != TX_OK ? text : NULL, index}};

    leader_reply(ld, to, &m);
}

static void reply_state(const struct client_hold *c, const struct reply_to *to)
{
    reply_held(c->leader, to, c->result.code, c->result.msg, c->index);
}

static void on_hold_event(void *arg, enum hold_event event, const struct tx_error *e)
{
    struct client_hold *c = arg;
    bool is_awaited = c->index == 0 || c->is_released;

    if (event == HOLD_READY) {
        c->index = c->leader->holds.applied_index;
    } else {
        c->id = 0;
        c->leader->holds.n_of_clients--;
    }
    if (e != NULL)
        c->result = *e;
    if (is_awaited)
        reply_state(c, &c->to);
}

static void client_hold_free(struct leader *ld, struct client_hold *c)
{
    HASH_DEL(ld->holds.of_clients, c);
    free(c);
}

static void forget_oldest_ended(struct leader *ld)
{
    struct client_hold *c = ld->holds.of_clients;

    while (c != NULL && c->id != 0)
        c = c->hh.next;
    if (c != NULL)
        client_hold_free(ld, c);
}

/* A misspelled resource name must fail: the hold would not cover that database. */
static int check_hold(const struct leader *ld, const struct wire_hold *m, struct tx_error *e)
{
    for (size_t i = 0; i < m->n_resources; i++)
        if (ledger_get_resource(ld->ledger, m->resources[i]) == NULL)
            return err_set(e, TX_ENOTFOUND, "no resource %s: correct the name, or start its agent",
                           m->resources[i]);
    if (ld->holds.n_of_clients >= CLIENT_HOLD_LIMIT)
        return err_set(e, TX_EBUSY, "applications are opening %d snapshots, and that is the limit",
                       CLIENT_HOLD_LIMIT);
    return TX_OK;
}

static void client_hold_begin(struct leader *ld, const struct reply_to *from, const struct wire_hold *m)
{
    struct client_hold *c = leader_alloc(1, sizeof *c);
    const struct hold_request request = {.strength = HOLD_FINISHED,
                                         .n_resources = m->n_resources,
                                         .resources = m->resources,
                                         .on_event = on_hold_event,
                                         .arg = c};
    struct tx_error e;

    *c = (struct client_hold){.token = m->token, .leader = ld, .to = *from};
    if (check_hold(ld, m, &e) != TX_OK || hold_begin(ld, ld->now, &request, &c->id, &e) != TX_OK) {
        leader_reply_error(ld, from, e.code, "%s", e.msg);
        free(c);
        return;
    }
    ld->holds.n_of_clients++;
    HASH_ADD(hh, ld->holds.of_clients, token, sizeof c->token, c);
    if (HASH_COUNT(ld->holds.of_clients) > CLIENT_HOLD_MEMORY)
        forget_oldest_ended(ld);
}

/* Cancels the hold of a client that has given up or has used another leader's hold. `c` may be NULL. */
static void client_hold_cancel(struct leader *ld, struct client_hold *c, const struct reply_to *from)
{
    struct tx_error e;

    err_set(&e, TX_ENOTLEADER, "the leader changed while commits were held");
    if (c != NULL && c->id != 0) {
        hold_cancel(ld, c->id);
        on_hold_event(c, HOLD_FAILED, &e);
    }
    reply_held(ld, from, e.code, e.msg, 0);
}

static void client_hold_release(struct leader *ld, struct client_hold *c, const struct reply_to *from,
                                uint64_t index)
{
    if (c == NULL || index == 0 || index != c->index) {
        client_hold_cancel(ld, c, from);
    } else if (c->id == 0) {
        reply_state(c, from);
    } else {
        c->to = *from;
        c->is_released = true;
        hold_release(ld, c->id);
    }
}

void client_holds_request(struct leader *ld, const struct caller *caller, const struct reply_to *from,
                          const struct wire_hold *m)
{
    struct client_hold *c;

    HASH_FIND(hh, ld->holds.of_clients, &m->token, sizeof m->token, c);
    if (caller->key != NULL && !grant_has(ld->options.snapshot_clients, caller->name))
        leader_reply_error(ld, from, TX_EDENIED,
                           "client \"%s\" may not open snapshots, which pause commits; add its name to "
                           "snapshot_clients on every coordinator",
                           caller->name);
    else if (m->n_resources == 0)
        client_hold_release(ld, c, from, m->index);
    else if (c == NULL)
        client_hold_begin(ld, from, m);
    else if (c->id != 0 && c->index == 0)
        c->to = *from;
    else
        reply_state(c, from);
}

void client_holds_clear(struct leader *ld)
{
    struct client_hold *c, *next;

    HASH_ITER(hh, ld->holds.of_clients, c, next)
    {
        client_hold_free(ld, c);
    }
    ld->holds.n_of_clients = 0;
}
