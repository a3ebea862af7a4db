/* key: the commands keygen and key, which manage the keys and their roles. */
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "coordinator/txadmin/commands/action.h"
#include "coordinator/txadmin/commands/commands.h"
#include "coordinator/txadmin/key_delivery.h"
#include "coordinator/txadmin/list.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/table.h"
#include "libtx/client/requests/servers.h"
#include "libtx/shared/net/keys.h"
#include "libtx/shared/util/json.h"

#define KEY_COLUMNS "NAME|ROLES|KEY|STATE|>ADDED|>REVOKED|RESOURCES|STATEMENTS"

/* Actions that need no coordinator */

/* Prints the public key. `line` is the complete line for a keys file, or NULL. */
static enum exit_status print_key(const struct arguments *a, const char *key, const char *line)
{
    cJSON *answer;

    if (a->json) {
        answer = cJSON_CreateObject();
        cJSON_AddTrueToObject(answer, "ok");
        cJSON_AddStringToObject(answer, "key", key);
        if (line != NULL)
            cJSON_AddStringToObject(answer, "line", line);
        return request_print_answer(answer);
    }
    if (line != NULL)
        printf("# for a keys file; or at run time: txadmin key add %s %s %s%s%s\n", a->name, a->role, key,
               a->resources != NULL ? " " : "", a->resources != NULL ? a->resources : "");
    printf("%s\n", line != NULL ? line : key);
    return EXIT_DONE;
}

/* Reads NAME ROLE KEY and up to two lists, with the rules of a keys file. A list may be NULL. */
static int read_entry(const char *const field[5], struct key_entry *out, struct tx_error *e)
{
    char line[KEY_LINE_SIZE];
    int n = snprintf(line, sizeof line, "%s %s %s %s %s", field[0], field[1], field[2],
                     field[3] != NULL ? field[3] : "", field[4] != NULL ? field[4] : "");

    if (n < 0 || n >= KEY_LINE_SIZE)
        return err_set(e, TX_EINVAL, "name, role and resources are too long");
    return key_entry_parse(line, out, e);
}

/* Lets only the owner write a keys file that the shell has just created for `keygen >> keys`. With the umask
 * 002 the group could write it, and every program would refuse it. A file with content keeps its mode, because
 * somebody else may have added a key. */
static void protect_new_keys_file(int fd)
{
    struct stat st;

    if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_size == 0 && (st.st_mode & 022) != 0)
        (void)fchmod(fd, st.st_mode & 0755);
}

/* Creates the key file only after it has checked all arguments. */
enum exit_status cmd_keygen(const struct arguments *a)
{
    struct identity identity;
    struct key_entry entry;
    struct tx_error e;
    char key[KEY_TEXT_SIZE], line[KEY_LINE_SIZE];
    const bool whole = a->name != NULL && a->role != NULL;
    int rc = TX_OK;

    if (sodium_init() < 0)
        return request_report_error(a, EXIT_REFUSED,
                                    &(struct tx_error){TX_EIO, "libsodium cannot be used on this machine"});
    if (a->kubernetes != NULL)
        return keygen_kubernetes(a);
    if (a->n_operands == 0) {
        complain("usage: txadmin [OPTION...] keygen FILE, or txadmin keygen --kubernetes NAME");
        return EXIT_USAGE;
    }
    if (!whole && (a->name != NULL || a->role != NULL || a->resources != NULL))
        return request_report_error(
            a, EXIT_USAGE,
            &(struct tx_error){TX_EINVAL, "give --name and --role together to get a line for the keys file"});
    identity_generate(&identity);
    key_format(identity.public_key, key);
    if (whole)
        rc = read_entry((const char *const[]){a->name, a->role, key, a->resources, NULL}, &entry, &e);
    if (rc != TX_OK)
        return request_report_error(a, EXIT_USAGE, &e);
    if (whole)
        key_entry_format(&entry, line, sizeof line);
    rc = identity_write(&identity, a->operands[0], &e);
    identity_wipe(&identity);
    if (rc != TX_OK)
        return request_report_error(a, EXIT_REFUSED, &e);
    if (whole && !a->json)
        protect_new_keys_file(STDOUT_FILENO);
    return print_key(a, key, whole ? line : NULL);
}

