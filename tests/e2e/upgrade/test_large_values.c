/*
 * test_large_values: the first release cannot split messages into chunks (wire_chunk.h). Large statements and
 * rows must still pass between its programs and the current ones.
 */
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/versions.h"

enum { LARGE = 3 << 20 };

static char text[LARGE + 1];

/* The functions of the libtx under test. They start out as the current version's. */
static struct {
    __typeof__(tx_client_open) *tx_client_open;
    __typeof__(txn_begin) *txn_begin;
    __typeof__(txn_exec) *txn_exec;
    __typeof__(txn_rows_value) *txn_rows_value;
    __typeof__(txn_rows_free) *txn_rows_free;
    __typeof__(txn_commit) *txn_commit;
    __typeof__(txn_free) *txn_free;
    __typeof__(tx_client_close) *tx_client_close;
} libtx = {tx_client_open, txn_begin,  txn_exec, txn_rows_value,
           txn_rows_free,  txn_commit, txn_free, tx_client_close};

static void load(void *library, const char *name, void *function)
{
    void *address = dlsym(library, name);

    assert_non_null(address);
    memcpy(function, &address, sizeof address);
}

static void assert_echoes(void)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world)};
    const char *const values[] = {text};
    struct tx_error e;
    tx_client *client;
    txn_rows *rows;
    txn *t;

    assert_int_equal(libtx.tx_client_open(&client, &options, &e), TX_OK);
    assert_int_equal(libtx.txn_begin(client, &t, &e), TX_OK);
    for (int i = 0; i < 2; i++) {
        if (libtx.txn_exec(t, "bank_a", "SELECT $1::text", 1, values, &rows, &e) != TX_OK)
            fail_msg("%s", e.msg);
        assert_int_equal(strcmp(libtx.txn_rows_value(rows, 0, 0), text), 0);
        libtx.txn_rows_free(rows);
    }
    assert_int_equal(libtx.txn_commit(t, TXN_COMPLETED, &e), TX_OK);
    libtx.txn_free(t);
    libtx.tx_client_close(client);
}

FIXTURE(open_group)
{
    for (size_t i = 0; i < LARGE; i++)
        text[i] = (char)('a' + i % 23);
    versions_open(&kit, "large_values", &(struct kit_options){0});
}

SUITE(.open = open_group);

TEST(test_current_client_and_released_agent)
{
    assert_echoes();
}

TEST(test_released_client_and_current_agent)
{
    char path[4096];
    void *library;

    snprintf(path, sizeof path, "%s/libtx.so", getenv("ASSENT_RELEASED"));
    library = dlopen(path, RTLD_NOW | RTLD_LOCAL);
    if (library == NULL)
        fail_msg("%s", dlerror());
    load(library, "tx_client_open", &libtx.tx_client_open);
    load(library, "txn_begin", &libtx.txn_begin);
    load(library, "txn_exec", &libtx.txn_exec);
    load(library, "txn_rows_value", &libtx.txn_rows_value);
    load(library, "txn_rows_free", &libtx.txn_rows_free);
    load(library, "txn_commit", &libtx.txn_commit);
    load(library, "txn_free", &libtx.txn_free);
    load(library, "tx_client_close", &libtx.tx_client_close);
    versions_change(&kit, kit.agent[0], CURRENT);
    kit_await_agents(&kit);
    assert_echoes();
}
