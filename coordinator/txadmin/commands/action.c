/* action: looks up a command's action, checks the number of its operands, and runs it. */
#include "coordinator/txadmin/commands/action.h"

#include <string.h>

#include "coordinator/txadmin/output.h"

enum exit_status action_run(const struct arguments *a, const char *command, const struct action *actions)
{
    for (const struct action *action = actions; action->name != NULL; action++) {
        if (strcmp(action->name, a->operands[0]) != 0)
            continue;
        if (a->n_operands >= action->min && a->n_operands <= action->max)
            return action->run(a);
        complain("usage: txadmin [OPTION...] %s %s%s", command, action->name, action->operands);
        return EXIT_USAGE;
    }
    complain("unknown action \"%s %s\"; see txadmin help %s", command, a->operands[0], command);
    return EXIT_USAGE;
}
