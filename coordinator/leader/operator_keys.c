/* operator_keys: adds and revokes the group's keys. See leader.h. */
#include <string.h>

#include "coordinator/leader/key_guard.h"
#include "coordinator/leader/operator.h"
#include "coordinator/leader/pending.h"
#include "coordinator/leader/readers.h"
#include "coordinator/leader/trust.h"

static int admit_key_change(struct leader *ld, uint64_t now, uint64_t wall, struct tx_error *e)
{
    int rc = operator_admit(ld, now, wall, e);

    if (rc == 0 && trust_busy(ld))
        return err_set(e, TX_EBUSY, "another change of the keys is under way");
    return rc;
}

/* The ledger holds a limited number of keys, and revoked ones stay in it. */
static int room_for_key(const struct leader *ld, struct tx_error *e)
{
    struct ledger_counts c;

    ledger_count(ld->ledger, &c);
    if (c.keys < KEY_LIMIT)
        return 0;
    return err_set(e, TX_EBUSY,
                   "the group knows %d keys, including revoked ones, and that is the limit; let programs with "
                   "the same rights share a key",
                   KEY_LIMIT);
}

static int may_add_key(const struct leader *ld, const struct key_entry *entry, struct tx_error *e)
{
    const struct ledger_key *known = ledger_get_key(ld->ledger, entry->key);

    if (known != NULL && known->revoked)
        return err_set(e, TX_EREFUSED,
                       "this key of %s is permanently revoked: make another one (txadmin keygen)", known->name);
    if (known != NULL)
        return err_set(e, TX_EREFUSED, "this key already exists, as %s", known->name);
    if (!ledger_key_fits(ld->ledger, entry->name, entry->roles, entry->grant))
        return err_set(e, TX_EREFUSED,
                       "the name %s has a key with other roles or resources: choose another name, or revoke "
                       "that key first",
                       entry->name);
    if ((entry->roles & ROLE_COORDINATOR) != 0 && key_guard_count(ld, ROLE_COORDINATOR, NULL) >= NODE_KEY_LIMIT)
        return err_set(e, TX_EBUSY,
                       "%d keys of coordinators are in use, and that is the limit; revoke those of nodes that "
                       "are gone",
                       NODE_KEY_LIMIT);
    return room_for_key(ld, e);
}

/* Returns whether the agent's key exists and may not serve all of these resources yet. */
static bool lacks_resources(const struct leader *ld, const struct key_entry *entry)
{
    const struct ledger_key *known = ledger_get_key(ld->ledger, entry->key);
    char grant[KEY_GRANT_LIMIT + 1];

    return known != NULL && !known->revoked && strcmp(known->name, entry->name) == 0 &&
           known->roles == entry->roles && (known->roles & ROLE_AGENT) != 0 &&
           (grant_join(known->grant, entry->grant, grant, NULL) != TX_OK || strcmp(known->grant, grant) != 0);
}

static int may_grant_key(const struct leader *ld, const struct record *r, const struct key_entry *entry,
                         struct tx_error *e)
{
    char grant[KEY_GRANT_LIMIT + 1];
    int rc = grant_join(ledger_get_key(ld->ledger, entry->key)->grant, entry->grant, grant, e);

    return rc == TX_OK ? readers_check(ld, record_version(r), e) : rc;
}

static void log_key_change(struct leader *ld, struct record *r, const uint8_t key[KEY_SIZE],
                           leader_done_cb done, void *arg)
{
    memcpy(r->key.key, key, KEY_SIZE);
    pending_add_proposal(ld, leader_log(ld, r), done, arg)->changes_keys = true;
}

int leader_add_key(struct leader *ld, uint64_t now, uint64_t wall, const struct key_entry *entry,
                   leader_done_cb done, void *arg, struct tx_error *e)
{
    struct record r = {.type = RECORD_ADD_KEY,
                       .key = {.name = entry->name, .roles = (uint8_t)entry->roles, .grant = entry->grant}};
    int rc = admit_key_change(ld, now, wall, e);

    if (rc == 0 && lacks_resources(ld, entry)) {
        r.type = RECORD_GRANT_KEY;
        rc = may_grant_key(ld, &r, entry, e);
    } else if (rc == 0) {
        rc = may_add_key(ld, entry, e);
    }
    if (rc == 0)
        log_key_change(ld, &r, entry->key, done, arg);
    return rc;
}

static int may_revoke_key(const struct leader *ld, const struct leader_revocation *revocation,
                          struct tx_error *e)
{
    const struct ledger_key *known = ledger_get_key(ld->ledger, revocation->key);

    if (known == NULL)
        return room_for_key(ld, e);
    if (known->revoked)
        return err_set(e, TX_EREFUSED, "this key of %s is revoked already", known->name);
    return key_guard(ld, known, revocation, e);
}

int leader_revoke_key(struct leader *ld, uint64_t now, uint64_t wall,
                      const struct leader_revocation *revocation, leader_done_cb done, void *arg,
                      struct tx_error *e)
{
    struct record r = {.type = RECORD_REVOKE_KEY, .key = {.name = revocation->name}};
    char text[KEY_TEXT_SIZE];
    int rc = admit_key_change(ld, now, wall, e);

    if (rc == 0)
        rc = may_revoke_key(ld, revocation, e);
    if (rc != 0)
        return rc;
    key_format(revocation->key, text);
    if (r.key.name == NULL || *r.key.name == '\0')
        r.key.name = text;
    log_key_change(ld, &r, revocation->key, done, arg);
    return 0;
}
