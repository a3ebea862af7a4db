/* test_unknown_key: a caller with an unknown key learns why it is refused. The callers are a node that is being
 * added, and programs whose keys are not added yet, lack a role, or were lost with the group's data directory.
 */
#include <poll.h>

#include "libtx/libtx_participant.h"
#include "tests/lib/kits/keys_kit.h"
#include "tests/lib/until.h"

TEST(test_an_unknown_key)
{
    char key[KEY_TEXT_SIZE], path[WORLD_PATH_SIZE], words[256];
    const struct world_options options = {.name = "newcomer", .fail = kit_fail};
    struct world_process *first, *second;

    world = world_new(&options);
    world_identity_make(world, "newcomer", key);
    first = world_node_new(world, 1, true, NULL);
    second = world_node_new(world, 2, false, WORLD_ARGS("--identity", world_identity(world, "newcomer", path)));
    world_node_begin(world, first, 1);
    world_process_start(second, NULL);
    world_process_await(second, "event=waiting", LINE_MS);
    snprintf(words, sizeof words, "node 2 did not join: its key %s|txadmin key add NAME coordinator KEY", key);
    assert_admin(WORLD_ARGS("node", "add", "2", world_node_peer(world, 2)), REFUSED, words);
    assert_admin(WORLD_ARGS("key", "add", "newcomer", "coordinator", key), DONE, "newcomer");
    assert_admin(WORLD_ARGS("node", "add", "2", world_node_peer(world, 2)), DONE, "");
    assert_true(world_free(world, false));
}

static tx_client *open_client(const char *who)
{
    char identity[WORLD_PATH_SIZE], keys[WORLD_PATH_SIZE];

    return kit_open_client(world, (struct tx_client_options){.identity = world_identity(world, who, identity),
                                                             .keys = world_keys(world, keys)});
}

static void lose_data(void)
{
    char data[WORLD_PATH_SIZE + 32], away[WORLD_PATH_SIZE + 32];

    snprintf(data, sizeof data, "%s/coordinator.data", world_dir(world));
    snprintf(away, sizeof away, "%s/coordinator.away", world_dir(world));
    world_process_kill(coordinator);
    assert_int_equal(rename(data, away), 0);
    world_process_start(coordinator, NULL);
}

/* The new group knows only the keys in its node's keys file. */
TEST(test_a_lost_data_directory)
{
    static const char lost[] = "it now belongs to another group";
    char path[WORLD_PATH_SIZE];
    struct world_process *agent;
    enum tx_outcome outcome;
    struct tx_error e;
    tx_client *client;
    txn *t;

    open_world("lost");
    add_key("late_agent", "late_agent", "agent", "*");
    add_key("late_shop", "late_shop", "client", NULL);
    add_key("late_ops", "late_ops", "operator", NULL);
    agent = world_agent_new(world, "late", NULL, 0,
                            WORLD_ARGS("--identity", world_identity(world, "late_agent", path),
                                       "--resource.bank", "postgresql host=127.0.0.1 port=1 dbname=bank"));
    world_process_start_ready(agent, NULL);
    client = open_client("late_shop");
    assert_int_equal(txn_begin(client, &t, &e), TX_OK);
    assert_status_as("late_ops", DONE, "leader");
    lose_data();
    world_process_await(agent, "it has no data", LINE_MS);
    assert_status_as("late_ops", DENIED, "mount its disk or restore a backup");
    world_process_await_ready(coordinator); /* the operator creates a new group all the same */
    world_process_await(agent, lost, LINE_MS);
    assert_false(world_process_logged(agent, "txadmin key add"));
    if (tx_client_outcome(client, txn_id(t), &outcome, &e) != TX_EDENIED || strstr(e.msg, lost) == NULL)
        fail_msg("the application hears: %s", e.msg);
    txn_free(t);
    tx_client_close(client);
    assert_status_as("late_ops", DENIED, "txadmin key add|Its group is new");
    assert_true(world_free(world, false));
}

static int on_branch(void *arg, const char *branch)
{
    (void)arg;
    (void)branch;
    return TX_OK;
}

static int on_list(void *arg, void (*found)(void *list, const char *branch, uint64_t age_ms), void *list)
{
    (void)arg;
    (void)found;
    (void)list;
    return TX_OK;
}

