/* test_impostor: initiators and servers that must not be trusted: one side uses clear text and the other
 * encryption, a man in the middle answers for the coordinators, or a key has been revoked. */
#include <cjson/cJSON.h>
#include <pthread.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/net/handshake_internal.h"
#include "libtx/shared/protocol/wire.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/proxies/message_proxy.h"
#include "tests/lib/proxies/sp.h"

enum {
    NODES = 3,
    OPEN_MS = 1500,    /* timeout for an open or a commit that must fail */
    AT_ONCE_MS = 8000, /* enough for a revocation to reach every process */
    AN_HOUR_MS = 3600000,
};

FIXTURE(set_up)
{
    for (unsigned id = 1; id <= NODES; id++)
        message_proxy_set_faults(world_proxy(kit.world, id, false), NULL);
    kit_settle(&kit);
}

static void assert_not_opened(const struct tx_client_options *options, int code, const char *part)
{
    struct tx_error e = {0};
    tx_client *client;

    if (tx_client_open(&client, options, &e) == TX_OK)
        fail_msg("a session was opened, where \"%s\" was expected", part);
    if (e.code != code || strstr(e.msg, part) == NULL)
        fail_msg("tx_client_open: %d \"%s\", not %d with \"%s\"", e.code, e.msg, code, part);
}

/* Runs the program, and expects `part` in its output and this exit code. A negative `code` means any failure.
 */
static void assert_ends(const char *program, const char *const *args, int code, const char *part)
{
    const char *argv[16];
    char path[WORLD_PATH_SIZE];
    struct world_output o;
    size_t n = 0;

    argv[n++] = world_program(kit.world, program, path);
    while (*args != NULL && n < 15)
        argv[n++] = *args++;
    argv[n] = NULL;
    o = world_run(kit.world, argv);
    if ((code < 0 ? o.code == 0 : o.code != code) ||
        (strstr(o.error, part) == NULL && strstr(o.text, part) == NULL))
        fail_msg("%s: exit code %d, not %d with \"%s\": %s%s", program, o.code, code, part, o.text, o.error);
    world_output_release(&o);
}

static void transfer_begin(tx_client *client, PGconn *conn[2], txn **t)
{
    *t = kit_begin(client);
    kit_connect_both(&kit, conn);
    kit_enlist(*t, "bank_a", conn[0]);
    kit_enlist(*t, "bank_b", conn[1]);
    kit_move(conn[0], txn_id(*t), -1);
    kit_move(conn[1], txn_id(*t), 1);
}

static int transfer(tx_client *client, struct tx_error *e)
{
    PGconn *conn[2];
    txn *t;
    int rc;

    transfer_begin(client, conn, &t);
    rc = txn_commit(t, TXN_COMPLETED, e);
    txn_free(t);
    kit_disconnect_both(conn);
    return rc;
}

static void assert_transfer(tx_client *client)
{
    struct tx_error e = {0};

    if (transfer(client, &e) != TX_OK)
        fail_msg("txn_commit: %s", e.msg);
}

KIT(.nodes = NODES, .proxies = true, .no_reset = true);
SUITE(.set_up = set_up);

/* Clear text */

TEST(test_clear_text_to_secure_daemons)
{
    struct tx_client_options options = {.insecure = 1};
    char conninfo[WORLD_PATH_SIZE], resource[WORLD_PATH_SIZE + 32], path[WORLD_PATH_SIZE], address[32];
    struct world_process *agent;

    options.coordinators = world_coordinators(kit.world);
    assert_not_opened(&options, TX_EDENIED, "it requires encryption; set an identity");
    assert_ends("txadmin", WORLD_ARGS("--insecure", "status"), 5, "it requires encryption; set an identity");
    snprintf(resource, sizeof resource, "--resource.bank_c=postgresql %s",
             world_server_conninfo(kit.bank[0], "assent_agent", conninfo));
    snprintf(address, sizeof address, "tcp://127.0.0.1:%u", world_port(kit.world));
    agent = world_process_new(kit.world, "naked_agent",
                              WORLD_ARGS(world_program(kit.world, "txagentd", path), "--insecure=true",
                                         "--name", "naked", "--listen", address, "--coordinators",
                                         world_coordinators(kit.world), resource));
    world_process_start(agent, NULL);
    world_process_await(agent, "it requires encryption; set an identity", AT_ONCE_MS);
    kit_assert_admin(&kit, WORLD_ARGS("resources"), 0, "bank_a");
    assert_int_equal(world_process_stop(agent), 0);
}

