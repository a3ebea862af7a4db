/* diagnose: answers the operator's questions about a service. */
#include <stdio.h>
#include <string.h>

#include "libtx/shared/protocol/question.h"
#include "participant/rm/report.h"
#include "participant/service/service_internal.h"

enum { ORPHANS_NAMED = 5 };

#define JOURNAL_BY_HAND \
    "guide/participant.md, and create commit-BRANCH or rollback-BRANCH in the journal's directory"
#define STORE_BY_HAND "guide/participant.md, and commit or roll them back by hand in the service's store"

static void inspected(struct service_operation *op)
{
    cJSON *o = cJSON_CreateObject();

    cJSON_AddStringToObject(o, "gid", op->branch);
    cJSON_AddBoolToObject(o, "prepared", op->answer == TX_OK && service_lists(op, op->branch));
    rm_report_send(o, "out of memory", op->json_cb, op->arg);
}

void service_rm_inspect(struct rm *rm, const char *gid, rm_json_cb done, void *arg)
{
    service_queue((struct service_rm *)rm, SERVICE_LIST, gid, arg, inspected)->json_cb = done;
}

/* Names the first few listed branches of other groups. */
static void diagnose_orphans(const struct service_operation *op, cJSON *answer)
{
    char gids[ORPHANS_NAMED * (GID_SIZE + 2) + 32] = "";
    size_t n = 0, at = 0;

    for (size_t i = 0; i < op->n_found; i++) {
        const char *gid = op->found[i].gid;
        struct txid id;
        unsigned number;

        if (strncmp(gid, op->group_prefix, strlen(op->group_prefix)) != 0 && gid_parse(gid, &id, &number) &&
            n++ < ORPHANS_NAMED)
            at += (size_t)snprintf(gids + at, sizeof gids - at, "%s%s", at > 0 ? ", " : "", gid);
    }
    if (n > ORPHANS_NAMED)
        snprintf(gids + at, sizeof gids - at, " and %zu more", n - ORPHANS_NAMED);
    rm_report_orphans(answer, gids, op->rm->service->has_journal ? JOURNAL_BY_HAND : STORE_BY_HAND);
}

static void diagnosed(struct service_operation *op)
{
    cJSON *o = cJSON_CreateObject();

    cJSON_AddArrayToObject(o, "findings");
    if (op->rm->service->has_journal)
        cJSON_AddTrueToObject(o, ANSWER_JOURNAL);
    mistakes_add_findings(op->rm, o);
    if (op->answer == TX_OK)
        diagnose_orphans(op, o);
    if (*op->rm->service->obstacle != '\0')
        rm_report_finding(o, "error", "journal", "the service refuses new work", op->rm->service->obstacle);
    rm_report_send(o, "out of memory", op->json_cb, op->arg);
}

void service_rm_diagnose(struct rm *rm, const char *prefix, rm_json_cb done, void *arg)
{
    struct service_operation *op =
        service_queue((struct service_rm *)rm, SERVICE_LIST, GID_PREFIX, arg, diagnosed);

    op->json_cb = done;
    snprintf(op->group_prefix, sizeof op->group_prefix, "%s", prefix);
}

/* Reports the result of a service's self-test. The test calls only list_in_doubt, because the other callbacks
 * need a branch. */
static void tested(struct service_operation *op)
{
    cJSON *o = cJSON_CreateObject(), *check = cJSON_CreateObject();
    bool ok = op->answer == TX_OK;
    char text[64];

    snprintf(text, sizeof text, "%zu branches in doubt", op->n_found);
    cJSON_AddItemToArray(cJSON_AddArrayToObject(o, "checks"), check);
    cJSON_AddStringToObject(check, "check", "list_in_doubt");
    cJSON_AddBoolToObject(check, "ok", ok);
    cJSON_AddStringToObject(check, "text", ok ? text : service_text(op));
    cJSON_AddStringToObject(check, "remedy",
                            ok ? "" : "see the service's own log: it cannot list its branches in doubt");
    rm_report_send(o, "out of memory", op->json_cb, op->arg);
}

void service_rm_check_setup(struct rm *rm, const char *gid, rm_json_cb done, void *arg)
{
    char group[GID_SIZE];

    snprintf(group, sizeof group, "%.*s", GID_GROUP_PREFIX_LEN, gid);
    service_queue((struct service_rm *)rm, SERVICE_LIST, group, arg, tested)->json_cb = done;
}
