/* url: finds a URL in the settings, and turns its parts into pairs. */
#include "participant/settings/url.h"

#include <ctype.h>
#include <libpq-fe.h>
#include <stdlib.h>
#include <string.h>

static const struct url_scheme {
    const char *prefix;
    enum pairs_syntax syntax;
    bool has_tls;
} url_schemes[] = {
    {"postgresql://", PAIRS_POSTGRESQL, false}, {"postgres://", PAIRS_POSTGRESQL, false},
    {"mysql://", PAIRS_MYSQL, false},           {"mariadb://", PAIRS_MYSQL, false},
    {"redis://", PAIRS_REDIS, false},           {"rediss://", PAIRS_REDIS, true},
    {"valkey://", PAIRS_REDIS, false},          {"valkeys://", PAIRS_REDIS, true},
};

static int url_refuse(const struct pairs *p, struct tx_error *e)
{
    const struct url_scheme *s = url_schemes;

    while (s->syntax != p->syntax)
        s++;
    return err_set(e, TX_EINVAL,
                   "for this kind, a URL is %s[USER@]HOST[:PORT][/DATABASE][?KEYWORD=VALUE&…]; within a part, "
                   "encode a blank and %% @ / ? # & as %%XX",
                   s->prefix);
}

static bool begins_pair(const char *text)
{
    text += strspn(text, PAIR_LETTERS);
    return text[strspn(text, PAIR_BLANKS)] == '=';
}

/* Whether the URL ends with its address or parameters, and the next @ belongs to a pair after it. */
static bool ends_before_pair(const char *authority)
{
    const char *end = authority + strcspn(authority, "?@" PAIR_BLANKS),
               *next = end + strcspn(end, "@" PAIR_BLANKS),
               *colon = memrchr(authority, ':', (size_t)(end - authority));

    return colon != NULL && (*authority == '[' || colon + 1 + strspn(colon + 1, "0123456789") == end) &&
           begins_pair(next + strspn(next, PAIR_BLANKS));
}

/* Returns the length of USER:PASSWORD@, or 0. As in libpq, the password may contain blanks and question marks.
 */
static size_t url_login_length(const char *authority)
{
    size_t n = strcspn(authority, "@/");

    if (ends_before_pair(authority))
        return 0;
    return authority[n] == '@' && authority[strcspn(authority, ":@" PAIR_BLANKS)] == ':' ? n + 1 : 0;
}

size_t url_length(enum pairs_syntax syntax, const char *text)
{
    const char *next = text + strspn(text, PAIR_LETTERS "+"), *end;

    if (strncmp(next, "://", 3) != 0)
        return 0;
    if (syntax != PAIRS_POSTGRESQL)
        return strcspn(text, PAIR_BLANKS);
    next += 3 + url_login_length(next + 3);
    do { /* libpq allows blanks within a URL */
        end = next + strcspn(next, PAIR_BLANKS);
        next = end + strspn(end, PAIR_BLANKS);
    } while (*next != '\0' && !begins_pair(next) && strncasecmp(next, "password", strlen("password")) != 0);
    return (size_t)(end - text);
}

static bool cut_trailing_slash(char *text)
{
    char *slash = strrchr(text, '/');

    if (slash == NULL || slash == text || slash[1] != '\0')
        return false;
    *slash = '\0';
    return true;
}

/* A zone may follow the address. */
static bool looks_like_ipv6(const char *host)
{
    char next = host[strspn(host, "0123456789abcdefABCDEF:.")];

    return strchr(host, ':') != strrchr(host, ':') && (next == '\0' || next == '%');
}

bool url_split_host(char **host, const char **port)
{
    char *end;

    (void)cut_trailing_slash(*host);
    *port = "";
    end = strchrnul(*host, **host == '[' ? ']' : ':');
    if (strpbrk(*host, "@/;,=&?") != NULL)
        return false;
    if (**host == '[') {
        if (*end != ']')
            return false;
        ++*host;
        *end++ = '\0';
        if (!looks_like_ipv6(*host))
            return false;
    } else if (looks_like_ipv6(*host)) {
        return true;
    }
    if (*end != ':')
        return *end == '\0';
    *end = '\0';
    *port = end + 1;
    return (*port)[strspn(*port, "0123456789")] == '\0';
}

