/* test_resource: the registry of resources. The tests add resources, alter them under load, remove them, and
 * run `resource test` against each kind of misconfiguration. One agent serves both banks from the registry's
 * settings. */
#include <cjson/cJSON.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

/* txadmin's exit codes, from its manual page. */
enum { DONE, REFUSED, USAGE, FINDINGS, SILENCE };

static const char *const serve[] = {"--serve", "bank_a,bank_b", "--scan_interval", "500ms", NULL};

/* Helpers */

/* Returns a bank's connection settings for the registry. */
static const char *settings_of(int bank, char out[WORLD_PATH_SIZE])
{
    return world_server_conninfo(kit.bank[bank], "assent_agent", out);
}

static void assert_done(const char *const *args)
{
    kit_assert_admin(&kit, args, DONE, "");
}

static void alter(int bank, const char *more)
{
    char conninfo[WORLD_PATH_SIZE], settings[2 * WORLD_PATH_SIZE];

    snprintf(settings, sizeof settings, "%s %s", settings_of(bank, conninfo), more);
    assert_done(WORLD_ARGS("resource", "alter", world_server_name(kit.bank[bank]), settings));
}

static void add(int bank)
{
    char settings[WORLD_PATH_SIZE];

    assert_done(WORLD_ARGS("resource", "add", world_server_name(kit.bank[bank]), "postgresql",
                           settings_of(bank, settings)));
}

static bool is_removed(void *arg)
{
    struct world_output o = world_admin(kit.world, WORLD_ARGS("resource", "remove", arg));
    bool done = o.code == DONE;

    world_output_release(&o);
    return done;
}

/* Removes a resource. It retries, because the agent's last report may list branches that have finished
 * since. */
static void remove_quiet(char *name)
{
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_true(world_wait(KIT_SETTLE_MS, is_removed, name));
}

struct expected {
    const char *const *args;
    const char *text;
};

static bool is_said(void *arg)
{
    const struct expected *e = arg;
    cJSON *json = world_admin_json(kit.world, e->args, NULL);
    char *line = cJSON_PrintUnformatted(json);
    bool has = strstr(line, e->text) != NULL;

    free(line);
    cJSON_Delete(json);
    return has;
}

static void await_json(const char *const *args, const char *text)
{
    struct expected e = {args, text};

    if (!world_wait(KIT_SETTLE_MS, is_said, &e))
        fail_msg("txadmin %s never has %s", args[0], text);
}

static void await_list(const char *text)
{
    await_json(WORLD_ARGS("resource", "list"), text);
}

static void assert_unsaid(const char *text)
{
    struct expected e = {WORLD_ARGS("resource", "list"), text};

    assert_false(is_said(&e));
}

static bool is_known_to_bank_b(void *arg)
{
    return world_sql_number(kit.bank[1], "SELECT count(*) FROM pg_stat_activity WHERE application_name = '%s'",
                            (const char *)arg) > 0;
}

static bool is_unknown_to_bank_b(void *arg)
{
    return !is_known_to_bank_b(arg);
}

FIXTURE(open_group)
{
    kit.agent[0] = world_agent_new(kit.world, "agent", NULL, 0, serve);
    world_process_start_ready(kit.agent[0], NULL);
    await_list("not in the registry: txadmin resource add bank_a");
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), FINDINGS, "nobody has declared it");
    add(0);
    add(1);
    kit_await_agents(&kit);
}

KIT(.no_agents = true);
SUITE(.open = open_group);

/* The registry */

TEST(test_what_add_refuses)
{
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", "bank_a", "postgresql", "host=x"), REFUSED,
                     "txadmin resource alter bank_a");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", "bank a", "postgresql"), REFUSED, "not a valid name");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", "bank_x", "postgresql", "host=x password = hunter2"),
                     REFUSED, "password_file=");
    kit_assert_admin(&kit,
                     WORLD_ARGS("resource", "add", "bank_x", "postgresql", "postgresql://a:hunter2@x/bank"),
                     REFUSED, "txagentd(8)");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "alter", "bank_x", "host=x"), REFUSED, "no resource bank_x");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", "bank_x"), USAGE, "add NAME KIND");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", "bank_x", "postgresql", "host=x", "port=1"), USAGE,
                     "usage");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", "bank_y", "postgresql", "passfile=/etc/assent/pgpass"),
                     DONE, "added");
    assert_done(WORLD_ARGS("resource", "remove", "bank_y"));
    assert_true(world_process_logged(kit.coordinator, "event=audit name=operator ") &&
                world_process_logged(kit.coordinator, "act=add_resource what=bank_y "));
    assert_false(world_process_logged(kit.coordinator, "hunter2"));
    assert_unsaid("bank_x");
}

