/* points_kit: what the tests of restore points and of txadmin snapshot share: a load of several clients, and a
 * gate that keeps bank_b from writing its restore point. */
#ifndef ASSENT_TESTS_POINTS_KIT_H
#define ASSENT_TESTS_POINTS_KIT_H

#include <cjson/cJSON.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/txadmin/txadmin.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/world_internal.h"

#define PATIENT "--max-pause=5s"

enum { LOAD_CLIENTS = 4, ALL_MONEY = 2 * KIT_ACCOUNTS * KIT_BALANCE };

enum { POLL_MS = 30 /* each poll starts a backend in the server */ };

static struct world_process *load_clients[LOAD_CLIENTS];

/* Restore points go into the world's directory by default. */
static inline void points_open(const char *name, const struct kit_options *options)
{
    kit_open(&kit, name, options);
    setenv("HOME", world_dir(kit.world), 1);
    setenv("KIT_PAUSE_MS", "5", 1);
}

static inline void load_start(void)
{
    static const enum kit_mode modes[LOAD_CLIENTS] = {KIT_DIRECT, KIT_REMOTE, KIT_LOGGED, KIT_PARALLEL};
    static const char *const rows[LOAD_CLIENTS] = {"KIT_ROW=11", "KIT_ROW=12", "KIT_ROW=13", "KIT_ROW=14"};

    for (int i = 0; i < LOAD_CLIENTS; i++)
        load_clients[i] = kit_start_transfers(&kit, modes[i], 1000000, rows[i]);
}

static inline void load_kill(void)
{
    for (int i = 0; i < LOAD_CLIENTS; i++)
        world_process_kill(load_clients[i]);
}

static inline long long receipts_in(struct world_server *bank)
{
    return world_sql_number(bank, "SELECT count(*) FROM receipts");
}

/* Also empties the clients' pipes, which would stop them when full. */
static inline bool load_has_reached(void *goal)
{
    char line[WORLD_LINE_SIZE];

    for (int i = 0; i < LOAD_CLIENTS; i++) {
        while (world_client_hear(load_clients[i], line, 2))
            continue;
    }
    world_sleep_ms(POLL_MS);
    return receipts_in(kit.bank[1]) >= *(long long *)goal;
}

static inline bool load_goes_on(unsigned within_ms)
{
    long long goal = receipts_in(kit.bank[1]) + 40;

    return world_wait(within_ms, load_has_reached, &goal);
}

/* Starts txadmin in the background. */
static inline struct world_process *txadmin_start(const char *const *args)
{
    char program[WORLD_PATH_SIZE], name[32];
    struct world_process *p;

    snprintf(name, sizeof name, "txadmin_%u", ++kit.n_clients);
    p = world_process_make(kit.world, name, WORLD_ARGS(world_program(kit.world, "txadmin", program)), args);
    world_process_start(p, NULL);
    return p;
}

static inline bool has_sessions(void *condition)
{
    world_sleep_ms(POLL_MS);
    return world_sql_number(kit.bank[1], "SELECT count(*) FROM pg_stat_activity WHERE %s", (char *)condition) >
           0;
}

static inline void gate_install(void)
{
    world_sql(kit.bank[1],
              "ALTER FUNCTION pg_create_restore_point RENAME TO real_restore_point;"
              "CREATE FUNCTION pg_catalog.pg_create_restore_point(text) RETURNS pg_lsn LANGUAGE sql AS"
              " 'SELECT pg_advisory_xact_lock_shared(1); SELECT real_restore_point($1)'");
}

/* Keeps bank_b from writing its restore point until the returned connection is closed. */
static inline PGconn *gate_shut(void)
{
    PGconn *gate = kit_connect(&kit, 1);

    kit_exec(gate, "DO 'BEGIN PERFORM pg_advisory_lock(1); END'");
    return gate;
}

static inline void gate_await_agent(void)
{
    assert_true(world_wait(KIT_SETTLE_MS, has_sessions, "wait_event = 'advisory'"));
}

/* Returns the answer of a command that must succeed. */
static inline cJSON *txadmin_answer(const char *const *args)
{
    cJSON *answer = world_admin_json(kit.world, args, NULL);

    if (!json_is_true(answer, "ok"))
        fail_msg("%s", cJSON_Print(answer));
    return answer;
}

static inline const char *bank_field(const cJSON *answer, int bank, const char *field)
{
    const cJSON *r;

    cJSON_ArrayForEach(r, cJSON_GetObjectItem(answer, "resources"))
    {
        if (strcmp(json_text(r, "resource"), world_server_name(kit.bank[bank])) == 0)
            break;
    }
    assert_non_null(r);
    return json_text(r, field);
}

#endif
