/* txadmin: the operator's command line. This header declares its arguments and exit statuses.
 *
 * commands/main.c reads the arguments and runs a command from its table. setup/, group/ and dev/ create
 * nodes, restore/ rebuilds a group, exec/ runs a transaction, and commands/ has the others. This folder has
 * what they share: a command asks the coordinator (request.h) and prints the answer (output.h, table.h,
 * list.h). */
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
/* The directory of `txadmin dev` has this name, followed by the user's id. */
#define TXADMIN_DEV_PREFIX "assent-dev-"

enum exit_status {
    EXIT_DONE = 0,
    EXIT_REFUSED = 1,  /* the coordinator refused, or the operation failed */
    EXIT_USAGE = 2,    /* wrong arguments; nothing was sent */
    EXIT_FINDINGS = 3, /* doctor, missing or resource test found errors, or resolve --all left something open */
    EXIT_SILENCE = 4,  /* no coordinator answered in time */
    EXIT_DENIED = 5,   /* the operator's key is unknown or lacks the role, or the keys file lists none of the
                          coordinators */
    EXIT_LOCK_LOST = 6, /* the program that `txadmin lock` runs has lost its lock, or may have */
    EXIT_UNKNOWN = 7,   /* the transaction of `txadmin exec` may be committed, or a part of it */
};

struct setup_options {
    const char *databases[SETUP_DATABASE_LIMIT]; /* borrowed from the command line */
    size_t n_databases;
    char *applications, *admin, *directory, *listen, *peer_listen, *agent_listen, *group, *join;
    char *tls; /* as typed; NULL leaves the mode as it is */
    bool print_sql, regrant, replace, save;
};

struct lock_options {
    bool shared, nonblock;
    unsigned wait_ms, conflict_status; /* LOCK_OPTION_UNSET if the option was not given */
    unsigned lease_ms;                 /* 0 selects the default session timeout */
};

struct restore_options {
    char *lost, *folder; /* as typed */
    bool is_dry_run, only_finishes;
};

struct arguments {
    /* Options that every command accepts. */
    char *coordinators;
    unsigned timeout_ms;
    bool timeout_given; /* false: timeout_ms is the default */
    bool json;
    char *identity, *keys; /* NULL: the defaults in net/keys.h */
    bool insecure;
    /* Keeps the connection between the requests of one command, which ends it with request_disconnect(). NULL:
     * each request connects anew. */
    struct rpcs **connection;
    /* Options of individual commands. */
    bool all, proven, in_doubt, yes, force, wait, create, unless_withdrawn;
    unsigned older_ms, limit, nodes;
    char *resource, *resources, *name, *role, *kubernetes;
    char *since, *until, *application, *label, *id; /* as typed */
    struct setup_options setup;
    struct lock_options lock;
    struct restore_options restore;
    struct exec_plan *plan; /* the options of exec */
    bool salvage, env;
    char *http_listen;
    char *previous, *dir, *without;
    unsigned max_pause_ms;
    char *const *program; /* the program to run: the words after "--"; NULL: there is no "--" */
    /* The words after the command that are not options. */
    int n_operands;
    const char *operands[OPERAND_LIMIT];
};

#endif
