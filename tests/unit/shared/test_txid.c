/* test_txid: the names of transactions and branches (txid.h), and the helpers in buf.h and err.h. */
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/protocol/txid.h"
#include "libtx/shared/util/buf.h"
#include "libtx/shared/util/err.h"
#include "tests/lib/test.h"

/* txid */

static const struct txid ids[] = {
    {1, 1, 1, 0},
    {0x00000000deadbeef, 12, 345678, 0x0123456789abcdef},
    {UINT64_MAX, UINT64_MAX, UINT64_MAX, UINT64_MAX},
};

TEST(ids_come_back)
{
    for (size_t i = 0; i < sizeof ids / sizeof *ids; i++) {
        char text[TXID_TEXT_SIZE];
        struct txid back;

        txid_format(&ids[i], text);
        assert_true(txid_parse(text, &back));
        assert_true(txid_equal(&ids[i], &back));
    }
}

TEST(gids_come_back)
{
    static const unsigned branches[] = {1, 64, UINT16_MAX};

    for (size_t i = 0; i < sizeof ids / sizeof *ids; i++) {
        for (size_t j = 0; j < 3; j++) {
            char gid[GID_SIZE];
            struct txid back;
            unsigned branch;

            gid_format(&ids[i], branches[j], gid);
            assert_true(gid_parse(gid, &back, &branch));
            assert_true(txid_equal(&ids[i], &back));
            assert_int_equal(branch, branches[j]);
        }
    }
}

/* Other programs and people read these names. PostgreSQL allows 199 bytes, and XA 64 + 64. */
TEST(spelling_is_fixed)
{
    char text[TXID_TEXT_SIZE], gid[GID_SIZE];

    txid_format(&ids[1], text);
    assert_string_equal(text, "00000000deadbeef-12-345678-0123456789abcdef");
    gid_format(&ids[1], 7, gid);
    assert_string_equal(gid, "assent-00000000deadbeef-12-345678-0123456789abcdef-7");
    gid_format(&ids[2], UINT16_MAX, gid);
    assert_in_range(strlen(gid), 1, 127);
}

TEST(malformed_ids_are_refused)
{
    static const char *const bad[] = {
        "",
        "-",
        "---",
        "00000000deadbeef",
        "00000000deadbeef-12-345678",
        "00000000deadbeef-12-345678-",
        "00000000deadbeef-12--0123456789abcdef",
        "00000000deadbeef--345678-0123456789abcdef",
        "-12-345678-0123456789abcdef",
        "00000000deadbeef-12-345678-0123456789abcdef-",
        "00000000deadbeef-12-345678-0123456789abcdef ",
        " 00000000deadbeef-12-345678-0123456789abcdef",
        "00000000deadbeef-12-345678-0123456789abcdefX",
        "00000000deadbeef-012-345678-0123456789abcdef",
        "00000000deadbeef-12-0345678-0123456789abcdef",
        "00000000deadbeef-+12-345678-0123456789abcdef",
        "00000000deadbeef-12- 345678-0123456789abcdef",
        "deadbeef-12-345678-0123456789abcdef",
        "0x000000deadbeef-12-345678-0123456789abcdef",
        "000000000deadbeef-12-345678-0123456789abcdef",
        "00000000DEADBEEF-12-345678-0123456789abcdef",
        "00000000deadbeef-12-345678-0123456789ABCDEF",
        "00000000deadbeeg-12-345678-0123456789abcdef",
        "00000000deadbeef-1a-345678-0123456789abcdef",
        "00000000deadbeef-18446744073709551616-345678-0123456789abcdef",
        "00000000deadbeef-12-99999999999999999999-0123456789abcdef",
        "00000000deadbeef-12-345678-10123456789abcdef",
        "0000000000000000-12-345678-0123456789abcdef",
        "00000000deadbeef-0-345678-0123456789abcdef",
        "00000000deadbeef-12-0-0123456789abcdef",
        "00000000deadbeef-12-345678-0123456789abcdef-1",
        "assent-00000000deadbeef-12-345678-0123456789abcdef",
    };
    struct txid id;

    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        if (txid_parse(bad[i], &id))
            fail_msg("\"%s\" was taken for an id", bad[i]);
    }
}

