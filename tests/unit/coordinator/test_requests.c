/* test_requests: how the coordinator and the client treat each request: the check of its session's owner, its
 * place in the client's queues, and its waiting time. It also compares the manual's table of roles with the
 * coordinator's. test_authorize has the roles themselves. */
#include <ctype.h>
#include <stdio.h>

#include "coordinator/auth/authorize.h"
#include "libtx/client/requests/rpc.h"
#include "tests/lib/senders.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

enum { OWNER = 1, OTHER, SESSION = 1 /* the first that a group opens */ };

enum trait {
    OWNED = 1,  /* only the session's owner may send it */
    FREES = 2,  /* the client sends it without waiting for a slot */
    ORPHAN = 4, /* a node without a group counts it as sent by a program that knows a group */
    AGENTS = 8, /* it counts as an agent's request */
};

#define ID                       \
    {                            \
        KIT_GROUP, SESSION, 1, 1 \
    }
#define EXEC(n)                                                                      \
    {                                                                                \
        .id = ID, .branch = 1, .number = (n), .resource = "a", .statement = "SELECT" \
    }
#define LOCK(op)                  \
    {                             \
        ID,                       \
        {                         \
            op, 0, 1, 1, 0, "key" \
        }                         \
    }

static const struct request_case {
    struct wire_message message;
    const char *act; /* as a denial names it; NULL: the request is for an agent */
    unsigned traits, extra_ms;
} cases[] = {
    {{WIRE_OPEN_SESSION, .open_session = {.name = "a"}}, "open a session", 0, 0},
    {{WIRE_OPEN_SESSION, .open_session = {.name = "a", .group = 1}}, "open a session", ORPHAN, 0},
    {{WIRE_DECIDE, .decide = {.id = ID, .verdict = VERDICT_ABORT}}, "commit", OWNED | FREES | ORPHAN, 0},
    {{WIRE_HEARTBEAT, .heartbeat = {.session = SESSION}}, "keep a session open", OWNED | FREES | ORPHAN, 0},
    {{.type = WIRE_HEARTBEAT}, "keep a session open", FREES, 0},
    {{WIRE_CLOSE_SESSION, .heartbeat = {.session = SESSION}}, "close a session", OWNED | FREES | ORPHAN, 0},
    {{.type = WIRE_CLOSE_SESSION}, "close a session", FREES, 0},
    {{WIRE_OUTCOME, .outcome = {ID}}, "ask for an outcome", OWNED, 0},
    {{WIRE_LOCATE, .locate = {"a", 0}}, "look for an agent", AGENTS, 0},
    {{WIRE_LOCATE, .locate = {"a", 1}}, "look for an agent", AGENTS | ORPHAN, 0},
    {{WIRE_PULL, .pull = {.name = "agent"}}, "pull work", AGENTS | ORPHAN, 0},
    {{WIRE_ADMIN, .admin = {"{}"}}, "use txadmin", 0, 0},
    {{WIRE_IDENTIFY, .locate = {"a", 1}}, "ask which database a resource is", 0, 0},
    {{WIRE_PAUSE, .pause = {1, 0, 1, (const char *const[]){"a"}}}, "open a snapshot", 0, 0},
    {{WIRE_PAUSE, .pause = {.token = 1}}, "open a snapshot", FREES, 0},
    {{WIRE_RESOLVED, .outcome = {ID}}, "report finished branches", OWNED | ORPHAN, 0},
    {{WIRE_LOCK, .lock = LOCK(LOCK_ACQUIRE)}, "use a lock", OWNED | FREES | ORPHAN, 0},
    {{WIRE_LOCK, .lock = LOCK(LOCK_CHECK)}, "use a lock", OWNED | FREES | ORPHAN, 0},
    {{WIRE_LOCK, .lock = LOCK(LOCK_AWAIT_GRANT)}, "use a lock", OWNED | FREES | ORPHAN, 1000},
    {{WIRE_LOCK, .lock = LOCK(LOCK_AWAIT_LOSS)}, "use a lock", OWNED | FREES | ORPHAN, 1000},
    {{WIRE_DELEGATION, .delegation = {DELEGATION_OP_LOOK_UP, ID, 1, "a", "", .xid = "", .incarnation = ""}},
     "give an agent a job",
     OWNED | ORPHAN,
     6000},
    {{WIRE_DELEGATION, .delegation = {DELEGATION_OP_CONFIRM, ID, 1, "a", "", .xid = "", .incarnation = ""}},
     "give an agent a job",
     OWNED | ORPHAN,
     6000},
    {{WIRE_DELEGATION, .delegation = {DELEGATION_OP_CANCEL, ID, 1, "a", "", .xid = "", .incarnation = ""}},
     "give an agent a job",
     OWNED | FREES | ORPHAN,
     6000},
    {{WIRE_JOIN, .join = {ID, "no context", NULL}}, "join a transaction", OWNED | ORPHAN, 0},
    {{WIRE_VOTING, .voting = {ID, ID}}, "report a service's part", OWNED | FREES | ORPHAN, 0},
    {{WIRE_EXEC, .exec = EXEC(1)}, NULL, 0, 0},
    {{WIRE_EXEC, .exec = EXEC(2)}, NULL, FREES, 0},
    {{WIRE_FINISH, .finish = {FINISH_ROLLBACK, ID, 1, "a", NULL}}, NULL, FREES, 0},
};

#define EACH_CASE(c) \
    for (const struct request_case *(c) = cases; (c) < cases + sizeof cases / sizeof *cases; (c)++)

