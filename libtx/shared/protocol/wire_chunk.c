/* wire_chunk: encodes and decodes the messages that carry chunks. */
#include "libtx/shared/protocol/wire_chunk.h"

#include "libtx/shared/protocol/wire_field.h"

enum { CHUNK_TYPE = 254, CHUNK_HEADER = 4 };

bool chunk_key_equal(const struct chunk_key *a, const struct chunk_key *b)
{
    return txid_equal(&a->id, &b->id) && a->branch == b->branch && a->number == b->number &&
           a->total == b->total && a->epoch == b->epoch;
}

uint32_t chunk_len(const struct wire_chunk *p)
{
    uint32_t rest = p->key.total - p->offset;

    if (p->kind != CHUNK_PUT && p->kind != CHUNK_DATA)
        return 0;
    return rest < CHUNK_BYTES ? rest : CHUNK_BYTES;
}

int chunk_encode(uint8_t version, const struct wire_chunk *p, struct buf *out)
{
    const uint8_t header[CHUNK_HEADER] = {'A', version, CHUNK_TYPE, 0};
    struct wire_writer w = {.to = out, .version = version};

    buf_put_bytes(out, header, sizeof header);
    buf_put_u8(out, (uint8_t)p->kind);
    wire_put_txid(&w, &p->key.id);
    buf_put_u16(out, p->key.branch);
    buf_put_u32(out, p->key.number);
    buf_put_u32(out, p->key.total);
    buf_put_u64(out, p->key.epoch);
    buf_put_u32(out, p->offset);
    if (chunk_len(p) > 0)
        buf_put_bytes(out, p->bytes, chunk_len(p));
    return out->failed ? TX_ENOMEM : TX_OK;
}

/* Checks a chunk's sizes, and that only chunks of a reply have an epoch. Otherwise a client could fetch the
 * unfilled buffer of a statement as if it were a reply. */
static bool chunk_is_valid(const struct wire_chunk *p)
{
    bool of_reply = p->kind == CHUNK_OFFER || p->kind == CHUNK_GET || p->kind == CHUNK_DATA;

    return p->key.total > CHUNK_BYTES && p->key.total <= ROWS_LIMIT && p->offset <= p->key.total &&
           (p->kind == CHUNK_DROP || of_reply == (p->key.epoch != 0));
}

bool chunk_decode(struct wire_chunk *p, const void *data, size_t len)
{
    struct wire_reader r = {.version = wire_version_of(data, len)};
    const uint8_t *header = data;

    if (wire_check_version(r.version, NULL) != TX_OK || header[2] != CHUNK_TYPE || header[3] != 0)
        return false;
    cur_init(&r.from, header + CHUNK_HEADER, len - CHUNK_HEADER);
    p->kind = wire_get_enum(&r, "kind", CHUNK_RUN, CHUNK_DATA);
    p->key.id = wire_get_txid(&r);
    p->key.branch = cur_u16(&r.from);
    p->key.number = cur_u32(&r.from);
    p->key.total = cur_u32(&r.from);
    p->key.epoch = cur_u64(&r.from);
    p->offset = cur_u32(&r.from);
    p->bytes = cur_bytes(&r.from, chunk_len(p));
    return cur_done(&r.from) && chunk_is_valid(p);
}
