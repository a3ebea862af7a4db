/* restore: the steps of txadmin restore, in their order. */
#include "coordinator/txadmin/restore/restore.h"

#include <assert.h>
#include <unistd.h>

#include "coordinator/txadmin/group/join.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/restore/finish.h"
#include "coordinator/txadmin/restore/loss.h"
#include "coordinator/txadmin/restore/own_node.h"

enum { SALVAGE_TIMEOUT_MS = 120000 };

struct restoration {
    struct arguments arguments; /* for setup's steps, and without --json */
    struct joining joining;
    struct restore_record record;
    struct survey survey;
    const struct sighting *leader; /* in the survey; NULL: there is none */
    struct ledgers ledgers;
    bool has_acted; /* this run has begun to change the machine */
    cJSON *result;  /* what --json prints */
};

static enum exit_status fail(const struct restoration *r, const struct tx_error *e)
{
    return setup_failed(&r->arguments, e);
}

static const struct sighting *find_own_node(const struct restoration *r)
{
    return survey_find(&r->survey, r->joining.machines.self);
}

/* Looking around */

/* ◆ Of two runs at the same time, at least one sees the other's leader here, before it confirms anything. */
static int give_way(struct restoration *r, struct tx_error *e)
{
    const struct sighting *own = find_own_node(r);
    const struct sighting *rival = own != NULL ? survey_find_rival(&r->survey, own) : NULL;

    if (r->record.step != RESTORE_STARTING || rival == NULL || r->arguments.restore.is_dry_run)
        return TX_OK;
    if (own_node_halt(&r->joining.setup, e) != TX_OK)
        return err_wrap(e, e->code, "%s leads another group, so stop this machine's node at once", rival->name);
    return err_set(e, TX_EREFUSED,
                   "%s belongs to another group that has a leader, and two groups would split each other's "
                   "transactions. This machine's node is stopped. Repeat the command, on one machine at a time",
                   rival->name);
}

static int take_survey(struct restoration *r, struct tx_error *e)
{
    r->leader = NULL;
    if (survey_take(&r->survey, &r->joining.machines, &r->joining.access.arguments, e) != TX_OK ||
        give_way(r, e) != TX_OK)
        return e->code;
    return survey_find_leader(&r->survey, &r->leader, e);
}

/* A restore leaves a group of one node. So a restored group lacks this machine until it joins, while the group
 * from before the loss lists it. */
static bool awaits_this_machine(const struct restoration *r)
{
    const struct sighting *own = find_own_node(r);

    return r->leader != NULL && sighting_generation(r->leader) > r->record.generation &&
           sighting_find_member(r->leader, r->joining.machines.self) == NULL &&
           (own == NULL || !sighting_has_same_log(own, r->leader));
}

/* Starts a stopped node that has data: it may have a log to salvage, or complete a majority. */
static int wake_own_node(struct restoration *r, struct tx_error *e)
{
    const struct joining *j = &r->joining;

    if (find_own_node(r) != NULL || !own_node_has_data(&j->setup) || awaits_this_machine(r))
        return TX_OK;
    if (!j->is_installed)
        return err_set(
            e, TX_EREFUSED,
            "this machine has a node's data, but not its settings. Bring %s back from a file backup, or "
            "else move the data away",
            j->setup.directory);
    if (r->arguments.restore.is_dry_run)
        return err_set(e, TX_EREFUSED,
                       "this machine has a node's data. Start txcoordd, or leave out --dry-run");
    if (own_node_wake(&j->setup, &j->access.arguments, j->machines.self->address, e) != TX_OK)
        return e->code;
    return take_survey(r, e);
}

/* ◆ Notes that the node has started from the ledger, so that no later run restores again. */
static int note_restored(struct restoration *r, struct tx_error *e)
{
    const struct sighting *own = find_own_node(r);

    if (r->record.step != RESTORE_STARTING || own == NULL || !own_node_has_data(&r->joining.setup))
        return TX_OK;
    r->record.generation = sighting_generation(own);
    return restore_record_store(&r->record, &r->joining.setup, RESTORE_LEADING, e);
}

