/* join: the steps of setup --join, with and without --replace.
 *
 * Both install the folder, start the daemons, change the group's voters, and report. add_machine() has the
 * steps for a new machine, and replace_machine() those for a machine that takes a lost one's place. */
#include "coordinator/txadmin/group/join.h"

#include <poll.h>
#include <pwd.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "coordinator/txadmin/form.h"
#include "coordinator/txadmin/group/folder.h"
#include "coordinator/txadmin/group/group.h"
#include "coordinator/txadmin/group/install.h"
#include "coordinator/txadmin/group/restart.h"
#include "coordinator/txadmin/group/save.h"
#include "coordinator/txadmin/group/stale.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "libtx/shared/util/clock.h"

enum { RESOURCE_TEST_MS = 15000, RETEST_PAUSE_MS = 1000 };

/* Steps that both ways share */

static int read_folder(struct joining *j, const struct setup_options *o, struct tx_error *e)
{
    const char *host;

    if (o->join == NULL)
        return err_set(e, TX_EINVAL, "--replace needs --join with this machine's saved folder");
    if (o->group != NULL || o->n_databases > 0 || o->applications != NULL || o->admin != NULL || o->print_sql)
        return err_set(e, TX_EINVAL,
                       "--join takes the machines and databases from its folder. Leave out --group, "
                       "--database, --applications, --admin and --print-sql");
    if (folder_read(o->join, &j->content, e) != TX_OK)
        return e->code;
    host = json_text(j->content, "host");
    if (machines_from_json(&j->machines, json_member(j->content, "machines"),
                           o->replace || folder_is_saved(j->content), e) != TX_OK)
        return err_wrap(e, e->code, "this folder is for %s", host);
    if (strcmp(j->machines.self->host, host) != 0)
        return err_set(e, TX_EINVAL, "this folder is for %s, but this machine is %s. Copy the right one here",
                       host, j->machines.self->host);
    return TX_OK;
}

static void init_access(struct joining *j, const struct arguments *a)
{
    char list[MACHINE_LIST_SIZE];

    setup_init_access(&j->setup, a, machines_format_list(&j->machines, list), &j->access);
}

static enum exit_status start_agent(struct joining *j)
{
    struct tx_error e;

    if (stale_drop_removed(&j->setup, j->content, &j->members, &e) != TX_OK ||
        setup_read_served(&j->setup, j->setup.resources, &e) != TX_OK ||
        setup_read_resources(&j->setup, &e) != TX_OK)
        return setup_failed(&j->access.arguments, &e);
    /* Leave the agent stopped, because it cannot start without a database. serves_all() reports that later. */
    if (*j->setup.resources == '\0')
        return EXIT_DONE;
    j->setup.keeps_agent = j->is_installed || !restart_is_due(&j->setup, "txagentd");
    return setup_start_agent(&j->setup, &j->access.arguments);
}

/* Makes voters of the machines in `list`. This machine must be its first, because enter_group() has tested only
 * the other machines' ports. If a port of this machine is closed, the first step fails, and so the run does not
 * leave a group of two voters behind. */
static enum exit_status complete_group(struct joining *j, const struct arguments *a, const char *list)
{
    struct arguments form = j->access.arguments;
    enum exit_status status;
    cJSON *result = NULL;

    form.timeout_given = a->timeout_given;
    if (cJSON_GetArraySize(j->members.nodes) == 1 && strchr(list, ',') != NULL)
        fprintf(j->setup.progress, "Forming the group. If this is interrupted, run it again: two voters may "
                                   "remain, which survive no loss\n");
    status = form_group(&form, &list, 1, &result);
    cJSON_Delete(result);
    if (status != EXIT_DONE)
        complain("the group is not complete. If no other cause is named above, check that port %d is open "
                 "between all machines, in both "
                 "directions, and run setup again",
                 MACHINE_PEER_PORT);
    return status;
}

/* Tests the other machines' ports, and calls `change_voters` if they are open. Then fetches the members again,
 * for the report. */
