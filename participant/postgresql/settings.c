/* settings: checks a PostgreSQL resource's settings, and separates Assent's own from those for libpq. */
#include "participant/postgresql/settings.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static bool is_keyword(const char *keyword)
{
    /* Keywords that this libpq may not know. The agent's libpq may be newer than that of txadmin. */
    static const char others[] = " password_file never_promoted assume_durable witness keepalive "
                                 " sslcrldir sslsni require_auth sslcertmode gssdelegation "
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
            return pairs_refuse_keyword(p, i,
                                        "host, port, dbname, user, password_file, never_promoted, "
                                        "assume_durable, witness, keepalive or a keyword of libpq",
                                        e);
    }
    if (has_value(p, "never_promoted") && strlen(pairs_find(p, "never_promoted")) >= PAIR_VALUE_SIZE)
        return err_set(e, TX_EINVAL, "never_promoted is longer than %d bytes; give those standbys one name",
                       PAIR_VALUE_SIZE - 1);
    if (has_value(p, "password_file") && (has_value(p, "password") || has_value(p, "passfile")))
        return err_set(e, TX_EINVAL, "%s and password_file; one of them is enough",
                       has_value(p, "password") ? "password" : "passfile");
    return TX_OK;
}

const struct pairs_rules settings_postgresql = {PAIRS_POSTGRESQL, settings_check};

static void settings_take(struct pairs *p, const char *keyword, char out[PAIR_VALUE_SIZE])
{
    snprintf(out, PAIR_VALUE_SIZE, "%s", has_value(p, keyword) ? pairs_find(p, keyword) : "");
    pairs_remove(p, keyword);
}

int rm_pg_settings_split(struct pg_settings *s, const char *text, struct tx_error *e)
{
    struct pairs p;
    int rc = pairs_parse(&p, PAIRS_POSTGRESQL, text, e);

    if (rc == TX_OK)
        rc = settings_check(&p, e);
    *s->password = '\0';
    settings_take(&p, "password_file", s->password_file);
    settings_take(&p, "never_promoted", s->never_promoted);
    settings_take(&p, "witness", s->witness);
    settings_take(&p, "keepalive", s->keepalive);
    s->assume_durable = pairs_has(&p, "assume_durable", "on");
    pairs_remove(&p, "assume_durable");
    s->conninfo = rc == TX_OK ? pairs_format(&p, "") : NULL;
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
