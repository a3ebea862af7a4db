/* strangers_kit: what the tests of callers who never say who they are share: a coordinator and two agents, the
 * ports that strangers can reach, and what must hold meanwhile: whoever has a key is served, and memory and
 * logs stay small. Included by one file of a program.
 */
#ifndef ASSENT_TESTS_STRANGERS_KIT_H
#define ASSENT_TESTS_STRANGERS_KIT_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "tests/lib/kit.h"
#include "tests/lib/sp.h"

static struct kit kit;

enum {
    TARGETS = 3,
    OWN_FILES = 64,      /* of a daemon, which counts them with its connections */
    PEAK_KIB = 96 << 10, /* more memory than before */
    LOG_LINES = 40,      /* more than before, and */
    LINES_A_SECOND = 8,  /* more of these: some kinds of lines are told so often, whatever their number */
};

struct target {
    const char *what;
    char address[128];
    struct world_process *process;
    long kib;
    unsigned lines;
    uint64_t since_ms;
};

static struct target targets[TARGETS] = {
    {.what = "the port for clients"}, {.what = "the port for peers"}, {.what = "the agent's port"}};

/* As they are now. */
static inline void look_at_targets(void)
{
    for (int i = 0; i < TARGETS; i++) {
        targets[i].kib = world_process_peak_kib(targets[i].process);
        targets[i].lines = world_process_log_lines(targets[i].process);
        targets[i].since_ms = world_now_ms();
    }
}

static inline void assert_bounded(void)
{
    for (int i = 0; i < TARGETS; i++) {
        const struct target *t = &targets[i];
        long kib = world_process_peak_kib(t->process) - t->kib;
        unsigned lines = world_process_log_lines(t->process) - t->lines;

        if (!world_process_running(t->process))
            fail_msg("%s: it has ended", t->what);
        print_message("%s: %ld KiB, %u lines more than before\n", t->what, kib, lines);
#ifdef __SANITIZE_ADDRESS__ /* it keeps what was freed */
        kib = 0;
#endif
        if (kib > PEAK_KIB || lines > LOG_LINES + LINES_A_SECOND * (world_now_ms() - t->since_ms) / 1000)
            fail_msg("%s: %ld KiB, and %u lines, more than before", t->what, kib, lines);
    }
}

/* Whoever has a key */

/* A client that is not served in time fails here by its own timeouts: see kit_client(). */
static inline void assert_transfer(tx_client *client)
{
    struct tx_error e;
    PGconn *conn;
    txn *t = kit_begin(client);

    conn = kit_connect(&kit, 0);
    kit_enlist(t, "bank_a", conn);
    kit_move(conn, txn_id(t), -1);
    if (txn_exec(t, "bank_b", "UPDATE accounts SET balance = balance + 1 WHERE id = 1", 0, NULL, NULL, &e) !=
        TX_OK)
        fail_msg("txn_exec: %s", e.msg);
    world_sql(kit.bank[1], "INSERT INTO receipts VALUES ('%s')", txn_id(t));
    if (txn_commit(t, TXN_COMPLETED, &e) != TX_OK)
        fail_msg("txn_commit: %s", e.msg);
    txn_free(t);
    PQfinish(conn);
}

/* As they came, and somebody new. */
static inline void assert_served(tx_client *old)
{
    uint64_t start = world_now_ms();
    tx_client *client = kit_client(&kit);

    print_message("a session was opened in %llu ms\n", (unsigned long long)(world_now_ms() - start));
    assert_transfer(client);
    assert_transfer(old);
    tx_client_close(client);
}

/* The agent is the one whose statements a transfer needs. */
static inline void find_targets(void)
{
    char *log = world_process_output(kit.agent[1]);
    const char *listen = strstr(log, "listen=");

    assert_non_null(listen);
    snprintf(targets[2].address, sizeof targets[2].address, "%.*s", (int)strcspn(listen + 7, " \n"),
             listen + 7);
    free(log);
    snprintf(targets[0].address, sizeof targets[0].address, "%s", world_node_address(kit.world, 1));
    snprintf(targets[1].address, sizeof targets[1].address, "%s", world_node_peer(kit.world, 1));
    targets[0].process = targets[1].process = kit.node[1];
    targets[2].process = kit.agent[1];
}

/* So many descriptors for this program, and for the daemons that it starts. */
static inline void need_files(rlim_t n)
{
    struct rlimit files;

    assert_int_equal(getrlimit(RLIMIT_NOFILE, &files), 0);
    if (files.rlim_cur < n)
        files.rlim_cur = n;
    if (files.rlim_max < n)
        files.rlim_max = n;
    if (setrlimit(RLIMIT_NOFILE, &files) != 0)
        fail_msg("this test needs %lu open files; see ulimit -Hn", (unsigned long)n);
}

#endif
