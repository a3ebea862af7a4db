/* conninfo: connection settings as keyword=value pairs, for every kind of database. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "coordinator/txadmin/setup/setup.h"

const char *setup_find_pair(const char *pairs, const char *keyword, const char *otherwise,
                            char out[SETUP_TEXT_SIZE])
{
    char word[PAIR_KEYWORD_SIZE], value[PAIR_VALUE_SIZE];
    const char *result = otherwise;

    while (pair_read(&pairs, word, value)) {
        if (strcmp(word, keyword) == 0)
            result = *value != '\0' ? strcpy(out, value) : otherwise;
    }
    return result;
}

const char *setup_database_value(const struct setup_database *d, const char *keyword, const char *otherwise,
                                 char out[SETUP_TEXT_SIZE])
{
    return setup_find_pair(d->resolved, keyword, otherwise, out);
}

void setup_put_pair(FILE *f, const char *keyword, const char *value)
{
    fprintf(f, "%s%s=", ftell(f) > 0 ? " " : "", keyword);
    if (*value == '\0' || strpbrk(value, " \t\n\r\v\f'\\#") != NULL)
        setup_quote(f, value);
    else
        fputs(value, f);
}

bool setup_names_file(const char *keyword, const char *value)
{
    static const char *const files[] = {"passfile",    "unix_socket", "ssl-ca",        "ssl-cert",
                                        "ssl-key",     "sslrootcert", "sslcert",       "sslkey",
                                        "sslcrl",      "sslcrldir",   "password_file", "sentinel_password_file",
                                        "scripts_file"};

    /* Skip values that are no paths: @ begins an abstract socket's name, : follows an OpenSSL
     * engine's, and "system" is OpenSSL's own store. */
    if (*value == '\0' || *value == '@' || (*value != '/' && strchr(value, ':') != NULL) ||
        strcmp(value, "system") == 0)
        return false;
    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        if (strcmp(keyword, files[i]) == 0)
            return true;
    }
    return false;
}

void setup_put_setting(FILE *f, const char *keyword, const char *value)
{
    char here[PATH_MAX], path[2 * PATH_MAX];

    /* Leave a missing password file relative, because it may be the password itself, and messages quote only
     * absolute paths. */
    if (*value != '/' && setup_names_file(keyword, value) &&
        (strstr(keyword, "password") == NULL || access(value, F_OK) == 0) &&
        getcwd(here, sizeof here) != NULL) {
        snprintf(path, sizeof path, "%s/%s", here, value);
        value = path;
    }
    setup_put_pair(f, keyword, value);
}

void setup_print_settings(FILE *f, const struct setup_database *d)
{
    char keyword[PAIR_KEYWORD_SIZE], value[PAIR_VALUE_SIZE], name[PAIR_KEYWORD_SIZE + 1];

    for (const char *next = d->settings, *pair = next; pair_read(&next, keyword, value); pair = next) {
        snprintf(name, sizeof name, "%s=", keyword);
        if (!secret_within(name))
            fprintf(f, "%s%.*s", pair == d->settings ? " " : "", (int)(next - pair), pair);
    }
}

int setup_close_text(FILE *f, size_t size, struct tx_error *e)
{
    bool fits = fputc('\0', f) != EOF && fflush(f) == 0 && (size_t)ftell(f) < size;

    fclose(f);
    return fits ? TX_OK : err_set(e, TX_EINVAL, "the settings are too long");
}

int setup_copy_pairs(struct setup_database *d, const char *text, struct tx_error *e)
{
    struct pairs p;
    FILE *f = fmemopen(d->settings, sizeof d->settings, "w");
    int rc;

    if (f == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    rc = pairs_parse(&p, d->steps->syntax, text, e);
    for (size_t i = 0; i < p.n; i++)
        setup_put_setting(f, p.items[i].keyword, p.items[i].value);
    pairs_release(&p);
    if (setup_close_text(f, sizeof d->settings, e) != TX_OK || rc != TX_OK)
        return e->code;
    snprintf(d->resolved, sizeof d->resolved, "user=" SETUP_AGENT_ROLE " %s", d->settings);
    return TX_OK;
}

const char *setup_split_kind(const char *line, char kind[SETUP_KIND_SIZE])
{
    size_t n = strcspn(line, " \t");

    snprintf(kind, SETUP_KIND_SIZE, "%.*s", (int)n, line);
    return line + n + strspn(line + n, " \t");
}

int setup_parse_settings(struct pairs *p, const char *kind, const char *text, struct tx_error *e)
{
    const struct setup_kind *steps = setup_find_kind(kind_normalize(kind));

    if (steps == NULL)
        return err_set(e, TX_EINVAL, "the kind must be " KIND_DATABASE_CHOICE);
    return pairs_parse(p, steps->syntax, text, e);
}

bool setup_is_localhost(const char *host)
{
    return strcmp(host, "localhost") == 0 || strcmp(host, "127.0.0.1") == 0 || strcmp(host, "::1") == 0;
}

bool setup_may_use_socket(const struct setup *s, const char *path)
{
    return s->is_system && s->options->admin == NULL && access(path, F_OK) == 0;
}