/* A multicast address: TCP cannot connect to it, so no packet leaves even if a guard fails. */
#define FAR "tcp://233.252.0.1:7401"
#define REFUSED "insecure works only on this machine, and \"" FAR "\" is not a loopback address"

TEST(test_secure_callers_of_an_insecure_daemon)
{
    char listen[64], path[WORLD_PATH_SIZE], data[WORLD_PATH_SIZE];
    struct tx_client_options options = {.coordinators = listen};
    struct world_process *naked;

    snprintf(listen, sizeof listen, "tcp://127.0.0.1:%u", world_port(kit.world));
    snprintf(data, sizeof data, "%.400s/naked.data", world_dir(kit.world));
    naked = world_process_new(kit.world, "naked",
                              WORLD_ARGS(world_program(kit.world, "txcoordd", path), "--insecure=true",
                                         "--data_dir", data, "--listen", listen));
    world_process_start_ready(naked, NULL);
    assert_true(world_process_logged(naked, "event=insecure"));
    assert_not_opened(&options, TX_EDENIED, "it sends clear text; check whether it runs with insecure = true");
    assert_ends("txadmin", WORLD_ARGS("--coordinators", listen, "status"), 5,
                "it sends clear text; check whether it runs with insecure = true");
    options.insecure = 1;
    assert_ends("txadmin", WORLD_ARGS("--insecure", "--coordinators", listen, "status"), 0, "leader");
    assert_ends("txadmin", WORLD_ARGS("--insecure", "--coordinators", listen, "node", "add", "2", FAR), 1,
                REFUSED);
    assert_int_equal(world_process_stop(naked), 0);
}

TEST(test_insecure_elsewhere)
{
    struct tx_client_options options = {.coordinators = FAR, .insecure = 1};
    char data[WORLD_PATH_SIZE];

    snprintf(data, sizeof data, "%.400s/far.data", world_dir(kit.world));
    assert_not_opened(&options, TX_EREFUSED, "coordinators: " REFUSED);
    options.coordinators = "tcp://127.0.0.1:0," FAR;
    assert_not_opened(&options, TX_EREFUSED, "coordinators: " REFUSED);
    assert_ends("txadmin", WORLD_ARGS("--insecure", "--coordinators", FAR, "status"), 2, REFUSED);
    assert_ends("txcoordd", WORLD_ARGS("--insecure=true", "--data_dir", data, "--listen", FAR), -1,
                "listen: " REFUSED);
    assert_ends("txcoordd",
                WORLD_ARGS("--insecure=true", "--data_dir", data, "--listen", "tcp://127.0.0.1:0",
                           "--peer_listen", FAR),
                -1, "peer_listen: " REFUSED);
    assert_ends(
        "txcoordd",
        WORLD_ARGS("--insecure=true", "--data_dir", data, "--listen", "tcp://127.0.0.1:0", "--advertise", FAR),
        -1, "advertise: " REFUSED);
    assert_ends("txagentd", WORLD_ARGS("--insecure=true", "--name", "far", "--serve", "far", "--listen", FAR),
                -1, "listen: " REFUSED);
    assert_ends("txagentd",
                WORLD_ARGS("--insecure=true", "--name", "far", "--serve", "far", "--listen", "none",
                           "--coordinators", FAR),
                -1, "coordinators: " REFUSED);
}

/* Forged answers, in clear text */

static void say_clear(struct message_proxy *r, const struct proxied_message *m,
                      const struct wire_message *answer)
{
    struct buf out;

    buf_init(&out);
    buf_put_bytes(&out, m->body, SP_HEADER);
    assert_int_equal(wire_encode(answer, &out), TX_OK);
    (void)message_proxy_send_in_hook(r, m->connection, PROXY_TO_INITIATOR, out.data, out.len);
    buf_release(&out);
}

