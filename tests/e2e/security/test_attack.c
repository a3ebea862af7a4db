/* test_attack: a man in the middle (tests/lib/kits/proxied_kit.h) records all traffic between the real
 * programs, and can read none of it. He replays it to the same and to other receivers, and changes and injects
 * records. Nothing of that may have an effect. */
#include <cjson/cJSON.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/net/admission.h"
#include "libtx/shared/net/keys.h"
#include "libtx/shared/protocol/wire.h"
#include "tests/lib/kits/proxied_kit.h"
#include "tests/lib/proxies/raw_tls.h"
#include "tests/lib/test.h"

static struct proxied_kit proxied;
static struct kit *const kit = &proxied.kit;

enum {
    RECORDED = 24,        /* transfers */
    EXTRA_LINES = 12,     /* allowed growth of a log */
    LINES_A_SECOND = 10,  /* further allowance for the refusals at a daemon's two ports */
    EXTRA_KIB = 32 << 10, /* allowed growth of a daemon's memory */
    /* The records from ServerHello to Finished (RFC 8446, section 2), and an alert. */
    REFUSAL_RECORDS = 7,
    HANDSHAKE_RECORDS = 4, /* of a caller, from ClientHello to Finished */
    BYTES_MAX = 4096,      /* of these records, and of a small request or answer */
    SETTLED_MS = 10000,
};

FIXTURE(set_up)
{
    proxied_settle(&proxied);
}

/* What must not change */

struct tally {
    uint64_t taken_ms;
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
    t.taken_ms = world_now_ms();
    return t;
}

