/* settings: parses the mode, and checks that the files fit together. */
#include "libtx/shared/net/tls/settings.h"

#include <string.h>

#define MODE_SETTING "tls or ASSENT_TLS"

static const char *const mode_names[] = {[TLS_REQUIRE] = "require", [TLS_PREFER] = "prefer"};

int tls_mode_parse(const char *setting, const char *text, enum tls_mode *out, struct tx_error *e)
{
    *out = text != NULL && strcmp(text, mode_names[TLS_PREFER]) == 0 ? TLS_PREFER : TLS_REQUIRE;
    if (text == NULL || strcmp(text, mode_names[*out]) == 0)
        return TX_OK;
    if (tls_mode_is_off(text))
        return err_set(e, TX_EINVAL,
                       "%s is off, but a program with a key always uses TLS. Remove the setting; TLS needs no "
                       "certificate",
                       setting);
    return err_set(e, TX_EINVAL, "%s is \"%.40s\"; write require or prefer", setting, text);
}

const char *tls_mode_name(enum tls_mode mode)
{
    return mode_names[mode];
}

bool tls_mode_is_off(const char *text)
{
    return text != NULL && strcmp(text, "off") == 0;
}

int tls_settings_check(const struct tls_settings *s, enum tls_mode *out, struct tx_error *e)
{
    if (tls_mode_parse(MODE_SETTING, s->mode, out, e) != TX_OK)
        return TX_EINVAL;
    if ((s->cert == NULL) != (s->key == NULL))
        return err_set(e, TX_EINVAL, "tls_cert and tls_key: set both, or neither");
    if (s->cert != NULL && s->ca == NULL)
        return err_set(e, TX_EINVAL, "tls_cert: also set tls_ca, to check the other end's certificate");
    if (s->cert == NULL && s->ca != NULL && *out == TLS_REQUIRE)
        return err_set(e, TX_EINVAL,
                       "tls_ca: both ends need a certificate of the authority, so also set tls_cert and "
                       "tls_key. Or remove tls_ca, or set tls to prefer while the group adopts the authority");
    return TX_OK;
}

int tls_settings_check_insecure(const struct tls_settings *s, struct tx_error *e)
{
    if (s->mode == NULL || tls_mode_is_off(s->mode))
        return TX_OK;
    return err_set(e, TX_EINVAL,
                   MODE_SETTING
                   " is \"%.40s\", but TLS needs an identity. Remove that setting, or turn insecure off",
                   s->mode);
}
