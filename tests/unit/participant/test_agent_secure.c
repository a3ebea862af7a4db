/* test_agent_secure: who may execute statements at an agent, and who owns a branch. An embedded participant, a
 * fake coordinator and several clients talk over real sockets. */
#include <sodium.h>

#include "libtx/client/requests/rpc.h"
#include "libtx/libtx_participant.h"
#include "tests/lib/test.h"
#include "tests/unit/fake_coordinator.h"
#include "tests/unit/identity_tls.h"

/* shop has two keys. */
enum { SHOP, SHOP_LATER, BANK, STRANGER, CLIENTS };

static const char *const names[] = {[SHOP] = "shop", [SHOP_LATER] = "shop", [BANK] = "bank"};
static const char *nowhere = "ipc:///tmp/assent-kit-nobody-listens-here";

static struct fixture {
    char dir[64], identity[96], keys[96], listen[96];
    struct identity coordinator, agent;
    struct channel_security security;
    struct security clients[CLIENTS];
    struct rpcs *rpcs[CLIENTS];
    struct rpc_server *peers[CLIENTS];
    struct fake_coordinator *fake;
    tx_participant *participant;
    /* What the coordinator sends to the agent. Guarded by the fake's mutex. */
    uint64_t version;
    unsigned keys_sent; /* one bit for each client whose key is sent */
    size_t n_items;
    struct wire_task item;
    /* This mutex guards `audit`. */
    pthread_mutex_t mutex;
    char audit[1024];
} x;

/* the coordinator */

static bool accept_agent(void *ctx, const uint8_t key[KEY_SIZE])
{
    (void)ctx;
    return key_equal(key, x.agent.public_key);
}

/* Like a real coordinator, answers the first PULL, and later ones only if there is something new. */
static int coordinate(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    static struct wire_client_key list[CLIENTS];
    static struct wire_standing verdict = {.standing = STANDING_PRIMARY};
    bool is_unchecked;
    size_t n = 0;

    (void)k;
    if (in->type == WIRE_LOCATE) {
        *out = fake_locate(x.listen, x.agent.public_key, NULL);
        return 1;
    }
    is_unchecked = in->pull.n_resources > 0 && in->pull.resources[0].generation != 0 &&
                   in->pull.resources[0].standing == STANDING_UNCHECKED;
    if (is_unchecked)
        verdict.generation = in->pull.resources[0].generation;
    else if (in->pull.number > 1 && in->pull.keys_version == x.version)
        return 0;
    for (int i = 0; i < CLIENTS; i++) {
        if ((x.keys_sent & 1U << i) != 0)
            list[n++] = (struct wire_client_key){x.clients[i].self.public_key, names[i], "*"};
    }
    *out = (struct wire_message){.type = WIRE_WORK};
    out->work = (struct wire_work){.group = FAKE_GROUP,
                                   .received = in->pull.number,
                                   .keys_version = x.version,
                                   .n_clients = n,
                                   .clients = list,
                                   .n_standings = is_unchecked,
                                   .standings = &verdict,
                                   .n_items = x.n_items,
                                   .items = &x.item};
    return 1;
}

static void send_client_keys(unsigned clients)
{
    pthread_mutex_lock(&x.fake->mutex);
    x.version++;
    x.keys_sent = clients;
    pthread_mutex_unlock(&x.fake->mutex);
}

/* the agent */

static int vote(void *arg, const char *branch)
{
    (void)arg;
    (void)branch;
    return TX_OK;
}

static int list_none(void *arg, void (*found)(void *list, const char *branch, uint64_t age_ms), void *list)
{
    (void)arg;
    (void)found;
    (void)list;
    return TX_OK;
}

static int exec(void *arg, const char *branch, const char *statement, int n, const char *const *values,
                char *result, size_t size)
{
    (void)arg;
    (void)branch;
    (void)n;
    (void)values;
    snprintf(result, size, "%s", statement);
    return TX_OK;
}

static void note_line(void *arg, const char *line)
{
    (void)arg;
    if (strstr(line, "event=audit") == NULL)
        return;
    pthread_mutex_lock(&x.mutex);
    snprintf(x.audit, sizeof x.audit, "%s", line);
    pthread_mutex_unlock(&x.mutex);
}

