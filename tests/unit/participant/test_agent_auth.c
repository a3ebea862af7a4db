/* test_agent_auth: which client keys an agent accepts, and how it limits the logging of denials. */
#include <stdio.h>
#include <string.h>

#include "libtx/shared/util/log.h"
#include "participant/agent/auth.h"
#include "tests/lib/test.h"
#include "tests/unit/countdown.h"

enum { MANY = KEY_LIMIT };

static uint8_t keys[MANY][KEY_SIZE];
static struct wire_client_key list[MANY];

static struct gone {
    const struct agent_auth *clients;
    unsigned n;
    uint8_t key[KEY_SIZE];
} gone;

static void note_gone(void *arg, const uint8_t key[KEY_SIZE])
{
    struct gone *g = arg;

    g->n++;
    memcpy(g->key, key, KEY_SIZE);
    assert_null(agent_auth_client_name(g->clients, key));
}

FIXTURE(set_up)
{
    memset(&gone, 0, sizeof gone);
    for (unsigned i = 0; i < MANY; i++) {
        keys[i][0] = (uint8_t)i;
        keys[i][1] = (uint8_t)(i >> 8);
        keys[i][KEY_SIZE - 1] = 1;
        list[i] = (struct wire_client_key){keys[i], i < 2 ? "shop" : "others", NULL};
    }
}

static void take(struct agent_auth *c, uint64_t version, const struct wire_client_key *clients, size_t n)
{
    const struct wire_work work = {.keys_version = version, .clients = clients, .n_clients = n};
    struct tx_error e;

    gone.clients = c;
    assert_int_equal(agent_auth_take_keys(c, &work, note_gone, &gone, &e), TX_OK);
}

SUITE(.set_up = set_up);

TEST(knows_the_listed_clients)
{
    struct agent_auth c = {0};

    assert_null(agent_auth_client_name(&c, keys[0]));
    take(&c, 7, list, MANY);
    assert_int_equal(c.version, 7);
    assert_string_equal(agent_auth_client_name(&c, keys[1]), "shop");
    assert_string_equal(agent_auth_client_name(&c, keys[MANY - 1]), "others");
    take(&c, 0, NULL, 0); /* version 0 leaves the keys unchanged */
    assert_int_equal(c.version, 7);
    assert_non_null(agent_auth_client_name(&c, keys[1]));
    assert_int_equal(gone.n, 0);
    agent_auth_release(&c);
}

TEST(reports_removed_clients)
{
    const struct wire_client_key twice[] = {list[0], list[0]};
    struct agent_auth c = {0};

    take(&c, 1, list, 3);
    take(&c, 2, list + 1, 3);
    assert_int_equal(gone.n, 1);
    assert_memory_equal(gone.key, keys[0], KEY_SIZE);
    take(&c, 3, twice, 2);
    assert_int_equal(gone.n, 4);
    assert_string_equal(agent_auth_client_name(&c, keys[0]), "shop");
    take(&c, 4, NULL, 0); /* an empty list removes all clients */
    assert_int_equal(gone.n, 5);
    assert_int_equal(c.version, 4);
    agent_auth_release(&c);
}

/* When memory runs out, the old list stays, no client is reported as removed, and a retry succeeds. */
TEST(keeps_whom_it_knew_without_memory)
{
    const struct wire_work work = {.keys_version = 2, .clients = list + 1, .n_clients = 3};
    struct agent_auth c = {0};
    struct tx_error e;
    int rc = TX_ENOMEM;

    take(&c, 1, list, 2);
    for (long n = 1; rc != TX_OK; n++) {
        assert_true(n < 20);
        countdown_set(n);
        rc = agent_auth_take_keys(&c, &work, note_gone, &gone, &e);
        countdown_set(0);
        assert_true(rc == TX_OK || (rc == TX_ENOMEM && e.code == rc));
        assert_int_equal(c.version, rc == TX_OK ? 2 : 1);
        assert_int_equal(gone.n, rc == TX_OK ? 1 : 0);
        assert_true((agent_auth_client_name(&c, keys[0]) != NULL) == (rc != TX_OK));
        assert_true((agent_auth_client_name(&c, keys[3]) != NULL) == (rc == TX_OK));
        assert_non_null(agent_auth_client_name(&c, keys[1]));
    }
    agent_auth_release(&c);
}

/* denials */

static struct lines {
    unsigned n;
    char last[1024];
} lines;

static void note_line(void *arg, const char *line)
{
    (void)arg;
    lines.n++;
    snprintf(lines.last, sizeof lines.last, "%s", line);
}

TEST(refusals_are_counted_where_there_are_many)
{
    const struct agent_denial what = {
        .name = "shop", .key = keys[1], .act = "exec", .resource = "bank", .why = "for a reason"};
    const struct agent_denial stranger = {.key = keys[2], .act = "handshake", .why = "no client's"};
    struct log_limiter d = {0};

    log_divert(note_line, NULL);
    agent_auth_log_denial(&d, 5000, &what);
    assert_int_equal(lines.n, 1);
    assert_non_null(strstr(lines.last,
                           " audit event=audit name=shop key=AQAAAAAA act=exec resource=bank outcome=denied "
                           "error=\"for a reason\""));
    for (int i = 0; i < 100; i++)
        agent_auth_log_denial(&d, 5500, &what);
    assert_in_range(lines.n, 2, 5);
    lines.n = 0;
    agent_auth_log_denial(&d, 6100, &stranger);
    assert_int_equal(lines.n, 1);
    assert_non_null(strstr(lines.last, "name=unknown key=AgAAAAAA act=handshake resource=none outcome=denied "
                                       "left_out=96 error="));
    agent_auth_log_denial(&d, 6200, &stranger);
    assert_null(strstr(lines.last, "left_out"));
    log_divert(NULL, NULL);
}
