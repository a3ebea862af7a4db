/* settings: what a program needs besides its options (options.h): its keys, which clients and participants load
 * by the same rules, and the delay of commits. */
#ifndef ASSENT_LIBTX_CLIENT_SETTINGS_H
#define ASSENT_LIBTX_CLIENT_SETTINGS_H

#include <stdbool.h>

#include "libtx/client/requests/commit_delay.h"
#include "libtx/shared/net/keys.h"
#include "libtx/shared/util/err.h"

/* The fields have the same meaning as in struct tx_client_options and struct tx_participant_options. */
struct client_settings {
    const char *coordinators, *identity, *keys;
    int insecure;
    struct tls_settings tls; /* a participant has only the variables */
};

/* Loads the program's own key and the trusted ones. TX_EINVAL: neither an identity nor `insecure` is set; the
 * text says what to do. TX_EREFUSED: `insecure` with a coordinator on another machine, or other users may read
 * the key file. TX_EIO. *out must be all zero before; the caller must release it in any case. */
int settings_security(const struct client_settings *s, struct security *out, struct tx_error *e);
/* Reads ASSENT_COMMIT_DELAY. TX_EINVAL: it is neither auto, on nor off. */
int settings_commit_delay(enum commit_delay *out, struct tx_error *e);

#endif
