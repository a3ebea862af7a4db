/* security: a program's identity and the keys that it trusts. In insecure mode it has neither.
 *
 * Every program creates one of these when it starts, and opens its channels with it. The settings have the same
 * names everywhere: identity, keys, insecure. */
#ifndef ASSENT_SECURITY_H
#define ASSENT_SECURITY_H

#include <stdbool.h>

#include "libtx/shared/net/keys.h"
#include "libtx/shared/util/err.h"

#define SECURITY_KEYS_FILE "/etc/assent/keys"

struct security_options {
    const char *identity; /* file of the program's own key pair; NULL: none */
    const char *keys;     /* path of the keys file; the default is SECURITY_KEYS_FILE */
    bool insecure;        /* no encryption, and no check of identities */
    const char *purpose;  /* the program's name for messages, such as "txagentd" */
};

struct security {
    bool insecure;
    struct identity self; /* unused in insecure mode */
    struct keyring ring;
};

/* Fills in missing options from the environment: ASSENT_IDENTITY, ASSENT_KEYS, and ASSENT_INSECURE (1, true,
 * yes or on). ASSENT_INSECURE has no effect if `options` names an identity. The strings are borrowed from the
 * environment. TX_EINVAL: ASSENT_INSECURE has another value. */
int security_environment(struct security_options *options, struct tx_error *e);
/* Loads the identity and the keys file. Returns TX_EINVAL if neither an identity nor `insecure` is set. Other
 * errors are those of identity_load() and keyring_load(). */
int security_open(struct security *s, const struct security_options *options, struct tx_error *e);
void security_release(struct security *s);

/* Returns TX_EREFUSED if `s` is insecure and another machine could reach one of the addresses. `addresses` is a
 * comma-separated list, or NULL. */
int security_check_address(const struct security *s, const char *setting, const char *addresses,
                           struct tx_error *e);
/* Returns whether the address is a loopback address or a socket file. */
bool security_is_local(const char *address);

#endif
