/* memory: see memory.h. */
#include "libtx/shared/util/memory.h"

#include <stdio.h>
#include <stdlib.h>

void memory_gone(const char *what)
{
    /* Not by log_line: not every program has begun one. */
    fprintf(stderr, "event=no_memory what=\"%s\"\n", what);
    abort();
}
