/* kit_load: runs the client that makes transfers in the background, and reads its reports. */
#include "tests/lib/kits/kit.h"

enum {
    LOAD = 8000,   /* more transfers than any test waits for */
    QUIET_MS = 30, /* after this much silence, all earlier reports have arrived */
    DRAIN_MS = 90, /* limit on draining, in case the fault does not stop the client */
};

size_t kit_load_results(const struct kit *k)
{
    size_t n = k->load.account.n;

    return n > 0 && k->load.account.results[n - 1].rc == 1 ? n - 1 : n;
}

uint64_t kit_load_progress(struct kit *k, size_t more)
{
    uint64_t start = world_now_ms();
    size_t goal = kit_load_results(k) + more;

    while (kit_load_results(k) < goal) {
        if (world_now_ms() > start + KIT_SETTLE_MS)
            fail_msg("the client has come to a standstill after %zu transfers", kit_load_results(k));
        kit_hear(k->load.client, &k->load.account, 5);
    }
    return world_now_ms() - start;
}

void kit_load_begin(struct kit *k, enum kit_mode mode)
{
    if (k->load.client != NULL)
        world_process_kill(k->load.client); /* left over from a failed test */
    k->load.account.n = 0;
    k->load.client = kit_start_transfers(k, mode, LOAD, "KIT_PAUSE_MS=3");
    kit_load_progress(k, KIT_LOAD_PROGRESS);
}

void kit_load_drain(struct kit *k)
{
    uint64_t end = world_now_ms() + DRAIN_MS;
    size_t n;

    do {
        n = k->load.account.n;
        kit_hear(k->load.client, &k->load.account, QUIET_MS);
    } while (k->load.account.n != n && world_now_ms() < end);
}

static void stop(struct kit *k)
{
    kit_load_progress(k, KIT_LOAD_PROGRESS);
    world_process_kill(k->load.client);
    kit_hear(k->load.client, &k->load.account, QUIET_MS);
}

void kit_load_end(struct kit *k)
{
    stop(k);
    for (size_t i = 0; i < kit_load_results(k); i++) {
        const struct kit_commit_result *t = &k->load.account.results[i];

        if (t->rc != TX_OK && t->rc != 1)
            fail_msg("%s, number %zu, was told %s", t->id, i, tx_strerror(t->rc));
    }
    kit_assert_results(k, &k->load.account);
}

void kit_load_end_mixed(struct kit *k)
{
    stop(k);
    kit_assert_results(k, &k->load.account);
}
