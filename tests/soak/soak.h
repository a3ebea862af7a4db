/*
 * soak: the declarations that the files of the soak test share. Read soak.c first, then soak_fault.c,
 * soak_client.c and soak_verdict.c.
 */
#ifndef ASSENT_SOAK_H
#define ASSENT_SOAK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "tests/lib/world/world.h"
#include "tests/soak/soak_book.h"

struct cJSON;

enum {
    SOAK_NODES = 6, /* five members and a spare */
    SOAK_AGENTS = 4,
    SOAK_PARTS = SOAK_NODES + SOAK_AGENTS + BOOK_BANKS + BOOK_SLOTS + 1,
    SOAK_MYSQL = 1,   /* the index of the bank that may be a MySQL server */
    SOAK_MARIADB = 2, /* the index of the bank that may be a MariaDB server */
    SOAK_ACCOUNTS = 200,
    SOAK_BALANCE = 100000,
    SOAK_SETTLE_MS = 60000, /* longer than any recovery takes */
    SOAK_SHORT_CLIENTS = 8, /* the first clients have the timeouts below, and the others libtx's defaults */
    SOAK_SESSION_MS = 3000,
    SOAK_TRANSACTION_MS = 6000,
    /* commit timeout of half the clients; the rest use SOAK_HASTY_MS and are often in doubt */
    SOAK_COMMIT_MS = 8000,
    SOAK_HASTY_MS = 700,
};

struct soak_options {
    unsigned nodes, clients, seconds, pause_ms;
    uint64_t seed;
    bool mysql;   /* bank_b is a MySQL server */
    bool mariadb; /* bank_c is a MariaDB server */
    bool json, verbose;
    bool forge; /* corrupts a bank at the end, to test that the checks notice */
};

/* Parts: the processes that a fault can hit */

enum chunk_kind {
    PART_NODE,
    PART_AGENT,
    PART_SERVER,
    PART_CLIENT,
    PART_STOCK, /* examples/stock.c; a transaction takes as many bolts as its key says, as its receipt */
};

enum part_state {
    PART_UP,
    PART_DOWN,     /* restarts at due_ms */
    PART_FROZEN,   /* got SIGSTOP; resumes at due_ms */
    PART_STOPPING, /* got SIGTERM */
    PART_OUT,      /* a wiped node outside the group; may be added from due_ms on */
};

struct part {
    enum chunk_kind kind;
    unsigned number;               /* of the node, agent, bank or client */
    struct world_process *process; /* owned by the world; NULL: not started yet */
    struct world_server *server;   /* only for PART_SERVER */
    enum part_state state;
    bool is_bystander; /* a client that is never killed or frozen; some of its transactions are slow */
    uint64_t due_ms;
    uint64_t started_ms; /* the time of the latest start */
    char crash[64];      /* the process's ASSENT_CRASH setting, or empty */
};

/*
 * Detects a stuck client. It holds the time of the client's last progress, and the commit counts at that time.
 */
struct watch {
    uint64_t since_ms;
    unsigned own, all;
};

struct soak {
    struct soak_options options;
    struct world *world;
    struct part parts[SOAK_PARTS];
    size_t n_parts;
    struct world_process *checker;
    struct book book;
    struct watch watch[BOOK_SLOTS];
    uint64_t random;
    uint64_t started_ms, next_fault_ms, next_mend_ms, next_line_ms;
    bool calm;         /* the faults have stopped */
    bool unsure;       /* a membership change got no answer */
    unsigned rolling;  /* nodes left in the rolling restart */
    unsigned majority; /* the number of nodes in a quorum */
    unsigned n_violations, crashes;
    uint64_t settled_ms; /* from the end of the faults until the last branch was finished */
    long long decisions; /* records left in the ledger at the end */
    unsigned lookups_at_end;
    char events[WORLD_PATH_SIZE]; /* the path of the event log */
};

/* Random numbers that depend only on the seed (soak_stage.c). */
uint64_t soak_random(uint64_t *state);
unsigned soak_below(struct soak *s, unsigned n);
unsigned soak_between(struct soak *s, unsigned from, unsigned to);

/* Appends a line to the event log. With --verbose, also prints it. */
void soak_event(struct soak *s, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Counts, prints and logs a violation. */
void soak_violation(struct soak *s, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Reports a violation by one transaction, with that transaction's history. */
void soak_wrong(struct soak *s, unsigned slot, size_t number, const char *what);

/* The world (soak_stage.c) */

void stage_open(struct soak *s);
/* The n-th part of this kind. */
struct part *stage_part(struct soak *s, enum chunk_kind kind, unsigned n);
const char *part_name(const struct part *p, char out[64]);
/* Writes the bank's address for a client (soak_bank.h). */
void stage_locate(const struct world_server *bank, char out[WORLD_PATH_SIZE]);
void stage_start_clients(struct soak *s);
/* Notices processes that have ended, and restarts or resumes those that are due. Call it often. */
void stage_tick(struct soak *s);
/* These send SIGKILL, SIGSTOP or SIGTERM to a running part. A killed or frozen part comes back after `ms`. */
void part_kill(struct soak *s, struct part *p, unsigned ms);
void part_freeze(struct soak *s, struct part *p, unsigned ms);
void part_stop(struct soak *s, struct part *p);
/* Returns whether all parts are up without an armed crash point, and the group has all its members. */
bool stage_is_whole(struct soak *s);

/* The group of coordinators (soak_group.c) */

/*
 * Runs txadmin with `args`, which must include --json. Returns the answer, or an empty object if there is none.
 * The caller frees it with cJSON_Delete().
 */
struct cJSON *group_ask(struct soak *s, const char *const *args);
/* Returns the leader according to txadmin, or NULL if none is known. */
struct part *group_leader(struct soak *s);
/* Brings the group back to its configured size. */
void group_mend(struct soak *s);
/* Runs `txadmin node VERB A B C` and returns its exit code. */
int group_admin(struct soak *s, const char *verb, const char *a, const char *b, const char *c);
/* Removes a follower and wipes it. It is added again later. */
bool group_remove(struct soak *s);
/* Replaces a follower with the spare node. */
bool group_replace(struct soak *s);
bool group_transfer(struct soak *s);

/* Faults (soak_fault.c) */

void fault_tick(struct soak *s); /* injects the next fault if it is due */
size_t fault_kinds(void);
const char *fault_name(size_t kind);
unsigned fault_count(size_t kind);

/* The main functions of the child processes (soak_client.c, soak_checker.c) */

int soak_client_main(int argc, char **argv);
int soak_checker_main(int argc, char **argv);

/* The end (soak_verdict.c, soak_report.c) */

/* Runs the final checks. All parts must be up again. */
void verdict(struct soak *s);
void verdict_story(struct soak *s, unsigned slot, size_t number);
void report_progress(struct soak *s);
void report(struct soak *s);

#endif
