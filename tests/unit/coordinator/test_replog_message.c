/* test_replog_message: the decoder rejects input that libraft would not accept. */
#include <stdbool.h>
#include <string.h>

#include "coordinator/raft/message.h"
#include "coordinator/raft/replog_internal.h"
#include "tests/lib/test.h"

struct member {
    uint64_t id;
    const char *address;
    uint8_t role;
};

/* Encodes as libraft does: the format, the count, then each member's id, NUL-terminated address and role. */
static void config_of(struct buf *b, const struct member *members, size_t n)
{
    buf_init(b);
    buf_put_u8(b, 1);
    buf_put_u64(b, n);
    for (size_t i = 0; i < n; i++) {
        buf_put_u64(b, members[i].id);
        buf_put_bytes(b, members[i].address, strlen(members[i].address) + 1);
        buf_put_u8(b, members[i].role);
    }
}

/* Returns whether the configuration passes our check, and asserts that decoding it agrees. */
static bool is_good(const struct member *members, size_t n)
{
    struct raft_configuration configuration;
    struct buf b;
    bool good;

    config_of(&b, members, n);
    good = replog_message_check_config(b.data, b.len);
    raft_configuration_init(&configuration);
    assert_int_equal(replog_decode_config(&b, &configuration) == 0, good);
    if (good) /* else libraft has released it */
        raft_configuration_close(&configuration);
    buf_release(&b);
    return good;
}

TEST(test_members)
{
    static const struct member good[] = {{1, "tcp://a:1", RAFT_VOTER}, {2, "tcp://a:2", RAFT_STANDBY}},
                               same_id[] = {{1, "tcp://a:1", RAFT_VOTER}, {1, "tcp://a:2", RAFT_VOTER}},
                               same_address[] = {{1, "tcp://a:1", RAFT_VOTER}, {2, "tcp://a:1", RAFT_VOTER}};

    assert_true(is_good(good, 2));
    assert_true(is_good(good, 1));
    assert_false(is_good(same_id, 2));
    assert_false(is_good(same_address, 2));
}
