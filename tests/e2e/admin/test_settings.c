/* test_settings: setup, resource add and the agent accept the same settings, and never print a mistyped
 * password. A second run of setup keeps them. */
#include <libpq-fe.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

/* Each function takes a kind and settings. */
static const char functions[] =
    "cd \"$0\"; umask 077; bin=${1%/*}; echo sesame >password\n"
    "setup() { $bin/txadmin setup --directory node --print-sql --applications app --database \"r $1 $2\"; }\n"
    "add() { $bin/txadmin --identity \"$key\" resource add r \"$1\" \"$2\"; }\n"
    "line() { echo \"$*\" >agent.conf; timeout 20 $bin/txagentd --listen none --config agent.conf --identity "
    "\"$key\" --keys \"$ASSENT_KEYS\"; }\n"
    "agent() { line resource.r = \"$@\"; }\n"
    "save() { { printf '\\357\\273\\277'; sed 's/$/\\r/'; } >node/$1; }\n"
    "again() { echo \"resource.r = $1 $2 # mine\" | save txagentd.conf; setup $1 \"$3\" >out 2>&1 || cat out;"
    "  sed -n 's/^resource.r = \"\\(.*\\)\" # mine$/\\1 ./p' node/txagentd.conf; }\n"
    "key=$2; script=$3; shift 3; eval \"$script\" 2>&1";

static void assert_shell(const char *script, const char *kind, const char *settings, int code, const char *part)
{
    char program[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE];
    struct world_output o =
        world_run(kit.world, WORLD_ARGS("/bin/sh", "-c", functions, world_dir(kit.world),
                                        world_program(kit.world, "txadmin", program),
                                        world_identity(kit.world, "operator", key), script, kind, settings));

    if (o.code != code || strstr(o.text, part) == NULL || strstr(o.text, "hunter") != NULL)
        fail_msg("%s with %s %s: exit %d, %s", script, kind, settings, o.code, o.text);
    world_output_release(&o);
}

FIXTURE(open_group)
{
    world_sql(kit.bank[1], "ALTER USER assent_agent@'127.0.0.1' IDENTIFIED BY 'sesame'");
}

static void assert_serves(const char *name, const char *flag)
{
    struct world_process *agent = world_agent_new(kit.world, name, NULL, 0, WORLD_ARGS(flag));

    world_process_start_ready(agent, NULL);
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", name), 0, name);
    assert_int_equal(world_process_stop(agent), 0);
}

static void assert_all_accept(struct world_server *s, const char *kind, const char *scheme,
                              const char *database)
{
    char settings[2 * WORLD_PATH_SIZE], flag[3 * WORLD_PATH_SIZE], name[32];

    snprintf(settings, sizeof settings,
             "%s://assent_agent@127.0.0.1:%u/%s/ ssl=False password_file=%s/password ", scheme,
             world_server_port(s), database, world_dir(kit.world));
    assert_shell("rm -rf node; setup \"$@\" >script && cut -d ' ' -f 3 node/txagentd.conf", kind, settings, 0,
                 world_server_kind(s));

    snprintf(name, sizeof name, "own_%s", scheme);
    snprintf(flag, sizeof flag, "--resource.%s=%s %s", name, kind, settings);
    assert_serves(name, flag);

    snprintf(name, sizeof name, "added_%s", scheme);
    kit_assert_admin(&kit, WORLD_ARGS("--json", "resource", "add", name, kind, settings), 0,
                     "host=127.0.0.1 port=");
    kit_assert_admin(&kit, WORLD_ARGS("--json", "resource", "alter", name, settings), 0,
                     "host=127.0.0.1 port=");
    snprintf(flag, sizeof flag, "--serve=%s", name);
    assert_serves(name, flag);
}

KIT(.mariadb = true, .redis = true, .no_agents = true,
    .redis_settings = WORLD_ARGS("user assent_agent on >sesame ~* &* +@all"), .no_reset = true);
SUITE(.open = open_group);

TEST(test_urls_and_other_names_of_kinds)
{
    assert_all_accept(kit.bank[0], "Postgres", "postgres", "bank");
    assert_all_accept(kit.bank[1], world_dialect()->name, "mysql", "bank");
    assert_all_accept(kit.redis, "Valkey", "redis", "2");
}

