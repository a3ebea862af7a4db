/* test_admin: txadmin's output, actions, refusals and exit codes for a stuck transaction, a branch that was
 * finished by hand, and faulty resources. */
#include <cjson/cJSON.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/lib/kits/banks_kit.h"

/* The exit codes from txadmin's manual page. */
enum { DONE, REFUSED, USAGE, FINDINGS, SILENCE };

/* Helpers */

/* Runs txadmin, and expects this exit code and each of `words` (separated by "|") in its output. */
static void assert_admin(const char *const *args, int code, const char *words)
{
    struct world_output o = world_admin(kit.world, args);
    char copy[256], *rest = copy, *word;

    snprintf(copy, sizeof copy, "%s", words);
    if (o.code != code)
        fail_msg("txadmin %s ended with %d: %s%s", args[0], o.code, o.text, o.error);
    while ((word = strsep(&rest, "|")) != NULL) {
        if (strstr(o.text, word) == NULL && strstr(o.error, word) == NULL)
            fail_msg("txadmin %s does not say \"%s\": %s%s", args[0], word, o.text, o.error);
    }
    world_output_release(&o);
}

/* Returns whether txadmin's --json output, without formatting, contains `text`. */
static bool json_has(const char *const *args, const char *text)
{
    cJSON *json = world_admin_json(kit.world, args, NULL);
    char *line = cJSON_PrintUnformatted(json);
    bool has = strstr(line, text) != NULL;

    free(line);
    cJSON_Delete(json);
    return has;
}

struct expected {
    const char *const *args;
    const char *text;
};

static bool appears(void *arg)
{
    const struct expected *e = arg;

    return json_has(e->args, e->text);
}

static bool disappears(void *arg)
{
    return !appears(arg);
}

static void await_json(const char *const *args, const char *text)
{
    struct expected e = {args, text};

    if (!world_wait(KIT_SETTLE_MS, appears, &e))
        fail_msg("txadmin %s never has %s", args[0], text);
}

/* Runs a transfer whose client dies at the crash point in `env`. Its session stays open. */
static void leave_stuck(const char *env, char id[KIT_ID_SIZE])
{
    static struct kit_account account;
    struct world_process *client = kit_start_patient(&kit, env);

    account.n = 0;
    kit_hear(client, &account, KIT_SETTLE_MS);
    assert_int_equal(world_process_wait(client, KIT_SETTLE_MS), -SIGKILL);
    assert_int_equal(account.n, 1);
    snprintf(id, KIT_ID_SIZE, "%s", account.results[0].id);
}

/* Leaves an undecided transaction with two prepared branches, and waits until both agents report it. */
static void leave_in_doubt(char id[KIT_ID_SIZE])
{
    leave_stuck("ASSENT_CRASH=client.all_prepared=kill", id);
    await_json(WORLD_ARGS("transactions", "--in-doubt", "--resource", "bank_a"), id);
    await_json(WORLD_ARGS("transactions", "--in-doubt", "--resource", "bank_b"), id);
}

/* An operator's decision counts as a heuristic outcome, so it stays listed until `txadmin forget`. */
static void forget(const char *id)
{
    struct expected e = {WORLD_ARGS("transactions"), id};

    await_json(WORLD_ARGS("show", id), "\"state\":\"heuristic\"");
    kit_await_admin(&kit, WORLD_ARGS("forget", id, "--yes"), DONE, "");
    assert_true(world_wait(KIT_SETTLE_MS, disappears, &e));
}

KIT();

/* Inspecting a group */

TEST(test_looking_at_a_quiet_group)
{
    assert_admin(WORLD_ARGS("status"), DONE, "leader|Group|Resources");
    assert_admin(WORLD_ARGS("resources"), DONE, "bank_a|bank_b|agent_a|agent_b");
    assert_admin(WORLD_ARGS("sessions"), DONE, "");
    assert_admin(WORLD_ARGS("transactions"), DONE, "");
    assert_true(json_has(WORLD_ARGS("status"), "\"ok\":true"));
    assert_true(json_has(WORLD_ARGS("resources"), "\"bank_a\""));
    assert_true(json_has(WORLD_ARGS("sessions"), "\"sessions\":["));
    assert_true(json_has(WORLD_ARGS("transactions"), "\"transactions\":["));
    assert_admin(WORLD_ARGS("doctor"), DONE, "bank_a|bank_b");
}

