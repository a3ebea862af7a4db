/* test_symbols: a program that was linked with a release's libtx.so finds all of its symbols in this one. */
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/lib/test.h"
#include "tests/lib/versions.h"
#include "tests/lib/world_internal.h"

TEST(test_every_symbol_stays)
{
    struct world *w = world_new(&(struct world_options){.name = "symbols"});
    char path[WORLD_PATH_SIZE], name[256];
    void *library = dlopen(world_program(w, "libtx.so.0", path), RTLD_NOW | RTLD_LOCAL);
    FILE *names = popen("nm -D --defined-only --without-symbol-versions \"$ASSENT_RELEASED/libtx.so.0\""
                        " | awk '$2 != \"A\" {print $3}'",
                        "r");
    int n = 0;

    assert_non_null(library);
    assert_non_null(names);
    for (; fscanf(names, "%255s", name) == 1; n++) {
        if (dlsym(library, name) == NULL)
            fail_msg("libtx.so.0 has lost %s", name);
    }
    assert_int_equal(pclose(names), 0);
    assert_true(n > 20);
    world_free(w, false);
}
