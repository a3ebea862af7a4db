/* check: checks the agent's addresses and resources without using them, and prints its settings. */
#include "participant/check.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "libtx/shared/daemon/dry_run.h"
#include "libtx/shared/db/kind.h"
#include "libtx/shared/net/server_list.h"
#include "libtx/shared/net/stream.h"
#include "libtx/shared/util/file_error.h"
#include "participant/kinds.h"
#include "participant/settings/pairs.h"

static int check_coordinators(const char *text, struct tx_error *e)
{
    struct address_list list;
    struct endpoint endpoint;
    int rc = address_list_parse(&list, text, e);

    for (size_t i = 0; rc == TX_OK && i < list.n; i++)
        rc = stream_parse_address(&endpoint, list.items[i], e);
    return rc == TX_OK ? rc : err_wrap(e, rc, "coordinators");
}

/* libpq skips a directory, or a file that others may use, and then logs in without a password. */
static int check_passfile_mode(const struct resource_config *r, const struct pairs *settings,
                               struct tx_error *e)
{
    const char *named = pairs_find(settings, "passfile"), *path = named != NULL ? named : getenv("PGPASSFILE");
    const char *reason;
    struct stat st;

    if (path == NULL || pairs_find(settings, "password") != NULL ||
        pairs_find(settings, "password_file") != NULL)
        return TX_OK;
    if (stat(path, &st) != 0)
        return TX_OK;
    if (S_ISDIR(st.st_mode))
        reason = "it is a directory. Name the file with the password";
    else if (S_ISREG(st.st_mode) && (st.st_mode & (S_IRWXG | S_IRWXO)) != 0)
        reason = "others have access to it. Give it to the agent's user, and chmod 600 it";
    else
        return TX_OK;
    if (named != NULL)
        return err_set(e, TX_EREFUSED, "passfile: libpq ignores %s, because %s", path, reason);
    /* Only warn, because the variable may be meant for another program. */
    fprintf(stderr, "txagentd: warning: resource %s: libpq ignores PGPASSFILE, because %s\n", r->name, reason);
    return TX_OK;
}

/* The client libraries open these files only at a login. A missing one may be meant, as for sslcert. */
static int check_login_files(const struct resource_config *r, struct tx_error *e)
{
    struct pairs parsed;
    int rc = kind_parse_settings(r->ops->kind, r->settings, &parsed, e);

    for (const struct pair *p = parsed.items; rc == TX_OK && p < parsed.items + parsed.n; p++) {
        if (fnmatch("@(passfile|ssl*@(cert|key|ca))", p->keyword, FNM_EXTMATCH) != 0 || *p->value != '/' ||
            access(p->value, R_OK) == 0)
            continue;
        if (errno == ENOENT)
            fprintf(stderr, "txagentd: warning: resource %s: its %s does not exist\n", r->name, p->keyword);
        else
            rc = err_set(e, TX_EIO, "%s: cannot read %s: %s", p->keyword, p->value,
                         file_error_text(p->value, errno));
    }
    if (rc == TX_OK && kind_get(r->ops->kind)->uses_libpq)
        rc = check_passfile_mode(r, &parsed, e);
    pairs_release(&parsed);
    return rc;
}

static int check_resource(const struct resource_config *r, struct tx_error *e)
{
    int rc = TX_OK;

    if (r->ops == NULL)
        return TX_OK;
    if (r->ops->check_settings != NULL)
        rc = r->ops->check_settings(r->settings, e);
    if (rc == TX_OK)
        rc = check_login_files(r, e);
    return rc == TX_OK ? rc : err_wrap(e, rc, "resource %s", r->name);
}

/* libpq's scram_client_key and scram_server_key are as good as a password. */
static bool is_secret_pair(const struct pair *p)
{
    char assignment[PAIR_KEYWORD_SIZE + 1];

    snprintf(assignment, sizeof assignment, "%s=", p->keyword);
    return secret_within(assignment) || strstr(assignment, "_key=") != NULL || secret_suspected(p->value);
}

/* A URL's password with an unencoded "@" and "/" spills into the host and the database's name. */
static bool has_spilled_password(const struct pairs *p)
{
    const char *database = pairs_find(p, "dbname");

    return p->has_url && database != NULL && strchr(database, '@') != NULL;
}

/* Prints the parsed pairs instead of the text, so that a URL's password is hidden like any other. */
static int print_resource(const struct resource_config *r, struct tx_error *e)
{
    char hidden[] = DRY_RUN_HIDDEN, *text;
    struct pairs parsed, shown;
    int rc = kind_parse_settings(r->ops->kind, r->settings, &parsed, e);

    shown = parsed; /* borrows the values */
    for (size_t i = 0; i < shown.n; i++) {
        if (has_spilled_password(&parsed) || is_secret_pair(&shown.items[i]))
            shown.items[i].value = hidden;
    }
    text = rc == TX_OK ? pairs_format(&shown, "") : NULL;
    pairs_release(&parsed);
    if (text == NULL)
        return rc != TX_OK ? rc : err_set(e, TX_ENOMEM, "out of memory");
    printf("resource.%s = %s ", r->name, r->ops->kind);
    dry_run_print_line(text);
    free(text);
    return TX_OK;
}

static int print_resources(const struct agent_config *c, struct tx_error *e)
{
    size_t n_served = 0;

    for (size_t i = 0; i < c->n_resources; i++) {
        if (c->resources[i].ops == NULL)
            printf("%s%s", n_served++ == 0 ? "serve = " : ",", c->resources[i].name);
    }
    if (n_served > 0)
        putchar('\n');
    for (size_t i = 0; i < c->n_resources; i++) {
        if (c->resources[i].ops != NULL && print_resource(&c->resources[i], e) != TX_OK)
            return e->code;
    }
    return TX_OK;
}

int check_agent(const struct agent_config *c, const struct agent_options *o, struct tx_error *e)
{
    int rc = agent_check_security(o, e);

    if (rc == TX_OK)
        rc = dry_run_listen("listen", o->listen, e);
    if (rc == TX_OK)
        rc = check_coordinators(o->coordinators, e);
    for (size_t i = 0; rc == TX_OK && i < c->n_resources; i++)
        rc = check_resource(&c->resources[i], e);
    if (rc == TX_OK)
        rc = http_check(&c->http, e);
    if (rc != TX_OK)
        return rc;
    agent_config_print(c, o->name);
    rc = print_resources(c, e);
    return rc == TX_OK ? dry_run_finish("txagentd", "assent-agent", e) : rc;
}
