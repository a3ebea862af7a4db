/* test_attack: a man in the middle (tests/lib/kits/proxied_kit.h) records all traffic between the real
 * programs, and replays it to the same and to other receivers. The replay must have no effect. */
#include <cjson/cJSON.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/net/handshake_internal.h"
#include "tests/lib/kits/proxied_kit.h"
#include "tests/lib/proxies/sp.h"
#include "tests/lib/test.h"

static struct proxied_kit proxied;
static struct kit *const kit = &proxied.kit;

enum {
    RECORDED = 24,        /* transfers */
    EXTRA_LINES = 12,     /* allowed growth of a log; refusals are logged once a second */
    EXTRA_KIB = 32 << 10, /* allowed growth of a daemon's memory */
    ANSWER_MS = 30,       /* how long to wait for another answer */
    ANSWERS_MAX = 20000,  /* the most answers to check */
    BODY_MAX = 1 << 20,
    SETTLED_MS = 10000,
};

FIXTURE(set_up)
{
    proxied_settle(&proxied);
}

/* What must not change */

struct tally {
    int sessions;
    long long counts[5];
    long long rows, money; /* money: the sum of balance * account number */
    unsigned lines[PROXIED_ADDRESSES];
    long kib[PROXIED_ADDRESSES];
};

static const char *const counters[] = {"committed", "aborted", "sessions_opened", "heuristic", NULL};

static bool sessions_are(void *arg)
{
    cJSON *status = world_admin_json(kit->world, WORLD_ARGS("status"), NULL);
    cJSON *ledger = cJSON_GetObjectItem(status, "ledger");
    bool so = (int)cJSON_GetNumberValue(cJSON_GetObjectItem(ledger, "open_sessions")) == *(int *)arg;

    cJSON_Delete(status);
    return so;
}

/* Waits until exactly `sessions` sessions are open, and then reads the figures. */
static struct tally take_tally(int sessions)
{
    struct tally t = {.sessions = sessions};
    cJSON *status, *in;
    int n = 0;

    world_sleep_ms(200); /* a follower may answer, and it lags by one heartbeat */
    if (!world_wait(SETTLED_MS, sessions_are, &sessions))
        fail_msg("there are not %d sessions", sessions);
    status = world_admin_json(kit->world, WORLD_ARGS("status"), NULL);
    in = cJSON_GetObjectItem(status, "counters");
    for (; counters[n] != NULL; n++)
        t.counts[n] = (long long)cJSON_GetNumberValue(cJSON_GetObjectItem(in, counters[n]));
    in = cJSON_GetObjectItem(status, "ledger");
    t.counts[n] = (long long)cJSON_GetNumberValue(cJSON_GetObjectItem(in, "resources"));
    cJSON_Delete(status);
    for (int i = 0; i < 2; i++) {
        t.rows += world_sql_number(kit->bank[i], "SELECT count(*) FROM receipts") +
                  world_prepared_count(kit->bank[i]);
        t.money += world_sql_number(kit->bank[i], "SELECT sum(balance * id)::bigint FROM accounts");
    }
    for (int i = 0; i < PROXIED_ADDRESSES; i++) {
        t.lines[i] = world_process_log_lines(proxied_daemon(&proxied, i));
        t.kib[i] = world_process_peak_kib(proxied_daemon(&proxied, i));
    }
    return t;
}