static bool is_audited(const char *what)
{
    bool is;

    pthread_mutex_lock(&x.mutex);
    is = strstr(x.audit, what) != NULL;
    pthread_mutex_unlock(&x.mutex);
    return is;
}

static void assert_audit(const char *what)
{
    if (!is_audited(what))
        fail_msg("\"%s\"", x.audit);
}

static void begin_agent(void)
{
    const struct tx_participant_callbacks callbacks = {
        .prepare = vote, .commit = vote, .rollback = vote, .list_in_doubt = list_none, .exec = exec};
    const struct tx_participant_options options = {.resource = "stock",
                                                   .coordinators = x.fake->address,
                                                   .listen = x.listen,
                                                   .advertise = x.listen,
                                                   .identity = x.identity,
                                                   .keys = x.keys,
                                                   .log = note_line};
    struct tx_error e = {0};

    if (tx_participant_open(&x.participant, &options, &callbacks, &e) != TX_OK ||
        tx_participant_start(x.participant, &e) != TX_OK)
        fail_msg("%s", e.msg);
}

/* set up */

static void write_files(void)
{
    struct key_entry entry = {.roles = ROLE_COORDINATOR, .name = "node1"};
    struct tx_error e;
    char line[256];
    FILE *f;

    strcpy(x.dir, "/tmp/assent-agent-XXXXXX");
    assert_non_null(mkdtemp(x.dir));
    snprintf(x.identity, sizeof x.identity, "%s/identity", x.dir);
    snprintf(x.keys, sizeof x.keys, "%s/keys", x.dir);
    snprintf(x.listen, sizeof x.listen, "ipc://%s/agent", x.dir);
    assert_int_equal(identity_write(&x.agent, x.identity, &e), TX_OK);
    memcpy(entry.key, x.coordinator.public_key, KEY_SIZE);
    key_entry_format(&entry, line, sizeof line);
    f = fopen(x.keys, "w");
    assert_non_null(f);
    fprintf(f, "%s\n", line);
    fclose(f);
}

FIXTURE(set_up)
{
    struct tx_error e;

    memset(&x, 0, sizeof x);
    pthread_mutex_init(&x.mutex, NULL);
    assert_true(sodium_init() >= 0);
    identity_generate(&x.coordinator);
    identity_generate(&x.agent);
    write_files();
    x.security = (struct channel_security){.tls = identity_tls(&x.coordinator), .accept = accept_agent};
    x.fake = fake_start_secure(&x.security, coordinate);
    for (int i = 0; i < CLIENTS; i++) {
        identity_generate(&x.clients[i].self);
        x.clients[i].tls = identity_tls(&x.clients[i].self);
        assert_int_equal(rpcs_new(&x.rpcs[i], nowhere, &x.clients[i], &e), TX_OK);
        assert_int_equal(rpcs_agent(x.rpcs[i], x.listen, x.agent.public_key, &x.peers[i], &e), TX_OK);
    }
    begin_agent();
}

FIXTURE(tear_down)
{
    char path[128];

    tx_participant_close(x.participant);
    for (int i = 0; i < CLIENTS; i++)
        rpcs_free(x.rpcs[i]);
    fake_stop(x.fake);
    (void)unlink(x.identity);
    (void)unlink(x.keys);
    snprintf(path, sizeof path, "%s/agent", x.dir);
    (void)unlink(path);
    (void)rmdir(x.dir);
    pthread_mutex_destroy(&x.mutex);
}

/* the clients */

static const struct txid branch = {FAKE_GROUP, FAKE_SESSION, 2, 1};

static int ask(int client, const struct wire_message *m, enum wire_type want, unsigned patience_ms,
               struct tx_error *e)
{
    const struct wire_message *reply;
    struct rpc rpc;
    int rc = rpc_sync(&rpc, x.rpcs[client], m, x.peers[client], clock_now_ms() + patience_ms, &reply, e);

    if (rc == TX_OK && want == WIRE_ROWS && reply->rows.code != TX_OK)
        rc = err_set(e, reply->rows.code, "%s", reply->rows.text);
    else if (rc == TX_OK && want == WIRE_FINISHED && reply->finished.code != TX_OK)
        rc = err_set(e, reply->finished.code, "%s", reply->finished.text);
    rpc_end(&rpc);
    return rc;
}

