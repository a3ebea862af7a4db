/* silence: notices that a pool's server, one of its addresses or a connection has stopped answering. */
#include <stdio.h>

#include "participant/rm/login.h"
#include "participant/rm/pool_internal.h"

#define POOL_SILENT_TEXT "connection lost: the server, or a proxy in front of it, does not answer"

static bool pool_may_probe_by_login(const struct rm_pool *p)
{
    return rm_pool_has_room_for_trial(p) && !rm_pool_pauses(p);
}

/* Remembers a "no", because the driver may begin a DNS look-up, and each tick would repeat that. */
static bool conn_has_several_addresses(struct rm_conn *c)
{
    const struct rm_pool_ops *ops = c->pool->ops;

    if (!c->has_one_address)
        c->has_one_address = ops->has_several_addresses == NULL || !ops->has_several_addresses(c);
    return !c->has_one_address;
}

/* Whether the server leaves a probe unanswered, and another address may have taken over. */
static bool pool_suspects_failover(const struct rm_pool *p, uint64_t now)
{
    for (struct rm_conn *c = p->conns; c != NULL; c = c->next) {
        if (c->state == RM_CONN_CLEANING && now - c->since_ms >= RM_UNANSWERED_MS && p->heard_ms <= c->since_ms)
            return conn_has_several_addresses(c);
    }
    return false;
}

/* Busy connections may be silent because they wait for locks or for a standby. If there are no others, only a
 * new connection shows whether the server is alive. That one may exceed the pool's limit for a moment. */
static void pool_probe(struct rm_pool *p)
{
    struct rm_conn *c = rm_pool_find_idle(p, NULL);
    bool is_quiet = rm_pool_now(p) - p->heard_ms >= RM_PROBE_MS;

    p->probed_ms = rm_pool_now(p);
    rm_resolve_again(p);
    if (c != NULL) {
        rm_conn_enter(c, RM_CONN_CLEANING);
        p->ops->probe(c);
    } else if (is_quiet && pool_may_probe_by_login(p)) {
        rm_pool_dial(p, RM_FOR_WORK, (struct dial){0});
    }
}

static bool conn_is_overdue(const struct rm_conn *c, uint64_t now)
{
    if (c->state == RM_CONN_OPENING || c->state == RM_CONN_CLEANING)
        return now - c->since_ms >= RM_CONNECT_TIMEOUT_MS;
    return c->op != NULL && c->op->deadline_ms != 0 && now >= c->op->deadline_ms;
}

/* Whether a login, cleaning or probe has timed out, and the server has sent nothing on any connection since it
 * began. */
static bool pool_is_silent(const struct rm_pool *p, uint64_t now)
{
    for (const struct rm_conn *c = p->conns; c != NULL; c = c->next) {
        /* An answer in the same millisecond counts for a login, which can be that fast. It does not count for
         * cleaning, which begins right after the connection's last answer. Nor does a login that looks for a
         * failover, because a firewall may have forgotten only the old connections. */
        bool has_heard = c->state == RM_CONN_OPENING ? p->heard_ms >= c->since_ms : p->served_ms > c->since_ms;

        if (c->op == NULL && !rm_login_awaits_name(c) && conn_is_overdue(c, now) && !has_heard)
            return true;
    }
    return false;
}

/* Like pool_is_silent(), for a server among several addresses. A login leaves such a server before it times
 * out. */
static bool pool_is_at_silent_address(const struct rm_pool *p, uint64_t now)
{
    const struct rm_conn *c = rm_pool_first_open(p);

    return c != NULL && now - p->heard_ms >= RM_PROBE_MS + RM_CONNECT_TIMEOUT_MS &&
           dial_was_silent(&c->dial.present);
}

/* Whether the address of this login has answered an open connection since the login began. */
static bool pool_hears_from(const struct rm_pool *p, const struct rm_conn *login)
{
    const struct rm_conn *c = rm_pool_first_open(p);

    return c != NULL && p->heard_ms >= login->since_ms && dial_is_at(&login->dial, &c->dial.present);
}

/* Moves logins on from silent addresses. The next address gets the whole time limit. */
static void pool_end_turns(struct rm_pool *p, uint64_t now)
{
    for (struct rm_conn *c = p->conns; c != NULL; c = c->next) {
        if (c->state != RM_CONN_OPENING || c->broken || rm_login_awaits_name(c))
            continue;
        if (c->fd >= 0 && dial_end_turn(&c->dial, c->fd, now))
            c->since_ms = c->dialed_ms = now;
        else if (conn_is_overdue(c, now) && !pool_hears_from(p, c))
            dial_give_up(&c->dial);
    }
}

static void pool_watch(struct rm_pool *p, uint64_t now)
{
    if (p->options.gate == NULL || !p->up)
        return;
    if (pool_is_silent(p, now) || pool_is_at_silent_address(p, now)) {
        rm_pool_reset(p, POOL_SILENT_TEXT);
        rm_queue_reject_all(&p->queue, TX_EUNREACHABLE);
    } else if (now - p->probed_ms >= RM_PROBE_MS) {
        pool_probe(p);
    } else if (pool_may_probe_by_login(p) && pool_suspects_failover(p, now)) {
        rm_pool_dial(p, RM_FOR_FAILOVER, (struct dial){.pace = DIAL_QUICK});
    }
}

void rm_silence_watch(struct rm_pool *p, uint64_t now)
{
    pool_end_turns(p, now);
    pool_watch(p, now);
    for (struct rm_conn *c = p->conns; c != NULL; c = c->next)
        c->broken = c->broken || conn_is_overdue(c, now);
}

void rm_silence_explain(const struct rm_conn *c, char why[TEXT_LIMIT + 1])
{
    const struct rm_pool *p = c->pool;
    bool is_late_login = c->state == RM_CONN_OPENING && conn_is_overdue(c, rm_pool_now(p));

    if (is_late_login && rm_login_awaits_name(c))
        snprintf(why, TEXT_LIMIT + 1, "connection lost: the DNS look-up of %.180s has timed out",
                 p->host[0] != '\0' ? p->host : "its host name");
    else if (is_late_login && c->dial.present.host[0] != '\0')
        snprintf(why, TEXT_LIMIT + 1, "connection lost: the login at %s port %u has timed out",
                 c->dial.present.host, c->dial.present.port);
    else
        snprintf(why, TEXT_LIMIT + 1, "connection lost");
}
