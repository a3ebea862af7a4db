/* rm_statement: what all resource managers do in the same way with statements and rows. See rm.h. */
#include <stdlib.h>
#include <string.h>

#include "participant/rm/rm.h"

enum { ROWS_KEPT = 64 << 10 }; /* bytes; larger buffers are taken out */

struct buf rm_take_large(struct buf *cells)
{
    struct buf taken;

    buf_init(&taken);
    if (cells->cap <= ROWS_KEPT)
        return taken;
    taken = *cells;
    buf_init(cells);
    return taken;
}

/* The block has the pointers first, then the strings. */
void *rm_statement_copy(const struct rm_statement *s, struct rm_statement *copy)
{
    size_t size = (size_t)s->n_values * sizeof(char *) + strlen(s->text) + 1;
    const char **values;
    char *p;

    for (int i = 0; i < s->n_values; i++)
        size += s->values[i] == NULL ? 0 : strlen(s->values[i]) + 1;
    values = malloc(size);
    if (values == NULL)
        return NULL;
    p = (char *)(values + s->n_values);
    for (int i = 0; i < s->n_values; i++) {
        values[i] = s->values[i] == NULL ? NULL : p;
        if (s->values[i] != NULL)
            p = stpcpy(p, s->values[i]) + 1;
    }
    *copy = (struct rm_statement){strcpy(p, s->text), s->n_values, values, s->last};
    return values;
}