static enum exit_status key_show(const struct arguments *a)
{
    struct identity identity;
    struct tx_error e;
    char key[KEY_TEXT_SIZE];
    int rc;

    if (sodium_init() < 0)
        return request_report_error(a, EXIT_REFUSED,
                                    &(struct tx_error){TX_EIO, "libsodium cannot be used on this machine"});
    rc = identity_load(&identity, a->operands[1], &e);
    if (rc != TX_OK)
        return request_report_error(a, EXIT_REFUSED, &e);
    key_format(identity.public_key, key);
    identity_wipe(&identity);
    return print_key(a, key, NULL);
}

/* txadmin key list */

static void add_key_row(struct table *table, const cJSON *k)
{
    bool revoked = json_is_true(k, "revoked");

    table_add(table, json_text(k, "name"));
    table_add(table, or_dash(json_text(k, "roles")));
    table_add(table, json_text(k, "key"));
    table_add(table, revoked ? "revoked" : "active");
    table_add(table, cJSON_HasObjectItem(k, "added_ms") ? age_text(number_of(k, "added_ms")) : "-");
    table_add(table, revoked ? age_text(number_of(k, "revoked_ms")) : "-");
    table_add(table, or_dash(json_text(k, "resources")));
    table_add(table, or_dash(json_text(k, "statements")));
}

static enum exit_status key_list(const struct arguments *a)
{
    static const struct list list = {
        "keys", KEY_COLUMNS, add_key_row,
        "No key is known: the coordinators are insecure, or their keys files are empty."};

    return list_print(a, request_question("keys"), &list);
}

/* txadmin key add, grant and withdraw */

/* Completes "NAME may". */
static void describe_statements(const cJSON *answer, char *out, size_t size)
{
    const char *resources = json_text(answer, "statements");

    snprintf(out, size, *resources != '\0' ? "send statements to %s" : "send no statements through agents",
             resources);
}

static enum exit_status print_change(const struct arguments *a, cJSON *answer, const char *done)
{
    if (!a->json && *json_text(answer, "unregistered") != '\0')
        complain("check these names, because the group has no such resource yet: %s",
                 json_text(answer, "unregistered"));
    return request_print_act(a, answer, done);
}

static enum exit_status key_add(const struct arguments *a)
{
    const char *field[5], *served;
    char statements[KEY_LINE_SIZE / 2] = "", done[KEY_LINE_SIZE];
    struct key_entry entry;
    struct tx_error e;
    enum exit_status status;
    cJSON *question, *answer;

    for (int i = 0; i < 5; i++)
        field[i] = i + 1 < a->n_operands ? a->operands[i + 1] : NULL;
    if (read_entry(field, &entry, &e) != TX_OK)
        return request_report_error(a, EXIT_USAGE, &e);
    question = key_add_question(entry.name, field[1], field[2], entry.grant);
    cJSON_AddStringToObject(question, "statements", entry.statements);
    status = request_ask(a, question, &answer);
    if (status != EXIT_DONE)
        return status;
    served = json_text(answer, "resources");
    if ((entry.roles & ROLE_CLIENT) != 0)
        describe_statements(answer, statements, sizeof statements);
    snprintf(done, sizeof done, "%s now has the role %s%s%s.%s%s%s", entry.name, field[1],
             *served != '\0' ? ", and may serve " : "", served, *statements != '\0' ? " It may " : "",
             statements, *statements != '\0' ? "." : "");
    key_await_delivery(a, answer);
    return print_change(a, answer, done);
}

static enum exit_status change_grant(const struct arguments *a, cJSON *question)
{
    char statements[KEY_LINE_SIZE / 2], done[KEY_LINE_SIZE];
    cJSON *answer;
    enum exit_status status = request_ask(a, question, &answer);

    if (status != EXIT_DONE)
        return status;
    describe_statements(answer, statements, sizeof statements);
    snprintf(done, sizeof done, "%s may now %s.", a->operands[1], statements);
    return print_change(a, answer, done);
}

static enum exit_status key_grant(const struct arguments *a)
{
    return change_grant(a, key_grant_question(a->operands[1], a->operands[2], a->unless_withdrawn));
}

static enum exit_status key_withdraw(const struct arguments *a)
{
    cJSON *question = request_question("key_withdraw");

    cJSON_AddStringToObject(question, "name", a->operands[1]);
    cJSON_AddStringToObject(question, "statements", a->operands[2]);
    return change_grant(a, question);
}