TEST(test_a_session_is_shown)
{
    tx_client *client = kit_client(&kit);

    assert_true(json_has(WORLD_ARGS("sessions"), "\"test\""));
    assert_admin(WORLD_ARGS("sessions"), DONE, "test");
    tx_client_close(client);
}

TEST(test_usage)
{
    assert_admin(WORLD_ARGS("--no-such-option", "status"), USAGE, "no-such-option");
    assert_admin(WORLD_ARGS("dance"), USAGE, "dance");
    assert_admin(WORLD_ARGS("show"), USAGE, "show ID");
    assert_admin(WORLD_ARGS("resolve", "0000000000000001-1-1-0000000000000001", "perhaps"), USAGE, "perhaps");
    assert_admin(WORLD_ARGS("resolve"), USAGE, "rollback]");
    assert_admin(WORLD_ARGS("resolve", "ABCDEF", "ROLLBACK", "--yes"), REFUSED, "ends with \"abcdef\"");
    assert_admin(WORLD_ARGS("resolve", "ABCDEF", "COMMIT", "--yes"), REFUSED, "ends with \"abcdef\"");
    assert_admin(WORLD_ARGS("forget", "no id"), USAGE, "no id|not a transaction's id");
    assert_admin(WORLD_ARGS("forget", "foo"), USAGE, "foo");
    assert_admin(WORLD_ARGS("help"), DONE, "node list|form|add|...\n");
    assert_admin(WORLD_ARGS("--coordinators", "tcp://127.0.0.1:1", "--timeout", "300ms", "status"), SILENCE,
                 "127.0.0.1:1");
}

/* A backup must not replace a special file, such as a device or a pipe. */
TEST(test_a_backup_replaces_files_alone)
{
    char path[WORLD_PATH_SIZE];
    struct stat st;

    snprintf(path, sizeof path, "%s/pipe", world_dir(kit.world));
    assert_int_equal(mkfifo(path, 0600), 0);
    assert_admin(WORLD_ARGS("backup", path), USAGE, "is not a file");
    assert_int_equal(stat(path, &st), 0);
    assert_true(S_ISFIFO(st.st_mode));
}

TEST(test_operands_that_were_meant_otherwise)
{
    char *before = getcwd(NULL, 0);
    struct world_output o;

    assert_admin(WORLD_ARGS("setup", "--group", "a", "b", "c"), USAGE, "--group m1,m2,m3");
    assert_admin(WORLD_ARGS("setup", "--group", "a,", "b,", "c"), USAGE, "--group m1,m2,m3");
    assert_admin(WORLD_ARGS("setup", "--group", "a,b,c", "bank"), USAGE, "--database 'NAME");
    assert_int_equal(chdir(world_dir(kit.world)), 0);
    o = world_admin(kit.world, WORLD_ARGS("backup", "list"));
    assert_int_equal(o.code, DONE);
    assert_non_null(strstr(o.error, "backup has no verb \"list\""));
    world_output_release(&o);
    assert_int_equal(unlink("list"), 0);
    assert_int_equal(chdir(before), 0);
    free(before);
}

/* An empty name, as from an unset shell variable, fails only when the finished file gets its name. */
TEST(test_a_backup_names_why_it_failed)
{
    char *before = getcwd(NULL, 0);

    assert_int_equal(chdir(world_dir(kit.world)), 0);
    assert_admin(WORLD_ARGS("backup", ""), REFUSED, "cannot rename \".part\" to \"\": No such file");
    assert_int_equal(access(".part", F_OK), -1);
    assert_int_equal(chdir(before), 0);
    free(before);
}

TEST(test_a_failure_is_json_too)
{
    int code;
    cJSON *answer = world_admin_json(
        kit.world, WORLD_ARGS("--coordinators", "tcp://127.0.0.1:1", "--timeout", "300ms", "status"), &code);

    assert_int_equal(code, SILENCE);
    assert_true(cJSON_IsFalse(cJSON_GetObjectItem(answer, "ok")));
    assert_true(cJSON_GetNumberValue(cJSON_GetObjectItem(answer, "code")) == (int)TX_EUNREACHABLE);
    assert_non_null(strstr(cJSON_GetStringValue(cJSON_GetObjectItem(answer, "error")), "127.0.0.1:1"));
    cJSON_Delete(answer);
    answer = world_admin_json(kit.world, WORLD_ARGS("transactions", "--limit", "5"), &code);
    assert_int_equal(code, DONE);
    cJSON_Delete(answer);
}

