/* first: makes a cmocka program exit at its first failed assertion, which is enough to detect a mutant. */
#include <unistd.h>

#include "tests/lib/assertions.h"

__attribute__((visibility("default"))) void _fail(const char *const file, const int line)
{
    (void)file;
    (void)line;
    _exit(1);
}
