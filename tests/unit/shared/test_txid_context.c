/* test_txid_context: formatting and parsing of contexts, and invalid texts (txid.h). */
#include <stdio.h>
#include <string.h>

#include "libtx/shared/protocol/txid.h"
#include "tests/lib/test.h"

static const char *const good = "assent1:00000000000000ab-7-9-00000000000000cd:3:4:60000:stock";

TEST(what_is_written_is_read)
{
    struct context c = {.id = {UINT64_MAX, UINT64_MAX, UINT64_MAX, UINT64_MAX},
                        .branch = UINT16_MAX,
                        .number = UINT32_MAX,
                        .timeout_ms = UINT32_MAX},
                   back;
    char text[TXN_CONTEXT_SIZE];

    memset(c.resource, 'r', NAME_LIMIT);
    context_format(&c, text);
    assert_true(context_parse(text, &back));
    assert_true(txid_equal(&c.id, &back.id));
    assert_int_equal(back.branch, c.branch);
    assert_int_equal(back.number, c.number);
    assert_int_equal(back.timeout_ms, c.timeout_ms);
    assert_string_equal(back.resource, c.resource);
}

TEST(parts_stand_where_they_belong)
{
    struct context c;

    assert_true(context_parse(good, &c));
    assert_int_equal(c.id.group, 0xab);
    assert_int_equal(c.id.session, 7);
    assert_int_equal(c.id.sequence, 9);
    assert_int_equal(c.id.nonce, 0xcd);
    assert_int_equal(c.branch, 3);
    assert_int_equal(c.number, 4);
    assert_int_equal(c.timeout_ms, 60000);
    assert_string_equal(c.resource, "stock");
}

/* Each context has exactly one text form, and the parser rejects all others. */
TEST(what_is_not_written_is_not_read)
{
    static const char *const bad[] = {
        "",
        "assent1",
        "assent2:00000000000000ab-7-9-00000000000000cd:3:4:60000:stock",
        " assent1:00000000000000ab-7-9-00000000000000cd:3:4:60000:stock",
        "assent1:00000000000000AB-7-9-00000000000000cd:3:4:60000:stock",
        "assent1:00000000000000ab-07-9-00000000000000cd:3:4:60000:stock",
        "assent1:00000000000000ab-7-9:3:4:60000:stock",
        "assent1::3:4:60000:stock",
        "assent1:00000000000000ab-7-9-00000000000000cd:0:4:60000:stock",
        "assent1:00000000000000ab-7-9-00000000000000cd:65539:4:60000:stock",
        "assent1:00000000000000ab-7-9-00000000000000cd:-3:4:60000:stock",
        "assent1:00000000000000ab-7-9-00000000000000cd: 3:4:60000:stock",
        "assent1:00000000000000ab-7-9-00000000000000cd:+3:4:60000:stock",
        "assent1:00000000000000ab-7-9-00000000000000cd:3:0:60000:stock",
        "assent1:00000000000000ab-7-9-00000000000000cd:3:4294967300:60000:stock",
        "assent1:00000000000000ab-7-9-00000000000000cd:3:4::stock",
        "assent1:00000000000000ab-7-9-00000000000000cd:3:4:60000:",
        "assent1:00000000000000ab-7-9-00000000000000cd:3:4:60000:sto/ck",
        "assent1:00000000000000ab-7-9-00000000000000cd:3:4:60000:stock ",
        "assent1:00000000000000ab-7-9-00000000000000cd:3:4:60000:stock\n",
        "assent1:00000000000000ab-7-9-00000000000000cd:3:4:60000:stock more",
        ("assent1:00000000000000ab-7-9-00000000000000cd:3:4:60000:"
         "rrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrr"), /* 64 characters */
    };
    struct context c;

    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        if (context_parse(bad[i], &c))
            fail_msg("\"%s\" was read", bad[i]);
    }
}

TEST(no_beginning_is_read)
{
    char text[TXN_CONTEXT_SIZE];
    struct context c;

    for (size_t n = 0; n + sizeof "stock" <= strlen(good); n++) {
        snprintf(text, sizeof text, "%.*s", (int)n, good);
        if (context_parse(text, &c))
            fail_msg("\"%s\" was read", text);
    }
}
