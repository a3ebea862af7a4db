/* test_authenticate_operators: which entries of its keys file a node sends, and which of them the receiver
 * accepts. */
#include <string.h>

#include "coordinator/auth/authenticate.h"
#include "tests/lib/test.h"

enum { SHOP = 1, OPS, OPS_TOO, KNOWN };

static struct key_entry entries[] = {{.key = {SHOP}, .roles = ROLE_CLIENT, .name = "shop"},
                                     {.key = {OPS}, .roles = ROLE_OPERATOR, .name = "ops"},
                                     {.key = {KNOWN}, .roles = ROLE_OPERATOR, .name = "known"},
                                     {.key = {OPS_TOO}, .roles = ROLE_OPERATOR | ROLE_CLIENT, .name = "too"}};
static const struct keyring file = {4, entries};

/* Returns a ledger with one revoked key. A revoked key counts as known. */
static struct ledger *open_ledger(void)
{
    const struct record r = {.type = RECORD_REVOKE_KEY, .key = {.key = {KNOWN}, .name = "known"}};
    struct ledger *l = ledger_new(7);
    struct ledger_result result;

    assert_non_null(l);
    assert_int_equal(ledger_apply(l, 1, &r, &result), 0);
    return l;
}

struct taken {
    size_t n;
    struct key_entry entries[FILE_OPERATORS];
};

static void take(void *arg, const struct key_entry *entry)
{
    struct taken *t = arg;

    t->entries[t->n++] = *entry;
}

TEST(test_new_operators)
{
    struct ledger *l = open_ledger();
    static struct taken taken, ignored;
    struct buf out;

    buf_init(&out);
    assert_int_equal(file_operators_write(&file, l, &out), 2);
    assert_true(file_operators_read(out.data, out.len, take, &taken));
    assert_int_equal(taken.n, 2);
    assert_string_equal(taken.entries[0].name, "ops");
    assert_int_equal(taken.entries[1].key[0], OPS_TOO);
    assert_int_equal(taken.entries[1].roles, ROLE_OPERATOR | ROLE_CLIENT);
    for (size_t len = 0; len < out.len; len++) {
        ignored.n = 0;
        assert_false(file_operators_read(out.data, len, take, &ignored));
    }
    buf_release(&out);
    ledger_free(l);
}

TEST(test_nothing_but_operators)
{
    const struct keyring others = {1, entries};
    struct ledger *l = open_ledger();
    char line[256];
    struct taken taken = {.n = 0};
    struct buf out;

    buf_init(&out);
    assert_int_equal(file_operators_write(&others, l, &out), 0);
    assert_int_equal(out.len, 0);
    buf_put_u16(&out, 1);
    key_entry_format(&entries[0], line, sizeof line);
    buf_put_str(&out, line);
    assert_false(file_operators_read(out.data, out.len, take, &taken));
    assert_int_equal(taken.n, 0);
    buf_release(&out);
    ledger_free(l);
}
