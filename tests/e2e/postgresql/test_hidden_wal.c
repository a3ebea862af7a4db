/* test_hidden_wal: each kind of driver finds out that a server refuses the WAL functions, and commits. */
#include <stdlib.h>

#include "tests/lib/kits/step_banks_kit.h"

ON_START(hide_wal)
{
    setenv("ASSENT_HOSTING", "hidden-wal", 1);
}

FIXTURE(open_banks)
{
    kit_open(&kit, "hidden-wal", NULL);
    kit_await_agents(&kit);
}

SUITE(.open = open_banks, .close = close_kit, .set_up = set_up, .tear_down = tear_down);

static const struct driver {
    const char *name;
    unsigned abilities, flags;
    bool is_libpq;
} drivers[] = {
    {"libpq", .is_libpq = true},
    {"plain", .abilities = 0},
    {"copy", .abilities = TX_COPY_VALUE},
    {"late_copy", .abilities = TX_COPY_VALUE | TX_LATE_COPY},
    {"script", .abilities = TX_SCRIPT_VALUE},
    {"announced", .abilities = TX_SCRIPT_VALUE | TX_TAGS, .flags = TXN_ANNOUNCED},
};

static void reconnect(const struct driver *d, struct world_server *first)
{
    for (int i = 0; i < 2; i++) {
        step_close(&conns[i]);
        step_open_pg(&conns[i], world_server_connect(i == 0 ? first : kit.bank[1], "app"), d->abilities, true);
        conns[i].flags = d->flags;
    }
}

/* Runs the statement in the first n banks, and commits. */
static int run(const struct driver *d, int n, const char *sql)
{
    txn *t = d->is_libpq ? kit_begin(client) : start(0);
    struct step_reply reply;
    int rc;

    for (int i = 0; i < n; i++) {
        if (d->is_libpq) {
            kit_enlist(t, banks[i], conns[i].pg);
            kit_exec(conns[i].pg, sql);
            continue;
        }
        assert_error(txn_enlist(t, banks[i], conns[i].conn, step_flags(&conns[i]), &e), TX_OK, "");
        assert_done(t);
        step_work(&conns[i], sql, &reply);
        assert_int_equal(reply.reply.kind, TX_REPLY_OK);
    }
    if (!d->is_libpq)
        return commit(t);
    rc = txn_commit(t, TXN_COMPLETED, &e);
    txn_free(t);
    return rc;
}

static void commits(void **state)
{
    for (int i = 0; i < 2; i++)
        world_sql(kit.bank[i], "SET ROLE app; CREATE TABLE IF NOT EXISTS notes (); TRUNCATE notes");
    for (int first = 1; first <= 2; first++) {
        reconnect(*state, kit.bank[0]);
        for (int i = 0; i < 4; i++)
            assert_error(run(*state, i < 2 ? first : 3 - first, "INSERT INTO notes DEFAULT VALUES"), TX_OK, "");
        reconnect(*state, kit.bank[0]);
        assert_error(run(*state, first, "SELECT 1"), TX_OK, "");
    }
    assert_int_equal(world_sql_number(kit.bank[0], "SELECT count(*) FROM notes"), 8);
    assert_int_equal(world_sql_number(kit.bank[1], "SELECT count(*) FROM notes"), 4);
}
TEST_ROWS(drivers, commits);

TEST(test_the_same_error_from_prepare_is_still_reported)
{
    struct world_server *s;

    unsetenv("ASSENT_HOSTING");
    s = world_server_new(kit.world, "no_slots",
                         &(struct world_server_options){.no_prepared_transactions = true});
    world_accounts(s, 1, 0);
    for (size_t i = 0; i < sizeof drivers / sizeof *drivers; i++) {
        reconnect(&drivers[i], s);
        assert_error(run(&drivers[i], 2, "UPDATE accounts SET balance = balance + 1"), TX_EROLLBACK,
                     "max_prepared_transactions");
        kit_assert_usable(conns[0].pg);
    }
}

TEST(test_a_restore_point_is_refused_with_the_cause)
{
    char path[WORLD_PATH_SIZE + 16];

    snprintf(path, sizeof path, "%s/points", world_dir(kit.world));
    kit_assert_admin(&kit, WORLD_ARGS("restore-point", "p", "--dir", path), 1, "hides its WAL");
}