static enum exit_status enter_group(struct joining *j, const struct arguments *a, enum members_task task,
                                    enum exit_status (*change_voters)(struct joining *,
                                                                      const struct arguments *))
{
    struct arguments quiet = j->access.arguments;
    enum exit_status status = members_fetch(&j->members, &j->access.arguments);
    struct tx_error e;

    if (status != EXIT_DONE)
        return status;
    if (members_check_ports(&j->members, &j->machines, &quiet, task, j->missing, &e) != TX_OK)
        status = setup_failed(a, &e);
    else
        status = change_voters(j, a);
    quiet.json = false;
    if (members_fetch(&j->members, &quiet) != EXIT_DONE)
        complain("the group may have two voters, which survive no loss. Keep all machines running, and run "
                 "setup again");
    return status;
}

/* Prints the failed checks of the agent `own`, and counts them in *failed. An empty name means all agents.
 * Returns whether the agent has answered. */
static bool print_failed_checks(const cJSON *answer, const char *own, uint64_t *failed)
{
    const cJSON *agent, *check;
    bool has_checks = false;

    cJSON_ArrayForEach(agent, json_member(answer, "agents"))
    {
        if (*own != '\0' && strcmp(json_text(agent, "agent"), own) != 0)
            continue;
        cJSON_ArrayForEach(check, json_member(json_member(agent, "tested"), "checks"))
        {
            has_checks = true;
            if (json_is_true(check, "ok"))
                continue;
            complain("%s, from this machine: %s. Remedy: %s", json_text(answer, "resource"),
                     json_text(check, "text"), json_text(check, "remedy"));
            ++*failed;
        }
    }
    return has_checks;
}

/* Repeats the test until the agent answers, because a new agent may still be connecting to the leader.
 * Returns false if a request fails or the time runs out. */
static bool test_resource(const struct arguments *a, const char *resource, const char *own,
                          const char *next_step, uint64_t *failed)
{
    uint64_t deadline_ms = clock_now_ms() + a->timeout_ms;

    do {
        cJSON *question = request_question("test_resource"), *answer;
        bool has_checks;

        cJSON_AddStringToObject(question, "name", resource);
        if (request_ask(a, question, &answer) != EXIT_DONE)
            return false;
        has_checks = print_failed_checks(answer, own, failed);
        cJSON_Delete(answer);
        if (has_checks)
            return true;
        poll(NULL, 0, RETEST_PAUSE_MS);
    } while (clock_now_ms() < deadline_ms);
    complain("%s: this machine's agent does not answer. Check the log of txagentd%s", resource, next_step);
    return false;
}

/* Tests this machine's agent, because doctor only warns if another agent can still log in. */
static bool serves_all(const struct joining *j)
{
    char names[sizeof j->setup.resources], own[SETUP_TEXT_SIZE] = "";
    struct arguments patient = j->access.arguments;
    struct tx_error ignored;
    bool has_unknown = false;
    uint64_t failed = 0;

    if (*j->setup.resources == '\0') {
        complain(
            "this machine has no database, so its agent has not started. To get the group's, " STALE_REMEDY);
        return false;
    }
    patient.json = false;
    patient.timeout_ms += RESOURCE_TEST_MS;
    setup_read_setting(&j->setup, "txagentd.conf", "name", own, &ignored);
    for (char *rest = strcpy(names, j->setup.resources); rest != NULL;) {
        const char *name = strsep(&rest, ",");

        if (stale_report_unknown(&j->setup, &j->members, name))
            has_unknown = true;
        else if (!test_resource(&patient, name, own, j->is_restoring ? "" : ", restart it, and run setup again",
                                &failed))
            return false;
    }
    if (failed > 0 && j->setup.options->replace && !j->is_installed)
        complain("if the folder has an outdated password or address, " STALE_REMEDY);
    return failed == 0 && !has_unknown;
}

/* Prints doctor's findings and this machine's ports. Returns doctor's status. */
static enum exit_status report_machine(const struct joining *j)
{
    const struct setup *s = &j->setup;
    enum exit_status status = setup_report(s, &j->access.arguments);

    place_print_ports(&j->place, s);
    output_put_shell_line(s->progress, "Only another machine can test that: txadmin --coordinators ",
                          j->place.address, " status");
    return status;
}

/* --join: a new machine */

