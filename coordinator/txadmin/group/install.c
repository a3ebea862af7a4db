/* install: writes the files of a machine that joins.
 *
 * The coordinator's key comes first, and shows a later run that it may go on. peer_listen comes before the
 * identity, because a node that could start without it would create a group of its own. The keys file comes
 * last, and marks the installation as complete. */
#include "coordinator/txadmin/group/install.h"

#include <stdlib.h>

#include "coordinator/txadmin/group/carry.h"
#include "coordinator/txadmin/group/clone.h"
#include "coordinator/txadmin/group/folder.h"
#include "coordinator/txadmin/group/keys_file.h"
#include "coordinator/txadmin/group/own.h"

struct installation {
    const struct setup *s;
    const cJSON *content, *secrets;
    struct machines *machines;
    cJSON *own_lines, *new_lines; /* this machine's keys file, and the folder's */
    bool has_joined;              /* an earlier run was complete */
    bool is_renumbered;           /* --replace changes the node_id in the settings */
    bool keeps_settings;          /* they are newer than the folder of --replace */
    char node_id[16], node_key[32];
};

static bool shares_a_coordinator(const struct installation *in)
{
    struct key_entry entry;
    const cJSON *line;

    cJSON_ArrayForEach(line, in->own_lines)
    {
        if (keys_file_read_key(line, &entry) && (entry.roles & ROLE_COORDINATOR) != 0 &&
            keys_file_has(in->new_lines, entry.key))
            return true;
    }
    return false;
}

static const char *key_file_name(const struct installation *in, enum folder_key which)
{
    static const char *const names[FOLDER_KEYS] = {NULL, "agent.key", "ops.key", "app.key"};

    return which == FOLDER_NODE ? in->node_key : names[which];
}

static bool has_foreign_key(const struct installation *in)
{
    char path[PATH_MAX], text[KEY_TEXT_SIZE];
    struct tx_error ignored;
    uint8_t key[KEY_SIZE];

    for (enum folder_key i = 0; i < FOLDER_KEYS; i++) {
        const char *name = key_file_name(in, i);

        if (setup_has_file(in->s, name) &&
            (setup_read_public_key(setup_path(in->s, name, path), text, &ignored) != TX_OK ||
             !key_parse(text, key) ||
             (!keys_file_has(in->new_lines, key) &&
              strstr(json_text(in->secrets, folder_key_names[i]), text) == NULL)))
            return true;
    }
    return false;
}

/* An application's machine has only the keys file, so that alone does not show a node. */
static int check_directory(struct installation *in, struct tx_error *e)
{
    char id[SETUP_TEXT_SIZE] = "1", identity[SETUP_TEXT_SIZE] = "";
    const struct setup *s = in->s;
    bool is_foreign = setup_has_file(s, "keys") && !shares_a_coordinator(in);
    const char *sign;

    if (setup_read_setting(s, "txcoordd.conf", "node_id", id, e) != TX_OK ||
        setup_read_setting(s, "txcoordd.conf", "identity", identity, e) != TX_OK ||
        setup_find_configuration(s, (const char *const[]){"identity", "insecure", NULL}, &sign, e) != TX_OK)
        return e->code;
    in->has_joined = *identity != '\0' && setup_has_file(s, "keys");
    in->is_renumbered = s->options->replace && strcmp(id, in->node_id) != 0;
    in->keeps_settings = s->options->replace && in->has_joined && carry_is_outdated(s, in->content);
    if (in->has_joined)
        is_foreign = is_foreign || !machines_may_run(in->machines->self->number, strtoul(id, NULL, 10));
    else
        is_foreign = is_foreign || has_foreign_key(in) || (sign != NULL && !setup_has_file(s, in->node_key));
    if (is_foreign)
        return err_set(e, TX_EREFUSED,
                       "%s belongs to another installation or node, so setup leaves it alone. If you no longer "
                       "need that one, %s first",
                       s->directory,
                       s->is_system ? "purge and reinstall the packages" : "stop it and delete the directory");
    if (!in->has_joined && folder_is_saved(in->content) && !s->options->replace)
        return err_set(
            e, TX_EREFUSED,
            "a member has saved this folder. To take its place on this blank machine, add --replace");
    if (!in->has_joined && in->secrets == NULL)
        return err_set(e, TX_EREFUSED,
                       "this folder has no secret keys. Use this machine's saved folder with --replace. For "
                       "new keys, run on a member: txadmin node remove (if node list shows this machine), "
                       "txadmin key revoke node%u, and setup --group",
                       in->machines->self->number);
    return TX_OK;
}

static int write_secrets(const struct installation *in, struct tx_error *e)
{
    const struct setup *s = in->s;
    const struct setup_owner owners[FOLDER_KEYS] = {s->coordinator, s->agent, s->person, s->person};
    int rc = TX_OK;

    for (enum folder_key i = 0; rc == TX_OK && i < FOLDER_KEYS; i++) {
        const char *text = json_string(in->secrets, folder_key_names[i]);

        if (text == NULL && i >= FOLDER_OPS && folder_is_saved(in->content))
            continue;
        if (text == NULL)
            rc = err_set(e, TX_EINVAL, "the folder lacks the key %s. Copy it again", key_file_name(in, i));
        else if (!setup_has_file(s, key_file_name(in, i)))
            rc = setup_write_file(s, key_file_name(in, i), text, 0600, owners[i], e);
    }
    return rc;
}

