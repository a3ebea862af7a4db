/* merge: combines a database's new settings with those in the agent's file. An old setting stays, unless
 * a new one has its keyword or contradicts it. */
#include <fnmatch.h>
#include <stdlib.h>

#include "coordinator/txadmin/setup/setup.h"

#define PG_SERVICE "service" /* libpq's keyword */
#define PASSWORDS "password|passfile|password_file"
#define WEAK_MODES "sslmode=disable|sslmode=allow|sslmode=prefer"
#define SENTINELS "sentinel*|master_name"

/* If a new setting matches `given`, the old ones that match `displaced` go. Both are alternatives of patterns
 * for fnmatch(), and match a keyword or KEYWORD=VALUE. */
static const struct contradiction {
    const char *given, *displaced;
    bool only_if_changed;
} contradictions[] = {
    /* The ways to name a server */
    {"host|hostaddr", "unix_socket|" SENTINELS, false},
    {"host", "hostaddr|port|service", true},
    {"unix_socket", "host|port|" SENTINELS, false},
    {"sentinels", "host|port|unix_socket|never_promoted", false},
    {PG_SERVICE, "host|hostaddr|port|dbname|user|" PASSWORDS, true},
    /* The login */
    {PASSWORDS, PASSWORDS, false},
    {"user", PASSWORDS, true},
    /* TLS. An old setting must not weaken what a new one asks for. */
    {"ssl=off|sslmode=disable", "ssl*", false},
    {"ssl*", "ssl=off|ssl-mode|" WEAK_MODES, false},
    {PG_SERVICE, WEAK_MODES, true},
    {"ssl=on|ssl-ca", "ssl-verify=off", true},
};

static bool matches(const char *patterns, const struct pair *pair)
{
    char text[PAIR_KEYWORD_SIZE + 16], pattern[PAIR_KEYWORD_SIZE];

    snprintf(text, sizeof text, "%s=%.14s", pair->keyword, pair->value);
    for (; *patterns != '\0'; patterns += strcspn(patterns, "|"), patterns += *patterns == '|') {
        snprintf(pattern, sizeof pattern, "%.*s", (int)strcspn(patterns, "|"), patterns);
        if (fnmatch(pattern, pair->keyword, 0) == 0 || fnmatch(pattern, text, 0) == 0)
            return true;
    }
    return false;
}

static bool is_contradicted(const struct pair *pair, const struct pairs *old, const struct pairs *given)
{
    for (size_t i = 0; i < sizeof contradictions / sizeof *contradictions; i++) {
        const struct contradiction *c = &contradictions[i];

        for (const struct pair *g = given->items; g < given->items + given->n; g++) {
            if (*g->value != '\0' && matches(c->given, g) && matches(c->displaced, pair) &&
                !(c->only_if_changed && pairs_has(old, g->keyword, g->value)))
                return true;
        }
    }
    return false;
}

/* Leaves `old` empty if the name is new, or was that of a database with other keywords. Leaves out the password
 * file that setup has named itself, because setup names it again if it is still needed. */
static int read_old(const struct setup *s, const struct setup_database *d, struct pairs *old,
                    struct tx_error *e)
{
    char line[SETUP_SETTINGS_SIZE] = "", kind[SETUP_KIND_SIZE], name[sizeof kind + 8], path[PATH_MAX];
    const struct setup_kind *steps;
    const char *settings;

    if (setup_read_resource(s, d->name, line, e) != TX_OK)
        return e->code;
    settings = setup_split_kind(line, kind);
    steps = setup_find_kind(kind_normalize(kind));
    if (steps == NULL || steps->syntax != d->steps->syntax)
        return TX_OK;
    if (pairs_parse(old, steps->syntax, settings, e) != TX_OK)
        return err_wrap(e, e->code, "correct or remove its line in txagentd.conf");
    snprintf(name, sizeof name, "%s.pass", kind_normalize(kind));
    if (pairs_has(old, steps->password_keyword, setup_path(s, name, path)))
        pairs_remove(old, steps->password_keyword);
    return TX_OK;
}

static void report(const struct setup *s, const struct setup_database *d, const struct pairs *p,
                   const char *what)
{
    for (size_t i = 0; i < p->n; i++) {
        if (i == 0)
            fprintf(s->progress, "%s %s: ", d->name, what);
        fprintf(s->progress, "%s%s", p->items[i].keyword, i + 1 < p->n ? ", " : "\n");
    }
}

/* Sorts the old settings that `given` does not name. */
static int sort_old(const struct pairs *old, const struct pairs *given, struct pairs *kept, struct pairs *lost,
                    struct tx_error *e)
{
    for (const struct pair *o = old->items; o < old->items + old->n; o++) {
        if (strlen(o->value) >= SETUP_TEXT_SIZE)
            return err_set(e, TX_EINVAL,
                           "a value in its line in txagentd.conf is too long for setup; edit that line");
        if (!pairs_has(given, o->keyword, NULL) &&
            pairs_add(is_contradicted(o, old, given) ? lost : kept, o->keyword, o->value, e) != TX_OK)
            return e->code;
    }
    return TX_OK;
}

/* Appends the given settings. Leaves out an empty value, which only removes the old one, unless libpq needs it
 * to override a service's value. */
static int append_given(struct pairs *merged, const struct pairs *given, struct tx_error *e)
{
    bool has_service = pairs_has(merged, PG_SERVICE, NULL) ||
                       (pairs_has(given, PG_SERVICE, NULL) && !pairs_has(given, PG_SERVICE, ""));

    for (const struct pair *g = given->items; g < given->items + given->n; g++) {
        if (*g->value == '\0' && !has_service)
            pairs_remove(merged, g->keyword);
        else if (pairs_add(merged, g->keyword, g->value, e) != TX_OK)
            return e->code;
    }
    return TX_OK;
}

int setup_merge_settings(const struct setup *s, const struct setup_database *d, const struct pairs *given,
                         char **out, struct tx_error *e)
{
    struct pairs old = {0}, merged = {.syntax = given->syntax}, lost = merged;
    int rc = read_old(s, d, &old, e);

    *out = NULL;
    if (rc == TX_OK)
        rc = sort_old(&old, given, &merged, &lost, e);
    if (rc == TX_OK) {
        report(s, d, &merged, "keeps its settings");
        report(s, d, &lost, "loses the settings that contradict the new ones");
        rc = append_given(&merged, given, e);
    }
    if (rc == TX_OK && (*out = pairs_format(&merged, "")) == NULL)
        rc = err_set(e, TX_ENOMEM, "out of memory");
    pairs_release(&old);
    pairs_release(&merged);
    pairs_release(&lost);
    return rc;
}