/* A transaction in doubt */

TEST(test_a_stuck_transaction_is_shown)
{
    PGconn *blocked = kit_connect(&kit, 0);
    char id[KIT_ID_SIZE];

    leave_in_doubt(id);
    assert_admin(WORLD_ARGS("transactions"), DONE, id);
    assert_admin(WORLD_ARGS("transactions", "--in-doubt"), DONE, id);
    assert_false(json_has(WORLD_ARGS("transactions", "--older", "30min"), id));
    assert_false(json_has(WORLD_ARGS("transactions", "--resource", "bank_z"), id));
    kit_exec(blocked, "SET application_name = 'the blocked one'");
    assert_int_equal(
        PQsendQuery(blocked, "UPDATE accounts /*\n\t\x1b[2J\"*/ SET balance = balance WHERE id = 1"), 1);
    await_json(WORLD_ARGS("show", id), "the blocked one");
    assert_admin(WORLD_ARGS("show", id), DONE,
                 "in doubt|kit|bank_a|bank_b|accounts|the blocked one|accounts /*   [2J\"*/ SET");
    assert_admin(WORLD_ARGS("resolve", id, "abort", "--yes"), DONE, "abort");
    PQclear(PQgetResult(blocked));
    PQclear(PQgetResult(blocked));
    kit_assert_usable(blocked);
    PQfinish(blocked);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, id), 0);
    forget(id);
}

TEST(test_show_says_that_it_omits_locks)
{
    PGconn *conn = kit_connect(&kit, 0);
    char id[KIT_ID_SIZE], sql[256];

    leave_in_doubt(id);
    snprintf(sql, sizeof sql, "PREPARE TRANSACTION 'assent-%s-3'", id);
    kit_exec(conn, "BEGIN; SELECT pg_advisory_xact_lock(n) FROM generate_series(1, 101) n");
    kit_exec(conn, sql);
    PQfinish(conn);
    await_json(WORLD_ARGS("show", id), "advisory");
    assert_admin(WORLD_ARGS("show", id), DONE, "(only the first 100 of branch 3 in bank_a are listed)");
    assert_admin(WORLD_ARGS("resolve", id, "abort", "--yes"), DONE, "abort");
    kit_assert_sound(&kit);
    forget(id);
}

TEST(test_resolve_commit)
{
    char id[KIT_ID_SIZE];

    leave_in_doubt(id);
    assert_admin(WORLD_ARGS("resolve", id, "commit", "--yes"), DONE, "commit");
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, id), 2);
    assert_admin(WORLD_ARGS("resolve", id, "abort", "--yes"), REFUSED, "decided");
    forget(id);
}

TEST(test_a_part_of_an_id_names_a_transaction)
{
    char first[KIT_ID_SIZE], second[KIT_ID_SIZE], group[17], words[256], *dash;
    /* The client does not know the branch that is prepared by hand, so it sends few heartbeats. With the
     * default session timeout, the leader would take that for silence, and roll the branch back. */
    tx_client *client =
        kit_open_client(kit.world, (struct tx_client_options){.session_timeout_ms = 3600000,
                                                              .transaction_timeout_ms = 3600000});
    PGconn *conn = kit_connect(&kit, 0);
    txn *t = kit_begin(client);

    leave_in_doubt(first);
    snprintf(group, sizeof group, "%.16s", first);
    assert_admin(WORLD_ARGS("resolve", group, "commit", "--yes"), REFUSED, first);
    snprintf(second, sizeof second, "%s", txn_id(t));
    snprintf(words, sizeof words, "BEGIN; PREPARE TRANSACTION 'assent-%s-1'", second);
    kit_exec(conn, words);
    await_json(WORLD_ARGS("transactions", "--in-doubt"), second);
    snprintf(words, sizeof words, "give more of the id|%s  in doubt|%s  in doubt", first, second);
    assert_admin(WORLD_ARGS("resolve", group, "rollback", "--yes"), REFUSED, words);
    assert_admin(WORLD_ARGS("--json", "show", group), REFUSED, "\"ok\":\tfalse");
    assert_admin(WORLD_ARGS("resolve", "ffff-ffff", "rollback", "--yes"), REFUSED, "no listed transaction");
    assert_admin(WORLD_ARGS("resolve", "", "rollback", "--yes"), USAGE, "at least 4 characters");
    assert_int_equal(world_prepared_count(kit.bank[0]), 2);
    assert_true(json_has(WORLD_ARGS("show", first + strlen(first) - 6), first));
    assert_admin(WORLD_ARGS("resolve", first + strlen(first) - 6, "rollback", "--yes"), DONE, first);
    dash = strrchr(second, '-');
    *dash = '\0';
    assert_admin(WORLD_ARGS("resolve", second, "rollback", "--yes"), DONE, "Decided: abort");
    await_json(WORLD_ARGS("show", second), "an operator aborted it with txadmin resolve");
    *dash = '-';
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, first), 0);
    forget(first);
    forget(second);
    txn_free(t);
    PQfinish(conn);
    tx_client_close(client);
}

