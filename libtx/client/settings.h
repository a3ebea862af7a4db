/* settings: fills in what an application's options leave open, from the environment or a default. Clients and
 * participants use the same rules. */
#ifndef ASSENT_LIBTX_CLIENT_SETTINGS_H
#define ASSENT_LIBTX_CLIENT_SETTINGS_H

#include <stdbool.h>

#include "libtx/client/commit_delay.h"
#include "libtx/shared/net/keys.h"
#include "libtx/shared/util/err.h"

/* The fields have the same meaning as in struct tx_client_options and struct tx_participant_options. */
struct client_settings {
    const char *coordinators, *identity, *keys;
    int insecure;
};

/* Returns "address[,…]"; never NULL. The text is borrowed. */
const char *settings_coordinators(const char *option);
/* Loads the program's own key and the trusted ones. TX_EINVAL: neither an identity nor `insecure` is set; the
 * text says what to do. TX_EREFUSED: `insecure` with a coordinator on another machine, or other users may read
 * the key file. TX_EIO. *out must be all zero before; the caller must release it in any case. */
int settings_security(const struct client_settings *s, struct security *out, struct tx_error *e);
/* Reads ASSENT_COMMIT_DELAY. TX_EINVAL: it is neither auto, on nor off. */
int settings_commit_delay(enum commit_delay *out, struct tx_error *e);
/* Sets *out to whether parallel commit is allowed: from the option, else ASSENT_PARALLEL_COMMIT, else the
 * default. TX_EINVAL: the option or the variable has an invalid value. */
int settings_parallel(int option, bool *out, struct tx_error *e);

#endif
