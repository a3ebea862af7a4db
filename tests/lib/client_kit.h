/* client_kit: set-ups that give each test a new client, with or without a connection to each bank. */
#ifndef ASSENT_TESTS_CLIENT_KIT_H
#define ASSENT_TESTS_CLIENT_KIT_H

#include "tests/lib/banks_kit.h"

static tx_client *client;
static PGconn *conn[2];

static inline int set_up_client(void **state)
{
    set_up_banks(state);
    client = kit_client(&kit);
    return 0;
}

static inline int tear_down_client(void **state)
{
    (void)state;
    tx_client_close(client);
    return 0;
}

static inline int set_up_connections(void **state)
{
    set_up_client(state);
    kit_connect_both(&kit, conn);
    return 0;
}

static inline int tear_down_connections(void **state)
{
    kit_disconnect_both(conn);
    return tear_down_client(state);
}

#endif