/* `resolve` needs a confirmation. If it cannot ask for one, it changes nothing. */
TEST(test_resolve_without_yes)
{
    char id[KIT_ID_SIZE];

    leave_in_doubt(id);
    assert_admin(WORLD_ARGS("resolve", id, "abort"), USAGE, "--yes");
    assert_int_equal(world_prepared_count(kit.bank[0]), 1);
    assert_admin(WORLD_ARGS("--json", "resolve", id, "abort", "--yes"), DONE, "\"ok\":\ttrue");
    kit_assert_sound(&kit);
    forget(id);
}

TEST(test_resolve_refuses_what_is_decided)
{
    char id[KIT_ID_SIZE];

    world_process_kill(kit.agent[0]);
    world_process_kill(kit.agent[1]);
    leave_stuck("ASSENT_CRASH=client.decided=kill", id);
    assert_admin(WORLD_ARGS("show", id), DONE, "commit");
    assert_admin(WORLD_ARGS("resolve", id, "abort", "--yes"), REFUSED, "decided");
    assert_admin(WORLD_ARGS("forget", id, "--yes"), REFUSED, "heuristic");
    world_process_start_ready(kit.agent[0], NULL);
    world_process_start_ready(kit.agent[1], NULL);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, id), 2);
}

TEST(test_nothing_known)
{
    tx_client *client = kit_client(&kit);
    struct tx_error e;
    txn *t;

    assert_int_equal(txn_begin(client, &t, &e), TX_OK);
    assert_admin(WORLD_ARGS("show", txn_id(t)), REFUSED, "");
    assert_admin(WORLD_ARGS("resolve", txn_id(t), "abort", "--yes"), REFUSED, "");
    assert_admin(WORLD_ARGS("forget", txn_id(t), "--yes"), REFUSED, "");
    txn_free(t);
    tx_client_close(client);
}

/* A heuristic outcome */

/* Somebody rolls a branch back by hand after the decision to commit. */
TEST(test_a_heuristic_outcome_stays_until_it_is_forgotten)
{
    char id[KIT_ID_SIZE];
    PGconn *conn;
    PGresult *r;
    char sql[256];

    world_process_kill(kit.agent[1]);
    leave_stuck("ASSENT_CRASH=client.decided=kill", id);
    conn = kit_connect(&kit, 1);
    r = PQexec(conn, "SELECT gid FROM pg_prepared_xacts");
    assert_int_equal(PQntuples(r), 1);
    snprintf(sql, sizeof sql, "ROLLBACK PREPARED '%s'", PQgetvalue(r, 0, 0));
    PQclear(r);
    kit_exec(conn, sql);
    world_process_start_ready(kit.agent[1], NULL);
    await_json(WORLD_ARGS("show", id), "heuristic rollback");
    assert_admin(WORLD_ARGS("show", id), DONE, "heuristic rollback|bank_b");
    assert_admin(WORLD_ARGS("doctor"), FINDINGS, "heuristic");
    /* The outcome survives a restart of the coordinator. */
    world_process_kill(kit.coordinator);
    world_process_start_ready(kit.coordinator, NULL);
    assert_admin(WORLD_ARGS("transactions"), DONE, id);
    /* The operator repairs the data, and then forgets the transaction. */
    kit_move(conn, id, 1);
    PQfinish(conn);
    forget(id);
    kit_assert_sound(&kit);
}

