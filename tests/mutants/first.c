/* first: linked to a cmocka program, it ends that at the first assertion that fails: the mistake has been
 * noticed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

__attribute__((visibility("default"))) void _fail(const char *const file, const int line)
{
    (void)file;
    (void)line;
    _exit(1);
}
