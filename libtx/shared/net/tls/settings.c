/* settings: parses the mode, and checks that the files fit together. */
#include "libtx/shared/net/tls/settings.h"

#include <string.h>

static const char *const mode_names[] = {[TLS_OFF] = "off", [TLS_PREFER] = "prefer", [TLS_REQUIRE] = "require"};

bool tls_mode_parse(const char *text, enum tls_mode *out)
{
    for (*out = TLS_REQUIRE; *out > TLS_OFF; (*out)--) {
        if (text != NULL && strcmp(text, mode_names[*out]) == 0)
            return true;
    }
    return text == NULL || strcmp(text, mode_names[TLS_OFF]) == 0;
}

const char *tls_mode_name(enum tls_mode mode)
{
    return mode_names[mode];
}

bool tls_mode_is_on(const char *text)
{
    enum tls_mode mode;

    return tls_mode_parse(text, &mode) && mode != TLS_OFF;
}

int tls_settings_check(const struct tls_settings *s, enum tls_mode *out, struct tx_error *e)
{
    if (!tls_mode_parse(s->mode, out))
        return err_set(e, TX_EINVAL, "tls or ASSENT_TLS \"%.40s\"; write prefer or require", s->mode);
    if (*out == TLS_OFF)
        *out = TLS_REQUIRE;
    if ((s->cert == NULL) != (s->key == NULL))
        return err_set(e, TX_EINVAL, "tls_cert and tls_key: set both, or neither");
    if (s->cert != NULL && s->ca == NULL)
        return err_set(e, TX_EINVAL, "tls_cert: also set tls_ca, to check the other end's certificate");
    if (s->cert == NULL && s->ca != NULL && *out == TLS_REQUIRE)
        return err_set(e, TX_EINVAL,
                       "tls_ca: with tls = require, both ends need a certificate of the authority; also set "
                       "tls_cert and tls_key");
    return TX_OK;
}