TEST(malformed_gids_are_refused)
{
    static const char *const bad[] = {
        "",
        "a",
        "assent",
        "assent-",
        "assent--",
        "assent-1",
        "00000000deadbeef-12-345678-0123456789abcdef-7",
        "Assent-00000000deadbeef-12-345678-0123456789abcdef-7",
        "xassent-00000000deadbeef-12-345678-0123456789abcdef-7",
        "assent-00000000deadbeef-12-345678-0123456789abcdef",
        "assent-00000000deadbeef-12-345678-0123456789abcdef-",
        "assent-00000000deadbeef-12-345678-0123456789abcdef-0",
        "assent-00000000deadbeef-12-345678-0123456789abcdef-07",
        "assent-00000000deadbeef-12-345678-0123456789abcdef-7 ",
        "assent-00000000deadbeef-12-345678-0123456789abcdef-7x",
        "assent-00000000deadbeef-12-345678-0123456789abcdef-7-7",
        "assent-00000000deadbeef-12-345678-0123456789abcdef-+7",
        "assent-00000000deadbeef-12-345678-0123456789abcdef--7",
        "assent-00000000deadbeef-12-345678-0123456789abcdef-65536",
        "assent-00000000deadbeef-12-345678-0123456789abcdef-4294967303",
        "assent-00000000deadbeef-12-345678-0123456789abcdef-18446744073709551623",
        "assent-00000000DEADBEEF-12-345678-0123456789abcdef-7",
        "assent-0000000000000000-12-345678-0123456789abcdef-7",
        "assent-00000000deadbeef-12-7",
    };
    struct txid id;
    unsigned branch;

    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        if (gid_parse(bad[i], &id, &branch))
            fail_msg("\"%s\" was taken for a gid", bad[i]);
    }
}

TEST(every_part_distinguishes_ids)
{
    const struct txid id = {1, 2, 3, 4}, others[] = {{9, 2, 3, 4}, {1, 9, 3, 4}, {1, 2, 9, 4}, {1, 2, 3, 9}};

    assert_true(txid_equal(&id, &id));
    for (size_t i = 0; i < 4; i++)
        assert_false(txid_equal(&id, &others[i]));
}

/* buf */

TEST(numbers_and_strings_come_back)
{
    struct buf b;
    struct cur c;

    buf_init(&b);
    buf_put_u32(&b, 0x89ABCDEF);
    buf_put_u8(&b, 0xFE);
    buf_put_u16(&b, 0xFEDC);
    buf_put_u64(&b, 0xFEDCBA9876543210);
    buf_put_str(&b, NULL);
    buf_put_str(&b, "");
    buf_put_str(&b, "text");
    buf_put_bytes(&b, NULL, 0);
    buf_put_bytes(&b, "raw", 3);
    assert_false(b.failed);
    assert_memory_equal(b.data, "\xEF\xCD\xAB\x89\xFE\xDC\xFE\x10", 8); /* little-endian */
    cur_init(&c, b.data, b.len);
    assert_int_equal(cur_u32(&c), 0x89ABCDEF);
    assert_int_equal(cur_u8(&c), 0xFE);
    assert_int_equal(cur_u16(&c), 0xFEDC);
    assert_true(cur_u64(&c) == 0xFEDCBA9876543210);
    assert_null(cur_str(&c, 10));
    assert_string_equal(cur_str(&c, 0), "");
    assert_string_equal(cur_str_required(&c, 4), "text");
    assert_false(cur_done(&c));
    assert_memory_equal(cur_bytes(&c, 3), "raw", 3);
    assert_true(cur_done(&c));
    buf_release(&b);
}

