/* Tests of the blocking PostgreSQL login with addresses that never answer. */
#include <stdio.h>

#include "participant/postgresql/driver.h"
#include "tests/lib/kits/dial_kit.h"

TEST(test_a_skipped_address_stays_silent_if_no_time_is_left_to_try_it)
{
    const struct silent_port first = silent_port_open(INADDR_LOOPBACK, 0);
    const struct silent_port second = silent_port_open(INADDR_LOOPBACK, 0);
    struct dial earlier = {.has_several = has_several, .present = {"127.0.0.1", ntohs(first.at.sin_port)}};
    struct pg_blocking b = rm_pg_blocking_new(DIAL_TURN_MS / 10);
    char settings[128];

    snprintf(settings, sizeof settings, "host=127.0.0.1,127.0.0.1 port=%u,%u user=nobody", earlier.present.port,
             ntohs(second.at.sin_port));
    dial_give_up(&earlier);
    assert_false(rm_pg_blocking_connect(&b, settings, "test"));
    PQfinish(b.pg);
    silent_port_close(&first);
    silent_port_close(&second);
    assert_true(dial_was_silent(&earlier.present));
}
