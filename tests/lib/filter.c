/* filter: lets the environment variable ASSENT_TEST select tests by name; * and ? are wildcards. Nothing calls
 * this file, so a program must link it by name. */
#include <stdlib.h>

#include "tests/lib/assertions.h"

__attribute__((constructor)) static void select_tests(void)
{
    cmocka_set_test_filter(getenv("ASSENT_TEST"));
}
