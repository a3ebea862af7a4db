/* test_labels: labels in the client, on the wire and in a decision's record; and the client's
 * counters.
 */
#include <string.h>

#include "coordinator/leader/txn/labels.h"
#include "libtx/client/session/open_txns.h"
#include "libtx/client/stats.h"
#include "tests/lib/test.h"

static struct wire_scratch scratch;

/* Sends a heartbeat with one label. *n is the number of labels that arrive in `scratch`. */
static int send_label(const struct wire_label *label, size_t *n)
{
    struct wire_message m = {WIRE_HEARTBEAT, .heartbeat = {.session = 1, .n_labels = 1, .labels = label}};
    struct buf bytes;
    int rc;

    buf_init(&bytes);
    rc = wire_encode(&m, &bytes);
    if (rc == TX_OK)
        rc = wire_decode(&m, bytes.data, bytes.len, &scratch, NULL);
    *n = m.heartbeat.n_labels;
    buf_release(&bytes);
    return rc;
}

TEST(version_8_carries_one_line_of_text)
{
    size_t n;

    assert_int_equal(send_label(&(struct wire_label){5, "Käse 1"}, &n), TX_OK);
    assert_int_equal(n, 1);
    assert_int_equal(scratch.labels[0].sequence, 5);
    assert_string_equal(scratch.labels[0].text, "Käse 1");
    assert_int_equal(send_label(&(struct wire_label){5, "two\nlines"}, &n), TX_EPROTO);
    assert_int_equal(send_label(&(struct wire_label){5, "K\xe4se"}, &n), TX_EPROTO);
}

/* A name that the coordinator rejected would fail the commit. */
TEST(any_bytes_make_a_valid_label)
{
    struct wire_label out[LABEL_LIMIT];
    struct open_txns all = {0};
    struct open_txn_entry t = {0};
    char text[80] = "";
    size_t n;

    open_txns_init(&all);
    open_txns_add(&all, &t, &(struct txid){.session = 1}, 0);
    for (int byte = 1; byte < 256; byte++) {
        for (size_t i = 0; i < sizeof text - 1; i++)
            text[i] = (char)(i % 2 == 0 ? 0xc2 : byte);
        open_txns_set_name(&t, text);
        assert_int_equal(open_txns_copy_names(&all, 1, out), 1);
        assert_int_equal(send_label(out, &n), TX_OK);
    }
    open_txns_release(&all);
}

TEST(a_heartbeat_has_the_oldest_labels_of_its_session)
{
    struct wire_label out[LABEL_LIMIT];
    struct open_txn_entry t[LABEL_LIMIT + 5] = {0};
    struct open_txns all = {0};

    open_txns_init(&all);
    for (uint64_t i = 0; i < LABEL_LIMIT + 5; i++) {
        open_txns_add(&all, &t[i], &(struct txid){.session = i == 0 ? 1 : 2, .sequence = i}, 0);
        open_txns_set_name(&t[i], "first");
    }
    open_txns_set_name(&t[1], "");
    open_txns_set_name(&t[2], "second");
    assert_int_equal(open_txns_copy_names(&all, 2, out), LABEL_LIMIT);
    assert_int_equal(out[0].sequence, 2);
    assert_string_equal(out[0].text, "second");
    open_txns_release(&all);
}

TEST(counters_fit_shorter_and_longer_structs)
{
    static const int codes[] = {TX_OK, TX_ETIMEOUT, TX_EROLLBACK, TX_EINDOUBT, TX_EHEURISTIC, TX_EHAZARD};
    struct tx_stats counts = {0}, out[2] = {{.unfinished = 99}, {.begun = 99}};

    for (uint64_t i = 0; i < 6; i++)
        for (uint64_t k = 0; k <= i; k++)
            stats_commit(&counts, codes[i], 100 + i);
    stats_copy(&counts, out, offsetof(struct tx_stats, unfinished));
    assert_true(out->committed == 1 && out->unfinished == 99);
    stats_copy(&counts, out, sizeof out);
    assert_int_equal(out[1].begun, 0);
    assert_true(out->unfinished == 2 && out->aborted == 3 && out->in_doubt == 4 && out->heuristic == 5 &&
                out->hazard == 6);
    assert_int_equal(out->commit_us, 2170);
    assert_true(out->latency[0].up_to_us == 100 && out->latency[0].commits == 1 &&
                out->latency[1].commits == 21);
    assert_true(out->latency[TX_BUCKETS - 1].up_to_us == UINT64_MAX);
}
