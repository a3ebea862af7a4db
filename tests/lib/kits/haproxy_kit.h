/* haproxy_kit: runs a configuration of examples/haproxy with this world's addresses, and transfers through it.
 */
#ifndef ASSENT_TESTS_HAPROXY_KIT_H
#define ASSENT_TESTS_HAPROXY_KIT_H

#include <stdio.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/monitored.h"
#include "tests/lib/world/world_internal.h"

enum { CLIENTS = 3, TRANSFERS = 8000, EDIT_LIMIT = 8 };

static struct world_process *haproxy;

/* HAProxy */

/* A text of the example, and its replacement. */
static struct edit {
    char from[WORLD_NAME_SIZE], to[WORLD_PATH_SIZE];
} edits[EDIT_LIMIT];
static size_t n_edits;

static void replace(const char *from, const char *to)
{
    assert_true(n_edits < EDIT_LIMIT);
    snprintf(edits[n_edits].from, sizeof edits->from, "%s", from);
    snprintf(edits[n_edits++].to, sizeof edits->to, "%s", to);
}

static void replace_address(const char *from, unsigned port)
{
    char to[WORLD_NAME_SIZE];

    snprintf(to, sizeof to, "127.0.0.1:%u", port);
    replace(from, to);
}

/* Returns the first edit whose text `at` begins with, or NULL. */
static const struct edit *find_edit(const char *at)
{
    for (size_t i = 0; i < n_edits; i++) {
        if (strncmp(at, edits[i].from, strlen(edits[i].from)) == 0)
            return &edits[i];
    }
    return NULL;
}

/* Writes haproxy.cfg: a global section in place of the distribution's, then the edited example. */
static void configure(const char *example)
{
    char path[2 * WORLD_PATH_SIZE], line[WORLD_LINE_SIZE];
    FILE *in = fopen(example, "r"), *out;

    snprintf(path, sizeof path, "%s/haproxy.cfg", world_dir(kit.world));
    out = fopen(path, "w");
    assert_non_null(in);
    assert_non_null(out);
    fputs("global\n    log stderr format raw daemon\n    maxconn 200\n", out);
    while (fgets(line, sizeof line, in) != NULL) {
        for (const char *at = line; *at != '\0';) {
            const struct edit *e = find_edit(at);

            if (e != NULL) {
                fputs(e->to, out);
                at += strlen(e->from);
            } else {
                assert_int_not_equal(strncmp(at, "10.0.0.", 7), 0); /* never contact the example's hosts */
                fputc(*at++, out);
            }
        }
    }
    fclose(in);
    assert_int_equal(fclose(out), 0);
    n_edits = 0;
}

/* Returns when HAProxy has logged `ready`. */
static void start_haproxy(const char *name, const char *ready)
{
    haproxy = world_process_new(kit.world, name, WORLD_ARGS("/usr/sbin/haproxy", "-db", "-f", "haproxy.cfg"));
    world_process_start(haproxy, "ASSENT_HTTP_TOKEN=" MONITORED_TOKEN);
    world_process_await(haproxy, ready, KIT_SETTLE_MS);
}

static void start_agents(void)
{
    for (int i = 0; i < 2; i++) {
        kit.agent[i] = world_agent_new(kit.world, i == 0 ? "agent_a" : "agent_b", &kit.bank[i], 1,
                                       WORLD_ARGS("--scan_interval", "500ms"));
        world_process_start_ready(kit.agent[i], NULL);
    }
    kit_await_agents(&kit);
}

static void assert_nothing_in_doubt(void)
{
    kit_await_admin(&kit, WORLD_ARGS("transactions", "--json"), 0, "\"total\":\t0,");
}

/* In front of PostgreSQL */

static struct kit_load loads[CLIENTS];

static size_t count_commits(const struct kit_account *account)
{
    size_t n = 0;

    for (size_t i = 0; i < account->n; i++)
        n += account->results[i].rc == TX_OK;
    return n;
}

static bool all_have_reached(void *arg)
{
    const size_t *goals = arg;
    bool reached = true;

    for (int i = 0; i < CLIENTS; i++) {
        kit_hear(loads[i].client, &loads[i].account, 5);
        reached = reached && count_commits(&loads[i].account) >= goals[i];
    }
    return reached;
}

/* Waits until each client has committed transfers that it began after this call. */
static void await_commits(void)
{
    size_t goals[CLIENTS];

    for (int i = 0; i < CLIENTS; i++) {
        kit_hear(loads[i].client, &loads[i].account, 100);
        goals[i] = count_commits(&loads[i].account) + KIT_LOAD_PROGRESS;
    }
    assert_true(world_wait(2 * KIT_SETTLE_MS, all_have_reached, goals));
}

static bool is_synchronous(void *primary)
{
    return world_sql_number(primary, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'") == 1;
}

static void start_load(void)
{
    start_agents();
    loads[0].client = kit_start_transfers(&kit, KIT_CROWD, TRANSFERS, NULL);
    loads[1].client = kit_start_transfers(&kit, KIT_REMOTE, TRANSFERS, "KIT_ROW=10");
    loads[2].client = kit_start_transfers(&kit, KIT_PARALLEL, TRANSFERS, "KIT_ROW=11");
}

/* Checks the books, and each answer that a client got. */
static void end_load(void)
{
    for (int i = 0; i < CLIENTS; i++) {
        world_process_kill(loads[i].client);
        kit_hear(loads[i].client, &loads[i].account, KIT_SETTLE_MS);
    }
    for (int i = 0; i < CLIENTS; i++)
        kit_assert_results(&kit, &loads[i].account);
    assert_nothing_in_doubt();
}

FIXTURE(open_banks)
{
    kit_open(&kit, "haproxy", &(struct kit_options){.no_agents = true});
}

#endif