static void assert_unchanged(const struct tally *before, const char *after_what)
{
    struct tally now = take_tally(before->sessions);

    for (size_t i = 0; i < sizeof now.counts / sizeof *now.counts; i++) {
        if (now.counts[i] != before->counts[i])
            fail_msg("%s: count %zu was %lld, and is %lld", after_what, i, before->counts[i], now.counts[i]);
    }
    if (now.rows != before->rows || now.money != before->money)
        fail_msg("%s: the banks have changed", after_what);
    for (int i = 0; i < PROXIED_ADDRESSES; i++) {
        assert_true(world_process_running(proxied_daemon(&proxied, i)));
        if (now.lines[i] > before->lines[i] + EXTRA_LINES)
            fail_msg("%s: %u lines in the log of %s", after_what, now.lines[i] - before->lines[i],
                     world_process_name(proxied_daemon(&proxied, i)));
#ifndef __SANITIZE_ADDRESS__ /* AddressSanitizer holds on to freed memory */
        if (now.kib[i] > before->kib[i] + EXTRA_KIB)
            fail_msg("%s: %s has taken %ld KiB", after_what, world_process_name(proxied_daemon(&proxied, i)),
                     now.kib[i] - before->kib[i]);
#endif
    }
    kit_assert_sound(kit);
}

/* Recordings */

static const struct proxied_message *recording[PROXIED_ADDRESSES];
static size_t n_recorded[PROXIED_ADDRESSES];

static void record_begin(void)
{
    for (int i = 0; i < PROXIED_ADDRESSES; i++)
        message_proxy_record(proxied.proxies[i]);
}

static void record_end(void)
{
    for (int i = 0; i < PROXIED_ADDRESSES; i++)
        recording[i] = message_proxy_recorded(proxied.proxies[i], &n_recorded[i]);
}

static void run_transfers(enum kit_mode mode)
{
    static struct kit_account account;
    struct world_process *client = kit_start_transfers(kit, mode, RECORDED, NULL);

    account.n = 0;
    kit_hear(client, &account, KIT_SETTLE_MS);
    assert_int_equal(world_process_wait(client, KIT_SETTLE_MS), 0);
    assert_int_equal(account.n, RECORDED);
    for (size_t i = 0; i < account.n; i++)
        assert_int_equal(account.results[i].rc, TX_OK);
}

static bool recorded_enough(void)
{
    for (int i = 0; i < PROXIED_ADDRESSES; i++) {
        if (n_recorded[i] <= 8)
            return false;
    }
    return true;
}

/* Records sessions, commits, statements, pulls and Raft messages, from each connection's handshake on. Tries
 * again for longer if a proxy saw too few messages. */
static void record_session(void)
{
    for (unsigned tries = 0; tries == 0 || !recorded_enough(); tries++) {
        assert_in_range(tries, 0, 4);
        for (int i = 0; i < PROXIED_ADDRESSES; i++)
            message_proxy_cut(proxied.proxies[i]);
        record_begin();
        (void)kit_await_group(kit);
        kit_await_agents(kit);
        run_transfers(KIT_REMOTE);
        run_transfers(KIT_DIRECT);
        world_sleep_ms(tries * 2000);
        record_end();
    }
}

/* A daemon may answer a replayed message only with WELCOME, RESET or MISMATCH. */
static void assert_no_answer(struct sp *s)
{
    static uint8_t body[BODY_MAX];
    long n;

    for (int i = 0; i < ANSWERS_MAX && (n = sp_receive(s, body, sizeof body, ANSWER_MS)) >= 0; i++) {
        unsigned kind = n > SP_HEADER ? secure_kind_of(body + SP_HEADER, (size_t)n - SP_HEADER) : 0;

        if (kind != SECURE_KIND_WELCOME && kind != SECURE_KIND_RESET && kind != SECURE_KIND_MISMATCH)
            fail_msg("a recording was answered with a message of kind %u", kind);
    }
}

/* Sends all that callers sent through proxy `from` to proxy `to`, on a new connection. */
static void replay(int from, int to, bool backwards)
{
    struct sp s;

    assert_true(sp_open(&s, message_proxy_address(proxied.proxies[to])));
    for (size_t i = 0; i < n_recorded[from]; i++) {
        const struct proxied_message *m = &recording[from][backwards ? n_recorded[from] - 1 - i : i];

        if (m->way == PROXY_TO_SERVER && !sp_send(&s, m->body, m->len))
            break; /* the daemon closed the connection */
    }
    assert_no_answer(&s);
    sp_close(&s);
}

