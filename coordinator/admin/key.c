/* key: the commands that list, add and revoke keys, and change their grants. The coordinator has only the
 * public half of a key. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/admin/commands.h"
#include "coordinator/leader/operator/transient.h"

enum {
    UNTOLD_NAMED = 10, /* programs that the answer to key_untold names */
};

/* keys: {limit, after} -> one page of keys, in the order in which they were added */

struct key_walk {
    struct admin_list list;
    const char *after; /* the page starts after this key; NULL once the walk has passed it */
    uint64_t wall;
};

static uint64_t age(uint64_t wall, uint64_t then)
{
    return wall > then ? wall - then : 0;
}

/* Timestamps below this are not wall-clock times: version 0.1.0 stored the machine's uptime for a key from a
 * keys file. The age of such a key is unknown. */
static const uint64_t first_wall_ms = 1000000000000; /* in the year 2001 */

static cJSON *key_json(const struct ledger_key *k, const char *text, uint64_t wall)
{
    char roles[ROLES_TEXT_SIZE];
    cJSON *o = cJSON_CreateObject();

    roles_format(k->roles, roles);
    cJSON_AddStringToObject(o, "name", k->name);
    cJSON_AddStringToObject(o, "roles", roles);
    cJSON_AddStringToObject(o, "key", text);
    cJSON_AddStringToObject(o, "resources", k->grant);
    cJSON_AddStringToObject(o, "statements", k->statements.allowed);
    cJSON_AddBoolToObject(o, "revoked", k->revoked);
    if (k->added_ms >= first_wall_ms)
        json_add_number(o, "added_ms", age(wall, k->added_ms));
    if (k->revoked_ms != 0)
        json_add_number(o, "revoked_ms", age(wall, k->revoked_ms));
    return o;
}

static bool add_key(void *arg, const struct ledger_key *k)
{
    struct key_walk *w = arg;
    char text[KEY_TEXT_SIZE];

    key_format(k->key, text);
    if (w->after == NULL)
        return admin_list_add(&w->list, admin_list_full(&w->list) ? NULL : key_json(k, text, w->wall), text);
    if (strcmp(text, w->after) == 0)
        w->after = NULL;
    return true;
}

int admin_keys(struct admin_request *rq, struct tx_error *e)
{
    struct key_walk w = {.after = json_string(rq->question, "after"), .wall = rq->wall};

    admin_list_init(&w.list, rq);
    ledger_each_key(leader_ledger(rq->with->leader), add_key, &w);
    return admin_list_end(&w.list, rq->answer, "keys", e);
}

/* key_add: {name, roles, key, resources, statements} -> the same, with all resources that the key now has.
 * For a coordinator's key also "keys_version", which the command key_untold takes. */

static int add_answer_text(struct admin_request *rq, const char *name, const char *value, struct tx_error *e)
{
    if (cJSON_AddStringToObject(rq->answer, name, value) == NULL)
        return err_set(e, TX_ENOMEM, "no memory for the answer");
    return TX_OK;
}

/* Reads the new key from the question. Parses it as a line of a keys file, so that the same rules apply. */
static int read_entry(const struct admin_request *rq, struct key_entry *entry, struct tx_error *e)
{
    const char *name, *roles, *key, *grant = json_text(rq->question, "resources");
    const char *statements = json_text(rq->question, "statements");
    char line[KEY_LINE_SIZE];
    int rc = admin_request_string(rq, "name", &name, e), n;

    if (rc == TX_OK)
        rc = admin_request_string(rq, "roles", &roles, e);
    if (rc == TX_OK)
        rc = admin_request_string(rq, "key", &key, e);
    if (rc != TX_OK)
        return rc;
    if (strpbrk(name, " \t\r\n#") != NULL || strpbrk(roles, " \t\r\n#") != NULL ||
        strpbrk(key, " \t\r\n#") != NULL || strpbrk(grant, " \t\r\n#") != NULL ||
        strpbrk(statements, " \t\r\n#") != NULL)
        return err_set(e, TX_EINVAL, "name, roles, key and resources must have no blanks");
    n = snprintf(line, sizeof line, "%s %s %s %s %s", name, roles, key, grant, statements);
    if (n < 0 || (size_t)n >= sizeof line)
        return err_set(e, TX_EINVAL, "name, roles, key and resources are too long for a key");
    return key_entry_parse(line, entry, e);
}

/* Adds the grant as "statements", and its names that the registry lacks as "unregistered". A grant may precede
 * its resource, so those are no error. */
