/* option_symbols: defines the functions that take a struct tx_client_options but not its size.
 *
 * Each layout that the struct has ever had gets its own symbols, and libtx.h links a program to those of its
 * layout. So the library knows the size of the program's struct. With a library that is too old, the program
 * fails with an undefined symbol. */
#include "libtx/client/options.h"

#define DEFINE_SYMBOL(name, last_option, version, connects)                                                   \
    TX_API int call_##name(tx_client **, const struct tx_client_options *, struct tx_error *) __asm__(#name); \
    int call_##name(tx_client **out, const struct tx_client_options *options, struct tx_error *error)         \
    {                                                                                                         \
        return tx_client_create(out, options, OPTIONS_SIZE_UP_TO(last_option), version, connects, error);     \
    }

#define DEFINE_LAYOUT(suffix, last_option)                     \
    DEFINE_SYMBOL(tx_client_open_2##suffix, last_option, 2, 1) \
    DEFINE_SYMBOL(tx_client_new##suffix, last_option, 2, 0)

DEFINE_SYMBOL(tx_client_open, parallel_commit, 1, 1)

/* make generate: layouts, from libtx/client/options.toml */
DEFINE_LAYOUT(, parallel_commit)
DEFINE_LAYOUT(_options_11, reconnect)
DEFINE_LAYOUT(_options_12, outage)
DEFINE_LAYOUT(_options_13, read_only_selects)
DEFINE_LAYOUT(_options_14, tls)
DEFINE_LAYOUT(_options_15, tls_ca)
DEFINE_LAYOUT(_options_16, tls_cert)
DEFINE_LAYOUT(_options_17, tls_key)
/* end */
