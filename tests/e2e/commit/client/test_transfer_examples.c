/* test_transfer_examples: examples/transfer.c and the transfers of the guides move 10, or
 * nothing if an account is missing. */
#include <stdio.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/manual.h"

KIT(.nodes = 1);

static void run_program(bool commits)
{
    char program[WORLD_PATH_SIZE], a[WORLD_PATH_SIZE], b[WORLD_PATH_SIZE];
    struct world_output o;

    world_server_conninfo(kit.bank[0], "app", a);
    world_server_conninfo(kit.bank[1], "app", b);
    o = world_run(kit.world, WORLD_ARGS(world_program(kit.world, "examples/transfer", program), a, b));
    if (o.code != (commits ? 0 : 1) ||
        strstr(o.text, commits ? "committed: moved 10\n" : "has no account 1") == NULL)
        fail_msg("exit status %d: %s", o.code, o.text);
    world_output_release(&o);
}

static void run_shell(bool commits)
{
    char key[WORLD_PATH_SIZE], command[WORLD_PATH_SIZE + 64];
    const char *ending = commits ? "--value 10" : "--value 10 2>&1 | grep 'division by zero'";
    const char *const words[] = {"txadmin exec", command, "--value 10", ending, NULL};

    snprintf(command, sizeof command, "ASSENT_IDENTITY=%s txadmin exec",
             world_identity(kit.world, "client", key));
    manual_follow(&(struct manual){.world = kit.world, .page = "docs/guide/development.md", .words = words},
                  "# Transactions from the shell");
}

/* tests.mk compiles this function from the C guide. */
int pay(tx_client *client, PGconn *bank[2], char id[TXN_ID_SIZE], struct tx_error *e);

static void run_guide(bool commits)
{
    tx_client *client = kit_default_client(&kit);
    PGconn *bank[] = {kit_connect(&kit, 0), kit_connect(&kit, 1)};
    char id[TXN_ID_SIZE];
    struct tx_error e;

    assert_int_equal(pay(client, bank, id, &e), commits ? TX_OK : TX_EROLLBACK);
    assert_true(commits || strstr(e.msg, "no such account") != NULL);
    PQfinish(bank[0]);
    PQfinish(bank[1]);
    tx_client_close(client);
}

static const struct example {
    const char *name;
    void (*run)(bool commits);
} examples[] = {
    {"test_the_program_checks_its_rows", run_program},
    {"test_the_guide_checks_its_rows", run_guide},
    {"test_the_shell_checks_its_rows", run_shell},
};

static long long balance(int bank)
{
    return world_sql_number(kit.bank[bank], "SELECT balance FROM accounts WHERE id = 1");
}

static void check_example(void **state)
{
    const struct example *example = *state;
    const long long before[] = {balance(0), balance(1)};

    for (int i = 0; i < 2; i++) {
        world_sql(kit.bank[i], "UPDATE accounts SET id = -1 WHERE id = 1");
        example->run(false);
        world_sql(kit.bank[i], "UPDATE accounts SET id = 1 WHERE id = -1");
        assert_int_equal(balance(0), before[0]);
        assert_int_equal(balance(1), before[1]);
    }
    example->run(true);
    assert_int_equal(balance(0), before[0] - 10);
    assert_int_equal(balance(1), before[1] + 10);
    kit_assert_sound(&kit);
}

TEST_ROWS(examples, check_example);
