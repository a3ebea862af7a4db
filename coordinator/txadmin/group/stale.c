/* stale: compares the databases of a folder with the group's. */
#include "coordinator/txadmin/group/stale.h"

#include "coordinator/txadmin/output.h"

/* Returns the resources that the group allows this machine's agent, or "" if it does not know the key. */
static const char *find_grant(const struct setup *s, const struct members *g)
{
    char path[SETUP_TEXT_SIZE] = "", key[KEY_TEXT_SIZE];
    struct tx_error ignored;

    if (setup_read_setting(s, "txagentd.conf", "identity", path, &ignored) != TX_OK ||
        setup_read_public_key(path, key, &ignored) != TX_OK)
        return "";
    return json_text(setup_find_key(g->keys, key), "resources");
}

static bool is_unknown(const struct members *g, const char *name)
{
    const cJSON *r;

    cJSON_ArrayForEach(r, g->resources)
    {
        if (strcmp(json_text(r, "resource"), name) == 0 && json_is_true(r, "listed"))
            return false;
    }
    return g->resources != NULL;
}

/* A removal leaves the name in the agent's key. That distinguishes it from a database that the group has never
 * had, as after a restore from an older backup. A key for all resources distinguishes nothing. */
int stale_drop_removed(const struct setup *s, const cJSON *content, const struct members *g, struct tx_error *e)
{
    const char *grant = find_grant(s, g);
    const cJSON *setting;

    if (strcmp(grant, "*") == 0)
        return TX_OK;
    cJSON_ArrayForEach(setting, json_member(content, "txagentd.conf"))
    {
        const char *name = setup_resource_of(setting->string);

        if (name == NULL || !grant_has(grant, name) || !is_unknown(g, name))
            continue;
        if (setup_write_setting(s, "txagentd.conf", setting->string, NULL, e) != TX_OK)
            return e->code;
        complain("warning: leaving out %s, which the group has removed since this folder was written. Run "
                 "setup --save for a new folder",
                 name);
    }
    return TX_OK;
}

bool stale_report_unknown(const struct setup *s, const struct members *g, const char *name)
{
    if (!is_unknown(g, name))
        return false;
    complain("the group has no database %s. If it was removed, delete it from %s/txagentd.conf, restart "
             "txagentd, and run setup --save",
             name, s->directory);
    return true;
}

void stale_warn_of_missing(const struct setup *s, const struct members *g)
{
    const char *grant = find_grant(s, g);
    const cJSON *r;

    cJSON_ArrayForEach(r, g->resources)
    {
        const char *name = json_text(r, "resource");

        if (grant_has(grant, name) && !grant_has(s->resources, name))
            complain("this machine does not serve %s. If the folder is older than that, " STALE_REMEDY, name);
    }
}
