/* samples_kit: the servers, the agents and the application that the writer of a sample and its test share. See
 * tests/stored/README.md. */
#ifndef ASSENT_TESTS_SAMPLES_KIT_H
#define ASSENT_TESTS_SAMPLES_KIT_H

#include <cjson/cJSON.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/protocol/call_context.h"
#include "libtx/shared/util/json.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/world_internal.h"

/* Positions and evidence name a PostgreSQL server by these numbers. A sample is too small for a data directory,
 * so each new server gets the same ones. Changing them would make the committed samples fail. So
 * would another oid of the database bank, which is the second object that the world creates. */
enum {
    SAMPLE_SYSTEM = 7000001, /* the system identifier of bank_a; bank_b has the next one */
    SAMPLE_SCHEMA_OID = 17000,
    SAMPLE_FIRST_XID = 2000,
    SAMPLE_LAST_XID = 3000,
};
#define SAMPLE_LAST_LSN "0/4000000"

#define SAMPLE_HOUR "3600000"

enum sample_resource { BANK_A, BANK_B, BANK_M, JOBS, STOCK, SAMPLE_RESOURCES };
static const char *const sample_names[SAMPLE_RESOURCES] = {"bank_a", "bank_b", "bank_m", "jobs", "stock"};

static struct world_server *servers[SAMPLE_RESOURCES];   /* stock has none */
static struct world_process *agents[SAMPLE_RESOURCES];   /* the example is its own agent */
static char branches[SAMPLE_RESOURCES][WORLD_LINE_SIZE]; /* arguments for the application */

/* Runs a command in the world's directory. Returns its output without the last newline, valid until the next
 * call. */
__attribute__((format(printf, 1, 2))) static inline const char *shell(const char *format, ...)
{
    static struct world_output o;
    char command[2 * WORLD_LINE_SIZE];
    size_t n;
    va_list args;

    va_start(args, format);
    vsnprintf(command, sizeof command, format, args);
    va_end(args);
    world_output_release(&o);
    o = world_run(kit.world, WORLD_ARGS("/bin/sh", "-ec", command));
    if (o.code != 0)
        fail_msg("%s: %s", command, o.error);
    n = strlen(o.text);
    if (n > 0 && o.text[n - 1] == '\n')
        o.text[n - 1] = '\0';
    return o.text;
}

/* Commits empty transactions until the server has issued this xid. */
static inline void sample_advance_xid(struct world_server *s, int xid)
{
    world_sql(s,
              "DO $$BEGIN SET synchronous_commit = off;"
              " WHILE pg_current_xact_id()::text::int < %d LOOP COMMIT; END LOOP; END$$",
              xid);
}

/* Gives the server its system identifier, and the schema assent its oid. Large objects use up the oids. */
static inline void sample_pin_server(struct world_server *s, uint64_t system)
{
    char conninfo[WORLD_PATH_SIZE];
    struct world_output o;

    world_server_stop(s);
    world_identity_set(kit.world, s->data, system);
    world_server_start(s);
    world_sql(s,
              "SET client_min_messages = error; DROP SCHEMA assent CASCADE;"
              "DO $$BEGIN WHILE lo_create(0) < %d LOOP END LOOP; END$$; CREATE SCHEMA assent",
              SAMPLE_SCHEMA_OID - 1);
    assert_int_equal(world_sql_number(s, "SELECT 'assent'::regnamespace::oid"), SAMPLE_SCHEMA_OID);
    o = world_psql(kit.world, world_server_conninfo(s, "postgres", conninfo), "sql/setup-postgresql.sql",
                   WORLD_ARGS("applications=app"));
    assert_int_equal(o.code, 0);
    world_output_release(&o);
}

