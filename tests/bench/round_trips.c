/* round_trips: how many round trips a commit waits for on each network path, and how many it takes to begin the
 * branches. `make bench NAME=trips`.
 *
 * Every connection between sites goes through a delaying proxy. One path at a time gets a delay. The time that
 * this adds to a commit, divided by the delay, is the number of round trips. The fastest of several commits
 * counts, because other load on the machine can only make one slower.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/libtx_pg.h"
#include "libtx/libtx_step.h"
#include "tests/demo/demo.h"
#include "tests/lib/proxies/tcp_proxy.h"

enum { DISTANCE_NODES = 3, DISTANCE_BANKS = 2, DISTANCE_TRIES = 7, DISTANCE_ROUND_TRIP_MS = 60 };

enum network_path {
    PATH_DATABASES,    /* from the application to the databases and their agents */
    PATH_COORDINATORS, /* from the application and the agents to the coordinators */
    PATH_PEERS,        /* between the coordinators */
    PATH_COUNT
};

struct sites {
    struct world *world;
    atomic_uint one_way_ms[PATH_COUNT];
    struct tcp_proxy *proxies[2 * (DISTANCE_NODES + DISTANCE_BANKS)];
    size_t n_proxies;
    PGconn *conn[DISTANCE_BANKS];
    tx_conn *session[DISTANCE_BANKS];
    struct tx_error error;
};

static const struct txn_statement updates[DISTANCE_BANKS] = {
    {.resource = "bank_a", .text = "UPDATE accounts SET balance = balance - 1"},
    {.resource = "bank_b", .text = "UPDATE accounts SET balance = balance + 1"},
};

/* The sites */

static void sites_add_proxy(struct sites *s, enum network_path path, unsigned port, unsigned target_port)
{
    s->proxies[s->n_proxies++] = tcp_proxy_new(&(struct tcp_proxy_options){
        .port = port, .target_port = target_port, .delay_ms = &s->one_way_ms[path]});
}

static unsigned sites_new_address(struct sites *s, char address[WORLD_PATH_SIZE])
{
    unsigned port = world_port(s->world);

    snprintf(address, WORLD_PATH_SIZE, "tcp://127.0.0.1:%u", port);
    return port;
}

static unsigned sites_port_of(const char *address)
{
    return (unsigned)strtoul(strrchr(address, ':') + 1, NULL, 10);
}

/* The proxies take the addresses that the node advertises, and the node listens on others. */
static void sites_start_node(struct sites *s, unsigned id)
{
    char listen[WORLD_PATH_SIZE], peer_listen[WORLD_PATH_SIZE];
    unsigned port = sites_new_address(s, listen), peer_port = sites_new_address(s, peer_listen);
    struct world_process *node =
        world_node_new(s->world, id, true, WORLD_ARGS("--listen", listen, "--peer_listen", peer_listen));

    sites_add_proxy(s, PATH_COORDINATORS, sites_port_of(world_node_address(s->world, id)), port);
    sites_add_proxy(s, PATH_PEERS, sites_port_of(world_node_peer(s->world, id)), peer_port);
    (id == 1 ? world_node_begin : world_node_add)(s->world, node, id);
}

static void sites_start_agent(struct sites *s, struct world_server *bank)
{
    char listen[WORLD_PATH_SIZE], advertise[WORLD_PATH_SIZE], name[32];

    snprintf(name, sizeof name, "agent_%s", world_server_name(bank));
    sites_add_proxy(s, PATH_DATABASES, sites_new_address(s, advertise), sites_new_address(s, listen));
    world_process_start_ready(
        world_agent_new(s->world, name, &bank, 1, WORLD_ARGS("--listen", listen, "--advertise", advertise)),
        NULL);
}

static void sites_start_bank(struct sites *s, size_t i)
{
    struct world_server *bank = world_server_new(s->world, updates[i].resource, NULL);
    unsigned port = world_port(s->world);
    char conninfo[WORLD_PATH_SIZE];

    world_accounts(bank, 1, DEMO_BALANCE);
    sites_start_agent(s, bank);
    sites_add_proxy(s, PATH_DATABASES, port, world_server_port(bank));
    snprintf(conninfo, sizeof conninfo, "host=127.0.0.1 port=%u dbname=bank user=app", port);
    s->conn[i] = PQconnectdb(conninfo);
}

