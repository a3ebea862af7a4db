/* test_soak: short runs of tests/soak, which injects random faults under load and checks the results. The seed
 * is fixed; `make soak` tries new ones. One run falsifies a bank's data, which soak must detect. */
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/lib/test.h"
#include "tests/lib/world/world.h"

#define SEED "1"

/* Finds ../soak/soak, relative to this program's directory. */
static void soak_path(char *out, size_t size)
{
    ssize_t n = readlink("/proc/self/exe", out, size - 32);

    assert_true(n > 0);
    out[n] = 0;
    *strrchr(out, '/') = 0;
    *strrchr(out, '/') = 0;
    strcat(out, "/soak/soak");
}

static void run(const char *options)
{
    char path[4096], command[4400];
    int status;

    soak_path(path, sizeof path);
    snprintf(command, sizeof command, "exec '%s' --seed %s %s", path, SEED, options);
    fflush(NULL);
    status = system(command);
    assert_true(WIFEXITED(status));
    assert_int_equal(WEXITSTATUS(status), 0);
}

SUITE(.only_if = world_lacks_mysql);

TEST(test_three_coordinators_and_mariadb)
{
    run("--clients 8 --coordinators 3 --seconds 25 --mariadb on");
}

/* A short run is enough to show that clients work with a list of five coordinators. */
TEST(test_five_coordinators)
{
    run("--clients 8 --coordinators 5 --seconds 8 --mariadb off");
}

TEST(test_one_coordinator)
{
    run("--clients 8 --coordinators 1 --seconds 10 --mariadb off");
}

TEST(test_clients_with_default_timeouts)
{
    run("--seconds 15 --mariadb off");
}

/* --forge deletes a receipt from one bank, outside any distributed transaction. */
TEST(test_falsified_bank_is_found)
{
    char path[4096], command[4200], line[1024];
    bool found = false;
    FILE *f;

    soak_path(path, sizeof path);
    snprintf(command, sizeof command,
             "'%s' --seed %s --clients 8 --coordinators 1 --seconds 1 --mariadb off --forge 2>&1", path, SEED);
    f = popen(command, "r");
    assert_non_null(f);
    while (fgets(line, sizeof line, f) != NULL)
        found |= strstr(line, "committed in one bank, not in another") != NULL;
    assert_int_equal(WEXITSTATUS(pclose(f)), 1);
    assert_true(found);
}

SUITE(.only_if = world_is_mysql);

TEST(test_postgresql_mariadb_and_mysql)
{
    run("--clients 8 --coordinators 3 --seconds 20 --mariadb on --mysql on");
}
