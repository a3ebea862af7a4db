/* test_brokers: the order of a broker's commit, its recovery by instances, and the rules on "not found". */
#include "tests/lib/kits/brokers_kit.h"

KIT(.mariadb = true);
SUITE(.set_up = open_broker, .tear_down = close_broker);

static void start_own(void)
{
    assert_ok(xa_instance_start(&own, client, "broker", &broker, &e));
}

static void start_other(struct xa_mock *m)
{
    assert_ok(xa_instance_start(&other, other_client, "broker", m, &e));
}

/* The order */

/* Checks that the client itself commits the broker's branch, once the receipts are visible and nothing else is
 * prepared or open. */
static void assert_commits_last(txn *t, enum txn_return when, long long receipts)
{
    struct tx_request r;

    start_own();
    assert_ok(txn_start_commit(t, when, &e));
    r = run_until(t, "commit");
    assert_int_equal(kit_receipts(&kit, id), receipts);
    assert_int_equal(world_prepared_count(kit.bank[0]) + world_prepared_count(kit.bank[1]), 0);
    world_sql(kit.bank[1], "SELECT id FROM accounts WHERE id = 1 FOR UPDATE NOWAIT");
    xa_mock_reply(&broker, t, &r, xa_mock_execute(&broker, r.sql));
    assert_ok(run_and_free(t));
    assert_int_equal(broker.n_prepared + broker.n_rollbacks, 0);
    AWAIT(look_up() == TX_OUTCOME_FORGOTTEN);
}

TEST(test_it_commits_after_a_marked_database)
{
    txn *t = begin_in_both();

    assert_ok(txn_commit_last(t, "bank_a", &e));
    assert_commits_last(t, TXN_DECISION_LOGGED, 1);
}

TEST(test_it_commits_after_a_marked_remote_branch)
{
    txn *t = begin_in_both();
    char sql[WORLD_LINE_SIZE];

    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", id);
    assert_ok(txn_start_exec(t, &(struct txn_typed_statement){.resource = "bank_b", .text = sql}, 1, 0, &e));
    assert_ok(run(t));
    assert_ok(txn_commit_last(t, "bank_b", &e));
    assert_commits_last(t, TXN_COMPLETED, 2);
}

TEST(test_it_commits_after_a_pooled_branch)
{
    char conninfo[WORLD_PATH_SIZE];
    struct world_pooler pooler;

    world_pooler_open(&pooler, kit.bank[0], "pooler", "transaction", 1);
    step_close(&bank);
    step_open_pg(&bank, PQconnectdb(world_pooler_conninfo(&pooler, "app", conninfo)),
                 TX_SCRIPT_VALUE | TX_WARNINGS, true);
    assert_commits_last(begin_in_both(), TXN_COMPLETED, 1);
    world_pooler_close(&pooler);
}

TEST(test_a_reader_keeps_no_lock_for_it)
{
    txn *t = begin_in_both();
    struct step_conn reader;
    struct step_reply reply;

    step_open_mariadb(&reader, kit_connect_mariadb(world_server_port(kit.bank[1])), true);
    assert_ok(txn_enlist(t, "bank_b", reader.conn, 0, &e));
    assert_ok(run(t));
    step_work(&reader, "SELECT id FROM accounts WHERE id = 1 FOR UPDATE", &reply);
    assert_int_equal(reply.reply.kind, TX_REPLY_OK);
    assert_commits_last(t, TXN_COMPLETED, 1);
    step_close(&reader);
}

TEST(test_each_session_has_a_branch)
{
    txn *t = begin_in_broker();
    tx_conn *second;

    assert_ok(xa_conn_new(&second, &e));
    assert_ok(txn_enlist(t, "broker", second, 0, &e));
    assert_ok(run(t));
    assert_commits_last(t, TXN_COMPLETED, 0);
    assert_int_equal(broker.n_commits, 2);
    tx_conn_free(second);
}

/* Starts an instance, adds a second branch in the broker, and begins to commit. Returns that branch. */
static tx_conn *start_commit_with_second_branch(txn *t)
{
    tx_conn *second;

    start_own();
    assert_ok(xa_conn_new(&second, &e));
    assert_ok(txn_enlist(t, "broker", second, 0, &e));
    assert_ok(run(t));
    assert_ok(txn_start_commit(t, TXN_COMPLETED, &e));
    return second;
}

TEST(test_sessions_commit_one_after_the_other)
{
    txn *t = begin_in_broker();
    struct tx_request first, next;
    tx_conn *second = start_commit_with_second_branch(t);

    first = run_until(t, "commit");
    assert_ptr_equal(first.conn, session);
    assert_int_equal(txn_step(t, &next), TX_WAIT);
    xa_mock_reply(&broker, t, &first, xa_mock_execute(&broker, first.sql));
    assert_ok(run_and_free(t));
    assert_int_equal(broker.n_commits, 2);
    tx_conn_free(second);
}

/* Votes and one-phase commits */

