/* test_calls: calls to services. bank_a is PostgreSQL, and bank_b MariaDB or MySQL. */
#include <pthread.h>
#include <signal.h>

#include "libtx/txn/join.h"
#include "tests/e2e/commit/services/call_parties.h"

static void assert_join_fails(const char *context, const char *callers, int code, const char *part)
{
    txn *t;

    assert_result(txn_join(service, context, callers, &t, &e), code, part);
    assert_non_null(txn_vote_text(t));
    txn_free(t);
    assert_ok(txn_start_join(service, context, callers, &t, &e));
    assert_result(step_run(t, &e), code, part);
    assert_non_null(txn_vote_text(t));
    txn_free(t);
}

KIT(.mariadb = true, .redis = true);
SUITE(.set_up = set_up, .tear_down = tear_down);

/* The commit */

TEST(test_commits_in_both_directions)
{
    for (int bank = 0; bank < 2; bank++) {
        txn *t = kit_begin(caller);

        (void)write_receipt(t, 1 - bank, bank == 0 ? "a" : "b");
        call_and_accept(t, bank, bank == 0 ? "a" : "b");
        assert_int_equal(world_prepared_count(kit.bank[bank]), 1);
        (void)assert_commit(t, TX_OK, "");
        assert_int_equal(kit_receipts(&kit, bank == 0 ? "a" : "b"), 2);
    }
}

TEST(test_blocking_calls)
{
    PGconn *pg = kit_connect(&kit, 0);
    MYSQL *mariadb = kit_connect_mariadb(world_server_port(kit.bank[1]));
    txn *t = kit_begin(caller), *joined;
    tx_call *c = call(t);

    assert_ok(txn_join(service, tx_call_context(c), "shop,client", &joined, &e));
    assert_string_equal(txn_id(joined), txn_id(t));
    kit_enlist(joined, "bank_a", pg);
    assert_ok(txn_enlist_mariadb(joined, "bank_b", mariadb, &e));
    kit_exec(pg, "INSERT INTO receipts VALUES ('r')");
    assert_int_equal(mysql_query(mariadb, "INSERT INTO receipts VALUES ('r')"), 0);
    assert_null(txn_vote_text(joined));
    assert_result(txn_commit(joined, TXN_COMPLETED, &e), TX_EINVAL, "its caller decides");
    assert_result(txn_vote(t, &e), TX_EINVAL, "only a joined transaction");
    assert_ok(txn_vote(joined, &e));
    assert_ok(txn_accept(c, txn_vote_text(joined), &e));
    txn_free(joined);
    kit_assert_usable(pg);
    assert_int_equal(mysql_query(mariadb, "DO 1") == 0, world_is_mysql());
    assert_int_equal(kit_receipts(&kit, "r"), 0);
    kit_commit(t, TXN_COMPLETED);
    assert_int_equal(kit_receipts(&kit, "r"), 2);
    PQfinish(pg);
    mysql_close(mariadb);
}

TEST(test_service_may_end_after_its_vote)
{
    txn *t = kit_begin(caller);

    call_and_accept(t, 0, "a");
    call_and_accept(t, 1, "b");
    close_conns();
    tx_client_close(service);
    service = NULL;
    assert_ok(txn_commit(t, TXN_DECISION_LOGGED, &e));
    txn_free(t);
    assert_receipts("a", "b");
}

TEST(test_rollback_undoes_the_service)
{
    txn *t = kit_begin(caller);

    call_and_accept(t, 0, "a");
    call_and_accept(t, 1, "b");
    txn_free(t);
    assert_receipts("", "");
}

TEST(test_readers_prepare_nothing)
{
    txn *t = kit_begin(caller), *joined;
    tx_call *c = call(t);
    char vote[VOTE_SIZE];

    joined = start_join(c);
    for (int bank = 0; bank < 2; bank++)
        execute(enlist(joined, bank), "SELECT count(*) FROM accounts");
    assert_ok(txn_accept(c, vote_yes(joined, vote), &e));
    assert_int_equal(world_prepared_count(kit.bank[0]) + world_prepared_count(kit.bank[1]), 0);
    (void)write_receipt(t, 0, "a");
    (void)assert_commit(t, TX_OK, "");
    assert_receipts("a", "");
}

