/* test_wire_batch: batches of several messages (wire_batch.h), valid and malformed. */
#include <string.h>

#include "libtx/shared/protocol/wire.h"
#include "libtx/shared/protocol/wire_batch.h"
#include "libtx/shared/util/err.h"
#include "tests/lib/test.h"

TEST(parts_come_back)
{
    static const char *const texts[] = {"first", "", "the third"};
    struct wire_batch_item part;
    struct wire_batch_reader many;
    struct buf b;

    buf_init(&b);
    wire_batch_begin(&b);
    for (uint32_t i = 0; i < 3; i++)
        wire_batch_add(&b, 100 + i, texts[i], strlen(texts[i]));
    assert_false(b.failed);
    assert_true(wire_batch_is(b.data, b.len));
    wire_batch_open(&many, b.data, b.len);
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(wire_batch_next(&many, &part), 1);
        assert_int_equal(part.number, 100 + i);
        assert_int_equal(part.len, strlen(texts[i]));
        assert_memory_equal(part.data, texts[i], part.len);
    }
    assert_int_equal(wire_batch_next(&many, &part), 0);
    buf_release(&b);
}

/* Reads all parts, and returns the last result of wire_batch_next(). */
static int last_of(const void *data, size_t len)
{
    struct wire_batch_item part;
    struct wire_batch_reader many;
    int rc;

    wire_batch_open(&many, data, len);
    while ((rc = wire_batch_next(&many, &part)) == 1)
        ;
    return rc;
}

TEST(what_is_cut_is_malformed)
{
    struct buf b;

    buf_init(&b);
    wire_batch_begin(&b);
    wire_batch_add(&b, 1, "one", 3);
    for (size_t len = 5; len < b.len; len++)
        assert_int_equal(last_of(b.data, len), TX_EPROTO);
    assert_int_equal(last_of(b.data, 4), 0); /* an empty batch */
    wire_batch_add(&b, 0, "none", 4);
    assert_int_equal(last_of(b.data, b.len), TX_EPROTO);
    buf_release(&b);
}

TEST(a_message_has_so_many_parts)
{
    struct buf b;

    buf_init(&b);
    wire_batch_begin(&b);
    for (uint32_t i = 0; i < WIRE_BATCH_LIMIT; i++)
        wire_batch_add(&b, i + 1, "x", 1);
    assert_int_equal(last_of(b.data, b.len), 0);
    wire_batch_add(&b, WIRE_BATCH_LIMIT + 1, "x", 1);
    assert_int_equal(last_of(b.data, b.len), TX_EPROTO);
    buf_release(&b);
}

/* A single message is never mistaken for a batch, nor a batch for a single message. */
TEST(it_is_like_no_other)
{
    static struct wire_scratch scratch;
    const struct wire_message closed = {.type = WIRE_CLOSED};
    struct wire_message m;
    struct buf b;

    buf_init(&b);
    assert_int_equal(wire_encode(&closed, &b), TX_OK);
    assert_false(wire_batch_is(b.data, b.len));
    assert_false(wire_batch_is(b.data, 3));
    buf_reset(&b);
    wire_batch_begin(&b);
    wire_batch_add(&b, 1, "one", 3);
    assert_int_equal(wire_decode(&m, b.data, b.len, &scratch, NULL), TX_EPROTO);
    for (size_t i = 0; i < 4; i++) { /* wrong magic, version or type, or an unknown flag */
        assert_true(wire_batch_is(b.data, b.len));
        b.data[i]++;
        assert_false(wire_batch_is(b.data, b.len));
        b.data[i]--;
    }
    buf_release(&b);
}
