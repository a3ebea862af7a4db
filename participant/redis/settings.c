/* settings: see settings.h. */
#include "participant/redis/settings.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>

#include "libtx/shared/util/conf.h"
#include "libtx/shared/util/secret_file.h"

enum { REDIS_RECEIPTS_MIN_MS = 3600000, REDIS_RECEIPTS_MS = 86400000 };

static int redis_settings_set(const struct conf_key *k, const char *keyword, const char *value,
                              bool is_after_password, struct tx_error *e)
{
    for (; k->name != NULL; k++) {
        if (strcmp(k->name, keyword) == 0) {
            int rc = conf_value_set(k, NULL, value, e);

            return rc == TX_OK ? rc : err_wrap(e, rc, "%s", keyword);
        }
    }
    /* The wrong keyword may be a part of the password, so the message doesn't show it. */
    if (is_after_password)
        return err_set(
            e, TX_EINVAL,
            "an unknown keyword follows the password; if the password has blanks, put it into single "
            "quotes or into a password_file");
    return err_set(e, TX_EINVAL,
                   "\"%s\" is not a keyword; write host, port, unix_socket, db, user, password, password_file, "
                   "assume_durable, receipts, ssl, ssl-ca, ssl-cert, ssl-key or ssl-verify",
                   keyword);
}

static int redis_settings_check(const struct redis_settings *s, struct tx_error *e)
{
    char password[REDIS_PASSWORD_SIZE];
    struct sockaddr_un address;

    if ((s->host == NULL) == (s->unix_socket == NULL))
        return err_set(e, TX_EINVAL, "write either host=… port=… or unix_socket=…");
    if (s->unix_socket != NULL && strlen(s->unix_socket) >= sizeof address.sun_path)
        return err_set(e, TX_EINVAL, "unix_socket: the path is too long for a socket; choose a shorter one");
    if (s->unix_socket != NULL && s->tls)
        return err_set(e, TX_EINVAL,
                       "Redis has no TLS on a unix_socket; remove the ssl settings, or write host");
    if ((s->ssl_cert == NULL) != (s->ssl_key == NULL))
        return err_set(e, TX_EINVAL, "ssl-cert and ssl-key belong together; write both");
    if (s->password != NULL && s->password_file != NULL)
        return err_set(e, TX_EINVAL, "password and password_file; one of them is enough");
    return redis_settings_password(s, password, e);
}

int redis_settings_parse(struct redis_settings *s, const char *text, struct tx_error *e)
{
    const struct conf_key keys[] = {
        {.name = "host", .type = CONF_STRING, .target = &s->host},
        {.name = "port", .type = CONF_UINT, .target = &s->port, .min = 1, .max = 65535},
        {.name = "unix_socket", .type = CONF_STRING, .target = &s->unix_socket},
        {.name = "db", .type = CONF_UINT, .target = &s->db, .max = INT_MAX},
        {.name = "user", .type = CONF_STRING, .target = &s->user},
        {.name = "password", .type = CONF_STRING, .target = &s->password},
        {.name = "password_file", .type = CONF_STRING, .target = &s->password_file},
        {.name = "assume_durable", .type = CONF_BOOL, .target = &s->assume_durable},
        {.name = "receipts", .type = CONF_DURATION, .target = &s->receipts_ms, .min = REDIS_RECEIPTS_MIN_MS},
        {.name = "ssl", .type = CONF_BOOL, .target = &s->tls},
        {.name = "ssl-ca", .type = CONF_STRING, .target = &s->ssl_ca},
        {.name = "ssl-cert", .type = CONF_STRING, .target = &s->ssl_cert},
        {.name = "ssl-key", .type = CONF_STRING, .target = &s->ssl_key},
        {.name = "ssl-verify", .type = CONF_BOOL, .target = &s->ssl_verify},
        {.name = NULL},
    };
    char keyword[PAIR_KEYWORD_SIZE] = "", value[PAIR_VALUE_SIZE];
    bool implies_tls = false;

    *s = (struct redis_settings){.port = 6379, .ssl_verify = true, .receipts_ms = REDIS_RECEIPTS_MS};
    while (text[strspn(text, " \t\n")] != '\0') {
        bool is_after_password = strcmp(keyword, "password") == 0;
        int rc;

        /* A URL can hold a password, and an equals sign that would make it a keyword. */
        if (!pair_read(&text, keyword, value) || strchr(keyword, ':') != NULL)
            return err_set(e, TX_EINVAL,
                           "the settings are not keyword=value; write host=… port=… instead of a URL, and "
                           "values with blanks in single quotes");
        rc = redis_settings_set(keys, keyword, value, is_after_password, e);
        if (rc != TX_OK)
            return rc;
        implies_tls = implies_tls || strncmp(keyword, "ssl-", strlen("ssl-")) == 0;
    }
    s->tls = s->tls || implies_tls;
    return redis_settings_check(s, e);
}

void redis_settings_release(struct redis_settings *s)
{
    free(s->host);
    free(s->unix_socket);
    free(s->user);
    free(s->password);
    free(s->password_file);
    free(s->ssl_ca);
    free(s->ssl_cert);
    free(s->ssl_key);
}

int redis_settings_password(const struct redis_settings *s, char out[REDIS_PASSWORD_SIZE], struct tx_error *e)
{
    int rc = TX_OK;

    if (s->password_file != NULL)
        rc = secret_file_read_password(s->password_file, out, REDIS_PASSWORD_SIZE, e);
    else
        snprintf(out, REDIS_PASSWORD_SIZE, "%s", s->password != NULL ? s->password : "");
    return rc == TX_OK ? rc : err_wrap(e, rc, "password_file");
}