static int check_any_is_open(const struct machines *m, struct tx_error *e)
{
    char list[MACHINE_LIST_SIZE];

    if (m->n == 1 || members_find_running(m) != NULL)
        return TX_OK;
    return err_set(e, TX_EUNREACHABLE,
                   "no other coordinator accepts a connection. Check that one runs, open these ports for this "
                   "machine, and run setup again: %s",
                   strchr(machines_format_list(m, list), ',') + 1);
}

/* Keeps a node from starting in the place of a voter whose data it lacks. */
static int check_is_no_stand_in(const struct joining *j, struct tx_error *e)
{
    const cJSON *voter = members_find_voter(&j->members, j->machines.self->number);
    unsigned number = (unsigned)number_of(voter, "node");
    char id[SETUP_TEXT_SIZE] = "1";

    if (voter == NULL)
        return TX_OK;
    if (!place_has_data(&j->setup))
        return err_set(e, TX_EREFUSED,
                       "%s is a member as node %u, but this machine lacks its data. Add --replace, with this "
                       "machine's first or saved folder",
                       j->machines.self->host, number);
    if (setup_read_setting(&j->setup, "txcoordd.conf", "node_id", id, e) != TX_OK)
        return e->code;
    if (strtoul(id, NULL, 10) != number)
        return err_set(e, TX_EREFUSED,
                       "node %u has replaced this machine's node %s. Shut this machine down for good", number,
                       id);
    return TX_OK;
}

/* A node would wait for a retired machine for ever, and never join. */
static int check_none_is_retired(const struct joining *j, struct tx_error *e)
{
    const struct machines *m = &j->machines;

    if (members_find_voter(&j->members, m->self->number) != NULL)
        return TX_OK;
    for (const struct machine *one = m->all; one < m->all + m->n; one++) {
        if (members_is_retired(&j->members, one->number) && !members_is_open(one->address))
            return err_set(e, TX_EREFUSED,
                           "this folder is outdated: %s has left the group. Run setup --group on a member, and "
                           "--join here with its folder",
                           one->host);
    }
    return TX_OK;
}

/* Restarts a node that still waits for its group, because it trusts only the keys file that it has read. */
static enum exit_status start_daemons(struct joining *j)
{
    const struct arguments *node = &j->access.arguments;
    enum exit_status status = members_fetch(&j->members, node);
    struct tx_error e;
    bool is_empty;

    if (status != EXIT_DONE) {
        complain(
            "open port %d of the other machines, check that this folder is the newest, and run setup again",
            MACHINE_CLIENT_PORT);
        return status;
    }
    if (check_is_no_stand_in(j, &e) != TX_OK || check_none_is_retired(j, &e) != TX_OK)
        return setup_failed(node, &e);
    members_identify(node, j->place.address, &is_empty);
    if (setup_start_coordinator(&j->setup, is_empty && restart_is_due(&j->setup, "txcoordd"), &e) != TX_OK) {
        status = setup_failed(node, &e);
        if (members_find_voter(&j->members, j->machines.self->number) == NULL)
            complain("if this node was removed from the group, first stop it and empty its data directory");
        return status;
    }
    return start_agent(j);
}

/* Changes nothing until the last machine joins, because a group of two voters survives no loss. */
static enum exit_status add_voters(struct joining *j, const struct arguments *a)
{
    return *j->missing == '\0' ? complete_group(j, a, j->access.address) : EXIT_DONE;
}

static enum exit_status report_newcomer(const struct joining *j)
{
    const struct setup *s = &j->setup;
    const cJSON *voter = members_find_voter(&j->members, j->machines.self->number);
    enum exit_status status = report_machine(j);

    if (*j->missing != '\0')
        fprintf(s->progress, "\nThis machine is ready. The group grows when setup --join has also run on: %s\n",
                j->missing);
    else
        fprintf(s->progress, "\nAll %zu machines are members of the group.\n", j->machines.n);
    fprintf(s->progress,
            "The folder controls the group and its databases. Delete its original, and this copy:\n");
    output_put_shell_line(s->progress, "  rm -r -- ", s->options->join, "");
    fprintf(s->progress, "Then run setup --save on each member, so that one command can replace it.\n");
    if (voter != NULL && !json_is_true(voter, "alive")) {
        complain("the leader does not hear this node. Check port %d, and the log of txcoordd",
                 MACHINE_PEER_PORT);
        return EXIT_FINDINGS;
    }
    return status == EXIT_DONE && !serves_all(j) ? EXIT_FINDINGS : status;
}