/* Only agents know which kinds exist, so txadmin accepts an unknown kind with a warning. */
TEST(test_kinds_that_nobody_serves)
{
    kit_await_agents(&kit);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", "bank_z", "postgre", "host=x"), DONE,
                     "of kind \"postgre\" (kinds that are served: postgresql)");
    assert_done(WORLD_ARGS("resource", "remove", "bank_z"));
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", "shop", "service", "host=x"), REFUSED, "no settings");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", "shop", "service"), DONE, "participant of this name");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "alter", "shop", "host=x"), REFUSED, "serves itself");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "shop"), REFUSED, "start the service itself");
    assert_done(WORLD_ARGS("resource", "remove", "shop"));
}

/* An agent that is asked to finish a branch after its resource has moved rightly reports a hazard. */
static void await_all_finished(void)
{
    kit_await_admin(&kit, WORLD_ARGS("transactions"), DONE, "No transaction is in flight");
}

static void commit_on(tx_client *client, PGconn *bank_a, PGconn *bank_b, const char *receipt)
{
    txn *t = kit_begin(client);

    kit_enlist(t, "bank_a", bank_a);
    kit_enlist(t, "bank_b", bank_b);
    kit_move(bank_a, receipt, -1);
    kit_move(bank_b, receipt, 1);
    kit_commit(t, TXN_COMPLETED);
}

/* txadmin resource test */

static void assert_test(int code, const char *part)
{
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank_b"), code, part);
    assert_int_equal(world_prepared_count(kit.bank[1]), 0);
}

static bool test_names_the_password(void *arg)
{
    struct world_output o = world_admin(kit.world, WORLD_ARGS("resource", "test", "bank_b"));
    bool named = o.code == FINDINGS && strstr(o.text, "passfile") != NULL;

    (void)arg;
    world_output_release(&o);
    return named;
}

static void assert_set_up(const char *database, const char *variable, int code)
{
    char conninfo[WORLD_PATH_SIZE], place[2 * WORLD_PATH_SIZE];
    struct world_output o;

    snprintf(place, sizeof place, "%s dbname=%s", world_server_conninfo(kit.bank[1], "postgres", conninfo),
             database);
    o = world_psql(kit.world, place, "sql/setup-postgresql.sql", WORLD_ARGS("applications=app", variable));
    if (o.code != code)
        fail_msg("the set-up has ended with %d: %s", o.code, o.error);
    world_output_release(&o);
}

static long long count_optional_rights(void)
{
    return world_sql_number(
        kit.bank[1],
        "SELECT pg_has_role('assent_agent', 'pg_read_all_stats', 'MEMBER')::int"
        " + pg_has_role('assent_agent', 'pg_signal_backend', 'MEMBER')::int"
        " + has_function_privilege('assent_agent', 'pg_create_restore_point(text)', 'EXECUTE')::int");
}

/* Adds or removes resources that no agent serves. */
static void change_spare_resources(const char *action, const char *kind, int n)
{
    char name[32];

    for (int i = 0; i < n; i++) {
        snprintf(name, sizeof name, "spare_%d", i);
        assert_done(WORLD_ARGS("resource", action, name, kind));
    }
}

/* A resource that was not asked may hold a branch, so it must not be left out silently. */
TEST(test_more_resources_than_can_be_asked)
{
    change_spare_resources("add", "postgresql", 200);
    kit_assert_admin(&kit, WORLD_ARGS("resolve", "--all", "--yes"), FINDINGS, "only 200 resources");
    change_spare_resources("remove", NULL, 200);
    assert_done(WORLD_ARGS("resolve", "--all", "--yes"));
}