static bool sites_close(struct sites *s)
{
    for (size_t i = 0; i < DISTANCE_BANKS; i++) {
        tx_conn_free(s->session[i]);
        PQfinish(s->conn[i]);
    }
    for (size_t i = 0; i < s->n_proxies; i++)
        tcp_proxy_free(s->proxies[i]);
    return world_free(s->world, false);
}

static void sites_check(struct sites *s, int rc)
{
    if (rc != TX_OK)
        world_fail(s->world, "%s", s->error.msg);
}

/* The transactions. If a direct statement fails, the commit reports it. */

static void update_directly(struct sites *s, txn *t, size_t banks)
{
    for (size_t i = 0; i < banks; i++) {
        sites_check(s, txn_enlist_pg(t, updates[i].resource, s->conn[i], &s->error));
        PQclear(PQexec(s->conn[i], updates[i].text));
    }
}

static void update_in_turn(struct sites *s, txn *t, size_t banks)
{
    for (size_t i = 0; i < banks; i++)
        sites_check(s, txn_exec(t, updates[i].resource, updates[i].text, 0, NULL, NULL, &s->error));
}

static void update_at_once(struct sites *s, txn *t, size_t banks)
{
    sites_check(s, txn_exec_all(t, updates, banks, 1, &s->error));
}

static const struct distance_mode {
    const char *name;
    void (*update)(struct sites *s, txn *t, size_t banks);
    size_t banks;
    enum txn_return when;
    int parallel_commit;
} distance_modes[] = {
    {"one database", update_directly, 1, TXN_COMPLETED, -1},
    {"direct", update_directly, 2, TXN_COMPLETED, -1},
    {"logged", update_directly, 2, TXN_DECISION_LOGGED, -1},
    {"parallel", update_directly, 2, TXN_DECISION_LOGGED, 1},
    {"remote, txn_exec", update_in_turn, 2, TXN_COMPLETED, -1},
    {"remote, txn_exec_all", update_at_once, 2, TXN_COMPLETED, -1},
};

/* The measurement */

static double distance_commit_ms(struct sites *s, tx_client *client, const struct distance_mode *m)
{
    uint64_t began, ended;
    txn *t;

    sites_check(s, txn_begin(client, &t, &s->error));
    m->update(s, t, m->banks);
    began = world_now_ms();
    sites_check(s, txn_commit(t, m->when, &s->error));
    ended = world_now_ms();
    txn_free(t);
    return (double)(ended - began);
}

static double distance_fastest_ms(struct sites *s, tx_client *client, const struct distance_mode *m)
{
    double fastest = distance_commit_ms(s, client, m);

    for (int i = 1; i < DISTANCE_TRIES; i++) {
        double ms = distance_commit_ms(s, client, m);

        fastest = ms < fastest ? ms : fastest;
    }
    return fastest;
}

static void distance_print_row(struct sites *s, const struct distance_mode *m)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(s->world),
                                              .parallel_commit = m->parallel_commit};
    tx_client *client;
    double near_ms, far_ms;

    sites_check(s, tx_client_open(&client, &options, &s->error));
    near_ms = distance_fastest_ms(s, client, m);
    printf("%-20s", m->name);
    for (int path = 0; path < PATH_COUNT; path++) {
        s->one_way_ms[path] = DISTANCE_ROUND_TRIP_MS / 2;
        far_ms = distance_fastest_ms(s, client, m);
        printf(" %21.1f", far_ms > near_ms ? (far_ms - near_ms) / (int)DISTANCE_ROUND_TRIP_MS : 0);
        s->one_way_ms[path] = 0;
    }
    putchar('\n');
    fflush(stdout);
    tx_client_close(client);
}

/* Beginning the branches */