static void expect_trait(const struct request_case *c, enum trait trait, bool is_seen)
{
    if (is_seen != ((c->traits & trait) != 0))
        fail_msg("case %td (%s) %s trait %d", c - cases, wire_type_name(c->message.type),
                 is_seen ? "has" : "lacks", trait);
}

TEST(test_every_request_has_a_case)
{
    bool has_case[WIRE_LAST + 1] = {false};

    EACH_CASE(c)
    {
        has_case[c->message.type] = true;
    }
    for (size_t i = 0; i < SENDERS; i++)
        assert_int_equal(has_case[senders[i].message.type],
                         (senders[i].to_coordinator | senders[i].to_agent) != 0);
}

TEST(test_owners_and_denials)
{
    struct leader_kit *k = kit_bare(&(struct leader_options){0});
    struct sender owner, other;
    struct tx_error e;

    kit_set_key(k, OWNER, "owner", ROLE_CLIENT);
    kit_as(k, OWNER, "owner");
    assert_int_equal(kit_session(k, 1), SESSION);
    owner = k->sender;
    other = (struct sender){(const uint8_t[KEY_SIZE]){OTHER}, "other", ROLES_ALL, "*"};
    EACH_CASE(c)
    {
        struct sender node = {other.key, "node", ROLE_COORDINATOR, ""};
        char denial[TEXT_LIMIT];

        assert_int_equal(authorize_request(leader_ledger(k->d), &owner, &c->message, NULL),
                         c->act != NULL ? TX_OK : TX_EDENIED);
        if (c->act == NULL)
            continue;
        expect_trait(c, OWNED, authorize_request(leader_ledger(k->d), &other, &c->message, NULL) != TX_OK);
        assert_int_equal(authorize_request(leader_ledger(k->d), &node, &c->message, &e), TX_EDENIED);
        snprintf(denial, sizeof denial, " may not %s; ", c->act);
        assert_non_null(strstr(e.msg, denial));
    }
    kit_free(k);
}

TEST(test_counters_of_a_node_without_a_group)
{
    struct leader_kit *k = calloc(1, sizeof *k);
    const struct leader_ops ops = {.ctx = k, .reply = kit_on_reply, .propose = kit_on_propose};
    struct leader_counters before, after;

    assert_non_null(k);
    assert_int_equal(leader_new(&k->d, 0, &k->options, &ops, NULL), TX_OK);
    EACH_CASE(c)
    {
        leader_count(k->d, &before);
        (void)kit_ask(k, &c->message);
        leader_count(k->d, &after);
        expect_trait(c, ORPHAN, after.orphan_requests > before.orphan_requests);
        expect_trait(c, AGENTS, after.agent_requests > before.agent_requests);
    }
    kit_free(k);
}

TEST(test_slots_and_waiting_times)
{
    struct waiter *w;
    struct rpcs *cs;

    assert_int_equal(rpcs_new(&cs, "ipc:///tmp/assent-kit-nobody-listens-here", NULL, NULL), TX_OK);
    w = rpcs_waiter_take(cs);
    assert_non_null(w);
    EACH_CASE(c)
    {
        struct rpc rpc;

        assert_int_equal(rpc_start(&rpc, cs, w, &c->message, NULL, UINT64_MAX - 1, NULL), TX_OK);
        rpc_end(&rpc);
        expect_trait(c, FREES, rpc.slot == SLOT_NONE);
        assert_int_equal(rpc.extra_ms, c->extra_ms);
    }
    rpcs_waiter_give(cs, w);
    rpcs_free(cs);
}

/* The manual */

static bool lists(const char *cell, const char *word)
{
    for (const char *p = cell; (p = strstr(p + 1, word)) != NULL;) {
        if (p[-1] == ' ' && strchr(", ", p[strlen(word)]) != NULL)
            return true;
    }
    return false;
}

/* Returns the roles that the manual's table gives the request, and whether it demands the session's owner. */
static unsigned documented_roles(enum wire_type type, bool *is_owned)
{
    char name[32], line[1024], requests[256], roles[64], condition[512];
    FILE *manual = fopen("docs/reference/security.md", "r");
    unsigned found = 0;

    assert_non_null(manual);
    snprintf(name, sizeof name, "%s", wire_type_name(type));
    for (char *p = name; *p != '\0'; p++)
        *p = (char)toupper(*p);
    *is_owned = false;
    while (fgets(line, sizeof line, manual) != NULL) {
        if (sscanf(line, "|%255[^|]|%63[^|]|%511[^|]", requests, roles, condition) != 3 ||
            !lists(requests, name))
            continue;
        *is_owned = strstr(condition, "opened the session") != NULL;
        for (unsigned role = 1; role <= ROLES_ALL; role *= 2) {
            char text[ROLES_TEXT_SIZE];

            roles_format(role, text);
            found |= lists(roles, text) ? role : 0;
        }
    }
    fclose(manual);
    return found;
}

TEST(test_the_manual_has_every_request)
{
    bool is_owned;

    for (size_t i = 0; i < SENDERS; i++) {
        enum wire_type type = senders[i].message.type;

        if (documented_roles(type, &is_owned) != (senders[i].to_coordinator | senders[i].to_agent))
            fail_msg("docs/reference/security.md has other roles for %s", wire_type_name(type));
    }
    EACH_CASE(c)
    {
        (void)documented_roles(c->message.type, &is_owned);
        assert_true(is_owned || (c->traits & OWNED) == 0);
    }
}
