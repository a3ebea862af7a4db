/* ledger_keys: the group's keys in the ledger.
 *
 * A key is added once and revoked once. In between, an agent's key may get more resources, and a client's
 * grant may change. A revoked key stays in the ledger, so that no keys file can bring it back. ledger.c ends
 * the sessions of a revoked key.
 */
#include <stdlib.h>
#include <string.h>

#include "coordinator/ledger/ledger_table.h"

/* The table */

struct known_key *ledger_find_key(const struct ledger *l, const uint8_t key[KEY_SIZE])
{
    struct known_key *e;

    HASH_FIND(hh, l->keys, key, KEY_SIZE, e);
    return e;
}

struct known_key *ledger_put_key(struct ledger *l, const struct ledger_key *k)
{
    size_t name_size = strlen(k->name) + 1, grant_size = strlen(k->grant) + 1;
    size_t room = (k->roles & ROLE_AGENT) != 0 ? KEY_GRANT_LIMIT + 1 : grant_size;
    struct known_key *e = calloc(1, sizeof *e + name_size + room);

    if (e == NULL)
        return NULL;
    e->k = *k;
    e->k.name = memcpy(e->text, k->name, name_size);
    e->k.grant = memcpy(e->text + name_size, k->grant, grant_size);
    HASH_ADD(hh, l->keys, k.key, KEY_SIZE, e);
    if (e->hh.tbl == NULL) {
        free(e);
        return NULL;
    }
    return e;
}

void ledger_remove_key(struct ledger *l, struct known_key *e)
{
    HASH_DELETE(hh, l->keys, e);
    free(e);
}

/* Adding, extending and revoking keys */

/* The version rises with every change. That must also be true after a restore, when the log begins at index 1
 * again (see ledger_adopt()). */
static void keys_changed(struct ledger *l, uint64_t index)
{
    l->keys_version = l->keys_version < index ? index : l->keys_version + 1;
}

/* Gives a new key the grant of its name. Of revoked keys it takes only the withdrawals. */
static void inherit_grant(const struct ledger *l, struct ledger_key *k)
{
    const struct ledger_key *active = ledger_get_named_key(l, k->name);

    if (active != NULL) {
        k->statements = active->statements;
        return;
    }
    for (const struct known_key *e = l->keys; e != NULL; e = e->hh.next) {
        if (*e->k.statements.withdrawn != '\0' && strcmp(e->k.name, k->name) == 0)
            statement_grant_note_withdrawn(&k->statements, e->k.statements.withdrawn);
    }
}

int ledger_add_key(struct ledger *l, uint64_t index, const struct record *r)
{
    struct ledger_key k = {
        .name = r->key.name, .grant = r->key.grant, .roles = r->key.roles, .added_ms = r->at_ms};

    if (ledger_find_key(l, r->key.key) != NULL || HASH_COUNT(l->keys) >= KEY_LIMIT ||
        !ledger_key_fits(l, k.name, k.roles, k.grant))
        return 0;
    inherit_grant(l, &k);
    memcpy(k.key, r->key.key, KEY_SIZE);
    if (ledger_put_key(l, &k) == NULL)
        return TX_ENOMEM;
    keys_changed(l, index);
    return 0;
}

/* Returns false if nothing changes: the key has all these resources already, or the list would be too long. */
static bool grant_more(struct known_key *e, const char *more)
{
    char grant[KEY_GRANT_LIMIT + 1];

    if (e->k.revoked || (e->k.roles & ROLE_AGENT) == 0 || grant_join(e->k.grant, more, grant, NULL) != TX_OK ||
        strcmp(e->k.grant, grant) == 0)
        return false;
    strcpy(e->text + strlen(e->k.name) + 1, grant);
    return true;
}

void ledger_grant_key(struct ledger *l, uint64_t index, const struct record *r)
{
    const struct known_key *known = ledger_find_key(l, r->key.key);
    bool changed = false;

    if (known == NULL || known->k.revoked)
        return;
    for (struct known_key *e = l->keys; e != NULL; e = e->hh.next) {
        if (strcmp(e->k.name, known->k.name) == 0)
            changed = grant_more(e, r->key.grant) || changed;
    }
    if (changed)
        keys_changed(l, index);
}

void ledger_change_statement_grant(struct ledger *l, uint64_t index, const struct record *r)
{
    const struct ledger_key *known = ledger_get_key(l, r->key.key);
    struct statement_grant changed;

    if (known == NULL || known->revoked || (known->roles & ROLE_CLIENT) == 0)
        return;
    changed = known->statements;
    if (statement_grant_change(&changed, (enum grant_change)r->key.change, r->key.grant, NULL) != TX_OK ||
        statement_grant_equal(&changed, &known->statements))
        return;
    for (struct known_key *e = l->keys; e != NULL; e = e->hh.next) {
        if (!e->k.revoked && strcmp(e->k.name, known->name) == 0)
            e->k.statements = changed;
    }
    keys_changed(l, index);
}

int ledger_revoke_key(struct ledger *l, uint64_t index, const struct record *r)
{
    struct ledger_key k = {.name = r->key.name, .grant = "", .revoked = true, .revoked_ms = r->at_ms};
    struct known_key *e = ledger_find_key(l, r->key.key);

    if (e != NULL ? e->k.revoked : HASH_COUNT(l->keys) >= KEY_LIMIT)
        return 0;
    if (e != NULL) {
        e->k.revoked = true;
        e->k.revoked_ms = r->at_ms;
    } else {
        memcpy(k.key, r->key.key, KEY_SIZE);
        if (ledger_put_key(l, &k) == NULL)
            return TX_ENOMEM;
    }
    keys_changed(l, index);
    return 0;
}

/* Looking up keys */

const struct ledger_key *ledger_get_key(const struct ledger *l, const uint8_t key[KEY_SIZE])
{
    const struct known_key *e = ledger_find_key(l, key);

    return e == NULL ? NULL : &e->k;
}

void ledger_each_key(const struct ledger *l, bool (*f)(void *arg, const struct ledger_key *k), void *arg)
{
    for (const struct known_key *e = l->keys; e != NULL; e = e->hh.next) {
        if (!f(arg, &e->k))
            return;
    }
}

uint64_t ledger_keys_version(const struct ledger *l)
{
    return l->keys_version;
}

const struct ledger_key *ledger_get_named_key(const struct ledger *l, const char *name)
{
    for (const struct known_key *e = l->keys; e != NULL; e = e->hh.next) {
        if (!e->k.revoked && strcmp(e->k.name, name) == 0)
            return &e->k;
    }
    return NULL;
}

bool ledger_key_fits(const struct ledger *l, const char *name, unsigned roles, const char *grant)
{
    const struct ledger_key *k = ledger_get_named_key(l, name);

    return k == NULL || (k->roles == roles && strcmp(k->grant, grant) == 0);
}

bool ledger_session_owned(const struct session *s)
{
    static const uint8_t nobody[KEY_SIZE];

    return memcmp(s->owner, nobody, KEY_SIZE) != 0;
}
