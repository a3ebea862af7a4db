/* option_symbols: defines the functions that take a struct tx_client_options but not its size.
 *
 * Each layout of the struct since 0.12.0 gets its own symbols, and libtx.h links a program to those of its
 * layout. So the library knows the size of the program's struct. With a library that is too old, the program
 * fails with an undefined symbol. */
#include "libtx/client/options.h"

#define DEFINE_SYMBOL(name, last_option, connects)                                                             \
    TX_API int call_##name(tx_client **, const struct tx_client_options *, struct tx_error *) __asm__(#name);  \
    int call_##name(tx_client **out, const struct tx_client_options *options, struct tx_error *error)          \
    {                                                                                                          \
        return tx_client_create(out, options, OPTIONS_SIZE_UP_TO(last_option), TX_INTERFACE, connects, error); \
    }

#define DEFINE_LAYOUT(suffix, last_option)                  \
    DEFINE_SYMBOL(tx_client_open_2##suffix, last_option, 1) \
    DEFINE_SYMBOL(tx_client_new##suffix, last_option, 0)

/* make generate: layouts, from libtx/client/options.toml */
DEFINE_LAYOUT(_options_17, tls_key)
/* end */
