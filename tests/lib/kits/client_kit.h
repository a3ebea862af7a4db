/* client_kit: set-ups that give each test a new client, with or without a connection to each bank. */
#ifndef ASSENT_TESTS_CLIENT_KIT_H
#define ASSENT_TESTS_CLIENT_KIT_H

#include "tests/lib/kits/banks_kit.h"

static tx_client *client;
static PGconn *conn[2];

FIXTURE(set_up_client)
{
    client = kit_client(&kit);
}

FIXTURE(tear_down_client)
{
    tx_client_close(client);
}

FIXTURE(set_up_connections)
{
    set_up_client(state);
    kit_connect_both(&kit, conn);
}

FIXTURE(tear_down_connections)
{
    kit_disconnect_both(conn);
    tear_down_client(state);
}

#endif
