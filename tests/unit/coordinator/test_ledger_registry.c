/* test_ledger_registry: how the ledger stores resources that operators declare or agents announce. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/ledger_kit.h"

static void assert_resource(const struct ledger_kit *k, const char *kind, const char *settings,
                            uint64_t added_ms, uint64_t altered_ms)
{
    const struct ledger_resource *r = ledger_get_resource(k->l, "bank_a");

    assert_non_null(r);
    assert_string_equal(r->kind, kind);
    assert_string_equal(r->settings, settings);
    assert_int_equal(r->added_ms, added_ms);
    assert_int_equal(r->altered_ms, altered_ms);
}

TEST(test_declared_resources)
{
    struct ledger_kit k;

    kit_init(&k);
    kit_declare(&k, "bank_a", NULL, "host=x"); /* alters a resource that does not exist */
    assert_null(ledger_get_resource(k.l, "bank_a"));
    kit_declare(&k, "bank_a", "postgresql", "host=a");
    assert_resource(&k, "postgresql", "host=a", 1002, 0);
    kit_declare(&k, "bank_a", "mariadb", "host=b");           /* ignored: already declared */
    kit_resource(&k, RECORD_ADD_RESOURCE, "bank_a", "redis"); /* an agent cannot change it either */
    assert_resource(&k, "postgresql", "host=a", 1002, 0);
    kit_declare(&k, "bank_a", NULL, "host=c");
    assert_resource(&k, "postgresql", "host=c", 1002, 1005);
    kit_reload(&k);
    assert_resource(&k, "postgresql", "host=c", 1002, 1005);
    assert_true(ledger_get_resource(k.l, "bank_a")->declared);
    kit_resource(&k, RECORD_REMOVE_RESOURCE, "bank_a", NULL);
    assert_null(ledger_get_resource(k.l, "bank_a"));
    kit_release(&k);
}

/* A resource that an agent announced counts as declared once an operator alters it. */
TEST(test_brought_resource_altered)
{
    struct ledger_kit k;

    kit_init(&k);
    kit_resource(&k, RECORD_ADD_RESOURCE, "bank_a", "postgresql");
    assert_false(ledger_get_resource(k.l, "bank_a")->declared);
    assert_resource(&k, "postgresql", "", 1001, 0);
    kit_declare(&k, "bank_a", NULL, "host=a");
    assert_true(ledger_get_resource(k.l, "bank_a")->declared);
    assert_resource(&k, "postgresql", "host=a", 1001, 1002);
    kit_release(&k);
}

/* A trial branch that an agent leaves behind is rolled back, whatever session it names. */
TEST(test_trial)
{
    struct txid id = {.group = GROUP, .session = 1, .sequence = TXID_TRIAL, .nonce = 77};
    struct ledger_kit k;

    kit_init(&k);
    assert_int_equal(ledger_branch_status(k.l, &id), STATUS_ABORT);
    (void)kit_open(&k, 5);
    assert_int_equal(ledger_branch_status(k.l, &id), STATUS_ABORT);
    id.group++;
    assert_int_equal(ledger_branch_status(k.l, &id), STATUS_FOREIGN);
    kit_release(&k);
}

static bool note_node(void *arg, const struct ledger_node *n)
{
    char *seen = arg;

    seen[strlen(seen)] = (char)n->id;
    return strlen(seen) < 2;
}

/* Nodes are visited in insertion order, until the callback stops. */
TEST(test_nodes_walked)
{
    char seen[4] = "";
    struct ledger_kit k;

    kit_init(&k);
    for (uint64_t id = 'c'; id >= 'a'; id--)
        kit_node(&k, RECORD_ADD_NODE, id, "tcp://10.0.0.1:7401");
    ledger_each_node(k.l, note_node, seen);
    assert_string_equal(seen, "cb");
    kit_node(&k, RECORD_REMOVE_NODE, 'a', NULL);
    kit_node(&k, RECORD_REMOVE_NODE, 'b', NULL);
    memset(seen, 0, sizeof seen);
    ledger_each_node(k.l, note_node, seen);
    assert_string_equal(seen, "c");
    kit_release(&k);
}
