/* dev: the parts of the command dev, which runs a node of `setup --directory` until the user stops it.
 *
 * ◆ The node's directory has the decisions. It is never removed while a commit may be unfinished in a database
 * of the user's. Functions that return an int do so as in setup/setup.h. */
#ifndef ASSENT_TXADMIN_DEV_H
#define ASSENT_TXADMIN_DEV_H

#include "coordinator/txadmin/setup/setup.h"

enum { DEV_POLL_MS = 100, DEV_SCRATCH_SERVERS = 2, DEV_ADDRESS_SIZE = 64, DEV_SECRET_SIZE = 33 };

/* Files in the node's directory */
#define DEV_ENVIRONMENT "env" /* what --env prints */
#define DEV_IN_USE "in-use"   /* exists while the user's databases may have prepared branches */
#define DEV_PARTICIPANT_KEY "participant.key"

/* What a run may leave in the user's databases. */
enum dev_remainder {
    DEV_NOTHING_LEFT,
    DEV_PROGRAMS_LEFT, /* nothing now, but a program may still prepare a branch, which can never commit */
    DEV_UNCHECKED,     /* a database is unreachable; any branch there must be rolled back */
    DEV_UNFINISHED,    /* a branch may need its decision */
};

struct dev_server {
    const char *resource, *variable; /* the latter begins the names of its environment variables */
    unsigned port;
    pid_t pid; /* 0: it does not run */
};

struct dev_log {
    FILE *file; /* NULL until the daemon has created it */
    char *line; /* getline()'s buffer */
    size_t size;
};

struct dev {
    struct setup setup;
    struct setup_options options;
    /* The lines for transactions without a decision. PRINTED: there was one since the last look for a broker.
     */
    enum { DEV_LOCAL_SHOWN, DEV_LOCAL_PRINTED, DEV_LOCAL_HIDDEN } local_lines;
    struct setup_access access;
    char directory[SETUP_DIRECTORY_LIMIT + 1];
    int lock_file;
    char listen[DEV_ADDRESS_SIZE], agent_listen[DEV_ADDRESS_SIZE], http_listen[DEV_ADDRESS_SIZE];
    char secret[DEV_SECRET_SIZE]; /* the scratch servers' password */
    char token[DEV_SECRET_SIZE];  /* the status page's password */
    bool is_scratch;
    enum dev_remainder remainder;
    struct dev_server servers[DEV_SCRATCH_SERVERS];
    struct dev_log logs[2];
};

/* The variables of TLS, for an array's initializer */
#define DEV_TLS_VARIABLES "ASSENT_TLS", "ASSENT_TLS_CA", "ASSENT_TLS_CERT", "ASSENT_TLS_KEY"

/* dev.c */

/* Runs the command. */
enum exit_status cmd_dev(const struct arguments *a);

/* directory.c: the node's directory, and its ports */

/* Creates the directory or takes over that of an earlier run. Fails if another run has it. */
int dev_lock_directory(struct dev *d, struct tx_error *e);
/* Removes everything but the lock. */
int dev_empty_directory(const struct dev *d, struct tx_error *e);
int dev_remove_directory(const struct dev *d, struct tx_error *e);
/* dev_print_environment() in other processes answers only while this is true. */
void dev_set_ready(const struct dev *d, bool is_ready);
/* Waits until the run in another process is ready, and prints its DEV_ENVIRONMENT. */
int dev_print_environment(struct dev *d, unsigned timeout_ms, struct tx_error *e);
/* Finds a free port on the loopback address. Other runs avoid it until this process ends. */
int dev_reserve_port(unsigned *out, struct tx_error *e);

/* urls.c: the user's databases */

/* Reads the operands into d->setup, and hides their passwords from the process list. */
int dev_read_urls(struct dev *d, const struct arguments *a, struct tx_error *e);
/* Adds them to the agent's settings. */
int dev_configure_urls(const struct dev *d, struct tx_error *e);

/* checks.c */

/* Prints what the databases lack. Returns EXIT_FINDINGS if one of them cannot take part. */
enum exit_status dev_check_databases(const struct arguments *node);

/* finish.c */

bool dev_has_broker(const struct arguments *node);
/* Drains the brokers, which only the running applications can do. Prints the branches that are left. */
void dev_finish_brokers(const struct arguments *node);
/* Shuts the applications out, and waits until their transactions are finished. Prints why if they are not. */
enum dev_remainder dev_finish_transactions(struct dev *d);

/* scratch.c: PostgreSQL servers with sample data */

/* Starts the servers, and creates the node for them. */
int dev_start_scratch(struct dev *d, struct tx_error *e);
void dev_stop_scratch(struct dev *d);
/* Removes their files, also those of an earlier run. */
void dev_remove_scratch(const struct dev *d);

/* output.c */

int dev_write_environment(const struct dev *d, struct tx_error *e);
void dev_print_welcome(const struct dev *d);
/* Prints the transactions, warnings and errors that the daemons have logged since the last call. The first call
 * only skips the lines of their start. */
void dev_follow_logs(struct dev *d);
void dev_close_logs(struct dev *d);

#endif
