/* test_witness_refused: if a server refuses a step of creating assent.witness, the setup scripts leave the
 * table as it was, and do everything else. They fail only if the operator has asked for the table. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

#define NO_TABLE "Setup went on without the table assent.witness"

static struct world_server *postgresql, *mariadb;

FIXTURE(open_servers)
{
    kit.world =
        world_new(&(struct world_options){.name = "witness_refused", .no_fsync = true, .fail = kit_fail});
    postgresql = world_server_new(kit.world, "bank_a", &(struct world_server_options){0});
    mariadb = world_server_new(kit.world, "bank_b", &(struct world_server_options){.mariadb = true});
}

SUITE(.open = open_servers);

static void assert_output(struct world_output o, bool succeeds, const char *part)
{
    if ((o.code == 0) != succeeds || (strstr(o.text, part) == NULL && strstr(o.error, part) == NULL))
        fail_msg("expected \"%s\", got %d: %s%s", part, o.code, o.text, o.error);
    world_output_release(&o);
}

/* PostgreSQL */

static struct world_output set_up_postgresql(const char *variable)
{
    char conninfo[WORLD_PATH_SIZE];

    return world_psql(kit.world, world_server_conninfo(postgresql, "postgres", conninfo),
                      "sql/setup-postgresql.sql", WORLD_ARGS(variable));
}

/* From now on, the server refuses each statement with this tag once the table exists. */
static void refuse(const char *tag)
{
    world_sql(postgresql,
              "DROP FUNCTION IF EXISTS public.refuse() CASCADE;"
              "CREATE FUNCTION public.refuse() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN"
              "  IF to_regclass('assent.witness') IS NOT NULL THEN RAISE 'against the rules'; END IF; END$$;"
              "CREATE EVENT TRIGGER refuse ON ddl_command_end WHEN TAG IN ('%s') EXECUTE FUNCTION refuse()",
              tag);
}

static long long count_objects(void)
{
    return world_sql_number(
        postgresql, "SELECT num_nonnulls(to_regclass('assent.witness'), to_regproc('assent.discard_row'))");
}

TEST(test_postgresql_goes_on_after_any_refused_step)
{
    static const char *const tags[] = {"CREATE TABLE", "ALTER TABLE", "CREATE FUNCTION", "CREATE TRIGGER",
                                       "GRANT"};

    world_sql(postgresql, "DROP TABLE assent.witness; DROP FUNCTION assent.discard_row()");
    for (size_t i = 0; i < sizeof tags / sizeof *tags; i++) {
        refuse(tags[i]);
        assert_output(set_up_postgresql("applications=app"), true, NO_TABLE ": against the rules");
        assert_int_equal(count_objects(), 0);
    }
}

TEST(test_postgresql_fails_last_if_the_table_was_requested)
{
    refuse("CREATE TABLE");
    assert_output(set_up_postgresql("witness=on"), false, "max_prepared_transactions is");
    assert_int_equal(count_objects(), 0);
}

TEST(test_postgresql_names_the_publication_as_the_reason)
{
    world_sql(postgresql, "DROP EVENT TRIGGER refuse; CREATE PUBLICATION p FOR ALL TABLES");
    assert_output(set_up_postgresql("applications=app"), true, NO_TABLE ": a publication FOR ALL TABLES");
    assert_int_equal(count_objects(), 0);
}

/* The script would replace this table, because another administrator owns it. */
TEST(test_postgresql_keeps_a_working_table)
{
    assert_output(set_up_postgresql("witness=on"), true, "max_prepared_transactions is");
    world_sql(postgresql, "DROP PUBLICATION p; INSERT INTO assent.witness VALUES (1, 'bank_a', 7, 1);"
                          "CREATE ROLE other SUPERUSER; ALTER TABLE assent.witness OWNER TO other");
    refuse("CREATE TABLE");
    assert_output(set_up_postgresql("applications=app"), true, "assent.witness as it was: against the rules");
    assert_int_equal(world_sql_number(postgresql, "SELECT count FROM assent.witness"), 7);
}

/* MariaDB and MySQL */

#define AGENT "SET @agent = 'fresh@127.0.0.1', @databases = 'bank', "

static long long count_tables(void)
{
    return world_sql_number(mariadb, "SELECT COUNT(*) FROM information_schema.TABLES"
                                     " WHERE TABLE_SCHEMA = 'assent' AND TABLE_NAME = 'witness'");
}

/* This administrator may do all that the script needs, except to grant UPDATE on the table. */
TEST(test_mariadb_keeps_a_working_table)
{
    world_sql(mariadb, "CREATE USER dba@'127.0.0.1'");
    world_sql(mariadb,
              "GRANT PROCESS, CREATE USER, CREATE, DROP, SELECT, INSERT, CREATE ROUTINE, ALTER ROUTINE,"
              " EXECUTE%s ON *.* TO dba@'127.0.0.1' WITH GRANT OPTION",
              world_is_mysql() ? ", XA_RECOVER_ADMIN" : "");
    world_sql(mariadb, "GRANT ALL ON bank.* TO dba@'127.0.0.1' WITH GRANT OPTION");
    world_sql(mariadb, "GRANT ALL ON assent.receipt TO dba@'127.0.0.1' WITH GRANT OPTION");
    assert_output(world_server_script(mariadb, "dba", "setup", AGENT "@witness = NULL"), true,
                  "assent.witness as it was: ");
    assert_int_equal(count_tables(), 1);
}

TEST(test_mariadb_takes_its_table_back_after_a_refused_grant)
{
    world_sql(mariadb, "DROP TABLE assent.witness");
    assert_output(world_server_script(mariadb, "dba", "setup", AGENT "@witness = 'on'"), false, "denied");
    assert_int_equal(count_tables(), 0);
    assert_output(world_server_script(mariadb, "dba", "setup", AGENT "@witness = NULL"), true, NO_TABLE);
    assert_int_equal(count_tables(), 0);
}

/* InnoDB refuses a table whose file already exists. */
TEST(test_mariadb_goes_on_after_a_refused_table)
{
    char *data = world_sql_text(mariadb, "SELECT @@datadir");

    world_sql(mariadb, "DROP USER IF EXISTS fresh@'127.0.0.1'");
    world_sql(mariadb, "DROP TABLE assent.receipt");
    assert_output(world_run(kit.world, WORLD_ARGS("/bin/sh", "-c", "mkdir \"$0/assent/witness.ibd\"", data)),
                  true, "");
    free(data);
    assert_output(world_server_script(mariadb, "root", "setup", AGENT "@witness = NULL"), true, NO_TABLE);
    assert_int_equal(count_tables(), 0);
    assert_int_equal(world_sql_number(mariadb, "SELECT COUNT(*) FROM mysql.db WHERE user = 'fresh'"), 1);
}
