/* save: the steps of setup --save. It changes nothing but this machine's folder. */
#include "coordinator/txadmin/group/save.h"

#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "coordinator/txadmin/group/carry.h"
#include "coordinator/txadmin/group/folder.h"
#include "coordinator/txadmin/group/group.h"
#include "coordinator/txadmin/group/keys_file.h"
#include "coordinator/txadmin/group/own.h"
#include "coordinator/txadmin/group/roster.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "libtx/shared/net/server_list.h"

struct saving {
    struct setup setup;
    struct setup_access access;
    struct members members;
    struct machines machines;
    cJSON *lines, *content;
};

static int open_member(struct saving *v, const struct arguments *a, struct tx_error *e)
{
    const struct setup_options *o = &a->setup;
    struct setup *s = &v->setup;

    if (o->group != NULL || o->join != NULL || o->replace || o->n_databases > 0 || o->applications != NULL ||
        o->admin != NULL || o->print_sql || o->listen != NULL || o->peer_listen != NULL ||
        o->agent_listen != NULL)
        return err_set(e, TX_EINVAL,
                       "--save changes nothing. Leave out setup's other options, except --directory");
    if (setup_begin(s, a, e) != TX_OK || setup_open_directory(s, e) != TX_OK ||
        keys_file_load(s, v->lines, e) != TX_OK)
        return e->code;
    if (keys_file_last_machine(v->lines) == 0)
        return err_set(e, TX_EREFUSED, "%s has no member of a group. Run --save after setup --group or --join",
                       s->directory);
    setup_init_access(s, a, TXADMIN_DEFAULT_COORDINATOR, &v->access);
    return setup_read_setting(s, "txagentd.conf", "coordinators", v->access.address, e);
}

/* Returns the number of the newest machine that may run the node and whose name resolves to us, or 0. */
static unsigned find_own_number(const struct saving *v, uint64_t node_id)
{
    unsigned number = 0;
    struct machine one;

    for (const cJSON *line = v->lines->child; line != NULL; line = line->next) {
        if (keys_file_read_machine(line, &one) && machines_may_run(one.number, node_id) &&
            machines_is_own(&one))
            number = one.number;
    }
    return number;
}

/* Sets `number` to the recorded machine that may run the node, or 0. If several may, host names decide. */
static int find_recorded_number(const struct saving *v, uint64_t node_id, unsigned *number, struct tx_error *e)
{
    bool has_several = false;
    struct machine one;

    *number = 0;
    for (const cJSON *line = v->lines->child; line != NULL; line = line->next) {
        if (!keys_file_read_machine(line, &one) || !machines_may_run(one.number, node_id))
            continue;
        if (*number != 0 && *number != one.number)
            has_several = true;
        *number = one.number;
    }
    if (!has_several)
        return TX_OK;
    *number = find_own_number(v, node_id);
    if (*number == 0)
        return err_set(e, TX_EREFUSED,
                       "node %" PRIu64 " fits several machines in the keys file, and none of their names leads "
                       "here. Repair this machine's host name, or save again when the group has a leader",
                       node_id);
    return TX_OK;
}

/* Takes the address from the agent's list if that has the host, because its port may not be the usual one. */
static void find_address(const struct saving *v, struct machine *one)
{
    struct address_list list;
    char host[sizeof one->host];

    machines_format_address(one, MACHINE_CLIENT_PORT, one->address);
    if (address_list_parse(&list, v->access.address, NULL) != TX_OK)
        return;
    for (size_t i = 0; i < list.n; i++) {
        machines_host_of(list.items[i], host);
        if (strcasecmp(host, one->host) == 0)
            machines_format_address(one, machines_port_of(list.items[i]), one->address);
    }
}

/* Without a leader it goes by the keys file, from which setup deletes revoked keys. */
static bool is_retired(const struct saving *v, unsigned number)
{
    struct key_entry entry;
    char name[32];

    if (v->members.keys != NULL)
        return members_is_retired(&v->members, number);
    snprintf(name, sizeof name, "node%u", number);
    for (const cJSON *line = v->lines->child; line != NULL; line = line->next) {
        if (keys_file_read_key(line, &entry) && strcmp(entry.name, name) == 0)
            return false;
    }
    return true;
}

/* Lists this machine and the other members, and then recorded machines that have not joined yet. */
static int list_machines(struct saving *v, struct tx_error *e)
{
    struct machines *m = &v->machines;
    char id[SETUP_TEXT_SIZE] = "1";
    bool has_leader = v->members.nodes != NULL;
    uint64_t node_id;
    unsigned number;

    if (setup_read_setting(&v->setup, "txcoordd.conf", "node_id", id, e) != TX_OK)
        return e->code;
    node_id = strtoul(id, NULL, 10);
    if (has_leader)
        number = members_machine_of(&v->members, node_id);
    else if (find_recorded_number(v, node_id, &number, e) != TX_OK)
        return e->code;
    if (has_leader && number_of(members_find_voter(&v->members, number), "node") != node_id)
        return err_set(
            e, TX_EREFUSED,
            "node %s is no voter of its group. Finish setup --join first, unless this machine was replaced",
            id);
    for (int i = cJSON_GetArraySize(v->lines) - 1; i >= 0; i--) {
        struct machine one;

        if (!keys_file_read_machine(cJSON_GetArrayItem(v->lines, i), &one) ||
            machines_find(m, one.number) != NULL)
            continue;
        find_address(v, &one);
        if (one.number == number)
            m->self = &m->all[m->n];
        else if (is_retired(v, one.number) || m->n + (m->self == NULL) == MACHINE_LIMIT)
            continue;
        m->all[m->n++] = one;
    }
    if (m->self == NULL)
        return err_set(e, TX_EREFUSED,
                       "the keys file does not record this machine. Run setup --group here first");
    members_update_machines(&v->members, m);
    return TX_OK;
}

