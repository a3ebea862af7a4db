/* Programs that are built with Oracle's client library, libmysqlclient: libtx_mariadb.h refuses them and names
 * the remedies, and examples/mysql.c works. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

#define REMEDY "libmariadb alone, which also talks to MySQL, or use libtx_step.h with TX_MYSQL"

/* Runs shell commands in the world's directory, with the variables below. The caller releases the result. */
static struct world_output build_and_run(const char *commands)
{
    static const char variables[] =
        "set -e; cd \"$1\"; build=${2%/*} oracle=${3%/bin/*} PORT=$4 CONNINFO=$5; SOURCE=$build/../..;"
        "CC=\"cc -Wall -Werror -I$SOURCE -I$SOURCE/libtx -Wl,--no-as-needed -Wl,-rpath,$build:$PWD\";"
        "ORACLE_H=-I$oracle/include/mysql ORACLE=\"$oracle/lib/libmysqlclient.so -Wl,-rpath,$oracle/lib\";"
        "MARIADB_H=$(pkg-config --cflags libmariadb) MARIADB=$(pkg-config --libs libmariadb);"
        "PG=$(pkg-config --cflags --libs libpq) CORE=$build/libtx-core.so;"
        "SHARED=$build/libtx.so STATIC=\"$build/libtx.a $PG -lnanomsg -lssl -lcrypto -lsodium\";"
        "eval \"$6\"";
    char program[WORLD_PATH_SIZE], server[WORLD_PATH_SIZE], conninfo[WORLD_PATH_SIZE], port[16];

    snprintf(port, sizeof port, "%u", world_server_port(kit.bank[1]));
    return world_run(kit.world, WORLD_ARGS("/bin/sh", "-c", variables, "sh", world_dir(kit.world),
                                           world_program(kit.world, "txcoordd", program),
                                           world_server_program(kit.bank[1], "mysqld", server), port,
                                           world_server_conninfo(kit.bank[0], "app", conninfo), commands));
}

/* Asserts the exit code, and that the output has this text. */
static void assert_prints(const char *commands, int code, const char *text)
{
    struct world_output o = build_and_run(commands);

    if (o.code != code || strstr(o.text, text) == NULL)
        fail_msg("%s: expected %d and \"%s\", got %d and: %s%s", commands, code, text, o.code, o.text, o.error);
    world_output_release(&o);
}

FIXTURE(open_group)
{
    assert_prints("parts=$SOURCE/tests/e2e/mysql/libraries;"
                  "$CC -c $MARIADB_H $parts/enlister.c;"
                  "$CC -c -fPIC $ORACLE_H $parts/opener.c -o oracle.o;"
                  "$CC -c -fPIC $MARIADB_H $parts/opener.c -o mariadb.o;"
                  "$CC -shared oracle.o $ORACLE -o oracle-module.so;"
                  "$CC -shared mariadb.o $MARIADB -o mariadb-module.so",
                  0, "");
}

KIT(.dialect = &dialect_mysql, .no_reset = true);
SUITE(.open = open_group);

/* libtx_mariadb.h */

TEST(test_header_gives_one_error)
{
    assert_prints("cc -fsyntax-only -I$SOURCE/libtx $ORACLE_H $PG $SOURCE/examples/mariadb.c 2>said || true;"
                  "echo errors: $(grep -c 'error:' said).; grep -o 'build with libmariadb.*TX_MYSQL' said",
                  0, "errors: 1.\nbuild with libmariadb, which also talks to MySQL, or use libtx_step.h");
}

/* Links the enlister with these parts, with the shared and with the static libtx, and compares its output. */
static void assert_enlister_prints(const char *parts, const char *expected)
{
    static const char *const forms[] = {"$SHARED", "$STATIC"};

    for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
        char commands[WORLD_LINE_SIZE];

        snprintf(commands, sizeof commands, "$CC enlister.o %s %s -o enlister; ./enlister $PORT", forms[i],
                 parts);
        assert_prints(commands, 0, expected);
    }
}

