/* wire_chunk: see wire_chunk.h. */
#include "libtx/shared/protocol/wire_chunk.h"

#include "libtx/shared/protocol/wire_field.h"

enum { PART_TYPE = 254, PART_HEADER = 4 };

bool part_key_equal(const struct part_key *a, const struct part_key *b)
{
    return txid_equal(&a->id, &b->id) && a->branch == b->branch && a->number == b->number &&
           a->total == b->total && a->epoch == b->epoch;
}

uint32_t part_len(const struct wire_part *p)
{
    uint32_t rest = p->key.total - p->offset;

    if (p->kind != PART_PUT && p->kind != PART_DATA)
        return 0;
    return rest < PART_BYTES ? rest : PART_BYTES;
}

int part_encode(uint8_t version, const struct wire_part *p, struct buf *out)
{
    const uint8_t header[PART_HEADER] = {'A', version, PART_TYPE, 0};
    struct wire_writer w = {.to = out, .version = version};

    buf_put_bytes(out, header, sizeof header);
    buf_put_u8(out, (uint8_t)p->kind);
    wire_put_txid(&w, &p->key.id);
    buf_put_u16(out, p->key.branch);
    buf_put_u32(out, p->key.number);
    buf_put_u32(out, p->key.total);
    buf_put_u64(out, p->key.epoch);
    buf_put_u32(out, p->offset);
    if (part_len(p) > 0)
        buf_put_bytes(out, p->bytes, part_len(p));
    return out->failed ? TX_ENOMEM : TX_OK;
}

/* Checks a part's sizes, and that only parts of a reply have a mark. Otherwise a client could fetch the
 * unfilled buffer of a statement as if it were a reply. */
static bool part_is_valid(const struct wire_part *p)
{
    bool of_reply = p->kind == PART_OFFER || p->kind == PART_GET || p->kind == PART_DATA;

    return p->key.total > PART_BYTES && p->key.total <= ROWS_LIMIT && p->offset <= p->key.total &&
           (p->kind == PART_DROP || of_reply == (p->key.epoch != 0));
}

bool part_decode(struct wire_part *p, const void *data, size_t len)
{
    struct wire_reader r = {.version = wire_version_of(data, len)};
    const uint8_t *header = data;

    if (wire_check_version(r.version, NULL) != TX_OK || header[2] != PART_TYPE || header[3] != 0)
        return false;
    cur_init(&r.from, header + PART_HEADER, len - PART_HEADER);
    p->kind = wire_get_enum(&r, "kind", PART_RUN, PART_DATA);
    p->key.id = wire_get_txid(&r);
    p->key.branch = cur_u16(&r.from);
    p->key.number = cur_u32(&r.from);
    p->key.total = cur_u32(&r.from);
    p->key.epoch = cur_u64(&r.from);
    p->offset = cur_u32(&r.from);
    p->bytes = cur_bytes(&r.from, part_len(p));
    return cur_done(&r.from) && part_is_valid(p);
}