TEST(test_mistyped_passwords)
{
    static const char *const kinds[] = {"mysql", "mariadb", "postgresql", "redis"};
    static const char *const texts[] = {"port=x;user=u;password=hunter", "port=x;pass=hunter",
                                        "u:hunter@tcp(h)/d?a=b", "password:hunter"};

    for (size_t k = 0; k < sizeof kinds / sizeof *kinds; k++) {
        for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
            assert_shell("agent \"$@\"", kinds[k], texts[i], 1, "resource r: ");
            assert_shell("setup \"$@\"", kinds[k], texts[i], 2, "r: ");
            assert_shell("add \"$@\"", kinds[k], texts[i], 1, "txadmin: ");
        }
        assert_shell("agent \"$@\"", kinds[k], "host=localhost user=u password_file=hunter", 1, "no such file");
        assert_shell("setup \"$@\"", kinds[k], "host=localhost password_file=hunter", 2, "no such file");
    }
    assert_false(world_process_logged(kit.coordinator, "hunter"));
}

TEST(test_misplaced_settings)
{
    assert_shell("add \"$@\"", "mysql://u:hunter@h", "", 1, "not a valid kind");
    assert_shell("add \"$@\"", "mysq", "u:hunter@h", 1, "contain a secret");
    assert_shell("line resource.r \"$@\"", "mysql", "mysql://u:hunter@h", 1, "agent.conf:1");
    assert_shell("line resource.r \"$@\"", "mysql", "mysql://u:hunter@h?ssl=on", 1, "agent.conf:1");
    assert_shell("$bin/txagentd --resource.r \"$@\"", "mysql", "password=hunter", 1, "not a flag");
    assert_false(world_process_logged(kit.coordinator, "hunter"));
}

/* `again KIND OLD NEW` saves the old settings as an editor on Windows does, runs setup, and prints the result.
 */
static void assert_kept(const char *kind, const char *others, const char *keyword, const char *value)
{
    char old[4 * WORLD_PATH_SIZE], pair[2 * WORLD_PATH_SIZE];

    snprintf(pair, sizeof pair, " %s=%s ", keyword, value);
    snprintf(old, sizeof old, "%s%s", others, pair);
    assert_shell("again \"$@\" '' && grep 'keeps its' out", kind, old, 0, pair);
}

static const char *sample_value(const char *keyword, const char *type, const char *file)
{
    if (strcmp(keyword, "ssl-mode") == 0)
        return "PREFERRED";
    if (strcmp(keyword, "never_promoted") == 0)
        return "all";
    if (strcmp(type, "STRING") != 0)
        return strcmp(type, "BOOL") == 0 ? "on" : strcmp(type, "UINT") == 0 ? "7" : "2d";
    return strstr(keyword, "file") != NULL || strstr(keyword, "ssl") != NULL ||
                   strstr(keyword, "socket") != NULL
               ? file
               : "word";
}

/* The settings without which this one is refused. */
static const char *companions(const char *keyword)
{
    if (strstr(keyword, "sentinel") != NULL || strcmp(keyword, "master_name") == 0)
        return "sentinels=s master_name=m sentinel_password_file=password";
    if (strcmp(keyword, "ssl-cert") == 0 || strcmp(keyword, "ssl-key") == 0)
        return "host=h ssl-cert=c ssl-key=k";
    return strcmp(keyword, "unix_socket") == 0 ? "" : "host=h";
}

/* Takes the keywords from the driver's source, so that a new one is tested too. */
static void assert_table_is_kept(const char *kind, const char *driver, const char *file)
{
    char program[WORLD_PATH_SIZE], keyword[32], type[16];
    struct world_output o =
        world_run(kit.world, WORLD_ARGS("/bin/sh", "-c",
                                        "cd ${0%/*}/../../participant; sed -n 's/.*[.]name = \"\\(.*\\)\", "
                                        "[.]type = CONF_\\([A-Z]*\\).*/\\1 \\2/p'"
                                        " settings/keywords.h $1/settings.c",
                                        world_program(kit.world, "txadmin", program), driver));
    int n = 0;

    for (int at = 0, length; sscanf(o.text + at, "%31s %15s%n", keyword, type, &length) == 2; at += length, n++)
        assert_kept(kind, companions(keyword), keyword, sample_value(keyword, type, file));
    assert_true(n >= 15);
    world_output_release(&o);
}

