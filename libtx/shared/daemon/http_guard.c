/* http_guard: see http_guard.h. */
#include "libtx/shared/daemon/http_guard.h"

#include <ctype.h>
#include <errno.h>
#include <sodium.h>
#include <string.h>
#include <strings.h>

#include "libtx/shared/util/conninfo.h"
#include "libtx/shared/util/textfile.h"

#define TOKEN_REMEDY "make one with: (umask 077; openssl rand -hex 32 > FILE)"

static bool is_made_of(const char *text, const char *punctuation)
{
    while (*text != '\0' && (isalnum((unsigned char)*text) || strchr(punctuation, *text) != NULL))
        text++;
    return *text == '\0';
}

/* Parses a numeric address or `localhost`, of `n` bytes. `port` begins with its colon. */
static bool parse_literal(union socket_address *out, const char *host, size_t n, const char *port)
{
    struct endpoint p;
    char url[96];

    if (snprintf(url, sizeof url, "tcp://%.*s%s", (int)n, host, port) >= (int)sizeof url ||
        !endpoint_parse(&p, url) || p.n == 0 || p.interface[0] != '\0')
        return false;
    *out = p.found[0];
    return true;
}

/* Parses http_listen, with or without an http:// or tcp:// prefix. */
static bool parse_listen(union socket_address *out, const char *text)
{
    static const char any[] = "0.0.0.0";

    if (strncmp(text, "http://", 7) == 0 || strncmp(text, "tcp://", 6) == 0)
        text = strchr(text, '/') + 2;
    if (strncmp(text, "*:", 2) == 0)
        return parse_literal(out, any, strlen(any), text + 1);
    return parse_literal(out, text, strlen(text), "");
}

static bool is_loopback_address(const union socket_address *a)
{
    if (a->any.sa_family == AF_INET)
        return ntohl(a->in.sin_addr.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
    return memcmp(&a->in6.sin6_addr, &in6addr_loopback, sizeof in6addr_loopback) == 0;
}

/* Reads a line of the token file. RFC 6750, 2.1 defines the valid characters. Errors never quote the line,
 * because it is secret. */
static int take_token(void *arg, char *line, unsigned number, struct tx_error *e)
{
    struct http_guard *g = arg;
    const char *token = textfile_trim(line);
    size_t n = strlen(token);

    (void)number;
    if (n == 0)
        return TX_OK;
    if (g->has_token)
        return err_set(e, TX_EINVAL, "the file must contain only the token, on one line");
    if (n < HTTP_TOKEN_MIN || n > HTTP_TOKEN_LIMIT || !is_made_of(token, "-._~+/="))
        return err_set(e, TX_EINVAL, "a token has %d to %d of a-z A-Z 0-9 - . _ ~ + / =; " TOKEN_REMEDY,
                       HTTP_TOKEN_MIN, HTTP_TOKEN_LIMIT);
    crypto_hash_sha256(g->token_hash, (const uint8_t *)token, n);
    g->has_token = true;
    return TX_OK;
}

static int read_token(struct http_guard *g, const char *path, struct tx_error *e)
{
    FILE *f = fopen(path, "re");
    int rc;

    if (f == NULL)
        return err_set(e, TX_EIO, "cannot read %s: %s", path, strerror(errno));
    rc = secret_check_file(fileno(f), e);
    rc = rc == TX_OK ? textfile_each_line(f, path, take_token, g, e) : err_wrap(e, rc, "%s", path);
    fclose(f);
    if (rc == TX_OK && !g->has_token)
        return err_set(e, TX_EINVAL, "%s contains no token; " TOKEN_REMEDY, path);
    return rc;
}

int http_guard_load(struct http_guard *g, const struct http_settings *settings, struct tx_error *e)
{
    *g = (struct http_guard){.hosts = settings->hosts != NULL ? settings->hosts : ""};
    if (!parse_listen(&g->address, settings->listen))
        return err_set(e, TX_EINVAL,
                       "http_listen: \"%s\" is not an IP address with a port; write 127.0.0.1:PORT, "
                       "[::1]:PORT, or *:PORT for all IPv4 addresses",
                       settings->listen);
    if (!is_made_of(g->hosts, "-._, "))
        return err_set(e, TX_EINVAL,
                       "http_hosts: \"%s\": write host names separated by commas, without ports or wildcards",
                       g->hosts);
    if (settings->token_file != NULL && read_token(g, settings->token_file, e) != TX_OK)
        return err_wrap(e, e->code, "http_token_file");
    if (!g->has_token && !is_loopback_address(&g->address))
        return err_set(
            e, TX_EREFUSED,
            "http_listen: %s is not a loopback address, so it requires http_token_file; " TOKEN_REMEDY,
            settings->listen);
    return TX_OK;
}

static bool list_has_host(const char *list, const char *host, size_t n)
{
    for (list += strspn(list, ", "); *list != '\0'; list += strspn(list, ", ")) {
        if (strcspn(list, ", ") == n && strncasecmp(list, host, n) == 0)
            return true;
        list += strcspn(list, ", ");
    }
    return false;
}

bool http_guard_knows_host(const struct http_guard *g, const char *header)
{
    const char *colon = strrchr(header, ':');
    bool has_port = colon != NULL && colon[1 + strspn(colon + 1, "0123456789")] == '\0';
    size_t n = has_port ? (size_t)(colon - header) : strlen(header);
    union socket_address ignored;

    return parse_literal(&ignored, header, n, ":80") || list_has_host(g->hosts, header, n);
}

bool http_guard_admits(const struct http_guard *g, const char *token)
{
    uint8_t hash[sizeof g->token_hash];

    if (!g->has_token || token == NULL)
        return !g->has_token;
    crypto_hash_sha256(hash, (const uint8_t *)token, strlen(token));
    return sodium_memcmp(hash, g->token_hash, sizeof hash) == 0;
}