static int start_participant(tx_participant **out, const char *who, struct tx_error *e)
{
    const struct tx_participant_callbacks callbacks = {NULL, on_branch, on_branch, on_branch, on_list, NULL};
    char identity[WORLD_PATH_SIZE], keys[WORLD_PATH_SIZE];
    const struct tx_participant_options options = {.resource = who,
                                                   .coordinators = world_coordinators(world),
                                                   .identity = world_identity(world, who, identity),
                                                   .keys = world_keys(world, keys)};
    int rc = tx_participant_open(out, &options, &callbacks, e);

    return rc == TX_OK ? tx_participant_start(*out, e) : rc;
}

/* Joins a transaction of no group, which always fails. */
static int join(tx_participant *p, const char *resource, struct tx_error *e)
{
    char context[TXN_CONTEXT_SIZE], branch[TX_BRANCH_SIZE];

    snprintf(context, sizeof context, "assent1:00000000000000ab-7-9-00000000000000cd:3:1:60000:%s", resource);
    return tx_participant_join(p, context, branch, e);
}

static void assert_key_is_missing(const char *text)
{
    if (strstr(text, "txadmin key add") == NULL || strstr(text, "lost") != NULL)
        fail_msg("%s", text);
}

TEST(test_a_key_that_is_not_added_yet)
{
    char key[KEY_TEXT_SIZE], identity[WORLD_PATH_SIZE], keys[WORLD_PATH_SIZE];
    struct world_process *agent;
    struct world_output o;
    tx_participant *p;
    tx_client *client;
    struct tx_error e;

    open_world("early");
    world_identity_make(world, "early", key);
    world_identity(world, "early", identity);
    o = world_admin(world, WORLD_ARGS("--identity", identity, "status"));
    assert_key_is_missing(o.error);
    world_output_release(&o);
    assert_int_equal(tx_client_open(&client,
                                    &(struct tx_client_options){.coordinators = world_coordinators(world),
                                                                .identity = identity,
                                                                .keys = world_keys(world, keys)},
                                    &e),
                     TX_EDENIED);
    assert_key_is_missing(e.msg);
    agent = world_agent_new(
        world, "agent", NULL, 0,
        WORLD_ARGS("--identity", identity, "--resource.bank", "postgresql host=127.0.0.1 port=1 dbname=bank"));
    world_process_start(agent, NULL);
    world_process_await(agent, "txadmin key add", LINE_MS);
    assert_false(world_process_logged(agent, "has lost"));
    world_process_kill(agent);

    assert_int_equal(start_participant(&p, "early", &e), TX_OK);
    UNTIL (join(p, "early", &e) == TX_EUNREACHABLE && strstr(e.msg, "key") != NULL, KIT_SETTLE_MS)
        poll(NULL, 0, 20);
    assert_key_is_missing(e.msg);
    assert_admin(WORLD_ARGS("key", "add", "early", "agent", key, "early"), DONE, "early");
    UNTIL (world_resources_up(world, WORLD_ARGS("early")) > 0, KIT_SETTLE_MS)
        poll(NULL, 0, 20);
    tx_participant_close(p);
    assert_true(world_free(world, false));
}

TEST(test_only_a_wrong_role_keeps_a_participant_from_starting)
{
    static const char *const roles[] = {"client", "operator", "observer"};
    char key[KEY_TEXT_SIZE];
    tx_participant *p = NULL;
    struct tx_error e;

    open_world("roles");
    for (size_t i = 0; i < sizeof roles / sizeof *roles; i++) {
        char name[32];

        snprintf(name, sizeof name, "only_%s", roles[i]);
        add_key(name, name, roles[i], NULL);
        assert_int_equal(start_participant(&p, name, &e), TX_EDENIED);
        assert_non_null(strstr(e.msg, "lacks the role agent"));
        assert_null(p);
    }

    add_key("stock", "stock", "agent,client", "other");
    assert_int_equal(start_participant(&p, "stock", &e), TX_OK);
    UNTIL (audited("may not serve") > 0, KIT_SETTLE_MS)
        poll(NULL, 0, 20);
    assert_int_equal(join(p, "stock", &e), TX_EREFUSED);
    assert_admin(WORLD_ARGS("key", "add", "stock", "agent,client", key_of("stock", key), "stock"), DONE,
                 "stock");
    UNTIL (world_resources_up(world, WORLD_ARGS("stock")) > 0, KIT_SETTLE_MS)
        poll(NULL, 0, 20);
    tx_participant_close(p);

    world_process_kill(coordinator);
    assert_int_equal(start_participant(&p, "only_client", &e), TX_OK);
    world_process_start_ready(coordinator, NULL);
    UNTIL (join(p, "only_client", &e) == TX_EDENIED, KIT_SETTLE_MS)
        poll(NULL, 0, 20);
    tx_participant_close(p);
    assert_true(world_free(world, false));
}