TEST(test_nested_calls_share_resources)
{
    txn *t = kit_begin(caller), *joined;
    tx_call *c = call(t);
    char vote[VOTE_SIZE];

    (void)write_receipt(t, 0, "1");
    joined = start_join(c);
    (void)write_receipt(joined, 0, "2");
    call_and_accept(joined, 0, "3");
    call_and_accept(joined, 1, "4");
    call_and_accept(t, 1, "5");
    assert_ok(txn_accept(c, vote_yes(joined, vote), &e));
    (void)assert_commit(t, TX_OK, "");
    assert_receipts("1 2 3", "4 5");
}

/* Returns NULL after a failure, because a thread cannot assert. */
static void *call_in_thread(void *t)
{
    PGconn *pg = world_server_connect(kit.bank[0], "app");
    txn *joined = NULL;
    tx_call *c;
    bool ok = txn_call(t, "stock", &c, NULL) == TX_OK &&
              txn_join(service, tx_call_context(c), NULL, &joined, NULL) == TX_OK &&
              txn_enlist_pg(joined, "bank_a", pg, NULL) == TX_OK;

    PQclear(PQexec(pg, "INSERT INTO receipts VALUES (pg_backend_pid())"));
    ok = ok && txn_vote(joined, NULL) == TX_OK && txn_accept(c, txn_vote_text(joined), NULL) == TX_OK;
    txn_free(joined);
    PQfinish(pg);
    return ok ? t : NULL;
}

TEST(test_calls_at_the_same_time)
{
    txn *t = kit_begin(caller);
    pthread_t threads[8];
    void *result;

    for (size_t i = 0; i < 8; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, call_in_thread, t), 0);
    (void)write_receipt(t, 1, "b");
    for (size_t i = 0; i < 8; i++) {
        assert_int_equal(pthread_join(threads[i], &result), 0);
        assert_non_null(result);
    }
    (void)assert_commit(t, TX_OK, "");
    assert_int_equal(world_sql_number(kit.bank[0], "SELECT count(*) FROM receipts"), 8);
}

/* Redis and other remote branches */

static txn *queue_job(tx_call *c, int last)
{
    const struct txn_statement statements[] = {
        {"jobs", "RPUSH", 2, (const char *const[]){"queue", "job"}, NULL},
        {"bank_a", "INSERT INTO receipts VALUES ('a')", 0, NULL, NULL}};
    txn *joined = start_join(c);

    (void)write_receipt(joined, 1, "b");
    assert_ok(txn_exec_all(joined, statements, 2, last, &e));
    return joined;
}

TEST(test_job_waits_for_the_data)
{
    txn *t = kit_begin(caller);
    tx_call *c = call(t);
    char vote[VOTE_SIZE];

    assert_ok(txn_accept(c, vote_yes(queue_job(c, 0), vote), &e));
    world_process_signal(kit.agent[1], SIGSTOP);
    assert_ok(txn_commit(t, TXN_DECISION_LOGGED, &e));
    txn_free(t);
    while (kit_receipts(&kit, "a") == 0)
        world_sleep_ms(10);
    assert_int_equal(world_redis_number(kit.redis, "LLEN queue"), 0);
    world_process_signal(kit.agent[1], SIGCONT);
    assert_receipts("a", "b");
    assert_int_equal(world_redis_number(kit.redis, "LLEN queue"), 1);
}

TEST(test_kept_branch_does_not_overtake_a_lower_rank)
{
    txn *t = kit_begin(caller), *joined;

    call_and_accept(t, 0, "a");
    joined = vote_and_keep(t, "b", 0, true);
    world_process_signal(kit.agent[0], SIGSTOP);
    assert_ok(txn_start_commit(t, TXN_DECISION_LOGGED, &e));
    (void)txn_step(t, &(struct tx_request){0});
    finish_kept(joined);
    assert_int_equal(world_prepared_count(kit.bank[1]), 1);
    world_process_signal(kit.agent[0], SIGCONT);
    assert_ok(step_run(t, &e));
    txn_free(t);
    assert_receipts("a", "b");
}

