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

/* A follower of the previous release, which does not know pauses. */
static int follow(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    (void)k;
    return in->type == WIRE_PAUSE ? fake_error(out, TX_EPROTO, NULL)
                                  : fake_error(out, TX_ENOTLEADER, leader->address);
}

TEST(test_an_old_follower_refuses_the_resend)
{
    static const char *const bank = "bank";
    struct fake_coordinator *follower;
    struct snapshot_pause commit_pause;
    struct tx_client *client;
    struct tx_error e;
    char list[2 * sizeof leader->address];
    const struct tx_client_options o = {.coordinators = list, .application_name = "test", .insecure = 1};

    leader = fake_start(lead);
    follower = fake_start(follow);
    snprintf(list, sizeof list, "%s,%s", leader->address, follower->address);
    assert_int_equal(tx_client_open(&client, &o, &e), TX_OK);
    assert_int_equal(snapshot_pause_begin(&commit_pause, client, &bank, 1, &e), TX_EPROTO);
    for (int ms = 0; !was_cancelled && ms < countdown_patience(PATIENCE_MS); ms++)
        usleep(1000);
    assert_true(is_paused && was_cancelled);
    tx_client_close(client);
    fake_stop(follower);
    fake_stop(leader);
}
