/* invariant: ends a daemon whose invariant is broken, and leaves any other process running. */
#include "libtx/shared/util/invariant.h"

#include <stdlib.h>

#include "libtx/shared/util/log.h"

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
    log_plain_text("%s: the invariant \"%s\" is broken; please report this bug", function, condition);
    log_drain();
    abort();
}