TEST(test_job_outlives_its_service)
{
    txn *t = kit_begin(caller);
    tx_call *c = call(t);
    char vote[VOTE_SIZE];

    assert_ok(txn_accept(c, vote_yes(queue_job(c, 0), vote), &e));
    close_conns();
    tx_client_close(service);
    service = NULL;
    (void)assert_commit(t, TX_OK, "");
    assert_receipts("a", "b");
    assert_int_equal(world_redis_number(kit.redis, "LLEN queue"), 1);
}

TEST(test_early_votes_follow_the_decision)
{
    for (int commits = 0; commits < 2; commits++) {
        txn *t = kit_begin(caller);
        tx_call *c = call(t);
        char vote[VOTE_SIZE];

        assert_ok(txn_accept(c, vote_yes(queue_job(c, 1), vote), &e));
        if (commits)
            assert_ok(txn_commit(t, TXN_COMPLETED, &e));
        txn_free(t);
        assert_receipts(commits ? "a" : "", commits ? "b" : "");
        assert_int_equal(world_redis_number(kit.redis, "LLEN queue"), commits);
    }
}

TEST(test_joined_refuses_locks_and_exports)
{
    txn *t = kit_begin(caller), *joined;
    char context[TXN_CONTEXT_SIZE];

    assert_ok(txn_join(service, tx_call_context(call(t)), NULL, &joined, &e));
    assert_result(txn_export(joined, "stock", context, &e), TX_EREFUSED, "cannot export");
    txn_free(joined);
    assert_ok(txn_join(service, tx_call_context(call(t)), NULL, &joined, &e));
    assert_result(txn_lock(joined, "l", TX_LOCK_EXCLUSIVE, 0, &e), TX_EREFUSED, "cannot use a named lock");
    assert_result(txn_vote(joined, &e), TX_EROLLBACK, "cannot use a named lock");
    txn_free(joined);
    txn_free(t);
}

/* Calls without an accepted vote */

TEST(test_open_call_forbids_the_commit)
{
    txn *t = kit_begin(caller);

    (void)write_receipt(t, 0, "a");
    (void)call(t);
    assert_false(assert_commit(t, TX_EROLLBACK, "the call to stock has no accepted vote"));
    assert_receipts("", "");
}

TEST(test_vote_fits_only_its_call)
{
    txn *t = kit_begin(caller);
    tx_call *c = call(t), *others[2] = {call(t), call(t)};
    char vote[VOTE_SIZE];

    assert_ok(txn_accept(c, serve(c, 0, "a", vote), &e));
    assert_result(txn_accept(others[0], vote, &e), TX_EPROTO, "answers another call");
    vote[strlen(vote) - 8] = '\0';
    assert_result(txn_accept(others[1], vote, &e), TX_EPROTO, "damaged");
    (void)assert_commit(t, TX_EROLLBACK, "answers another call");
    assert_receipts("", "");
}

TEST(test_refusal_has_its_cause)
{
    const struct tx_cause given = {"bank_a", "40001", 0, 1};
    txn *t = kit_begin(caller), *joined;
    tx_call *c = call(t);
    struct tx_cause cause;
    char vote[VOTE_SIZE];

    joined = start_join(c);
    (void)write_receipt(joined, 0, "a");
    call_and_accept(joined, 1, "b");
    txn_refuse(joined, "out of stock", &given, sizeof given);
    roll_back(joined);
    assert_result(txn_accept(c, take_vote(joined, vote), &e), TX_EROLLBACK, "service stock: out of stock");
    tx_call_cause(c, &cause, sizeof cause);
    assert_string_equal(cause.resource, "bank_a");
    assert_string_equal(cause.sqlstate, "40001");
    assert_true(assert_commit(t, TX_EROLLBACK, "out of stock"));
    assert_receipts("", "");
}

TEST(test_failed_prepare_is_a_refusal)
{
    txn *t = kit_begin(caller), *joined;
    tx_call *c = call(t);
    struct tx_cause cause;
    char vote[VOTE_SIZE];

    joined = start_join(c);
    (void)write_receipt(joined, 1, "b");
    execute(write_receipt(joined, 0, "a"), "NOTIFY somebody");
    assert_ok(txn_start_vote(joined, &e));
    assert_result(step_run(joined, &e), TX_EROLLBACK, "NOTIFY");
    assert_result(txn_accept(c, take_vote(joined, vote), &e), TX_EROLLBACK, "service stock: bank_a");
    tx_call_cause(c, &cause, sizeof cause);
    assert_string_equal(cause.sqlstate, "0A000");
    assert_false(assert_commit(t, TX_EROLLBACK, "NOTIFY"));
    assert_receipts("", "");
}