static enum exit_status add_machine(struct joining *j, const struct arguments *a)
{
    enum exit_status status;
    struct tx_error e;

    if (install_folder(&j->setup, j->content, &j->machines, 0, &j->place, &e) != TX_OK ||
        check_any_is_open(&j->machines, &e) != TX_OK)
        return setup_failed(a, &e);
    init_access(j, a);
    status = start_daemons(j);
    if (status == EXIT_DONE)
        status = enter_group(j, a, MEMBERS_JOINING, add_voters);
    if (status == EXIT_DONE)
        status = report_newcomer(j);
    members_warn(&j->members, &j->machines, MEMBERS_JOINING);
    return status;
}

/* --join --replace: the successor of a lost machine */

/* Restarts an empty node, which before a restore may still run under its old number. */
static enum exit_status start_successor(struct joining *j)
{
    struct tx_error e;

    if (setup_start_coordinator(&j->setup, !place_has_data(&j->setup), &e) != TX_OK)
        return setup_failed(&j->access.arguments, &e);
    return start_agent(j);
}

/* Lists this machine and the live voters, because another lost machine must not hold up this one. */
static const char *list_successor(const struct joining *j, char out[MACHINE_LIST_SIZE])
{
    const struct machines *m = &j->machines;
    char *end = stpcpy(out, m->self->address);

    for (const struct machine *one = m->all; one < m->all + m->n; one++) {
        if (one != m->self && json_is_true(members_find_voter(&j->members, one->number), "alive"))
            end = stpcpy(stpcpy(end, ","), one->address);
    }
    return out;
}

/* Uses the long timeout, because the leader may still be busy adding the node of an abandoned run. */
static enum exit_status remove_predecessor(const struct joining *j, const struct arguments *a)
{
    struct arguments patient = j->access.arguments;

    if (!a->timeout_given)
        patient.timeout_ms = REQUEST_NODE_CHANGE_MS;
    return replace_remove_predecessor(&j->replacement, &patient);
}

static enum exit_status replace_voter(struct joining *j, const struct arguments *a)
{
    char list[MACHINE_LIST_SIZE];
    enum exit_status status = remove_predecessor(j, a);

    return status == EXIT_DONE ? complete_group(j, a, list_successor(j, list)) : status;
}

/* A folder does not record the key's owner, and a blank machine may not have that user yet. */
static void print_key_owner(const struct setup *s)
{
    const struct passwd *owner;
    char path[PATH_MAX];
    struct stat st;

    if (stat(setup_path(s, "app.key", path), &st) != 0 || (owner = getpwuid(st.st_uid)) == NULL)
        return;
    fprintf(s->progress, "app.key belongs to %s. If an application here runs as another user, give it back:\n",
            owner->pw_name);
    output_put_shell_line(s->progress, "  sudo chown USER ", path, "");
}

static bool is_live_voter(const struct joining *j)
{
    if (json_is_true(members_find_voter(&j->members, j->replacement.node_id), "alive"))
        return true;
    complain("the leader does not list this node as a live voter. Check the log of txcoordd%s",
             j->is_restoring ? "" : ", and run setup again");
    return false;
}

static bool has_working_agent(const struct joining *j)
{
    if (!j->is_installed)
        print_key_owner(&j->setup);
    stale_warn_of_missing(&j->setup, &j->members);
    return serves_all(j);
}

bool join_test_successor(const struct joining *j)
{
    return is_live_voter(j) && has_working_agent(j);
}

static enum exit_status report_successor(const struct joining *j)
{
    enum exit_status status = report_machine(j);

    if (!is_live_voter(j))
        return EXIT_FINDINGS;
    fprintf(j->setup.progress,
            "\n%s is a voter again, as node %u. Keep its saved folder, but delete this copy.\n",
            j->machines.self->host, j->replacement.node_id);
    if (!has_working_agent(j))
        return EXIT_FINDINGS;
    if (status == EXIT_FINDINGS)
        complain("this machine works, but doctor has found the errors above in the group. After a restore, "
                 "\"left by a restore\" and \"heuristic\" are normal");
    return status;
}