static int look_around(struct restoration *r, struct tx_error *e)
{
    if (take_survey(r, e) != TX_OK || wake_own_node(r, e) != TX_OK)
        return e->code;
    return note_restored(r, e);
}

static int open_machine(struct restoration *r, bool is_json, struct tx_error *e)
{
    struct setup *s = &r->joining.setup;
    char list[SETUP_TEXT_SIZE] = "";

    if (join_open(&r->joining, &r->arguments, e) != TX_OK || restore_record_load(&r->record, s, e) != TX_OK ||
        setup_read_setting(s, "txagentd.conf", "coordinators", list, e) != TX_OK)
        return e->code;
    if (is_json)
        s->progress = stderr;
    if (r->joining.is_installed && address_list_parse(&r->survey.extras, list, e) != TX_OK)
        return err_wrap(e, e->code, "txagentd.conf");
    if (r->arguments.restore.is_dry_run)
        return TX_OK;
    /* ◆ Stop a node that an interrupted run has left restoring. It could otherwise finish and serve while this
     * run prepares a second restore. */
    if (r->record.step == RESTORE_STARTING && !own_node_has_data(s) &&
        setup_stop_daemon(s, "txcoordd", e) != TX_OK)
        return e->code;
    return own_node_tidy(s, e);
}

/* Restoring the first node */

static enum exit_status check_loss(const struct restoration *r)
{
    const struct joining *j = &r->joining;

    if (r->leader == NULL)
        return loss_check(&(struct loss){&j->setup, &j->machines, &r->survey, &r->ledgers, &r->record});
    complain("%s has just become a leader. Repeat this command", r->leader->name);
    return EXIT_REFUSED;
}

static enum exit_status salvage_own_log(struct restoration *r)
{
    struct arguments patient = r->joining.access.arguments;

    if (!r->arguments.timeout_given)
        patient.timeout_ms = SALVAGE_TIMEOUT_MS;
    return ledgers_salvage(&r->ledgers, &patient, r->joining.machines.self);
}

/* Changes nothing. Checks the loss again at the end, because a majority may have come up meanwhile, and because
 * the ledger may know machines that this one's files lack. */
static enum exit_status choose_ledger(struct restoration *r, const struct candidate **newest)
{
    const struct joining *j = &r->joining;
    enum exit_status status;
    struct tx_error e;

    if (ledgers_gather(&r->ledgers, &j->setup, &e) != TX_OK)
        return fail(r, &e);
    status = check_loss(r);
    if (status != EXIT_DONE)
        return status;
    if (find_own_node(r) != NULL)
        status = salvage_own_log(r);
    if (status != EXIT_DONE) {
        complain(
            "the salvage has failed. If the node's data is damaged, stop txcoordd, move the data away, and add "
            "this machine to --lost");
        return status;
    }
    if (ledgers_choose(&r->ledgers, json_text(j->content, "keys"), newest, &e) != TX_OK)
        return fail(r, &e);
    ledgers_add_addresses(*newest, &r->survey);
    return take_survey(r, &e) == TX_OK ? check_loss(r) : fail(r, &e);
}

/* ◆ The salvage is on disk before the data moves. */
static int retire_own_node(struct restoration *r, struct tx_error *e)
{
    const struct setup *s = &r->joining.setup;

    r->has_acted = true;
    restore_record_begin(&r->record);
    if (r->ledgers.live != NULL &&
        ledgers_store_salvage(&r->ledgers, s, r->record.name, r->record.salvage, e) != TX_OK)
        return e->code;
    if (restore_record_store(&r->record, s, RESTORE_RETIRING, e) != TX_OK)
        return e->code;
    return own_node_retire(s, r->record.name, e);
}

/* The last survivor restores the group, because no old node may run beside that. */
static enum exit_status hand_over(struct restoration *r, const struct candidate *newest, const char *survivor)
{
    const struct joining *j = &r->joining;
    FILE *out = j->setup.progress;
    struct tx_error e;