static void *commit_by_hand(void *conn)
{
    for (uint64_t end = world_now_ms() + KIT_SETTLE_MS; world_now_ms() < end; usleep(10000)) {
        PGresult *r = PQexec(conn, "SELECT gid FROM pg_prepared_xacts WHERE database = current_database()");
        bool there = PQntuples(r) > 0;
        char sql[256];

        snprintf(sql, sizeof sql, "COMMIT PREPARED '%s'", there ? PQgetvalue(r, 0, 0) : "");
        PQclear(r);
        if (!there)
            continue;
        r = PQexec(conn, sql);
        there = PQresultStatus(r) == PGRES_COMMAND_OK;
        PQclear(r);
        return there ? conn : NULL;
    }
    return NULL;
}

/* Makes the connection's PREPARE fail after two seconds. */
static void refuse_late(PGconn *conn)
{
    kit_exec(conn, "CREATE FUNCTION refuse_late() RETURNS trigger LANGUAGE plpgsql AS "
                   "'BEGIN PERFORM pg_sleep(2); RAISE EXCEPTION ''no''; END'");
    kit_exec(conn, "CREATE TABLE refused (x int)");
    kit_exec(conn, "CREATE CONSTRAINT TRIGGER late AFTER INSERT ON refused DEFERRABLE INITIALLY DEFERRED "
                   "FOR EACH ROW EXECUTE FUNCTION refuse_late()");
    kit_exec(conn, "INSERT INTO refused VALUES (1)");
}

/* Somebody commits one branch by hand before the other votes no. ROLLBACK PREPARED then fails with "not found",
 * just as if an agent had already rolled the branch back. */
TEST(test_committed_by_hand_before_it_was_rolled_back)
{
    PGconn *conn[2], *hand = kit_connect(&kit, 0);
    tx_client *client = kit_client(&kit);
    struct tx_error e;
    pthread_t thread;
    void *done;
    txn *t = kit_begin(client);

    kit_connect_both(&kit, conn);
    kit_enlist(t, "bank_a", conn[0]);
    kit_enlist(t, "bank_b", conn[1]);
    kit_move(conn[0], txn_id(t), -1);
    refuse_late(conn[1]);
    assert_int_equal(pthread_create(&thread, NULL, commit_by_hand, hand), 0);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EHEURISTIC);
    pthread_join(thread, &done);
    assert_non_null(done);
    assert_admin(WORLD_ARGS("show", txn_id(t)), DONE, "heuristic commit|bank_a");
    assert_admin(WORLD_ARGS("doctor"), FINDINGS, "heuristic");
    kit_move(conn[1], txn_id(t), 1); /* repairs the data */
    forget(txn_id(t));
    txn_free(t);
    tx_client_close(client);
    PQfinish(hand);
    kit_disconnect_both(conn);
    kit_assert_sound(&kit);
}

/* Resources */

TEST(test_doctor_counts_unnamed_orphans)
{
    for (int i = 1; i <= 12; i++)
        world_sql(kit.bank[0], "BEGIN; PREPARE TRANSACTION 'assent-00000000000000aa-1-%d-00000000000000bb-1'",
                  i);
    assert_admin(WORLD_ARGS("doctor"), DONE, ") and 2 more");
    for (int i = 1; i <= 12; i++)
        world_sql(kit.bank[0], "ROLLBACK PREPARED 'assent-00000000000000aa-1-%d-00000000000000bb-1'", i);
}

TEST(test_doctor_finds_an_orphan)
{
    static const char gid[] = "assent-00000000000000aa-1-1-00000000000000bb-1";
    PGconn *conn = kit_connect(&kit, 0);
    char sql[128];

    kit_exec(conn, "BEGIN");
    kit_exec(conn, "UPDATE accounts SET balance = balance WHERE id = 50");
    snprintf(sql, sizeof sql, "PREPARE TRANSACTION '%s'", gid);
    kit_exec(conn, sql);
    assert_admin(WORLD_ARGS("doctor"), DONE, gid);
    assert_true(json_has(WORLD_ARGS("doctor"), gid));
    /* The branch belongs to another group, so the agent must leave it alone. */
    world_sleep_ms(1500);
    assert_int_equal(world_prepared_count(kit.bank[0]), 1);
    snprintf(sql, sizeof sql, "ROLLBACK PREPARED '%s'", gid);
    kit_exec(conn, sql);
    PQfinish(conn);
}

