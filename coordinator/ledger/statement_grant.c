/* statement_grant: adds resources to a client's grant, and withdraws them. */
#include "coordinator/ledger/statement_grant.h"

#include <string.h>

static bool is_all(const char *list)
{
    return strcmp(list, "*") == 0;
}

/* Writes the names of `list` that `without` lacks. A list cannot express all but some names, so that leaves
 * none. */
static const char *subtract(const char *list, const char *without, char out[KEY_GRANT_LIMIT + 1])
{
    char copy[KEY_GRANT_LIMIT + 1], *rest = strcpy(copy, list), *end = out;

    *out = '\0';
    if (is_all(list) && *without != '\0')
        return out;
    for (const char *name = strsep(&rest, ","); name != NULL; name = strsep(&rest, ",")) {
        if (!grant_has(without, name))
            end = stpcpy(stpcpy(end, end > out ? "," : ""), name);
    }
    return out;
}

static int add(struct statement_grant *g, const char *resources, struct tx_error *e)
{
    char joined[KEY_GRANT_LIMIT + 1];
    int rc = grant_join(g->allowed, resources, joined, e);

    if (rc == TX_OK)
        strcpy(g->allowed, joined);
    return rc;
}

/* Refuses a name that is not granted, because after a typo the intended resource would stay open. */
static int check_withdrawal(const struct statement_grant *g, const char *resources, struct tx_error *e)
{
    char unknown[KEY_GRANT_LIMIT + 1];

    if (is_all(resources))
        return TX_OK;
    if (is_all(g->allowed))
        return err_set(
            e, TX_EREFUSED,
            "this key's grant is for all resources. Withdraw '*', and then grant those that it needs");
    if (*subtract(resources, g->allowed, unknown) != '\0')
        return err_set(e, TX_EREFUSED, "this key has no grant for %s; see txadmin key list", unknown);
    return TX_OK;
}

void statement_grant_note_withdrawn(struct statement_grant *g, const char *resources)
{
    char joined[KEY_GRANT_LIMIT + 1];

    strcpy(g->withdrawn, grant_join(g->withdrawn, resources, joined, NULL) == TX_OK ? joined : "*");
}

static int withdraw(struct statement_grant *g, const char *resources, struct tx_error *e)
{
    char list[KEY_GRANT_LIMIT + 1];
    int rc = check_withdrawal(g, resources, e);

    if (rc != TX_OK)
        return rc;
    strcpy(g->allowed, subtract(g->allowed, resources, list));
    statement_grant_note_withdrawn(g, resources);
    return TX_OK;
}

int statement_grant_change(struct statement_grant *g, enum grant_change change, const char *resources,
                           struct tx_error *e)
{
    char offered[KEY_GRANT_LIMIT + 1];

    if (change == GRANT_WITHDRAW)
        return withdraw(g, resources, e);
    return add(g, change == GRANT_OFFER ? subtract(resources, g->withdrawn, offered) : resources, e);
}

bool statement_grant_equal(const struct statement_grant *a, const struct statement_grant *b)
{
    return strcmp(a->allowed, b->allowed) == 0 && strcmp(a->withdrawn, b->withdrawn) == 0;
}

bool statement_grant_is_due(const struct statement_grant *g, enum grant_change change, const char *resources)
{
    struct statement_grant changed = *g;

    return statement_grant_change(&changed, change, resources, NULL) != TX_OK ||
           !statement_grant_equal(g, &changed);
}