/* Names the agent, because machines from one image may have the same host name. A replacement always gets a new
 * agent name, so that the old agent cannot displace it by returning. Writes node_id last, because that setting
 * tells a repeated setup that this step is done. */
static int begin_node(const struct installation *in, struct tx_error *e)
{
    const struct setup *s = in->s;
    char name[SETUP_TEXT_SIZE];

    snprintf(name, sizeof name, "agent%s", in->node_id);
    if (!in->has_joined && (write_secrets(in, e) != TX_OK || setup_make_points_directory(s, e) != TX_OK))
        return e->code;
    if (!in->keeps_settings && own_unpack(s, in->content, e) != TX_OK)
        return e->code;
    if (!s->options->replace && setup_read_setting(s, "txagentd.conf", "name", name, e) != TX_OK)
        return e->code;
    if (setup_write_setting(s, "txagentd.conf", "name", name, e) != TX_OK)
        return e->code;
    return setup_write_setting(s, "txcoordd.conf", "node_id", in->node_id, e);
}

/* A machine that has joined keeps its own file's comments. */
static int write_keys_file(const struct installation *in, struct tx_error *e)
{
    cJSON *lines = in->has_joined ? in->own_lines : in->new_lines;

    keys_file_merge(lines, in->has_joined ? in->new_lines : in->own_lines);
    keys_file_update(lines, json_member(in->content, "revoked"), in->machines);
    return keys_file_store(in->s, lines, e);
}

static int plan_addresses(const struct installation *in, struct place *place, struct tx_error *e)
{
    struct machine *self = in->machines->self;

    if (place_plan(place, in->s, self, e) != TX_OK)
        return e->code;
    if (machines_port_of(place->address) != machines_port_of(self->address))
        return err_set(e, TX_EINVAL,
                       "the others expect this coordinator at %s, not at %s. Use that port, or see "
                       "\"Create a group by hand\" in operations/install.md in the manual",
                       self->address, place->address);
    /* Use the node's own address. The machine's name may resolve to loopback, which the node may not use. */
    strcpy(self->address, place->address);
    return TX_OK;
}

static int write_node(const struct installation *in, struct place *place, struct tx_error *e)
{
    const struct setup *s = in->s;
    int rc = in->has_joined && !in->is_renumbered ? TX_OK : begin_node(in, e);

    if (rc == TX_OK && !in->keeps_settings)
        rc = carry_unpack(s, in->content, in->has_joined && !in->is_renumbered, e);
    if (rc == TX_OK) /* again, because the folder may have brought "listen = none" */
        rc = plan_addresses(in, place, e);
    for (enum place_port i = 0; rc == TX_OK && i < PLACE_PORTS; i++)
        rc = place_write(place, s, i, e);
    if (rc == TX_OK)
        rc = place_write_list(s, in->machines, e);
    if (rc == TX_OK)
        rc = setup_configure_paths(s, in->node_key, e);
    return rc == TX_OK ? write_keys_file(in, e) : rc;
}

/* The caller must release `in`, even after a failure. */
static int examine(struct installation *in, const struct setup *s, const cJSON *content, struct machines *m,
                   unsigned node_id, struct tx_error *e)
{
    *in = (struct installation){.s = s,
                                .content = content,
                                .secrets = json_member(content, "secrets"),
                                .machines = m,
                                .own_lines = cJSON_CreateArray(),
                                .new_lines = cJSON_CreateArray()};
    snprintf(in->node_id, sizeof in->node_id, "%u", node_id != 0 ? node_id : m->self->number);
    snprintf(in->node_key, sizeof in->node_key, "node%u.key", m->self->number);
    keys_file_split(json_text(content, "keys"), in->new_lines);
    if (keys_file_load(s, in->own_lines, e) != TX_OK || clone_check_self(s, m, e) != TX_OK)
        return e->code;
    return check_directory(in, e);
}

static void release(struct installation *in)
{
    cJSON_Delete(in->own_lines);
    cJSON_Delete(in->new_lines);
}

int install_check(const struct setup *s, const cJSON *content, struct machines *m, struct tx_error *e)
{
    struct installation in;
    int rc = examine(&in, s, content, m, 0, e);

    release(&in);
    return rc;
}

int install_folder(const struct setup *s, cJSON *content, struct machines *m, unsigned node_id,
                   struct place *place, struct tx_error *e)
{
    struct installation in;
    int rc = examine(&in, s, content, m, node_id, e);

    if (rc == TX_OK && !folder_is_saved(content)) /* a saved folder brings its own addresses */
        rc = plan_addresses(&in, place, e);
    if (rc == TX_OK && !in.keeps_settings)
        rc = carry_adapt(s, content, e);
    if (rc == TX_OK)
        rc = write_node(&in, place, e);
    release(&in);
    return rc;
}
