/* place: chooses and writes this machine's addresses. */
#include "coordinator/txadmin/group/place.h"

#include <errno.h>
#include <unistd.h>

#include "coordinator/txadmin/group/keys_file.h"
#include "coordinator/txadmin/group/members.h"
#include "coordinator/txadmin/group_env.h"
#include "coordinator/txadmin/local_node.h"
#include "coordinator/wal/meta.h"
#include "libtx/shared/net/address.h"

static const struct port {
    const char *file, *listen, *advertise, *callers;
    unsigned number;
} ports[PLACE_PORTS] = {
    {"txcoordd.conf", "listen", "advertise", "applications and the group's machines", MACHINE_CLIENT_PORT},
    {"txcoordd.conf", "peer_listen", "peer_advertise", "the group's machines", MACHINE_PEER_PORT},
    {"txagentd.conf", "listen", "advertise", "applications and the group's machines", MACHINE_AGENT_PORT},
};

static const char *advertised(const struct place *p, enum place_port i)
{
    return *p->advertise[i] != '\0' ? p->advertise[i] : p->listen[i];
}

/* Listens on all addresses by default. That keeps local programs working, and the host's own name may lead to
 * loopback. `option` may be NULL. */
static int plan_port(struct place *p, const struct setup *s, const struct machine *self, enum place_port i,
                     const char *option, struct tx_error *e)
{
    const struct port *port = &ports[i];
    char *listen = p->listen[i], *advertise = p->advertise[i], derived[MACHINE_ADDRESS_SIZE];

    if (setup_read_setting(s, port->file, port->listen, listen, e) != TX_OK ||
        setup_read_setting(s, port->file, port->advertise, advertise, e) != TX_OK ||
        (option != NULL && setup_check_text("an address", option, e) != TX_OK))
        return e->code;
    if (i == PLACE_PEERS)
        p->was_member = *listen != '\0' && setup_has_file(s, "keys") && !setup_is_group_planned(s);
    machines_format_address(self, machines_port_of(listen), derived);
    if (option != NULL)
        snprintf(listen, SETUP_TEXT_SIZE, "%s", option);
    if (*listen == '\0')
        snprintf(listen, SETUP_TEXT_SIZE, "tcp://%s:%u", self->needs_ipv6 ? "[::]" : "*", port->number);
    if (security_is_local(listen) && (*advertise == '\0' || option != NULL))
        return err_set(e, TX_EINVAL,
                       "other machines cannot reach %s, and setup keeps an address that you chose. Set %s = "
                       "tcp://*:%u in %s/%s",
                       listen, port->listen,
                       machines_port_of(listen) != 0 ? machines_port_of(listen) : port->number, s->directory,
                       port->file);
    if (machines_port_of(listen) != 0 &&
        (strcmp(advertise, derived) == 0 || (*advertise == '\0' && local_node_is_wildcard(listen))))
        machines_format_address(self, machines_port_of(listen), advertise);
    return address_check(&(struct address){port->listen, strcmp(listen, "none") != 0 ? listen : NULL,
                                           port->advertise, *advertise != '\0' ? advertise : NULL},
                         e);
}

/* Fails if a daemon advertises the name that an earlier run gave this machine. The group may depend on it. */
static int refuse_new_name(const struct place *p, const struct setup *s, const struct machine *self,
                           struct tx_error *e)
{
    cJSON *lines = cJSON_CreateArray();
    int rc = keys_file_load(s, lines, e);

    for (const cJSON *line = lines->child; rc == TX_OK && line != NULL; line = line->next) {
        struct machine old;

        if (!keys_file_read_machine(line, &old) || strcasecmp(old.host, self->host) == 0)
            continue;
        for (int i = 0; i < PLACE_PORTS; i++) {
            if (strcmp(machines_format_address(&old, machines_port_of(p->listen[i]), old.address),
                       p->advertise[i]) == 0)
                rc = err_set(
                    e, TX_EINVAL,
                    "this machine was set up as %s. Use that name in --group. If it is a copy of that machine, "
                    "reinstall it. If it was only renamed, first delete advertise and peer_advertise in "
                    "txcoordd.conf and txagentd.conf",
                    old.host);
        }
    }
    cJSON_Delete(lines);
    return rc;
}

int place_plan(struct place *p, const struct setup *s, const struct machine *self, struct tx_error *e)
{
    *p = (struct place){0};
    if (plan_port(p, s, self, PLACE_CLIENTS, s->options->listen, e) != TX_OK ||
        plan_port(p, s, self, PLACE_PEERS, s->options->peer_listen, e) != TX_OK ||
        plan_port(p, s, self, PLACE_AGENT, s->options->agent_listen, e) != TX_OK)
        return e->code;
    snprintf(p->address, sizeof p->address, "%.*s", ADDRESS_LIMIT, advertised(p, PLACE_CLIENTS));
    return refuse_new_name(p, s, self, e);
}