TEST(test_setup_keeps_every_setting_of_a_resource)
{
    PQconninfoOption *options = PQconndefaults();
    char file[2 * WORLD_PATH_SIZE];

    snprintf(file, sizeof file, "%s/password", world_dir(kit.world));
    assert_shell("setup \"$@\"", "redis", "host=h", 0, "ACL SETUSER");
    assert_table_is_kept("redis", "redis", file);
    assert_table_is_kept("mariadb", "mariadb", file);
    assert_table_is_kept("mysql", "mariadb", file);
    for (const PQconninfoOption *o = options; o->keyword != NULL; o++) {
        if (strcmp(o->keyword, "service") != 0)
            assert_kept("postgresql", "dbname=d", o->keyword,
                        strcmp(o->keyword, "port") == 0      ? "7"
                        : strcmp(o->keyword, "sslmode") == 0 ? "require"
                                                             : sample_value(o->keyword, "STRING", file));
    }
    PQconninfoFree(options);
    assert_kept("postgresql", "dbname=d", "password_file", file);
    assert_shell("printf '[s]\\ndbname=d\\n' >services; PGSERVICEFILE=services again \"$@\" port=1",
                 "postgresql", "service=s", 0, " service=s port=1 ");
}

TEST(test_new_settings_displace_only_what_they_contradict)
{
    static const char *const cases[][4] = {
        {"redis", "host=h port=1 scripts_file=/s user=u", "host=h db=2",
         "redis port=1 scripts_file=/s user=u host=h db=2 pass"},
        {"redis", "host=h port=1 scripts_file=/s", "host=i", "redis scripts_file=/s host=i user"},
        {"redis", "host=h scripts_file=/s", "scripts_file=", "redis host=h user"},
        {"redis", "sentinels=s master_name=m db=2", "unix:///s", "redis db=2 unix_socket=/s user"},
        {"redis", "host=h ssl-verify=off", "rediss://h", "redis host=h ssl=on user"},
        {"redis", "host=h ssl-ca=/c ssl-verify=on", "ssl=off", "redis host=h ssl=off user"},
        {"mysql", "host=h ssl-ca=/c", "mysql://h?ssl-mode=REQUIRED", "mysql ssl-ca=/c host=h ssl=on user"},
        {"mysql", "host=h user=u password=hunter", "user=v", "mysql host=h user=v passfile"},
        {"postgresql", "dbname=d host=h port=1 sslmode=verify-full", "host=i",
         "dbname=d host=i sslmode=verify-full"},
        {"postgresql", "dbname=d sslmode=disable", "sslrootcert=/c", "sslmode=verify-ca sslrootcert=/c"},
    };
    char script[128];

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        snprintf(script, sizeof script, "again \"$@\" '%s'", cases[i][2]);
        assert_shell(script, cases[i][0], cases[i][1], 0, cases[i][3]);
    }
}

TEST(test_setup_does_not_print_a_password_that_it_keeps)
{
    static const char *const kinds[] = {"postgresql", "mariadb", "mysql", "redis"};

    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++)
        assert_shell(
            "again \"$@\" host=h | grep -c hunter; grep -v '^SET @password' out | grep 'keeps\\|hunter'",
            kinds[i], "host=h user=u password=hunter", 0, "1\nr keeps its settings: user, password");
}

/* Switches on every line of both sample files. */
TEST(test_setup_keeps_every_setting_of_the_node)
{
    assert_shell(
        "for d in txcoordd txagentd; do $bin/$d --sample-config |"
        "sed -n 's/^#tls = MODE/#tls = require/; s/^#\\([a-z]\\)/\\1/p' >$d.old;"
        "save $d.conf <$d.old; done; printf '\\357\\273\\277sesame\\r\\n' >node/redis.pass; setup \"$@\" >out "
        "2>&1 &&"
        "grep -q $(printf sesame | sha256sum | cut -c-64) out && grep -q ^listen txcoordd.old &&"
        "tr -d '\\r\\357\\273\\277' <node/txcoordd.conf | diff txcoordd.old - &&"
        "grep -v '^resource.r =' node/txagentd.conf | diff txagentd.old - && echo same",
        "redis", "host=h", 0, "same");
}
