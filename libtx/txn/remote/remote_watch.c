/* remote_watch: distinguishes an agent that is gone from one whose answer is merely slow. See remote.h.
 *
 * The watch counts its own checks, not the time. A client that was stopped for a minute has therefore made one
 * check, and does not blame the agent.
 */
#include "libtx/shared/util/err.h"
#include "libtx/txn/remote/remote.h"

enum { SILENT_CHECKS = 12 }; /* an agent counts as lost after this many checks without a sign of life */

void remote_watch_begin(struct remote_link *l)
{
    l->watch = (struct remote_watch){.due_ms = clock_now_ms() + SERVER_PROBE_MS};
}

bool remote_watch_step(struct txn_branch *b, struct tx_error *e)
{
    struct remote_link *l = b->link;
    struct remote_watch *w = &l->watch;
    uint64_t now = clock_now_ms();
    struct agent_signs signs;

    if (now < w->due_ms)
        return false;
    signs = rpcs_probe_agent(b->txn->client->rpcs, l->agent);
    w->due_ms = now + SERVER_PROBE_MS;
    w->silent_checks = signs.is_busy || signs.heard_ms != w->heard_ms ? 0 : w->silent_checks + 1;
    w->heard_ms = signs.heard_ms;
    if (w->silent_checks < SILENT_CHECKS)
        return false;
    err_set(
        e, TX_EUNREACHABLE, "its agent at %s %s for %d s: %s. Run the transaction again, and check the agent",
        server_address(l->agent), signs.is_connected ? "has been silent" : "has been disconnected",
        SILENT_CHECKS * SERVER_PROBE_MS / 1000,
        signs.is_connected ? "it is frozen, or the network is down" : "it has stopped, or the network is down");
    return true;
}