/* Adds the other servers to an open kit, and defines an agent for each resource without starting it. */
static inline void samples_add_servers(void)
{
    char text[WORLD_PATH_SIZE];

    for (int i = BANK_A; i <= BANK_B; i++) {
        servers[i] = kit.bank[i];
        sample_pin_server(servers[i], SAMPLE_SYSTEM + (uint64_t)i);
        snprintf(branches[i], sizeof *branches, "%s=%s", sample_names[i],
                 world_server_conninfo(servers[i], "app", text));
    }
    servers[BANK_M] =
        world_server_new(kit.world, "bank_m", &(struct world_server_options){.dialect = &dialect_mariadb});
    world_sql(servers[BANK_M], "CREATE TABLE receipts (name varchar(100) PRIMARY KEY)");
    snprintf(branches[BANK_M], sizeof *branches, "bank_m=%u", world_server_port(servers[BANK_M]));
    servers[JOBS] = world_redis_new(kit.world, "jobs", NULL);
    strcpy(branches[JOBS], "jobs");
    strcpy(branches[STOCK], "stock");

    for (int i = BANK_A; i <= JOBS; i++) {
        snprintf(text, sizeof text, "agent_%s", sample_names[i]);
        if (i != BANK_M)
            agents[i] = world_agent_new(kit.world, text, &servers[i], 1, NULL);
    }
    /* Leave dbname out, because such a resource has a position of its own kind. */
    snprintf(text, sizeof text, "--resource.bank_m=mariadb host=127.0.0.1 port=%u user=assent_agent",
             world_server_port(servers[BANK_M]));
    agents[BANK_M] = world_agent_new(kit.world, "agent_bank_m", NULL, 0, WORLD_ARGS(text));
    snprintf(branches[STOCK], sizeof *branches, "tcp://127.0.0.1:%u", world_port(kit.world));
    agents[STOCK] = world_process_new(
        kit.world, "stock", WORLD_ARGS(world_program(kit.world, "examples/stock", text), branches[STOCK]));
    strcpy(branches[STOCK], "stock");
}

/* Returns the answer of txadmin, valid until the next call. `operand` may be NULL. It begins with a short
 * timeout, because txadmin otherwise waits seconds for the agents of a new leader, and some never come. */
static inline const cJSON *sample_ask(const char *verb, const char *operand)
{
    static cJSON *answer;
    char timeout[32];

    for (unsigned ms = 50; ms < 2 * KIT_SETTLE_MS; ms *= 2) {
        snprintf(timeout, sizeof timeout, "--timeout=%ums", ms);
        cJSON_Delete(answer);
        answer = world_admin_json(kit.world, WORLD_ARGS(timeout, verb, operand), NULL);
        if (json_is_true(answer, "ok"))
            return answer;
    }
    fail_msg("txadmin %s: %s", verb, cJSON_Print(answer));
    return NULL;
}

/* Returns the row of a list that has this value, or NULL. */
static inline const cJSON *sample_find_row(const cJSON *rows, const char *field, const char *value)
{
    const cJSON *row;

    cJSON_ArrayForEach(row, rows)
    {
        if (strcmp(json_text(row, field), value) == 0)
            break;
    }
    return row;
}

/* These two return a row of a new answer of sample_ask(), or NULL. */
static inline const cJSON *sample_find_resource(const char *name)
{
    return sample_find_row(json_member(sample_ask("resources", NULL), "resources"), "resource", name);
}

static inline const cJSON *sample_find_transaction(const char *id)
{
    return sample_find_row(json_member(sample_ask("transactions", NULL), "transactions"), "id", id);
}

static inline void sample_await_up(const char *resource)
{
    const cJSON *r;

    UNTIL (json_is_true(r = sample_find_resource(resource), "alive") && json_is_true(r, "up"), KIT_SETTLE_MS)
        world_sleep_ms(20);
}

/* Runs tests/stored/application, up to a crash point unless `crash` is NULL. Returns its last line, valid until
 * the next call. */
static inline const char *sample_apply(const char *crash, const char *const *args)
{
    static char line[WORLD_LINE_SIZE];
    char program[WORLD_PATH_SIZE], variable[64] = "--unset=ASSENT_CRASH", *last;
    const char *argv[16] = {"/usr/bin/env", variable,
                            world_program(kit.world, "tests/stored/application", program)};
    struct world_output o;

    if (crash != NULL)
        snprintf(variable, sizeof variable, "ASSENT_CRASH=%s=kill", crash);
    for (size_t n = 3; *args != NULL; n++)
        argv[n] = *args++;
    o = world_run(kit.world, argv);
    if (o.code != (crash != NULL ? -SIGKILL : 0))
        fail_msg("application %s: exit code %d: %s", argv[4], o.code, o.error);
    o.text[strlen(o.text) - 1] = '\0';
    last = strrchr(o.text, '\n');
    snprintf(line, sizeof line, "%s", last != NULL ? last + 1 : o.text);
    world_output_release(&o);
    return line;
}

/* Commits a call to a service, and returns the leader's join term. */
static inline unsigned long long sample_join(void)
{
    struct call_context context;

    assert_true(call_context_parse(
        sample_apply(NULL, WORLD_ARGS(SAMPLE_HOUR, "call", branches[BANK_A], branches[BANK_B])), &context));
    return context.term;
}

/* Waits until the transaction is neither unfinished nor heuristic. */
static inline void sample_await_end(const char *id)
{
    UNTIL (sample_find_transaction(id) == NULL, KIT_SETTLE_MS)
        world_sleep_ms(20);
}

#endif
