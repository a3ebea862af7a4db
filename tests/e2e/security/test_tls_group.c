/* test_tls_group: a running group moves to TLS and back under load, and keeps its rules for keys under TLS. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/lib/kits/banks_kit.h"

enum { NODES = 3 };

static char settings[WORLD_PATH_SIZE];
static const char *const flags[] = {"--config", settings, NULL};

static void write_mode(const char *mode)
{
    FILE *f = fopen(settings, "w");

    assert_non_null(f);
    fprintf(f, "tls = %s\n", mode);
    assert_int_equal(fclose(f), 0);
}

FIXTURE(open_group)
{
    const char *folder = getenv("TMPDIR");

    snprintf(settings, sizeof settings, "%s/assent-tls-group-%d.conf", folder != NULL ? folder : "/tmp",
             (int)getpid());
    unsetenv("ASSENT_TLS");
    write_mode("off");
    kit_open(&kit, "tls_group",
             &(struct kit_options){.nodes = NODES, .coordinator_flags = flags, .agent_flags = flags});
}

static int close_group(void **state)
{
    (void)state;
    unlink(settings);
    return kit_close(&kit, test_has_failed());
}

SUITE(.open = open_group, .close = close_group);

static void restart(struct world_process *p)
{
    assert_int_equal(world_process_stop(p), 0);
    world_process_start_ready(p, NULL);
}

static void move_daemons(const char *mode)
{
    write_mode(mode);
    for (unsigned id = 1; id <= NODES; id++) {
        restart(kit.node[id]);
        kit_await_group(&kit);
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    }
    for (int i = 0; i < 2; i++) {
        restart(kit.agent[i]);
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    }
    kit_await_agents(&kit);
}

/* kit_load_end() asserts that every transfer has committed. */
TEST(test_a_group_moves_to_require_without_a_failed_commit)
{
    kit_load_begin(&kit, KIT_DIRECT);
    move_daemons("prefer");
    kit_load_end(&kit);
    assert_true(world_process_logged(kit.node[kit_await_group(&kit)], "event=no_tls"));
    kit_settle(&kit);
    setenv("ASSENT_TLS", "prefer", 1);
    kit_load_begin(&kit, KIT_DIRECT);
    move_daemons("require");
    kit_load_end(&kit);
}

TEST(test_a_client_without_tls_learns_the_remedy)
{
    struct tx_client_options options = {
        .coordinators = world_coordinators(kit.world), .connect_timeout_ms = 1500, .tls = "off"};
    tx_client *client = NULL;
    struct tx_error e;

    assert_int_not_equal(tx_client_open(&client, &options, &e), TX_OK);
    if (strstr(e.msg, "it requires TLS") == NULL)
        fail_msg("%s", e.msg);
    options.tls = "require";
    options.connect_timeout_ms = KIT_SETTLE_MS;
    client = kit_open_client(kit.world, options);
    kit_transfer(&kit, client);
    tx_client_close(client);
}

TEST(test_a_revoked_key_is_refused_inside)
{
    char key[KEY_TEXT_SIZE], identity[WORLD_PATH_SIZE];
    struct tx_client_options options = {.coordinators = world_coordinators(kit.world), .identity = identity};
    tx_client *client;
    struct tx_error e;

    world_identity_make(kit.world, "guest", key);
    snprintf(identity, sizeof identity, "%.400s/guest.key", world_dir(kit.world));
    kit_assert_admin(&kit, WORLD_ARGS("key", "add", "guest", "client", key), 0, "");
    tx_client_close(kit_open_client(kit.world, options));
    kit_assert_admin(&kit, WORLD_ARGS("key", "revoke", "guest", "--yes"), 0, "");
    assert_int_equal(tx_client_open(&client, &options, &e), TX_EDENIED);
}

TEST(test_the_group_moves_back_to_off)
{
    kit_settle(&kit);
    kit_load_begin(&kit, KIT_DIRECT);
    move_daemons("prefer");
    move_daemons("off");
    kit_load_end(&kit);
}
