/* format: encodes and checks the history's items and batches. */
#include "coordinator/history/format.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "libtx/shared/protocol/codec.h"

#define BATCH_MAGIC "HIS1"

enum { AT_SIZE = 4, AT_CHECKSUM = 8, AT_SPAN = 16 };

/* Items */

/* Both encodes and decodes (codec.h). */
static void code_item(struct codec *c, struct history_item *item)
{
    uint8_t n_branches = (uint8_t)item->n_branches;

    codec_u64(c, "index", &item->place.index);
    codec_u32(c, "number", &item->place.number);
    codec_u64(c, "time", &item->place.at_ms);
    codec_u64(c, "session", &item->id.session);
    codec_u64(c, "sequence", &item->id.sequence);
    codec_u64(c, "nonce", &item->id.nonce);
    codec_enum(c, "verdict", &item->verdict, VERDICT_NONE, VERDICT_ABORT);
    codec_enum(c, "origin", &item->origin, ORIGIN_CLIENT, ORIGIN_INSPECTION);
    codec_optional(c, "application", &item->application, NAME_LIMIT);
    codec_optional(c, "name", &item->name, NAME_LIMIT);
    codec_optional(c, "reason", &item->reason, TEXT_LIMIT);
    codec_enum(c, "branches", &n_branches, 0, BRANCH_LIMIT);
    if (codec_is_decoding(c))
        item->n_branches = c->from.bad ? 0 : n_branches;
    for (size_t i = 0; i < item->n_branches; i++) {
        struct branch_ref *b = (struct branch_ref *)&item->branches[i];

        codec_u16(c, "branch", &b->number);
        codec_enum(c, "branch kind", &b->kind, BRANCH_DIRECT, BRANCH_REMOTE);
        codec_str(c, "resource", &b->resource, NAME_LIMIT);
        codec_optional(c, "evidence", &b->evidence, EVIDENCE_LIMIT);
    }
}

void history_put_item(struct buf *out, const struct history_item *item)
{
    struct codec c = {.to = out};

    code_item(&c, (struct history_item *)item);
    out->failed = out->failed || c.too_big;
}

bool history_get_item(struct cur *from, struct history_item *item, struct branch_ref room[BRANCH_LIMIT])
{
    struct codec c = {.from = *from};

    if (from->p == from->end)
        return false;
    *item = (struct history_item){.branches = room};
    code_item(&c, item);
    *from = c.from;
    return !from->bad;
}

/* Batches */

static uint64_t batch_checksum(const uint8_t *header, const struct history_batch *b, uint64_t log_id)
{
    return XXH3_64bits_withSeed(b->items, b->size_bytes,
                                XXH3_64bits_withSeed(header + AT_SPAN, HISTORY_HEADER_SIZE - AT_SPAN, log_id));
}

void history_put_header(uint8_t out[HISTORY_HEADER_SIZE], const struct history_batch *b, uint64_t log_id)
{
    const uint64_t span[] = {b->span.after, b->span.last, b->span.from_ms, b->span.until_ms};

    memcpy(out, BATCH_MAGIC, AT_SIZE);
    le_put(out + AT_SIZE, b->size_bytes, 4);
    for (size_t i = 0; i < sizeof span / sizeof *span; i++)
        le_put(out + AT_SPAN + 8 * i, span[i], 8);
    le_put(out + AT_CHECKSUM, batch_checksum(out, b, log_id), 8);
}

static bool batch_read(const uint8_t *header, const uint8_t *end, uint64_t log_id, struct history_batch *b)
{
    const uint8_t *span = header + AT_SPAN;

    if (end - header < HISTORY_HEADER_SIZE)
        return false;
    b->span =
        (struct history_span){le_get(span, 8), le_get(span + 8, 8), le_get(span + 16, 8), le_get(span + 24, 8)};
    b->items = header + HISTORY_HEADER_SIZE;
    b->size_bytes = le_get(header + AT_SIZE, 4);
    return b->span.after < b->span.last && b->size_bytes <= (size_t)(end - b->items) &&
           batch_checksum(header, b, log_id) == le_get(header + AT_CHECKSUM, 8);
}

bool history_get_batch(struct cur *from, uint64_t log_id, struct history_batch *b)
{
    const uint8_t *header;

    while (from->p != from->end &&
           (header = memmem(from->p, (size_t)(from->end - from->p), BATCH_MAGIC, AT_SIZE)) != NULL) {
        if (batch_read(header, from->end, log_id, b)) {
            from->p = b->items + b->size_bytes;
            return true;
        }
        from->p = header + 1;
    }
    return false;
}

/* Returns where the items of the entries after `index` begin. */
static const uint8_t *batch_find_after(const struct history_batch *b, uint64_t index)
{
    struct branch_ref room[BRANCH_LIMIT];
    struct history_item item;
    const uint8_t *at = b->items;
    struct cur c;

    if (index <= b->span.after)
        return at;
    if (index >= b->span.last)
        return at + b->size_bytes;
    cur_init(&c, b->items, b->size_bytes);
    while (history_get_item(&c, &item, room) && item.place.index <= index)
        at = c.p;
    return at;
}

struct history_batch history_cut_batch(const struct history_batch *b, uint64_t after, uint64_t last)
{
    const uint8_t *begin = batch_find_after(b, after), *end = batch_find_after(b, last);

    return (struct history_batch){
        {after, last, b->span.from_ms, b->span.until_ms}, begin, (size_t)(end - begin)};
}
