/* test_texts: a database's messages must arrive as valid UTF-8 in struct tx_error and in txadmin's output, even
 * if they are truncated or use another encoding. */
#include <cjson/cJSON.h>
#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

#define SENTENCE "Перевод отклонён: недостаточно средств на счёте. "
#define LONG SENTENCE SENTENCE SENTENCE SENTENCE SENTENCE SENTENCE

/* Each prefix makes truncation hit a different byte of a multibyte character. */
static const char *const shifts[] = {"", "x", "xy", "xyz"};

/* Validates with the C library, independently of our own UTF-8 code. */
static void assert_valid(const char *text)
{
    if (mbstowcs(NULL, text, 0) == (size_t)-1)
        fail_msg("is no valid UTF-8: %s", text);
}

FIXTURE(open_group)
{
    assert_true(setlocale(LC_CTYPE, "C.UTF-8") != NULL);
}

KIT(.no_reset = true);
SUITE(.open = open_group);

TEST(test_a_long_error_of_a_statement)
{
    tx_client *client = kit_client(&kit);
    char sql[2 * sizeof LONG];
    struct tx_error e;

    for (size_t i = 0; i < sizeof shifts / sizeof *shifts; i++) {
        txn *t = kit_begin(client);

        snprintf(sql, sizeof sql, "DO $$BEGIN RAISE EXCEPTION '%s" LONG "'; END$$", shifts[i]);
        assert_int_equal(txn_exec(t, "bank_a", sql, 0, NULL, NULL, &e), TX_ESTATEMENT);
        assert_non_null(strstr(e.msg, SENTENCE));
        assert_null(strchr(e.msg, '?'));
        assert_valid(e.msg);
        txn_free(t);
    }
    tx_client_close(client);
}

/* The application's connection speaks Latin-1, so the server's errors are in Latin-1, too. */
TEST(test_an_error_in_latin_1)
{
    tx_client *client = kit_client(&kit);
    txn *t = kit_begin(client);
    struct tx_error e;
    PGconn *conn[2];

    kit_connect_both(&kit, conn);
    kit_exec(conn[1], "CREATE TABLE refused (x int)");
    kit_exec(conn[1], "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS "
                      "'BEGIN RAISE EXCEPTION ''Ungültiger Wert für «Größe»''; END'");
    kit_exec(conn[1], "CREATE CONSTRAINT TRIGGER late AFTER INSERT ON refused DEFERRABLE INITIALLY DEFERRED "
                      "FOR EACH ROW EXECUTE FUNCTION refuse()");
    kit_exec(conn[1], "SET client_encoding = LATIN1");
    kit_enlist(t, "bank_a", conn[0]);
    kit_enlist(t, "bank_b", conn[1]);
    kit_exec(conn[0], "UPDATE accounts SET balance = balance WHERE id = 1");
    kit_exec(conn[1], "INSERT INTO refused VALUES (1)");
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "Ung?ltiger Wert f?r ?Gr??e?"));
    assert_valid(e.msg);
    txn_free(t);
    kit_disconnect_both(conn);
    tx_client_close(client);
}

static bool all_reasons_reported(void *arg)
{
    struct world_output o = world_admin(kit.world, WORLD_ARGS("--json", "resources"));
    size_t n = 0;

    (void)arg;
    for (const char *p = o.text; (p = strstr(p, "\"error\":\t\"Unix-domain")) != NULL; p++)
        n++;
    world_output_release(&o);
    return n == 2 * (sizeof shifts / sizeof *shifts); /* once for each resource, and once for its agent */
}

/* A resource is down for a reason with a long name in it, which is cut on its way to txadmin. */
TEST(test_a_long_reason_in_json)
{
    static const char format[] =
        "--resource.down%s=postgresql host='/%s" LONG "' dbname=bank user=assent_agent";
    static char flags[sizeof shifts / sizeof *shifts][sizeof format + 32];
    const char *list[sizeof shifts / sizeof *shifts + 1] = {NULL};
    struct world_process *agent;
    struct world_output o;

    for (size_t i = 0; i < sizeof shifts / sizeof *shifts; i++) {
        snprintf(flags[i], sizeof flags[i], format, shifts[i], shifts[i]);
        list[i] = flags[i];
    }
    agent = world_agent_new(kit.world, "agent_c", NULL, 0, list);
    world_process_start_ready(agent, NULL);
    assert_true(world_wait(KIT_SETTLE_MS, all_reasons_reported, NULL));
    for (int json = 0; json < 2; json++) {
        o = json ? world_admin(kit.world, WORLD_ARGS("--json", "resources"))
                 : world_admin(kit.world, WORLD_ARGS("resources"));
        assert_int_equal(o.code, 0);
        assert_non_null(strstr(o.text, SENTENCE));
        assert_valid(o.text);
        world_output_release(&o);
    }
    assert_int_equal(world_process_stop(agent), 0);
}
