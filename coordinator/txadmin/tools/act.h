/* act: a verb with several actions, which its first operand selects: resource add, node remove, key list. */
#ifndef ASSENT_TXADMIN_ACT_H
#define ASSENT_TXADMIN_ACT_H

#include "coordinator/txadmin/tools/txadmin.h"

struct act {
    const char *name,
        *operands; /* operands: what the usage text shows after the name. A NULL name ends the table */
    int min, max;  /* number of operands, including the name of the action */
    enum exit_status (*run)(const struct arguments *a);
};

/* Runs the action that a->operands[0] names. Returns EXIT_USAGE if there is none, or if the number of operands
 * is wrong. */
enum exit_status act_run(const struct arguments *a, const char *verb, const struct act *acts);

#endif
