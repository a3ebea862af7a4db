/* chunks: stores, joins and expires the chunks of large messages. */
#include "participant/agent/chunks.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct stored_chunks {
    struct stored_chunks *next;
    struct chunk_key key;
    char owner[NAME_LIMIT + 1];
    struct buf message; /* never grows beyond its first capacity */
    uint64_t touched_ms;
};

/* Returns the link that points to the item, or the NULL at the end of the list. */
static struct stored_chunks **chunk_store_find(struct chunk_store *d, const char *owner,
                                               const struct chunk_key *key)
{
    struct stored_chunks **link = &d->items;

    while (*link != NULL && !(chunk_key_equal(&(*link)->key, key) && strcmp((*link)->owner, owner) == 0))
        link = &(*link)->next;
    return link;
}

/* Removes the item from the chunk store. Returns its message's bytes, which the caller must free(). */
static uint8_t *chunk_store_remove(struct chunk_store *d, struct stored_chunks **link)
{
    struct stored_chunks *item = *link;
    uint8_t *data = item->message.data;

    *link = item->next;
    d->bytes -= item->message.cap;
    free(item);
    return data;
}

bool chunk_store_offer(struct chunk_store *d, const char *owner, const struct chunk_key *key, struct buf *reply,
                       uint64_t now_ms)
{
    struct stored_chunks *item = d->bytes + reply->cap <= CHUNK_STORE_BYTES ? malloc(sizeof *item) : NULL;

    if (item == NULL)
        return false;
    *item = (struct stored_chunks){.next = d->items, .key = *key, .message = *reply, .touched_ms = now_ms};
    snprintf(item->owner, sizeof item->owner, "%s", owner);
    d->items = item;
    d->bytes += reply->cap;
    buf_init(reply);
    return true;
}

/* Reserves room for the whole statement, so that its later chunks always fit. NULL: there is no room. */
static struct stored_chunks *chunk_store_begin(struct chunk_store *d, const char *owner,
                                               const struct chunk_key *key, uint64_t now_ms)
{
    struct buf empty = {.data = malloc(key->total), .cap = key->total};

    if (empty.data != NULL && chunk_store_offer(d, owner, key, &empty, now_ms))
        return d->items;
    free(empty.data);
    return NULL;
}

struct wire_chunk chunk_store_put(struct chunk_store *d, const char *owner, const struct wire_chunk *p,
                                  uint64_t now_ms)
{
    struct stored_chunks *item = *chunk_store_find(d, owner, &p->key);
    bool begins = item == NULL && p->kind == CHUNK_PUT && p->offset == 0;

    if (begins)
        item = chunk_store_begin(d, owner, &p->key, now_ms);
    if (item == NULL)
        return (struct wire_chunk){.kind = begins ? CHUNK_FULL : CHUNK_HAVE, .key = p->key};
    if (p->kind == CHUNK_PUT && p->offset == item->message.len)
        buf_put_bytes(&item->message, p->bytes, chunk_len(p));
    item->touched_ms = now_ms;
    return (struct wire_chunk){.kind = CHUNK_HAVE, .key = p->key, .offset = (uint32_t)item->message.len};
}

uint8_t *chunk_store_take(struct chunk_store *d, const char *owner, const struct chunk_key *key)
{
    struct stored_chunks **link = chunk_store_find(d, owner, key);

    return *link != NULL && (*link)->message.len == key->total ? chunk_store_remove(d, link) : NULL;
}

bool chunk_store_get(struct chunk_store *d, const char *owner, struct wire_chunk *p, uint64_t now_ms)
{
    struct stored_chunks *item = *chunk_store_find(d, owner, &p->key);

    if (item == NULL)
        return false;
    item->touched_ms = now_ms;
    p->kind = CHUNK_DATA;
    p->bytes = item->message.data + p->offset;
    return true;
}

void chunk_store_drop(struct chunk_store *d, const char *owner, const struct chunk_key *key)
{
    struct stored_chunks **link = chunk_store_find(d, owner, key);

    if (*link != NULL)
        free(chunk_store_remove(d, link));
}

void chunk_store_expire(struct chunk_store *d, uint64_t now_ms)
{
    struct stored_chunks **link = &d->items;

    while (*link != NULL) {
        if (now_ms - (*link)->touched_ms >= CHUNK_STORE_IDLE_MS)
            free(chunk_store_remove(d, link));
        else
            link = &(*link)->next;
    }
}