    if (ledgers_store_handover(&r->ledgers, &j->setup, r->record.name, j->machines.self, survivor,
                               r->record.salvage, &e) != TX_OK)
        return fail(r, &e);
    fprintf(out, "\nThe group is not restored yet, because the old node on %s still runs. Copy this there:\n",
            survivor);
    output_put_shell_line(out, "  ", r->record.salvage, "");
    if (strcasecmp(json_text(newest->salvage, "host"), j->machines.self->host) != 0)
        output_put_shell_line(out, "  ", newest->path, "");
    fprintf(
        out,
        "Run txadmin restore there, with the same --lost and the copy. Then repeat it here without --lost.\n");
    return EXIT_FINDINGS;
}

/* Retires the node again after the installation, because a folder may name another data directory. */
static int start_first_node(struct restoration *r, const struct candidate *newest, struct tx_error *e)
{
    const struct setup *s = &r->joining.setup;

    fprintf(s->progress, "Restoring %s, which is the newest ledger\n", newest->origin);
    snprintf(r->record.ledger, sizeof r->record.ledger, "%s", newest->origin);
    cJSON_Delete(r->record.unconfirmed);
    r->record.unconfirmed = ledgers_list_unconfirmed(&r->ledgers, newest);
    if (join_install_first(&r->joining, e) != TX_OK || own_node_retire(s, r->record.name, e) != TX_OK ||
        restore_record_store(&r->record, s, RESTORE_STARTING, e) != TX_OK ||
        own_node_restore(s, &newest->backup, e) != TX_OK || look_around(r, e) != TX_OK)
        return e->code;
    if (r->leader == NULL)
        return err_set(e, TX_EREFUSED,
                       "the restored node does not lead. Find the cause in the log of txcoordd");
    return TX_OK;
}

/* After EXIT_DONE there is a leader, unless this is a dry run. */
static enum exit_status restore_group(struct restoration *r)
{
    const struct candidate *newest = NULL;
    enum exit_status status = choose_ledger(r, &newest);
    const struct sighting *other;
    struct tx_error e;

    if (status != EXIT_DONE)
        return status;
    assert(newest != NULL);
    other = survey_find_other(&r->survey, r->joining.machines.self);
    if (r->arguments.restore.is_dry_run) {
        cJSON_AddStringToObject(r->result, "ledger", newest->origin);
        fprintf(r->joining.setup.progress,
                "The newest ledger here is %s. Without --dry-run, this machine would %s.\n", newest->origin,
                other == NULL ? "restore the group from it" : "leave it to the other survivor");
        return EXIT_DONE;
    }
    if (retire_own_node(r, &e) != TX_OK)
        return fail(r, &e);
    if (other != NULL)
        return hand_over(r, newest, other->name);
    return start_first_node(r, newest, &e) == TX_OK ? EXIT_DONE : fail(r, &e);
}

/* Joining the restored group */

static bool has_begun_to_join(const struct restoration *r)
{
    return r->record.generation != 0 && r->record.generation == sighting_generation(r->leader);
}

static int check_leader(const struct restoration *r, struct tx_error *e)
{
    if (has_begun_to_join(r) || awaits_this_machine(r))
        return TX_OK;
    if (r->record.generation > sighting_generation(r->leader))
        return err_set(
            e, TX_EREFUSED,
            "%s leads the old group, which can split the restored group's transactions. Shut the old "
            "machines down at once",
            r->leader->name);
    return err_set(e, TX_EREFUSED,
                   "the group has a leader on %s, so it needs no restore. To replace a lost machine, run "
                   "txadmin setup --join FOLDER --replace there",
                   r->leader->name);
}

/* An old node would answer look-ups of outcomes from its old log. */
static int check_no_old_node(const struct restoration *r, struct tx_error *e)
{
    for (const struct sighting *node = r->survey.nodes; node < r->survey.nodes + r->survey.n; node++) {
        if (node->machine != r->joining.machines.self && !sighting_has_same_log(node, r->leader))
            return err_set(e, TX_EREFUSED,
                           "%s runs with the data of the old group. Run txadmin restore there, which sets that "
                           "data aside, or shut it down",
                           node->name);
    }
    return TX_OK;
}