static const struct vote {
    const char *name, *verb;
    int code, result;
} votes[] = {
    {"a lone branch commits in one phase", "onephase", XA_OK, TX_OK},
    {"a refused one-phase commit is rolled back", "onephase", XA_RBBASE, TX_EROLLBACK},
    {"a lost one-phase commit is in doubt", "onephase", XAER_RMFAIL, TX_EINDOUBT},
    {"so is one that a failover has interrupted", "onephase", XA_RBOTHER, TX_EINDOUBT},
    {"a read-only branch is left out", "prepare", XA_RDONLY, TX_OK},
    {"a vote of no rolls back", "prepare", XA_RBBASE, TX_EROLLBACK},
    {"a lost vote rolls back", "prepare", XAER_RMFAIL, TX_EROLLBACK},
};

static void check_vote(void **state)
{
    const struct vote *v = *state;
    bool has_row = strcmp(v->verb, "prepare") == 0;
    txn *t = has_row ? begin_in_both() : begin_in_broker();

    if (has_row)
        start_own();
    fail_in_commit(t, v->verb, v->code);
    assert_int_equal(run_and_free(t), v->result);
    assert_int_equal(kit_receipts(&kit, id), has_row && v->result == TX_OK);
}

TEST_ROWS(votes, check_vote);

TEST(test_a_late_prepare_is_rolled_back_after_its_program_has_ended)
{
    txn *t = begin_in_both();

    start_own();
    fail_in_commit(t, "prepare", XAER_RMFAIL);
    assert_int_equal(run_and_free(t), TX_EROLLBACK);
    await_scans(&broker, 3);
    xa_instance_stop(&own);
    tx_client_close(client);
    client = NULL;
    prepare_in_broker(gid);
    start_other(&broker);
    AWAIT(broker.n_rollbacks == 1);
}

/* Recovery */

TEST(test_the_record_outlasts_a_wrong_brokers_answer)
{
    txn *t = begin_in_both();

    start_other(&wrong_broker);
    fail_in_commit(t, "commit", XAER_RMFAIL);
    assert_ok(run_and_free(t));
    broker.finish_code = XA_RETRY;
    xa_instance_stop(&other);
    start_own();
    await_scans(&broker, 4);
    assert_int_equal(look_up(), TX_OUTCOME_COMMITTED);
    broker.finish_code = XA_OK;
    AWAIT(broker.n_commits == 1);
}

static const struct lost_end {
    const char *name, *verb;
    int other_vote, result;
} lost_ends[] = {
    {"a commit that the broker has not stored is repeated", "commit", XA_OK, TX_OK},
    {"so is a rollback", "rollback", XA_RBBASE, TX_EROLLBACK},
};

/* The broker stops listing the branch, gives no answer, and has the branch again after its restart. */
static void check_lost_end(void **state)
{
    const struct lost_end *row = *state;
    txn *t = begin_in_broker();
    struct tx_request r;
    tx_conn *second = start_commit_with_second_branch(t);

    r = run_until(t, "prepare");
    xa_mock_reply(&broker, t, &r, row->other_vote != XA_OK ? row->other_vote : xa_mock_execute(&broker, r.sql));
    r = run_until(t, row->verb);
    assert_int_equal(xa_mock_execute(&broker, r.sql), XA_OK);
    xa_mock_reply(&broker, t, &r, XAER_RMFAIL);
    assert_int_equal(run_and_free(t), row->result);
    await_scans(&broker, 4);
    broker.n_commits = broker.n_rollbacks = 0;
    prepare_in_broker(gid);
    AWAIT(broker.n_prepared == 0);
    assert_int_equal(broker.n_commits, row->result == TX_OK);
    tx_conn_free(second);
}

TEST_ROWS(lost_ends, check_lost_end);

TEST(test_the_record_stays_for_a_branch_that_an_interrupt_has_left)
{
    txn *t = begin_in_both();

    start_other(&broker);
    assert_ok(txn_start_commit(t, TXN_COMPLETED, &e));
    (void)run_until(t, "commit");
    txn_free(t);
    AWAIT(broker.n_commits == 1);
    await_scans(&broker, 2);
    assert_int_equal(look_up(), TX_OUTCOME_COMMITTED);
}

TEST(test_not_found_ends_no_branch_that_is_still_listed)
{
    txn *t = begin_in_both();

    broker.finish_code = XAER_NOTA;
    start_other(&broker);
    assert_ok(txn_start_commit(t, TXN_COMPLETED, &e));
    (void)run_until(t, "commit");
    txn_free(t);
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "a scripted");
    broker.finish_code = XA_OK;
    AWAIT(broker.n_commits == 1);
}

/* One branch is still prepared, and the other one is not found. */
TEST(test_a_broker_whose_answers_are_all_late_is_recovered)
{
    txn *t = begin_in_broker();
    struct tx_request r;
    tx_conn *second = start_commit_with_second_branch(t);

    r = run_until(t, "commit");
    broker.delay_ms = 1200;
    assert_int_equal(xa_mock_execute(&broker, r.sql), XA_OK);
    txn_free(t);
    AWAIT(broker.n_commits == 2);
    kit_await_admin(&kit, WORLD_ARGS("transactions"), 0, "No transaction");
    tx_conn_free(second);
}

