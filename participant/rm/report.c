/* report: adds findings, checks and lock waits to the drivers' JSON answers. */
#include "participant/rm/report.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/json.h"
#include "libtx/shared/util/log.h"
#include "libtx/shared/util/utf8.h"

enum {
    REPORT_TEXT_SIZE = 2048,
    /* An answer that exceeds a message is lost. JSON needs up to six bytes for a character, so only the first
     * waits get their statement's text. */
    WAITS_WITH_TEXT = 128,
    WAITS_TEXT_SIZE = 1024,
    QUICK_KEEPALIVE_S = 20, /* a slower keepalive gets a note */
};

void rm_report_send(cJSON *answer, const char *error, rm_json_cb done, void *arg)
{
    char *json = cJSON_PrintUnformatted(answer);

    done(arg, json, json == NULL ? error : NULL);
    cJSON_free(json);
    cJSON_Delete(answer);
}

/* Findings and checks */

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

static cJSON *report_add_finding(cJSON *answer, const char *level, const char *check, const char *text,
                                 const char *remedy)
{
    cJSON *entry = report_add_entry(answer, "findings");

    cJSON_AddStringToObject(entry, "level", level);
    cJSON_AddStringToObject(entry, "check", check);
    report_add_texts(entry, text, remedy);
    return entry;
}

void rm_report_finding(cJSON *answer, const char *level, const char *check, const char *text,
                       const char *remedy)
{
    report_add_finding(answer, level, check, text, remedy);
}

void rm_report_note(cJSON *answer, const char *check, const char *text, const char *remedy)
{
    cJSON_AddTrueToObject(report_add_finding(answer, "ok", check, text, remedy), "note");
}

void rm_report_log_refusal(const char *resource, const char *why)
{
    log_line(LOG_WARN, "login_refused", "resource=%s error=\"%s\"", resource, why);
}

