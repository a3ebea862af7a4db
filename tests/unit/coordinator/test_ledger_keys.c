/* test_ledger_keys: the group's keys in the ledger, and what revoking a key does to its sessions. */
#include <stdio.h>

#include "tests/lib/test.h"
#include "tests/unit/coordinator/ledger_kit.h"

TEST(test_added)
{
    struct ledger_kit k;

    kit_init(&k);
    assert_null(kit_known(&k, 1));
    kit_key(&k, 1, "bank_a", ROLE_AGENT, "bank_a,bank_b");
    assert_string_equal(kit_known(&k, 1)->name, "bank_a");
    assert_string_equal(kit_known(&k, 1)->grant, "bank_a,bank_b");
    assert_int_equal(kit_known(&k, 1)->roles, ROLE_AGENT);
    assert_int_equal(kit_known(&k, 1)->added_ms, 1001);
    assert_false(kit_known(&k, 1)->revoked);
    kit_key(&k, 1, "other", ROLE_OPERATOR, ""); /* adding the key again changes nothing */
    assert_string_equal(kit_known(&k, 1)->name, "bank_a");
    assert_int_equal(kit_counts(&k).keys, 1);
    kit_reload(&k);
    assert_string_equal(kit_known(&k, 1)->grant, "bank_a,bank_b");
    kit_release(&k);
}

/* All active keys of one name must have the same roles and grant. */
TEST(test_names)
{
    struct ledger_kit k;

    kit_init(&k);
    kit_key(&k, 1, "bank_a", ROLE_AGENT, "bank_a");
    kit_key(&k, 2, "bank_a", ROLE_AGENT, "bank_a,bank_b");
    assert_null(kit_known(&k, 2));
    kit_key(&k, 2, "bank_a", ROLE_AGENT | ROLE_OPERATOR, "bank_a");
    assert_null(kit_known(&k, 2));
    assert_false(ledger_key_fits(k.l, "bank_a", ROLE_OPERATOR, "bank_a"));
    assert_true(ledger_key_fits(k.l, "bank_b", ROLE_OPERATOR, "bank_a"));
    kit_key(&k, 2, "bank_a", ROLE_AGENT, "bank_a");
    assert_non_null(kit_known(&k, 2));
    kit_key(&k, 1, "bank_a", 0, NULL);
    kit_key(&k, 3, "bank_a", ROLE_OPERATOR, ""); /* key 2 still uses the name */
    assert_null(kit_known(&k, 3));
    kit_key(&k, 2, "bank_a", 0, NULL);
    kit_key(&k, 3, "bank_a", ROLE_OPERATOR, "");
    assert_non_null(kit_known(&k, 3));
    kit_release(&k);
}

TEST(test_revoked_for_good)
{
    struct ledger_kit k;

    kit_init(&k);
    kit_key(&k, 1, "shop", ROLE_CLIENT, "");
    kit_key(&k, 1, "else", 0, NULL);
    assert_true(kit_known(&k, 1)->revoked);
    assert_string_equal(kit_known(&k, 1)->name, "shop"); /* the key keeps its original name */
    assert_int_equal(kit_known(&k, 1)->revoked_ms, 1002);
    kit_key(&k, 1, "shop", ROLE_CLIENT, "");
    assert_true(kit_known(&k, 1)->revoked);
    kit_key(&k, 1, "shop", 0, NULL);
    assert_int_equal(kit_known(&k, 1)->revoked_ms, 1002);
    kit_reload(&k);
    assert_true(kit_known(&k, 1)->revoked);
    kit_release(&k);
}

