/* footprint: how much memory, disk and how many connections the programs need with default settings. `make
 * bench NAME=footprint`. Memory is the peak resident set size of a process. */
#include <dirent.h>
#include <stdio.h>

#include "libtx/libtx.h"
#include "tests/demo/demo.h"
#include "tests/lib/load/decisions.h"

enum { FOOTPRINT_CLIENTS = 50, FOOTPRINT_SLOTS = 10000, FOOTPRINT_DECISIONS = 500000, FOOTPRINT_ROUNDS = 3 };

static void footprint_print(const char *what, double value, const char *unit)
{
    printf("  %-46s %7.1f%s\n", what, value, unit);
    fflush(stdout);
}

static double footprint_mib(const struct world_process *p)
{
    return (double)world_process_peak_kib(p) / 1024;
}

static void footprint_print_node(const struct deployment *s, unsigned decisions)
{
    printf("  leader after %7u decisions: %5.1f MiB of memory, %5.1f MiB on disk without the history\n",
           decisions, footprint_mib(s->coordinator), (double)world_node_bytes(s->world, 1) / (1 << 20));
    fflush(stdout);
}

static double footprint_count_entries(const struct deployment *s, const char *path)
{
    DIR *dir = opendir(path);
    double n = 0;

    if (dir == NULL)
        world_fail(s->world, "cannot read %s", path);
    while (readdir(dir) != NULL)
        n++;
    closedir(dir);
    return n;
}

static void footprint_clients(const struct deployment *s)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(s->world)};
    double files = footprint_count_entries(s, "/proc/self/fd"),
           threads = footprint_count_entries(s, "/proc/self/task");
    tx_client *clients[FOOTPRINT_CLIENTS];
    struct tx_error e;

    for (size_t i = 0; i < FOOTPRINT_CLIENTS; i++) {
        if (tx_client_open(&clients[i], &options, &e) != TX_OK)
            world_fail(s->world, "%s", e.msg);
    }
    footprint_print("idle client: file descriptors",
                    (footprint_count_entries(s, "/proc/self/fd") - files) / (int)FOOTPRINT_CLIENTS, "");
    footprint_print("idle client: threads",
                    (footprint_count_entries(s, "/proc/self/task") - threads) / (int)FOOTPRINT_CLIENTS, "");
    for (size_t i = 0; i < FOOTPRINT_CLIENTS; i++)
        tx_client_close(clients[i]);
}

static void footprint_agent(const struct deployment *s)
{
    long long sessions =
        world_sql_number(s->bank[0], "SELECT count(*) FROM pg_stat_activity WHERE usename = 'assent_agent'");

    footprint_print("idle agent: memory", footprint_mib(s->agent[0]), " MiB");
    footprint_print("idle agent: connections to its database", (double)sessions, "");
}

static void footprint_decisions(const struct deployment *s)
{
    const struct decisions_options options = {
        .coordinators = world_coordinators(s->world), .outstanding = 256, .count = FOOTPRINT_DECISIONS};
    struct tx_error e;
    uint64_t done;

    /* Stop the agents, because the following branches exist in no database. */
    for (size_t i = 0; i < 2; i++)
        world_process_stop(s->agent[i]);
    if (decisions_register(s->world, &e) != TX_OK)
        world_fail(s->world, "%s", e.msg);
    footprint_print_node(s, 0);
    for (unsigned round = 1; round <= FOOTPRINT_ROUNDS; round++) {
        if (decisions_run(&options, &done, &e) != TX_OK)
            world_fail(s->world, "%s", e.msg);
        footprint_print_node(s, round * FOOTPRINT_DECISIONS);
    }
}

static bool footprint_group(unsigned nodes)
{
    struct deployment s;

    demo_open(&s, (struct deployment_options){.name = "footprint", .nodes = nodes});
    printf("Group of %u\n", nodes);
    footprint_clients(&s);
    footprint_agent(&s);
    footprint_decisions(&s);
    return world_free(s.world, false);
}

static double footprint_shared_kib(struct world *w, const char *name, unsigned slots)
{
    struct world_server *server =
        world_server_new(w, name, &(struct world_server_options){.max_prepared_transactions = slots});

    return (double)world_sql_number(server, "SELECT sum(allocated_size) FROM pg_shmem_allocations") / 1024;
}

static bool footprint_slots(void)
{
    struct world *w = world_new(&(struct world_options){.name = "footprint"});
    double few = footprint_shared_kib(w, "few", 1), many = footprint_shared_kib(w, "many", 1 + FOOTPRINT_SLOTS);

    printf("PostgreSQL\n");
    footprint_print("shared memory per prepared-transaction slot", (many - few) / (int)FOOTPRINT_SLOTS, " KiB");
    return world_free(w, false);
}

int main(void)
{
    return footprint_slots() && footprint_group(1) && footprint_group(3) ? 0 : 1;
}
