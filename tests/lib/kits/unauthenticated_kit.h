/* unauthenticated_kit: the fixture for tests of initiators that never authenticate. It has a coordinator, two
 * agents and a list of their ports. Its checks are that clients with a key are still served, and that memory
 * and logs stay small. Include it in only one file of a program. */
#ifndef ASSENT_TESTS_UNAUTHENTICATED_KIT_H
#define ASSENT_TESTS_UNAUTHENTICATED_KIT_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/proxies/sp.h"

enum {
    TARGETS = 3,
    OWN_FILES = 64,      /* descriptors that a daemon needs besides its connections */
    PEAK_KIB = 96 << 10, /* allowed growth of a daemon's peak memory */
    LOG_LINES = 40,      /* allowed growth of a daemon's log */
    LINES_A_SECOND = 10, /* further allowance for rate-limited log lines */
};

struct target {
    const char *what;
    const char *caller; /* an identity that the port accepts */
    char address[128];
    struct world_process *process;
    long kib;
    unsigned lines;
    uint64_t since_ms;
};

static struct target targets[TARGETS] = {{.what = "the port for clients", .caller = "client"},
                                         {.what = "the port for peers", .caller = "node_9"},
                                         {.what = "the agent's port", .caller = "client"}};

/* Records each daemon's memory and log size as the baseline for assert_bounded(). */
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
#ifdef __SANITIZE_ADDRESS__ /* the sanitizer holds on to freed memory */
        kib = 0;
#endif
        if (kib > PEAK_KIB || lines > LOG_LINES + LINES_A_SECOND * (world_now_ms() - t->since_ms) / 1000)
            fail_msg("%s: %ld KiB, and %u lines, more than before", t->what, kib, lines);
    }
}

/* Clients with a key */

/* Commits a transfer. The timeouts from kit_client() make it fail if the client is served too slowly. */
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

/* Asserts that both an existing client and a new one can commit. */
static inline void assert_served(tx_client *old)
{
    uint64_t start = world_now_ms();
    tx_client *client = kit_client(&kit);

    print_message("a session was opened in %llu ms\n", (unsigned long long)(world_now_ms() - start));
    assert_transfer(client);
    assert_transfer(old);
    tx_client_close(client);
}

/* Collects the daemons' addresses. It picks bank_b's agent, because assert_transfer() runs a statement
 * there. */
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

/* Raises the limit of open files to at least `n`, for this program and the daemons that it starts. */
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