/* Follows the daemons' settings, because the operator may have rotated their keys. */
static int pack_secrets(const struct setup *s, cJSON *content, struct tx_error *e)
{
    static const char *const sources[FOLDER_KEYS] = {"txcoordd.conf", "txagentd.conf", "ops.key", "app.key"};
    cJSON *secrets = cJSON_AddObjectToObject(content, "secrets");

    for (enum folder_key i = 0; i < FOLDER_KEYS; i++) {
        char path[PATH_MAX + SETUP_TEXT_SIZE] = "", text[IDENTITY_TEXT_SIZE];
        struct identity identity;

        if (i >= FOLDER_OPS && !setup_has_file(s, sources[i]))
            continue;
        if (i >= FOLDER_OPS)
            setup_path(s, sources[i], path);
        else if (setup_read_setting(s, sources[i], "identity", path, e) != TX_OK)
            return e->code;
        if (identity_load(&identity, path, e) != TX_OK)
            return e->code;
        identity_format(&identity, text);
        identity_wipe(&identity);
        cJSON_AddStringToObject(secrets, folder_key_names[i], text);
    }
    return TX_OK;
}

static int write_folder(struct saving *v, struct tx_error *e)
{
    const struct setup *s = &v->setup;

    if (carry_save(s, v->members.resources, v->content, e) != TX_OK || own_pack(s, v->content, e) != TX_OK ||
        pack_secrets(s, v->content, e) != TX_OK)
        return e->code;
    for (enum folder_key i = FOLDER_OPS; i < FOLDER_KEYS; i++) {
        if (json_member(json_member(v->content, "secrets"), folder_key_names[i]) == NULL)
            fprintf(s->progress, "This machine has no %s.key, so its folder has none either\n",
                    folder_key_names[i]);
    }
    roster_pack_keys(&v->machines, &v->members, v->lines, v->content);
    cJSON_AddItemToObject(v->content, "machines", machines_to_json(&v->machines));
    return folder_write(s, v->machines.self->host, v->content, e);
}

static int describe(struct saving *v, struct tx_error *e)
{
    const struct setup *s = &v->setup;

    if (keys_file_load(s, v->lines, e) != TX_OK)
        return e->code;
    if (keys_file_last_machine(v->lines) == 0)
        return err_set(e, TX_EREFUSED,
                       "setup --group did not create the node in %s. Restore it as in operations/recover.md in "
                       "the manual",
                       s->directory);
    if (setup_read_setting(s, "txagentd.conf", "coordinators", v->access.address, e) != TX_OK ||
        list_machines(v, e) != TX_OK || pack_secrets(s, v->content, e) != TX_OK)
        return e->code;
    roster_pack_keys(&v->machines, &v->members, v->lines, v->content);
    return TX_OK;
}

int save_describe(const struct setup *s, struct machines *m, cJSON *content, struct tx_error *e)
{
    struct saving v = {.setup = *s, .lines = cJSON_CreateArray(), .content = content};
    int rc = describe(&v, e);

    *m = v.machines;
    m->self = m->all;
    cJSON_Delete(v.lines);
    return rc;
}

static enum exit_status save(struct saving *v, const struct arguments *a)
{
    enum exit_status status;
    char path[PATH_MAX];
    struct tx_error e;
    cJSON *answer;
    bool is_partial;

    if (open_member(v, a, &e) != TX_OK)
        return setup_failed(a, &e);
    v->access.arguments.json = false;
    status = members_fetch(&v->members, &v->access.arguments);
    is_partial = status == EXIT_SILENCE;
    if (is_partial) {
        members_release(&v->members);
    } else if (status != EXIT_DONE) {
        if (a->json)
            request_print_failure(status == EXIT_DENIED ? TX_EDENIED : TX_EREFUSED);
        return status;
    }
    if (list_machines(v, &e) != TX_OK)
        return setup_failed(a, &e);
    folder_path(&v->setup, v->machines.self->host, path);
    if (is_partial && access(path, F_OK) == 0) {
        complain(
            "without a leader, --save keeps the earlier folder %s. Use that, or move it away and save again",
            path);
        if (a->json)
            request_print_failure(TX_ETIMEOUT);
        return EXIT_SILENCE;
    }
    if (write_folder(v, &e) != TX_OK)
        return setup_failed(a, &e);
    if (is_partial)
        complain("the folder is partial: without a leader, it has no files for the registry's databases. Keep "
                 "any earlier folder, and save again later");
    fprintf(
        v->setup.progress,
        "Saved this machine's folder for setup --join --replace: %s\n"
        "It controls the group and its databases. Move it off this machine, and keep it as a secret.\n"
        "Save it again after you change a password, a key, a database, a setting or the list of machines.\n",
        path);
    if (!a->json)
        return is_partial ? EXIT_FINDINGS : EXIT_DONE;
    answer = cJSON_CreateObject();
    cJSON_AddBoolToObject(answer, "ok", !is_partial);
    cJSON_AddBoolToObject(answer, "partial", is_partial);
    cJSON_AddStringToObject(answer, "folder", path);
    status = request_print_answer(answer);
    return is_partial ? EXIT_FINDINGS : status;
}

enum exit_status group_save(const struct arguments *a)
{
    struct saving v = {.lines = cJSON_CreateArray(), .content = cJSON_CreateObject()};
    enum exit_status status = save(&v, a);

    members_release(&v.members);
    cJSON_Delete(v.lines);
    cJSON_Delete(v.content);
    return status;
}