static void say_kind(struct message_proxy *r, const struct proxied_message *m, enum secure_kind kind,
                     uint64_t id)
{
    uint8_t body[SP_HEADER + HEAD + 8];

    memcpy(body, m->body, SP_HEADER);
    secure_head(body + SP_HEADER, kind);
    secure_put_u64(body + SP_HEADER + HEAD, id);
    (void)message_proxy_send_in_hook(r, m->connection, PROXY_TO_INITIATOR, body,
                                     SP_HEADER + (kind == SECURE_KIND_MISMATCH ? HEAD : HEAD + 8));
}

/* Drops every request, and sends forged answers in clear text instead. */
static bool forge(void *ctx, struct message_proxy *r, struct proxied_message *m)
{
    const struct wire_message decided = {.type = WIRE_DECIDED,
                                         .decided = {.verdict = VERDICT_COMMIT, .completed = 1}};
    const struct wire_message session = {.type = WIRE_SESSION, .session = {.group = 1, .session = 1}};
    const struct wire_message outcome = {.type = WIRE_OUTCOME_IS,
                                         .outcome_is = {.outcome = TX_OUTCOME_COMMITTED}};

    (void)ctx;
    if (m->way == PROXY_TO_INITIATOR || m->len < SP_HEADER)
        return false;
    say_clear(r, m, &session);
    say_clear(r, m, &decided);
    say_clear(r, m, &outcome);
    say_kind(r, m, SECURE_KIND_MISMATCH, 0);
    say_kind(r, m, SECURE_KIND_RESET, 1);
    if (m->len > SP_HEADER + DATA_CLEAR)
        say_kind(r, m, SECURE_KIND_RESET, secure_get_u64(m->body + SP_HEADER + HEAD));
    return false;
}

static void plan_callers(const struct message_faults *plan)
{
    for (unsigned id = 1; id <= NODES; id++)
        message_proxy_set_faults(world_proxy(kit.world, id, false), plan);
}

TEST(test_answers_in_clear_text)
{
    static const struct message_faults plan = {.hook = forge};
    struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                        .connect_timeout_ms = OPEN_MS,
                                        .session_timeout_ms = 30000, /* must outlast the test */
                                        .transaction_timeout_ms = 8000,
                                        .commit_timeout_ms = OPEN_MS};
    enum tx_outcome outcome;
    char id[KIT_ID_SIZE];
    struct tx_error e;
    PGconn *conn[2];
    tx_client *client;
    txn *t;

    assert_int_equal(tx_client_open(&client, &options, &e), TX_OK);
    assert_transfer(client);
    transfer_begin(client, conn, &t);
    snprintf(id, sizeof id, "%s", txn_id(t));
    plan_callers(&plan);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EINDOUBT);
    assert_int_not_equal(tx_client_outcome(client, id, &outcome, &e), TX_OK);
    assert_not_opened(&options, TX_EDENIED, "it sends clear text; check whether it runs with insecure = true");
    plan_callers(NULL);
    assert_transfer(client);
    txn_free(t);
    kit_disconnect_both(conn);
    tx_client_close(client);
    kit_assert_sound(&kit);
}

/* Forged answers, with keys */

struct impostor {
    struct identity identity;
    struct channel_security security;
    struct channel channel;
    pthread_t thread;
    atomic_bool ends;
    atomic_int asked; /* requests that the impostor could decrypt */
    char address[64];
};

static bool takes_all(void *ctx, const uint8_t key[KEY_SIZE])
{
    (void)ctx;
    (void)key;
    return true;
}

static void *pose(void *arg)
{
    struct impostor *i = arg;
    struct channel_message m;

    while (!atomic_load(&i->ends)) {
        if (channel_receive(&i->channel, &m) == 1) {
            atomic_fetch_add(&i->asked, 1);
            channel_release(&m);
        } else {
            world_sleep_ms(1);
        }
    }
    return NULL;
}

/* Starts a false coordinator that accepts every initiator's key. */
static void impostor_open(struct impostor *i)
{
    struct tx_error e;

    i->security = (struct channel_security){.self = &i->identity, .accept = takes_all};
    snprintf(i->address, sizeof i->address, "tcp://127.0.0.1:%u", world_port(kit.world));
    if (channel_listen(&i->channel, i->address, MESSAGE_LIMIT, &i->security, &e) != TX_OK)
        fail_msg("%s", e.msg);
    atomic_store(&i->ends, false);
    atomic_store(&i->asked, 0);
    assert_int_equal(pthread_create(&i->thread, NULL, pose, i), 0);
}