TEST(test_definitions_outlive_a_restart)
{
    kit_assert_admin(&kit, WORLD_ARGS("resource", "list"), DONE, "operator");
    assert_int_equal(world_process_stop(kit.coordinator), 0);
    world_process_start_ready(kit.coordinator, NULL);
    kit_await_agents(&kit);
    await_list("dbname=bank user=assent_agent");
    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    world_process_start_ready(kit.agent[0], NULL);
    kit_await_agents(&kit);
}

TEST(test_altered_while_transactions_run)
{
    kit_load_begin(&kit, KIT_MIXED);
    for (int i = 0; i < 6; i++) {
        char name[32], more[64];

        snprintf(name, sizeof name, "altered_%d", i);
        snprintf(more, sizeof more, "application_name=%s", name);
        alter(1, more);
        assert_true(world_wait(KIT_SETTLE_MS, is_known_to_bank_b, name));
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    }
    kit_load_end_mixed(&kit);
    alter(1, "");
    assert_true(world_wait(KIT_SETTLE_MS, is_unknown_to_bank_b, "altered_5"));
}

static int admin_code(const char *const *args)
{
    struct world_output o = world_admin(kit.world, args);
    int code = o.code;

    world_output_release(&o);
    return code;
}

/* The resource has a commit on another server, so this one would take no new ones. */
static void accept_server(const char *resource)
{
    assert_true(world_wait(KIT_SETTLE_MS, is_unknown_to_bank_b, "moved"));
    kit_await_agents(&kit);
    UNTIL (admin_code(WORLD_ARGS("resource", "test", resource)) == 0, KIT_SETTLE_MS)
        (void)admin_code(WORLD_ARGS("resource", "accept", resource, "--yes"));
}

/* The banks swap servers. A client that used the old locations must pick up the new ones. */
TEST(test_moved)
{
    char conninfo[WORLD_PATH_SIZE], settings[WORLD_PATH_SIZE + 32];
    tx_client *client = kit_client(&kit);
    PGconn *conn[2];

    kit_connect_both(&kit, conn);
    commit_on(client, conn[0], conn[1], "before");
    await_all_finished();
    assert_done(WORLD_ARGS("resource", "alter", "bank_b", settings_of(0, conninfo)));
    snprintf(settings, sizeof settings, "%s application_name=moved", settings_of(1, conninfo));
    assert_done(WORLD_ARGS("resource", "alter", "bank_a", settings));
    assert_true(world_wait(KIT_SETTLE_MS, is_known_to_bank_b, "moved"));
    kit_await_agents(&kit);
    commit_on(client, conn[1], conn[0], "moved");
    await_all_finished();
    alter(0, "");
    alter(1, "");
    accept_server("bank_a");
    accept_server("bank_b");
    kit_disconnect_both(conn);
    tx_client_close(client);
}

/* If a resource is reopened while a branch is prepared, the new connections finish that branch. */
TEST(test_altered_with_a_branch_prepared)
{
    static struct kit_account account;
    struct world_process *client;

    account.n = 0;
    client = kit_start_patient(&kit, "ASSENT_CRASH=client.all_prepared=kill");
    kit_hear(client, &account, KIT_SETTLE_MS);
    assert_int_equal(world_process_wait(client, KIT_SETTLE_MS), -SIGKILL);
    await_json(WORLD_ARGS("transactions", "--in-doubt", "--resource", "bank_b"), account.results[0].id);
    alter(1, "application_name=altered");
    assert_true(world_wait(KIT_SETTLE_MS, is_known_to_bank_b, "altered"));
    assert_int_equal(world_prepared_count(kit.bank[1]), 1);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "remove", "bank_b"), REFUSED, "that is not finished");
    assert_done(WORLD_ARGS("resolve", account.results[0].id, "commit", "--yes"));
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, account.results[0].id), 2);
    await_json(WORLD_ARGS("show", account.results[0].id), "\"state\":\"heuristic\"");
    assert_done(WORLD_ARGS("forget", account.results[0].id, "--yes"));
}

