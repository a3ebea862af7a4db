/* test_e2e: what every end-to-end program does around its suites. Nothing calls this file, so the Makefile
 * links it by name. */
#include "tests/lib/kits/kit.h"
#include "tests/lib/test.h"

static void start(int argc, char **argv)
{
    kit_client_main(argc, argv);
    cmocka_set_skip_filter(world_is_mysql() ? "*_only_mariadb" : "*_only_mysql");
}

__attribute__((constructor)) static void set_hooks(void)
{
    test_set_hooks(&(struct test_hooks){.start = start, .end_suite = world_free_all});
}