static void assert_nobody_trusts(struct impostor *i, const char *why)
{
    struct tx_client_options options = {.coordinators = i->address, .connect_timeout_ms = OPEN_MS};

    impostor_open(i);
    assert_not_opened(&options, TX_EDENIED, why);
    assert_ends("txadmin", WORLD_ARGS("--coordinators", i->address, "status"), 5, why);
    atomic_store(&i->ends, true);
    pthread_join(i->thread, NULL);
    channel_close(&i->channel);
    assert_int_equal(atomic_load(&i->asked), 0);
}

static void load_identity(const char *who, struct identity *i)
{
    char path[WORLD_PATH_SIZE];
    struct tx_error e;

    if (identity_load(i, world_identity(kit.world, who, path), &e) != TX_OK)
        fail_msg("%s", e.msg);
}

TEST(test_an_impostor_with_its_own_keys)
{
    static struct impostor i;
    struct identity node;

    identity_generate(&i.identity);
    assert_nobody_trusts(&i, "is not in the keys file, or lacks the required role");
    load_identity("client", &i.identity); /* a known key without the coordinator role */
    assert_nobody_trusts(&i, "is not in the keys file, or lacks the required role");
    load_identity("agent", &i.identity);
    assert_nobody_trusts(&i, "it is an agent, not a coordinator");
    load_identity("node_1", &node);
    identity_generate(&i.identity); /* claims a coordinator's public key */
    memcpy(i.identity.public_key, node.public_key, KEY_SIZE);
    assert_nobody_trusts(&i, "its signature is wrong: somebody may be intercepting");
}

/* Revoked keys */

static void key_add(const char *name, const char *role, const char *grant)
{
    char text[KEY_TEXT_SIZE];

    world_identity_make(kit.world, name, text);
    kit_assert_admin(&kit, WORLD_ARGS("key", "add", name, role, text, grant), 0, name);
}

static void key_revoke(const char *name)
{
    kit_assert_admin(&kit, WORLD_ARGS("key", "revoke", name, "--yes", "--force"), 0, "");
}

static void prepare(PGconn *conn[2], txn *t)
{
    char sql[256];

    for (int i = 0; i < 2; i++) {
        snprintf(sql, sizeof sql,
                 "BEGIN; INSERT INTO receipts VALUES ('%s'); PREPARE TRANSACTION 'assent-%s-%d'", txn_id(t),
                 txn_id(t), i + 1);
        kit_exec(conn[i], sql);
    }
}

static bool session_expired(void *arg)
{
    struct world_output o = world_admin(kit.world, WORLD_ARGS("sessions"));
    const char *line = strstr(o.text, arg);
    bool expired = line != NULL && memmem(line, strcspn(line, "\n"), "expired", 7) != NULL;

    world_output_release(&o);
    return expired;
}

/* The client is revoked while it has prepared branches. Its session and transaction would last for an hour. */
TEST(test_a_revoked_client)
{
    char identity[WORLD_PATH_SIZE];
    struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                        .application_name = "mallory",
                                        .session_timeout_ms = AN_HOUR_MS,
                                        .transaction_timeout_ms = AN_HOUR_MS,
                                        .commit_timeout_ms = AT_ONCE_MS};
    enum tx_outcome outcome;
    struct tx_error e;
    tx_client *client;
    PGconn *conn[2];
    txn *t;

    key_add("mallory", "client", NULL);
    options.identity = world_identity(kit.world, "mallory", identity);
    if (tx_client_open(&client, &options, &e) != TX_OK)
        fail_msg("tx_client_open: %s", e.msg);
    assert_transfer(client);
    t = kit_begin(client);
    kit_connect_both(&kit, conn);
    prepare(conn, t);
    world_sleep_ms(1200); /* two scans */
    assert_int_equal(world_prepared_count(kit.bank[0]) + world_prepared_count(kit.bank[1]), 2);
    key_revoke("mallory");
    if (!world_wait(AT_ONCE_MS, session_expired, (void *)"mallory"))
        fail_msg("the session of a revoked client is open");
    if (!world_wait_nothing_prepared(kit.world, AT_ONCE_MS))
        fail_msg("branches of a revoked client stay prepared");
    assert_int_not_equal(tx_client_outcome(client, txn_id(t), &outcome, &e), TX_OK);
    if (e.code != TX_EDENIED)
        fail_msg("tx_client_outcome of a revoked client: %s", e.msg);
    txn_free(t);
    assert_int_not_equal(transfer(client, &e), TX_OK);
    if (strstr(e.msg, "this key is not known, or was revoked") == NULL)
        fail_msg("txn_commit of a revoked client: %s", e.msg);
    tx_client_close(client);
    assert_not_opened(&options, TX_EDENIED, "it does not know this program's key");
    kit_disconnect_both(conn);
    kit_assert_sound(&kit);
}

