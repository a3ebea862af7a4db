/* url: finds a URL in the settings, and turns its parts into pairs. */
#include "participant/settings/url.h"

#include <ctype.h>
#include <libpq-fe.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/kind.h"

#define JDBC "jdbc:"
#define PG_DRIVERS " psycopg psycopg_async psycopg2 psycopg2cffi asyncpg pg8000 aiopg "
#define MYSQL_DRIVERS " pymysql mysqldb mysqlconnector mariadbconnector aiomysql asyncmy cymysql "

/* Lists have a blank on both sides of each word. */
static const struct url_scheme {
    const char *kind, *names;
    const char *drivers; /* SQLAlchemy writes NAME+DRIVER */
    enum pairs_syntax syntax;
    enum { URL_PLAIN, URL_TLS, URL_SOCKET } form;
} url_schemes[] = {
    {"postgresql", " postgresql postgres pgsql psql postgis timescale timescalegis timescaledb pgx pgx5 ",
     PG_DRIVERS, PAIRS_POSTGRESQL, URL_PLAIN},
    {"mysql", " mysql mysql2 mysqlgis mysql-connector ", MYSQL_DRIVERS, PAIRS_MYSQL, URL_PLAIN},
    {"mariadb", " mariadb ", MYSQL_DRIVERS, PAIRS_MYSQL, URL_PLAIN},
    {"redis", " redis valkey ", "", PAIRS_REDIS, URL_PLAIN},
    {"redis", " rediss valkeys ", "", PAIRS_REDIS, URL_TLS},
    {"redis", " unix socket redis+socket redis+unix redis-socket valkey+socket ", "", PAIRS_REDIS, URL_SOCKET},
};

static int url_refuse(const struct pairs *p, const char *part, struct tx_error *e)
{
    const struct url_scheme *s = url_schemes;

    while (s->syntax != p->syntax)
        s++;
    return err_set(e, TX_EINVAL,
                   "cannot read the URL's %s; a URL is %s://[USER@]HOST[:PORT][/DATABASE][?KEYWORD=VALUE&…]; "
                   "within a part, encode a blank and %% @ / ? # & as %%XX",
                   part, s->kind);
}

/* Schemes */

static size_t url_jdbc_length(const char *text)
{
    return strncasecmp(text, JDBC, strlen(JDBC)) == 0 ? strlen(JDBC) : 0;
}

/* Returns the length of the scheme without its "://", or 0. JDBC has schemes such as jdbc:mysql:replication. */
static size_t url_scheme_length(const char *text)
{
    size_t n = strspn(text, url_jdbc_length(text) > 0 ? PAIR_LETTERS ":" : PAIR_LETTERS "+");

    n -= n > 0 && text[n - 1] == ':';
    return strncmp(text + n, "://", 3) == 0 ? n : 0;
}

static bool is_listed(const char *list, const char *word, size_t n)
{
    char text[PAIR_KEYWORD_SIZE];

    return snprintf(text, sizeof text, " %.*s ", (int)n, word) < (int)sizeof text &&
           strcasestr(list, text) != NULL;
}

/* Returns the length of what JDBC or Celery puts before the database's own scheme. */
static size_t url_prefix_length(const char *text)
{
    if (strncmp(text, "db+", 3) == 0 || strncmp(text, "sqla+", 5) == 0)
        return strcspn(text, "+") + 1;
    return url_jdbc_length(text);
}

static const struct url_scheme *url_find_scheme(const char *url)
{
    size_t skipped = url_prefix_length(url), n = url_scheme_length(url), base;

    if (n <= skipped)
        return NULL;
    url += skipped;
    n -= skipped;
    base = strcspn(url, "+");
    for (size_t i = 0; i < sizeof url_schemes / sizeof *url_schemes; i++) {
        const struct url_scheme *s = &url_schemes[i];

        if (is_listed(s->names, url, n) ||
            (base < n && is_listed(s->names, url, base) && is_listed(s->drivers, url + base + 1, n - base - 1)))
            return s;
    }
    return NULL;
}

/* Go's MySQL driver writes USER[:PASSWORD]@tcp(HOST:PORT)/DATABASE, or unix(PATH), and encodes nothing in the
 * login. Returns the length of that login with its @, or 0 for any other text. */
static size_t url_go_login_length(const char *text)
{
    size_t n = strcspn(text, PAIR_BLANKS);

    if (text[strcspn(text, "=:@")] == '=' || strncmp(strchrnul(text, ':'), "://", 3) == 0)
        return 0;
    while (n > 0 && strncmp(text + n - 1, "@tcp(", 5) != 0 && strncmp(text + n - 1, "@unix(", 6) != 0)
        n--;
    return n;
}

static int url_refuse_scheme(const char *url, struct tx_error *e)
{
    int n = (int)url_scheme_length(url);

    return err_set(e, TX_EINVAL, "the URL's scheme must be " KIND_DATABASE_CHOICE "%s%.*s",
                   n > 0 ? ", not " : "", n, url);
}

