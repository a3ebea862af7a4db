/* test_rpc_removed: a coordinator leaves the group while a request waits for its answer. */
#include "libtx/client/requests/rpc.h"
#include "tests/lib/test.h"
#include "tests/unit/countdown.h"
#include "tests/unit/fake_coordinator.h"

enum { PATIENCE_MS = 30000 };

static const struct wire_message beat = {.type = WIRE_HEARTBEAT, .heartbeat.session = FAKE_SESSION};
static atomic_bool is_removed;

static int lead_until_removed(struct fake_coordinator *k, const struct wire_message *in,
                              struct wire_message *out)
{
    (void)k;
    return is_removed ? 0 : fake_answer_well(in, out);
}

static int follow_then_lead_alone(struct fake_coordinator *k, const struct wire_message *in,
                                  struct wire_message *out)
{
    static const char *list[1];

    if (!is_removed)
        return fake_error(out, TX_ENOTLEADER, k->arg);
    list[0] = k->address;
    out->heartbeat_ok.nodes = (struct wire_nodes){.n = 1, .addresses = list};
    return fake_answer_well(in, out);
}

static void assert_answered(struct rpcs *cs, uint64_t deadline_ms)
{
    const struct wire_message *reply;
    struct rpc rpc;

    assert_int_equal(rpc_sync(&rpc, cs, &beat, NULL, deadline_ms, &reply, NULL), TX_OK);
    rpc_end(&rpc);
}

/* A heartbeat occupies no slot at its coordinator, but still holds a pointer to it. */
TEST(keeps_a_removed_node_while_a_call_waits_for_it)
{
    uint64_t deadline_ms = clock_now_ms() + (uint64_t)countdown_patience(PATIENCE_MS);
    struct fake_coordinator *first = fake_start(follow_then_lead_alone),
                            *removed = fake_start(lead_until_removed);
    const struct wire_message *reply;
    struct waiter *w;
    struct rpcs *cs;
    struct rpc rpc;
    struct tx_error e;

    first->arg = removed->address;
    assert_int_equal(rpcs_new(&cs, first->address, NULL, &e), TX_OK);
    assert_answered(cs, deadline_ms);
    is_removed = true;
    w = rpcs_waiter_take(cs);
    assert_non_null(w);
    assert_int_equal(rpc_start(&rpc, cs, w, &beat, NULL, deadline_ms, &e), TX_OK);
    assert_answered(cs, deadline_ms);
    assert_int_equal(rpc.state, RPC_UNDER_WAY);
    assert_string_equal(server_address(rpc.at), removed->address);
    while (!rpc_step(&rpc))
        rpcs_wait(cs, w, NULL, 0, rpc_due_ms(&rpc));
    assert_int_equal(rpc_result(&rpc, &reply, &e), TX_OK);
    rpc_end(&rpc);
    rpcs_waiter_give(cs, w);
    rpcs_free(cs);
    fake_stop(removed);
    fake_stop(first);
}
