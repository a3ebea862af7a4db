/* settings: what a user may set about TLS. */
#ifndef ASSENT_NET_TLS_SETTINGS_H
#define ASSENT_NET_TLS_SETTINGS_H

#include <stdbool.h>

#include "libtx/shared/util/err.h"

/* Messages carry these numbers. */
enum tls_mode { TLS_OFF, TLS_PREFER, TLS_REQUIRE };

/* NULL: not set. */
struct tls_settings {
    const char *mode;            /* "off", which is the default, "prefer" or "require" */
    const char *ca, *cert, *key; /* PEM files; without them, TLS uses the identity and the keys */
};

/* NULL means off. Returns false for a word other than off, prefer and require. */
bool tls_mode_parse(const char *text, enum tls_mode *out);
const char *tls_mode_name(enum tls_mode mode);
/* Returns whether the text is prefer or require. Accepts NULL. */
bool tls_mode_is_on(const char *text);
/* Checks the settings of a program that has a key, and returns their mode in *out. TX_EINVAL. */
int tls_settings_check(const struct tls_settings *s, enum tls_mode *out, struct tx_error *e);

#endif