TEST(test_service_that_commits_by_itself_is_reported)
{
    txn *t = kit_begin(caller), *joined;
    tx_call *c = call(t);
    char vote[VOTE_SIZE];

    joined = start_join(c);
    execute(write_receipt(joined, 0, "a"), "COMMIT");
    assert_ok(txn_start_vote(joined, &e));
    assert_result(step_run(joined, &e), TX_EHEURISTIC, "COMMIT was sent");
    assert_result(txn_accept(c, take_vote(joined, vote), &e), TX_EHEURISTIC, "COMMIT was sent");
    assert_false(assert_commit(t, TX_EHEURISTIC, "service stock"));
}

TEST(test_limit_of_calls)
{
    txn *t = kit_begin(caller), *joined;
    tx_call *c;

    assert_result(txn_call(t, "no name", &c, &e), TX_EINVAL, "write 1 to 63");
    assert_result(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK, "write 1 to 63");
    txn_free(t);
    t = kit_begin(caller);
    for (int i = 0; i < CALL_LIMIT; i++) {
        c = call(t);
        assert_ok(txn_join(service, tx_call_context(c), NULL, &joined, &e));
        assert_ok(txn_vote(joined, &e));
        assert_ok(txn_accept(c, txn_vote_text(joined), &e));
        txn_free(joined);
    }
    assert_result(txn_call(t, "stock", &c, &e), TX_EREFUSED, "at most 256 calls");
    assert_result(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK, "at most 256 calls");
    assert_result(txn_call(t, "stock", &c, &e), TX_EINVAL, "not open");
    txn_free(t);
}

/* A join that does not end normally */

TEST(test_waiting_join_can_be_interrupted_or_freed)
{
    txn *t = kit_begin(caller), *joined[2];
    tx_call *calls[2] = {call(t), call(t)};
    struct tx_request request;
    char vote[VOTE_SIZE];

    call_and_accept(t, 0, "a");
    world_process_signal(kit.coordinator, SIGSTOP);
    for (int i = 0; i < 2; i++) {
        joined[i] = start_join(calls[i]);
        assert_int_equal(txn_step(joined[i], &request), TX_WAIT);
    }
    txn_interrupt(joined[0]);
    assert_result(step_run(joined[0], &e), TX_EROLLBACK, "interrupted");
    txn_free(joined[1]);
    world_process_signal(kit.coordinator, SIGCONT);
    assert_result(txn_accept(calls[0], take_vote(joined[0], vote), &e), TX_EROLLBACK, "interrupted");
    assert_false(assert_commit(t, TX_EROLLBACK, "interrupted"));
    assert_receipts("", "");
}

/* Duplicate, late and foreign requests */

TEST(test_duplicate_is_refused)
{
    txn *t = kit_begin(caller), *joined;
    tx_call *c = call(t);
    char vote[VOTE_SIZE], context[CALL_CONTEXT_SIZE];

    assert_ok(txn_accept(c, serve(c, 0, "a", vote), &e));
    strcpy(context, tx_call_context(c));
    assert_join_fails(context, NULL, TX_EREFUSED, "duplicate");
    (void)assert_commit(t, TX_OK, "");
    assert_join_fails(context, NULL, TX_EREFUSED, "");

    t = kit_begin(caller);
    c = call(t);
    (void)serve(c, 1, "b", vote);
    assert_int_equal(txn_join(service, tx_call_context(c), NULL, &joined, &e), TX_EREFUSED);
    assert_result(txn_accept(c, take_vote(joined, vote), &e), TX_EROLLBACK, "duplicate");
    assert_true(assert_commit(t, TX_EROLLBACK, "duplicate"));
    assert_receipts("a", "");
}

TEST(test_late_request_changes_nothing)
{
    txn *t = kit_begin(caller), *slow = start_join(call(t));
    tx_call *c = call(t);
    char vote[VOTE_SIZE];

    (void)write_receipt(slow, 0, "a");
    roll_back(t);
    assert_join_fails(tx_call_context(c), NULL, TX_EREFUSED, "");
    assert_ok(txn_start_vote(slow, &e));
    (void)step_run(slow, &e); /* It refuses if it has taken long enough to ask the leader. */
    (void)take_vote(slow, vote);
    assert_result(txn_accept(c, vote, &e), TX_EINVAL, "not open");
    txn_free(t);
    assert_receipts("", "");
}

