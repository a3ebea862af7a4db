/* pairs: parses, normalizes and formats keyword=value pairs, and stores their values. */
#include "participant/settings/pairs.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "participant/settings/foreign.h"
#include "participant/settings/url.h"

/* The list */

static int pairs_append(struct pairs *p, const char *keyword, const char *value, struct tx_error *e)
{
    if (p->n == PAIRS_LIMIT)
        return err_set(e, TX_EINVAL, "there are more than %d settings", PAIRS_LIMIT);
    snprintf(p->items[p->n].keyword, PAIR_KEYWORD_SIZE, "%s", keyword);
    p->items[p->n].is_quotable = false;
    p->items[p->n].value = strdup(value);
    if (p->items[p->n].value == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    p->n++;
    return TX_OK;
}

const char *pairs_find(const struct pairs *p, const char *keyword)
{
    for (size_t i = p->n; i > 0; i--) {
        if (strcmp(p->items[i - 1].keyword, keyword) == 0)
            return p->items[i - 1].value;
    }
    return NULL;
}

bool pairs_has(const struct pairs *p, const char *keyword, const char *value)
{
    const char *found = pairs_find(p, keyword);

    return found != NULL && (value == NULL || strcmp(found, value) == 0);
}

void pairs_remove_at(struct pairs *p, size_t i)
{
    explicit_bzero(p->items[i].value, strlen(p->items[i].value));
    free(p->items[i].value);
    memmove(&p->items[i], &p->items[i + 1], (--p->n - i) * sizeof *p->items);
}

void pairs_remove(struct pairs *p, const char *keyword)
{
    for (size_t i = p->n; i-- > 0;) {
        if (strcmp(p->items[i].keyword, keyword) == 0)
            pairs_remove_at(p, i);
    }
}

void pairs_release(struct pairs *p)
{
    while (p->n > 0)
        pairs_remove_at(p, p->n - 1);
}

/* Adding one pair */

static int pairs_add_port(struct pairs *p, const char *value, struct tx_error *e)
{
    const char *before = pairs_find(p, "port");

    if (value[strspn(value, "0123456789,+ ")] != '\0')
        return err_set(e, TX_EINVAL, "port: write digits only, and a blank before the next setting");
    if (p->has_host_port && before != NULL && strcmp(before, value) != 0)
        return err_set(e, TX_EINVAL, "host and port name different ports; remove one of them");
    return pairs_append(p, "port", value, e);
}

/* Moves the ports out of HOST[:PORT],... libpq also takes the directory of a socket as a host. */
static int pairs_add_host(struct pairs *p, const char *value, struct tx_error *e)
{
    char copy[PAIR_VALUE_SIZE], hosts[sizeof copy], ports[sizeof copy], *h = hosts, *q = ports;
    int rc;

    if (snprintf(copy, sizeof copy, "%s", value) >= (int)sizeof copy)
        return err_set(e, TX_EINVAL, "host: the value is too long");
    for (char *rest = copy; rest != NULL;) {
        char *host = strsep(&rest, p->syntax == PAIRS_POSTGRESQL ? "," : "");
        bool is_socket = p->syntax == PAIRS_POSTGRESQL && (*host == '/' || *host == '@');
        const char *port = "", *comma = rest != NULL ? "," : "";

        if (!is_socket && !url_split_host(&host, &port))
            return err_set(e, TX_EINVAL,
                           "host: write HOST, HOST:PORT or [IPV6]:PORT, and a blank before the next setting. "
                           "In a URL's password, write @ as %%40");
        h = stpcpy(stpcpy(h, host), comma);
        q = stpcpy(stpcpy(q, port), comma);
    }
    rc = pairs_append(p, "host", hosts, e);
    if (rc != TX_OK || ports[strspn(ports, ",")] == '\0')
        return rc;
    p->has_host_port = true;
    return pairs_add_port(p, ports, e);
}

static int pairs_add_switch(struct pairs *p, const char *keyword, const char *value, struct tx_error *e)
{
    const char *mode = pairs_find(p, "sslmode");
    bool is_on = false;

    if (conf_value_set(&(struct conf_key){.type = CONF_BOOL, .target = &is_on}, NULL, value, NULL) != TX_OK)
        return strcmp(keyword, "ssl") == 0
                   ? pairs_append(p, keyword, value, e) /* foreign_translate() knows more values */
                   : err_set(e, TX_EINVAL, "%s: write on or off, and a blank before the next setting", keyword);
    if (!is_on && p->has_tls_url && strcmp(keyword, "ssl") == 0)
        return err_set(e, TX_EINVAL, "the URL's scheme needs TLS; write redis://, or remove ssl=off");
    if (p->syntax != PAIRS_POSTGRESQL || strcmp(keyword, "ssl") != 0)
        return pairs_append(p, keyword, is_on ? "on" : "off", e);
    if (mode != NULL && (strcmp(mode, "require") == 0 || strncmp(mode, "verify", strlen("verify")) == 0))
        return is_on ? TX_OK : err_set(e, TX_EINVAL, "this sslmode needs TLS; remove it, or ssl=off");
    return pairs_append(p, "sslmode", is_on ? "require" : "disable", e);
}

/* Whether a password has slipped into a value that servers and libraries quote in their errors. It would be at
 * the end. libpq's `options` may rightly set a variable such as app.token, and a PKCS #11 key names its token.
 */
static bool swallows_secret(const char *keyword, const char *value)
{
    char name[PAIR_KEYWORD_SIZE + 1];
    const char *own;

    snprintf(name, sizeof name, "%s=", keyword);
    if (strcmp(keyword, "options") == 0 && *value == '-') {
        while ((own = strstr(value, " -")) != NULL)
            value = own + 1;
        value += strcspn(value, ";,&");
    } else if (strstr(value, "pkcs11:") != NULL && (own = strstr(value, "token=")) != NULL) {
        value = own + strlen("token=");
    }
    return !secret_within(name) && secret_suspected(value);
}

static bool is_own_switch(const struct pairs *p, const char *keyword)
{
    return strcmp(keyword, "assume_durable") == 0 || strcmp(keyword, "witness") == 0 ||
           (p->syntax == PAIRS_POSTGRESQL && strcmp(keyword, "keepalive") == 0);
}

int pairs_add(struct pairs *p, const char *keyword, const char *value, struct tx_error *e)
{
    if (swallows_secret(keyword, value))
        return err_set(e, TX_EINVAL,
                       "another setting's value seems to contain the password; separate the settings with "
                       "blanks, and write an empty value as ''");
    if (strcmp(keyword, "host") == 0)
        return pairs_add_host(p, value, e);
    if (strcmp(keyword, "port") == 0)
        return pairs_add_port(p, value, e);
    if (strcmp(keyword, "ssl") == 0 || strcmp(keyword, "ssl-verify") == 0 ||
        (is_own_switch(p, keyword) && *value != '\0')) /* for setup, an empty value removes a setting */
        return pairs_add_switch(p, keyword, value, e);
    return pairs_append(p, keyword, value, e);
}

/* Reading and writing text */

int pairs_parse(struct pairs *p, enum pairs_syntax syntax, const char *text, struct tx_error *e)
{
    const size_t length = strlen(text), size = length + PAIR_VALUE_SIZE;
    char keyword[PAIR_KEYWORD_SIZE], *word = malloc(size);
    int rc = TX_OK;

    *p = (struct pairs){.syntax = syntax, .has_secret = secret_suspected(text)};
    if (word == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    while (rc == TX_OK && *(text += strspn(text, PAIR_BLANKS)) != '\0') {
        size_t n = url_length(syntax, text);

        if (n > 0) {
            snprintf(word, size, "%.*s", (int)n, text);
            text += n;
            rc = url_add_pairs(p, word, e);
        } else if (pair_read_sized(&text, keyword, word, syntax == PAIRS_POSTGRESQL ? size : PAIR_VALUE_SIZE)) {
            rc = pairs_add(p, keyword, word, e);
        } else {
            rc = err_set(e, TX_EINVAL,
                         "the settings are not keyword=value or a URL; write host=… port=… user=…, and values "
                         "with blanks in single quotes");
        }
    }
    explicit_bzero(word, size);
    free(word);
    if (rc == TX_OK)
        rc = foreign_translate(p, e);
    return rc == TX_OK && p->has_url ? url_complete_address(p, e) : rc;
}

static char *pair_format(char *out, const struct pair *pair)
{
    const char *quote = *pair->value == '\0' || strpbrk(pair->value, PAIR_BLANKS "\v\f'\\") != NULL ? "'" : "";

    out = stpcpy(stpcpy(stpcpy(out, pair->keyword), "="), quote);
    for (const char *c = pair->value; *c != '\0'; c++) {
        if (*c == '\'' || *c == '\\')
            *out++ = '\\';
        *out++ = *c;
    }
    return stpcpy(out, quote);
}

char *pairs_format(const struct pairs *p, const char *except)
{
    size_t size = 1;
    char *text, *end;

    for (size_t i = 0; i < p->n; i++)
        size += PAIR_KEYWORD_SIZE + sizeof " =''" + 2 * strlen(p->items[i].value);
    text = end = calloc(1, size);
    for (size_t i = 0; text != NULL && i < p->n; i++) {
        if (strcmp(p->items[i].keyword, except) != 0)
            end = pair_format(stpcpy(end, end > text ? " " : ""), &p->items[i]);
    }
    return text;
}

/* Storing the values */

int pairs_refuse_keyword(const struct pairs *p, size_t i, const char *known, struct tx_error *e)
{
    const char *keyword = p->items[i].keyword;

    if (p->items[i].is_quotable)
        return err_set(e, TX_EINVAL, "the URL's \"%s\" is not a keyword; remove it, or write %s", keyword,
                       known);
    /* The wrong keyword may be a part of the password. */
    if (i > 0 && strcmp(p->items[i - 1].keyword, "password") == 0)
        return err_set(e, TX_EINVAL,
                       "the password is followed by an unknown keyword; put a password with blanks into single "
                       "quotes, or into a password_file");
    if (p->has_secret || keyword[strspn(keyword, PAIR_LETTERS)] != '\0' ||
        strcasestr(keyword, "password") != NULL)
        return err_set(e, TX_EINVAL, "the %s%s is unknown; write %s",
                       i > 0 ? "keyword after " : "first keyword", i > 0 ? p->items[i - 1].keyword : "", known);
    return err_set(e, TX_EINVAL, "\"%s\" is not a keyword; write %s", keyword, known);
}

static int pairs_store_one(const struct pairs *p, size_t i, const struct conf_key *keys, struct tx_error *e)
{
    char known[256] = "", range[CONF_RANGE_SIZE];
    const struct conf_key *k = keys;

    for (; k->name != NULL && strcmp(k->name, p->items[i].keyword) != 0; k++)
        snprintf(known + strlen(known), sizeof known - strlen(known), "%s%s", k > keys ? ", " : "", k->name);
    if (k->name == NULL)
        return pairs_refuse_keyword(p, i, known, e);
    if (conf_value_set(k, NULL, p->items[i].value, NULL) == TX_OK)
        return TX_OK;
    if (!conf_value_range(k, range))
        return err_set(e, TX_ENOMEM, "out of memory");
    return err_set(e, TX_EINVAL, "%s: the value is invalid; it may be %s", k->name, range);
}

int pairs_store(const struct pairs *p, const struct conf_key *keys, struct tx_error *e)
{
    int rc = TX_OK;

    for (size_t i = 0; rc == TX_OK && i < p->n; i++)
        rc = pairs_store_one(p, i, keys, e);
    return rc;
}
