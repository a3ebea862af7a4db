/* reach: looks for loopback addresses and sockets in the settings of databases. */
#include "coordinator/txadmin/group/reach.h"

#include "coordinator/txadmin/group/machines.h"

#define LOCAL_TEXT \
    "other machines cannot reach %s, which is on localhost or has no host. Let its server accept them, and "

/* `host` may have a port, as in db1:26379 or [::1]:26379. */
static bool is_local_host(char *host)
{
    host += strspn(host, " [");
    host[strcspn(host, strchr(host, ':') == strrchr(host, ':') ? ": " : "] ")] = '\0';
    return *host == '\0' || *host == '/' || *host == '@' || machines_is_loopback(host);
}

static bool is_local(const struct pairs *p)
{
    static const char *const keywords[] = {"hostaddr", "sentinels", "host"};
    char hosts[SETUP_TEXT_SIZE] = "";

    for (size_t i = 0; *hosts == '\0' && i < sizeof keywords / sizeof *keywords; i++) {
        if (pairs_has(p, keywords[i], NULL))
            snprintf(hosts, sizeof hosts, "%s", pairs_find(p, keywords[i]));
    }
    for (char *rest = hosts; rest != NULL;) {
        if (is_local_host(strsep(&rest, ",")))
            return true;
    }
    return false;
}

/* Names the port in the remedy, because a new host drops the old one. */
static int refuse_own(const char *name, const char *kind, const struct pairs *p, struct tx_error *e)
{
    const char *port = pairs_has(p, "port", NULL) ? pairs_find(p, "port") : "";

    return err_set(e, TX_EINVAL, LOCAL_TEXT "add: --applications USERS --database '%s %s %s%s%.*s'", name, name,
                   kind, pairs_has(p, "sentinels", NULL) ? "sentinels=HOST:PORT,…" : "host=HOST",
                   *port != '\0' ? " port=" : "", (int)strspn(port, "0123456789,"), port);
}

static int check_database(const char *name, const char *kind, const char *settings, bool is_registered,
                          struct tx_error *e)
{
    struct pairs p = {0};
    int rc = setup_parse_settings(&p, kind, settings, e);

    if (rc != TX_OK)
        err_wrap(e, rc, "%s", name);
    else if (is_local(&p) && is_registered)
        rc = err_set(e, TX_EINVAL, LOCAL_TEXT "give its address with txadmin resource alter %s", name, name);
    else if (is_local(&p))
        rc = refuse_own(name, kind, &p, e);
    pairs_release(&p);
    return rc;
}

int reach_check_own(const struct setup *s, struct tx_error *e)
{
    cJSON *settings = cJSON_CreateObject();
    int rc = setup_read_settings(s, "txagentd.conf", settings, e);

    for (const struct setup_database *d = s->databases; rc == TX_OK && d < s->databases + s->n_databases; d++)
        rc = check_database(d->name, d->kind->name, d->settings, false, e);
    for (const cJSON *item = settings->child; rc == TX_OK && item != NULL; item = item->next) {
        const char *name = setup_resource_of(item->string);
        char kind[SETUP_KIND_SIZE];

        if (name != NULL && !grant_has(s->resources, name))
            rc = check_database(name, kind, setup_split_kind(item->valuestring, kind), false, e);
    }
    cJSON_Delete(settings);
    return rc;
}

int reach_check_served(const struct setup *s, const cJSON *resources, struct tx_error *e)
{
    char served[KEY_GRANT_LIMIT + 1];
    int rc = setup_read_served(s, served, e);
    const cJSON *r;

    cJSON_ArrayForEach(r, resources)
    {
        if (rc == TX_OK && json_is_true(r, "declared") && grant_has(served, json_text(r, "resource")))
            rc = check_database(json_text(r, "resource"), json_text(r, "kind"), json_text(r, "settings"), true,
                                e);
    }
    return rc;
}
