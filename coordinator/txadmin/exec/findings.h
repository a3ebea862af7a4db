/* findings: what a step has done on one resource besides its rows, within a fixed size. They are a JSON object,
 * whose members `txadmin exec --json` prints:
 *
 *   totals       for each command of a script: `command`, `statements`, and `affected` if it counts rows
 *   statements   for each statement of a short script: `line`, `command`, and likewise `affected`
 *   messages     the first warnings and notices: `severity` and `message`, and if they are known `line`,
 *                `sqlstate`, `detail`, `hint` and `context`. An error has the same members
 *   omitted      the number of further messages
 *
 * `i` is the resource's index in the step. */
#ifndef ASSENT_TXADMIN_EXEC_FINDINGS_H
#define ASSENT_TXADMIN_EXEC_FINDINGS_H

#include "coordinator/txadmin/exec/migration.h"
#include "coordinator/txadmin/exec/plan.h"

enum { FINDINGS_TEXT_SIZE = 3400 };

/* `tag` is a command tag, such as "INSERT 0 5". */
void findings_add_statement(struct plan_step *s, size_t i, unsigned line, const char *tag);
/* Takes the notices of a transcript, which may be NULL, and stores its error in the resource. `batch` has the
 * `n` statements of a script that it is about. */
void findings_add_messages(struct plan_step *s, size_t i, const cJSON *transcript,
                           const struct migration_statement *batch, size_t n);
/* Adds a message of txadmin's own. `line` may be 0. */
void findings_add_note(struct plan_step *s, size_t i, const char *severity, unsigned line, const char *text);
/* Warns once for each database whose session may have outdated defaults. `transcript` is that of a statement
 * that has succeeded, or NULL if the agent has sent none. */
void findings_check_login(struct plan_step *s, size_t i, const cJSON *transcript);
/* Writes a message or an error as one line. */
void findings_describe(const cJSON *message, char *out, size_t size);

#endif