static void steps_reply(struct sites *s, txn *t, const struct tx_request *r)
{
    PGresult *result = PQgetResult(r->user), *next;
    struct tx_reply reply = {.kind = TX_REPLY_OK};

    for (; (next = PQgetResult(r->user)) != NULL; result = next)
        PQclear(result);
    if (result == NULL || PQresultStatus(result) == PGRES_FATAL_ERROR)
        world_fail(s->world, "%s: %s", r->sql, PQerrorMessage(r->user));
    if (PQntuples(result) > 0)
        reply.text = PQgetvalue(result, 0, 0);
    sites_check(s, txn_reply(t, r->id, &reply, &s->error));
    PQclear(result);
}

/* Sends all requests that libtx hands out before it waits for a reply. */
static void steps_run(struct sites *s, txn *t)
{
    struct tx_request r, sent[DISTANCE_BANKS];
    size_t n = 0;

    while (txn_step(t, &r) != TX_DONE) {
        if (r.action == TX_WAIT) {
            while (n > 0)
                steps_reply(s, t, &sent[--n]);
        } else if (r.action != TX_CLOSE && PQsendQuery(r.user, r.sql)) {
            sent[n++] = r;
        } else {
            world_fail(s->world, "%s", PQerrorMessage(r.user));
        }
    }
    s->error = r.result;
    sites_check(s, r.result.code);
}

static double begin_ms(struct sites *s, tx_client *client, bool is_stepwise)
{
    uint64_t began = world_now_ms(), ended;
    txn *t;

    sites_check(s, txn_begin(client, &t, &s->error));
    for (size_t i = 0; i < DISTANCE_BANKS; i++)
        sites_check(s, is_stepwise ? txn_enlist(t, updates[i].resource, s->session[i], 0, &s->error)
                                   : txn_enlist_pg(t, updates[i].resource, s->conn[i], &s->error));
    if (is_stepwise)
        steps_run(s, t);
    ended = world_now_ms();
    if (is_stepwise) {
        sites_check(s, txn_start_rollback(t, &s->error));
        steps_run(s, t);
    }
    txn_free(t);
    return (double)(ended - began);
}

static double begin_round_trips(struct sites *s, tx_client *client, bool is_stepwise)
{
    double fastest = begin_ms(s, client, is_stepwise);

    for (int i = 1; i < DISTANCE_TRIES; i++) {
        double ms = begin_ms(s, client, is_stepwise);

        fastest = ms < fastest ? ms : fastest;
    }
    return fastest / (int)DISTANCE_ROUND_TRIP_MS;
}

static void begin_print_rows(struct sites *s)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(s->world)};
    tx_client *client;

    sites_check(s, tx_client_open(&client, &options, &s->error));
    for (size_t i = 0; i < DISTANCE_BANKS; i++)
        sites_check(s, tx_conn_new(&s->session[i], TX_POSTGRESQL, 0, (uint64_t)PQbackendPID(s->conn[i]),
                                   s->conn[i], &s->error));
    s->one_way_ms[PATH_DATABASES] = DISTANCE_ROUND_TRIP_MS / 2;
    printf("\nRound trips to begin %d branches\n", DISTANCE_BANKS);
    printf("%-20s %21.1f\n", "txn_enlist_pg", begin_round_trips(s, client, false));
    printf("%-20s %21.1f\n", "txn_enlist", begin_round_trips(s, client, true));
    tx_client_close(client);
}

int main(void)
{
    struct sites s = {.world = world_new(&(struct world_options){.name = "distance"})};

    for (unsigned id = 1; id <= DISTANCE_NODES; id++)
        sites_start_node(&s, id);
    for (size_t i = 0; i < DISTANCE_BANKS; i++)
        sites_start_bank(&s, i);
    printf("Round trips that txn_commit() waits for\n%-20s %21s %21s %21s\n", "mode", "to the databases",
           "to the coordinators", "between coordinators");
    for (size_t i = 0; i < sizeof distance_modes / sizeof *distance_modes; i++)
        distance_print_row(&s, &distance_modes[i]);
    begin_print_rows(&s);
    return sites_close(&s) ? 0 : 1;
}
