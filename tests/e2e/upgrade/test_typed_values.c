/* test_typed_values: released agents know no types. They get a typed value as text if that is safe, and
 * otherwise not at all. */
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/versions.h"

static tx_client *client;

/* Executes the statement twice, because the client learns the agent's version from the first one. `expected` is
 * the result, or NULL for a refusal. */
static void assert_selects(const char *resource, const char *sql, enum txn_type type, const char *text,
                           const char *expected)
{
    const struct txn_value value = {type, text, type == TXN_BYTES ? strlen(text) : 0};

    for (int i = 0; i < 2; i++) {
        txn *t = kit_begin(client);
        struct tx_error e = {0};
        txn_rows *rows;
        int rc = txn_exec_typed(t, resource, sql, 1, &value, &rows, &e);

        if (rc != (expected != NULL ? TX_OK : TX_EREFUSED))
            fail_msg("%s with %s: %d %s", sql, text, rc, e.msg);
        if (expected != NULL)
            assert_string_equal(txn_rows_value(rows, 0, 0), expected);
        else
            assert_non_null(strstr(e.msg, type == TXN_BYTES ? "use UNHEX(?)" : "Upgrade the agent"));
        assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), expected != NULL ? TX_OK : TX_EROLLBACK);
        txn_rows_free(rows);
        txn_free(t);
    }
}

FIXTURE(open_group)
{
    versions_open(&kit, "typed_values", &(struct kit_options){.mariadb = true});
    assert_int_equal(tx_client_open(&client,
                                    &(struct tx_client_options){.coordinators = world_coordinators(kit.world)},
                                    NULL),
                     0);
}

FIXTURE(close_group)
{
    tx_client_close(client);
}

SUITE(.open = open_group, .close = close_group);

TEST(test_postgresql_needs_no_types_for_numbers)
{
    assert_selects("bank_a", "SELECT 9007199254740993 + $1", TXN_NUMBER, "10", "9007199254741003");
    assert_selects("bank_a", "SELECT length($1::bytea)", TXN_BYTES, "a\xff", "2");
    assert_selects("bank_a", "SELECT $1::float8", TXN_FLOAT, "nan", "NaN");
    assert_selects("bank_a", "SELECT '?' || $1", TXN_NUMBER, "1", versions_release_is("0.1.0") ? NULL : "?1");
    assert_selects("bank_a", "SELECT $1::time", TXN_ZONED_TIME, "03:04:05+00:00", "03:04:05");
    assert_selects("bank_a", "SELECT $1::time", TXN_ZONED_TIME, "03:04:05+02:00", NULL);
}

TEST(test_mariadb_gets_nothing_that_it_could_change)
{
    assert_selects("bank_b", "SELECT 9007199254740993 + ?", TXN_NUMBER, "10", NULL);
    assert_selects("bank_b", "SELECT 1 + ?", TXN_FLOAT, "0.5", "1.5");
    assert_selects("bank_b", "SELECT 1 + ?", TXN_FLOAT, "nan", NULL);
    assert_selects("bank_b", "SELECT ? IS NULL", TXN_NUMBER, NULL, "1");
    assert_selects("bank_b", "SELECT length(?)", TXN_BYTES, "a\xff", NULL);
    assert_selects("bank_b", "SELECT ?", TXN_TEXT, "10", "10");
    assert_selects("bank_b", "SELECT ?", TXN_ZONED_TIME, "03:04:05+00:00", NULL);
    assert_selects("bank_b", "SELECT 9007199254740993 + ?", TXN_NUMBER, "10", NULL);
}

TEST(test_an_upgraded_agent_takes_types)
{
    versions_change(&kit, kit.agent[1], CURRENT);
    kit_await_agents(&kit);
    assert_selects("bank_b", "SELECT 9007199254740993 + ?", TXN_NUMBER, "10", "9007199254741003");
}
