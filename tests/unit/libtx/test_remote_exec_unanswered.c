/* test_remote_exec_unanswered: a statement fails without showing whether it has ended its own branch. The table
 * has the answers of agents and coordinators of each release, and what the application must hear. */
#include "libtx/libtx.h"
#include "tests/lib/test.h"
#include "tests/unit/fake_coordinator.h"

#define PG_IDENTITY "7001/16384 bank"
#define MARIADB_IDENTITY "00ff db/1:3306"

static const struct scene {
    const char *statement;
    const char *kind, *identity; /* from the coordinator; an older one reports no kind */
    int rollback_code;
    const char *evidence; /* an older agent sends none */
    int result;
} scenes[] = {
    {"CALL p()", "mariadb", NULL, TX_OK, EVIDENCE_INTACT "1", TX_EROLLBACK},
    {"CALL p()", "mariadb", NULL, TX_EINDOUBT, EVIDENCE_INTACT "1", TX_EROLLBACK}, /* perhaps prepared */
    {"CALL p()", "mariadb", NULL, TX_EINDOUBT, NULL, TX_EHAZARD},                  /* forgotten */
    {"CALL p()", "mariadb", NULL, TX_OK, NULL, TX_EHAZARD},
    {"CALL p()", "mariadb", NULL, TX_EHEURISTIC, NULL, TX_EHEURISTIC},
    {"@debit", "mariadb", NULL, TX_OK, NULL, TX_EHAZARD},
    {"update_balance", "mariadb", NULL, TX_OK, NULL, TX_EHAZARD},
    {"/* CALL */ UPDATE t SET n = 1", "mariadb", NULL, TX_EINDOUBT, NULL, TX_EROLLBACK},
    {"@debit", "postgresql", NULL, TX_EINDOUBT, NULL, TX_EROLLBACK},
    {"take bolt", "service", NULL, TX_EINDOUBT, NULL, TX_EROLLBACK},
    {"CALL p()", NULL, PG_IDENTITY, TX_OK, NULL, TX_EROLLBACK},
    {"CALL p()", NULL, MARIADB_IDENTITY, TX_OK, NULL, TX_EHAZARD},
    {"CALL p()", NULL, NULL, TX_OK, NULL, TX_EHAZARD},
};

static const struct scene *_Atomic scene;

/* Acts as both the coordinator and an agent that has lost its database session during the statement. */
static int answer(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    if (in->type == WIRE_LOCATE)
        *out = (struct wire_message){WIRE_LOCATED, .located = {.address = k->address, .kind = scene->kind}};
    else if (in->type == WIRE_IDENTIFY)
        *out = (struct wire_message){WIRE_IDENTITY, .identity = {scene->identity}};
    else if (in->type == WIRE_EXEC_BINARY)
        *out = (struct wire_message){WIRE_ROWS, .rows = {.code = TX_EROLLBACK, .text = "lost", .epoch = 5}};
    else if (in->type == WIRE_FINISH)
        *out = (struct wire_message){WIRE_FINISHED,
                                     .finished = {scene->rollback_code, "text", scene->evidence, .cause = {0}}};
    else
        return fake_answer_well(in, out);
    return 1;
}

TEST(only_a_certain_rollback_is_reported)
{
    struct fake_coordinator *k = fake_start(answer);
    struct tx_client_options o = {.coordinators = k->address, .application_name = "test", .insecure = 1};

    for (size_t i = 0; i < sizeof scenes / sizeof *scenes; i++) {
        struct tx_client *client;
        int executed, committed;
        txn *t;

        scene = &scenes[i];
        assert_int_equal(tx_client_open(&client, &o, NULL), TX_OK);
        assert_int_equal(txn_begin(client, &t, NULL), TX_OK);
        executed = txn_exec(t, "bank", scenes[i].statement, 0, NULL, NULL, NULL);
        committed = txn_commit(t, TXN_COMPLETED, NULL);
        txn_free(t);
        tx_client_close(client);
        if (executed != scenes[i].result || committed != scenes[i].result)
            fail_msg("scene %zu: the statement returns %d, and the commit %d", i, executed, committed);
    }
    fake_stop(k);
}

static struct fake_coordinator *_Atomic old_agent;
static atomic_bool has_refused;

static int refuse_as_unknown(struct fake_coordinator *k, const struct wire_message *in,
                             struct wire_message *out)
{
    (void)k;
    if (in->type == WIRE_FINISH)
        *out = (struct wire_message){WIRE_FINISHED, .finished = {.code = TX_OK}};
    else if (strcmp(in->exec.statement, "SELECT 1") == 0)
        *out = (struct wire_message){WIRE_ROWS, .rows = {.code = TX_ESTATEMENT, .text = "no", .epoch = 5}};
    else
        has_refused = fake_error(out, TX_EPROTO, NULL);
    return 1;
}

/* Names the old agent once. During the next lookup, that agent refuses its request and ends. */
static int locate_once(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    if (in->type != WIRE_LOCATE)
        return fake_answer_well(in, out);
    if (k->asked[WIRE_LOCATE] == 1) {
        *out = (struct wire_message){WIRE_LOCATED, .located = {old_agent->address, NULL, "mariadb"}};
        return 1;
    }
    if (k->asked[WIRE_LOCATE] == 2) {
        while (!has_refused)
            (void)poll(NULL, 0, 1);
        fake_silence(old_agent);
    }
    return fake_error(out, TX_ENOTFOUND, NULL);
}

TEST(a_refused_call_whose_agent_ends_is_rolled_back)
{
    const struct txn_statement statements[] = {{.resource = "bank", .text = "CALL p()"},
                                               {.resource = "other", .text = "SELECT 1"}};
    struct fake_coordinator *k = fake_start(locate_once);
    struct tx_client_options o = {.coordinators = k->address, .application_name = "test", .insecure = 1};
    struct tx_client *client;
    txn *t;

    old_agent = fake_start(refuse_as_unknown);
    assert_int_equal(tx_client_open(&client, &o, NULL), TX_OK);
    assert_int_equal(txn_begin(client, &t, NULL), TX_OK);
    assert_int_equal(txn_exec(t, "bank", "SELECT 1", 0, NULL, NULL, NULL), TX_ESTATEMENT); /* connects */
    txn_free(t);
    assert_int_equal(txn_begin(client, &t, NULL), TX_OK);
    assert_int_equal(txn_exec_all(t, statements, 2, 0, NULL), TX_ENOTFOUND);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, NULL), TX_EROLLBACK);
    txn_free(t);
    tx_client_close(client);
    fake_stop(k);
    fake_listen(old_agent);
    fake_stop(old_agent);
}
