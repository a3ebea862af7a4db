/* test_call_removed: a coordinator leaves the group while a call waits for its answer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "libtx/client/rpc.h"
#include "tests/unit/coordinator_kit.h"
#include "tests/unit/countdown.h"

enum { PATIENCE_MS = 30000 };

static const struct wire_message beat = {.type = WIRE_HEARTBEAT, .heartbeat.session = KIT_SESSION};
static atomic_bool is_removed;

static int lead_until_removed(struct kit *k, const struct wire_message *in, struct wire_message *out)
{
    (void)k;
    return is_removed ? 0 : kit_answer_well(in, out);
}

static int follow_then_lead_alone(struct kit *k, const struct wire_message *in, struct wire_message *out)
{
    static const char *list[1];

    if (!is_removed)
        return kit_error(out, TX_ENOTLEADER, k->arg);
    list[0] = k->address;
    out->heartbeat_ok.nodes = (struct wire_nodes){.n = 1, .addresses = list};
    return kit_answer_well(in, out);
}

static void assert_answered(struct calls *cs, uint64_t deadline_ms)
{
    const struct wire_message *reply;
    struct call call;

    assert_int_equal(call_sync(&call, cs, &beat, NULL, WIRE_HEARTBEAT_OK, deadline_ms, &reply, NULL), TX_OK);
    call_end(&call);
}

/* A heartbeat occupies no slot at its coordinator, but still holds a pointer to it. */
static void keeps_a_removed_node_while_a_call_waits_for_it(void **state)
{
    uint64_t deadline_ms = call_now_ms() + (uint64_t)countdown_patience(PATIENCE_MS);
    struct kit *first = kit_start(follow_then_lead_alone), *removed = kit_start(lead_until_removed);
    const struct wire_message *reply;
    struct waiter *w;
    struct calls *cs;
    struct call call;
    struct tx_error e;

    (void)state;
    first->arg = removed->address;
    assert_int_equal(calls_new(&cs, first->address, NULL, &e), TX_OK);
    assert_answered(cs, deadline_ms);
    is_removed = true;
    w = calls_waiter_take(cs);
    assert_non_null(w);
    assert_int_equal(call_start(&call, cs, w, &beat, NULL, WIRE_HEARTBEAT_OK, deadline_ms, &e), TX_OK);
    assert_answered(cs, deadline_ms);
    assert_int_equal(call.state, CALL_UNDER_WAY);
    assert_string_equal(server_address(call.at), removed->address);
    while (!call_step(&call))
        calls_wait(cs, w, NULL, 0, call_due_ms(&call));
    assert_int_equal(call_result(&call, &reply, &e), TX_OK);
    call_end(&call);
    calls_waiter_give(cs, w);
    calls_free(cs);
    kit_stop(removed);
    kit_stop(first);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(keeps_a_removed_node_while_a_call_waits_for_it)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
