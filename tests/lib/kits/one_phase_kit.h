/* one_phase_kit: the fixture for tests of one-phase commits: a bank that forgets xids in a crash, a client, and
 * a commit that runs in the background. Include it in only one file of a program. */
#ifndef ASSENT_TESTS_ONE_PHASE_KIT_H
#define ASSENT_TESTS_ONE_PHASE_KIT_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/kits/commit_kit.h"

enum { COMMIT_MS = 60000 /* a server may crash and come back meanwhile */, BACKEND_SIZE = 24 };

static tx_client *client;

KIT();

FIXTURE(open_group)
{
    /* Delay the WAL writer, so that only commits flush the log and a crash loses uncommitted xids. */
    world_sql(kit.bank[0], "ALTER SYSTEM SET wal_writer_delay = '10s'");
    world_sql(kit.bank[0], "SELECT pg_reload_conf()");
}

static inline tx_client *open_client(unsigned transaction_ms, unsigned commit_ms)
{
    return kit_open_client(kit.world, (struct tx_client_options){.session_timeout_ms = 2000,
                                                                 .transaction_timeout_ms = transaction_ms,
                                                                 .commit_timeout_ms = commit_ms});
}

FIXTURE(set_up)
{
    client = open_client(4000, COMMIT_MS);
}

FIXTURE(tear_down)
{
    tx_client_close(client);
}

static inline void restart_server(void)
{
    world_server_kill(kit.bank[0]);
    world_server_start(kit.bank[0]);
}

static inline void assert_reported(const struct commit_fsm *c, int want)
{
    if (c->rc != want)
        fail_msg("told %s (%s), not %s", tx_strerror(c->rc), c->e.msg, tx_strerror(want));
    if (c->took_ms >= COMMIT_MS)
        fail_msg("the commit got no answer, and ended by its timeout");
}

/* Commits other transactions after the server has forgotten `xid`. Returns true if one of them reused it. */
static inline bool reuse_xid(const char *xid)
{
    for (int i = 0; i < 20; i++)
        world_sql(kit.bank[0], "UPDATE accounts SET balance = balance WHERE id = 2");
    return world_sql_number(kit.bank[0],
                            "SELECT coalesce(pg_xact_status('%s'::xid8) = 'committed', false)::int", xid) == 1;
}

#endif
