/* clone: compares the machines' numbers, and this machine with its line in the keys file. */
#include "coordinator/txadmin/group/clone.h"

#include "coordinator/txadmin/group/keys_file.h"
#include "coordinator/txadmin/group/members.h"

static int refuse(const struct setup *s, const char *one, const char *other, struct tx_error *e)
{
    return err_set(e, TX_EREFUSED,
                   "%.50s and %.50s are copies of one machine, and could elect two leaders. On the newer one, "
                   "%s. Then run setup --group on a member",
                   one, other,
                   s->is_system ? "purge and reinstall the packages"
                                : "stop the daemons and delete the directory");
}

/* Returns whether the list has the original's name, unless a join folder gives that name another number. */
static bool is_listed(const struct machines *m, const struct machine *original)
{
    for (const struct machine *one = m->all; one < m->all + m->n; one++) {
        if (strcasecmp(one->host, original->host) == 0)
            return one->number == 0 || one->number == original->number;
    }
    return false;
}

/* Whether an earlier run has accepted this machine with this number. Other lines then have its former names. */
static bool is_recorded_here(const cJSON *lines, unsigned number)
{
    struct machine one;

    for (const cJSON *line = lines->child; line != NULL; line = line->next) {
        if (keys_file_read_machine(line, &one) && one.number == number && machines_is_own(&one))
            return true;
    }
    return false;
}

/* Returns the id of the node at the machine's address, or 0 if no node of this group answers. */
static unsigned ask_node_id(const struct setup *s, struct machine *former)
{
    struct setup_access access;
    bool is_empty;

    setup_init_access(s, s->arguments, machines_format_address(former, MACHINE_CLIENT_PORT, former->address),
                      &access);
    return members_identify(&access.arguments, former->address, &is_empty);
}

/* Returns whether `original` still exists elsewhere. If so, this machine is a clone of it. */
static bool has_original(const struct setup *s, const struct machines *m, const cJSON *lines,
                         struct machine *original)
{
    unsigned node_id = ask_node_id(s, original);

    if (node_id != 0)
        return machines_may_run(original->number, node_id);
    return is_listed(m, original) && !is_recorded_here(lines, original->number);
}

int clone_check_self(const struct setup *s, const struct machines *m, struct tx_error *e)
{
    cJSON *lines = cJSON_CreateArray();
    int rc = keys_file_load(s, lines, e);

    for (const cJSON *line = lines->child; rc == TX_OK && line != NULL; line = line->next) {
        struct machine original;
        char key_file[32];

        if (!keys_file_read_machine(line, &original))
            continue;
        snprintf(key_file, sizeof key_file, "node%u.key", original.number);
        if (setup_has_file(s, key_file) && !machines_is_own(&original) && has_original(s, m, lines, &original))
            rc = refuse(s, original.host, m->self->host, e);
    }
    cJSON_Delete(lines);
    return rc;
}

int clone_check_numbers(const struct setup *s, const struct machines *m, struct tx_error *e)
{
    for (const struct machine *one = m->all; one < m->all + m->n; one++) {
        for (const struct machine *other = m->all; other < one; other++) {
            if (one->number != 0 && other->number == one->number)
                return refuse(s, other->host, one->host, e);
        }
    }
    return TX_OK;
}
