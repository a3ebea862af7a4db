/* txadmin: the operator's command line. This header declares the types and functions that its files share.
 *
 * txadmin.c reads the arguments and runs a command from its table. A command (verb_*.c) asks the coordinator
 * (request.c) and prints the answer (output.c, output.c). */
#ifndef ASSENT_TXADMIN_TXADMIN_H
#define ASSENT_TXADMIN_TXADMIN_H

#include <cjson/cJSON.h>
#include <stdbool.h>
#include <stdint.h>

#include "libtx/shared/util/json.h"

#define TXADMIN_DEFAULT_COORDINATOR "tcp://127.0.0.1:7401"

enum exit_status {
    EXIT_DONE = 0,
    EXIT_REFUSED = 1,   /* the coordinator refused, or the operation failed */
    EXIT_USAGE = 2,     /* wrong arguments; nothing was sent */
    EXIT_FINDINGS = 3,  /* doctor or resource test found errors, or resolve --all left something open */
    EXIT_SILENCE = 4,   /* no coordinator answered in time */
    EXIT_DENIED = 5,    /* the operator's key is unknown or lacks the role, or the keys file lists none of the
                           coordinators */
    EXIT_LOCK_LOST = 6, /* the command of `txadmin lock` has lost its lock, or may have */
};

enum { OPERAND_LIMIT = 6 /* one more than any command takes, to detect too many */ };

/* The most databases in one run of setup. This many names always fit into an agent key's list of resources. */
enum { SETUP_DATABASE_LIMIT = 8 };

struct setup_options {
    const char *databases[SETUP_DATABASE_LIMIT]; /* borrowed from the command line */
    size_t n_databases;
    char *applications, *admin, *directory, *listen, *agent_listen;
    bool print_sql;
};

enum { LOCK_OPTION_UNSET = INT32_MAX };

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
    bool all, in_doubt, yes, force, wait;
    unsigned older_ms, limit;
    char *resource, *resources, *name, *role;
    struct setup_options setup;
    struct lock_options lock;
    char *dir, *without;
    unsigned max_pause_ms;
    char *const *command; /* the words after "--"; NULL: there is no "--" */
    /* The words after the command that are not options. */
    int n_operands;
    const char *operands[OPERAND_LIMIT];
};

/* verb_*.c: each function asks the coordinator, prints the answer, and returns the program's exit status */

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
enum exit_status cmd_restore_point(const struct arguments *a);
enum exit_status cmd_snapshot(const struct arguments *a);
enum exit_status cmd_node(const struct arguments *a);
enum exit_status cmd_keygen(const struct arguments *a);
enum exit_status cmd_key(const struct arguments *a);
enum exit_status cmd_setup(const struct arguments *a);
enum exit_status cmd_locks(const struct arguments *a);
enum exit_status cmd_unlock(const struct arguments *a);
/* Returns the exit status of the command that it ran, which may be any number. */
enum exit_status cmd_lock(const struct arguments *a);
/* Prints an error and returns false if the first operand is not a valid lock name. */
bool lock_operand_valid(const struct arguments *a);

struct tx_error;
/* Adds the value of one --database to a struct setup_options; the callback of a CONF_EACH option. */
int setup_collect_database(void *options, const char *rest, const char *value, struct tx_error *e);

/* Prints a transaction as the command show does. Also used before an operator decides a transaction. */
void show_print(const cJSON *transaction);
/* Returns whether the transaction has a heuristic outcome, and the coordinator knows that its databases agree.
 */
bool show_is_harmless(const cJSON *transaction);
/* Prints the group's nodes, and a warning if something is wrong with the group. */
void nodes_print(const cJSON *answer);
/* Runs node list --wait. Returns EXIT_REFUSED if not all nodes are up and caught up within a->timeout_ms, or
 * within two minutes if no timeout was given. */
enum exit_status nodes_wait(const struct arguments *a);

