/* settings: what a user may set about TLS. */
#ifndef ASSENT_NET_TLS_SETTINGS_H
#define ASSENT_NET_TLS_SETTINGS_H

#include <stdbool.h>

#include "libtx/shared/util/err.h"

/* The modes differ only in a program with an authority. Messages carry these numbers. */
enum tls_mode {
    TLS_REQUIRE, /* the authority must vouch for the other end */
    TLS_PREFER,  /* a certificate that is made from a key is accepted too */
};

/* NULL: not set. */
struct tls_settings {
    const char *mode;            /* "require", which is the default, or "prefer" */
    const char *ca, *cert, *key; /* PEM files; without them, TLS uses the identity and the keys */
};

/* NULL means require. TX_EINVAL: another word; the message begins with `setting`, and has the remedy. */
int tls_mode_parse(const char *setting, const char *text, enum tls_mode *out, struct tx_error *e);
const char *tls_mode_name(enum tls_mode mode);
/* Returns whether the text is "off", which only an insecure program accepts. Accepts NULL. */
bool tls_mode_is_off(const char *text);
/* Checks the settings of a program that has a key, and returns their mode in *out. TX_EINVAL. */
int tls_settings_check(const struct tls_settings *s, enum tls_mode *out, struct tx_error *e);
/* Returns TX_EINVAL if the settings of an insecure program ask for TLS. Ignores the files. */
int tls_settings_check_insecure(const struct tls_settings *s, struct tx_error *e);

#endif