/* A key can be revoked even if it is only in a keys file and not in the ledger. */
TEST(test_revoked_unheard)
{
    struct ledger_kit k;

    kit_init(&k);
    kit_key(&k, 1, "shop", 0, NULL);
    assert_true(kit_known(&k, 1)->revoked);
    assert_string_equal(kit_known(&k, 1)->name, "shop");
    assert_int_equal(kit_known(&k, 1)->roles, 0);
    kit_reload(&k);
    kit_key(&k, 1, "shop", ROLE_CLIENT, "");
    assert_int_equal(kit_known(&k, 1)->roles, 0);
    assert_true(kit_known(&k, 1)->revoked);
    kit_release(&k);
}

/* Revoking a key expires only its own sessions. Their decisions stay, and their undecided transactions
 * abort. */
TEST(test_revoking_is_a_fence)
{
    struct ledger_kit k;
    struct txid id = {GROUP, 1, 2, 101};

    kit_init(&k);
    kit_key(&k, 1, "shop", ROLE_CLIENT, "");
    kit_key(&k, 2, "shop", ROLE_CLIENT, "");
    kit_open_as(&k, 101, 1);
    kit_open_as(&k, 102, 2);
    kit_open(&k, 103);
    kit_open_as(&k, 104, 1);
    kit_open_as(&k, 105, 1);
    kit_do(&k, RECORD_EXPIRE_SESSION, 5, 0);
    assert_memory_equal(ledger_session(k.l, 1)->owner, kit_known(&k, 1)->key, KEY_SIZE);
    assert_true(ledger_session_owned(ledger_session(k.l, 1)));
    assert_false(ledger_session_owned(ledger_session(k.l, 3)));
    kit_decide(&k, 1, 1, VERDICT_COMMIT, ORIGIN_CLIENT, 1);
    kit_key(&k, 1, "shop", 0, NULL);
    assert_int_equal(k.result.n_expired, 2);
    assert_int_equal(ledger_session(k.l, 1)->state, SESSION_EXPIRED);
    assert_int_equal(ledger_session(k.l, 1)->ended_ms, 1010);
    assert_int_equal(ledger_session(k.l, 2)->state, SESSION_OPEN);
    assert_int_equal(ledger_session(k.l, 3)->state, SESSION_OPEN);
    assert_int_equal(ledger_session(k.l, 4)->state, SESSION_EXPIRED);
    assert_int_equal(ledger_session(k.l, 5)->ended_ms, 1008);
    kit_decide(&k, 1, 2, VERDICT_COMMIT, ORIGIN_CLIENT, 1);
    assert_int_equal(k.result.verdict, VERDICT_ABORT);
    assert_true(k.result.fenced);
    assert_int_equal(ledger_branch_status(k.l, &id), STATUS_ABORT);
    id.sequence = 1;
    assert_int_equal(ledger_branch_status(k.l, &id), STATUS_COMMIT);
    kit_key(&k, 1, "shop", 0, NULL);
    assert_int_equal(k.result.n_expired, 0);
    kit_release(&k);
}

/* A session may be proposed before its key is revoked, but applied afterwards. */
TEST(test_revoked_opens_nothing)
{
    struct ledger_kit k;

    kit_init(&k);
    kit_key(&k, 1, "shop", 0, NULL);
    assert_int_equal(kit_open_as(&k, 101, 1), 0);
    assert_int_equal(kit_counts(&k).sessions, 0);
    assert_int_equal(kit_open_as(&k, 101, 2), 1);
    kit_release(&k);
}

/* Knowing the nonce gives no access to another key's session. Any key may use a session that has no owner. */
TEST(test_nonce_of_another)
{
    struct ledger_kit k;

    kit_init(&k);
    assert_int_equal(kit_open_as(&k, 101, 1), 1);
    assert_int_equal(kit_open_as(&k, 101, 1), 1);
    assert_int_equal(kit_open_as(&k, 101, 2), 0);
    assert_int_equal(kit_open(&k, 101), 0);
    assert_int_equal(kit_open(&k, 102), 2);
    assert_int_equal(kit_open_as(&k, 102, 1), 2);
    assert_int_equal(kit_counts(&k).open_sessions, 2);
    kit_reload(&k);
    assert_int_equal(kit_open_as(&k, 101, 2), 0);
    assert_int_equal(kit_open_as(&k, 101, 1), 1);
    kit_release(&k);
}

