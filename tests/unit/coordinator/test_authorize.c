/* test_authorize: access control for each role and message, session ownership, grants, and keys that are
 * revoked or listed only in a keys file. */
#include "coordinator/auth/authorize.h"
#include "tests/lib/senders.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/ledger_kit.h"

enum { SHOP = 1, SHOP_TOO, WEB, AGENT, ALL, OPS, EYE, NODE, BOTH, GONE, IN_FILE, STRANGER };

/* Sessions as set_up() opens them. */
enum { OF_SHOP = 1, OF_WEB, OF_NOBODY, OF_STRANGER, NO_SESSION };

static struct ledger_kit k;
static struct key_entry file_entries[] = {{.key = {IN_FILE}, .roles = ROLE_CLIENT, .name = "filed"},
                                          {.key = {GONE}, .roles = ROLE_OPERATOR, .name = "gone"},
                                          {.key = {SHOP}, .roles = ROLE_OPERATOR, .name = "shop"}};
static const struct keyring file = {3, file_entries};

FIXTURE(set_up)
{
    kit_init(&k);
    kit_key(&k, SHOP, "shop", ROLE_CLIENT, "");
    kit_key(&k, SHOP_TOO, "shop", ROLE_CLIENT, "");
    kit_key(&k, WEB, "web", ROLE_CLIENT, "");
    kit_key(&k, AGENT, "bank_a", ROLE_AGENT, "bank_a,bank_b");
    kit_key(&k, ALL, "banks", ROLE_AGENT, "*");
    kit_key(&k, OPS, "ops", ROLE_OPERATOR, "");
    kit_key(&k, EYE, "eye", ROLE_OBSERVER, "");
    kit_key(&k, NODE, "node1", ROLE_COORDINATOR, "");
    kit_key(&k, BOTH, "service", ROLE_CLIENT | ROLE_AGENT, "bank_s");
    kit_key(&k, GONE, "gone", ROLE_OPERATOR, "");
    kit_key(&k, GONE, "gone", 0, NULL);
    kit_open_as(&k, 101, SHOP);
    kit_open_as(&k, 102, WEB);
    kit_open(&k, 103);
    kit_open_as(&k, 104, STRANGER);
}

FIXTURE(tear_down)
{
    kit_release(&k);
}

static struct sender sender(uint8_t number)
{
    const uint8_t key[KEY_SIZE] = {number};
    struct sender c;

    assert_true(authorize_sender(k.l, &file, key, &c));
    return c;
}

static int check(uint8_t who, const struct wire_message *m)
{
    const struct sender c = sender(who);
    struct tx_error e = {0};
    int rc = authorize_request(k.l, &c, m, &e);

    assert_int_equal(e.code, rc);
    return rc;
}

SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_callers)
{
    const uint8_t stranger[KEY_SIZE] = {STRANGER}, gone[KEY_SIZE] = {GONE}, nobody[KEY_SIZE] = {0};
    struct sender c = sender(SHOP);

    assert_int_equal(c.roles, ROLE_CLIENT); /* the ledger takes precedence over the file */
    assert_string_equal(c.name, "shop");
    assert_int_equal(c.key[0], SHOP);
    c = sender(AGENT);
    assert_string_equal(c.grant, "bank_a,bank_b");
    c = sender(IN_FILE);
    assert_string_equal(c.name, "filed");
    assert_int_equal(c.roles, ROLE_CLIENT);
    assert_false(authorize_sender(k.l, &file, stranger, &c));
    assert_false(authorize_sender(k.l, &file, gone, &c)); /* the file cannot undo a revocation */
    assert_false(authorize_sender(k.l, &file, nobody, &c));
    assert_false(authorize_sender(k.l, NULL, stranger, &c));
    assert_string_equal(authorize_name(k.l, gone), "gone"); /* the audit log still needs the name */
    assert_null(authorize_name(k.l, nobody));
}

/* Tries every type of message with every combination of roles. */
TEST(test_roles)
{
    static const struct wire_message unknown = {.type = (enum wire_type)99};
    static const struct sender insecure;
    struct sender c = sender(SHOP);

    for (size_t i = 0; i < SENDERS; i++) {
        const struct wire_message *m = &senders[i].message;

        assert_int_equal(m->type, i + 1);
        for (c.roles = 1; c.roles <= ROLES_ALL; c.roles++) {
            int want = (c.roles & senders[i].to_coordinator) != 0 ? TX_OK : TX_EDENIED;

            if (authorize_request(k.l, &c, m, NULL) != want)
                fail_msg("%s is %s for roles %u", wire_type_name(m->type), want == TX_OK ? "denied" : "allowed",
                         c.roles);
        }
        assert_int_equal(authorize_request(k.l, &insecure, m, NULL), TX_OK);
    }
    assert_int_equal(check(BOTH, &unknown), TX_EDENIED);
}