const char *url_kind(const char *url, struct tx_error *e)
{
    const struct url_scheme *s = url_find_scheme(url);

    if (s != NULL)
        return s->kind;
    if (url_scheme_length(url) == 0 && url_go_login_length(url) > 0)
        return "mysql";
    (void)url_refuse_scheme(url, e);
    return NULL;
}

/* The end of a URL */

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
    const char *next = text + url_scheme_length(text), *end;

    if (next == text && (syntax != PAIRS_MYSQL || url_go_login_length(text) == 0))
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

/* Its parts */

static void cut_trailing_slash(char *text)
{
    char *slash = strrchr(text, '/');

    if (slash != NULL && slash != text && slash[1] == '\0')
        *slash = '\0';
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

    cut_trailing_slash(*host);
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
static int url_add_libpq_parts(struct pairs *p, const char *authority, struct tx_error *e)
{
    PQconninfoOption *options;
    char *url;
    int rc = TX_OK;

    if (asprintf(&url, "postgresql://%s", authority) < 0)
        return err_set(e, TX_ENOMEM, "out of memory");
    options = PQconninfoParse(url, NULL);
    explicit_bzero(url, strlen(url));
    free(url);
    if (options == NULL)
        return url_refuse(p, "login, host or database", e);
    for (const PQconninfoOption *o = options; rc == TX_OK && o->keyword != NULL; o++) {
        if (o->val != NULL)
            rc = pairs_add(p, o->keyword, o->val, e);
    }
    PQconninfoFree(options);
    return rc;
}

/* Does nothing if the value is NULL or empty. Django writes a socket's encoded path as the host. */
static int url_add_part(struct pairs *p, const char *keyword, char *value, struct tx_error *e)
{
    if (value == NULL || *value == '\0')
        return TX_OK;
    if (!url_decode(value))
        return url_refuse(p, keyword, e);
    return pairs_add(p, strcmp(keyword, "host") == 0 && *value == '/' ? "unix_socket" : keyword, value, e);
}

static int url_add_parts(struct pairs *p, const struct url_scheme *s, char *rest, struct tx_error *e)
{
    const char *const keywords[] = {"host", p->syntax == PAIRS_REDIS ? "db" : "dbname", "user", "password"};
    char *authority = strsep(&rest, "/"), *at = strrchr(authority, '@');
    char *values[] = {at != NULL ? at + 1 : authority, rest, NULL, NULL};
    int rc = TX_OK;

    if (strchr(values[0], '#') != NULL || (s->form == URL_SOCKET && (*values[0] != '\0' || rest == NULL)))
        return url_refuse(p, s->form == URL_SOCKET ? "path, which must be absolute" : "host", e);
    if (rest != NULL && strpbrk(rest, s->form == URL_SOCKET ? "@#" : "@/#") != NULL)
        return url_refuse(p, "path", e);
    if (at != NULL) {
        *at = '\0';
        if (strchr(strchrnul(authority, '@'), ':') != NULL && strcspn(authority, "@") < strcspn(authority, ":"))
            return url_refuse(p, "user", e); /* secret_within() would miss this password */
        values[2] = strsep(&authority, ":");
        values[3] = authority;
    }
    if (s->form == URL_SOCKET) { /* gives the path its first slash back */
        *values[0] = '/';
        values[1] = NULL;
    } else if (strncmp(values[0], "tcp(", 4) == 0 && strchr(values[0], '\0')[-1] == ')') { /* golang-migrate */
        strchr(values[0], '\0')[-1] = '\0';
        values[0] += 4;
    }
    for (size_t i = 0; rc == TX_OK && i < sizeof values / sizeof *values; i++)
        rc = url_add_part(p, keywords[i], values[i], e);
    return rc;
}

/* Adds a host= parameter; `hosts` collects them. SQLAlchemy repeats it for a list, while libpq takes the last.
 * So they form a list only in a URL that libpq would not take: with a driver's name, or with HOST:PORT. */
static int url_add_host(struct pairs *p, char hosts[PAIR_VALUE_SIZE], const char *value, struct tx_error *e)
{
    size_t n = strlen(hosts);
    bool has_port = *value == '[' ||
                    (strchr("/@", *value) == NULL && strchr(value, ':') != NULL && !looks_like_ipv6(value));

    if (n + 1 + strlen(value) >= PAIR_VALUE_SIZE)
        return err_set(e, TX_EINVAL, "host: the value is too long");
    if (n > 0)
        hosts[n++] = ',';
    memcpy(hosts + n, value, strlen(value) + 1);
    if (n == 0 || !(p->has_driver_url || p->has_host_port || has_port))
        return pairs_add(p, "host", value, e);
    pairs_remove(p, "host");
    if (p->has_host_port)
        pairs_remove(p, "port");
    return pairs_add(p, "host", hosts, e);
}

/* A password with a ? or & in it looks like parameters. They follow password=, or come before an @. */
static int url_add_parameters(struct pairs *p, char *rest, struct tx_error *e)
{
    char hosts[PAIR_VALUE_SIZE] = "";
    bool follows_secret = false;

    for (int number = 1; rest != NULL && *rest != '\0'; number++) {
        bool precedes_at = strchr(rest, '@') != NULL;
        char *value = strsep(&rest, "&"), *keyword, part[32];
        size_t before = p->n;
        int rc;

        follows_secret = follows_secret || secret_suspected(value);
        keyword = strsep(&value, "=");
        snprintf(part, sizeof part, "parameter %d", number);
        if (value == NULL || !url_decode(keyword) || !url_decode(value))
            return url_refuse(p, part, e);
        if (p->syntax == PAIRS_POSTGRESQL && strcmp(keyword, "host") == 0)
            rc = url_add_host(p, hosts, value, e);
        else
            rc = pairs_add(p, p->ssl_means_verified && strcmp(keyword, "ssl") == 0 ? "useSSL" : keyword, value,
                           e);
        if (rc != TX_OK)
            return rc;
        if (p->n > before)
            p->items[before].is_quotable = !follows_secret && !precedes_at &&
                                           keyword[strspn(keyword, PAIR_LETTERS ".")] == '\0' &&
                                           strcasestr(keyword, "password") == NULL;
    }
    return TX_OK;
}

static int url_add_go_pairs(struct pairs *p, char *login, struct tx_error *e)
{
    char *network = login + url_go_login_length(login), *address = strchr(network, '(') + 1,
         *path = strstr(address, ")/"), *parameters;
    int rc;

    if (path == NULL)
        return url_refuse(p, "path", e);
    network[-1] = *path = '\0';
    parameters = path + 2;
    rc = pairs_add(p, *network == 't' ? "host" : "unix_socket", address, e);
    if (rc == TX_OK)
        rc = url_add_part(p, "dbname", strsep(&parameters, "?"), e);
    if (rc == TX_OK)
        rc = pairs_add(p, "user", strsep(&login, ":"), e);
    if (rc == TX_OK && login != NULL)
        rc = pairs_add(p, "password", login, e);
    return rc == TX_OK ? url_add_parameters(p, parameters, e) : rc;
}

static bool has_second_url(const char *url)
{
    while ((url = strchr(url, ';')) != NULL) {
        if (url_find_scheme(++url) != NULL)
            return true;
    }
    return false;
}

int url_add_pairs(struct pairs *p, char *url, struct tx_error *e)
{
    const struct url_scheme *s = url_find_scheme(url);
    char *authority, *parameters, *path;
    int rc;

    p->has_url = true;
    if (url_scheme_length(url) == 0)
        return url_add_go_pairs(p, url, e);
    if (s == NULL && p->n == 0) /* after a pair, it may be the rest of a password */
        return url_refuse_scheme(url, e);
    if (s == NULL || s->syntax != p->syntax)
        return url_refuse(p, "scheme for this kind", e);
    if (has_second_url(url))
        return err_set(e, TX_EINVAL,
                       "this is a list of URLs with ; between them, as for Celery's failover. A resource is "
                       "one database; give only its URL");
    p->has_driver_url = memchr(url, '+', url_scheme_length(url)) != NULL;
    p->ssl_means_verified = url_jdbc_length(url) > 0 && strcmp(s->kind, "mysql") != 0;
    authority = url + url_scheme_length(url) + 3;
    parameters = authority + (p->syntax == PAIRS_POSTGRESQL ? url_login_length(authority) : 0);
    path = strchrnul(strsep(&parameters, "?"), '/');
    cut_trailing_slash(path);
    /* A slash in the password moves its rest and the host into the path. */
    if (strpbrk(strchrnul(path, '@'), ":/") != NULL)
        return url_refuse(p, "login or path", e);
    rc = p->syntax == PAIRS_POSTGRESQL ? url_add_libpq_parts(p, authority, e)
                                       : url_add_parts(p, s, authority, e);
    if (rc == TX_OK && s->form == URL_TLS) {
        p->has_tls_url = true;
        rc = pairs_add(p, "ssl", "on", e);
    }
    return rc == TX_OK ? url_add_parameters(p, parameters, e) : rc;
}

int url_complete_address(struct pairs *p, struct tx_error *e)
{
    if (p->syntax == PAIRS_POSTGRESQL || pairs_has(p, "sentinels", NULL))
        return TX_OK;
    if (!pairs_has(p, "unix_socket", NULL))
        return pairs_has(p, "host", NULL) ? TX_OK : pairs_add(p, "host", "localhost", e);
    if (pairs_has(p, "host", "localhost"))
        pairs_remove(p, "host");
    return TX_OK;
}
