/* lost_machine: runs one trial of tests/lib/world/vanish.h for `make bench NAME=machines`. It prints the
 * bystander's wait in milliseconds, or "null" if that exceeds the bound. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/world/vanish.h"

int main(int argc, char **argv)
{
    struct vanish v = {0};
    long wait_ms;

    vanish_program_main(argc, argv);
    if (argc != 5 || vanish_find_fault(argv[2]) == NULL || atoi(argv[4]) <= 0 ||
        (strcmp(argv[3], "installed") != 0 && strcmp(argv[3], "recipe") != 0)) {
        fprintf(stderr, "usage: lost_machine KIND FAULT installed|recipe BOUND_MS\n");
        return 2;
    }
    v.kind = argv[1];
    v.fault = vanish_find_fault(argv[2]);
    v.settings = strcmp(argv[3], "recipe") == 0 ? VANISH_RECIPE : VANISH_INSTALLED;
    vanish_open(&v);
    wait_ms = vanish_measure_ms(&v, (unsigned)atoi(argv[4]));
    if (wait_ms < 0) {
        puts("null");
    } else {
        vanish_check_books(&v);
        printf("%ld\n", wait_ms);
    }
    return world_free(v.world, false) ? 0 : 1;
}
