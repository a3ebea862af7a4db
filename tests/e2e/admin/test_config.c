/* test_config: how the daemons read their settings. For a wrong setting they print one line that names it, and
 * exit with a nonzero code. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "libtx/libtx.h"
#include "tests/lib/kits/banks_kit.h"

static unsigned refused_port;

FIXTURE(open_group)
{
    struct world_options options = {.name = "config", .fail = kit_fail};

    kit.world = world_new(&options);
    refused_port = world_port(kit.world);
}

/* Helpers */

/* Expects each of `words`, separated by "|", in `text`. */
static void assert_says(const char *text, const char *words)
{
    char copy[256], *rest = copy, *word;

    snprintf(copy, sizeof copy, "%s", words);
    while ((word = strsep(&rest, "|")) != NULL) {
        if (strstr(text, word) == NULL)
            fail_msg("\"%s\" does not say \"%s\"", text, word);
    }
}

static const char *in_world(const char *name, char out[2 * WORLD_PATH_SIZE])
{
    snprintf(out, 2 * WORLD_PATH_SIZE, "%s/%s", world_dir(kit.world), name);
    return out;
}

/* Runs a daemon. The default addresses and directory may be in use on this machine, so they are replaced.
 * `flags` can override them, because the last of two equal flags wins. */
static struct world_output run_daemon(const char *program, bool is_check, const char *const *flags)
{
    const char *argv[32];
    char path[WORLD_PATH_SIZE], identity[WORLD_PATH_SIZE], keys[WORLD_PATH_SIZE], data[2 * WORLD_PATH_SIZE];
    char listen_at[64];
    size_t n = 0;

    snprintf(listen_at, sizeof listen_at, "tcp://127.0.0.1:%u", refused_port);
    argv[n++] = world_program(kit.world, program, path);
    if (is_check)
        argv[n++] = "--check";
    argv[n++] = "--listen";
    argv[n++] = listen_at;
    argv[n++] = strcmp(program, "txcoordd") == 0 ? "--data_dir" : "--coordinators";
    argv[n++] = strcmp(program, "txcoordd") == 0 ? in_world("refused.data", data) : listen_at;
    argv[n++] = "--identity";
    argv[n++] = world_identity(kit.world, "node_0", identity);
    argv[n++] = "--keys";
    argv[n++] = world_keys(kit.world, keys);
    while (*flags != NULL && n < 31)
        argv[n++] = *flags++;
    argv[n] = NULL;
    return world_run(kit.world, argv);
}

/* Expects a failure with one line that begins with the program's name and contains `words`. Releases `o`. */
static void assert_failure(struct world_output o, const char *program, const char *words)
{
    if (o.code == 0)
        fail_msg("%s has accepted %s", program, words);
    assert_int_equal(o.code, 1);
    assert_string_equal(o.text, "");
    assert_int_equal(strncmp(o.error, program, strlen(program)), 0);
    if (strchr(o.error, '\n') == NULL || strchr(o.error, '\n')[1] != 0)
        fail_msg("not one line: %s", o.error);
    assert_says(o.error, words);
    world_output_release(&o);
}

static void assert_start_refuses(const char *program, const char *const *flags, const char *words)
{
    assert_failure(run_daemon(program, false, flags), program, words);
}

static void assert_refuses(const char *program, const char *const *flags, const char *words)
{
    assert_failure(run_daemon(program, true, flags), program, words);
    assert_start_refuses(program, flags, words);
}

/* Expects --check to pass and print `words`. Every password in these tests contains "s3cret". */
static void assert_check_prints(const char *program, const char *const *flags, const char *words)
{
    struct world_output o = run_daemon(program, true, flags);

    assert_says(o.error, "the settings are valid");
    assert_int_equal(o.code, 0);
    assert_int_equal(strstr(o.error, "sudo -u assent") != NULL, geteuid() == 0);
    assert_says(o.text, words);
    assert_null(strstr(o.text, "s3cret"));
    assert_null(strstr(o.error, "s3cret"));
    world_output_release(&o);
}