static void assert_unchanged(const struct tally *before, const char *after_what)
{
    struct tally now = take_tally(before->sessions);
    const uint64_t allowed_lines =
        EXTRA_LINES + LINES_A_SECOND * (1 + (now.taken_ms - before->taken_ms) / 1000);

    for (size_t i = 0; i < sizeof now.counts / sizeof *now.counts; i++) {
        if (now.counts[i] != before->counts[i])
            fail_msg("%s: count %zu was %lld, and is %lld", after_what, i, before->counts[i], now.counts[i]);
    }
    if (now.rows != before->rows || now.money != before->money)
        fail_msg("%s: the banks have changed", after_what);
    for (int i = 0; i < PROXIED_ADDRESSES; i++) {
        assert_true(world_process_running(proxied_daemon(&proxied, i)));
        if (now.lines[i] > before->lines[i] + allowed_lines)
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
static struct kit_account account; /* of the last transfers */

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
    struct world_process *client = kit_start_transfers(kit, mode, RECORDED, NULL);

    account.n = 0;
    kit_hear(client, &account, KIT_SETTLE_MS);
    assert_int_equal(world_process_wait(client, KIT_SETTLE_MS), 0);
    assert_int_equal(account.n, RECORDED);
    for (size_t i = 0; i < account.n; i++)
        assert_int_equal(account.results[i].rc, TX_OK);
}

/* Returns whether this record is a ClientHello, and a request follows on its connection. */
static bool begins_conversation(int proxy, size_t at)
{
    const struct proxied_message *m = recording[proxy];
    size_t n = 0;

    if (m[at].way != PROXY_TO_SERVER || m[at].body[0] != SSL3_RT_HANDSHAKE)
        return false;
    for (size_t i = at; i < n_recorded[proxy]; i++)
        n += m[i].connection == m[at].connection && m[i].way == PROXY_TO_SERVER;
    return n > HANDSHAKE_RECORDS;
}

static bool recorded_enough(void)
{
    for (int proxy = 0; proxy < PROXIED_ADDRESSES; proxy++) {
        size_t at = 0;

        while (at < n_recorded[proxy] && !begins_conversation(proxy, at))
            at++;
        if (at == n_recorded[proxy])
            return false;
    }
    return true;
}

/* Records sessions, commits, statements, pulls and Raft messages, from each connection's handshake on. Tries
 * again for longer if a proxy saw no request. */
static void record_session(void)
{
    for (unsigned tries = 0; tries == 0 || !recorded_enough(); tries++) {
        assert_in_range(tries, 0, 4);
        record_begin();
        for (int i = 0; i < PROXIED_ADDRESSES; i++)
            message_proxy_cut(proxied.proxies[i]);
        (void)kit_await_group(kit);
        kit_await_agents(kit);
        run_transfers(KIT_REMOTE);
        run_transfers(KIT_DIRECT);
        world_sleep_ms(tries * 2000);
        record_end();
    }
}

/* A daemon may begin a handshake. Then it must close the connection without a verdict or an answer. */
static void assert_no_answer(struct sp *s)
{
    uint8_t bytes[BYTES_MAX];
    size_t len = 0, n_records = 0;

    for (size_t n; (n = sp_read_some(s, bytes + len, sizeof bytes - len, KIT_SETTLE_MS)) > 0;)
        len += n;
    assert_true(sp_closed(s));
    for (size_t at = 0; at + PROXY_RECORD_HEADER <= len; n_records++)
        at += PROXY_RECORD_HEADER + (size_t)(bytes[at + 3] << 8 | bytes[at + 4]);
    assert_in_range(n_records, 0, REFUSAL_RECORDS);
}

/* Sends all that the caller sent on one connection of proxy `from` to proxy `to`, on a new connection. */
static void replay_connection(int from, unsigned connection, int to, bool backwards)
{
    struct sp s = {.fd = sp_socket_connect(message_proxy_address(proxied.proxies[to]))};

    assert_true(s.fd >= 0);
    for (size_t i = 0; i < n_recorded[from]; i++) {
        const struct proxied_message *m = &recording[from][backwards ? n_recorded[from] - 1 - i : i];

        if (m->connection == connection && m->way == PROXY_TO_SERVER && !sp_write(&s, m->body, m->len))
            break; /* the daemon closed the connection */
    }
    assert_no_answer(&s);
    sp_close(&s);
}

static void replay(int from, int to, bool backwards)
{
    for (size_t i = 0; i < n_recorded[from]; i++) {
        if (begins_conversation(from, i))
            replay_connection(from, recording[from][i].connection, to, backwards);
    }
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
    proxied_open(&proxied, "attack", false);
}

FIXTURE(close_group)
{
    proxied_close(&proxied);
}

SUITE(.open = open_group, .close = close_group, .set_up = set_up);

static void assert_unreadable(const char *what, const void *bytes, size_t n)
{
    for (int proxy = 0; proxy < PROXIED_ADDRESSES; proxy++) {
        for (size_t i = 0; i < n_recorded[proxy]; i++) {
            if (memmem(recording[proxy][i].body, recording[proxy][i].len, bytes, n) != NULL)
                fail_msg("%s is readable at %s", what, message_proxy_address(proxied.proxies[proxy]));
        }
    }
}

TEST(test_nothing_is_readable)
{
    static const char *const texts[] = {"bank_a", "agent_a", "UPDATE accounts", "tcp://127.0.0.1"};
    static const char *const programs[] = {"client", "operator", "agent", "node_1", "node_2", "node_3"};
    struct identity identity;

    record_session();
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        assert_unreadable(texts[i], texts[i], strlen(texts[i]));
    for (size_t i = 0; i < sizeof programs / sizeof *programs; i++) {
        world_identity_load(kit->world, programs[i], &identity);
        assert_unreadable(programs[i], identity.public_key, KEY_SIZE);
    }
}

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

/* Injecting recordings into live connections */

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

/* Repeats the last record that went `from` in each connection, in the direction `to`. A daemon must close the
 * connection at once. A caller may not read it before its next request. */
static size_t push_into(int proxy, enum proxy_direction from, enum proxy_direction to)
{
    struct message_proxy *p = proxied.proxies[proxy];
    size_t n_pushed = 0;

    for (unsigned connection = message_proxy_connection(p); connection > 0; connection--) {
        const struct proxied_message *last = NULL;

        for (size_t i = 0; i < n_recorded[proxy]; i++) {
            if (recording[proxy][i].connection == connection && recording[proxy][i].way == from)
                last = &recording[proxy][i];
        }
        if (last == NULL || !message_proxy_send(p, connection, to, last->body, last->len))
            continue;
        n_pushed++;
        UNTIL (to == PROXY_TO_INITIATOR || !message_proxy_is_open(p, connection), KIT_SETTLE_MS)
            world_sleep_ms(1);
    }
    return n_pushed;
}

static const struct push {
    const char *name;
    enum proxy_direction from, to;
} pushes[] = {
    {"test_requests_replayed_into_connections", PROXY_TO_SERVER, PROXY_TO_SERVER},
    {"test_answers_replayed_into_connections", PROXY_TO_INITIATOR, PROXY_TO_INITIATOR},
    {"test_answers_reflected_into_connections", PROXY_TO_INITIATOR, PROXY_TO_SERVER},
};

static void check_push(void **state)
{
    const struct push *row = *state;
    struct tally before;
    tx_client *client[2];
    size_t n_pushed = 0;

    record_begin();
    for (int i = 0; i < 2; i++)
        client[i] = kit_default_client(kit);
    for (int i = 0; i < 4; i++)
        commit_one(client[i % 2]);
    record_end();
    before = take_tally(2);
    for (int i = 0; i < PROXIED_ADDRESSES; i++)
        n_pushed += push_into(i, row->from, row->to);
    assert_true(n_pushed >= 2);
    assert_unchanged(&before, "a replay into the same connections");
    for (int i = 0; i < 4; i++)
        commit_one(client[i % 2]);
    run_transfers(KIT_REMOTE);
    for (int i = 0; i < 2; i++)
        tx_client_close(client[i]);
    kit_assert_sound(kit);
}

TEST_ROWS(pushes, check_push);

/* Tampering with one request, which would open a session */

struct victim {
    struct raw_tls tls;
    struct buf request;
    uint8_t record[BYTES_MAX]; /* the encrypted request, which is not sent yet */
    size_t len;
};

static void victim_open(struct victim *v, const char *address)
{
    const struct wire_message open = {
        .type = WIRE_OPEN_SESSION,
        .open_session = {
            .nonce = 1, .session_timeout_ms = 1000, .transaction_timeout_ms = 1000, .name = "victim"}};
    SSL_CTX *credentials = raw_tls_credentials_new(kit->world, "client", "client");

    assert_true(raw_tls_call(&v->tls, credentials, address));
    SSL_CTX_free(credentials);
    assert_int_equal(raw_tls_read_verdict(&v->tls), ADMISSION_ACCEPTED);
    buf_init(&v->request);
    assert_int_equal(wire_encode(&open, &v->request), TX_OK);
    raw_tls_queue_request(&v->tls, 1, v->request.data, v->request.len);
    v->len = raw_tls_take(&v->tls, v->record, sizeof v->record);
}

static void victim_close(struct victim *v)
{
    buf_release(&v->request);
    raw_tls_close(&v->tls);
}

/* Sends these bytes in place of the victim's record. Genuine requests follow, enough to fill a record whose
 * length has grown. */
static void assert_ends_connection(struct victim *v, const void *bytes, size_t n)
{
    assert_true(sp_write(&v->tls.socket, bytes, n));
    for (uint32_t number = 2; number < 10; number++)
        raw_tls_queue_request(&v->tls, number, v->request.data, v->request.len);
    (void)raw_tls_flush(&v->tls);
    assert_true(raw_tls_ends_in_silence(&v->tls));
    victim_close(v);
}

TEST(test_a_tampered_request_is_not_served)
{
    const char *leader = world_node_address(kit->world, kit_await_group(kit));
    const struct tally before = take_tally(0);
    struct buf clear = {0};
    struct victim v, other;
    uint8_t answer;

    for (size_t at = 0, len = 1; at < len; at++) {
        victim_open(&v, leader);
        len = v.len;
        v.record[at] ^= 1;
        assert_ends_connection(&v, v.record, v.len);
    }
    victim_open(&v, leader);
    assert_ends_connection(&v, v.record, 0); /* dropped */
    victim_open(&v, leader);
    assert_ends_connection(&v, v.record, v.len - 1);

    victim_open(&v, leader);
    victim_open(&other, leader);
    assert_ends_connection(&v, other.record, other.len);

    victim_open(&v, leader);
    sp_put_request(&clear, leader, 1, v.request.data, v.request.len);
    assert_ends_connection(&v, clear.data, clear.len);
    buf_release(&clear);
    assert_unchanged(&before, "tampering");

    /* The untouched record opens a session on its own connection. */
    assert_true(sp_write(&other.tls.socket, other.record, other.len));
    assert_true(raw_tls_read(&other.tls, &answer, 1));
    victim_close(&other);
    kit_assert_admin(kit, WORLD_ARGS("sessions"), 0, "victim");
}
