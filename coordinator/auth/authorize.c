/* authorize: looks up a sender's key, and checks its roles and sessions against a request's row in
 * wire_table.h. */
#include "coordinator/auth/authorize.h"

#include <stdio.h>
#include <string.h>

#include "libtx/shared/protocol/wire_table.h"

bool authorize_sender(const struct ledger *l, const struct keyring *file, const uint8_t key[KEY_SIZE],
                      struct sender *out)
{
    const struct ledger_key *known = ledger_get_key(l, key);
    const struct key_entry *entry = known == NULL && file != NULL ? keyring_find(file, key) : NULL;

    if (known != NULL && !known->revoked)
        *out = (struct sender){known->key, known->name, known->roles, known->grant};
    else if (entry != NULL)
        *out = (struct sender){entry->key, entry->name, entry->roles, entry->grant};
    else
        return false;
    return true;
}

const char *authorize_name(const struct ledger *l, const uint8_t key[KEY_SIZE])
{
    const struct ledger_key *known = ledger_get_key(l, key);

    return known != NULL ? known->name : NULL;
}

static const char *with_article(const char *role)
{
    return strchr("aeiou", *role) != NULL ? "an" : "a";
}

/* Lists the roles for an error message, as in "an operator's or an observer's". */
static void describe_roles(unsigned roles, char *out, size_t size)
{
    size_t at = 0;

    *out = '\0';
    for (unsigned role = 1; role <= ROLES_ALL && at < size; role *= 2) {
        char name[ROLES_TEXT_SIZE];

        if ((roles & role) == 0)
            continue;
        roles_format(role, name);
        at +=
            (size_t)snprintf(out + at, size - at, "%s%s %s's", at > 0 ? " or " : "", with_article(name), name);
    }
}

int authorize_command(const struct sender *sender, const char *act, unsigned roles, struct tx_error *e)
{
    char has[ROLES_TEXT_SIZE], needed[128];

    if (sender->key == NULL || (sender->roles & roles) != 0)
        return TX_OK;
    roles_format(sender->roles, has);
    describe_roles(roles, needed, sizeof needed);
    return err_set(e, TX_EDENIED, "%s \"%s\" may not %s; %s key is needed", has, sender->name, act, needed);
}

bool authorize_owns(const struct ledger *l, const struct sender *sender, const struct session *s)
{
    const struct ledger_key *owner;

    if (sender->key == NULL || !ledger_session_owned(s) || key_equal(s->owner, sender->key))
        return true;
    owner = ledger_get_key(l, s->owner);
    return owner != NULL && strcmp(owner->name, sender->name) == 0;
}

/* Checks that the sender may use the session. An unknown session passes, since a request can reveal or change
 * nothing in it. */
static int check_session(const struct ledger *l, const struct sender *sender, uint64_t session, const char *act,
                         struct tx_error *e)
{
    const struct session *s = ledger_session(l, session);

    if (s == NULL || authorize_owns(l, sender, s))
        return TX_OK;
    return err_set(e, TX_EDENIED,
                   "client \"%s\" may not %s: session %llu belongs to another client; use the key that "
                   "opened it, or another key of that name",
                   sender->name, act, (unsigned long long)session);
}

bool authorize_serves(const struct sender *sender, const char *resource)
{
    return sender->key == NULL || grant_has(sender->grant, resource);
}

int authorize_request(const struct ledger *l, const struct sender *sender, const struct wire_message *m,
                      struct tx_error *e)
{
    const struct wire_request request = wire_describe_request(m);
    int rc;

    if (sender->key == NULL)
        return TX_OK;
    if (!wire_is_for_coordinator(m->type))
        return err_set(e, TX_EDENIED, "a coordinator does not accept %s messages", wire_type_name(m->type));
    rc = authorize_command(sender, request.act, request.roles, e);
    if (rc != TX_OK || request.session == NO_SESSION)
        return rc;
    return check_session(l, sender, request.session, request.act, e);
}