TEST(test_sessions)
{
    static const struct {
        uint8_t who;
        uint64_t session;
        int rc;
    } cases[] = {
        {SHOP, OF_SHOP, TX_OK},
        {SHOP_TOO, OF_SHOP, TX_OK},
        {WEB, OF_SHOP, TX_EDENIED},
        {BOTH, OF_SHOP, TX_EDENIED},
        {IN_FILE, OF_SHOP, TX_EDENIED},
        {SHOP, OF_WEB, TX_EDENIED},
        {SHOP_TOO, OF_WEB, TX_EDENIED},
        {WEB, OF_WEB, TX_OK},
        {WEB, OF_NOBODY, TX_OK},
        {IN_FILE, OF_NOBODY, TX_OK},
        {WEB, NO_SESSION, TX_OK},
        {SHOP, OF_STRANGER, TX_EDENIED},
        {IN_FILE, OF_STRANGER, TX_EDENIED},
        {OPS, OF_SHOP, TX_EDENIED},
        {ALL, OF_SHOP, TX_EDENIED},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        uint64_t s = cases[i].session;
        const struct wire_message messages[] = {
            {WIRE_DECIDE, .decide = {.id = {GROUP, s, 1, 100 + s}}},
            {WIRE_HEARTBEAT, .heartbeat = {.session = s, .nonce = 100 + s}},
            {WIRE_CLOSE_SESSION, .heartbeat = {.session = s, .nonce = 100 + s}},
            {WIRE_OUTCOME, .outcome = {{GROUP, s, 1, 100 + s}}},
            {WIRE_RESOLVED, .outcome = {{GROUP, s, 1, 100 + s}}},
            {WIRE_LOCK, .lock = {.id = {GROUP, s, 1, 100 + s}}},
        };

        for (size_t n = 0; n < sizeof messages / sizeof *messages; n++)
            assert_int_equal(check(cases[i].who, &messages[n]), cases[i].rc);
    }
}

/* After a session's key is revoked, another key of the same name can still look up the session's outcomes. */
TEST(test_sessions_of_a_revoked_key)
{
    const struct wire_message m = {WIRE_OUTCOME, .outcome = {{GROUP, OF_SHOP, 1, 101}}};
    const uint8_t key[KEY_SIZE] = {SHOP};
    struct sender c;

    kit_key(&k, SHOP, "shop", 0, NULL);
    assert_int_equal(check(SHOP_TOO, &m), TX_OK);
    assert_int_equal(check(WEB, &m), TX_EDENIED);
    assert_false(authorize_sender(k.l, &file, key, &c));
}

TEST(test_grants)
{
    static const struct {
        uint8_t who;
        const char *resource;
        bool serves;
    } cases[] = {
        {AGENT, "bank_a", true}, {AGENT, "bank_b", true}, {AGENT, "bank_c", false}, {AGENT, "bank", false},
        {ALL, "bank_c", true},   {BOTH, "bank_s", true},  {BOTH, "bank_a", false},
    };
    static const struct sender insecure;

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct sender c = sender(cases[i].who);

        assert_int_equal(authorize_serves(&c, cases[i].resource), cases[i].serves);
    }
    assert_true(authorize_serves(&insecure, "bank_c"));
}

TEST(test_verbs)
{
    const struct sender ops = sender(OPS), eye = sender(EYE), shop = sender(SHOP), both = sender(BOTH);
    static const struct sender insecure;
    struct tx_error e;

    assert_int_equal(authorize_command(&ops, "resolve", ROLE_OPERATOR, &e), TX_OK);
    assert_int_equal(authorize_command(&insecure, "resolve", ROLE_OPERATOR, &e), TX_OK);
    assert_int_equal(authorize_command(&eye, "show", ROLE_OPERATOR | ROLE_OBSERVER, &e), TX_OK);
    assert_int_equal(authorize_command(&eye, "resolve", ROLE_OPERATOR, &e), TX_EDENIED);
    assert_string_equal(e.msg, "observer \"eye\" may not resolve; an operator's key is needed");
    assert_int_equal(authorize_command(&shop, "resolve", ROLE_OPERATOR, &e), TX_EDENIED);
    assert_string_equal(e.msg, "client \"shop\" may not resolve; an operator's key is needed");
    assert_int_equal(authorize_command(&both, "show", ROLE_OPERATOR | ROLE_OBSERVER, &e), TX_EDENIED);
    assert_string_equal(e.msg,
                        "client,agent \"service\" may not show; an operator's or an observer's key is needed");
}

/* A denial says who was denied what, and why. */
TEST(test_messages)
{
    const struct wire_message decide = {WIRE_DECIDE, .decide = {.id = {GROUP, OF_SHOP, 1, 101}}};
    const struct wire_message pull = {WIRE_PULL, .pull = {.name = "agent"}};
    const struct sender web = sender(WEB), ops = sender(OPS);
    struct tx_error e;

    assert_int_equal(authorize_request(k.l, &web, &decide, &e), TX_EDENIED);
    assert_non_null(strstr(e.msg, "client \"web\" may not commit: session 1 belongs to another client"));
    assert_int_equal(authorize_request(k.l, &ops, &decide, &e), TX_EDENIED);
    assert_string_equal(e.msg, "operator \"ops\" may not commit; a client's key is needed");
    assert_int_equal(authorize_request(k.l, &web, &pull, &e), TX_EDENIED);
    assert_string_equal(e.msg, "client \"web\" may not pull work; an agent's key is needed");
}
