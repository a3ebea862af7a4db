/* test_options: libtx takes the options of earlier and later releases, and fills in the defaults. */
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "libtx/client/client.h"
#include "libtx/client/options.h"
#include "tests/lib/test.h"

typedef int create_function(tx_client **out, const void *options, struct tx_error *error);
/* The symbols that programs of 0.12.0 call. */
create_function released_open __asm__("tx_client_open_2_options_17"), released_new
    __asm__("tx_client_new_options_17");

/* The struct of 0.12.0. */
struct released_options {
    const char *coordinators, *application_name;
    unsigned connect_timeout_ms, session_timeout_ms, transaction_timeout_ms, commit_timeout_ms;
    const char *identity, *keys;
    int insecure, parallel_commit;
    const char *reconnect, *outage;
    int read_only_selects, reserved;
    const char *tls, *tls_ca, *tls_cert, *tls_key;
};

struct later_options {
    struct tx_client_options known;
    char added[16];
};

/* No test needs a coordinator. */
static const struct released_options released = {"ipc:///nonexistent", "old", 1, 2, 3, 4, .insecure = 1,
                                                 .parallel_commit = 1};

static struct released_options *place_before_unreadable_page(void)
{
    const size_t page = (size_t)sysconf(_SC_PAGESIZE);
    char *pages = mmap(NULL, 2 * page, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    assert_ptr_not_equal(pages, MAP_FAILED);
    assert_int_equal(mprotect(pages + page, page, PROT_NONE), 0);
    return memcpy(pages + page - sizeof released, &released, sizeof released);
}

static void assert_has_released_options(const tx_client *client)
{
    assert_string_equal(client->session.name, "old");
    assert_int_equal(client->session.connect_timeout_ms, 1);
    assert_int_equal(client->session.session_timeout_ms, 2);
    assert_int_equal(client->session.transaction_timeout_ms, 3);
    assert_int_equal(client->commit_timeout_ms, 4);
    assert_true(client->security.insecure);
    assert_true(client->parallel);
}

TEST(test_a_released_struct_is_read_to_its_end_and_no_further)
{
    create_function *const symbols[] = {released_open, released_new};
    struct released_options *options = place_before_unreadable_page();
    tx_client *client;
    struct tx_error e;

    assert_int_equal(released_new(&client, options, &e), TX_OK);
    assert_has_released_options(client);
    tx_client_close(client);
    assert_int_equal(tx_client_create(&client, (void *)options, OPTIONS_FIRST_SIZE, 2, 0, &e), TX_OK);
    assert_has_released_options(client);
    tx_client_close(client);

    options->parallel_commit = 7;
    for (size_t i = 0; i < sizeof symbols / sizeof *symbols; i++) {
        assert_int_equal(symbols[i](&client, options, &e), TX_EINVAL);
        assert_string_equal(e.msg, "parallel_commit: 7; write 1 for on, -1 for off, 0 for the default");
    }
}

TEST(test_a_later_struct_must_leave_its_own_options_unset)
{
    struct later_options options = {0};
    tx_client *client;
    struct tx_error e;

    memcpy(&options, &released, sizeof released);
    assert_int_equal(tx_client_create(&client, &options.known, sizeof options, 2, 0, &e), TX_OK);
    assert_has_released_options(client);
    tx_client_close(client);

    for (size_t i = 0; i < sizeof options.added; i++) {
        options.added[i] = 1;
        assert_int_equal(tx_client_create(&client, &options.known, sizeof options, 2, 0, &e), TX_EINVAL);
        assert_non_null(strstr(e.msg, "the program sets an option that libtx " TX_VERSION " lacks"));
        options.added[i] = 0;
    }
}

TEST(test_interface_1_is_refused_with_its_step)
{
    tx_client *client;
    struct tx_error e;

    assert_int_equal(tx_client_create(&client, (const void *)&released, sizeof released, 1, 0, &e), TX_EINVAL);
    assert_non_null(strstr(e.msg, "handle TX_EDEADLOCK"));
}

TEST(test_no_struct_was_ever_smaller)
{
    struct tx_client_options filled;
    struct tx_error e;

    assert_int_equal(options_read(&filled, &released, OPTIONS_FIRST_SIZE - 1, &e), TX_EINVAL);
    assert_non_null(strstr(e.msg, "pass the size of struct tx_client_options"));
}

TEST(test_the_defaults_and_the_environment)
{
    const struct tx_client_options given = {.coordinators = "", .parallel_commit = -1};
    struct tx_client_options o;
    struct tx_error e;

    setenv("ASSENT_COORDINATORS", "", 1);
    unsetenv("ASSENT_PARALLEL_COMMIT");
    assert_int_equal(options_read(&o, NULL, 0, &e), TX_OK);
    assert_string_equal(o.coordinators, "tcp://127.0.0.1:7401");
    assert_int_equal(o.connect_timeout_ms, 5000);
    assert_int_equal(o.session_timeout_ms, 30000);
    assert_int_equal(o.transaction_timeout_ms, 60000);
    assert_int_equal(o.commit_timeout_ms, 30000);
    assert_int_equal(o.parallel_commit, -1);

    setenv("ASSENT_COORDINATORS", "ipc:///nonexistent", 1);
    setenv("ASSENT_PARALLEL_COMMIT", "on", 1);
    assert_int_equal(options_read(&o, NULL, 0, &e), TX_OK);
    assert_int_equal(o.parallel_commit, 1);
    assert_int_equal(options_read(&o, &given, sizeof given, &e), TX_OK);
    assert_string_equal(o.coordinators, "ipc:///nonexistent");
    assert_int_equal(o.parallel_commit, -1);

    setenv("ASSENT_PARALLEL_COMMIT", "yes", 1);
    assert_int_equal(options_read(&o, NULL, 0, &e), TX_EINVAL);
    assert_string_equal(e.msg, "ASSENT_PARALLEL_COMMIT \"yes\"; write on or off");
    unsetenv("ASSENT_PARALLEL_COMMIT");
}

TEST(test_milliseconds_stay_in_their_range)
{
    const struct client_option option = {.name = "nap_ms",
                                         .type = OPTION_MILLISECONDS,
                                         .environment = "ASSENT_NAP_MS",
                                         .fallback = "50",
                                         .minimum = 10,
                                         .maximum = 99};
    static const struct {
        unsigned given;
        const char *variable;
        unsigned filled; /* 0: refused */
    } cases[] = {{0, "", 50}, {10, "x", 10}, {99, "", 99},  {9, "", 0},    {100, "", 0},  {0, "10", 10},
                 {0, "9", 0}, {0, "100", 0}, {0, "20s", 0}, {0, "-20", 0}, {0, " 20", 0}, {0, "4294967316", 0}};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        unsigned field = cases[i].given;
        struct tx_error e;

        setenv(option.environment, cases[i].variable, 1);
        assert_int_equal(options_fill(&option, &field, &e), cases[i].filled != 0 ? TX_OK : TX_EINVAL);
        if (cases[i].filled != 0) {
            assert_int_equal(field, cases[i].filled);
        } else {
            assert_non_null(strstr(e.msg, cases[i].given != 0 ? option.name : option.environment));
            assert_non_null(strstr(e.msg, "from 10 to 99"));
        }
    }
}