/* txadmin key revoke */

/* Keeps only the keys to revoke: the given key, or all active keys with the given name. */
static void keep_named(cJSON *keys, const char *named, bool is_key)
{
    cJSON *k = keys->child, *next;

    for (; k != NULL; k = next) {
        bool wanted = strcmp(json_text(k, is_key ? "key" : "name"), named) == 0;

        next = k->next;
        if (!wanted || (json_is_true(k, "revoked") && !is_key))
            cJSON_Delete(cJSON_DetachItemViaPointer(keys, k));
    }
}

static enum exit_status revoke_one(const struct arguments *a, const char *key, const char *name)
{
    cJSON *question = request_question("key_revoke");
    char done[KEY_LINE_SIZE];

    cJSON_AddStringToObject(question, "key", key);
    if (a->force)
        cJSON_AddTrueToObject(question, "force");
    snprintf(done, sizeof done, "Revoked: %s%s%s", name, *name != '\0' ? " " : "", key);
    return request_act(a, question, done);
}

static enum exit_status revoke_all(const struct arguments *a, const cJSON *keys)
{
    enum exit_status status = EXIT_DONE;
    const cJSON *k;

    cJSON_ArrayForEach(k, keys)
    {
        if (status == EXIT_DONE)
            status = revoke_one(a, json_text(k, "key"), json_text(k, "name"));
    }
    return status;
}

/* Without --yes, shows the keys to revoke and asks for a confirmation. */
static enum exit_status confirm_revocation(const struct arguments *a, const cJSON *keys)
{
    struct table table;
    const cJSON *k;

    if (a->yes)
        return EXIT_DONE;
    table_init(&table, KEY_COLUMNS);
    cJSON_ArrayForEach(k, keys)
    {
        add_key_row(&table, k);
    }
    table_print(&table);
    return confirm("This permanently refuses all programs with these keys.\nTheir undecided transactions are "
                   "rolled back.");
}

/* Adds a key that the ledger does not know to those to revoke, so that no keys file can add it later. */
static void add_unknown_key(cJSON *keys, const char *key)
{
    cJSON *k = cJSON_CreateObject();

    cJSON_AddStringToObject(k, "key", key);
    cJSON_AddItemToArray(keys, k);
}

static enum exit_status fetch_all(const struct arguments *a, cJSON **answer)
{
    cJSON *question = request_question("keys");
    struct arguments unlimited = *a;
    enum exit_status status;

    unlimited.limit = 0;
    status = list_fetch(&unlimited, question, "keys", answer);
    cJSON_Delete(question);
    return status;
}

static enum exit_status key_revoke(const struct arguments *a)
{
    enum exit_status status = a->yes ? EXIT_DONE : confirm_possible();
    const char *named = a->operands[1];
    uint8_t key[KEY_SIZE];
    bool is_key = key_parse(named, key);
    cJSON *answer, *keys;

    if (status == EXIT_DONE)
        status = fetch_all(a, &answer);
    if (status != EXIT_DONE)
        return status;
    keys = json_member(answer, "keys");
    keep_named(keys, named, is_key);
    if (cJSON_GetArraySize(keys) == 0 && is_key)
        add_unknown_key(keys, named);
    if (cJSON_GetArraySize(keys) == 0)
        status = request_report_error(
            a, EXIT_REFUSED,
            &(struct tx_error){TX_ENOTFOUND, "no active key has this name; see txadmin key list"});
    else
        status = confirm_revocation(a, keys);
    if (status == EXIT_DONE)
        status = revoke_all(a, keys);
    cJSON_Delete(answer);
    return status;
}

enum exit_status cmd_key(const struct arguments *a)
{
    static const struct action actions[] = {
        {"list", "", 1, 1, key_list},
        {"add", " NAME ROLE[,ROLE] KEY [RESOURCES [RESOURCES]]", 4, 6, key_add},
        {"grant", " NAME RESOURCES", 3, 3, key_grant},
        {"withdraw", " NAME RESOURCES", 3, 3, key_withdraw},
        {"revoke", " NAME|KEY", 2, 2, key_revoke},
        {"show", " FILE", 2, 2, key_show},
        {NULL, NULL, 0, 0, NULL},
    };

    return action_run(a, "key", actions);
}
