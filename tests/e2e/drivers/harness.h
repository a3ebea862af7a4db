/* harness: the servers that the scenarios share, the adapter's processes, and the comparison of a result with
 * the databases. A failed check ends the test (cmocka).
 *
 * A transaction writes a row with a unique name, its mark, to each of its banks. */
#ifndef ASSENT_TESTS_DRIVERS_HARNESS_H
#define ASSENT_TESTS_DRIVERS_HARNESS_H

#include "tests/e2e/drivers/requests.h"
#include "tests/lib/kits/kit.h"
#include "tests/lib/kits/step_kit.h"
#include "tests/lib/proxies/tcp_proxy.h"

enum { HARNESS_WAIT_MS = 90000 /* longer than the client's own timeouts */, MARK_SIZE = 16 };

/* A set of results: RESULT(TX_OK) | RESULT(TX_EROLLBACK). */
#define RESULT(code) (1U << -(code))

/* Banks */

enum bank_id {
    BANK_PG_1,
    BANK_MARIADB_1,
    BANK_PG_2,
    BANK_MARIADB_2,
    BANK_REPLICATED, /* PostgreSQL with a synchronous standby */
    BANK_POOLED,     /* BANK_PG_1 behind PgBouncer in transaction mode */
    BANK_PGPOOL,     /* BANK_REPLICATED behind Pgpool-II, which reads from the standby */
    BANKS
};

struct bank {
    const char *resource;
    struct world_server *server;
    struct world_process *agent; /* set only for BANK_PG_2, BANK_MARIADB_2 and BANK_REPLICATED */
    struct tcp_proxy *proxy;     /* the adapter connects to this; the agent does not. NULL until it is open */
    struct step_conn observer;   /* the harness's own connection, as superuser */
    struct request_meter meter;
};

extern struct kit harness_kit;
extern struct bank harness_banks[BANKS];

/* Starts three coordinators. */
void harness_open(void);
/* Returns the bank. Starts its server and its agent on first use, because an adapter needs only some banks. */
struct bank *harness_open_bank(enum bank_id id);
/* Asserts that the adapters close all their connections to the banks. */
void harness_assert_disconnected(void);
void harness_kill_group(void);
/* Starts the coordinators that are down. */
void harness_start_group(void);
/* Waits until the leader knows the agent of each open bank. */
void harness_await_agents(void);
/* Undoes the faults that a failed scenario has left. */
void harness_settle(void);
void harness_close(void);

/* Runs SQL on the observer. Returns the first value, or 0. */
long long bank_ask(struct bank *b, const char *format, ...) __attribute__((format(printf, 2, 3)));
bool bank_has_prepared(struct bank *b);
/* Returns whether the mark is visible now. */
bool bank_shows(struct bank *b, const char *mark);
/* Waits until no open or prepared transaction holds the mark. Returns whether it was committed. */
bool bank_keeps(struct bank *b, const char *mark);

/* Stops or resumes the standby of BANK_REPLICATED. */
void harness_hold_standby(bool hold);
/* Makes that standby synchronous or not. Its server has a role `blind`, which may not read its position. */
void harness_set_synchronous(bool is_on);
/* Returns how many of the programs' sessions on that standby are in a transaction. */
long long harness_count_standby_transactions(void);
/* Makes PgBouncer serve the next transaction from another session than the last one. */
void harness_swap_pooled_session(void);

/* Programs: running adapters */

struct program {
    struct world_process *process;
    struct bank *banks[2];
    int n_branches;                /* of the current transaction: the first one or two of `banks` */
    char mark[MARK_SIZE];          /* of the current transaction */
    char command[WORLD_LINE_SIZE]; /* the last one */
    bool skips_counters;           /* MariaDB: a writer on a known connection reads none */
    bool is_warm; /* program_write() first commits twice, so that libtx takes the shortcuts for a known
                     connection */
    unsigned connect_timeout_ms; /* for program_open(); 0: libtx's default */
    bool is_open;                /* it has a client */
    bool has_answered;
    int code; /* the answer: an enum tx_err, and a text */
    char text[WORLD_LINE_SIZE];
};

/* Opens a new client, and connects it to both banks. Starts the process unless it is running. */
void program_open(struct program *p, unsigned session_timeout_ms);
/* Closes the client and the connections, if the program has them. The process goes on running. */
void program_close(struct program *p);
/* Asks a running process without a client to exit, and asserts that it does so without an error. */
void program_quit(struct world_process *process);
/* Replaces the connection to this bank. */
void program_connect(struct program *p, const struct bank *b);

/* Sends a command, and does not wait. */
void program_send(struct program *p, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Waits briefly, and returns whether the last command has been answered. */
bool program_poll(struct program *p);
/* Waits for the answer, and asserts that it is one of `results`. */
void program_expect(struct program *p, unsigned results);
/* Sends a command, and asserts that it succeeds. */
#define program_do(p, ...) (program_send(p, __VA_ARGS__), program_expect(p, RESULT(TX_OK)))
/* Waits until the bank's proxy holds a flight. Returns false, and cancels the hold, if the program answers
 * first.
 */
bool program_await_hold(struct program *p, struct bank *b);

/* Sends `begin` for one or two banks, and picks a new mark. */
void program_send_begin(struct program *p, int n_branches);
/* Sends the statement that writes a mark. */
void program_send_mark(struct program *p, const struct bank *b, const char *mark);
/* Begins a transaction, and writes its mark to each branch. */
void program_write(struct program *p, int n_branches);

/* Asserts that the first bank, and the second one, end up with or without the mark, and with nothing prepared.
 */
void program_assert_marks(struct program *p, bool first, bool second);
/* Waits for the answer to `commit` or `rollback`. Asserts that it is one of `results`, and that the banks agree
 * with it. Only the first bank's branch may have a heuristic outcome. */
void program_assert_outcome(struct program *p, unsigned results);

#endif
