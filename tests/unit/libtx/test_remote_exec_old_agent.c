/* test_remote_exec_old_agent: an old agent rejects WIRE_EXEC_BINARY. The client falls back to WIRE_EXEC, and
 * keeps to that for the rest of the connection. */
#include "libtx/libtx.h"
#include "tests/lib/test.h"
#include "tests/unit/fake_coordinator.h"

static struct buf cells;

/* Acts as both the coordinator and the agent. */
static int answer(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    if (in->type == WIRE_EXEC_BINARY)
        return fake_error(out, TX_EPROTO, NULL);
    if (in->type == WIRE_LOCATE)
        *out = (struct wire_message){.type = WIRE_LOCATED, .located = {.address = k->address}};
    else if (in->type == WIRE_EXEC)
        *out = (struct wire_message){
            .type = WIRE_ROWS,
            .rows = {.n_rows = 1, .n_columns = 1, .cells = cells.data, .cells_len = cells.len, .epoch = 5}};
    else if (in->type == WIRE_FINISH)
        *out = (struct wire_message){.type = WIRE_FINISHED};
    else
        return fake_answer_well(in, out);
    return 1;
}

TEST(an_old_agent_is_asked_as_ever)
{
    struct tx_client_options o = {.application_name = "test", .insecure = 1};
    struct fake_coordinator *k = fake_start(answer);
    struct tx_client *client;
    struct tx_error e;
    txn_rows *rows;
    txn *t;

    buf_put_str(&cells, "name");
    buf_put_str(&cells, "value");
    o.coordinators = k->address;
    assert_int_equal(tx_client_open(&client, &o, &e), TX_OK);
    assert_int_equal(txn_begin(client, &t, &e), TX_OK);
    for (int i = 0; i < 3; i++) {
        if (txn_exec(t, "bank", "SELECT 1", 0, NULL, &rows, &e) != TX_OK)
            fail_msg("%s", e.msg);
        assert_string_equal(txn_rows_value(rows, 0, 0), "value");
        assert_int_equal(txn_rows_length(rows, 0, 0), 5);
        txn_rows_free(rows);
    }
    txn_free(t);
    tx_client_close(client);
    assert_int_equal(k->asked[WIRE_EXEC_BINARY], 1);
    assert_int_equal(k->asked[WIRE_EXEC], 3);
    fake_stop(k);
    buf_release(&cells);
}
