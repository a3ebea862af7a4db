/* plan: reads the databases and applications from the options or the terminal, and checks them. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/setup/setup.h"
#include "libtx/shared/util/conninfo.h"
#include "libtx/shared/util/textfile.h"

static enum setup_user_rule find_user_rule(const struct setup_database *d, const struct pairs *given)
{
    if (pairs_has(given, "user", NULL))
        return SETUP_USER_GIVEN;
    if (pairs_has(given, "service", NULL) || pairs_has(given, "sslcert", NULL) ||
        (d->steps->has_libpq_passfile && pairs_has(given, "passfile", NULL)))
        return SETUP_USER_BOUND;
    return SETUP_USER_FREE;
}

static int read_settings(const struct setup *s, struct setup_database *d, const char *text, struct tx_error *e)
{
    struct pairs given;
    char *merged = NULL;
    int rc;

    if (secret_within(text))
        return err_set(e, TX_EINVAL,
                       "leave the password out. Setup creates one, or uses your password_file=FILE");
    rc = pairs_parse(&given, d->steps->syntax, text, e);
    for (size_t i = 0; rc == TX_OK && i < given.n; i++)
        rc = setup_check_pairs("a setting", given.items[i].value, e);
    d->user_rule = find_user_rule(d, &given);
    if (rc == TX_OK)
        rc = setup_merge_settings(s, d, &given, &merged, e);
    if (rc == TX_OK)
        rc = d->steps->read(s, d, merged, e);
    pairs_release(&given);
    free(merged);
    return rc == TX_OK ? setup_check_characters("the settings", d->settings, e) : rc;
}

/* `text` is "NAME KIND SETTINGS". */
static int parse_database(const struct setup *s, struct setup_database *d, const char *text, struct tx_error *e)
{
    char kind[16];
    int settings_at = 0;

    if (sscanf(text, "%63s%*[ \t]%15s %n", d->name, kind, &settings_at) != 2 || !wire_name_valid(d->name))
        return err_set(e, TX_EINVAL,
                       "a database is NAME KIND SETTINGS, as in " SETUP_EXAMPLE
                       ". NAME has up to %d letters, digits and _ . -",
                       NAME_LIMIT);
    d->steps = setup_find_kind(kind_normalize(kind));
    if (d->steps == NULL)
        return err_set(e, TX_EINVAL, "%s: the kind must be " KIND_DATABASE_CHOICE ", as in " SETUP_EXAMPLE,
                       d->name);
    d->kind = kind_get(kind_normalize(kind));
    snprintf(d->password_file, sizeof d->password_file, "%s.pass", d->kind->name);
    return read_settings(s, d, text + settings_at, e) == TX_OK ? TX_OK : err_wrap(e, TX_EINVAL, "%s", d->name);
}

int setup_add_database(struct setup *s, const struct setup_database *d, struct tx_error *e)
{
    size_t used = strlen(s->resources);

    if (grant_has(s->resources, d->name))
        return err_set(e, TX_EINVAL, "%s is given twice. Each database needs a name of its own", d->name);
    snprintf(s->resources + used, sizeof s->resources - used, "%s%s", used > 0 ? "," : "", d->name);
    s->databases[s->n_databases++] = *d;
    return TX_OK;
}

int setup_read_database(struct setup *s, const char *text, struct tx_error *e)
{
    struct setup_database d = {0};

    return parse_database(s, &d, text, e) == TX_OK ? setup_add_database(s, &d, e) : TX_EINVAL;
}

/* Asks a question on the terminal. An empty answer selects `fallback`. */
static int ask_operator(const char *question, const char *fallback, char out[SETUP_TEXT_SIZE],
                        struct tx_error *e)
{
    char line[SETUP_TEXT_SIZE];
    const char *answer;

    fprintf(stderr, *fallback != '\0' ? "%s [%s]: " : "%s%s: ", question, fallback);
    if (fgets(line, sizeof line, stdin) == NULL || strchr(line, '\n') == NULL)
        return err_set(e, TX_EINVAL, "the answer is missing or too long; nothing was done");
    line[strcspn(line, "\r\n")] = '\0';
    answer = textfile_trim(line);
    snprintf(out, SETUP_TEXT_SIZE, "%s", *answer != '\0' ? answer : fallback);
    return TX_OK;
}