TEST(test_unusable_settings_change_nothing)
{
    kit_assert_admin(&kit, WORLD_ARGS("resource", "alter", "bank_b", "nonsense"), REFUSED, "keyword=value");
    assert_done(WORLD_ARGS("resource", "alter", "bank_b", "password_file=/nonexistent"));
    await_list("it stays as it was before");
    kit_load_begin(&kit, KIT_REMOTE);
    kit_load_end(&kit);
    alter(1, "");
    kit_await_agents(&kit);
}

TEST(test_an_unknown_kind)
{
    struct world_process *agent =
        world_agent_new(kit.world, "agent_odd", NULL, 0, WORLD_ARGS("--serve", "odd"));

    assert_done(WORLD_ARGS("resource", "add", "odd", "oracle", "sid=x"));
    world_process_start_ready(agent, NULL);
    await_list("this agent knows no kind oracle; it knows postgresql");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "odd"), FINDINGS, "no kind oracle");
    assert_done(WORLD_ARGS("resource", "remove", "odd"));
    world_process_await(agent, "not in the registry", KIT_SETTLE_MS);
    assert_int_equal(world_process_stop(agent), 0);
}

/* The agent's configuration and the registry give different kinds for the same resource. */
TEST(test_kinds_that_disagree)
{
    struct world_process *agent = world_agent_new(kit.world, "agent_local", &kit.bank[0], 1, NULL);

    remove_quiet((char[]){"bank_a"});
    assert_done(WORLD_ARGS("resource", "add", "bank_a", "oracle"));
    world_process_start_ready(agent, NULL);
    world_process_await(agent, "the registry has it as oracle", KIT_SETTLE_MS);
    world_process_await(kit.agent[0], "this agent knows no kind oracle", KIT_SETTLE_MS);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank_a"), FINDINGS, "correct resource.bank_a");
    assert_int_equal(world_process_stop(agent), 0);
    world_process_kill(kit.coordinator); /* a restart makes it forget the stopped agent */
    world_process_start_ready(kit.coordinator, NULL);
    await_list("no kind oracle");
    remove_quiet((char[]){"bank_a"});
    add(0);
    kit_await_agents(&kit);
}

/* A transaction that uses a removed resource rolls back with the reason. The agent closes the resource, and
 * reopens it when it is added again. */
TEST(test_removed_while_transactions_run)
{
    static struct kit_account account;
    struct world_process *client;

    remove_quiet((char[]){"bank_b"});
    world_process_await(kit.agent[0], "name=bank_b state=closed", KIT_SETTLE_MS);
    account.n = 0;
    client = kit_start_transfers(&kit, KIT_DIRECT, 1, NULL);
    kit_hear(client, &account, KIT_SETTLE_MS);
    assert_int_equal(world_process_wait(client, KIT_SETTLE_MS), 0);
    assert_int_equal(account.n, 1);
    assert_int_equal(account.results[0].rc, TX_EROLLBACK);
    assert_true(world_process_logged(client, "no resource bank_b: txadmin resource add bank_b"));
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, account.results[0].id), 0);
    add(1);
    kit_await_agents(&kit);
    kit_load_begin(&kit, KIT_REMOTE);
    kit_load_end(&kit);
}

TEST(test_a_resource_that_is_well)
{
    assert_test(DONE, "prepare and roll back");
    kit_assert_admin(&kit, WORLD_ARGS("--json", "resource", "test", "bank_b"), DONE, "\"failed\":");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "nobodys"), REFUSED, "txadmin resource add");
    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    world_process_kill(kit.coordinator);
    world_process_start_ready(kit.coordinator, NULL);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank_b"), REFUSED,
                     "no running agent serves resource bank_b");
}

TEST(test_a_server_that_is_down)
{
    world_server_stop(kit.bank[1]);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank_b"), FINDINGS, "start the server");
    world_server_start(kit.bank[1]);
    kit_await_agents(&kit);
    assert_test(DONE, "ok");
}

TEST(test_a_wrong_password)
{
    world_sql(kit.bank[1], "ALTER ROLE assent_agent PASSWORD 'right'");
    world_server_let_in(kit.bank[1], "host all assent_agent all scram-sha-256");
    assert_true(world_wait(KIT_SETTLE_MS, test_names_the_password, NULL));
    world_server_let_in(kit.bank[1], "host all assent_agent all trust");
    kit_await_agents(&kit);
}