TEST(test_outage_is_wait_or_fail)
{
    struct tx_client_options options = {.coordinators = "ipc:///nonexistent/assent", .insecure = 1};
    tx_client *client;
    struct tx_error e;

    setenv("ASSENT_OUTAGE", "fail", 1);
    for (int is_overridden = 0; is_overridden <= 1; is_overridden++) {
        options.outage = is_overridden ? "wait" : NULL;
        assert_int_equal(tx_client_new(&client, &options, &e), TX_OK);
        assert_int_equal(client->session.fails_in_outage, !is_overridden);
        tx_client_close(client);
    }
    unsetenv("ASSENT_OUTAGE");
    options.outage = "never";
    assert_int_equal(tx_client_new(&client, &options, &e), TX_EINVAL);
    assert_string_equal(e.msg, "outage or ASSENT_OUTAGE \"never\"; write wait or fail");
}

static void assert_tls_refused(struct tx_client_options options, const char *remedy)
{
    tx_client *client;
    struct tx_error e;

    options.coordinators = released.coordinators;
    assert_int_equal(tx_client_new(&client, &options, &e), TX_EINVAL);
    if (strstr(e.msg, remedy) == NULL)
        fail_msg("%s", e.msg);
}

TEST(test_an_insecure_client_ignores_tls_off_and_refuses_a_mode)
{
    const struct tx_client_options off = {
        .coordinators = released.coordinators, .insecure = 1, .tls = "off", .tls_ca = "/nowhere"};
    tx_client *client;

    assert_int_equal(tx_client_new(&client, &off, NULL), TX_OK);
    assert_null(client->security.tls);
    tx_client_close(client);
    assert_tls_refused((struct tx_client_options){.insecure = 1, .tls = "require"}, "turn insecure off");
    assert_tls_refused((struct tx_client_options){.insecure = 1, .tls = "prefer"}, "turn insecure off");
}
