/* call_parts: the client's side of wire_part.h: which message a call sends next, and what an answer changes.
 * All parts of a call carry the same request number, so only key and offset identify an answer. */
#include <stdlib.h>
#include <string.h>

#include "libtx/client/call_inside.h"

void call_begin_parts(struct call *c, const struct wire_message *m)
{
    const struct wire_exec *x = &m->exec;

    if (m->type != WIRE_EXEC_BINARY || c->request.len <= PART_BYTES)
        return;
    c->part.kind = PART_RUN;
    c->part.key = (struct part_key){x->id, x->branch, x->number, (uint32_t)c->request.len, 0};
}

bool call_carries_part(const struct call *c)
{
    return c->part.kind == PART_PUT || c->part.kind == PART_GET;
}

static int call_send_part(const struct call *c, struct peer *p, const struct wire_part *part)
{
    struct buf out;
    int rc;

    buf_init(&out);
    rc = part_encode(wire_version_of(c->request.data, c->request.len), part, &out);
    if (rc == TX_OK)
        rc = channel_send(&p->channel, c->id, out.data, out.len);
    buf_release(&out);
    return rc;
}

int call_transmit(const struct call *c, struct peer *p)
{
    struct wire_part part = c->part;

    /* A request that was rewritten in an older version may no longer match key.total; then it is sent whole. */
    if (part.kind == PART_NONE || (part.kind != PART_GET && part.key.total != c->request.len))
        return channel_send(&p->channel, c->id, c->request.data, c->request.len);
    if (part.kind == PART_PUT)
        part.bytes = c->request.data + part.offset;
    return call_send_part(c, p, &part);
}

void call_drop_parts(const struct call *c)
{
    const struct wire_part drop = {.kind = PART_DROP, .key = c->part.key};

    if (call_carries_part(c))
        (void)call_send_part(c, c->agent, &drop);
}

/* Returns the step that follows a PART_HAVE. */
static struct wire_part part_after(const struct wire_part *have)
{
    return (struct wire_part){
        .kind = have->offset < have->key.total ? PART_PUT : PART_RUN, .key = have->key, .offset = have->offset};
}

/* Returns false for a duplicate answer. Acting on one would send every later part twice. */
bool call_awaits_part(const struct call *c, const struct wire_part *answer)
{
    bool same = part_key_equal(&c->part.key, &answer->key);

    switch (answer->kind) {
    case PART_HAVE:
        return same && (c->part.kind == PART_PUT ? answer->offset != c->part.offset
                                                 : answer->offset < answer->key.total);
    case PART_FULL:
        return same && c->part.kind == PART_PUT;
    case PART_OFFER:
        return c->want == WIRE_ROWS && c->part.kind != PART_GET;
    case PART_DATA:
        return same && answer->offset == c->part.offset;
    default:
        return false;
    }
}

bool call_apply_part(struct call *c, const struct wire_part *answer)
{
    switch (answer->kind) {
    case PART_HAVE:
        c->part = part_after(answer);
        return true;
    case PART_OFFER:
        c->part = (struct wire_part){.kind = PART_GET, .key = answer->key};
        c->fetched = malloc(answer->key.total);
        return c->fetched != NULL;
    case PART_DATA:
        memcpy(c->fetched + answer->offset, answer->bytes, part_len(answer));
        c->part.offset += part_len(answer);
        return true;
    default:
        c->part = (struct wire_part){.kind = PART_NONE};
        return true;
    }
}