void rm_report_login(cJSON *answer, enum rm_outcome outcome, const char *why, const char *remedy)
{
    const cJSON *checks = json_member(answer, "checks");
    const cJSON *first = cJSON_GetArrayItem(checks != NULL ? checks : json_member(answer, "findings"), 0);
    char text[REPORT_TEXT_SIZE];

    if (outcome == RM_DONE || first == NULL ||
        (strcmp(json_text(first, "check"), "connection") == 0 && json_string(first, "remedy") != NULL))
        return;
    if (outcome == RM_FAILED) {
        utf8_format(text, sizeof text, "a new login fails, so the agent depends on its open connections: %s",
                    why);
    } else if (outcome == RM_REFUSED) {
        utf8_format(text, sizeof text, "the agent has all its connections, and its user may have no more: %s",
                    why);
    } else {
        snprintf(text, sizeof text, "a new login got no answer within %d s", RM_LOGIN_MS / 1000);
        remedy = "check the load of the server, and of any pooler or proxy in front of it";
    }
    if (checks != NULL)
        rm_report_check(answer, "login", text, outcome == RM_FAILED ? remedy : NULL);
    else
        rm_report_finding(answer, outcome == RM_FAILED ? "error" : "warning", "login", text, remedy);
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

void rm_report_foreign(cJSON *answer, const char *names, const char *cleanup, const char *statements)
{
    char text[REPORT_TEXT_SIZE], remedy[TEXT_LIMIT + 1];

    if (*names == '\0')
        return;
    snprintf(text, sizeof text, "left prepared by another program: %s", names);
    snprintf(remedy, sizeof remedy,
             "they hold locks and hold up %s. Let that program finish them, or do it by hand with %s", cleanup,
             statements);
    rm_report_finding(answer, "warning", "foreign transactions", text, remedy);
}

void rm_report_keepalive(cJSON *answer, const struct rm_keepalive *k)
{
    long long seconds = k->why_unknown == NULL ? atoll(k->seconds) : 0;
    char text[REPORT_TEXT_SIZE], remedy[REPORT_TEXT_SIZE];

    if (seconds > 0 && seconds <= QUICK_KEEPALIVE_S) {
        snprintf(
            text, sizeof text,
            "frees a lost machine's rows after %lld s. Busy rows also need net.ipv4.tcp_retries2 = 5, which "
            "the agent cannot see",
            seconds);
        rm_report_finding(answer, "ok", "keepalive", text, NULL);
        return;
    }
    if (k->why_unknown != NULL)
        snprintf(text, sizeof text,
                 "unknown, because %s. By default, a lost machine's rows stay locked for two hours",
                 k->why_unknown);
    else if (seconds > 0)
        snprintf(text, sizeof text, "a lost machine's rows stay locked for %lld s", seconds);
    else
        snprintf(text, sizeof text,
                 "unknown, because it depends on the server's kernel. By default, a "
                 "lost machine's rows stay locked for up to two hours");
    snprintf(remedy, sizeof remedy,
             "check that %s, and its machine net.ipv4.tcp_retries2 = 5. See \"Keepalive\" in "
             "operations/resources.md for "
             "the price",
             k->recipe);
    rm_report_note(answer, "keepalive", text, remedy);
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
             "this group does not finish them. If the coordinator's data directory was lost, see "
             "operations/recover.md. If that group is gone for good, see %s",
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

const char *rm_report_find_remedy(const char *why, const struct rm_remedy *remedies)
{
    while (strstr(why, remedies->part) == NULL)
        remedies++;
    return remedies->remedy;
}

static void redirect_remedies(cJSON *entries, const char *resource)
{
    char text[REPORT_TEXT_SIZE];
    cJSON *entry;

    cJSON_ArrayForEach(entry, entries)
    {
        const char *remedy = json_string(entry, "remedy");
        const char *start = remedy == NULL ? NULL : strstr(remedy, "(txadmin resource ");

        if (start == NULL)
            continue;
        snprintf(text, sizeof text,
                 "%.*s" RM_REMEDY_IN_SETTINGS "%s in the agent's settings, and restart the agent%s",
                 (int)(start - remedy), remedy, resource, start + strcspn(start, ")"));
        cJSON_SetValuestring(cJSON_GetObjectItem(entry, "remedy"), text);
    }
}

void rm_report_redirect_remedies(cJSON *answer, const char *resource)
{
    redirect_remedies(cJSON_GetObjectItem(answer, "checks"), resource);
    redirect_remedies(cJSON_GetObjectItem(answer, "findings"), resource);
}

/* Lock waits */

cJSON *rm_waits_new(const char *server)
{
    cJSON *answer = cJSON_CreateObject();

    cJSON_AddStringToObject(answer, "server", server);
    cJSON_AddArrayToObject(answer, "stamps");
    cJSON_AddArrayToObject(answer, "branches");
    cJSON_AddArrayToObject(answer, "waits");
    return answer;
}

static cJSON *waits_add_session(cJSON *answer, const char *list, uint64_t backend)
{
    cJSON *array = cJSON_GetObjectItem(answer, list), *o = array != NULL ? cJSON_CreateObject() : NULL;

    json_add_number(o, "backend", backend);
    cJSON_AddItemToArray(array, o);
    return o;
}

void rm_waits_add_stamp(cJSON *answer, uint64_t backend, uint64_t stamp)
{
    json_add_number(waits_add_session(answer, "stamps", backend), "stamp", stamp);
}

void rm_waits_add_branch(cJSON *answer, uint64_t backend, uint64_t stamp, const char *gid)
{
    cJSON *o = waits_add_session(answer, "branches", backend);

    cJSON_AddStringToObject(o, "gid", gid);
    json_add_number(o, "stamp", stamp);
}

void rm_waits_add(cJSON *answer, const char *const row[RM_WAIT_COLUMNS])
{
    cJSON *o = waits_add_session(answer, "waits", strtoull(row[RM_WAIT_BACKEND], NULL, 10));
    char query[WAITS_TEXT_SIZE] = "";

    if (cJSON_GetArraySize(cJSON_GetObjectItem(answer, "waits")) <= WAITS_WITH_TEXT)
        utf8_format(query, sizeof query, "%s", row[RM_WAIT_QUERY]);
    json_add_number(o, "statement", strtoull(row[RM_WAIT_STATEMENT], NULL, 10));
    cJSON_AddStringToObject(o, "query", query);
    cJSON_AddStringToObject(o, "holders", row[RM_WAIT_HOLDERS]);
}
