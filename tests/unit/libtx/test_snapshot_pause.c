/* test_snapshot_pause: if a request to pause commits fails, the leader does not stay paused. */
#include "libtx/txn/snapshot/snapshot_pause.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator_kit.h"
#include "tests/unit/countdown.h"

enum { PATIENCE_MS = 10000 };

static struct kit *leader;
static atomic_bool has_hold, was_cancelled;

/* Takes a hold, but never finishes its backlog. */
static int lead(struct kit *k, const struct wire_message *in, struct wire_message *out)
{
    (void)k;
    if (in->type != WIRE_PAUSE)
        return kit_answer_well(in, out);
    if (in->pause.n_resources > 0)
        has_hold = true;
    else
        was_cancelled = true;
    return 0;
}

/* A follower of the previous release, which does not know holds. */
static int follow(struct kit *k, const struct wire_message *in, struct wire_message *out)
{
    (void)k;
    return in->type == WIRE_PAUSE ? kit_error(out, TX_EPROTO, NULL)
                                  : kit_error(out, TX_ENOTLEADER, leader->address);
}

TEST(test_an_old_follower_refuses_the_resend)
{
    static const char *const bank = "bank";
    struct kit *follower;
    struct snapshot_pause hold;
    struct tx_client *client;
    struct tx_error e;
    char list[2 * sizeof leader->address];
    const struct tx_client_options o = {.coordinators = list, .application_name = "test", .insecure = 1};

    leader = kit_start(lead);
    follower = kit_start(follow);
    snprintf(list, sizeof list, "%s,%s", leader->address, follower->address);
    assert_int_equal(tx_client_open(&client, &o, &e), TX_OK);
    assert_int_equal(snapshot_pause_begin(&hold, client, &bank, 1, &e), TX_EPROTO);
    for (int ms = 0; !was_cancelled && ms < countdown_patience(PATIENCE_MS); ms++)
        usleep(1000);
    assert_true(has_hold && was_cancelled);
    tx_client_close(client);
    kit_stop(follower);
    kit_stop(leader);
}
