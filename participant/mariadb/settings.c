/* settings: parses and checks a MariaDB resource's settings, and finds its password. */
#include "participant/mariadb/settings.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/util/conf.h"
#include "libtx/shared/util/conninfo.h"
#include "libtx/shared/util/textfile.h"
#include "participant/settings/keywords.h"

static struct password_source settings_password_source(const struct rm_mariadb_settings *s)
{
    return (struct password_source){s->password, s->passfile,
                                    s->says_password_file ? "password_file" : "passfile"};
}

static int settings_validate(const struct rm_mariadb_settings *s, struct tx_error *e)
{
    if (s->user == NULL)
        return err_set(e, TX_EINVAL, "no user; write host=… dbname=… user=…");
    if ((s->host == NULL) == (s->unix_socket == NULL))
        return err_set(e, TX_EINVAL, "write either host or unix_socket, but not both");
    if (s->dbname != NULL && strchr(s->dbname, '`') != NULL)
        return err_set(e, TX_EINVAL, "dbname: a name with ` is not possible");
    if (keywords_check_never_promoted(s->never_promoted, e) != TX_OK)
        return TX_EINVAL;
    return password_check_source(settings_password_source(s), e);
}

static const char *system_authorities(void)
{
    static const char red_hat[] = "/etc/pki/tls/certs/ca-bundle.crt";
    const char *path = getenv("SSL_CERT_FILE");

    if (path != NULL && *path != '\0')
        return path;
    return access(red_hat, F_OK) == 0 ? red_hat : "/etc/ssl/certs/ca-certificates.crt";
}

/* Fills in the TLS settings that others imply. Verification always gets a file of authorities, because without
 * one some versions of the client library accept a self-signed certificate. A lone ssl-key must contain the
 * certificate too. */
static int settings_complete_tls(struct rm_mariadb_settings *s, const struct pairs *p, struct tx_error *e)
{
    bool must_verify = s->ssl_verify && pairs_find(p, "ssl-verify") != NULL;

    s->tls = s->tls || s->ssl_ca != NULL || s->ssl_cert != NULL;
    s->prefers_tls = s->prefers_tls || (s->host != NULL && pairs_find(p, "ssl") == NULL);
    if (!must_verify && s->ssl_key == NULL)
        return TX_OK;
    if (!s->tls && pairs_find(p, "ssl") != NULL)
        return err_set(e, TX_EINVAL, "%s needs TLS; remove it, or ssl=off",
                       must_verify ? "ssl-verify=on" : "ssl-key");
    s->tls = true;
    if (must_verify && s->ssl_ca == NULL && (s->ssl_ca = strdup(system_authorities())) == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    if (s->ssl_key != NULL && s->ssl_cert == NULL && (s->ssl_cert = strdup(s->ssl_key)) == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    return TX_OK;
}

/* Takes ssl-mode as PREFERRED, because pairs_parse() has turned every other mode into other settings. */
static int settings_prefer_tls(void *settings, const char *rest, const char *mode, struct tx_error *e)
{
    (void)rest;
    (void)mode;
    (void)e;
    ((struct rm_mariadb_settings *)settings)->prefers_tls = true;
    return TX_OK;
}

static int settings_store(struct rm_mariadb_settings *s, const struct pairs *p, struct tx_error *e)
{
    const struct conf_key keys[] = {
        ADDRESS_KEYWORDS(s),
        {.name = "user", .type = CONF_STRING, .target = &s->user},
        {.name = "password", .type = CONF_STRING, .target = &s->password},
        {.name = "passfile", .type = CONF_STRING, .target = &s->passfile},
        {.name = "password_file", .type = CONF_STRING, .target = &s->passfile},
        {.name = "dbname", .type = CONF_STRING, .target = &s->dbname},
        TLS_KEYWORDS(s),
        {.name = "ssl-mode", .type = CONF_EACH, .target = s, .each = settings_prefer_tls},
        RECEIPTS_KEYWORD(s),
        NEVER_PROMOTED_KEYWORD(s),
        {.name = "witness", .type = CONF_BOOL, .target = &s->witness},
        {.name = NULL},
    };
    int rc;

    *s = (struct rm_mariadb_settings){
        .port = 3306, .ssl_verify = true, .witness = true, .receipts_ms = 7u * 86400000u};
    s->says_password_file = pairs_find(p, "password_file") != NULL;
    rc = pairs_store(p, keys, e);
    if (rc == TX_OK)
        rc = settings_complete_tls(s, p, e);
    return rc == TX_OK ? settings_validate(s, e) : rc;
}

static int settings_check(const struct pairs *p, struct tx_error *e)
{
    struct rm_mariadb_settings s = {0};
    int rc = settings_store(&s, p, e);

    rm_mariadb_settings_release(&s);
    return rc;
}

const struct pairs_rules settings_mariadb = {PAIRS_MYSQL, settings_check};
const struct pairs_rules settings_mysql = {PAIRS_MYSQL, settings_check};

int rm_mariadb_settings_parse(struct rm_mariadb_settings *s, const char *text, struct tx_error *e)
{
    char password[PASSWORD_SIZE];
    struct pairs p;
    int rc = pairs_parse(&p, PAIRS_MYSQL, text, e);

    *s = (struct rm_mariadb_settings){0};
    if (rc == TX_OK)
        rc = settings_store(s, &p, e);
    pairs_release(&p);
    return rc == TX_OK ? rm_mariadb_settings_load(s, password, e) : rc;
}

void rm_mariadb_settings_release(struct rm_mariadb_settings *s)
{
    char *const strings[] = {s->host,        s->user,   s->password, s->passfile, s->dbname,
                             s->unix_socket, s->ssl_ca, s->ssl_cert, s->ssl_key,  s->never_promoted};

    for (size_t i = 0; i < sizeof strings / sizeof *strings; i++)
        free(strings[i]);
}

int rm_mariadb_settings_password(const struct rm_mariadb_settings *s, char out[PASSWORD_SIZE],
                                 struct tx_error *e)
{
    struct password_source source = settings_password_source(s);

    if (source.text == NULL)
        source.text = getenv("MYSQL_PWD");
    return password_read(source, out, e);
}

int rm_mariadb_settings_load(const struct rm_mariadb_settings *s, char password[PASSWORD_SIZE],
                             struct tx_error *e)
{
    if (textfile_check_rereadable(s->ssl_ca, e) != TX_OK ||
        textfile_check_rereadable(s->ssl_cert, e) != TX_OK || textfile_check_rereadable(s->ssl_key, e) != TX_OK)
        return TX_EINVAL;
    return rm_mariadb_settings_password(s, password, e);
}

bool rm_mariadb_settings_has_trailing_blank(const struct rm_mariadb_settings *s)
{
    char password[PASSWORD_SIZE];
    size_t n;

    if (s->passfile == NULL || rm_mariadb_settings_password(s, password, NULL) != TX_OK)
        return false;
    n = strlen(password);
    return n > 0 && isspace((unsigned char)password[n - 1]);
}