/* Replaces each %XX in place. Returns false if one is malformed or zero. */
static bool url_decode(char *text)
{
    char *out = text;

    for (; *text != '\0'; text++, out++) {
        *out = *text;
        if (*text != '%')
            continue;
        if (!isxdigit((unsigned char)text[1]) || !isxdigit((unsigned char)text[2]))
            return false;
        *out = (char)strtoul((char[]){text[1], text[2], '\0'}, NULL, 16);
        if (*out == '\0')
            return false;
        text += 2;
    }
    *out = '\0';
    return true;
}

/* Adds the parts before the parameters. libpq has more forms of them, such as lists of hosts. */
static int url_add_libpq_parts(struct pairs *p, const char *url, struct tx_error *e)
{
    PQconninfoOption *options = PQconninfoParse(url, NULL);
    int rc = TX_OK;

    if (options == NULL)
        return url_refuse(p, e);
    for (const PQconninfoOption *o = options; rc == TX_OK && o->keyword != NULL; o++) {
        if (o->val != NULL)
            rc = pairs_add(p, o->keyword, o->val, e);
    }
    PQconninfoFree(options);
    return rc;
}

static int url_add_parts(struct pairs *p, char *rest, struct tx_error *e)
{
    const char *const keywords[] = {"host", p->syntax == PAIRS_REDIS ? "db" : "dbname", "user", "password"};
    char *authority = strsep(&rest, "/"), *at = strrchr(authority, '@');
    char *values[] = {at != NULL ? at + 1 : authority, rest, NULL, NULL};
    int rc = TX_OK;

    if (strchr(values[0], '#') != NULL || (rest != NULL && strpbrk(rest, "@/#") != NULL))
        return url_refuse(p, e);
    if (at != NULL) {
        *at = '\0';
        if (strchr(strchrnul(authority, '@'), ':') != NULL && strcspn(authority, "@") < strcspn(authority, ":"))
            return url_refuse(p, e); /* secret_within() would miss this password */
        values[2] = strsep(&authority, ":");
        values[3] = authority;
    }
    for (size_t i = 0; rc == TX_OK && i < sizeof values / sizeof *values; i++) {
        if (values[i] != NULL && *values[i] != '\0')
            rc = url_decode(values[i]) ? pairs_add(p, keywords[i], values[i], e) : url_refuse(p, e);
    }
    return rc;
}

static int url_add_parameters(struct pairs *p, char *rest, struct tx_error *e)
{
    int rc = TX_OK;

    while (rc == TX_OK && rest != NULL && *rest != '\0') {
        char *value = strsep(&rest, "&"), *keyword = strsep(&value, "=");

        if (value != NULL && strchr(value, '=') != NULL) /* libpq refuses that */
            p->is_rewritten = true;
        rc = value != NULL && url_decode(keyword) && url_decode(value) ? pairs_add(p, keyword, value, e)
                                                                       : url_refuse(p, e);
    }
    return rc;
}

static const struct url_scheme *url_find_scheme(const char *url)
{
    for (size_t i = 0; i < sizeof url_schemes / sizeof *url_schemes; i++) {
        if (strncasecmp(url, url_schemes[i].prefix, strlen(url_schemes[i].prefix)) == 0)
            return &url_schemes[i];
    }
    return NULL;
}

int url_add_pairs(struct pairs *p, char *url, struct tx_error *e)
{
    const struct url_scheme *s = url_find_scheme(url);
    char *authority, *parameters, *path;
    size_t n;
    int rc;

    if (s == NULL || s->syntax != p->syntax)
        return url_refuse(p, e);
    n = strlen(s->prefix);
    authority = url + n;
    parameters = authority + (p->syntax == PAIRS_POSTGRESQL ? url_login_length(authority) : 0);
    path = strchrnul(strsep(&parameters, "?"), '/');
    if (cut_trailing_slash(path) || memcmp(url, s->prefix, n) != 0)
        p->is_rewritten = true;
    memcpy(url, s->prefix, n);
    /* A slash in the password moves its rest and the host into the path. */
    if (strpbrk(strchrnul(path, '@'), ":/") != NULL)
        return url_refuse(p, e);
    rc = p->syntax == PAIRS_POSTGRESQL ? url_add_libpq_parts(p, url, e) : url_add_parts(p, authority, e);
    if (rc == TX_OK && s->has_tls) {
        p->has_tls_url = true;
        rc = pairs_add(p, "ssl", "on", e);
    }
    return rc == TX_OK ? url_add_parameters(p, parameters, e) : rc;
}
