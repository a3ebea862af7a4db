/* test_snapshot_pause: if a request to pause commits fails, the leader does not stay paused. */
#include "libtx/txn/snapshot/snapshot_pause.h"
#include "tests/lib/test.h"
#include "tests/unit/countdown.h"
#include "tests/unit/fake_coordinator.h"

enum { PATIENCE_MS = 10000 };

static struct fake_coordinator *leader;
static atomic_bool is_paused, was_cancelled;

/* Begins a pause, but never finishes its backlog. */
static int lead(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    (void)k;
    if (in->type != WIRE_PAUSE)
        return fake_answer_well(in, out);
    if (in->pause.n_resources > 0)
        is_paused = true;
    else
        was_cancelled = true;
    return 0;
}

TEST(test_a_timeout_cancels_the_pause)
{
    static const char *const bank = "bank";
    struct snapshot_pause commit_pause;
    struct tx_client *client;
    struct tx_error e;
    struct tx_client_options o = {.application_name = "test", .insecure = 1, .commit_timeout_ms = 1000};

    leader = fake_start(lead);
    o.coordinators = leader->address;
    assert_int_equal(tx_client_open(&client, &o, &e), TX_OK);
    assert_int_equal(snapshot_pause_begin(&commit_pause, client, &bank, 1, &e), TX_ETIMEOUT);
    for (int ms = 0; !was_cancelled && ms < countdown_patience(PATIENCE_MS); ms++)
        usleep(1000);
    assert_true(is_paused && was_cancelled);
    tx_client_close(client);
    fake_stop(leader);
}
