/* txadmin: the operator's command line. This header declares the arguments and the commands.
 *
 * txadmin.c reads the arguments and runs a command from its table. A command (cmd_*.c) asks the coordinator
 * (request.h) and prints the answer (output.h, table.h, list.h). */
#ifndef ASSENT_TXADMIN_TXADMIN_H
#define ASSENT_TXADMIN_TXADMIN_H

#include <cjson/cJSON.h>
#include <stdbool.h>
#include <stdint.h>

#include "libtx/shared/util/json.h"

enum {
    OPERAND_LIMIT = 9, /* one more than any command takes, to detect too many */
    /* The most databases in one run of setup. This many names always fit into an agent key's list of resources.
     */
    SETUP_DATABASE_LIMIT = 8,
    LOCK_OPTION_UNSET = INT32_MAX,
};

#define TXADMIN_DEFAULT_COORDINATOR "tcp://127.0.0.1:7401"
/* The restore points of a node from setup --directory, next to its keys file. */
#define TXADMIN_NODE_POINTS "restore-points"

enum exit_status {
    EXIT_DONE = 0,
    EXIT_REFUSED = 1,   /* the coordinator refused, or the operation failed */
    EXIT_USAGE = 2,     /* wrong arguments; nothing was sent */
    EXIT_FINDINGS = 3,  /* doctor or resource test found errors, or resolve --all left something open */
    EXIT_SILENCE = 4,   /* no coordinator answered in time */
    EXIT_DENIED = 5,    /* the operator's key is unknown or lacks the role, or the keys file lists none of the
                           coordinators */
    EXIT_LOCK_LOST = 6, /* the program that `txadmin lock` runs has lost its lock, or may have */
};

struct setup_options {
    const char *databases[SETUP_DATABASE_LIMIT]; /* borrowed from the command line */
    size_t n_databases;
    char *applications, *admin, *directory, *listen, *agent_listen;
    bool print_sql;
};

struct lock_options {
    bool shared, nonblock;
    unsigned wait_ms, conflict_status; /* LOCK_OPTION_UNSET if the option was not given */
    unsigned lease_ms;                 /* 0 selects the default session timeout */
};

struct arguments {
    /* Options that every command accepts. */
    char *coordinators;
    unsigned timeout_ms;
    bool timeout_given; /* false: timeout_ms is the default */
    bool json;
    char *identity, *keys; /* NULL: the defaults in net/keys.h */
    bool insecure;
    /* Options of individual commands. */
    bool all, in_doubt, yes, force, wait, create;
    unsigned older_ms, limit, nodes;
    char *resource, *resources, *name, *role, *kubernetes;
    struct setup_options setup;
    struct lock_options lock;
    bool salvage, env;
    char *http_listen;
    char *previous, *dir, *without;
    unsigned max_pause_ms;
    char *const *program; /* the program to run: the words after "--"; NULL: there is no "--" */
    /* The words after the command that are not options. */
    int n_operands;
    const char *operands[OPERAND_LIMIT];
};

/* The commands. Each prints its result and returns txadmin's exit status. */

enum exit_status cmd_status(const struct arguments *a);
enum exit_status cmd_transactions(const struct arguments *a);
enum exit_status cmd_deadlocks(const struct arguments *a);
enum exit_status cmd_show(const struct arguments *a);
enum exit_status cmd_resources(const struct arguments *a);
enum exit_status cmd_resource(const struct arguments *a);
enum exit_status cmd_sessions(const struct arguments *a);
enum exit_status cmd_resolve(const struct arguments *a);
enum exit_status cmd_forget(const struct arguments *a);
enum exit_status cmd_doctor(const struct arguments *a);
enum exit_status cmd_backup(const struct arguments *a);
enum exit_status cmd_confirm_restore(const struct arguments *a);
enum exit_status cmd_restore_point(const struct arguments *a);
enum exit_status cmd_snapshot(const struct arguments *a);
enum exit_status cmd_node(const struct arguments *a);
enum exit_status cmd_keygen(const struct arguments *a);
enum exit_status cmd_key(const struct arguments *a);
enum exit_status cmd_setup(const struct arguments *a);
enum exit_status cmd_dev(const struct arguments *a);
enum exit_status cmd_locks(const struct arguments *a);
enum exit_status cmd_unlock(const struct arguments *a);
/* Returns the exit status of the program that it ran, which may be any number. */
enum exit_status cmd_lock(const struct arguments *a);
/* node form, and keygen --kubernetes. The caller of the latter has initialized libsodium. */
enum exit_status node_form(const struct arguments *a);
enum exit_status keygen_kubernetes(const struct arguments *a);
struct tx_error;
/* Adds the value of one --database to a struct setup_options; the callback of a CONF_EACH option. */
int setup_collect_database(void *options, const char *rest, const char *value, struct tx_error *e);

/* What several commands share */

/* Prints a transaction as the command show does. Also used before an operator decides a transaction. */
void show_print(const cJSON *transaction);
/* Returns whether the transaction has a heuristic outcome, and the coordinator knows that its databases agree.
 */
bool show_is_harmless(const cJSON *transaction);
/* Returns whether a branch of the transaction is still being committed or rolled back. */
bool show_is_finishing(const cJSON *transaction);
/* Prints the group's nodes, and a warning if something is wrong with the group. */
void nodes_print(const cJSON *answer);
#endif