TEST(test_version)
{
    uint64_t last = 0;
    struct ledger_kit k;

    kit_init(&k);
    assert_int_not_equal(ledger_keys_version(k.l), 0);
    last = ledger_keys_version(k.l);
    kit_key(&k, 1, "shop", ROLE_CLIENT, "");
    assert_int_not_equal(ledger_keys_version(k.l), last);
    last = ledger_keys_version(k.l);
    kit_key(&k, 1, "shop", ROLE_CLIENT, ""); /* changes nothing */
    kit_key(&k, 2, "shop", ROLE_AGENT, "*");
    kit_open(&k, 7);
    assert_int_equal(ledger_keys_version(k.l), last);
    k.index--; /* two changes in one log entry */
    kit_key(&k, 2, "bank", ROLE_AGENT, "*");
    k.index--;
    kit_key(&k, 3, "bank", ROLE_AGENT, "*");
    assert_int_not_equal(ledger_keys_version(k.l), last);
    last = ledger_keys_version(k.l);
    kit_reload(&k);
    assert_int_equal(ledger_keys_version(k.l), last);
    kit_key(&k, 1, "shop", 0, NULL);
    assert_int_not_equal(ledger_keys_version(k.l), last);
    last = ledger_keys_version(k.l);
    kit_key(&k, 1, "shop", 0, NULL);
    assert_int_equal(ledger_keys_version(k.l), last);
    kit_release(&k);
}

static void grant(struct ledger_kit *k, uint8_t number, const char *name, const char *resources)
{
    kit_apply(k, (struct record){.type = RECORD_GRANT_KEY,
                                 .key = {.key = {number}, .name = name, .grant = resources}});
}

/* A grant applies to all keys of the name. */
TEST(test_granted)
{
    struct ledger_kit k;
    uint64_t version;

    kit_init(&k);
    kit_key(&k, 1, "bank", ROLE_AGENT, "a,b");
    kit_key(&k, 2, "bank", ROLE_AGENT, "a,b");
    kit_key(&k, 3, "other", ROLE_AGENT, "a");
    version = ledger_keys_version(k.l);
    grant(&k, 1, "bank", "c,b,d");
    assert_int_not_equal(ledger_keys_version(k.l), version);
    kit_reload(&k);
    assert_string_equal(kit_known(&k, 1)->grant, "a,b,c,d");
    assert_string_equal(kit_known(&k, 2)->grant, "a,b,c,d");
    assert_string_equal(kit_known(&k, 3)->grant, "a");
    version = ledger_keys_version(k.l);
    grant(&k, 2, "bank", "d");
    assert_int_equal(ledger_keys_version(k.l), version);
    grant(&k, 2, "bank", "*");
    assert_string_equal(kit_known(&k, 1)->grant, "*");
    grant(&k, 1, "bank", "a");
    assert_string_equal(kit_known(&k, 1)->grant, "*");
    kit_release(&k);
}

TEST(test_granted_in_vain)
{
    char most[KEY_GRANT_LIMIT + 1] = "";
    struct ledger_kit k;

    kit_init(&k);
    while (strlen(most) < KEY_GRANT_LIMIT)
        strcat(most, strlen(most) % 2 == 0 ? "a" : ",");
    kit_key(&k, 1, "bank", ROLE_AGENT, most);
    kit_key(&k, 2, "shop", ROLE_CLIENT, "");
    kit_key(&k, 3, "gone", ROLE_AGENT, "a");
    kit_key(&k, 3, "gone", 0, NULL);
    grant(&k, 1, "bank", "b"); /* the grant would become too long */
    grant(&k, 2, "shop", "b");
    grant(&k, 3, "gone", "b");
    grant(&k, 4, "never", "b");
    assert_string_equal(kit_known(&k, 1)->grant, most);
    assert_string_equal(kit_known(&k, 2)->grant, "");
    assert_string_equal(kit_known(&k, 3)->grant, "a");
    assert_null(kit_known(&k, 4));
    kit_release(&k);
}

