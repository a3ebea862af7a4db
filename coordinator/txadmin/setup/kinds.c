/* kinds: finds the steps of setup for a kind of database, and clears the environment for all kinds. */
#include <stdlib.h>

#include "coordinator/txadmin/setup/setup.h"

#define ROW(name) {#name, &setup_##name},
static const struct {
    const char *name;
    const struct setup_kind *steps;
} kinds[] = {KIND_DATABASES(ROW, , )};

enum { KIND_COUNT = sizeof kinds / sizeof *kinds };

const struct setup_kind *setup_find_kind(const char *name)
{
    for (size_t i = 0; i < KIND_COUNT; i++) {
        if (strcmp(kinds[i].name, name) == 0)
            return kinds[i].steps;
    }
    return NULL;
}

const char *setup_default_kind(void)
{
    return kinds[0].name;
}

static void unset_all(const char *const *names)
{
    for (; names != NULL && *names != NULL; names++)
        unsetenv(*names);
}

void setup_forget_servers(void)
{
    for (size_t i = 0; i < KIND_COUNT; i++)
        unset_all(kinds[i].steps->server_variables);
}

void setup_forget_logins(void)
{
    for (size_t i = 0; i < KIND_COUNT; i++)
        unset_all(kinds[i].steps->login_variables);
}