TEST(memory_is_kept_or_handed_over)
{
    struct buf b;
    uint8_t *data;
    size_t len, cap;

    buf_init(&b);
    for (uint32_t i = 0; i < 1000; i++)
        buf_put_u32(&b, i);
    cap = b.cap;
    buf_reset(&b);
    assert_int_equal(b.len, 0);
    assert_int_equal(b.cap, cap);
    buf_put_u8(&b, 7);
    data = buf_detach(&b, &len);
    assert_int_equal(len, 1);
    assert_int_equal(data[0], 7);
    assert_null(b.data);
    free(data);
    buf_release(&b);
}

TEST(cursor_stops_at_the_end)
{
    struct cur c;

    cur_init(&c, "\1\2\3", 3);
    assert_int_equal(cur_u16(&c), 0x0201);
    assert_int_equal(cur_u16(&c), 0);
    assert_true(c.bad);
    assert_int_equal(cur_u8(&c), 0); /* a byte is left, but the error is sticky */
    assert_null(cur_bytes(&c, 0));
    assert_null(cur_str(&c, 10));
    assert_false(cur_done(&c));
    cur_init(&c, NULL, 0);
    assert_true(cur_done(&c));
}

TEST(malformed_strings_are_bad)
{
    static const struct {
        const char *bytes;
        size_t n;
    } cases[] = {
        {"\4\0\0\0abc", 7},  /* too short */
        {"\4\0\0\0abcd", 8}, /* no NUL */
        {"\4\0\0\0a\0b", 8}, /* a NUL inside */
        {"\5\0\0\0abcd", 9}, /* over the limit of three */
        {"\xFF\xFF\xFF\xFF"
         "abc",
         8}, /* a length that wraps a careless sum */
    };
    struct cur c;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        cur_init(&c, cases[i].bytes, cases[i].n);
        assert_null(cur_str(&c, 3));
        assert_true(c.bad);
    }
    cur_init(&c, "\0\0\0\0", 4);
    assert_null(cur_str_required(&c, 3));
    assert_true(c.bad);
}

/* err */

TEST(errors_are_set_and_wrapped)
{
    struct tx_error e = {0};

    assert_int_equal(err_set(&e, TX_EIO, "open %s", "wal"), TX_EIO);
    assert_int_equal(e.code, TX_EIO);
    assert_string_equal(e.msg, "open wal");
    assert_int_equal(err_wrap(&e, TX_EIO, "node %d", 3), TX_EIO);
    assert_string_equal(e.msg, "node 3: open wal");
    assert_int_equal(err_set(NULL, TX_EIO, "nobody asks"), TX_EIO);
    assert_int_equal(err_wrap(NULL, TX_EIO, "nobody asks"), TX_EIO);
}

TEST(long_errors_are_cut)
{
    struct tx_error e = {0};
    char text[600];

    memset(text, 'x', sizeof text - 1);
    text[sizeof text - 1] = '\0';
    (void)err_set(&e, TX_EIO, "%s", text);
    assert_int_equal(strlen(e.msg), sizeof e.msg - 1);
    (void)err_wrap(&e, TX_EIO, "outer");
    assert_int_equal(strlen(e.msg), sizeof e.msg - 1);
    assert_memory_equal(e.msg, "outer: xxx", 10);
    (void)err_wrap(&e, TX_EIO, "%s", text);
    assert_int_equal(strlen(e.msg), sizeof e.msg - 1);
}

TEST(every_code_has_its_text)
{
#define CHECK(name, code, text)   \
    assert_int_equal(name, code); \
    assert_string_equal(tx_strerror(name), text);
    TX_ERROR_LIST(CHECK)
#undef CHECK
    assert_string_equal(tx_strerror(1), "unknown error");
    assert_string_equal(tx_strerror(TX_ELOCKLOST - 1), "unknown error");
}
