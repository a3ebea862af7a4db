/*
 * Shows the analyzers that err_set() and err_wrap() never return TX_OK. They read one file at a time and could
 * not know that. This header is included before all others.
 */
#include "libtx/shared/util/err.h"

static inline int lint_error(int code)
{
    if (code == TX_OK)
        __builtin_unreachable();
    return code;
}

#define err_set(...) lint_error(err_set(__VA_ARGS__))
#define err_wrap(...) lint_error(err_wrap(__VA_ARGS__))
