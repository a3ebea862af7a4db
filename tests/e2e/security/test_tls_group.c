/* test_tls_group: a running group adopts an authority under load, and keeps its rules for keys afterwards. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "tests/lib/kits/authority_kit.h"
#include "tests/lib/kits/banks_kit.h"

enum { NODES = 3 };

static char settings[WORLD_PATH_SIZE];
static const char *const flags[] = {"--config", settings, NULL};
static struct certificate certificate; /* all programs share it */

static void write_settings(const char *mode, bool has_certificate)
{
    FILE *f = fopen(settings, "w");

    assert_non_null(f);
    if (mode != NULL)
        fprintf(f, "tls = %s\ntls_ca = %s\n", mode, certificate.ca);
    if (has_certificate)
        fprintf(f, "tls_cert = %s\ntls_key = %s\n", certificate.cert, certificate.key);
    assert_int_equal(fclose(f), 0);
}

FIXTURE(open_group)
{
    const char *folder = getenv("TMPDIR");

    snprintf(settings, sizeof settings, "%s/assent-tls-group-%d.conf", folder != NULL ? folder : "/tmp",
             (int)getpid());
    write_settings(NULL, false);
    kit_open(&kit, "tls_group",
             &(struct kit_options){.nodes = NODES, .coordinator_flags = flags, .agent_flags = flags});
    world_tls_authority(kit.world, "ca");
    certificate_issue(kit.world, &certificate, "all", LONG_LIFE_S);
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

/* kit_load_end() asserts that every transfer has committed. */
static void move_daemons(const char *mode, bool has_certificate)
{
    kit_load_begin(&kit, KIT_DIRECT);
    write_settings(mode, has_certificate);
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
    kit_load_end(&kit);
    kit_settle(&kit);
}

TEST(test_a_group_adopts_an_authority_without_a_failed_commit)
{
    move_daemons("prefer", false);
    setenv("ASSENT_TLS", "prefer", 1);
    setenv("ASSENT_TLS_CA", certificate.ca, 1);
    move_daemons("prefer", true);
    certificate_export(&certificate);
    move_daemons("require", true);
}

TEST(test_a_client_without_a_certificate_is_refused_then)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .connect_timeout_ms = 1500,
                                              .tls = "prefer",
                                              .tls_ca = certificate.ca};
    tx_client *client = NULL;
    struct tx_error e;
    int rc;

    certificate_export(NULL);
    rc = tx_client_open(&client, &options, &e);
    certificate_export(&certificate);
    assert_int_not_equal(rc, TX_OK);
    if (strstr(e.msg, "tls_cert") == NULL)
        fail_msg("%s", e.msg);
}

TEST(test_a_client_with_tls_off_learns_the_remedy)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world), .tls = "off"};
    tx_client *client;
    struct tx_error e;

    assert_int_equal(tx_client_open(&client, &options, &e), TX_EINVAL);
    assert_non_null(strstr(e.msg, "Remove the setting"));
}

TEST(test_a_revoked_key_is_refused_despite_its_certificate)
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
