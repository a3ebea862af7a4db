/* test_authenticate_keys_ahead: which keys a node trusts based on its unapplied log entries and on lists from
 * other nodes. */
#include <string.h>

#include "coordinator/auth/authenticate.h"
#include "tests/lib/test.h"

enum { GROUP = 7, LEFT = 1, STAYS, COMES, CLIENT };

static struct buf entry; /* the only unapplied log entry */

/* Stubs for the log. */
void replog_get_status(const struct replog *r, struct replog_status *out)
{
    (void)r;
    *out = (struct replog_status){.last_index = 9, .applied_index = 8};
}

void replog_each_ahead(const struct replog *r,
                       void (*f)(void *arg, uint64_t index, const void *data, size_t len), void *arg)
{
    (void)r;
    f(arg, 9, entry.data, entry.len);
}

static struct record key_record(enum record_type type, uint8_t number, unsigned roles)
{
    static const char *const names[] = {"", "left", "stays", "comes", "client"};

    return (struct record){
        .type = type, .key = {.key = {number}, .name = names[number], .roles = (uint8_t)roles, .grant = ""}};
}

static void apply(struct ledger *l, struct record r)
{
    struct ledger_result result;

    assert_int_equal(ledger_apply(l, 1, &r, &result), 0);
}

static struct ledger *two_nodes(void)
{
    struct ledger *l = ledger_new(GROUP);

    assert_non_null(l);
    apply(l, key_record(RECORD_ADD_KEY, LEFT, ROLE_COORDINATOR));
    apply(l, key_record(RECORD_ADD_KEY, STAYS, ROLE_COORDINATOR));
    return l;
}

static bool trusted(const struct ledger *l, uint8_t number)
{
    const uint8_t key[KEY_SIZE] = {number};
    const struct ledger_key *k = ledger_get_key(l, key);

    return k != NULL && !k->revoked && (k->roles & ROLE_COORDINATOR) != 0;
}

static struct ledger *look_ahead(const struct ledger *now, const struct record *records, size_t n)
{
    struct ledger *ahead;

    buf_init(&entry);
    record_begin(&entry);
    for (size_t i = 0; i < n; i++)
        record_append(&entry, &records[i]);
    ahead = keys_ahead(now, NULL);
    buf_release(&entry);
    return ahead;
}

TEST(test_added_and_revoked)
{
    const struct record records[] = {key_record(RECORD_ADD_KEY, COMES, ROLE_COORDINATOR),
                                     {.type = RECORD_CLOSE_SESSION, .session = 1},
                                     key_record(RECORD_REVOKE_KEY, LEFT, 0)};
    struct ledger *now = two_nodes(), *ahead = look_ahead(now, records, 3);

    assert_non_null(ahead);
    assert_true(trusted(ahead, STAYS));
    assert_true(trusted(ahead, COMES));
    assert_false(trusted(ahead, LEFT));
    assert_false(trusted(now, COMES)); /* the applied ledger is unchanged */
    assert_true(trusted(now, LEFT));
    ledger_free(ahead);
    assert_null(look_ahead(now, &records[1], 1)); /* this record changes no key */
    ledger_free(now);
}

/* A restore replaces the keys with those of the backup. */
TEST(test_restored)
{
    struct ledger *now = ledger_new(GROUP), *backup = two_nodes(), *ahead;
    struct record r = {.type = RECORD_RESTORE, .at_ms = 1700000000000};
    struct buf bytes;

    buf_init(&bytes);
    ledger_snapshot(backup, &bytes);
    r.restore.total = r.restore.len = (uint32_t)bytes.len;
    r.restore.data = bytes.data;
    ahead = look_ahead(now, &r, 1);
    assert_true(trusted(ahead, LEFT));
    assert_true(trusted(ahead, STAYS));
    buf_release(&bytes);
    ledger_free(ahead);
    ledger_free(backup);
    ledger_free(now);
}

TEST(test_relayed_keys)
{
    static struct relayed_keys relayed;
    const uint8_t comes[KEY_SIZE] = {COMES}, left[KEY_SIZE] = {LEFT}, client[KEY_SIZE] = {CLIENT},
                  stays[KEY_SIZE] = {STAYS};
    struct ledger *l = two_nodes();
    struct buf old, new;

    buf_init(&old);
    buf_init(&new);
    relayed_keys_write(l, &old);
    apply(l, key_record(RECORD_ADD_KEY, COMES, ROLE_COORDINATOR));
    apply(l, key_record(RECORD_ADD_KEY, CLIENT, ROLE_CLIENT));
    apply(l, key_record(RECORD_REVOKE_KEY, LEFT, 0));
    relayed_keys_write(l, &new);
    assert_true(relayed_keys_read(&relayed, stays, old.data, old.len));
    assert_string_equal(relayed_keys_name(&relayed, left), "left");
    assert_null(relayed_keys_name(&relayed, comes));
    assert_true(relayed_keys_read(&relayed, stays, new.data, new.len));
    assert_true(relayed_keys_read(&relayed, stays, old.data, old.len)); /* an older list is ignored */
    assert_null(relayed_keys_name(&relayed, left));
    assert_string_equal(relayed_keys_name(&relayed, comes), "comes");
    assert_null(relayed_keys_name(&relayed, client));
    for (size_t len = 0; len < new.len; len++)
        assert_false(relayed_keys_read(&relayed, stays, new.data, len));
    buf_release(&old);
    buf_release(&new);
    ledger_free(l);
}
