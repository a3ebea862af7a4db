/* invite: the steps of setup --group, in their order. */
#include "coordinator/txadmin/group/carry.h"
#include "coordinator/txadmin/group/clone.h"
#include "coordinator/txadmin/group/folder.h"
#include "coordinator/txadmin/group/group.h"
#include "coordinator/txadmin/group/place.h"
#include "coordinator/txadmin/group/reach.h"
#include "coordinator/txadmin/group/roster.h"
#include "coordinator/txadmin/group_env.h"
#include "coordinator/txadmin/output.h"

struct invitation {
    struct setup setup;
    struct setup_options options;
    struct machines machines;
    struct place place;
    struct members members;
    struct setup_access access;
};

/* Keeps a reinstalled machine from creating a second group. */
static int refuse_second_group(const struct invitation *v, struct tx_error *e)
{
    const struct machine *running = v->place.was_member ? NULL : members_find_running(&v->machines);

    if (running != NULL)
        return err_set(e, TX_EREFUSED,
                       "%s is in use, so a group may exist. Run setup --group there, and --join here",
                       running->address);
    return TX_OK;
}

/* Makes all checks that need no running node before it changes anything. */
static int create_node(struct invitation *v, const struct arguments *a, struct tx_error *e)
{
    struct setup *s = &v->setup;

    if (setup_begin(s, a, e) != TX_OK || machines_parse(&v->machines, a->setup.group, e) != TX_OK ||
        setup_open_node(s, e) != TX_OK || setup_check_tls(s, e) != TX_OK ||
        clone_check_self(s, &v->machines, e) != TX_OK || setup_read_plan(s, e) != TX_OK ||
        reach_check_own(s, e) != TX_OK || place_plan(&v->place, s, v->machines.self, e) != TX_OK ||
        refuse_second_group(v, e) != TX_OK)
        return e->code;
    strcpy(v->machines.self->address, v->place.address);
    /* Hide the addresses from the steps for a single node, which would not advertise them. */
    v->options = a->setup;
    v->options.listen = v->options.peer_listen = v->options.agent_listen = NULL;
    s->options = &v->options;
    return setup_create_node(s, e);
}

static int start_coordinator(const struct invitation *v, struct tx_error *e)
{
    const struct setup *s = &v->setup;

    if (place_write(&v->place, s, PLACE_CLIENTS, e) != TX_OK ||
        place_write(&v->place, s, PLACE_PEERS, e) != TX_OK)
        return e->code;
    return setup_start_coordinator(s, false, e);
}

static int write_files(struct invitation *v, struct tx_error *e)
{
    struct setup *s = &v->setup;
    cJSON *content;
    int rc;

    if (reach_check_served(s, v->members.resources, e) != TX_OK ||
        setup_read_served(s, s->resources, e) != TX_OK || setup_read_resources(s, e) != TX_OK ||
        place_write(&v->place, s, PLACE_AGENT, e) != TX_OK)
        return e->code;
    content = cJSON_CreateObject();
    rc = carry_pack(s, v->members.resources, content, e);
    if (rc == TX_OK)
        rc = roster_write(s, &v->machines, &v->members, content, e);
    cJSON_Delete(content);
    return rc == TX_OK ? place_write_list(s, &v->machines, e) : rc;
}

static void print_next_steps(const struct invitation *v)
{
    const struct setup *s = &v->setup;
    char path[PATH_MAX], target[2 * MACHINE_ADDRESS_SIZE];
    FILE *f = s->progress;

    place_print_ports(&v->place, s);
    fprintf(f,
            "\nBefore the last machine joins, give applications on further machines %s/keys. Give all\n"
            "applications the addresses in %s/" GROUP_ENV_FILE ". Otherwise they may be unable to start.\n",
            s->directory, s->directory);
    roster_print_former(s, &v->machines, &v->members);
    fprintf(f, "\nCopy each folder to its machine:\n");
    for (const struct machine *one = v->machines.all; one < v->machines.all + v->machines.n; one++) {
        snprintf(target, sizeof target, strchr(one->host, ':') != NULL ? " '[%s]:join'" : " %s:join",
                 one->host);
        if (one != v->machines.self)
            output_put_shell_line(f, "  scp -r ", folder_path(s, one->host, path), target);
    }
    fprintf(f, "Then run there:\n");
    if (s->is_system)
        fprintf(f, "  sudo txadmin setup --join join && rm -r join\n");
    else
        output_put_shell_line(f, "  txadmin setup --directory ", s->directory, " --join join && rm -r join");
    fprintf(
        f,
        "A folder controls the group and its databases, and never expires. Afterwards delete them here too:\n");
    output_put_shell_line(f, s->is_system ? "  sudo rm -r " : "  rm -r ", setup_path(s, FOLDER_PARENT, path),
                          "");
    fprintf(
        f,
        "When the group is complete, run setup --save on each machine, so that one command can replace it.\n");
}

static enum exit_status invite_others(struct invitation *v, const struct arguments *a)
{
    const struct arguments *node = &v->access.arguments;
    enum exit_status status;
    struct tx_error e;

    setup_init_access(&v->setup, a, v->place.address, &v->access);
    status = setup_create_group(&v->setup, node);
    if (status == EXIT_DONE)
        status = members_fetch(&v->members, node);
    if (status != EXIT_DONE)
        return status;
    /* Ask each machine for its number, because the group may know it under another name. */
    for (struct machine *one = v->machines.all; one < v->machines.all + v->machines.n; one++)
        one->number = members_identify(node, one->address, &(bool){false});
    if (write_files(v, &e) != TX_OK)
        return setup_failed(a, &e);
    status = roster_publish(&v->setup, &v->machines, &v->members, node);
    if (status == EXIT_DONE)
        status = setup_start_agent(&v->setup, node);
    if (status != EXIT_DONE)
        return status;
    machines_format_list(&v->machines, v->access.address);
    status = setup_report(&v->setup, node);
    print_next_steps(v);
    members_warn(&v->members, &v->machines, MEMBERS_INVITING);
    return status;
}

enum exit_status group_invite(const struct arguments *a)
{
    struct invitation v = {0};
    enum exit_status status;
    struct tx_error e;

    if (create_node(&v, a, &e) != TX_OK)
        return setup_failed(a, &e);
    if (a->setup.print_sql) {
        fprintf(stderr, "Run these commands. Then run setup --group again, without --database, --applications "
                        "and --print-sql.\n");
        return EXIT_DONE;
    }
    status = start_coordinator(&v, &e) == TX_OK ? invite_others(&v, a) : setup_failed(a, &e);
    if (status != EXIT_DONE && v.place.was_member && !place_has_data(&v.setup))
        complain("this node is empty. If it has lost its data, run setup --save, and --join --replace with "
                 "that folder");
    members_release(&v.members);
    return status;
}
