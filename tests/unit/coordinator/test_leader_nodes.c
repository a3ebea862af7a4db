/* test_leader_nodes: how the leader keeps the coordinators' addresses in the ledger. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

enum { MEMBERS = 3 };

static const uint64_t members[MEMBERS] = {KIT_NODE, 2, 3};

static const char *address_of(struct leader_kit *k, uint64_t id)
{
    const struct ledger_node *n = ledger_get_node(leader_ledger(k->d), id);

    return n != NULL ? n->address : NULL;
}

static void announce_node(struct leader_kit *k, uint64_t id, const char *address)
{
    leader_set_node_address(k->d, k->now, id, address);
    kit_flush(k);
    kit_apply(k);
}

/* Opens a session and returns the number of nodes that the answer lists. */
static size_t reported_nodes(struct leader_kit *k, uint64_t nonce, struct wire_message *m)
{
    uint32_t request = kit_open(k, nonce);

    kit_flush(k);
    kit_apply(k);
    assert_true(kit_answer(k, request, m));
    assert_int_equal(m->type, WIRE_SESSION);
    return m->session.nodes.n;
}

TEST(test_nodes_are_reported)
{
    const struct leader_options options = {.node_id = KIT_NODE, .address = "tcp://one:7401"};
    struct leader_kit *k = kit_bare(&options);
    struct wire_message m;

    assert_int_equal(reported_nodes(k, 71, &m), 0);
    leader_set_members(k->d, k->now, members, MEMBERS);
    announce_node(k, 2, "tcp://two:7401");
    assert_string_equal(address_of(k, KIT_NODE), "tcp://one:7401");
    assert_int_equal(reported_nodes(k, 72, &m), 2);
    assert_string_equal(m.session.nodes.addresses[0], "tcp://one:7401");
    assert_string_equal(m.session.nodes.addresses[1], "tcp://two:7401");
    kit_free(k);
}

TEST(test_a_node_moves)
{
    struct leader_kit *k = kit_bare(NULL);

    leader_set_members(k->d, k->now, members, MEMBERS);
    announce_node(k, 2, "tcp://two:7401");
    announce_node(k, 2, "tcp://two:7777");
    assert_string_equal(address_of(k, 2), "tcp://two:7777");
    leader_set_node_address(k->d, k->now, 2, "tcp://two:7777");
    kit_flush(k);
    assert_int_equal(k->n_entries, 0);
    kit_free(k);
}

TEST(test_strangers_are_not_listed)
{
    struct leader_kit *k = kit_bare(NULL);

    announce_node(k, 2, "tcp://two:7401");
    assert_null(address_of(k, 2));
    leader_set_members(k->d, k->now, members, MEMBERS);
    announce_node(k, 4, "tcp://four:7401");
    assert_null(address_of(k, 4));
    kit_free(k);
}

TEST(test_removed_nodes_go)
{
    struct leader_kit *k = kit_bare(NULL);

    leader_set_members(k->d, k->now, members, MEMBERS);
    announce_node(k, 2, "tcp://two:7401");
    announce_node(k, 3, "tcp://three:7401");
    leader_set_members(k->d, k->now, members, 2);
    kit_flush(k);
    kit_apply(k);
    assert_non_null(address_of(k, 2));
    assert_null(address_of(k, 3));
    kit_free(k);
}

/* If a leader is deposed before it records a membership change, the next leader records it. */
TEST(test_the_next_leader_corrects_the_list)
{
    struct leader_kit *k = kit_bare(NULL);

    leader_set_members(k->d, k->now, members, MEMBERS);
    announce_node(k, 3, "tcp://three:7401");
    leader_set_role(k->d, k->now, KIT_WALL + k->now, false, 0);
    leader_set_members(k->d, k->now, members, 2);
    kit_flush(k);
    assert_int_equal(k->n_entries, 0);
    leader_set_role(k->d, k->now, KIT_WALL + k->now, true, KIT_NODE);
    kit_flush(k);
    kit_apply(k);
    assert_null(address_of(k, 3));
    kit_free(k);
}

/* A follower answers with final outcomes, and refers all other lookups to the leader. */
TEST(test_lookups_at_a_follower)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t ask = kit_decide(k, 1, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);

    kit_flush(k);
    kit_apply(k);
    kit_expect_decided(k, ask, VERDICT_COMMIT);
    leader_set_role(k->d, k->now, KIT_WALL + k->now, false, 0);
    kit_expect_outcome(k, 1, TX_OUTCOME_COMMITTED);
    kit_expect_error(k, kit_outcome(k, 2), TX_ENOTLEADER);
    kit_free(k);
}

/* A leader may be deposed without knowing it, so it answers "pending" only after the log confirms its role. */
TEST(test_lookups_wait_for_the_log)
{
    struct leader_kit *k = kit_new(NULL);
    struct wire_message m;
    uint32_t ask;

    leader_set_members(k->d, k->now, members, MEMBERS);
    kit_flush(k);
    kit_apply(k);
    ask = kit_outcome(k, 1);
    kit_flush(k);
    kit_expect_silence(k, ask);
    kit_apply(k);
    assert_true(kit_answer(k, ask, &m));
    assert_int_equal(m.outcome_is.outcome, TX_OUTCOME_PENDING);
    ask = kit_outcome(k, 1);
    kit_flush(k);
    leader_set_role(k->d, k->now, KIT_WALL + k->now, false, 0);
    kit_expect_error(k, ask, TX_ENOTLEADER);
    kit_free(k);
}