/* Returns what the key may do afterwards, also after a snapshot. */
static const char *change(struct ledger_kit *k, uint8_t number, enum grant_change how, const char *resources)
{
    kit_apply(k, (struct record){
                     .type = RECORD_STATEMENT_GRANT,
                     .key = {.key = {number}, .name = "any", .grant = resources, .change = (uint8_t)how}});
    kit_reload(k);
    return kit_known(k, number)->statements.allowed;
}

TEST(test_statements_belong_to_the_name)
{
    struct ledger_kit k;

    kit_init(&k);
    kit_key(&k, 1, "shop", ROLE_CLIENT | ROLE_AGENT, "broker");
    kit_key(&k, 2, "payroll", ROLE_CLIENT, "");
    kit_key(&k, 3, "bank", ROLE_AGENT, "a");
    assert_string_equal(change(&k, 1, GRANT_ADD, "a,b"), "a,b");
    assert_string_equal(kit_known(&k, 1)->grant, "broker");
    assert_string_equal(kit_known(&k, 2)->statements.allowed, "");
    assert_string_equal(change(&k, 3, GRANT_ADD, "a"), "");
    kit_key(&k, 4, "shop", ROLE_CLIENT | ROLE_AGENT, "broker");
    assert_string_equal(change(&k, 4, GRANT_WITHDRAW, "a"), "b");
    assert_string_equal(kit_known(&k, 1)->statements.allowed, "b");
    kit_key(&k, 1, "shop", 0, NULL);
    kit_key(&k, 4, "shop", 0, NULL);
    kit_key(&k, 5, "shop", ROLE_CLIENT, "");
    assert_string_equal(change(&k, 5, GRANT_OFFER, "a,c"), "c"); /* revoked keys leave only their withdrawals */
    kit_release(&k);
}

TEST(test_an_offer_does_not_undo_a_withdrawal)
{
    struct ledger_kit k;

    kit_init(&k);
    kit_key(&k, 1, "shop", ROLE_CLIENT, "");
    assert_string_equal(change(&k, 1, GRANT_OFFER, "a,b"), "a,b");
    assert_string_equal(change(&k, 1, GRANT_WITHDRAW, "b,typo"), "a,b");
    assert_string_equal(change(&k, 1, GRANT_WITHDRAW, "a,b"), "");
    assert_string_equal(change(&k, 1, GRANT_OFFER, "*"), "");
    assert_string_equal(change(&k, 1, GRANT_OFFER, "a,c,b"), "c");
    assert_string_equal(change(&k, 1, GRANT_ADD, "a"), "c,a");
    assert_string_equal(change(&k, 1, GRANT_ADD, "*"), "*");
    assert_string_equal(change(&k, 1, GRANT_WITHDRAW, "a"), "*");
    assert_string_equal(change(&k, 1, GRANT_WITHDRAW, "*"), "");
    assert_string_equal(change(&k, 1, GRANT_OFFER, "d"), "");
    assert_string_equal(change(&k, 1, GRANT_ADD, "d"), "d");
    assert_string_equal(change(&k, 1, GRANT_WITHDRAW, "d,typo"), "d");
    kit_release(&k);
}

TEST(test_withdrawals_beyond_the_limit_stop_all_offers)
{
    char name[NAME_LIMIT + 1];
    struct ledger_kit k;

    kit_init(&k);
    kit_key(&k, 1, "shop", ROLE_CLIENT, "");
    for (int i = 0; i <= KEY_GRANT_LIMIT / NAME_LIMIT; i++) {
        snprintf(name, sizeof name, "%0*d", NAME_LIMIT, i);
        assert_string_equal(change(&k, 1, GRANT_ADD, name), name);
        assert_string_equal(change(&k, 1, GRANT_WITHDRAW, name), "");
    }
    assert_string_equal(change(&k, 1, GRANT_OFFER, name), "");
    kit_release(&k);
}