TEST(test_a_branch_whose_calls_fail_holds_up_no_other)
{
    txn *t = begin_in_broker();
    tx_conn *second;

    strcpy(broker.stuck_gid, gid);
    start_own();
    assert_ok(xa_conn_new(&second, &e));
    assert_ok(txn_enlist(t, "broker", second, 0, &e));
    assert_ok(run(t));
    assert_ok(txn_start_commit(t, TXN_COMPLETED, &e));
    (void)run_until(t, "commit");
    txn_free(t);
    AWAIT(broker.n_commits == 1);
    xa_instance_stop(&own);
    *broker.stuck_gid = '\0';
    start_own();
    AWAIT(broker.n_commits == 2);
    tx_conn_free(second);
}

TEST(test_only_the_named_server_ends_a_branch)
{
    txn *t = begin_in_both();
    struct tx_request r;

    broker.identity = "right";
    wrong_broker.identity = "wrong";
    start_own();
    assert_ok(txn_start_commit(t, TXN_COMPLETED, &e));
    broker.finish_code = XA_RETRY;
    r = run_until(t, "commit");
    xa_instance_stop(&own);
    start_other(&wrong_broker);
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0,
                    "prepared on the broker right, but this instance reaches wrong");
    xa_mock_reply(&broker, t, &r, XAER_RMFAIL);
    broker.finish_code = XA_OK;
    start_own();
    assert_ok(run_and_free(t));
    assert_int_equal(broker.n_commits, 1);
}

TEST(test_a_second_server_takes_no_commit)
{
    txn *t = begin_in_both();

    broker.identity = "second";
    wrong_broker.identity = "first";
    start_other(&wrong_broker);
    assert_ok(txn_start_commit(t, TXN_COMPLETED, &e));
    assert_int_equal(run_and_free(t), TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "another server (second)"));
    assert_int_equal(broker.n_rollbacks, 1);
}

TEST(test_a_forgotten_branch_waits_for_the_operator)
{
    assert_commits_last(begin_in_both(), TXN_COMPLETED, 1);
    prepare_in_broker(gid);
    prepare_in_broker("assent-0123456789abcdef-1-1-0123456789abcdef-1");
    await_scans(&broker, 6);
    assert_int_equal(broker.n_prepared, 2);
    kit_await_admin(&kit, WORLD_ARGS("resolve", id, "commit", "--yes"), 0, "commit");
    AWAIT(broker.n_commits == 2);
    assert_int_equal(broker.n_prepared, 1);
}

TEST(test_a_heuristic_outcome_is_logged_before_it_is_forgotten)
{
    txn *t = begin_in_both();

    start_own();
    broker.finish_code = XA_HEURRB;
    fail_in_commit(t, "commit", XA_HEURRB);
    assert_int_equal(run_and_free(t), TX_EHEURISTIC);
    AWAIT(broker.n_forgets == 1);
    kit_await_admin(&kit, WORLD_ARGS("forget", id, "--yes"), 0, "");
}

TEST(test_a_heuristic_outcome_that_fits_is_a_success)
{
    txn *t = begin_in_both();

    start_own();
    broker.finish_code = XA_HEURCOM;
    fail_in_commit(t, "commit", XA_HEURCOM);
    assert_ok(run_and_free(t));
    assert_int_equal(broker.n_forgets, 1);
}

TEST(test_more_branches_than_fit_into_a_message_are_recovered)
{
    tx_client *hasty = kit_open_client(kit.world, (struct tx_client_options){.transaction_timeout_ms = 500});
    txn *t = kit_begin(hasty);
    struct txid txid;

    assert_true(txid_parse(txn_id(t), &txid));
    for (unsigned i = 0; i < XA_MOCK_BRANCHES; i++) {
        txid.sequence++;
        gid_format(&txid, 1, gid);
        prepare_in_broker(gid);
    }
    start_other(&broker);
    AWAIT(broker.n_rollbacks == XA_MOCK_BRANCHES);
    txn_free(t);
    tx_client_close(hasty);
}

/* Refusals */

static void assert_refused(tx_client *c, const char *resource, int code, const char *remedy)
{
    assert_int_equal(xa_instance_start(&own, c, resource, &broker, &e), code);
    assert_non_null(strstr(e.msg, remedy));
}

TEST(test_an_instance_needs_its_rights_and_a_free_name)
{
    tx_client *plain = open_client_as("client");

    assert_refused(plain, "broker", TX_EDENIED, "txadmin key add NAME client,agent KEY broker");
    assert_refused(client, "bank_a", TX_EREFUSED, "give the broker another name");
    assert_refused(client, "a broker", TX_EINVAL, "a-z");
    tx_client_close(plain);
}
