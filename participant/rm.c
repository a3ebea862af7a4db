/* rm: the kinds of resource managers there are, and what they share; see rm.h. */
#include "participant/rm/rm.h"

#include <stdlib.h>
#include <string.h>

#include "participant/mariadb/rm_mariadb.h"
#include "participant/postgresql/connection/rm_pg.h"

static const struct rm_ops *const rm_table[] = {
    &rm_pg_ops,
    &rm_mariadb_ops,
};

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
    static char names[256];

    names[0] = '\0';
    for (size_t i = 0; i < sizeof rm_table / sizeof *rm_table; i++) {
        if (i > 0)
            strncat(names, ", ", sizeof names - strlen(names) - 1);
        strncat(names, rm_table[i]->kind, sizeof names - strlen(names) - 1);
    }
    return names;
}

/* Pointers first, then the bytes. */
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