/* A refusal leaves the transaction and the connection usable. `unconnected` may be NULL if it is the same. */
static void assert_refused(const char *parts, const char *cause, const char *unconnected)
{
    char message[256], expected[WORLD_LINE_SIZE];

    snprintf(message, sizeof message, "%s. Link with " REMEDY, cause);
    snprintf(expected, sizeof expected,
             "snapshot: TX_EINVAL bank_b: %s\nunconnected: TX_EINVAL enlist bank_b: %s\n"
             "enlist: TX_EINVAL enlist bank_b: %s\ncommit: rolled back: enlist bank_b: ",
             message, unconnected != NULL ? unconnected : message, message);
    assert_enlister_prints(parts, expected);
}

TEST(test_oracle_alone)
{
    assert_refused("oracle.o $ORACLE", "the program is linked with libmysqlclient", NULL);
}

TEST(test_oracle_first)
{
    assert_refused("oracle.o $ORACLE $MARIADB", "libmysqlclient hides libmariadb in this program", NULL);
}

/* The handle is libmariadb's, but libtx would call Oracle's functions with it. */
TEST(test_oracle_first_with_module_of_mariadb)
{
    assert_refused("$ORACLE mariadb-module.so $MARIADB", "libmysqlclient hides libmariadb in this program",
                   NULL);
}

/* libtx would call libmariadb's functions, but the handle is Oracle's. */
TEST(test_mariadb_first_with_module_of_oracle)
{
    assert_refused("$MARIADB oracle-module.so", "the connection was not opened by libmariadb",
                   "the connection is closed");
}

/* Oracle's library does no harm if nothing uses it. */
TEST(test_mariadb_first)
{
    assert_enlister_prints("mariadb.o $MARIADB $ORACLE",
                           "snapshot: ok\nunconnected: TX_EINVAL enlist bank_b: the connection is closed\n"
                           "enlist: ok\ncommit: ok\n");
}

/* examples/mysql.c */

static long long first_balance(int bank)
{
    return world_sql_number(kit.bank[bank], "SELECT balance FROM accounts WHERE id = 1");
}

static void assert_example_prints(int code, const char *text)
{
    long long before = first_balance(1);

    assert_prints("./example \"$CONNINFO\" 127.0.0.1 $PORT app '' bank", code, text);
    kit_assert_sound(&kit);
    assert_int_equal(first_balance(1) - before, code == 0 ? 10 : 0);
}

/* Makes PostgreSQL execute this statement when the branch prepares, and expects a rollback. */
static void assert_example_rolls_back(const char *statement, const char *text)
{
    world_sql(kit.bank[0],
              "CREATE FUNCTION object() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN %s; RETURN NULL; END$$;"
              "CREATE CONSTRAINT TRIGGER object AFTER UPDATE ON accounts INITIALLY DEFERRED"
              " FOR EACH ROW EXECUTE FUNCTION object()",
              statement);
    assert_example_prints(1, text);
    world_sql(kit.bank[0], "DROP TRIGGER object ON accounts; DROP FUNCTION object");
}

static void check_example(const char *build)
{
    assert_prints(build, 0, "");
    assert_example_prints(0, "committed: moved 10\n");

    world_sql(kit.bank[1], "RENAME TABLE accounts TO hidden");
    assert_prints("./example \"$CONNINFO\" 127.0.0.1 $PORT app '' bank", 1, "not committed: bank_b: Table");
    world_sql(kit.bank[1], "RENAME TABLE hidden TO accounts");
    kit_assert_sound(&kit);

    for (int i = 0; i < 2; i++) {
        world_sql(kit.bank[i], "UPDATE accounts SET id = -1 WHERE id = 1");
        assert_prints("./example \"$CONNINFO\" 127.0.0.1 $PORT app '' bank", 1, "has no account 1");
        world_sql(kit.bank[i], "UPDATE accounts SET id = 1 WHERE id = -1");
        kit_assert_sound(&kit);
    }

    assert_example_rolls_back("RAISE 'frozen account'", "frozen account");
    assert_example_rolls_back("PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(60)", "bank_a");
}

TEST(test_example_with_oracle, .set_up = set_up_banks)
{
    check_example("$CC $ORACLE_H $SOURCE/examples/mysql.c $CORE $PG $ORACLE -o example");
}

TEST(test_example_with_mariadb, .set_up = set_up_banks)
{
    check_example("$CC $MARIADB_H $SOURCE/examples/mysql.c $CORE $PG $MARIADB -o example");
}