TEST(test_context_expires)
{
    tx_client *hasty = kit_open_client(kit.world, (struct tx_client_options){.transaction_timeout_ms = 100});
    txn *t = kit_begin(hasty);
    tx_call *c = call(t);

    world_sleep_ms(150);
    assert_join_fails(tx_call_context(c), NULL, TX_EREFUSED, "time");
    txn_free(t);
    tx_client_close(hasty);
}

/* A refused context is not used up, and does not harm its transaction. */
TEST(test_only_the_signed_context_joins)
{
    txn *t = kit_begin(caller), *own = kit_begin(service);
    tx_call *c = call(t);
    char text[CALL_CONTEXT_SIZE], vote[VOTE_SIZE], path[WORLD_PATH_SIZE];
    struct call_context real, forged;
    struct identity key;

    assert_join_fails("assent-call1:", NULL, TX_EPROTO, "no context");
    assert_join_fails(tx_call_context(c), "shop", TX_EDENIED, "client");
    assert_true(call_context_parse(tx_call_context(c), &real));
    forged = real;
    forged.call++;
    call_context_format(&forged, text);
    assert_join_fails(text, NULL, TX_EDENIED, "");
    forged.id.group++;
    call_context_format(&forged, text);
    assert_join_fails(text, NULL, TX_EDENIED, "group");

    /* A client of the group signs a call in a transaction that it has not joined. */
    assert_true(call_context_parse(tx_call_context(call(own)), &forged));
    assert_ok(identity_load(&key, world_identity(kit.world, "service", path), &e));
    forged.id = real.id;
    call_context_sign(&forged, key.secret_key);
    call_context_format(&forged, text);
    assert_join_fails(text, NULL, TX_EREFUSED, "");
    txn_free(own);

    assert_ok(txn_accept(c, serve(c, 0, "a", vote), &e));
    (void)assert_commit(t, TX_OK, "");
    assert_receipts("a", "");
}

/* Poolers, and a caller that dies */

SUITE(.set_up = set_up, .tear_down = tear_down);
KIT(.agent_flags = WORLD_ARGS("--scan_interval", "10s")); /* no scan comes first */

/* The argument is bank_a's conninfo. It plays the service too. */
static int run_caller(int argc, char **argv)
{
    const struct tx_client_options options = {.session_timeout_ms = 1000};
    txn *t, *joined;
    tx_call *c;
    PGconn *pg = PQconnectdb(argv[argc - 1]);

    if (tx_client_open(&caller, &options, &e) != TX_OK || txn_begin(caller, &t, &e) != TX_OK ||
        txn_call(t, "stock", &c, &e) != TX_OK ||
        txn_join(caller, tx_call_context(c), NULL, &joined, &e) != TX_OK ||
        txn_enlist_pg(joined, "bank_a", pg, &e) != TX_OK)
        return 1;
    PQclear(PQexec(pg, "INSERT INTO receipts VALUES ('1')"));
    if (txn_vote(joined, &e) != TX_OK || txn_accept(c, txn_vote_text(joined), &e) != TX_OK)
        return 1;
    txn_free(joined);
    if (txn_enlist_pg(t, "bank_a", pg, &e) != TX_OK)
        return 1;
    PQclear(PQexec(pg, "INSERT INTO receipts VALUES ('2')"));
    return txn_commit(t, TXN_COMPLETED, &e) != TX_OK;
}
CLIENT("caller", run_caller);

TEST(test_caller_dies_after_the_decision)
{
    char conninfo[WORLD_PATH_SIZE];

    world_server_conninfo(kit.bank[0], "app", conninfo);
    kit_await_crash(world_client_start(kit.world, "caller", "ASSENT_CRASH=client.decided=kill",
                                       WORLD_ARGS("caller", conninfo)),
                    "client.decided");
    assert_receipts("1 2", "");
}