static bool is_alive(void *arg)
{
    return world_resources_up(kit.world, WORLD_ARGS((const char *)arg)) > 0;
}

static bool is_gone(void *arg)
{
    return !is_alive(arg);
}

static struct world_process *third_agent(void)
{
    char conninfo[WORLD_PATH_SIZE], resource[WORLD_PATH_SIZE + 32], identity[WORLD_PATH_SIZE];

    snprintf(resource, sizeof resource, "--resource.bank_c=postgresql %s",
             world_server_conninfo(kit.bank[0], "assent_agent", conninfo));
    return world_agent_new(kit.world, "agent_c", NULL, 0,
                           WORLD_ARGS("--identity", world_identity(kit.world, "agent_c", identity), resource));
}

/* Begins a transaction that writes to bank_b, and to bank_c through the agent that will be revoked. */
static void begin_at_both(tx_client *client, PGconn *conn, txn **t)
{
    struct tx_error e;

    *t = kit_begin(client);
    kit_enlist(*t, "bank_b", conn);
    kit_move(conn, txn_id(*t), 1);
    if (txn_exec(*t, "bank_c", "UPDATE accounts SET balance = balance - 1 WHERE id = 1", 0, NULL, NULL, &e) !=
        TX_OK)
        fail_msg("txn_exec: %s", e.msg);
}

TEST(test_a_revoked_agent)
{
    struct world_process *agent;
    tx_client *client, *other;
    struct tx_error e;
    PGconn *conn;
    txn *t;

    key_add("agent_c", "agent", "bank_c");
    agent = third_agent();
    world_process_start_ready(agent, NULL);
    assert_true(world_wait(AT_ONCE_MS, is_alive, (void *)"bank_c"));
    client = kit_client(&kit);
    conn = kit_connect(&kit, 1);
    begin_at_both(client, conn, &t);
    key_revoke("agent_c");
    if (!world_wait(AT_ONCE_MS, is_gone, (void *)"bank_c"))
        fail_msg("a revoked agent is heard");
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    txn_free(t);
    other = kit_client(&kit);
    t = kit_begin(other);
    assert_int_not_equal(txn_exec(t, "bank_c", "SELECT 1", 0, NULL, NULL, &e), TX_OK);
    txn_free(t);
    tx_client_close(other);
    world_process_await(agent, "revoked", AT_ONCE_MS);
    assert_true(world_process_log_lines(agent) < 30);
    assert_int_equal(world_process_stop(agent), 0);
    tx_client_close(client);
    PQfinish(conn);
    kit_assert_sound(&kit);
}

static bool node_is_out(void *arg)
{
    cJSON *answer = world_admin_json(kit.world, WORLD_ARGS("node", "list"), NULL), *n;
    bool out = false;

    cJSON_ArrayForEach(n, cJSON_GetObjectItem(answer, "nodes"))
    {
        if ((unsigned)cJSON_GetNumberValue(cJSON_GetObjectItem(n, "node")) == *(unsigned *)arg)
            out = !cJSON_IsTrue(cJSON_GetObjectItem(n, "alive"));
    }
    cJSON_Delete(answer);
    return out;
}

/* Revokes the leader under load. This test must run last, because it leaves only two nodes. */
TEST(test_a_revoked_coordinator)
{
    unsigned id = 3;

    kit_make_leader(&kit, id);
    kit_load_begin(&kit, KIT_MIXED);
    key_revoke("node_3");
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    if (!world_wait(AT_ONCE_MS, node_is_out, &id))
        fail_msg("a revoked coordinator is heard");
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    kit_load_end(&kit);
    assert_true(world_process_running(kit.node[id]));
}

/* The group */