static int install_successor(struct joining *j, struct tx_error *e)
{
    char id[16];

    if (!j->is_installed)
        return install_folder(&j->setup, j->content, &j->machines, j->replacement.node_id, &j->place, e);
    snprintf(id, sizeof id, "%u", j->replacement.node_id);
    return setup_write_setting(&j->setup, "txcoordd.conf", "node_id", id, e);
}

int join_install_first(struct joining *j, struct tx_error *e)
{
    if (replace_plan_first(&j->replacement, e) != TX_OK || install_successor(j, e) != TX_OK)
        return e->code;
    init_access(j, j->setup.arguments);
    return TX_OK;
}

enum exit_status join_take_place(struct joining *j, const struct arguments *a)
{
    enum exit_status status = replace_plan(&j->replacement, a);
    struct tx_error e;

    if (status != EXIT_DONE)
        return status;
    if (install_successor(j, &e) != TX_OK)
        return setup_failed(a, &e);
    init_access(j, a);
    status = start_successor(j);
    return status == EXIT_DONE ? enter_group(j, a, MEMBERS_REPLACING, replace_voter) : status;
}

static enum exit_status replace_machine(struct joining *j, const struct arguments *a)
{
    enum exit_status status = join_take_place(j, a);

    if (status == EXIT_DONE)
        status = report_successor(j);
    if (*j->access.address != '\0') /* the folder is installed, so the machines are up to date */
        members_warn(&j->members, &j->machines, MEMBERS_REPLACING);
    return status;
}

/* Opening a machine */

static int begin(struct joining *j, const struct arguments *a, struct tx_error *e)
{
    j->replacement = (struct replacement){.setup = &j->setup, .machines = &j->machines, .members = &j->members};
    if (setup_begin(&j->setup, a, e) != TX_OK)
        return e->code;
    setup_forget_logins();
    return TX_OK;
}

/* Takes this machine's address from its settings, because its name may lead to loopback. */
static int read_installed(struct joining *j, struct tx_error *e)
{
    j->content = cJSON_CreateObject();
    if (save_describe(&j->setup, &j->machines, j->content, e) != TX_OK ||
        place_plan(&j->place, &j->setup, j->machines.self, e) != TX_OK)
        return e->code;
    strcpy(j->machines.self->address, j->place.address);
    return TX_OK;
}

int join_open(struct joining *j, const struct arguments *a, struct tx_error *e)
{
    const struct setup *s = &j->setup;
    char identity[SETUP_TEXT_SIZE] = "";

    j->is_restoring = true;
    if (begin(j, a, e) != TX_OK || setup_open_directory(&j->setup, e) != TX_OK ||
        setup_read_setting(s, "txcoordd.conf", "identity", identity, e) != TX_OK)
        return e->code;
    j->is_installed = *identity != '\0' && setup_has_file(s, "keys");
    if (j->is_installed && read_installed(j, e) != TX_OK)
        return e->code;
    if (!j->is_installed && a->setup.join != NULL && read_folder(j, &a->setup, e) != TX_OK)
        return e->code;
    if (j->content == NULL)
        return err_set(e, TX_EINVAL,
                       "this machine is blank. Copy its folder from setup --save here, and name that with "
                       "--folder DIR");
    j->replacement.content = j->content;
    init_access(j, a);
    return replace_open_credentials(&j->replacement, a, e);
}

void join_release(struct joining *j)
{
    members_release(&j->members);
    cJSON_Delete(j->content);
}

/* The command */

static enum exit_status join(struct joining *j, const struct arguments *a)
{
    struct tx_error e;

    if (begin(j, a, &e) != TX_OK || read_folder(j, &a->setup, &e) != TX_OK ||
        setup_open_directory(&j->setup, &e) != TX_OK)
        return setup_failed(a, &e);
    j->replacement.content = j->content;
    return a->setup.replace ? replace_machine(j, a) : add_machine(j, a);
}

enum exit_status group_join(const struct arguments *a)
{
    struct joining j = {0};
    enum exit_status status = join(&j, a);

    join_release(&j);
    return status;
}
