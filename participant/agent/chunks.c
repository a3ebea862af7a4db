/* chunks: see chunks.h. */
#include "participant/agent/chunks.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct depot_item {
    struct depot_item *next;
    struct part_key key;
    char owner[NAME_LIMIT + 1];
    struct buf message; /* never grows beyond its first capacity */
    uint64_t touched_ms;
};

/* Returns the link that points to the item, or the NULL at the end of the list. */
static struct depot_item **depot_find(struct depot *d, const char *owner, const struct part_key *key)
{
    struct depot_item **link = &d->items;

    while (*link != NULL && !(part_key_equal(&(*link)->key, key) && strcmp((*link)->owner, owner) == 0))
        link = &(*link)->next;
    return link;
}

/* Removes the item from the depot. Returns its message's bytes, which the caller must free(). */
static uint8_t *depot_remove(struct depot *d, struct depot_item **link)
{
    struct depot_item *item = *link;
    uint8_t *data = item->message.data;

    *link = item->next;
    d->bytes -= item->message.cap;
    free(item);
    return data;
}

bool depot_offer(struct depot *d, const char *owner, const struct part_key *key, struct buf *reply,
                 uint64_t now_ms)
{
    struct depot_item *item = d->bytes + reply->cap <= DEPOT_BYTES ? malloc(sizeof *item) : NULL;

    if (item == NULL)
        return false;
    *item = (struct depot_item){.next = d->items, .key = *key, .message = *reply, .touched_ms = now_ms};
    snprintf(item->owner, sizeof item->owner, "%s", owner);
    d->items = item;
    d->bytes += reply->cap;
    buf_init(reply);
    return true;
}

/* Reserves room for the whole statement, so that its later parts always fit. NULL: there is no room. */
static struct depot_item *depot_begin(struct depot *d, const char *owner, const struct part_key *key,
                                      uint64_t now_ms)
{
    struct buf empty = {.data = malloc(key->total), .cap = key->total};

    if (empty.data != NULL && depot_offer(d, owner, key, &empty, now_ms))
        return d->items;
    free(empty.data);
    return NULL;
}

struct wire_part depot_put(struct depot *d, const char *owner, const struct wire_part *p, uint64_t now_ms)
{
    struct depot_item *item = *depot_find(d, owner, &p->key);
    bool begins = item == NULL && p->kind == PART_PUT && p->offset == 0;

    if (begins)
        item = depot_begin(d, owner, &p->key, now_ms);
    if (item == NULL)
        return (struct wire_part){.kind = begins ? PART_FULL : PART_HAVE, .key = p->key};
    if (p->kind == PART_PUT && p->offset == item->message.len)
        buf_put_bytes(&item->message, p->bytes, part_len(p));
    item->touched_ms = now_ms;
    return (struct wire_part){.kind = PART_HAVE, .key = p->key, .offset = (uint32_t)item->message.len};
}

uint8_t *depot_take(struct depot *d, const char *owner, const struct part_key *key)
{
    struct depot_item **link = depot_find(d, owner, key);

    return *link != NULL && (*link)->message.len == key->total ? depot_remove(d, link) : NULL;
}

bool depot_get(struct depot *d, const char *owner, struct wire_part *p, uint64_t now_ms)
{
    struct depot_item *item = *depot_find(d, owner, &p->key);

    if (item == NULL)
        return false;
    item->touched_ms = now_ms;
    p->kind = PART_DATA;
    p->bytes = item->message.data + p->offset;
    return true;
}

void depot_drop(struct depot *d, const char *owner, const struct part_key *key)
{
    struct depot_item **link = depot_find(d, owner, key);

    if (*link != NULL)
        free(depot_remove(d, link));
}

void depot_expire(struct depot *d, uint64_t now_ms)
{
    struct depot_item **link = &d->items;

    while (*link != NULL) {
        if (now_ms - (*link)->touched_ms >= DEPOT_IDLE_MS)
            free(depot_remove(d, link));
        else
            link = &(*link)->next;
    }
}