static int change_setting(const struct setup *s, enum place_port i, const char *key, const char *value,
                          struct tx_error *e)
{
    char old[SETUP_TEXT_SIZE] = "";
    int rc = setup_read_setting(s, ports[i].file, key, old, e);

    if (rc != TX_OK || strcmp(old, value) == 0)
        return rc;
    if (i != PLACE_AGENT)
        rc = setup_demand_restart(s, e);
    return rc == TX_OK ? setup_write_setting(s, ports[i].file, key, value, e) : rc;
}

int place_write(const struct place *p, const struct setup *s, enum place_port port, struct tx_error *e)
{
    int rc = change_setting(s, port, ports[port].listen, p->listen[port], e);

    return rc == TX_OK ? change_setting(s, port, ports[port].advertise, p->advertise[port], e) : rc;
}

/* Asks at the listening address, because the advertised one may lead to this machine's predecessor. */
static bool is_running_in_group(const struct setup *s)
{
    char listen[SETUP_TEXT_SIZE] = TXADMIN_DEFAULT_COORDINATOR;
    struct setup_access node;
    struct tx_error ignored;
    bool is_empty;

    setup_read_setting(s, "txcoordd.conf", "listen", listen, &ignored);
    if (local_node_is_wildcard(listen))
        snprintf(listen, sizeof listen, "tcp://127.0.0.1:%u", machines_port_of(listen));
    setup_init_access(s, s->arguments, listen, &node);
    return members_identify(&node.arguments, listen, &is_empty) != 0 && !is_empty;
}

/* Looks into every directory that the unit names, because a stopped node cannot be asked. */
static bool has_data_in_unit_paths(void)
{
    const char *const show[] = {"systemctl", "show", "--property=ExecStart,BindPaths,ReadWritePaths",
                                "txcoordd", NULL};
    FILE *f = setup_capture_program(show, NULL);
    char directory[1024], path[sizeof directory + sizeof WAL_META_NAME];
    bool has_data = false;

    if (f == NULL)
        return false;
    while (!has_data && fscanf(f, "%*[^/]%1023[^: \n]", directory) == 1) {
        snprintf(path, sizeof path, "%s/" WAL_META_NAME, directory);
        has_data = access(path, F_OK) == 0;
    }
    fclose(f);
    return has_data;
}

int place_find_data(const struct setup *s, char directory[SETUP_TEXT_SIZE], struct tx_error *e)
{
    strcpy(directory, "/var/lib/assent");
    if (!s->is_system)
        snprintf(directory, SETUP_TEXT_SIZE, "%s/data", s->directory);
    if (setup_read_setting(s, "txcoordd.conf", "data_dir", directory, e) != TX_OK)
        return e->code;
    if (*directory != '/')
        return err_set(e, TX_EINVAL, "data_dir is %s. Make it an absolute path in %s/txcoordd.conf", directory,
                       s->directory);
    for (size_t n = strlen(directory); n > 1 && directory[n - 1] == '/'; n--)
        directory[n - 1] = '\0';
    return TX_OK;
}

bool place_has_data(const struct setup *s)
{
    char directory[SETUP_TEXT_SIZE], path[SETUP_TEXT_SIZE + sizeof WAL_META_NAME];
    struct tx_error ignored;

    if (place_find_data(s, directory, &ignored) != TX_OK)
        return true;
    snprintf(path, sizeof path, "%s/" WAL_META_NAME, directory);
    if (access(path, F_OK) == 0 || errno != ENOENT)
        return true;
    /* Check the unit's paths and ask the node, because a flag or a mount can put the data elsewhere. */
    return (s->is_system && has_data_in_unit_paths()) || is_running_in_group(s);
}

int place_write_list(const struct setup *s, const struct machines *m, struct tx_error *e)
{
    char list[MACHINE_LIST_SIZE], text[2 * MACHINE_LIST_SIZE];

    if (strpbrk(machines_format_list(m, list), "'\"\n") != NULL)
        return err_set(e, TX_EINVAL, "the coordinators' addresses must not contain quotes: %s", list);
    /* Quote only for a shell's sake, because env(1) and Docker's --env-file keep the quotes. */
    snprintf(text, sizeof text,
             strpbrk(list, " \t#$&();<>\\`|~") != NULL ? GROUP_ENV_VARIABLE "='%s'\n"
                                                       : GROUP_ENV_VARIABLE "=%s\n",
             list);
    if (setup_write_group_env(s, text, e) != TX_OK)
        return e->code;
    return setup_write_setting(s, "txagentd.conf", "coordinators", list, e);
}

void place_print_ports(const struct place *p, const struct setup *s)
{
    fprintf(s->progress,
            "\nThis machine now listens on these addresses. Let your firewall admit their callers:\n");
    for (enum place_port i = 0; i < PLACE_PORTS; i++) {
        if (machines_port_of(p->listen[i]) != 0)
            fprintf(s->progress, "  %s, advertised as %s: %s\n", p->listen[i], advertised(p, i),
                    ports[i].callers);
    }
}