TEST(test_missing_grants)
{
    world_sql(kit.bank[1], "REVOKE app FROM assent_agent");
    assert_test(FINDINGS, "GRANT the applications' roles TO assent_agent");
    world_sql(kit.bank[1], "GRANT app TO assent_agent");
    world_sql(kit.bank[1], "REVOKE EXECUTE ON FUNCTION assent.timeline_history() FROM assent_agent");
    assert_test(FINDINGS, "sql/setup-postgresql.sql");
    world_sql(kit.bank[1], "GRANT EXECUTE ON FUNCTION assent.timeline_history() TO assent_agent");
    world_sql(kit.bank[1], "REVOKE pg_signal_backend FROM assent_agent");
    assert_test(DONE, "applications whose roles it is a member of");
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), DONE, "applications whose roles it is a member of");
    world_sql(kit.bank[1], "REVOKE app FROM assent_agent");
    assert_test(FINDINGS, "GRANT pg_signal_backend, pg_read_all_stats");
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), DONE, "GRANT pg_signal_backend, pg_read_all_stats");
    assert_set_up("bank", "regrant=on", 0);
    assert_test(DONE, "ok");
}

TEST(test_revoked_rights_return_only_on_request)
{
    world_sql(kit.bank[1], "REVOKE pg_read_all_stats, pg_signal_backend FROM assent_agent;"
                           "REVOKE ALL ON FUNCTION pg_create_restore_point(text) FROM assent_agent");
    assert_set_up("bank", "keepalive=off", 0);
    assert_set_up("postgres", "keepalive=off", 0);
    assert_int_equal(count_optional_rights(), 0);
    assert_set_up("bank", "regrant=on", 0);
    assert_int_equal(count_optional_rights(), 3);
}

TEST(test_inherit_off_is_refused_unless_the_role_inherits_nothing)
{
    assert_set_up("bank", "inherit=off", 3);
    world_sql(kit.bank[1], "ALTER ROLE assent_agent NOINHERIT");
    assert_set_up("bank", "inherit=off", 0);
    assert_set_up("bank", "regrant=on", 0);
    assert_int_equal(
        world_sql_number(kit.bank[1], "SELECT rolinherit::int FROM pg_roles WHERE rolname = 'assent_agent'"),
        0);
    world_sql(kit.bank[1], "ALTER ROLE assent_agent INHERIT");
}

/* A standby is refused with a remedy. If the settings list both servers, the agent picks the primary. */
TEST(test_a_standby)
{
    struct world_server *standby = world_standby_new(kit.world, "standby", kit.bank[1], true);
    char settings[WORLD_PATH_SIZE], host[128];

    kit_await_agents(&kit);
    world_server_conninfo(standby, "assent_agent", settings);
    assert_done(WORLD_ARGS("resource", "alter", "bank_b", settings));
    await_list("read from a standby on a connection that is not enlisted");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank_b"), FINDINGS,
                     "target_session_attrs=read-write");
    assert_int_equal(sscanf(settings, "host=%127s", host), 1);
    snprintf(settings, sizeof settings,
             "host=%.100s,%.100s port=%u,%u dbname=bank user=assent_agent target_session_attrs=read-write",
             host, host, world_server_port(standby), world_server_port(kit.bank[1]));
    assert_done(WORLD_ARGS("resource", "alter", "bank_b", settings));
    kit_await_agents(&kit);
    assert_test(DONE, "ok");
    alter(1, "");
}

TEST(test_no_prepared_transactions)
{
    struct world_server_options none = {.no_prepared_transactions = true};
    struct world_server *server = world_server_new(kit.world, "bank_0", &none);
    struct world_process *agent = world_agent_new(kit.world, "agent_0", &server, 1, NULL);

    world_process_start_ready(agent, NULL);
    await_list("bank_0");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank_0"), FINDINGS,
                     "max_prepared_transactions = 200");
    assert_int_equal(world_process_stop(agent), 0);
}
