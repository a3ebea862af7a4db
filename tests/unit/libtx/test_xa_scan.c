/* Tests the table of a broker's prepared branches. */
#include <poll.h>
#include <stdio.h>

#include "libtx/xa/scan.h"
#include "tests/lib/mocks/xa_mock.h"
#include "tests/lib/test.h"
#include "tests/lib/until.h"

enum { GROUP = 7, DELAY_MS = 50, PATIENCE_MS = 30000 };

static struct xa_mock broker;
static struct xa_instance instance;
static struct xa_server server;
static struct xa_scan scan;

static struct txid prepare(uint64_t group)
{
    const struct txid id = {.group = group, .session = 1, .sequence = 1, .nonce = 1};
    char gid[GID_SIZE], request[GID_SIZE + 16];

    gid_format(&id, 1, gid);
    snprintf(request, sizeof request, "prepare %s", gid);
    assert_int_equal(xa_mock_execute(&broker, request), XA_OK);
    return id;
}

FIXTURE(open_scan)
{
    broker = (struct xa_mock){.identity = ""};
    instance = (struct xa_instance){.mock = &broker};
    server = xa_instance_server(&instance);
    scan = (struct xa_scan){.group = GROUP};
}

FIXTURE(close_scan)
{
    xa_scan_release(&scan);
}

SUITE(.set_up = open_scan, .tear_down = close_scan);

TEST(test_a_late_list_dates_from_its_request)
{
    uint64_t prepared_ms;
    struct txid id;

    broker.delay_ms = PATIENCE_MS;
    assert_false(xa_scan_run(&scan, &server));
    id = prepare(GROUP);
    prepared_ms = clock_now_ms();
    instance.answer.due_ms = prepared_ms + DELAY_MS;
    UNTIL (xa_scan_run(&scan, &server), PATIENCE_MS)
        poll(NULL, 0, 1);
    assert_int_equal(broker.n_scans, 1);
    assert_null(xa_scan_find(&scan, &id, 1));
    assert_true(scan.as_of_ms <= prepared_ms);
}

TEST(test_another_groups_branch_is_not_listed)
{
    const struct txid own = prepare(GROUP), foreign = prepare(GROUP + 1);

    assert_true(xa_scan_run(&scan, &server));
    assert_non_null(xa_scan_find(&scan, &own, 1));
    assert_null(xa_scan_find(&scan, &foreign, 1));
}
