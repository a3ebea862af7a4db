/* security: a program's identity and the keys that it trusts; or no encryption at all, on a laptop.
 *
 * Every program creates one of these when it starts, and opens its channels with it. The settings have the same
 * names everywhere: identity, keys, insecure.
 */
#ifndef ASSENT_SECURITY_H
#define ASSENT_SECURITY_H

#include <stdbool.h>

#include "libtx/shared/secure/keys.h"
#include "libtx/shared/util/err.h"

#define SECURITY_KEYS_FILE "/etc/assent/keys"

struct security_options {
    const char *identity; /* file of the program's own key pair; NULL: none */
    const char *keys;     /* keys file [SECURITY_KEYS_FILE] */
    bool insecure;        /* no encryption, and no check of identities */
    const char *purpose;  /* the program's name for messages, such as "txagentd" */
};

struct security {
    bool insecure;
    struct identity self; /* only if not insecure */
    struct keyring ring;
};

/* Fills in missing options from the environment: ASSENT_IDENTITY, ASSENT_KEYS, and ASSENT_INSECURE (1, true,
 * yes or on). ASSENT_INSECURE has no effect if an identity is given. The texts are borrowed from the
 * environment. TX_EINVAL: ASSENT_INSECURE has another value. */
int security_environment(struct security_options *options, struct tx_error *e);
/* TX_EINVAL: neither an identity nor `insecure` is set; the message says what to do. Other errors are those of
 * identity_load() and keyring_load(). */
int security_open(struct security *s, const struct security_options *options, struct tx_error *e);
void security_release(struct security *s);

/* TX_EREFUSED: `s` is insecure, but another machine may reach one of the addresses. `addresses` contains one or
 * several, separated by commas; NULL: none. */
int security_check_address(const struct security *s, const char *setting, const char *addresses,
                           struct tx_error *e);
/* Returns whether the address is a loopback address or a socket file. */
bool security_is_local(const char *address);

#endif
