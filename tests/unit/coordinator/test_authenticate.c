/* test_authenticate: which handshakes a node accepts, given its unapplied log entries and the keys that other
 * nodes report. */
#include <string.h>

#include "coordinator/auth/authenticate.h"
#include "coordinator/ledger/record.h"
#include "tests/lib/test.h"

enum { GROUP = 7, LAST = 9, FIRST = 1, SECOND, ADDED, CLIENT, STRANGER, RENEWED };

static struct ledger *ledger; /* the applied state */
static struct buf entry;      /* the only unapplied log entry */

/* Stubs for the leader and the log. */
void replog_get_status(const struct replog *r, struct replog_status *out)
{
    (void)r;
    *out = (struct replog_status){.last_index = LAST, .applied_index = LAST - 1};
}

void replog_each_ahead(const struct replog *r,
                       void (*f)(void *arg, uint64_t index, const void *data, size_t len), void *arg)
{
    (void)r;
    f(arg, LAST, entry.data, entry.len);
}

static struct record key_record(enum record_type type, uint8_t number, unsigned roles)
{
    static const char *const names[] = {"", "first", "second", "added", "client", "stranger", "first"};

    return (struct record){
        .type = type, .key = {.key = {number}, .name = names[number], .roles = (uint8_t)roles, .grant = ""}};
}

static void apply(struct ledger *l, struct record r)
{
    static uint64_t index;
    struct ledger_result result;

    assert_int_equal(ledger_apply(l, ++index, &r, &result), 0);
}

FIXTURE(open_authenticator)
{
    static struct authenticator authenticator;
    const struct authenticator_options options = {.security = {.insecure = true}, .loop = uv_default_loop()};

    ledger = ledger_new(GROUP);
    assert_non_null(ledger);
    apply(ledger, key_record(RECORD_ADD_KEY, FIRST, ROLE_COORDINATOR));
    apply(ledger, key_record(RECORD_ADD_KEY, SECOND, ROLE_COORDINATOR));
    buf_init(&entry);
    record_begin(&entry);
    assert_int_equal(authenticator_open(&authenticator, &options, NULL), TX_OK);
    authenticator.security.insecure = false;
    authenticator.ledger = ledger;
    authenticator_end_grace(&authenticator, false, false);
    *state = &authenticator;
}

FIXTURE(close_authenticator)
{
    authenticator_release(*state);
    buf_release(&entry);
    ledger_free(ledger);
}

static void log_has(struct authenticator *g, struct record r)
{
    record_append(&entry, &r);
    authenticator_look_ahead(g, NULL);
}

static bool accepts(const struct channel_security *s, uint8_t number)
{
    const uint8_t key[KEY_SIZE] = {number};

    return s->accept(s->ctx, key);
}

SUITE(.set_up = open_authenticator, .tear_down = close_authenticator);

/* Requests are checked against the applied ledger. So a client whose key is not applied yet must wait instead
 * of being denied. */
TEST(test_clients_wait_until_their_key_is_applied)
{
    const uint8_t client[KEY_SIZE] = {CLIENT};
    struct authenticator *g = *state;

    log_has(g, key_record(RECORD_ADD_KEY, CLIENT, ROLE_CLIENT));
    log_has(g, key_record(RECORD_ADD_KEY, ADDED, ROLE_COORDINATOR));
    assert_true(accepts(authenticator_nodes(g), ADDED));
    assert_false(accepts(authenticator_nodes(g), CLIENT));
    assert_false(accepts(authenticator_everybody(g), CLIENT));
    assert_false(g->everybody.refused(g, client)); /* the key may still become known */
    apply(ledger, key_record(RECORD_ADD_KEY, CLIENT, ROLE_CLIENT));
    assert_true(accepts(authenticator_everybody(g), CLIENT));
}

/* The ledger overrides unapplied entries, because a new leader may have replaced them. */
TEST(test_an_applied_revocation_stands)
{
    struct authenticator *g = *state;

    log_has(g, key_record(RECORD_ADD_KEY, ADDED, ROLE_COORDINATOR));
    assert_true(accepts(authenticator_nodes(g), SECOND));
    apply(ledger, key_record(RECORD_REVOKE_KEY, SECOND, 0));
    apply(ledger, key_record(RECORD_REVOKE_KEY, ADDED, 0));
    assert_false(accepts(authenticator_nodes(g), SECOND));
    assert_false(accepts(authenticator_nodes(g), ADDED));
    assert_true(accepts(authenticator_nodes(g), FIRST));
}

/* Passes the gate a list of two coordinator keys, as if node `by` had sent it. */
static void take_list(struct authenticator *g, uint8_t by, uint64_t version, uint8_t one, uint8_t other)
{
    const uint8_t sender[KEY_SIZE] = {by}, numbers[2] = {one, other};
    struct buf list;

    buf_init(&list);
    buf_put_u64(&list, version);
    buf_put_u16(&list, 2);
    for (int i = 0; i < 2; i++) {
        const struct record r = key_record(RECORD_ADD_KEY, numbers[i], ROLE_COORDINATOR);

        buf_put_bytes(&list, r.key.key, KEY_SIZE);
        buf_put_str(&list, r.key.name);
    }
    assert_true(authenticator_take_keys(g, sender, list.data, list.len));
    buf_release(&list);
}

TEST(test_a_list_counts_as_long_as_its_sender)
{
    struct authenticator *g = *state;

    take_list(g, FIRST, UINT64_MAX, STRANGER, FIRST);
    assert_true(accepts(authenticator_nodes(g), STRANGER));
    take_list(g, SECOND, 100, SECOND, ADDED);
    assert_false(accepts(authenticator_nodes(g), ADDED)); /* the second list has a lower version */
    apply(ledger, key_record(RECORD_REVOKE_KEY, FIRST, 0));
    assert_false(accepts(authenticator_nodes(g), STRANGER));
    take_list(g, SECOND, 100, SECOND, ADDED);
    assert_true(accepts(authenticator_nodes(g), ADDED));
    assert_false(accepts(authenticator_nodes(g), STRANGER));
    assert_false(accepts(authenticator_everybody(g), ADDED));
}

/* A node that is known only from a list cannot introduce others. Otherwise keys that a node introduced could
 * outlive its revocation. */
TEST(test_a_node_from_a_list_sends_none)
{
    struct authenticator *g = *state;

    take_list(g, FIRST, 100, FIRST, ADDED);
    assert_true(accepts(authenticator_nodes(g), ADDED));
    take_list(g, ADDED, 101, ADDED, STRANGER);
    assert_false(accepts(authenticator_nodes(g), STRANGER));
    assert_true(accepts(authenticator_nodes(g), ADDED));
}

/* This holds for keys from the ledger and for keys from another node's list. */
TEST(test_a_node_is_known_by_the_name_of_its_keys)
{
    const uint8_t first[KEY_SIZE] = {FIRST}, second[KEY_SIZE] = {SECOND}, renewed[KEY_SIZE] = {RENEWED};
    struct authenticator *g = *state;

    assert_false(authenticator_one_node(g, first, renewed));
    take_list(g, SECOND, 100, FIRST, RENEWED);
    assert_true(authenticator_one_node(g, first, renewed));
    assert_false(authenticator_one_node(g, first, second));
    apply(ledger, key_record(RECORD_ADD_KEY, RENEWED, ROLE_COORDINATOR));
    assert_true(authenticator_one_node(g, first, renewed));
    apply(ledger, key_record(RECORD_REVOKE_KEY, RENEWED, 0));
    assert_false(authenticator_one_node(g, first, renewed));
}
