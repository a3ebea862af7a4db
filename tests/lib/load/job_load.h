/* job_load: background load for a kit with MariaDB and Redis. Each transaction inserts a row into one bank,
 * pushes a job to a list, and adds the same job to a stream. Workers take the jobs and look for the row at
 * once.
 *
 * The clients and workers are processes. They share their records with the test in a mapped file, so a record
 * survives kill -9. A failed check ends the test (cmocka). */
#ifndef ASSENT_TESTS_JOB_LOAD_H
#define ASSENT_TESTS_JOB_LOAD_H

#include "tests/lib/kits/kit.h"

enum job_bank { JOB_POSTGRESQL, JOB_MARIADB }; /* the index in the kit's banks */

/* How a client works. There is one client for each combination. */
struct job_mode {
    enum job_bank bank;
    bool is_remote;         /* it inserts its row through an agent */
    bool returns_if_logged; /* it commits with TXN_DECISION_LOGGED */
};

enum { JOB_CLIENTS = 8 };

/* A set of clients has the bit 1 << number for each. */
enum { JOB_ALL = (1 << JOB_CLIENTS) - 1 };

enum { JOB_WORKERS = 4 }; /* each bank has a list and a stream */

struct job_load {
    struct kit *kit;
    struct job_records *records;
    struct world_process *client[JOB_CLIENTS], *worker[JOB_WORKERS];
};

/* The transactions of these clients, from one number to another. */
struct job_span {
    unsigned clients, first, last;
};

/* The program must be able to run these as the clients "client" and "worker". */
int job_load_client(int argc, char **argv);
int job_load_worker(int argc, char **argv);

/* Returns the number of the client with this mode. */
unsigned job_load_find_client(struct job_mode mode);
/* Returns the set of the bank's clients. */
unsigned job_load_clients_of(enum job_bank bank);

/* Starts the workers and clients on a settled kit, and waits until every client commits. */
void job_load_begin(struct job_load *l, struct kit *k);
/* Waits until each of these clients has committed a few more transactions. */
void job_load_progress(struct job_load *l, unsigned clients);
/* Lets these clients work without a pause, and waits until one is inside txn_commit(). Returns their open
 * transactions. */
struct job_span job_load_hurry(struct job_load *l, unsigned clients);
/* Ends the hurry. Returns whether a commit in the span has failed or has not returned yet. */
bool job_load_is_interrupted(struct job_load *l, struct job_span span);
/* Stops the clients and waits until nothing is prepared. Asserts that each row has one job in the list and one
 * in the stream, that no other job exists, that no job came before its row, and that each result was true. */
void job_load_check(struct job_load *l);
/* Kills whatever still runs. */
void job_load_end(struct job_load *l);

#endif
