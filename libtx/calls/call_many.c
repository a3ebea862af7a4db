/* call_many: lets several calls share one message (see call.h).
 *
 * This is like the log's group commit, one step earlier. The first request goes at once, and the others gather
 * while its message is under way. So under load, fewer threads wake up per request, both here and at the
 * coordinator.
 */
#include "libtx/calls/call_inside.h"
#include "libtx/shared/wire/wire_many.h"

/* If a message has no answer after this time, the others wait for it no longer. */
enum { GATHER_MS = 20 };

uint32_t calls_number(struct calls *cs)
{
    cs->last_id = cs->last_id % 0x7fffffff + 1;
    return cs->last_id;
}

/* Excludes requests that take long to answer: those that wait for votes of remote branches, or for completion.
 */
bool call_is_joint(const struct wire_message *m)
{
    bool direct = m->type == WIRE_DECIDE && m->decide.wait == WAIT_DECIDED;

    for (size_t i = 0; direct && i < m->decide.n_branches; i++)
        direct = m->decide.branches[i].kind == BRANCH_DIRECT;
    return direct;
}

bool call_gather(struct call *c, struct peer *p, uint64_t now)
{
    if (!c->joint || c->request.len > MANY_BYTES_LIMIT / 4)
        return false;
    if (p->under_way == 0 || now - p->under_way_ms >= GATHER_MS)
        return false;
    c->at = p;
    c->gathered = true;
    c->again_ms = p->under_way_ms + GATHER_MS;
    TAILQ_INSERT_TAIL(&p->gathered, c, queue);
    return true;
}

/* Puts as many calls as fit into cs->many, and returns their number. */
static size_t put_together(struct calls *cs, struct peer *p)
{
    size_t n = 0;
    struct call *c;

    buf_reset(&cs->many);
    many_begin(&cs->many);
    TAILQ_FOREACH(c, &p->gathered, queue)
    {
        if (n == MANY_LIMIT || cs->many.len + c->request.len > MANY_BYTES_LIMIT)
            break;
        many_add(&cs->many, c->id, c->request.data, c->request.len);
        n++;
    }
    return n;
}

static struct call *take_gathered(struct peer *p)
{
    struct call *c = TAILQ_FIRST(&p->gathered);

    TAILQ_REMOVE(&p->gathered, c, queue);
    c->gathered = false;
    c->at = NULL;
    return c;
}

/* Sends each call by itself, to any peer that is reachable. */
static void send_apart(struct peer *p, uint64_t now)
{
    size_t n = 0;
    struct call *c;

    TAILQ_FOREACH(c, &p->gathered, queue)
    n++;
    while (n-- > 0) {
        c = take_gathered(p);
        call_place(c, p, now);
        waiter_wake(c->waiter); /* its next deadline has changed */
    }
}

void peer_send_gathered(struct calls *cs, struct peer *p, uint64_t now)
{
    uint32_t id = calls_number(cs);
    size_t n;

    p->under_way = 0;
    n = TAILQ_EMPTY(&p->gathered) ? 0 : put_together(cs, p);
    if (n < 2 || cs->many.failed || p->redial ||
        channel_send(&p->channel, id, cs->many.data, cs->many.len) != TX_OK) {
        send_apart(p, now);
        return;
    }
    while (n-- > 0)
        call_sent(take_gathered(p), p, id, now);
}

void calls_take_many(struct calls *cs, struct peer *p, struct channel_message *m, uint64_t now)
{
    struct channel_message one;
    struct many_part part;
    struct many many;
    int rc;

    many_open(&many, m->data, m->len);
    while ((rc = many_next(&many, &part)) == 1) {
        if (channel_part(m, part.data, part.len, &one))
            calls_take(cs, p, &one, part.number, now);
    }
    p->garbled = p->garbled || rc != 0;
    channel_release(m);
}
