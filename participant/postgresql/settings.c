/* settings: see settings.h. */
#include "participant/postgresql/settings.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void split_pairs(struct pg_settings *s, const char *text)
{
    char keyword[PAIR_KEYWORD_SIZE], value[PAIR_VALUE_SIZE], *out = s->conninfo;

    for (const char *next = text; pair_read(&next, keyword, value); text = next) {
        if (strcmp(keyword, "password_file") == 0)
            strcpy(s->password_file, value);
        else
            out = mempcpy(out, text, (size_t)(next - text));
        if (out > s->conninfo && *next != '\0' && strchr(" \t\n", *next) == NULL)
            *out++ = ' '; /* a pair may follow a closing quote directly */
    }
    strcpy(out, text);
}

/* Takes a URI's parameter of `n` bytes if it is a valid password_file. libpq decodes the value, under a keyword
 * that it knows. */
static bool take_parameter(struct pg_settings *s, const char *parameter, size_t n)
{
    static const char prefix[] = "password_file=";
    const size_t skip = sizeof prefix - 1;
    char uri[PAIR_VALUE_SIZE];
    PQconninfoOption *options;
    bool is_taken = false;

    if (strncmp(parameter, prefix, skip) != 0 || snprintf(uri, sizeof uri, "postgresql:///?passfile=%.*s",
                                                          (int)(n - skip), parameter + skip) >= (int)sizeof uri)
        return false;
    options = PQconninfoParse(uri, NULL);
    for (const PQconninfoOption *o = options; o != NULL && o->keyword != NULL; o++) {
        if (strcmp(o->keyword, "passfile") == 0 && o->val != NULL) {
            snprintf(s->password_file, sizeof s->password_file, "%s", o->val);
            is_taken = true;
        }
    }
    PQconninfoFree(options);
    return is_taken;
}

/* As in libpq, a ? in the user's name or password does not begin the parameters. */
static void split_uri(struct pg_settings *s, const char *text)
{
    const char *authority = strstr(text, "://") + 3, *at = authority + strcspn(authority, "@/");
    const char *next = strchrnul(*at == '@' ? at : authority, '?');
    char *out = mempcpy(s->conninfo, text, (size_t)(next - text)), separator = '?';

    for (size_t n; *next != '\0'; next += n) {
        n = strcspn(++next, "&");
        if (take_parameter(s, next, n))
            continue;
        *out++ = separator;
        out = mempcpy(out, next, n);
        separator = '&';
    }
    *out = '\0';
}

int rm_pg_settings_split(struct pg_settings *s, const char *text, struct tx_error *e)
{
    *s->password_file = *s->password = '\0';
    s->conninfo = malloc(2 * strlen(text) + 1);
    if (s->conninfo == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    if (strncmp(text, "postgresql://", 13) == 0 || strncmp(text, "postgres://", 11) == 0)
        split_uri(s, text);
    else
        split_pairs(s, text);
    return TX_OK;
}

const char *rm_pg_settings_value(const PQconninfoOption *options, const char *keyword)
{
    for (; options != NULL && options->keyword != NULL; options++) {
        if (strcmp(options->keyword, keyword) == 0)
            return options->val == NULL || *options->val == '\0' ? NULL : options->val;
    }
    return NULL;
}

void rm_pg_settings_release(struct pg_settings *s)
{
    free(s->conninfo);
    explicit_bzero(s->password, sizeof s->password);
}
