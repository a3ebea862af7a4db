/* test_symbols: a program that was linked with a release's library finds all of its symbols in this one. */
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/test.h"
#include "tests/lib/world/versions.h"
#include "tests/lib/world/world_internal.h"

static void assert_symbols_stay(const char *soname)
{
    struct world *w = world_new(&(struct world_options){.name = "symbols"});
    char path[WORLD_PATH_SIZE], command[128], name[256];
    void *library = dlopen(world_program(w, soname, path), RTLD_NOW | RTLD_LOCAL);
    FILE *names;
    int n = 0;

    assert_non_null(library);
    snprintf(command, sizeof command,
             "nm -D --defined-only \"$ASSENT_RELEASED/%s\" | awk '$2 != \"A\" {print $3}'", soname);
    names = popen(command, "r");
    assert_non_null(names);
    for (; fscanf(names, "%255s", name) == 1; n++) {
        const char *version = strrchr(name, '@');

        name[strcspn(name, "@")] = '\0';
        if ((version != NULL ? dlvsym(library, name, version + 1) : dlsym(library, name)) == NULL)
            fail_msg("%s has lost %s", soname, name);
    }
    assert_int_equal(pclose(names), 0);
    assert_true(n > 20);
    world_free(w, false);
}

TEST(test_every_symbol_stays)
{
    assert_symbols_stay("libtx.so.0");
    if (versions_release_since("0.3.0"))
        assert_symbols_stay("libtx-core.so.0");
}
