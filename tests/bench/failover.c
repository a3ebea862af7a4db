/*
 * failover: measures how long each kind of crash makes a bystander wait. `make bench NAME=failover`.
 *
 * It runs three coordinators with the default settings, and two PostgreSQL servers. The first has one
 * agent, and the second has two. The bystander is a client that commits continuously, while each fault of
 * failover_faults.c is repeated. Afterwards its results must agree with the databases.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/conf.h"
#include "tests/bench/failover.h"

enum { ACCOUNTS = 100, BALANCE = 1000000 };

static struct settings {
    char *modes, *faults, *election, *heartbeat, *silence_timeout;
    unsigned rounds, session_timeout_ms;
    bool json;
} set;

static const struct conf_key keys[] = {
    {"rounds", CONF_UINT, &set.rounds, "10", "N", "for each mode and fault; slow faults get fewer", 1,
     FAILOVER_ROUNDS_MAX, NULL},
    {"modes", CONF_STRING, &set.modes, "mixed", "LIST",
     "the bystander's branches: direct, remote, mixed, or logged (direct, TXN_DECISION_LOGGED)", 0, 0, NULL},
    {"faults", CONF_STRING, &set.faults,
     "kill,freeze,stop,transfer,open,prepared,frozen,decided,remote,caller,both,lock,agent,database", "LIST",
     "the first four hit only the leader", 0, 0, NULL},
    {"election", CONF_STRING, &set.election, "300ms", "TIME", "the coordinators' setting", 0, 0, NULL},
    {"heartbeat", CONF_STRING, &set.heartbeat, "50ms", "TIME", "the coordinators' setting", 0, 0, NULL},
    {"silence_timeout", CONF_STRING, &set.silence_timeout, "2s", "TIME", "the coordinators' setting", 0, 0,
     NULL},
    {"session_timeout", CONF_DURATION, &set.session_timeout_ms, "0s", "TIME",
     "of the program that dies; 0s: libtx's default", 0, 30000, NULL},
    {"json", CONF_BOOL, &set.json, "false", "BOOL", "print JSON", 0, 0, NULL},
    {NULL, CONF_STRING, NULL, NULL, NULL, NULL, 0, 0, NULL},
};

/* Parses a comma-separated list into indexes of `names`. Returns their number, or 0 after printing an error. */
static size_t parse_list(const char *key, char *list, const char *const *names, size_t n_names, unsigned *out)
{
    size_t n = 0;

    for (char *save, *name = strtok_r(list, ",", &save); name != NULL; name = strtok_r(NULL, ",", &save)) {
        unsigned i = 0;

        while (i < n_names && strcmp(names[i], name) != 0)
            i++;
        if (i == n_names || n == n_names) {
            fprintf(stderr, "failover: %s: \"%s\" is no such name, or one too many\n", key, name);
            return 0;
        }
        out[n++] = i;
    }
    return n;
}

/* Measures each mode under each fault. Returns false if any transaction went wrong. */
static bool measure(const unsigned *modes, size_t n_modes, const unsigned *faults, size_t n_faults)
{
    static struct cell cells[(int)FAILOVER_MODES * FAILOVER_FAULTS];
    const char *flags[] = {"--election",        set.election,        "--heartbeat", set.heartbeat,
                           "--silence_timeout", set.silence_timeout, NULL};
    struct deployment s;
    size_t n = 0;
    bool sound = true;

    deployment_open(&s, &(struct deployment_options){.name = "failover",
                                                     .nodes = FAILOVER_NODES,
                                                     .servers = 2,
                                                     .accounts = ACCOUNTS,
                                                     .balance = BALANCE,
                                                     .coordinator_flags = flags,
                                                     .agent_flags = WORLD_ARGS("--weight=1000")});
    /* The spare agent has a tiny share of the work, so that the victim's branch is in the agent that dies. */
    world_process_start_ready(world_agent_new(s.world, "spare", &s.bank[1], 1, NULL), NULL);
    if (!set.json)
        failover_print_head();
    for (size_t m = 0; m < n_modes; m++) {
        for (size_t f = 0; f < n_faults; f++, n++) {
            const struct failover_fault *fault = &failover_faults[faults[f]];

            cells[n] = (struct cell){.mode = (enum failover_mode)modes[m],
                                     .fault = fault,
                                     .session_timeout_ms = set.session_timeout_ms};
            cell_measure(&s, &cells[n], (set.rounds + fault->divisor - 1) / fault->divisor);
            sound = cell_sound(&cells[n]) && sound;
            if (!set.json)
                failover_print_row(&cells[n]);
        }
    }
    if (set.json)
        failover_print_json(cells, n);
    else
        failover_print_foot();
    if (world_sum_balances(s.world) != 2LL * ACCOUNTS * BALANCE)
        sound = false;
    world_free(s.world, !sound);
    return sound;
}

int main(int argc, char **argv)
{
    static const struct world_client clients[] = {
        {"failover", failover_main}, {"victim", failover_victim_main}, {NULL, NULL}};
    unsigned modes[FAILOVER_MODES], faults[FAILOVER_FAULTS];
    const char *fault_names[FAILOVER_FAULTS];
    size_t n_modes, n_faults;
    struct tx_error e;
    bool sound;

    world_client_main(argc, argv, clients);
    if (conf_load(keys, "failover", "Measures how long each kind of crash makes a bystander wait.", NULL, argc,
                  argv, &e) != TX_OK) {
        fprintf(stderr, "failover: %s\n", e.msg);
        return 2;
    }
    for (size_t i = 0; i < FAILOVER_FAULTS; i++)
        fault_names[i] = failover_faults[i].name;
    n_modes = parse_list("modes", set.modes, failover_mode_names, FAILOVER_MODES, modes);
    n_faults = parse_list("faults", set.faults, fault_names, FAILOVER_FAULTS, faults);
    if (n_modes == 0 || n_faults == 0)
        return 2;
    sound = measure(modes, n_modes, faults, n_faults);
    if (!sound)
        fprintf(stderr, "failover: something happened that must not\n");
    conf_release(keys);
    return sound ? 0 : 1;
}
