/* request: sends one question to the coordinator group, and turns the result into output and an exit status. */
#ifndef ASSENT_TXADMIN_REQUEST_H
#define ASSENT_TXADMIN_REQUEST_H

#include "coordinator/txadmin/txadmin.h"
#include "libtx/shared/util/err.h"

#define UNREACHABLE_LEADER_CAUSE "the followers have a leader at %s, but it cannot be reached from here"
#define UNREACHABLE_LEADER_REMEDY                                                                         \
    "check the firewall and that node's listen and advertise. To elect another leader, run txadmin node " \
    "transfer on its machine, or stop its txcoordd"

/* The default timeout for changing the group's nodes. It is long enough for a new node to catch up. */
enum { REQUEST_NODE_CHANGE_MS = 120000 };

/* Returns a new JSON question, {"verb": command}. */
cJSON *request_question(const char *command);
/* Sends a question and waits for the answer, at most for a->timeout_ms. Frees the question. After EXIT_DONE the
 * caller frees *answer; unless --json was given, its texts are safe to print on a terminal. After any other
 * status the error is already printed, with --json as an answer with "ok": false. */
enum exit_status request_ask(const struct arguments *a, cJSON *question, cJSON **answer);
/* Like request_ask(), for a caller that needs only the status. */
enum exit_status request_run(const struct arguments *a, cJSON *question);
/* Like request_ask(), but also returns EXIT_DONE for an answer with "ok": false, and cleans no texts. */
enum exit_status request_exchange(const struct arguments *a, cJSON *question, cJSON **answer);
/* Like request_exchange(), but prints nothing. After a failure, complaint() has the message, and `e` the code.
 */
enum exit_status request_try(const struct arguments *a, cJSON *question, cJSON **answer, struct tx_error *e);
/* Finishes what request_ask() does, after request_exchange() has returned EXIT_DONE. */
enum exit_status request_check(const struct arguments *a, cJSON **answer);

/* Removes a field that is meant for txadmin alone, and returns whether it was true. */
bool request_take_flag(cJSON *answer, const char *name);
/* Closes a->connection. */
void request_disconnect(const struct arguments *a);

/* Like request_ask(), but prints the answer unchanged, for a command that runs with --json. */
enum exit_status request_print(const struct arguments *a, cJSON *question);
/* Prints an answer as JSON and frees it. Returns the exit status that follows from the answer. */
enum exit_status request_print_answer(cJSON *answer);
/* For --json: prints the last message of complain() as an answer with "ok": false. */
void request_print_failure(int code);
/* Prints the error, with --json also as an answer. Returns `status`. */
enum exit_status request_report_error(const struct arguments *a, enum exit_status status,
                                      const struct tx_error *e);
/* Returns a copy of `a` without --json and --limit, for the individual requests of a command that must print
 * only one JSON document, at its end. */
struct arguments request_for_batch(const struct arguments *a);
/* Ends such a command. With --json it prints a failure as an answer. Returns `status`. */
enum exit_status request_end_batch(const struct arguments *a, enum exit_status status);
/* For a command that changes something: sends the question, then prints `done` and the coordinator's note. With
 * --json it prints the answer instead. */
enum exit_status request_act(const struct arguments *a, cJSON *question, const char *done);
/* Prints an answer as request_act() does, for a command that must read it first. Frees the answer. */
enum exit_status request_print_act(const struct arguments *a, cJSON *answer, const char *done);

#endif
