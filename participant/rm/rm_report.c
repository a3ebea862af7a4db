/* rm_report: see rm_report.h. */
#include "participant/rm/rm_report.h"

#include <stdio.h>
#include <string.h>

enum { REPORT_TEXT_SIZE = 2048 };

void rm_report_send(cJSON *answer, const char *error, rm_json_cb done, void *arg)
{
    char *json = cJSON_PrintUnformatted(answer);

    done(arg, json, json == NULL ? error : NULL);
    cJSON_free(json);
    cJSON_Delete(answer);
}

/* Appends an empty object to the array `name`, and creates that array if necessary. */
static cJSON *report_add_entry(cJSON *answer, const char *name)
{
    cJSON *list = cJSON_GetObjectItem(answer, name), *entry;

    if (list == NULL)
        list = cJSON_AddArrayToObject(answer, name);
    entry = list != NULL ? cJSON_CreateObject() : NULL;
    cJSON_AddItemToArray(list, entry);
    return entry;
}

static void report_add_texts(cJSON *entry, const char *text, const char *remedy)
{
    cJSON_AddStringToObject(entry, "text", text);
    if (remedy == NULL)
        cJSON_AddNullToObject(entry, "remedy");
    else
        cJSON_AddStringToObject(entry, "remedy", remedy);
}

void rm_report_finding(cJSON *answer, const char *level, const char *check, const char *text,
                       const char *remedy)
{
    cJSON *entry = report_add_entry(answer, "findings");

    cJSON_AddStringToObject(entry, "level", level);
    cJSON_AddStringToObject(entry, "check", check);
    report_add_texts(entry, text, remedy);
}

void rm_report_unreachable(cJSON *answer, const char *why)
{
    rm_report_finding(
        answer, "error", "connection", why,
        "start the server, or correct its settings (txadmin resource alter, or the agent's --resource)");
}

void rm_report_old_branches(cJSON *answer, const char *gids, const char *cleanup)
{
    char text[REPORT_TEXT_SIZE], remedy[TEXT_LIMIT + 1];

    if (*gids == '\0') {
        rm_report_finding(answer, "ok", "in doubt", "nothing has been prepared for more than an hour", NULL);
        return;
    }
    snprintf(text, sizeof text, "prepared for more than an hour: %s", gids);
    snprintf(remedy, sizeof remedy,
             "they hold locks and hold up %s; run txadmin show <transaction> to see what they wait for",
             cleanup);
    rm_report_finding(answer, "warning", "in doubt", text, remedy);
}

void rm_report_orphans(cJSON *answer, const char *gids, const char *by_hand)
{
    char text[REPORT_TEXT_SIZE], remedy[TEXT_LIMIT + 1];

    if (*gids == '\0') {
        rm_report_finding(answer, "ok", "orphans", "no branches of other coordinator groups", NULL);
        return;
    }
    snprintf(text, sizeof text, "prepared by another coordinator group: %s", gids);
    snprintf(remedy, sizeof remedy,
             "this group does not finish them. If the coordinator's data directory was lost, see backup.md. "
             "If that group is gone for good, see %s",
             by_hand);
    rm_report_finding(answer, "warning", "orphans", text, remedy);
}

void rm_report_check(cJSON *answer, const char *check, const char *text, const char *remedy)
{
    cJSON *entry = report_add_entry(answer, "checks");

    cJSON_AddStringToObject(entry, "check", check);
    cJSON_AddBoolToObject(entry, "ok", remedy == NULL);
    report_add_texts(entry, text, remedy);
}

void rm_report_no_connection(cJSON *answer, const char *why, const struct rm_remedy *remedies)
{
    while (strstr(why, remedies->part) == NULL)
        remedies++;
    rm_report_check(answer, "connection", why, remedies->remedy);
}