static int begin_to_join(struct restoration *r, struct tx_error *e)
{
    const struct setup *s = &r->joining.setup;

    if (has_begun_to_join(r))
        return TX_OK;
    if (own_node_has_data(s))
        complain("warning: the group was restored without this node's log, which may have later decisions");
    /* Go on without a salvage, because the old node must stop in any case, and its data is kept. */
    if (find_own_node(r) != NULL && salvage_own_log(r) != EXIT_DONE)
        r->ledgers.live = NULL;
    if (retire_own_node(r, e) != TX_OK)
        return e->code;
    if (r->ledgers.live != NULL)
        output_put_shell_line(s->progress, "Its log is saved as ", r->record.salvage, "");
    r->record.generation = sighting_generation(r->leader);
    *r->record.ledger = '\0';
    return restore_record_store(&r->record, s, RESTORE_JOINING, e);
}

/* Only the machine that has restored the group confirms that, because only there the operator has named the
 * lost machines. EXIT_FINDINGS: the restore stays unconfirmed. */
static enum exit_status confirm_restore(const struct restoration *r)
{
    if (!json_is_true(json_member(r->leader->status, "ledger"), "restore_unconfirmed"))
        return EXIT_DONE;
    if (r->record.step == RESTORE_LEADING)
        return request_run(&r->joining.access.arguments, request_question("confirm_restore"));
    complain("the restore is not confirmed yet. Repeat txadmin restore without --lost on the machine that has "
             "restored the group, "
             "or run txadmin restore --finish");
    return EXIT_FINDINGS;
}

/* Returns whether all machines are members. */
static bool report_members(struct restoration *r)
{
    const struct joining *j = &r->joining;
    const struct machines *m = &j->machines;
    cJSON *missing = cJSON_AddArrayToObject(r->result, "missing");
    FILE *out = j->setup.progress;

    json_add_number(r->result, "node", j->replacement.node_id);
    cJSON_AddStringToObject(r->result, "ledger", r->record.ledger);
    fprintf(out, "\nThe group is restored%s%s, and can commit. %s is a voter, as node %u.\n",
            *r->record.ledger != '\0' ? " from " : "", r->record.ledger, m->self->host, j->replacement.node_id);
    for (const struct machine *one = m->all; one < m->all + m->n; one++) {
        if (members_find_voter(&j->members, one->number) != NULL)
            continue;
        cJSON_AddItemToArray(missing, cJSON_CreateString(one->host));
        fprintf(out, "Run txadmin restore on %s too, with --folder DIR if it is blank.\n", one->host);
    }
    if (cJSON_GetArraySize(j->members.nodes) == 2)
        fprintf(out, "Until then the group has two voters, so the loss of either stops commits.\n");
    if (r->arguments.restore.folder != NULL && access(r->arguments.restore.folder, F_OK) == 0)
        output_put_shell_line(out, "Delete this copy of the folder, which has secret keys: rm -r -- ",
                              r->arguments.restore.folder, "");
    if (cJSON_GetArraySize(missing) > 0)
        return false;
    fprintf(out, "All %zu machines are members.\n", m->n);
    return true;
}

static enum exit_status finish(struct restoration *r)
{
    const struct joining *j = &r->joining;
    const struct finishing f = {&j->access.arguments, j->setup.progress, 1 + r->survey.n_other_agents,
                                r->record.unconfirmed, r->arguments.restore.lost != NULL};
    enum exit_status status = confirm_restore(r);
    enum restore_step step = r->record.step;
    bool is_complete;
    struct tx_error e;

    if (status == EXIT_DONE)
        status = finish_resolve(&f, r->result);
    if (status != EXIT_DONE && status != EXIT_FINDINGS)
        return status;
    is_complete = report_members(r);
    finish_print_reminders(f.out);
    if (!join_test_successor(j)) {
        complain("correct that, and repeat txadmin restore without --lost. Don't restart an agent that has "
                 "survived while any transaction is left");
        status = EXIT_FINDINGS;
    }
    r->record.is_settled = status == EXIT_DONE;
    if (is_complete && r->record.is_settled)
        step = RESTORE_FINISHED;
    return restore_record_store(&r->record, &j->setup, step, &e) == TX_OK ? status : fail(r, &e);
}

static enum exit_status join_group(struct restoration *r)
{
    enum exit_status status;
    struct tx_error e;

