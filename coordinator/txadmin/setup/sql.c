/* sql: prepares a database with its script from sql/, after a preamble that its kind writes. */
#include <errno.h>
#include <string.h>

#include "coordinator/txadmin/setup/setup.h"

void setup_put_quoted(FILE *f, const char *before, const char *text, const char *after)
{
    fputs(before, f);
    setup_quote(f, text);
    fputs(after, f);
}

int setup_find_script(const char *name, char out[PATH_MAX], struct tx_error *e)
{
    return setup_find_file("../share/assent/sql", "../../sql", name, out, e);
}

static int put_script(FILE *f, const struct setup *s, const struct setup_database *d,
                      const struct setup_script *script, struct tx_error *e)
{
    char password[PASSWORD_SIZE], name[NAME_LIMIT + sizeof "setup-.sql"], path[PATH_MAX];
    FILE *installed;
    bool has_failed;

    snprintf(name, sizeof name, "setup-%s.sql", d->kind->name);
    if (setup_find_script(name, path, e) != TX_OK ||
        (*d->password == '\0' && setup_load_password(s, d, password, e) != TX_OK))
        return e->code;
    installed = fopen(path, "re");
    if (installed == NULL)
        return err_set(e, TX_EIO, "cannot read %s: %s", path, strerror(errno));
    fprintf(f, "-- Resource %s: run this with %s as a superuser, in", d->name, script->client);
    setup_print_settings(f, d);
    fputc('\n', f);
    script->put_preamble(f, s, d, *d->password != '\0' ? d->password : password);
    for (int c; (c = fgetc(installed)) != EOF;)
        fputc(c, f);
    has_failed = ferror(installed) || fflush(f) != 0 || ferror(f);
    fclose(installed);
    return has_failed ? err_set(e, TX_EIO, "cannot write the SQL for %s: %s", d->name, strerror(errno)) : TX_OK;
}

bool setup_may_change_user(const struct setup_database *d)
{
    char user[SETUP_TEXT_SIZE];

    return d->user_rule != SETUP_USER_GIVEN &&
           strcmp(setup_database_value(d, "user", SETUP_AGENT_ROLE, user), SETUP_AGENT_ROLE) == 0;
}

const char *setup_name_own_user(const struct setup *s, const struct setup_database *d, size_t limit,
                                char out[SETUP_TEXT_SIZE])
{
    size_t n = (size_t)snprintf(out, SETUP_TEXT_SIZE, SETUP_AGENT_ROLE "_%s", d->name);

    return n <= limit && d->user_rule == SETUP_USER_FREE && !s->options->print_sql ? out : NULL;
}

static int append_user(char *settings, size_t size, const char *user, struct tx_error *e)
{
    size_t n = strlen(settings);

    if ((size_t)snprintf(settings + n, size - n, " user=%s", user) >= size - n)
        return err_set(e, TX_EINVAL, "the settings are too long");
    return TX_OK;
}

static int take_own_user(const struct setup *s, struct setup_database *d, struct tx_error *e)
{
    char user[SETUP_TEXT_SIZE];

    setup_name_own_user(s, d, sizeof user, user);
    fprintf(s->progress, "%s gets the user %s, because " SETUP_AGENT_ROLE " serves other applications there\n",
            d->name, user);
    if (append_user(d->settings, sizeof d->settings, user, e) != TX_OK)
        return TX_EINVAL;
    return append_user(d->resolved, sizeof d->resolved, user, e);
}

int setup_run_client(const struct setup *s, struct setup_database *d, const char *const *argv, FILE *sql,
                     struct tx_error *e)
{
    FILE *output = tmpfile();
    char line[SETUP_TEXT_SIZE];
    int rc;

    if (output == NULL)
        return err_set(e, TX_EIO, "cannot create a temporary file: %s", strerror(errno));
    rc = setup_run_into(output, argv, sql, e);
    rewind(output);
    while (fgets(line, sizeof line, output) != NULL) {
        if (strcmp(line, SETUP_HASH_REFUSED "\n") == 0)
            rc = err_set(e, TX_EDENIED, "the server refuses to create the agent's user");
        else if (strcmp(line, SETUP_OWN_USER "\n") != 0)
            fputs(line, s->progress);
        else if (take_own_user(s, d, e) != TX_OK)
            rc = TX_EINVAL;
    }
    fclose(output);
    return rc;
}

int setup_run_script(const struct setup *s, struct setup_database *d, const struct setup_script *script,
                     struct tx_error *e)
{
    struct tx_error cause;
    FILE *sql;
    int rc;

    if (s->options->print_sql)
        return put_script(stdout, s, d, script, e);
    sql = tmpfile();
    if (sql == NULL)
        return err_set(e, TX_EIO, "cannot create a temporary file: %s", strerror(errno));
    fprintf(s->progress, "Preparing %s\n", d->name);
    rc = put_script(sql, s, d, script, e);
    rewind(sql);
    if (rc == TX_OK && script->run(s, d, sql, &cause) != TX_OK)
        rc = err_set(e, cause.code,
                     "%s: %s. Correct that and run setup again. If the cause is unclear, check --database, "
                     "--applications and --admin, or use --print-sql",
                     d->name, cause.msg);
    fclose(sql);
    return rc;
}