static int exec_as(int client, uint32_t number, unsigned patience_ms, struct tx_error *e)
{
    struct wire_message m = {.type = WIRE_EXEC};

    m.exec = (struct wire_exec){.id = branch,
                                .branch = 1,
                                .number = number,
                                .timeout_ms = 60000,
                                .resource = "stock",
                                .statement = "take 1"};
    return ask(client, &m, WIRE_ROWS, patience_ms, e);
}

static int roll_back_as(int client, struct tx_error *e)
{
    struct wire_message m = {.type = WIRE_FINISH};

    m.finish = (struct wire_finish){.op = FINISH_ROLLBACK, .id = branch, .branch = 1, .resource = "stock"};
    return ask(client, &m, WIRE_FINISHED, 3000, e);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(a_branch_belongs_to_the_client_that_began_it)
{
    struct tx_error e;

    send_client_keys(1U << SHOP | 1U << SHOP_LATER | 1U << BANK);
    assert_int_equal(exec_as(SHOP, 1, 5000, &e), TX_OK);
    assert_int_equal(exec_as(BANK, 2, 3000, &e), TX_EDENIED);
    assert_audit("name=bank");
    assert_audit("act=exec resource=stock outcome=denied");
    assert_int_equal(exec_as(BANK, 1, 3000, &e), TX_EDENIED); /* a duplicate does not get the stored answer */
    assert_int_equal(roll_back_as(BANK, &e), TX_EDENIED);
    assert_audit("act=finish resource=stock outcome=denied");
    assert_non_null(strstr(e.msg, "begun by a client"));
    assert_int_equal(exec_as(SHOP_LATER, 2, 3000, &e), TX_OK); /* another key of the same name */
    assert_int_equal(roll_back_as(SHOP, &e), TX_OK);
}

TEST(a_stranger_is_refused)
{
    struct tx_error e;

    send_client_keys(1U << SHOP);
    assert_int_equal(exec_as(SHOP, 1, 5000, &e), TX_OK);
    /* A refusal must not wait for the timeout, which is longer than the test may run. */
    assert_int_equal(exec_as(STRANGER, 2, 3600000, &e), TX_EDENIED);
    assert_non_null(strstr(e.msg, "txadmin key add"));
    assert_audit("name=unknown");
    assert_audit("act=handshake");
}

/* A revocation takes effect as soon as the agent learns of it. */
TEST(a_revoked_key_is_worth_nothing)
{
    struct tx_error e;

    send_client_keys(1U << SHOP | 1U << BANK);
    assert_int_equal(exec_as(SHOP, 1, 5000, &e), TX_OK);
    assert_int_equal(exec_as(BANK, 1, 3000, &e), TX_EDENIED); /* BANK is now connected */
    send_client_keys(1U << SHOP);
    for (int i = 0; i < 100 && !is_audited("act=handshake"); i++) {
        (void)exec_as(BANK, 1, 100, &e);
        usleep(50000);
    }
    assert_audit("act=handshake");
    assert_int_equal(exec_as(BANK, 1, 5000, &e), TX_EDENIED);
    assert_non_null(strstr(e.msg, "does not know this program's key"));
    assert_int_equal(exec_as(SHOP, 2, 3000, &e), TX_OK);
}

/* The agent knows the branch only from the coordinator's rollback, so no client owns it. */
TEST(a_branch_that_no_client_began)
{
    struct tx_error e;

    pthread_mutex_lock(&x.fake->mutex);
    x.item = (struct wire_task){
        .kind = TASK_ROLLBACK, .id = branch, .branch = 1, .branch_kind = BRANCH_DIRECT, .resource = "stock"};
    x.n_items = 1;
    pthread_mutex_unlock(&x.fake->mutex);
    send_client_keys(1U << SHOP | 1U << BANK);
    assert_int_equal(exec_as(SHOP, 1, 5000, &e), TX_EROLLBACK);
    assert_int_equal(roll_back_as(BANK, &e), TX_OK);
}

/* Otherwise an agent that has just started would deny valid clients. */
TEST(nobody_is_refused_before_the_clients_are_known)
{
    struct tx_error e;

    assert_int_equal(exec_as(SHOP, 1, 1000, &e), TX_EUNREACHABLE);
    assert_false(is_audited("audit"));
    send_client_keys(1U << SHOP);
    assert_int_equal(exec_as(SHOP, 1, 5000, &e), TX_OK);
    assert_false(is_audited("audit"));
}