    if (check_leader(r, &e) != TX_OK)
        return fail(r, &e);
    if (r->arguments.restore.is_dry_run) {
        fprintf(r->joining.setup.progress,
                "The group is restored, and %s leads it. Without --dry-run, this machine would %s.\n",
                r->leader->name, has_begun_to_join(r) ? "go on as its member" : "join it");
        return EXIT_DONE;
    }
    r->has_acted = true;
    if (begin_to_join(r, &e) != TX_OK || check_no_old_node(r, &e) != TX_OK)
        return fail(r, &e);
    status = join_take_place(&r->joining, &r->arguments);
    return status == EXIT_DONE ? finish(r) : status;
}

/* The commands */

static enum exit_status restore_machine(struct restoration *r, bool is_json)
{
    enum exit_status status = EXIT_DONE;
    struct tx_error e;

    if (open_machine(r, is_json, &e) != TX_OK || look_around(r, &e) != TX_OK)
        return fail(r, &e);
    if (r->leader == NULL)
        status = restore_group(r);
    return status == EXIT_DONE && r->leader != NULL ? join_group(r) : status;
}

static enum exit_status run_restore(const struct arguments *a, cJSON *result)
{
    struct restoration r = {.arguments = request_for_batch(a), .result = result};
    enum exit_status status;

    r.arguments.setup.join = a->restore.folder;
    r.arguments.setup.replace = true;
    status = restore_machine(&r, a->json);
    if (*r.record.salvage != '\0')
        cJSON_AddStringToObject(result, "salvage", r.record.salvage);
    if (r.has_acted && status != EXIT_DONE && status != EXIT_FINDINGS)
        fputs("The restore is not finished here. Correct the cause, and repeat txadmin restore instead of "
              "setup.\n",
              stderr);
    ledgers_release(&r.ledgers);
    survey_release(&r.survey);
    restore_record_release(&r.record);
    join_release(&r.joining);
    return status;
}

static enum exit_status run_finish(const struct arguments *a, cJSON *result)
{
    const struct arguments group = request_for_batch(a);
    const struct finishing f = {.group = &group, .out = a->json ? stderr : stdout};
    enum exit_status status = finish_ask_operator(a);

    if (status == EXIT_DONE)
        status = request_run(&group, request_question("confirm_restore"));
    if (status == EXIT_DONE)
        status = finish_resolve(&f, result);
    if (status == EXIT_DONE || status == EXIT_FINDINGS)
        finish_print_reminders(f.out);
    return status;
}

static bool has_valid_options(const struct arguments *a)
{
    const struct restore_options *o = &a->restore;

    if (o->only_finishes && (o->lost != NULL || o->folder != NULL || o->is_dry_run ||
                             a->setup.directory != NULL || a->n_operands > 0))
        complain("--finish is for a group that is already restored. Of restore's options it takes only --yes");
    else if (!o->only_finishes && (a->insecure || a->keys != NULL))
        complain(
            "restore takes the keys from this machine's files or its folder. Leave out --insecure and --keys");
    else if (o->lost != NULL && a->n_operands > 0 && (*o->lost == '\0' || strchr(o->lost, '\0')[-1] == ','))
        complain("--lost takes its machines with commas and no blanks, as in --lost m1,m2");
    else
        return true;
    return false;
}

enum exit_status cmd_restore(const struct arguments *a)
{
    cJSON *result = cJSON_CreateObject();
    enum exit_status status = EXIT_USAGE;

    cJSON_AddTrueToObject(result, "ok");
    if (has_valid_options(a))
        status = a->restore.only_finishes ? run_finish(a, result) : run_restore(a, result);
    if (a->json && (status == EXIT_DONE || status == EXIT_FINDINGS))
        (void)request_print_answer(result);
    else
        cJSON_Delete(result);
    return request_end_batch(a, status);
}

enum exit_status cmd_confirm_restore(const struct arguments *a)
{
    enum exit_status status = finish_ask_operator(a);

    if (status != EXIT_DONE)
        return status;
    return request_act(a, request_question("confirm_restore"), "Confirmed: the original group is gone.");
}
