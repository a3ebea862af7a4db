/* test_pipes: the agent reads some files for each connection. If one of them is a named pipe, the agent reports
 * it, and keeps answering. */
#include <stdio.h>

#include "tests/lib/kits/banks_kit.h"

static const char *path_of(const char *name, char out[WORLD_PATH_SIZE])
{
    snprintf(out, WORLD_PATH_SIZE, "%s/%s", world_dir(kit.world), name);
    return out;
}

static void shell(const char *script, const char *argument)
{
    struct world_output o =
        world_run(kit.world, WORLD_ARGS("/bin/sh", "-ec", "cd \"$0\"; umask 077; eval \"$2\"",
                                        world_dir(kit.world), argument, script));

    assert_int_equal(o.code, 0);
    world_output_release(&o);
}

/* The server does not know the user, so the agent connects again and again. `keyword` is NULL if the client
 * library finds the file by itself. */
static void assert_survives(struct world_server *s, const char *more, const char *keyword, const char *file)
{
    static unsigned n;
    char flag[3 * WORLD_PATH_SIZE], path[WORLD_PATH_SIZE], home[WORLD_PATH_SIZE], name[24];
    struct world_process *agent;

    snprintf(name, sizeof name, "agent_%u", ++n);
    snprintf(home, sizeof home, "HOME=%s", world_dir(kit.world));
    snprintf(flag, sizeof flag, "--resource.r%u=%s host=127.0.0.1 port=%u user=unknown %s %s%s", n,
             world_server_kind(s), world_server_port(s), more, keyword != NULL ? keyword : "",
             keyword != NULL ? path_of(file, path) : "");
    agent = world_agent_new(kit.world, name, NULL, 0, WORLD_ARGS(flag));
    shell("echo '[bank]' >$1", file);
    world_process_start(agent, home);
    world_process_await(agent, "state=down", KIT_SETTLE_MS);
    shell("mkfifo pipe; mv pipe $1", file);
    world_process_await(agent, "is a pipe", KIT_SETTLE_MS);
    assert_int_equal(world_process_stop(agent), 0);

    world_process_start(agent, home);
    assert_int_equal(world_process_wait(agent, KIT_SETTLE_MS), 1);
    assert_true(world_process_logged(agent, "is a pipe"));
    shell("rm $1", file);
}

KIT(.mariadb = true, .redis = true, .no_agents = true, .no_reset = true);

TEST(test_password_files)
{
    assert_survives(kit.bank[0], "", "password_file=", "password");
    assert_survives(kit.bank[1], "", "password_file=", "password");
    assert_survives(kit.redis, "", "password_file=", "password");
}

TEST(test_files_of_libpq)
{
    assert_survives(kit.bank[0], "", "passfile=", "password");
    assert_survives(kit.bank[0], "", "sslrootcert=", "authority");
    assert_survives(kit.bank[0], "service=bank", NULL, ".pg_service.conf");
    shell("mkdir .postgresql; printf '[bank]\\nsslcert=%s/certificate\\n' \"$PWD\" >$1", ".pg_service.conf");
    assert_survives(kit.bank[0], "service=bank", NULL, "certificate");
    assert_survives(kit.bank[0], "", NULL, ".postgresql/root.crl");
}

TEST(test_files_of_libmariadb)
{
    assert_survives(kit.bank[1], "", "ssl-ca=", "authority");
    assert_survives(kit.bank[1], "", "ssl-cert=", "certificate");
}