static const char *write_file(const char *name, const char *text, char path[2 * WORLD_PATH_SIZE])
{
    FILE *f = fopen(in_world(name, path), "w");

    assert_non_null(f);
    fputs(text, f);
    fclose(f);
    return path;
}

SUITE(.open = open_group);

/* Wrong settings */

TEST(test_wrong_flags_of_the_coordinator)
{
    static const struct {
        const char *flag, *value, *words;
    } cases[] = {
        {"--no_such_thing", "1", "no_such_thing"},
        {"--node_id", "many", "node_id|many"},
        {"--node_id", "0", "node_id"},
        {"--node_id", "-1", "node_id"},
        {"--node_id", "99999999999999999999", "node_id"},
        {"--segment_size", "1", "segment_size"},
        {"--segment_size", "64q", "segment_size|64q"},
        {"--snapshot_size", "", "snapshot_size"},
        {"--retention", "5parsecs", "retention|5parsecs"},
        {"--vote_timeout", "99d", "vote_timeout"},
        {"--log_level", "loud", "invalid log_level|loud|use error, warn, info or debug"},
        {"--listen", "nonsense", "listen|nonsense"},
        {"--listen", "tcp://256.0.0.1:7000", "listen"},
        {"--listen", "", "listen|empty"},
        {"--listen", "tcp://*:7401", "listen|advertise"},
        {"--advertise", "tcp://*:7401", "advertise"},
        {"--peer_listen", "", "peer_listen|empty"},
        {"--peer_listen", "tcp://0.0.0.0:7402", "peer_listen|peer_advertise"},
        {"--peer_listen", "tcp://[0::0]:7402", "peer_listen|peer_advertise"},
        {"--audit_log", "/no/such/audit", "audit_log|/no/such/audit"},
        {"--http_listen", "nonsense", "http_listen|nonsense"},
        {"--peer_listen", "tcp://127.0.0.1", "peer_listen"},
        {"--restore", "/nonexistent", "restore|/nonexistent"},
        {"--config", "/no/such/file", "/no/such/file"},
        {"word", NULL, "word"},
        {"--listen", NULL, "listen"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        assert_refuses("txcoordd", WORLD_ARGS(cases[i].flag, cases[i].value), cases[i].words);
}

TEST(test_wrong_flags_of_the_agent)
{
    static const struct {
        const char *flag, *value, *words;
    } cases[] = {
        {"--no_such_thing", "1", "no_such_thing"},
        {"--log_level", "loud", "invalid log_level|loud|use error, warn, info or debug"},
        {"--coordinators", "nonsense", "coordinators"},
        {"--listen", "nonsense", "listen|nonsense"},
        {"--listen", "", "listen|empty"},
        {"--listen", "tcp://*:7501", "listen|advertise"},
        {"--advertise", "tcp://[::]:7501", "advertise|others"},
        {"--serve", "good,other", "good"},
        {"--serve", "other,other", "other|twice"},
        {"--serve", "other ,\tother", "other|twice"},
        {"--resource.bank_a", "oracle\twhatever", "bank_a|oracle"},
        {"--serve", "", "serve"},
        {"--resource.a b", "postgresql dbname=bank", "a b"},
        {"--resource.bank_a", "oracle whatever", "bank_a|oracle"},
        {"--resource.bank_a", "postgresql host", "bank_a"},
        {"--resource.good", "postgresql password_file=/no/such/file", "good|/no/such/file"},
        {"--resource.good", "mysql host=127.0.0.1 user=u password_file=/no/such/file", "good|/no/such/file"},
        {"--resource.good", "redis host=127.0.0.1 ssl-ca=/no/such/file", "good|ssl-ca"},
        {"--statements", "/no/such/file", "/no/such/file"},
        {"--name", "no/name", "name|no/name"},
        {"--config", "/no/such/file", "/no/such/file"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        assert_refuses("txagentd",
                       WORLD_ARGS("--resource.good", "postgresql dbname=bank", cases[i].flag, cases[i].value),
                       cases[i].words);
    assert_refuses("txagentd", WORLD_ARGS("--name", "idle"), "resource");
}

TEST(test_wrong_lines_in_a_file)
{
    char path[2 * WORLD_PATH_SIZE];

    write_file("unknown.conf", "# a comment\n\nnode_id = 1\nnot_a_key = 2\n", path);
    assert_refuses("txcoordd", WORLD_ARGS("--config", path), "unknown.conf|4|not_a_key");
    write_file("value.conf", "node_id = one\n", path);
    assert_refuses("txcoordd", WORLD_ARGS("--config", path), "value.conf|1|node_id|one");
    write_file("syntax.conf", "node_id\n", path);
    assert_refuses("txcoordd", WORLD_ARGS("--config", path), "syntax.conf|1");
    write_file("twice.conf", "no_such.thing = x\n", path);
    assert_refuses("txagentd", WORLD_ARGS("--config", path), "twice.conf|1|no_such.thing");
}

TEST(test_directories_that_cannot_be_used)
{
    char path[2 * WORLD_PATH_SIZE];

    write_file("a_file", "", path);
    assert_refuses("txcoordd", WORLD_ARGS("--data_dir", path), "a_file");
    assert_start_refuses("txcoordd", WORLD_ARGS("--data_dir", "/proc/assent"), "/proc/assent");
    assert_refuses("txcoordd", WORLD_ARGS("--data_dir", in_world("no/such/parent", path)), "no/such/parent");
}

/* Gives `program` each flag in the --help of `owner`. */
static void assert_suggests_no_lookalike(const char *program, const char *owner)
{
    struct world_output help = run_daemon(owner, false, WORLD_ARGS("--help"));
    char flag[64];

    assert_non_null(strstr(help.text, "\n  --"));
    for (const char *at = help.text; (at = strstr(at + 1, "\n  --")) != NULL;) {
        struct world_output o;

        snprintf(flag, sizeof flag, "%.*s", (int)strcspn(at + 3, " =\n"), at + 3);
        o = run_daemon(program, true, WORLD_ARGS(flag, "1", "--no_such_flag"));
        if (strstr(o.error, "did you mean") != NULL)
            fail_msg("%s", o.error);
        world_output_release(&o);
    }
    world_output_release(&help);
}

TEST(test_a_setting_of_the_other_daemon)
{
    assert_refuses("txcoordd", WORLD_ARGS("--idle_timeout", "30s"), "--idle_timeout|a setting of txagentd");
    assert_suggests_no_lookalike("txcoordd", "txagentd");
    assert_suggests_no_lookalike("txagentd", "txcoordd");
}

TEST(test_keys_and_insecure)
{
    char mine[2 * WORLD_PATH_SIZE], text[128], peer[128];

    write_file("mine.key", "assent-secret-key AAAA\n", mine);
    assert_refuses("txcoordd", WORLD_ARGS("--identity", mine), "identity|mine.key|chmod 600");
    assert_refuses("txagentd", WORLD_ARGS("--identity", mine, "--resource.a", "postgresql dbname=bank"),
                   "identity|mine.key|chmod 600");
    assert_int_equal(chmod(world_keys(kit.world, mine), 0644), 0);
    assert_refuses("txcoordd", WORLD_ARGS("--identity", mine), "identity|has no secret key|ASSENT_KEYS");
    assert_refuses("txcoordd", WORLD_ARGS("--keys", "/no/such/keys"), "keys|/no/such/keys");
    assert_refuses("txcoordd", WORLD_ARGS("--insecure=true", "--listen", "tcp://233.252.0.1:7401"),
                   "listen|insecure|loopback");
    snprintf(text, sizeof text, "tcp://127.0.0.1:%u", world_port(kit.world));
    assert_refuses("txcoordd",
                   WORLD_ARGS("--insecure=true", "--listen", text, "--peer_listen", "tcp://233.252.0.1:7402",
                              "--peer_advertise", "tcp://233.252.0.2:7402"),
                   "peer_listen|insecure|loopback");
    assert_refuses("txcoordd",
                   WORLD_ARGS("--insecure=true", "--listen", text, "--advertise", "tcp://233.252.0.1:7401"),
                   "advertise|insecure|loopback");
    snprintf(peer, sizeof peer, "tcp://127.0.0.1:%u", world_port(kit.world));
    assert_refuses("txcoordd",
                   WORLD_ARGS("--insecure=true", "--listen", text, "--peer_listen", peer, "--peer_advertise",
                              "tcp://233.252.0.2:7402"),
                   "peer_advertise|insecure|loopback");
    assert_refuses("txagentd",
                   WORLD_ARGS("--insecure=true", "--listen", "tcp://233.252.0.1:7501", "--resource.a",
                              "postgresql dbname=bank"),
                   "listen|insecure|loopback");
    assert_refuses("txagentd",
                   WORLD_ARGS("--insecure=true", "--coordinators", "tcp://233.252.0.2:7401", "--resource.a",
                              "postgresql dbname=bank"),
                   "coordinators|insecure|loopback");
}

TEST(test_taken_port)
{
    char listen_at[64], data[2 * WORLD_PATH_SIZE], port_text[8];
    unsigned port = world_port(kit.world);
    int s = world_listen(kit.world, port, 1);

    snprintf(listen_at, sizeof listen_at, "tcp://127.0.0.1:%u", port);
    snprintf(port_text, sizeof port_text, "%u", port);
    in_world("taken.data", data);
    assert_start_refuses("txcoordd", WORLD_ARGS("--data_dir", data, "--listen", listen_at), port_text);
    assert_start_refuses("txagentd",
                         WORLD_ARGS("--listen", listen_at, "--resource.bank_a", "postgresql dbname=bank"),
                         port_text);
    assert_check_prints("txcoordd", WORLD_ARGS("--listen", listen_at), listen_at);
    assert_check_prints("txagentd", WORLD_ARGS("--listen", listen_at, "--serve", "a"), listen_at);
    close(s);
}

/* Right settings */

TEST(test_check_prints_the_values_and_creates_nothing)
{
    char conf[2 * WORLD_PATH_SIZE], data[2 * WORLD_PATH_SIZE], audit[2 * WORLD_PATH_SIZE];

    write_file("check.conf",
               "node_id = 5\nretention = 120min\npeer_listen = tcp://*:1\npeer_advertise = tcp://localhost:1\n",
               conf);
    assert_check_prints(
        "txcoordd",
        WORLD_ARGS("--config", conf, "--node_id=7", "--data_dir", in_world("check.data", data), "--audit_log",
                   in_world("check\taudit", audit)),
        "node_id = 7\n|retention = 2h\n|segment_size = 8M\n|insecure = false\n|check\\x09audit");
    assert_int_equal(access(data, F_OK), -1);
    assert_int_equal(access(audit, F_OK), -1);
}

TEST(test_check_hides_passwords)
{
    char conf[2 * WORLD_PATH_SIZE];

    write_file("secret.conf",
               "serve = x, y\n"
               "resource.a = postgresql dbname=bank password='a s3cret' sslpassword=s3cret\n"
               "resource.b = postgresql postgresql://u:s3cret@localhost/b?sslpassword=s3cret\n"
               "resource.c = mysql u:s3cret@tcp(localhost:1)/c\n"
               "resource.d = mariadb jdbc:mysql://localhost/d?user=u&password=s3cret\n"
               "resource.e = redis redis://:s3cret@localhost/2\n"
               "resource.f = postgresql postgresql://u:a@s3cret/s3cret@localhost\n",
               conf);
    assert_int_equal(chmod(conf, 0600), 0);
    assert_check_prints("txagentd", WORLD_ARGS("--config", conf),
                        "\nname = |serve = x,y\n|resource.a = postgresql dbname=|(hidden)|resource.e = redis ");
}

TEST(test_check_covers_the_files_of_a_login)
{
    struct world_output o =
        run_daemon("txagentd", true, WORLD_ARGS("--resource.a=postgresql passfile=/dev/null/pass"));

    assert_int_equal(o.code, 1);
    assert_says(o.error, "resource a|passfile: cannot read /dev/null/pass");
    world_output_release(&o);
    o = run_daemon("txagentd", true, WORLD_ARGS("--resource.a=postgresql sslcert=/nonexistent"));
    assert_int_equal(o.code, 0);
    assert_says(o.error, "warning: resource a: its sslcert does not exist");
    world_output_release(&o);
}

TEST(test_check_refuses_a_passfile_that_libpq_ignores)
{
    char path[2 * WORLD_PATH_SIZE], flag[3 * WORLD_PATH_SIZE];
    struct world_output o;

    write_file("pgpass", "*:*:*:*:s3cret\n", path);
    snprintf(flag, sizeof flag, "--resource.a=postgresql passfile=%s", path);
    assert_int_equal(chmod(path, 0640), 0);
    assert_failure(run_daemon("txagentd", true, WORLD_ARGS(flag)), "txagentd", "libpq ignores|chmod 600");
    setenv("PGPASSFILE", path, 1);
    o = run_daemon("txagentd", true, WORLD_ARGS("--resource.a=postgresql dbname=a"));
    unsetenv("PGPASSFILE");
    assert_says(o.error, "libpq ignores PGPASSFILE|the settings are valid");
    world_output_release(&o);
    assert_int_equal(chmod(path, 0600), 0);
    assert_check_prints("txagentd", WORLD_ARGS(flag), "resource.a");
    assert_check_prints("txagentd", WORLD_ARGS("--resource.a=postgresql passfile=/dev/null"), "resource.a");
}

TEST(test_check_refuses_a_directory_as_passfile)
{
    struct world_output o;

    assert_failure(run_daemon("txagentd", true, WORLD_ARGS("--resource.a=postgresql passfile=/")), "txagentd",
                   "passfile: libpq ignores /, because it is a directory");
    setenv("PGPASSFILE", "/", 1);
    o = run_daemon("txagentd", true, WORLD_ARGS("--resource.a=postgresql dbname=a"));
    unsetenv("PGPASSFILE");
    assert_says(o.error, "libpq ignores PGPASSFILE|directory|the settings are valid");
    world_output_release(&o);
}

TEST(test_flag_wins_over_file)
{
    char conf[2 * WORLD_PATH_SIZE], text[128], listen_at[64];
    struct world_process *p;
    char program[WORLD_PATH_SIZE], data[2 * WORLD_PATH_SIZE];
    char identity[WORLD_PATH_SIZE], keys[WORLD_PATH_SIZE];
    unsigned in_file = world_port(kit.world), in_flag = world_port(kit.world);

    snprintf(text, sizeof text, "listen = tcp://127.0.0.1:%u\nlog_level=debug\n", in_file);
    write_file("wins.conf", text, conf);
    snprintf(listen_at, sizeof listen_at, "--listen=tcp://127.0.0.1:%u", in_flag);
    p = world_process_new(kit.world, "wins",
                          WORLD_ARGS(world_program(kit.world, "txcoordd", program), "--config", conf, listen_at,
                                     "--data_dir", in_world("wins.data", data), "--identity",
                                     world_identity(kit.world, "node_0", identity), "--keys",
                                     world_keys(kit.world, keys)));
    world_process_start_ready(p, NULL);
    assert_true(world_process_logged(p, listen_at + 2));
    assert_int_equal(world_process_stop(p), 0);
}

TEST(test_second_coordinator_on_one_directory)
{
    struct world_process *p = world_coordinator_new(kit.world, "first", NULL);
    char data[2 * WORLD_PATH_SIZE], listen_at[64];

    world_process_start_ready(p, NULL);
    snprintf(listen_at, sizeof listen_at, "tcp://127.0.0.1:%u", world_port(kit.world));
    assert_start_refuses("txcoordd",
                         WORLD_ARGS("--data_dir", in_world("first.data", data), "--listen", listen_at),
                         "data_dir|first.data");
    assert_check_prints("txcoordd", WORLD_ARGS("--data_dir", data), "first.data");
    assert_int_equal(world_process_stop(p), 0);
    world_process_start_ready(p, NULL);
    world_process_kill(p);
    world_process_start_ready(p, NULL); /* a killed process leaves no stale lock */
    world_process_kill(p);
}

TEST(test_help_and_version)
{
    static const char *const programs[] = {"txcoordd", "txagentd", "txadmin"};
    char path[WORLD_PATH_SIZE], version[64];
    struct world_output o;

    for (size_t i = 0; i < sizeof programs / sizeof *programs; i++) {
        o = world_run(kit.world, WORLD_ARGS(world_program(kit.world, programs[i], path), "--help"));
        assert_int_equal(o.code, 0);
        assert_says(o.text, programs[i]);
        assert_says(o.text, "Report a bug");
        assert_string_equal(o.error, "");
        world_output_release(&o);
        o = world_run(kit.world, WORLD_ARGS(path, "-h"));
        assert_int_equal(o.code, 0);
        assert_says(o.text, "Report a bug");
        world_output_release(&o);
        o = world_run(kit.world, WORLD_ARGS(world_program(kit.world, programs[i], path), "--version"));
        assert_int_equal(o.code, 0);
        snprintf(version, sizeof version, "%s %s\n", programs[i], TX_VERSION);
        assert_string_equal(o.text, version);
        world_output_release(&o);
    }
}

TEST(test_habits_from_other_commands_get_the_right_form)
{
    kit_assert_admin(&kit, WORLD_ARGS("setup", "-h"), 0, "--database");
    kit_assert_admin(&kit, WORLD_ARGS("status", "-h", "localhost"), 2, "--coordinators tcp://HOST:PORT");
    kit_assert_admin(&kit, WORLD_ARGS("setup", "bank=postgresql://localhost/bank"), 2, "--database 'NAME KIND");
}

TEST(test_permission_denied_has_a_remedy)
{
    char closed[WORLD_PATH_SIZE + 16], inside[WORLD_PATH_SIZE + 32];
    struct world_process *daemons[3];

    snprintf(closed, sizeof closed, "%s/closed", world_dir(kit.world));
    snprintf(inside, sizeof inside, "%s/file", closed);
    assert_int_equal(mkdir(closed, 0), 0);
    assert_true(geteuid() != 0 || chown(closed, 65534, 65534) == 0);
    daemons[0] = world_coordinator_new(kit.world, "closed", WORLD_ARGS("--data_dir", closed));
    daemons[1] = world_coordinator_new(kit.world, "inside", WORLD_ARGS("--data_dir", inside));
    daemons[2] =
        world_agent_new(kit.world, "keyless", NULL, 0, WORLD_ARGS("--serve=bank", "--identity", inside));
    for (size_t i = 0; i < 3; i++) {
        world_process_start(daemons[i], NULL);
        assert_int_not_equal(world_process_wait(daemons[i], KIT_SETTLE_MS), 0);
        assert_true(
            world_process_logged(daemons[i], geteuid() == 0 ? "sudo -u nobody" : "Permission denied; "));
    }
    assert_int_equal(rmdir(closed), 0);
}