static void describe_grant(struct admin_request *rq, const char *allowed)
{
    char copy[KEY_GRANT_LIMIT + 1], *rest = strcpy(copy, allowed), missing[KEY_GRANT_LIMIT + 1] = "",
                                    *end = missing;

    for (const char *name = strsep(&rest, ","); name != NULL; name = strsep(&rest, ",")) {
        if (wire_name_valid(name) && ledger_get_resource(leader_ledger(rq->with->leader), name) == NULL)
            end = stpcpy(stpcpy(end, end > missing ? "," : ""), name);
    }
    cJSON_AddStringToObject(rq->answer, "statements", allowed);
    cJSON_AddStringToObject(rq->answer, "unregistered", missing);
}

static void describe_added_key(struct admin_request *rq, const struct ledger_key *k)
{
    cJSON_ReplaceItemInObjectCaseSensitive(rq->answer, "resources", cJSON_CreateString(k->grant));
    describe_grant(rq, k->statements.allowed);
    if ((k->roles & ROLE_COORDINATOR) != 0)
        json_add_number(rq->answer, "keys_version", ledger_keys_version(leader_ledger(rq->with->leader)));
}

/* Checks in the ledger that the key was added. A concurrent change of the keys may have prevented that. */
static void on_key_added(void *arg, int rc, enum verdict decision)
{
    struct admin_request *rq = arg;
    const struct key_entry *entry = rq->state;
    const struct ledger_key *k = ledger_get_key(leader_ledger(rq->with->leader), entry->key);

    (void)decision;
    if (rc == TX_OK && (k == NULL || k->revoked || strcmp(k->name, entry->name) != 0))
        err_set(&rq->error, TX_EREFUSED, "somebody else changed the keys meanwhile; see txadmin key list");
    else if (rc == TX_OK)
        describe_added_key(rq, k);
    admin_act_end(rq, rc);
}

/* Like admin_act_begin(). TX_EBUSY may also mean that the group has too many keys, which no retry can change.
 */
static int key_change_begin(struct admin_request *rq, int rc)
{
    rq->is_final = rc == TX_EBUSY && !transient_keys_are_busy(rq->with->leader);
    return admin_act_begin(rq, rc);
}

int admin_key_add(struct admin_request *rq, struct tx_error *e)
{
    struct key_entry entry;
    char text[KEY_TEXT_SIZE], roles[ROLES_TEXT_SIZE];
    int rc = read_entry(rq, &entry, e);

    if (rc != TX_OK)
        return rc;
    key_format(entry.key, text);
    roles_format(entry.roles, roles);
    admin_audit_add(rq, "public", text);
    admin_audit_add(rq, "roles", roles);
    if (*entry.grant != '\0')
        admin_audit_add(rq, "resources", entry.grant);
    if (*entry.statements != '\0')
        admin_audit_add(rq, "statements", entry.statements);
    rc = admin_act_describe(rq, "key_add", "name", entry.name, e);
    if (rc == TX_OK)
        rc = add_answer_text(rq, "roles", roles, e);
    if (rc == TX_OK)
        rc = add_answer_text(rq, "key", text, e);
    if (rc == TX_OK)
        rc = add_answer_text(rq, "resources", entry.grant, e);
    if (rc == TX_OK)
        rc = admin_keep_state(rq, &entry, sizeof entry, e);
    if (rc == TX_OK)
        rc = leader_add_key(rq->with->leader, rq->now, rq->wall, &entry, on_key_added, rq, e);
    rq->is_in_effect = rc == TX_EREFUSED && leader_has_key(rq->with->leader, &entry);
    if (rq->is_in_effect)
        describe_added_key(rq, ledger_get_key(leader_ledger(rq->with->leader), entry.key));
    return key_change_begin(rq, rc);
}

/* key_grant: {name, statements, unless_withdrawn}, and key_withdraw: {name, statements} -> name, and in
 * "statements" all resources to which its keys may now send statements */

static const char *find_grant(const struct admin_request *rq)
{
    const char *name = rq->state;
    const struct ledger_key *k = ledger_get_named_key(leader_ledger(rq->with->leader), name);

    return k != NULL ? k->statements.allowed : "";
}

static void on_grant_changed(void *arg, int rc, enum verdict decision)
{
    (void)decision;
    describe_grant(arg, find_grant(arg));
    admin_act_end(arg, rc);
}

static int change_grant(struct admin_request *rq, const char *command, enum grant_change change,
                        struct tx_error *e)
{
    const char *name, *resources = json_text(rq->question, "statements");
    int rc = admin_request_string(rq, "name", &name, e);

