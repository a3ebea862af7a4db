/* settings: checks a PostgreSQL resource's settings, and separates password_file from those for libpq. */
#include "participant/postgresql/settings.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static bool is_keyword(const char *keyword)
{
    /* Keywords that this libpq may not know. The agent's libpq may be newer than that of txadmin. */
    static const char others[] = " password_file sslcrldir sslsni require_auth sslcertmode gssdelegation "
                                 "load_balance_hosts sslnegotiation min_protocol_version max_protocol_version "
                                 "sslkeylogfile oauth_issuer oauth_client_id oauth_scope ";
    char text[PAIR_KEYWORD_SIZE + 2];
    PQconninfoOption *options;
    bool is_known;

    snprintf(text, sizeof text, "%s=", keyword);
    options = PQconninfoParse(text, NULL);
    snprintf(text, sizeof text, " %s ", keyword);
    is_known = options != NULL || strstr(others, text) != NULL;
    PQconninfoFree(options);
    return is_known && keyword[strspn(keyword, PAIR_LETTERS)] == '\0';
}

static bool has_value(const struct pairs *p, const char *keyword)
{
    const char *value = pairs_find(p, keyword);

    return value != NULL && *value != '\0';
}

static int settings_check(const struct pairs *p, struct tx_error *e)
{
    for (size_t i = 0; i < p->n; i++) {
        if (!is_keyword(p->items[i].keyword))
            return pairs_refuse_keyword(
                p, i, "host, port, dbname, user, password_file, sslmode or another keyword of libpq", e);
    }
    if (has_value(p, "password_file") && (has_value(p, "password") || has_value(p, "passfile")))
        return err_set(e, TX_EINVAL, "%s and password_file; one of them is enough",
                       has_value(p, "password") ? "password" : "passfile");
    return TX_OK;
}

const struct pairs_rules settings_postgresql = {PAIRS_POSTGRESQL, settings_check};

int rm_pg_settings_split(struct pg_settings *s, const char *text, struct tx_error *e)
{
    struct pairs p;
    int rc = pairs_parse(&p, PAIRS_POSTGRESQL, text, e);
    const char *path = pairs_find(&p, "password_file");

    if (rc == TX_OK)
        rc = settings_check(&p, e);
    *s->password = '\0';
    snprintf(s->password_file, sizeof s->password_file, "%s", path != NULL ? path : "");
    s->conninfo = rc == TX_OK ? pairs_format(&p, "password_file") : NULL;
    pairs_release(&p);
    return rc == TX_OK && s->conninfo == NULL ? err_set(e, TX_ENOMEM, "out of memory") : rc;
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
