/* test_application_name: an application's name is any line of UTF-8, and an operator sees it as text. */
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

#define TWO_BYTES_31_TIMES "ééééééééééééééééééééééééééééééé"

static int open_named(tx_client **client, const char *name, struct tx_error *e)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .application_name = name};

    return tx_client_open(client, &options, e);
}

KIT(.no_agents = true, .no_reset = true);

TEST(a_name_is_shown_as_given_and_survives_a_restart)
{
    static const struct {
        const char *name, *json;
    } cases[] = {
        {"My Shop", "\"My Shop\""},
        {"café", "\"café\""},
        {"<b>\" event=ready %s\\", "\"<b>\\\" event=ready %s\\\\\""},
        {TWO_BYTES_31_TIMES "x", "\"" TWO_BYTES_31_TIMES "x\""},
    };
    enum { N = sizeof cases / sizeof *cases };
    tx_client *clients[N];
    struct tx_error e;

    for (size_t i = 0; i < N; i++)
        if (open_named(&clients[i], cases[i].name, &e) != TX_OK)
            fail_msg("%s", e.msg);
    world_process_kill(kit.coordinator);
    world_process_start_ready(kit.coordinator, NULL);
    for (size_t i = 0; i < N; i++) {
        kit_await_admin(&kit, WORLD_ARGS("sessions"), 0, cases[i].name);
        kit_assert_admin(&kit, WORLD_ARGS("--json", "sessions"), 0, cases[i].json);
        tx_client_close(clients[i]);
    }
}

TEST(other_names_are_refused)
{
    static const char *const names[] = {"",        "two\nlines",          "\033[2J", "\x7f", "\xc2\x9b",
                                        "caf\xe9", TWO_BYTES_31_TIMES "é"};
    tx_client *client;
    struct tx_error e;

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        assert_int_equal(open_named(&client, names[i], &e), TX_EINVAL);
        assert_non_null(strstr(e.msg, "application_name"));
    }
}
