/* settings: see settings.h. */
#include "participant/mariadb/settings.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/conf.h"
#include "libtx/shared/util/conninfo.h"
#include "libtx/shared/util/secret_file.h"

enum { RECEIPTS_MIN_MS = 3600000 };

/* Returns the keyword's type and target. The result has no name if the keyword is unknown. */
static struct conf_key maria_settings_key(struct maria_settings *s, const char *keyword)
{
    const struct conf_key keys[] = {
        {.name = "host", .type = CONF_STRING, .target = &s->host},
        {.name = "port", .type = CONF_UINT, .target = &s->port, .min = 1, .max = 65535},
        {.name = "unix_socket", .type = CONF_STRING, .target = &s->unix_socket},
        {.name = "user", .type = CONF_STRING, .target = &s->user},
        {.name = "password", .type = CONF_STRING, .target = &s->password},
        {.name = "passfile", .type = CONF_STRING, .target = &s->passfile},
        {.name = "password_file", .type = CONF_STRING, .target = &s->passfile},
        {.name = "dbname", .type = CONF_STRING, .target = &s->dbname},
        {.name = "ssl", .type = CONF_BOOL, .target = &s->tls},
        {.name = "ssl-ca", .type = CONF_STRING, .target = &s->ssl_ca},
        {.name = "ssl-cert", .type = CONF_STRING, .target = &s->ssl_cert},
        {.name = "ssl-key", .type = CONF_STRING, .target = &s->ssl_key},
        {.name = "ssl-verify", .type = CONF_BOOL, .target = &s->ssl_verify},
        {.name = "receipts", .type = CONF_DURATION, .target = &s->receipts_ms, .min = RECEIPTS_MIN_MS},
        {.name = NULL},
    };
    const struct conf_key *k = keys;

    while (k->name != NULL && strcmp(k->name, keyword) != 0)
        k++;
    return *k;
}

static int maria_settings_one(struct maria_settings *s, const char *keyword, const char *value,
                              bool after_password, struct tx_error *e)
{
    struct conf_key k = maria_settings_key(s, keyword);
    int rc;

    /* The wrong keyword may be a part of the password, so the message doesn't show it. */
    if (k.name == NULL && after_password)
        return err_set(e, TX_EINVAL,
                       "the password is followed by an unknown keyword; put a password with blanks into "
                       "single quotes, or into a password_file");
    if (k.name == NULL)
        return err_set(e, TX_EINVAL,
                       "\"%s\" is not a keyword; write host, port, unix_socket, user, password, password_file, "
                       "dbname, ssl, ssl-ca, ssl-cert, ssl-key, ssl-verify or receipts",
                       keyword);
    if (k.target == &s->passfile)
        s->says_password_file = strcmp(keyword, "password_file") == 0;
    rc = conf_value_set(&k, NULL, value, e);
    return rc == TX_OK ? rc : err_wrap(e, rc, "%s", keyword);
}

static const char *maria_settings_file_keyword(const struct maria_settings *s)
{
    return s->says_password_file ? "password_file" : "passfile";
}

static int maria_settings_check(const struct maria_settings *s, struct tx_error *e)
{
    char password[MARIA_USER_SIZE];

    if (s->user == NULL)
        return err_set(e, TX_EINVAL, "no user; write host=… dbname=… user=…");
    if ((s->host == NULL) == (s->unix_socket == NULL))
        return err_set(e, TX_EINVAL, "write either host or unix_socket, but not both");
    if (s->dbname != NULL && strchr(s->dbname, '`') != NULL)
        return err_set(e, TX_EINVAL, "dbname: a name with ` is not possible");
    if (s->password != NULL && s->passfile != NULL)
        return err_set(e, TX_EINVAL, "password and %s; one of them is enough", maria_settings_file_keyword(s));
    return rm_mariadb_settings_load(s, password, e);
}

int rm_mariadb_settings_parse(struct maria_settings *s, const char *text, struct tx_error *e)
{
    char keyword[PAIR_KEYWORD_SIZE] = "", value[PAIR_VALUE_SIZE];
    bool after_password = false;
    int rc = TX_OK;

    *s = (struct maria_settings){.port = 3306, .ssl_verify = true, .receipts_ms = 7u * 86400000u};
    while (rc == TX_OK && text[strspn(text, " \t\n")] != '\0') {
        after_password = strcmp(keyword, "password") == 0;
        if (!pair_read(&text, keyword, value))
            return err_set(e, TX_EINVAL,
                           "the settings are not keyword=value; write host=… dbname=… user=…, and "
                           "values with blanks in single quotes");
        rc = maria_settings_one(s, keyword, value, after_password, e);
    }
    s->tls = s->tls || s->ssl_ca != NULL || s->ssl_cert != NULL;
    return rc == TX_OK ? maria_settings_check(s, e) : rc;
}

void rm_mariadb_settings_release(struct maria_settings *s)
{
    char *const strings[] = {s->host,        s->user,   s->password, s->passfile, s->dbname,
                             s->unix_socket, s->ssl_ca, s->ssl_cert, s->ssl_key};

    for (size_t i = 0; i < sizeof strings / sizeof *strings; i++)
        free(strings[i]);
}

int rm_mariadb_settings_password(const struct maria_settings *s, char out[MARIA_USER_SIZE], struct tx_error *e)
{
    const char *given = s->password != NULL ? s->password : getenv("MYSQL_PWD");
    int rc;

    snprintf(out, MARIA_USER_SIZE, "%s", given == NULL ? "" : given);
    if (s->passfile == NULL)
        return TX_OK;
    rc = secret_file_read_password(s->passfile, out, MARIA_USER_SIZE, e);
    return rc == TX_OK ? rc : err_wrap(e, rc, "%s", maria_settings_file_keyword(s));
}

int rm_mariadb_settings_load(const struct maria_settings *s, char password[MARIA_USER_SIZE], struct tx_error *e)
{
    if (textfile_check_rereadable(s->ssl_ca, e) != TX_OK ||
        textfile_check_rereadable(s->ssl_cert, e) != TX_OK || textfile_check_rereadable(s->ssl_key, e) != TX_OK)
        return TX_EINVAL;
    return rm_mariadb_settings_password(s, password, e);
}

bool rm_mariadb_settings_has_trailing_blank(const struct maria_settings *s)
{
    char password[MARIA_USER_SIZE];
    size_t n;

    if (s->passfile == NULL || rm_mariadb_settings_password(s, password, NULL) != TX_OK)
        return false;
    n = strlen(password);
    return n > 0 && isspace((unsigned char)password[n - 1]);
}