/* The only coordinator loses its disk and starts a new group in an empty directory. The old group's agents make
 * it notice the mistake. Prepared branches stay untouched, and work resumes when the disk is back. */
TEST(test_a_lost_data_directory_is_reported)
{
    char data[WORLD_PATH_SIZE], away[WORLD_PATH_SIZE], empty[WORLD_PATH_SIZE], id[KIT_ID_SIZE];
    size_t n = WORLD_PATH_SIZE - 32;

    snprintf(data, sizeof data, "%.*s/coordinator.data", (int)n, world_dir(kit.world));
    snprintf(away, sizeof away, "%.*s/coordinator.away", (int)n, world_dir(kit.world));
    snprintf(empty, sizeof empty, "%.*s/coordinator.empty", (int)n, world_dir(kit.world));
    leave_in_doubt(id);
    world_process_kill(kit.coordinator);
    assert_int_equal(rename(data, away), 0);
    world_process_start(kit.coordinator, NULL);
    world_process_await(kit.coordinator, "mount its disk or restore a backup", KIT_SETTLE_MS);
    world_process_await(kit.coordinator, "event=earlier_group", KIT_SETTLE_MS);
    assert_admin(WORLD_ARGS("sessions"), REFUSED, "txadmin node init|mount its disk or restore a backup");
    assert_false(json_has(WORLD_ARGS("doctor"), "daily_backup is off") ||
                 json_has(WORLD_ARGS("doctor"), "0 nodes"));
    assert_admin(WORLD_ARGS("node", "init"), REFUSED, "programs of an earlier group");
    /* The operator insists on a new group, while the agents are out of reach. */
    for (int i = 0; i < 2; i++)
        world_process_signal(kit.agent[i], SIGSTOP);
    world_process_kill(kit.coordinator);
    world_process_start_ready(kit.coordinator, NULL);
    for (int i = 0; i < 2; i++)
        world_process_signal(kit.agent[i], SIGCONT);
    world_process_await(kit.coordinator, "event=other_group", KIT_SETTLE_MS);
    assert_admin(WORLD_ARGS("doctor"), FINDINGS, "another group|bring the data back");
    for (int i = 0; i < 2; i++) {
        world_process_kill(kit.agent[i]);
        world_process_start_ready(kit.agent[i], NULL);
    }
    kit_await_agents(&kit);
    await_json(WORLD_ARGS("doctor"), id);
    assert_int_equal(world_prepared_count(kit.bank[0]), 1);
    world_process_kill(kit.coordinator);
    assert_int_equal(rename(data, empty), 0);
    assert_int_equal(rename(away, data), 0);
    kit_settle(&kit);
    for (int i = 0; i < 2; i++) {
        world_process_kill(kit.agent[i]);
        world_process_start_ready(kit.agent[i], NULL);
    }
    /* The agents of the mistaken group may have called, which doctor reports until a restart. */
    world_process_kill(kit.coordinator);
    kit_settle(&kit);
    await_json(WORLD_ARGS("transactions", "--in-doubt", "--resource", "bank_b"), id);
    await_json(WORLD_ARGS("transactions", "--in-doubt", "--resource", "bank_a"), id);
    assert_admin(WORLD_ARGS("resolve", id, "abort", "--yes"), DONE, "");
    forget(id);
    kit_assert_sound(&kit);
}

/* The name has this group's prefix but no valid transaction id. No agent will finish it, so `doctor` must warn.
 */
TEST(test_doctor_finds_a_name_that_is_no_branch)
{
    cJSON *status = world_admin_json(kit.world, WORLD_ARGS("status"), NULL);
    PGconn *conn = kit_connect(&kit, 0);
    char gid[128], sql[256];

    snprintf(gid, sizeof gid, "assent-%s-by-hand", cJSON_GetStringValue(cJSON_GetObjectItem(status, "group")));
    cJSON_Delete(status);
    kit_exec(conn, "BEGIN");
    kit_exec(conn, "UPDATE accounts SET balance = balance WHERE id = 51");
    snprintf(sql, sizeof sql, "PREPARE TRANSACTION '%s'", gid);
    kit_exec(conn, sql);
    await_json(WORLD_ARGS("doctor"), gid);
    assert_admin(WORLD_ARGS("doctor"), DONE, "warning|by hand|in-doubt-postgresql.sql");
    /* The name does not count as a branch in doubt, so recovery does not wait for it. */
    assert_true(json_has(WORLD_ARGS("resources"), "\"recovery\":null"));
    assert_int_equal(world_prepared_count(kit.bank[0]), 1);
    snprintf(sql, sizeof sql, "ROLLBACK PREPARED '%s'", gid);
    kit_exec(conn, sql);
    PQfinish(conn);
}