static PGconn *write_through(const struct world_pooler poolers[2], txn *t, int bank, const char *sql)
{
    char conninfo[WORLD_PATH_SIZE];
    PGconn *pg = PQconnectdb(world_pooler_conninfo(&poolers[bank], "app", conninfo));

    kit_enlist(t, banks[bank], pg);
    kit_exec(pg, sql);
    return pg;
}

/* In the first round, a branch of the caller fails to prepare. The ABORT must list the service's branch. */
TEST(test_both_sides_behind_a_pooler)
{
    struct world_pooler poolers[2];

    world_pooler_open(&poolers[0], kit.bank[0], "pooler_a", "transaction", 1);
    world_pooler_open(&poolers[1], kit.bank[1], "pooler_b", "transaction", 1);
    for (int commits = 0; commits < 2; commits++) {
        txn *t = kit_begin(caller), *joined;
        tx_call *c = call(t);
        PGconn *pg, *other;

        assert_ok(txn_join(service, tx_call_context(c), NULL, &joined, &e));
        pg = write_through(poolers, joined, 0, "INSERT INTO receipts VALUES ('1')");
        assert_ok(txn_vote(joined, &e));
        assert_ok(txn_accept(c, txn_vote_text(joined), &e));
        txn_free(joined);
        PQfinish(pg);
        pg = write_through(poolers, t, 0, "INSERT INTO receipts VALUES ('2')");
        other = write_through(poolers, t, 1, "INSERT INTO receipts VALUES ('3')");
        if (!commits) {
            kit_exec(other, "NOTIFY somebody");
            world_process_signal(kit.agent[0], SIGSTOP); /* the ABORT stays, and no scan adds to it */
        }
        assert_result(txn_commit(t, TXN_COMPLETED, &e), commits ? TX_OK : TX_EROLLBACK, "NOTIFY");
        if (!commits)
            kit_assert_admin(&kit, WORLD_ARGS("show", txn_id(t)), 0, "stock");
        world_process_signal(kit.agent[0], SIGCONT);
        txn_free(t);
        PQfinish(pg);
        PQfinish(other);
        assert_receipts(commits ? "1 2" : "", commits ? "3" : "");
    }
    world_pooler_close(&poolers[0]);
    world_pooler_close(&poolers[1]);
}

/* A change of leaders */

SUITE(.set_up = set_up, .tear_down = tear_down);
KIT(.nodes = 3, .mariadb = true);

/* The new leader does not know the first join, and admits the duplicate. */
TEST(test_unlisted_duplicate_is_rolled_back)
{
    txn *t = kit_begin(caller), *duplicates[2];
    tx_call *calls[2] = {call(t), call(t)};
    char votes[2][VOTE_SIZE], unused[VOTE_SIZE];

    for (int bank = 0; bank < 2; bank++)
        (void)serve(calls[bank], bank, "first", votes[bank]);
    world_process_kill(kit.node[kit_await_group(&kit)]);
    for (int bank = 0; bank < 2; bank++) {
        duplicates[bank] = start_join(calls[bank]);
        (void)write_receipt(duplicates[bank], bank, "second");
        assert_ok(txn_accept(calls[bank], votes[bank], &e));
    }
    (void)vote_yes(duplicates[0], unused);
    /* A stopped agent keeps the COMMIT in the ledger, while the other one's scan discovers a duplicate. */
    world_process_signal(kit.agent[1], SIGSTOP);
    assert_ok(txn_commit(t, TXN_DECISION_LOGGED, &e));
    duplicates[1]->join->has_asked = true; /* on a slow machine it would ask the leader, and not prepare */
    (void)vote_yes(duplicates[1], unused);
    while (world_prepared_count(kit.bank[0]) > 0)
        world_sleep_ms(20);
    world_process_signal(kit.agent[1], SIGCONT);
    txn_free(t);
    assert_receipts("first", "first");
}

TEST(test_new_leader_has_agents_finish_a_kept_branch)
{
    txn *t = kit_begin(caller), *joined = vote_and_keep(t, "b", 0, false);

    assert_int_equal(tx_conn_is_kept(conns[0].conn), !world_is_mysql());
    world_process_kill(kit.node[kit_await_group(&kit)]);
    finish_kept(joined);
    assert_int_equal(conns[0].mariadb != NULL, world_is_mysql());
    (void)assert_commit(t, TX_OK, "");
    assert_receipts("", "b");
}
