/* loss: checks the machines that --lost names against the survey's answers. */
#include "coordinator/txadmin/restore/loss.h"

#include "coordinator/txadmin/output.h"

#define SEPARATORS ", \t\r\n"

typedef bool machine_test(const struct loss *l, const struct machine *one);

static bool is_named_lost(const struct loss *l, const struct machine *one)
{
    const char *list = l->setup->arguments->restore.lost;

    while (list != NULL && *list != '\0') {
        size_t n = strcspn(list, SEPARATORS);

        if (n == strlen(one->host) && strncasecmp(list, one->host, n) == 0)
            return true;
        list += n + strspn(list + n, SEPARATORS);
    }
    return false;
}

static bool is_running(const struct loss *l, const struct machine *one)
{
    return survey_find(l->survey, one) != NULL;
}

static bool is_survivor(const struct loss *l, const struct machine *one)
{
    const struct restore_record *r = l->record;
    bool is_unfinished = r->step == RESTORE_RETIRING || r->step == RESTORE_STARTING;
    bool has_retired = ledgers_have_handover(l->ledgers, one, l->machines->self) ||
                       (one == l->machines->self && is_unfinished && *r->salvage != '\0');

    return is_running(l, one) || (has_retired && !is_named_lost(l, one));
}

static bool is_missing(const struct loss *l, const struct machine *one)
{
    return !is_survivor(l, one);
}

static bool is_unexplained(const struct loss *l, const struct machine *one)
{
    return !is_survivor(l, one) && !is_named_lost(l, one);
}

static bool is_wrongly_named(const struct loss *l, const struct machine *one)
{
    return is_running(l, one) && is_named_lost(l, one);
}

/* Only the operator can look at another machine's files, and says with --yes that this is done. */
static bool may_have_files(const struct loss *l, const struct machine *one)
{
    return one != l->machines->self && is_missing(l, one) && l->survey->is_up[one - l->machines->all] &&
           !l->setup->arguments->yes;
}

static bool may_have_data(const struct loss *l, const struct machine *one)
{
    return may_have_files(l, one) && !l->survey->is_empty[one - l->machines->all];
}

/* Writes the hosts that pass the test, in the order of their numbers, and counts them. */
static size_t list_hosts(const struct loss *l, machine_test *test, char out[MACHINE_LIST_SIZE])
{
    const struct machine *chosen[MACHINE_LIMIT];
    char *end = strcpy(out, "");
    size_t n = 0;

    for (const struct machine *one = l->machines->all; one < l->machines->all + l->machines->n; one++) {
        size_t at = n;

        if (!test(l, one))
            continue;
        for (n++; at > 0 && chosen[at - 1]->number > one->number; at--)
            chosen[at] = chosen[at - 1];
        chosen[at] = one;
    }
    for (size_t i = 0; i < n; i++)
        end = stpcpy(stpcpy(end, i > 0 ? "," : ""), chosen[i]->host);
    return n;
}

/* A restored group that all machines have joined is an ordinary group, which can lose its majority again.
 * But while the operator must still repeat the command, a repeated --lost does not confirm a new loss. */
static bool would_restore_twice(const struct loss *l)
{
    const struct sighting *own = survey_find(l->survey, l->machines->self);

    if (l->record->step != RESTORE_LEADING && l->record->step != RESTORE_JOINING)
        return false;
    return !l->record->is_settled || own == NULL ||
           (size_t)cJSON_GetArraySize(json_member(own->status, "nodes")) < l->machines->n;
}

enum exit_status loss_check(const struct loss *l)
{
    char hosts[MACHINE_LIST_SIZE], missing[MACHINE_LIST_SIZE], path[PATH_MAX];
    const struct sighting *other = survey_find_other(l->survey, l->machines->self);

    list_hosts(l, is_missing, missing);
    if (would_restore_twice(l))
        complain("the group is already restored, but has no leader now. A second restore would lose its "
                 "decisions, so start or reconnect the machines that have joined it. If they are lost too, "
                 "make sure that they stay off, and delete %s",
                 setup_path(l->setup, RESTORE_RECORD_FILE, path));
    else if (2 * list_hosts(l, is_survivor, hosts) > l->machines->n)
        complain("%s still have their data, which is a majority. Run txadmin doctor to learn why they have no "
                 "leader. A node whose data is damaged or an old copy counts as lost once you have stopped it "
                 "and moved its data away",
                 hosts);
    else if (list_hosts(l, is_wrongly_named, hosts) > 0)
        complain("--lost names %s, but a node answers there with its data. Leave a survivor out of --lost. If "
                 "its data is an old copy, stop its txcoordd and move the data away",
                 hosts);
    else if (other != NULL && !is_survivor(l, l->machines->self))
        complain("%s has survived, and its log may be newer than any backup. Run txadmin restore there first",
                 other->name);
    else if (list_hosts(l, may_have_data, hosts) > 0)
        complain(
            "%s is up, but its node is not, and may have its data. Start txcoordd there, or name the salvage "
            "that it has told you to copy here. If its data is lost, add --yes, and name a copy of its "
            "/var/backups/assent/assent.backup if that exists",
            hosts);
    else if (list_hosts(l, is_unexplained, hosts) > 0)
        complain("no leader answers, and no node has data on %s. If such a node can be started, or has already "
                 "restored the group, start it. If it has told you to copy a salvage here, name that file. "
                 "Otherwise make sure that the lost machines stay off for good, because two groups would "
                 "split each other's transactions. Then confirm that with --lost %s",
                 hosts, missing);
    else if (other == NULL && !ledgers_have_named_backup(l->ledgers) &&
             list_hosts(l, may_have_files, hosts) > 0)
        complain("%s is up, and may have a newer backup than this machine's ledger. Copy "
                 "/var/backups/assent/assent.backup from each such machine, and name the copies. If there is "
                 "none, add --yes",
                 hosts);
    else
        return EXIT_DONE;
    return EXIT_REFUSED;
}