    if (rc != TX_OK)
        return rc;
    if (*resources == '\0')
        return err_set(e, TX_EINVAL, "name the resources, with commas, or *");
    if (grant_check(resources, e) != TX_OK)
        return TX_EINVAL;
    admin_audit_add(rq, "statements", resources);
    rc = admin_act_describe(rq, command, "name", name, e);
    if (rc == TX_OK)
        rc = admin_keep_state(rq, name, strlen(name) + 1, e);
    if (rc == TX_OK)
        rc = leader_change_grant(rq->with->leader, rq->now, rq->wall, name, change, resources, on_grant_changed,
                                 rq, e);
    /* Let setup and the chart go on if an operator has revoked the key that they made. */
    if (rc == TX_ENOTFOUND && change == GRANT_OFFER) {
        *e = (struct tx_error){0};
        describe_grant(rq, "");
        return TX_OK;
    }
    rq->is_in_effect = rc == TX_EREFUSED && change == GRANT_WITHDRAW && strcmp(find_grant(rq), "*") != 0;
    if (rq->is_in_effect)
        describe_grant(rq, find_grant(rq));
    return admin_act_begin(rq, rc);
}

int admin_key_grant(struct admin_request *rq, struct tx_error *e)
{
    return change_grant(rq, "key_grant",
                        json_is_true(rq->question, "unless_withdrawn") ? GRANT_OFFER : GRANT_ADD, e);
}

int admin_key_withdraw(struct admin_request *rq, struct tx_error *e)
{
    return change_grant(rq, "key_withdraw", GRANT_WITHDRAW, e);
}

/* key_untold: {version} -> untold, some. "untold" counts the sessions and agents that have not received this
 * version of the keys. "some" names the first few, as {session, name} or {agent}. */

struct untold {
    cJSON *some;
    uint64_t n;
};

static void add_untold(void *arg, const struct leader_stale_peer *u)
{
    struct untold *untold = arg;
    cJSON *o;

    if (untold->n++ >= UNTOLD_NAMED)
        return;
    o = cJSON_CreateObject();
    if (u->session != 0)
        json_add_number(o, "session", u->session);
    cJSON_AddStringToObject(o, u->session != 0 ? "name" : "agent", u->name);
    cJSON_AddItemToArray(untold->some, o);
}

int admin_key_untold(struct admin_request *rq, struct tx_error *e)
{
    struct untold untold = {.some = cJSON_AddArrayToObject(rq->answer, "some")};

    if (untold.some == NULL)
        return err_set(e, TX_ENOMEM, "no memory for the answer");
    leader_each_stale_peer(rq->with->leader, rq->now, admin_request_number(rq, "version", 0), add_untold,
                           &untold);
    json_add_number(rq->answer, "untold", untold.n);
    return TX_OK;
}

/* key_revoke: {key, name (if the key was never added), force} -> key, name */

static int read_revocation(const struct admin_request *rq, uint8_t key[KEY_SIZE],
                           struct leader_revocation *revocation, struct tx_error *e)
{
    const struct ledger_key *known;
    const char *text;
    int rc = admin_request_string(rq, "key", &text, e);

    if (rc != TX_OK)
        return rc;
    if (!key_parse(text, key))
        return err_set(e, TX_EINVAL, "\"%.80s\" is not a public key", text);
    known = ledger_get_key(leader_ledger(rq->with->leader), key);
    revocation->key = key;
    revocation->name = known != NULL ? known->name : json_string(rq->question, "name");
    revocation->force = json_is_true(rq->question, "force");
    if (revocation->name != NULL && !wire_name_valid(revocation->name))
        return err_set(e, TX_EINVAL, "\"%.80s\" is not a valid name; use 1 to %d of a-z A-Z 0-9 _ . -",
                       revocation->name, NAME_LIMIT);
    return TX_OK;
}

int admin_key_revoke(struct admin_request *rq, struct tx_error *e)
{
    struct leader_live_node live_nodes[PEER_NODES];
    struct leader_revocation revocation = {.asker = rq->asker.known ? rq->asker.key : NULL,
                                           .live_nodes = live_nodes,
                                           .n_live_nodes = group_live_nodes(rq->with->group, live_nodes)};
    const struct ledger_key *known;
    uint8_t key[KEY_SIZE];
    char text[KEY_TEXT_SIZE];
    int rc = read_revocation(rq, key, &revocation, e);

    if (rc != TX_OK)
        return rc;
    key_format(key, text);
    if (revocation.name != NULL)
        admin_audit_add(rq, "of", revocation.name);
    if (revocation.force)
        admin_audit_add(rq, "force", "yes");
    rc = admin_act_describe(rq, "key_revoke", "key", text, e);
    if (rc == TX_OK)
        rc = add_answer_text(rq, "name", revocation.name != NULL ? revocation.name : "", e);
    if (rc == TX_OK)
        rc = leader_revoke_key(rq->with->leader, rq->now, rq->wall, &revocation, admin_act_done, rq, e);
    known = ledger_get_key(leader_ledger(rq->with->leader), key);
    rq->is_in_effect = rc == TX_EREFUSED && known != NULL && known->revoked;
    return key_change_begin(rq, rc);
}
