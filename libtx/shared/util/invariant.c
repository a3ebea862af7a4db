/* invariant: ends a daemon whose invariant is broken, and leaves any other process running. */
#include "libtx/shared/util/invariant.h"

#include <stdio.h>
#include <stdlib.h>

static bool is_fatal;

void invariant_make_fatal(void)
{
    is_fatal = true;
}

void invariant_report(const char *condition, const char *function)
{
    if (is_fatal)
        invariant_abort(condition, function);
}

void invariant_abort(const char *condition, const char *function)
{
    fprintf(stderr, "%s: the invariant \"%s\" is broken; please report this bug\n", function, condition);
    abort();
}
