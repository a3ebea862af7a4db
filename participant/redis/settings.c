/* settings: parses and checks a Redis resource's settings, and finds its passwords. */
#include "participant/redis/settings.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>

#include "libtx/shared/util/conf.h"
#include "participant/settings/keywords.h"

enum { REDIS_RECEIPTS_MS = 86400000, REDIS_PORT = 6379, REDIS_SENTINEL_PORT = 26379 };

/* Reads HOST, HOST:PORT, [IPV6] or [IPV6]:PORT, and advances *text past it. */
static bool redis_settings_read_sentinel(const char **text, struct redis_address *a)
{
    bool has_brackets = **text == '[';
    const char *host = *text + has_brackets;
    size_t n = strcspn(host, has_brackets ? "], \t" : ":, \t/@=;");
    unsigned long port = REDIS_SENTINEL_PORT;

    if (n == 0 || n >= sizeof a->host || (has_brackets && host[n] != ']'))
        return false;
    *text = host + n + has_brackets;
    if (**text == ':') {
        port = strtoul(++*text, NULL, 10);
        *text += strspn(*text, "0123456789");
    }
    snprintf(a->host, sizeof a->host, "%.*s", (int)n, host);
    a->port = (unsigned)port;
    return port >= 1 && port <= 65535 && strchr(", \t", **text) != NULL;
}

static int redis_settings_read_sentinels(struct redis_settings *s, struct tx_error *e)
{
    const char *text = s->sentinel_list != NULL ? s->sentinel_list : "";

    if (s->sentinel_list == NULL && s->master_name == NULL && s->sentinel_user == NULL &&
        s->sentinel_password_file == NULL)
        return TX_OK;
    while (*(text += strspn(text, ", \t")) != '\0') {
        if (s->n_sentinels == REDIS_SENTINEL_LIMIT)
            return err_set(e, TX_EINVAL, "sentinels: name at most %d", REDIS_SENTINEL_LIMIT);
        if (!redis_settings_read_sentinel(&text, &s->sentinels[s->n_sentinels++]))
            return err_set(e, TX_EINVAL,
                           "sentinels: address %u is invalid; write HOST, HOST:PORT or [IPV6]:PORT, with "
                           "commas between them",
                           s->n_sentinels);
    }
    if (s->n_sentinels == 0 || s->master_name == NULL || *s->master_name == '\0')
        return err_set(e, TX_EINVAL, "to use Sentinel, write both sentinels=HOST:PORT,… and master_name=…");
    if (s->host != NULL || s->port != 0 || s->unix_socket != NULL)
        return err_set(e, TX_EINVAL, "the Sentinels name the server; remove host, port and unix_socket");
    if (s->never_promoted != NULL)
        return err_set(e, TX_EINVAL, "the Sentinels promote replicas; remove never_promoted");
    if (s->sentinel_user != NULL && s->sentinel_password_file == NULL)
        return err_set(e, TX_EINVAL, "sentinel_user needs a password; add sentinel_password_file");
    return TX_OK;
}

static struct password_source redis_settings_password_source(const struct redis_settings *s)
{
    return (struct password_source){s->password, s->password_file, "password_file"};
}

static int redis_settings_validate(const struct redis_settings *s, struct tx_error *e)
{
    struct sockaddr_un address;

    if (s->n_sentinels == 0 && (s->host == NULL) == (s->unix_socket == NULL))
        return err_set(e, TX_EINVAL,
                       "write either host=… port=… or unix_socket=…, or sentinels=… master_name=…");
    if (s->unix_socket != NULL && strlen(s->unix_socket) >= sizeof address.sun_path)
        return err_set(e, TX_EINVAL, "unix_socket: the path is too long for a socket; choose a shorter one");
    if (s->unix_socket != NULL && s->tls)
        return err_set(e, TX_EINVAL,
                       "Redis has no TLS on a unix_socket; remove the ssl settings, or write host");
    if ((s->ssl_cert == NULL) != (s->ssl_key == NULL))
        return err_set(e, TX_EINVAL, "ssl-cert and ssl-key belong together; write both");
    if (keywords_check_never_promoted(s->never_promoted, e) != TX_OK)
        return TX_EINVAL;
    return password_check_source(redis_settings_password_source(s), e);
}

static int redis_settings_store(struct redis_settings *s, const struct pairs *p, struct tx_error *e)
{
    const struct conf_key keys[] = {
        ADDRESS_KEYWORDS(s),
        {.name = "db", .type = CONF_UINT, .target = &s->db, .max = INT_MAX},
        {.name = "user", .type = CONF_STRING, .target = &s->user},
        {.name = "password", .type = CONF_STRING, .target = &s->password},
        {.name = "password_file", .type = CONF_STRING, .target = &s->password_file},
        {.name = "sentinels", .type = CONF_STRING, .target = &s->sentinel_list},
        {.name = "master_name", .type = CONF_STRING, .target = &s->master_name},
        {.name = "sentinel_user", .type = CONF_STRING, .target = &s->sentinel_user},
        {.name = "sentinel_password_file", .type = CONF_STRING, .target = &s->sentinel_password_file},
        {.name = "assume_durable", .type = CONF_BOOL, .target = &s->assume_durable},
        {.name = "scripts_file", .type = CONF_STRING, .target = &s->scripts_file},
        RECEIPTS_KEYWORD(s),
        NEVER_PROMOTED_KEYWORD(s),
        TLS_KEYWORDS(s),
        {.name = NULL},
    };
    int rc;

    *s = (struct redis_settings){.ssl_verify = true, .receipts_ms = REDIS_RECEIPTS_MS};
    rc = pairs_store(p, keys, e);
    s->tls = s->tls || s->ssl_ca != NULL || s->ssl_cert != NULL || pairs_find(p, "ssl-verify") != NULL;
    if (rc == TX_OK)
        rc = redis_settings_read_sentinels(s, e);
    if (s->port == 0)
        s->port = REDIS_PORT;
    return rc == TX_OK ? redis_settings_validate(s, e) : rc;
}

static int settings_check(const struct pairs *p, struct tx_error *e)
{
    struct redis_settings s = {0};
    int rc = redis_settings_store(&s, p, e);

    redis_settings_release(&s);
    return rc;
}

const struct pairs_rules settings_redis = {PAIRS_REDIS, settings_check};

int redis_settings_parse(struct redis_settings *s, const char *text, struct tx_error *e)
{
    char password[PASSWORD_SIZE];
    struct pairs p;
    int rc = pairs_parse(&p, PAIRS_REDIS, text, e);

    *s = (struct redis_settings){0};
    if (rc == TX_OK)
        rc = redis_settings_store(s, &p, e);
    pairs_release(&p);
    if (rc == TX_OK)
        rc = redis_settings_sentinel_password(s, password, e);
    return rc == TX_OK ? redis_settings_password(s, password, e) : rc;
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
    free(s->scripts_file);
    free(s->never_promoted);
    free(s->sentinel_list);
    free(s->master_name);
    free(s->sentinel_user);
    free(s->sentinel_password_file);
}

int redis_settings_password(const struct redis_settings *s, char out[PASSWORD_SIZE], struct tx_error *e)
{
    return password_read(redis_settings_password_source(s), out, e);
}

int redis_settings_sentinel_password(const struct redis_settings *s, char out[PASSWORD_SIZE],
                                     struct tx_error *e)
{
    const struct password_source source = {NULL, s->sentinel_password_file, "sentinel_password_file"};

    return password_read(source, out, e);
}