/* The two agents serve different resources, so one must not silently replace the other. */
TEST(test_two_agents_of_one_name)
{
    static const char *const same[] = {"--name", "agent_a", NULL};
    struct world_process *other = world_agent_new(kit.world, "agent_c", &kit.bank[1], 1, same);

    world_process_start_ready(other, NULL);
    world_process_await(kit.agent[0], "the name agent_a is used by two agents", KIT_SETTLE_MS);
    world_process_await(kit.coordinator, "event=agent_refused agent=agent_a", KIT_SETTLE_MS);
    assert_admin(WORLD_ARGS("doctor"), FINDINGS, "two agents use the name agent_a|--name");
    assert_true(json_has(WORLD_ARGS("resources"), "\"agents\":2"));
    world_process_kill(other);
    assert_int_equal(world_process_stop(kit.agent[0]), 0); /* a restart reclaims the name */
}

/* txadmin shows the current cause with its remedy, and the agent reconnects once the cause is fixed. */
TEST(test_a_wrong_password)
{
    assert_int_equal(world_process_stop(kit.agent[1]), 0);
    world_sql(kit.bank[1], "ALTER ROLE assent_agent PASSWORD 'right'");
    world_server_let_in(kit.bank[1], "host all assent_agent all scram-sha-256");
    world_server_stop(kit.bank[1]);
    world_process_start_ready(kit.agent[1], "PGPASSWORD=wrong");
    await_json(WORLD_ARGS("resources"), "refused"); /* "Connection refused" */
    world_server_start(kit.bank[1]);
    await_json(WORLD_ARGS("resources"), "password authentication failed for user");
    assert_admin(WORLD_ARGS("resources"), DONE, "down|password authentication failed");
    assert_admin(WORLD_ARGS("doctor"), FINDINGS, "password authentication failed|passfile|resource test");
    world_process_await(kit.agent[1], "password authentication failed", KIT_SETTLE_MS);
    world_sql(kit.bank[1], "ALTER ROLE assent_agent PASSWORD 'wrong'");
    kit_await_agents(&kit);
    assert_false(json_has(WORLD_ARGS("resources"), "password"));
    world_server_let_in(kit.bank[1], "host all assent_agent all trust");
    assert_int_equal(world_process_stop(kit.agent[1]), 0);
}

/* The agent cannot finish a branch until it is granted the role that owns the branch. */
TEST(test_a_missing_grant)
{
    static const char grant[] = "GRANT \\\"app\\\" TO \\\"assent_agent\\\"";
    char id[KIT_ID_SIZE];

    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    world_sql(kit.bank[0], "REVOKE app FROM assent_agent");
    leave_stuck("ASSENT_CRASH=client.decided=kill", id);
    world_process_start_ready(kit.agent[0], NULL);
    await_json(WORLD_ARGS("show", id), grant);
    assert_admin(WORLD_ARGS("show", id), DONE, "committing|GRANT \"app\" TO \"assent_agent\"");
    assert_admin(WORLD_ARGS("doctor"), FINDINGS, "GRANT app TO assent_agent");
    assert_true(world_process_logged(kit.agent[0], "event=stuck"));
    world_sql(kit.bank[0], "GRANT app TO assent_agent");
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, id), 2);
}

/* Copies the COMMIT PREPARED statement from the output of `txadmin show`. */
static void show_statement(const char *id, char out[256])
{
    struct world_output o = world_admin(kit.world, WORLD_ARGS("show", id));
    const char *begin = strstr(o.text, "COMMIT PREPARED '"),
               *end = begin != NULL ? strchr(begin + 17, '\'') : NULL;

    if (end == NULL)
        fail_msg("txadmin show has no statement: %s", o.text);
    snprintf(out, 256, "%.*s", (int)(end + 1 - begin), begin);
    world_output_release(&o);
}