/* Prints an error for an invalid answer but still succeeds, so that the operator can try again. */
static int ask_for_database(struct setup *s, const char *name, struct tx_error *e)
{
    char kind[SETUP_TEXT_SIZE], settings[SETUP_TEXT_SIZE], text[3 * SETUP_TEXT_SIZE];
    const struct setup_kind *steps;

    if (ask_operator("  Kind, " KIND_DATABASE_CHOICE, setup_default_kind(), kind, e) != TX_OK)
        return TX_EINVAL;
    steps = setup_find_kind(kind_normalize(kind));
    if (steps == NULL) /* setup_read_database() reports it */
        steps = setup_find_kind(setup_default_kind());
    snprintf(text, sizeof text, "host=localhost port=%u%s%s", steps->usual_port,
             steps->has_dbname ? " dbname=" : "", steps->has_dbname ? name : "");
    if (ask_operator("  Settings", text, settings, e) != TX_OK)
        return TX_EINVAL;
    snprintf(text, sizeof text, "%s %s %s", name, kind, settings);
    if (setup_read_database(s, text, e) != TX_OK)
        complain("%s", e->msg);
    return TX_OK;
}

static int ask_for_databases(struct setup *s, struct tx_error *e)
{
    char name[SETUP_TEXT_SIZE] = "";
    int rc = TX_OK;

    while (rc == TX_OK && s->n_databases < SETUP_DATABASE_LIMIT) {
        rc = ask_operator("Name for a database to add, such as bank_a (Enter: no more)", "", name, e);
        if (rc != TX_OK || *name == '\0')
            break;
        rc = ask_for_database(s, name, e);
    }
    return rc;
}

static int read_applications(struct setup *s, struct tx_error *e)
{
    if (s->options->applications != NULL)
        snprintf(s->applications, sizeof s->applications, "%s", s->options->applications);
    else if (isatty(STDIN_FILENO) && ask_operator("Database users of your applications, separated by commas",
                                                  "", s->applications, e) != TX_OK)
        return TX_EINVAL;
    if (*s->applications == '\0')
        return err_set(e, TX_EINVAL,
                       "name the database users of your applications, as in --applications app,billing");
    return setup_check_text("--applications", s->applications, e);
}

static int check_addresses(const struct setup_options *o, struct tx_error *e)
{
    const char *const addresses[] = {o->listen, o->peer_listen, o->agent_listen};

    for (size_t i = 0; i < sizeof addresses / sizeof *addresses; i++) {
        if (addresses[i] != NULL && setup_check_text("an address", addresses[i], e) != TX_OK)
            return TX_EINVAL;
    }
    return TX_OK;
}

int setup_read_plan(struct setup *s, struct tx_error *e)
{
    int rc = check_addresses(s->options, e);

    for (size_t i = 0; rc == TX_OK && i < s->options->n_databases; i++)
        rc = setup_read_database(s, s->options->databases[i], e);
    if (rc == TX_OK && s->n_databases == 0 && isatty(STDIN_FILENO))
        rc = ask_for_databases(s, e);
    if (rc != TX_OK)
        return rc;
    for (size_t i = 0; i < s->n_databases; i++) {
        if (s->databases[i].steps->has_direct_branches)
            return read_applications(s, e);
    }
    if (s->n_databases > 0)
        return TX_OK;
    if (!setup_has_file(s, "keys") || s->options->print_sql || s->options->applications != NULL)
        return err_set(e, TX_EINVAL, "name at least one database, as in --database " SETUP_EXAMPLE);
    return TX_OK;
}

int setup_collect_database(void *options, const char *rest, const char *value, struct tx_error *e)
{
    struct setup_options *o = options;

    (void)rest;
    if (o->n_databases == SETUP_DATABASE_LIMIT)
        return err_set(e, TX_EINVAL, "one run takes at most %d databases. Run setup again for more",
                       SETUP_DATABASE_LIMIT);
    o->databases[o->n_databases++] = value;
    return TX_OK;
}
