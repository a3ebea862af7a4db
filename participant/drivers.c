/* drivers: the table of txagentd's drivers, with one for each kind of database. */
#include "participant/rm/rm.h"

#include <string.h>

#include "libtx/shared/db/kind.h"

#define DECLARE(name) extern const struct rm_ops rm_##name##_ops;
KIND_DATABASES(DECLARE, , )

#define ROW(name) &rm_##name##_ops,
static const struct rm_ops *const rm_table[] = {KIND_DATABASES(ROW, , )};

const struct rm_ops *rm_find(const char *kind)
{
    for (size_t i = 0; i < sizeof rm_table / sizeof *rm_table; i++) {
        if (strcmp(rm_table[i]->kind, kind) == 0)
            return rm_table[i];
    }
    return NULL;
}

const char *rm_kinds(void)
{
    return KIND_DATABASE_LIST;
}
