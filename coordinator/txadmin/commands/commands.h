/* commands: the commands that inspect and manage a group, with a file for each family. Each prints its result
 * and returns txadmin's exit status. */
#ifndef ASSENT_TXADMIN_COMMANDS_H
#define ASSENT_TXADMIN_COMMANDS_H

#include "coordinator/txadmin/txadmin.h"

enum exit_status cmd_status(const struct arguments *a);
enum exit_status cmd_transactions(const struct arguments *a);
enum exit_status cmd_deadlocks(const struct arguments *a);
enum exit_status cmd_show(const struct arguments *a);
enum exit_status cmd_history(const struct arguments *a);
enum exit_status cmd_missing(const struct arguments *a);
enum exit_status cmd_resources(const struct arguments *a);
enum exit_status cmd_resource(const struct arguments *a);
enum exit_status cmd_sessions(const struct arguments *a);
enum exit_status cmd_resolve(const struct arguments *a);
enum exit_status cmd_forget(const struct arguments *a);
enum exit_status cmd_backup(const struct arguments *a);
enum exit_status cmd_confirm_restart(const struct arguments *a);
enum exit_status cmd_restore_point(const struct arguments *a);
enum exit_status cmd_snapshot(const struct arguments *a);
enum exit_status cmd_node(const struct arguments *a);
enum exit_status cmd_settings(const struct arguments *a);
enum exit_status cmd_keygen(const struct arguments *a);
enum exit_status cmd_key(const struct arguments *a);
enum exit_status cmd_locks(const struct arguments *a);
enum exit_status cmd_unlock(const struct arguments *a);
/* Returns the exit status of the program that it ran, which may be any number. */
enum exit_status cmd_lock(const struct arguments *a);
/* forget --all, which drops the records of heuristic outcomes in which every branch ended as decided. */
enum exit_status forget_all(const struct arguments *a);
/* keygen --kubernetes. The caller has initialized libsodium. */
enum exit_status keygen_kubernetes(const struct arguments *a);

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