static void replay_all(void)
{
    for (int i = 0; i < PROXIED_ADDRESSES; i++) {
        replay(i, i, false);
        replay(i, i, true);
    }
}

/* Starts all nodes before waiting for any, because a node is ready only when a majority is up. */
static void restart(void)
{
    for (unsigned id = 1; id <= PROXIED_NODES; id++)
        world_process_kill(kit->node[id]);
    for (unsigned id = 1; id <= PROXIED_NODES; id++)
        world_process_start(kit->node[id], NULL);
    for (unsigned id = 1; id <= PROXIED_NODES; id++)
        world_process_await(kit->node[id], "event=ready", SETTLED_MS);
    kit_settle(kit);
}

FIXTURE(open_group)
{
    proxied_open(&proxied, "attack");
}

FIXTURE(close_group)
{
    proxied_close(&proxied);
}

SUITE(.open = open_group, .close = close_group, .set_up = set_up);

/* Replays on new connections, forwards and backwards, both before and after the coordinators restart. */
TEST(test_replayed)
{
    struct tally before;

    record_session();
    kit_assert_sound(kit);
    before = take_tally(0);
    replay_all();
    assert_unchanged(&before, "a replay");
    restart();
    before = take_tally(0);
    replay_all();
    assert_unchanged(&before, "a replay after a restart");
    run_transfers(KIT_REMOTE);
}

/* Replays each port's traffic to every other port, including peer traffic to client ports. */
TEST(test_replayed_elsewhere)
{
    struct tally before;

    record_session();
    kit_assert_sound(kit);
    before = take_tally(0);
    for (int from = 0; from < PROXIED_ADDRESSES; from++) {
        for (int to = 0; to < PROXIED_ADDRESSES; to++) {
            if (from != to)
                replay(from, to, false);
        }
    }
    assert_unchanged(&before, "a replay elsewhere");
    run_transfers(KIT_REMOTE);
}

/* Injecting recordings into live connections, in both directions */

static void push_into(int proxy, unsigned connection)
{
    size_t n;
    const struct proxied_message *m = message_proxy_recorded(proxied.proxies[proxy], &n);

    for (size_t i = 0; i < n; i++)
        (void)message_proxy_send(proxied.proxies[proxy], connection, m[i].way, m[i].body, m[i].len);
}

static void commit_one(tx_client *client)
{
    PGconn *conn[2];
    struct tx_error e;
    txn *t = kit_begin(client);
    int rc;

    kit_connect_both(kit, conn);
    kit_enlist(t, "bank_a", conn[0]);
    kit_enlist(t, "bank_b", conn[1]);
    kit_move(conn[0], txn_id(t), -1);
    kit_move(conn[1], txn_id(t), 1);
    rc = txn_commit(t, TXN_COMPLETED, &e);
    if (rc != TX_OK)
        fail_msg("txn_commit: %s", e.msg);
    assert_int_equal(kit_receipts(kit, txn_id(t)), 2);
    txn_free(t);
    kit_disconnect_both(conn);
}

static void push_everywhere(void)
{
    for (int i = 0; i < PROXIED_ADDRESSES; i++) {
        unsigned last = message_proxy_connection(proxied.proxies[i]);

        for (unsigned c = last > 6 ? last - 6 : 1; c <= last; c++)
            push_into(i, c);
    }
}

TEST(test_replayed_into_connections)
{
    struct tally before;
    tx_client *client[2];

    record_begin();
    for (int i = 0; i < 2; i++)
        client[i] = kit_client(kit);
    for (int i = 0; i < 4; i++)
        commit_one(client[i % 2]);
    record_end();
    before = take_tally(2);
    push_everywhere();
    world_sleep_ms(300);
    assert_unchanged(&before, "a replay into the same connections");
    for (int i = 0; i < 4; i++)
        commit_one(client[i % 2]);
    run_transfers(KIT_REMOTE);
    for (int i = 0; i < 2; i++)
        tx_client_close(client[i]);
    kit_assert_sound(kit);
}

/* The group */