TEST(test_a_restore_point_keeps_the_grants)
{
    struct ledger *restored = ledger_new(GROUP);
    struct ledger_kit k;
    struct buf snapshot;

    kit_init(&k);
    kit_key(&k, 1, "shop", ROLE_CLIENT, "");
    change(&k, 1, GRANT_ADD, "a");
    buf_init(&snapshot);
    ledger_snapshot(k.l, &snapshot);
    ledger_snapshot_rewind(snapshot.data, 99);
    assert_int_equal(ledger_restore(restored, snapshot.data, snapshot.len, NULL), 0);
    assert_string_equal(ledger_get_named_key(restored, "shop")->statements.allowed, "a");
    ledger_free(restored);
    buf_release(&snapshot);
    kit_release(&k);
}

/* Revoked keys stay in the ledger and count against the limit. */
TEST(test_bound)
{
    struct record r = {.type = RECORD_ADD_KEY, .key = {.name = "shop", .roles = ROLE_CLIENT, .grant = ""}};
    struct ledger_kit k;

    kit_init(&k);
    for (unsigned i = 1; i <= KEY_LIMIT + 1; i++) {
        r.key.key[0] = (uint8_t)i;
        r.key.key[1] = (uint8_t)(i >> 8);
        kit_apply(&k, r);
    }
    assert_null(ledger_get_key(k.l, r.key.key));
    assert_int_equal(kit_counts(&k).keys, KEY_LIMIT);
    r.type = RECORD_REVOKE_KEY;
    kit_apply(&k, r); /* no room to record the revocation of an unknown key */
    assert_null(ledger_get_key(k.l, r.key.key));
    kit_key(&k, 1, "shop", 0, NULL);
    assert_true(kit_known(&k, 1)->revoked);
    assert_int_equal(kit_counts(&k).keys, KEY_LIMIT);
    kit_reload(&k);
    kit_release(&k);
}

/* A heuristic outcome in one resource does not affect the branch with the same number in another resource. */
TEST(test_heuristic_of_anothers_number)
{
    const struct decision *d;
    struct ledger_kit k;

    kit_init(&k);
    kit_open(&k, 7);
    kit_decide(&k, 1, 1, VERDICT_COMMIT, ORIGIN_CLIENT, 2);
    kit_apply(&k, (struct record){.type = RECORD_HEURISTIC,
                                  .session = 1,
                                  .sequence = 1,
                                  .heuristic = {1, HEURISTIC_ROLLBACK, "bank_x", NULL}});
    d = ledger_decision(k.l, 1, 1);
    assert_int_equal(d->n_branches, 3);
    assert_int_equal(d->branches[0].heuristic, HEURISTIC_NONE);
    assert_string_equal(d->branches[2].resource, "bank_x");
    assert_int_equal(d->branches[2].heuristic, HEURISTIC_ROLLBACK);
    kit_release(&k);
}

static bool take_name(void *arg, const struct ledger_key *key)
{
    char *names = arg;

    strcat(names, key->name);
    return strlen(names) < 3;
}

TEST(test_walk)
{
    char names[8] = "";
    struct ledger_kit k;

    kit_init(&k);
    kit_key(&k, 9, "c", ROLE_CLIENT, "");
    kit_key(&k, 3, "a", ROLE_CLIENT, "");
    kit_key(&k, 5, "b", 0, NULL);
    kit_key(&k, 1, "d", ROLE_CLIENT, "");
    kit_reload(&k);
    ledger_each_key(k.l, take_name, names);
    assert_string_equal(names, "cab"); /* in insertion order, until the callback stops */
    kit_release(&k);
}
