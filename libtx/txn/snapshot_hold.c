/* snapshot_hold: see snapshot_hold.h. */
#include "libtx/txn/snapshot_hold.h"

#include <sys/random.h>

static int hold_ask(struct snapshot_hold *h, const char *const *resources, size_t n, struct tx_error *e)
{
    const struct wire_message m = {.type = WIRE_HOLD, .hold = {h->token, h->index, n, resources}}, *reply;
    uint64_t deadline_ms = call_now_ms() + h->client->commit_timeout_ms;
    struct call call;
    int rc = call_sync(&call, h->client->calls, &m, NULL, WIRE_HELD, deadline_ms, &reply, e);

    if (rc == TX_EPROTO)
        err_wrap(e, rc, "the coordinator may be too old for snapshots, upgrade it");
    else if (rc == TX_OK && reply->held.code != TX_OK)
        rc = err_set(e, reply->held.code, "%s", reply->held.text);
    else if (rc == TX_OK)
        h->index = reply->held.index;
    call_end(&call);
    return rc;
}

/* Cancels the hold without waiting for an answer. If the message is lost, the hold ends at the leader's time
 * limit. */
static void hold_give_up(const struct snapshot_hold *h)
{
    const struct wire_message m = {.type = WIRE_HOLD, .hold = {.token = h->token}};
    struct call call;

    if (call_start(&call, h->client->calls, NULL, &m, NULL, WIRE_HELD, UINT64_MAX, NULL) == TX_OK)
        call_end(&call);
}

int snapshot_hold_begin(struct snapshot_hold *h, struct tx_client *client, const char *const *resources,
                        size_t n, struct tx_error *e)
{
    int rc;

    *h = (struct snapshot_hold){.client = client};
    if (getrandom(&h->token, sizeof h->token, 0) != sizeof h->token)
        return err_set(e, TX_EIO, "no random numbers from the system");
    rc = hold_ask(h, resources, n, e);
    if (rc == TX_ETIMEOUT || rc == TX_EPROTO) /* an old follower may refuse a hold that the leader has taken */
        hold_give_up(h);
    return rc;
}

int snapshot_hold_end(struct snapshot_hold *h, struct tx_error *e)
{
    return hold_ask(h, NULL, 0, e);
}