/* Call this with the answer to `key add` for a coordinator's key. Waits until all sessions and agents have
 * received the key, at most for a->timeout_ms, or 15 s if no timeout was given. Adds "untold" to the answer,
 * the number of those that have not received it, and prints their names. */
void key_await_delivery(const struct arguments *a, cJSON *answer);

/* request.c */

struct security;
struct security_options;
struct tx_error;
/* Finds the key files in the options and the environment. The default identity is the file `name` beside the
 * keys file, where setup puts it. *out is valid until the next call. TX_EINVAL: there is no identity. */
int credentials_find(const struct arguments *a, const char *name, struct security_options *out,
                     struct tx_error *e);
/* Reads this program's key and the keys of the coordinators that it trusts. *out is valid until
 * credentials_close(). Errors are those of security_open() and security_check_address(). */
int credentials_open(const struct arguments *a, const struct security **out, struct tx_error *e);
/* Wipes and frees the keys. Call it at the end of the program. */
void credentials_close(void);

/* request.c */

/* Like caller_ask(), but also returns EXIT_DONE for an answer with "ok": false, and cleans no texts. */
enum exit_status caller_exchange(const struct arguments *a, cJSON *question, cJSON **answer);
/* Finishes what caller_ask() does, after caller_exchange() has returned EXIT_DONE. */
enum exit_status caller_check(const struct arguments *a, cJSON **answer);
/* Sends a question and waits for the answer, at most for a->timeout_ms. Frees the question. After EXIT_DONE the
 * caller frees *answer; unless --json was given, its texts are safe to print on a terminal. After any other
 * status the error is already printed, with --json as an answer with "ok": false. */
enum exit_status caller_ask(const struct arguments *a, cJSON *question, cJSON **answer);
/* Like caller_ask(), but prints the answer unchanged, for a command that runs with --json. */
enum exit_status caller_print(const struct arguments *a, cJSON *question);
/* Prints an answer as JSON and frees it. Returns the exit status that follows from the answer. */
enum exit_status caller_print_answer(cJSON *answer);
/* For --json: prints the last message of complain() as an answer with "ok": false. */
void caller_print_failure(int code);
/* Prints the error, with --json also as an answer. Returns `status`. */
enum exit_status caller_report_error(const struct arguments *a, enum exit_status status,
                                     const struct tx_error *e);
/* Returns a new JSON question, {"verb": command}. */
cJSON *caller_question(const char *command);
/* For a command that changes something: sends the question, then prints `done` and the coordinator's note. With
 * --json it prints the answer instead. */
enum exit_status caller_act(const struct arguments *a, cJSON *question, const char *done);
/* Prints an answer as caller_act() does, for a command that must read it first. Frees the answer. */
enum exit_status caller_print_act(const struct arguments *a, cJSON *answer, const char *done);

/* output.c */

/* Prints "txadmin: …" as one line on standard error. */
void complain(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Returns the last text of complain(). */
const char *complaint(void);

/* Replaces characters that could control the terminal, or break a table, in all texts of an answer. */
void clean_texts(cJSON *answer);
/* Reads a number from an answer. Returns 0 if the member is missing or is not a number. */
uint64_t number_of(const cJSON *o, const char *name);

/* Formats a duration, such as "250ms", "3m12s" or "2d4h". The result stays valid for the next seven calls of
 * this function and count_text(). */
const char *age_text(uint64_t ms);
/* Returns "-" for an empty text. */
const char *or_dash(const char *text);
/* Formats a count, such as "1 session" or "2 sessions". The result stays valid as long as that of
 * age_text(). */
const char *count_text(uint64_t n, const char *what);

/* Returns EXIT_DONE if there is a terminal to ask on. Otherwise tells the user to pass --yes. */
enum exit_status confirm_possible(void);
/* Asks the question on the terminal. Returns EXIT_DONE if the operator types "yes". */
enum exit_status confirm(const char *question);
/* Like confirm(), but the operator must type `word` instead of "yes". */
enum exit_status confirm_word(const char *question, const char *word);

#endif