/* txadmin must not advise a GRANT here, because the owner's role would make the agent a superuser. */
TEST(test_a_superusers_branch)
{
    char id[KIT_ID_SIZE], statement[256];

    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    world_sql(kit.bank[0], "REVOKE app FROM assent_agent");
    world_sql(kit.bank[0], "ALTER ROLE app SUPERUSER");
    leave_stuck("ASSENT_CRASH=client.decided=kill", id);
    world_process_start_ready(kit.agent[0], NULL);
    await_json(WORLD_ARGS("show", id), "Run as one: COMMIT PREPARED");
    assert_false(json_has(WORLD_ARGS("show", id), "GRANT"));
    assert_false(json_has(WORLD_ARGS("doctor"), "GRANT app"));
    assert_admin(WORLD_ARGS("doctor"), FINDINGS, "branches of app|txadmin show|roles that are not superusers");
    show_statement(id, statement);
    world_sql(kit.bank[0], "%s", statement);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, id), 2);
    await_json(WORLD_ARGS("show", id), "\"state\":\"finished\"");
    world_sql(kit.bank[0], "ALTER ROLE app NOSUPERUSER");
    world_sql(kit.bank[0], "GRANT app TO assent_agent");
}

TEST(test_a_dropped_roles_branch)
{
    char id[KIT_ID_SIZE], statement[256];

    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    world_sql(kit.bank[0], "CREATE ROLE lease IN ROLE pg_read_all_data, pg_write_all_data ROLE app;"
                           "ALTER ROLE app SET role = lease");
    leave_stuck("ASSENT_CRASH=client.decided=kill", id);
    world_sql(kit.bank[0], "ALTER ROLE app RESET role; DROP ROLE lease");
    world_process_start_ready(kit.agent[0], NULL);
    await_json(WORLD_ARGS("show", id), "has been dropped. Run as a superuser: COMMIT PREPARED");
    assert_admin(WORLD_ARGS("doctor"), FINDINGS, "branches of dropped roles: 1|txadmin show");
    assert_admin(WORLD_ARGS("resource", "test", "bank_a"), FINDINGS, "branches of dropped roles: 1");
    show_statement(id, statement);
    world_sql(kit.bank[0], "%s", statement);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, id), 2);
    await_json(WORLD_ARGS("show", id), "\"state\":\"finished\"");
}

/* The agent has not noticed the outage yet, so only a new scan shows it. */
TEST(test_an_operators_commit_is_kept_during_an_outage)
{
    char id[KIT_ID_SIZE];

    leave_in_doubt(id);
    assert_admin(WORLD_ARGS("resolve", id, "commit", "--yes"), DONE, "Decided: commit");
    kit_await_admin(&kit, WORLD_ARGS("show", id), DONE, "the listed branches are committed");
    world_server_kill(kit.bank[0]);
    assert_admin(WORLD_ARGS("forget", id, "--yes"), REFUSED, "bank_a cannot be asked");
    world_server_start(kit.bank[0]);
    forget(id);
}

/* This leaves bank_0 registered without an agent, so later tests cannot forget a commit. */
TEST(test_doctor_finds_what_a_server_lacks)
{
    struct world_server_options none = {.no_prepared_transactions = true};
    struct world_server *server = world_server_new(kit.world, "bank_0", &none);
    struct world_process *agent = world_agent_new(kit.world, "agent_0", &server, 1, NULL);

    world_process_start_ready(agent, NULL);
    await_json(WORLD_ARGS("resources"), "\"bank_0\"");
    await_json(WORLD_ARGS("doctor"), "max_prepared_transactions = 0");
    assert_admin(WORLD_ARGS("doctor"), FINDINGS, "bank_0|max_prepared_transactions|restart");
    assert_admin(WORLD_ARGS("--json", "doctor"), FINDINGS, "bank_0");
    assert_admin(WORLD_ARGS("resource", "remove", "bank_0"), REFUSED, "agent_0");
    assert_int_equal(world_process_stop(agent), 0);
}

TEST(test_doctor_finds_a_server_that_is_down)
{
    world_server_stop(kit.bank[1]);
    await_json(WORLD_ARGS("resources"), "\"up\":false");
    assert_admin(WORLD_ARGS("doctor"), FINDINGS, "bank_b");
    world_server_start(kit.bank[1]);
    kit_assert_sound(&kit);
}
