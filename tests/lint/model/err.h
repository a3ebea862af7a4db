/* err_set() and err_wrap() as an analyzer shall see them, which reads one file at a time: who returns what they
 * return does not return TX_OK. Included before everything else. */
#include "libtx/shared/util/err.h"

static inline int lint_error(int code)
{
    if (code == TX_OK)
        __builtin_unreachable();
    return code;
}

#define err_set(...) lint_error(err_set(__VA_ARGS__))
#define err_wrap(...) lint_error(err_wrap(__VA_ARGS__))
