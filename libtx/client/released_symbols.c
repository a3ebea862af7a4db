/* released_symbols: the functions with which programs of 0.1.0 to 0.3.0 create a client. They pass no size. */

/* The header has inline functions with these names. */
#define tx_client_open inline_open
#define tx_client_open_2 inline_open_2
#define tx_client_new inline_new
#include "libtx/client/options.h"
#undef tx_client_open
#undef tx_client_open_2
#undef tx_client_new

TX_API __typeof__(inline_open) tx_client_open, tx_client_open_2, tx_client_new;

int tx_client_open(tx_client **out, const struct tx_client_options *options, struct tx_error *error)
{
    return tx_client_create(out, options, OPTIONS_FIRST_SIZE, 1, 1, error);
}

int tx_client_open_2(tx_client **out, const struct tx_client_options *options, struct tx_error *error)
{
    return tx_client_create(out, options, OPTIONS_FIRST_SIZE, 2, 1, error);
}

int tx_client_new(tx_client **out, const struct tx_client_options *options, struct tx_error *error)
{
    return tx_client_create(out, options, OPTIONS_FIRST_SIZE, 2, 0, error);
}
