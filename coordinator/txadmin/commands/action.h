/* action: runs a command that has several actions. The first operand selects one, as in "node remove". */
#ifndef ASSENT_TXADMIN_ACTION_H
#define ASSENT_TXADMIN_ACTION_H

#include "coordinator/txadmin/txadmin.h"

struct action {
    const char *name;
    const char *operands; /* printed after the name in the usage text */
    int min, max;         /* number of operands, including the name of the action */
    enum exit_status (*run)(const struct arguments *a);
};

/* Runs the action that a->operands[0] names. The table ends with a NULL name. Returns EXIT_USAGE if the action
 * is unknown, or if the number of operands is wrong. */
enum exit_status action_run(const struct arguments *a, const char *command, const struct action *actions);

#endif
