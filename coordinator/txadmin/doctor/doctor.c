/* doctor: prints the findings of the coordinator and the agents, each with its remedy. */
#include "coordinator/txadmin/doctor/doctor.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "coordinator/txadmin/doctor/merge.h"
#include "coordinator/txadmin/doctor/notes.h"
#include "coordinator/txadmin/list.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "libtx/shared/protocol/protocol.h"

static void print_finding(const cJSON *f)
{
    const char *level = json_is_true(f, "note") ? "note" : json_text(f, "level");

    printf("  %-8s %-25s %s\n", level, json_text(f, "check"), json_text(f, "text"));
    if (*json_text(f, "remedy") == '\0' || strcmp(level, "ok") == 0)
        return;
    printf("  %-8s %-25s → %s\n", "", "", json_text(f, "remedy"));
}

static void print_subject(const cJSON *subject, bool first)
{
    const cJSON *f;

    printf("%s%s\n", first ? "" : "\n", json_text(subject, "subject"));
    cJSON_ArrayForEach(f, json_member(subject, "findings"))
    {
        print_finding(f);
    }
}

static void print_summary(const cJSON *answer)
{
    uint64_t errors = number_of(answer, "errors"), warnings = number_of(answer, "warnings");
    const char *leader = json_text(answer, "follows");

    if (*leader != '\0')
        printf("\nResources were not checked; the leader does that: txadmin --coordinators=%s doctor\n",
               leader);
    if (errors == 0 && warnings == 0)
        printf("\nAll is well.\n");
    else
        printf("\n%s, %s.\n", count_text(errors, "error"), count_text(warnings, "warning"));
}

static cJSON *doctor_question(void)
{
    cJSON *question = request_question("doctor");

    cJSON_AddTrueToObject(question, "paged");
    cJSON_AddTrueToObject(question, "paced");
    return question;
}

static cJSON *coordinator_findings(const cJSON *answer)
{
    return json_member(cJSON_GetArrayItem(json_member(answer, "subjects"), 0), "findings");
}

static void add_count(cJSON *answer, const char *name, uint64_t n)
{
    uint64_t sum = number_of(answer, name) + n;

    cJSON_DeleteItemFromObjectCaseSensitive(answer, name);
    json_add_number(answer, name, sum);
}

/* Ignores the text, because it may contain an age. */
static bool has_finding(const cJSON *answer, const cJSON *finding)
{
    const cJSON *f;

    cJSON_ArrayForEach(f, coordinator_findings(answer))
    {
        if (strcmp(json_text(f, "check"), json_text(finding, "check")) == 0 &&
            strcmp(json_text(f, "level"), json_text(finding, "level")) == 0)
            return true;
    }
    return false;
}

/* Adds the errors that only the follower has, such as a bad keys file, to the leader's answer. */
static void add_follower_errors(cJSON *answer, const cJSON *follower)
{
    const cJSON *f;

    cJSON_ArrayForEach(f, coordinator_findings(follower))
    {
        char text[1024];
        cJSON *copy;

        if (strcmp(json_text(f, "level"), "error") != 0 || has_finding(answer, f))
            continue;
        snprintf(text, sizeof text, "at a follower: %s", json_text(f, "text"));
        copy = cJSON_Duplicate(f, true);
        cJSON_ReplaceItemInObjectCaseSensitive(copy, "text", cJSON_CreateString(text));
        cJSON_AddItemToArray(coordinator_findings(answer), copy);
        add_count(answer, "errors", 1);
    }
}

static void warn_of_unreachable_leader(cJSON *answer)
{
    cJSON *f = cJSON_CreateObject();
    char text[sizeof UNREACHABLE_LEADER_CAUSE + ADDRESS_LIMIT];

    snprintf(text, sizeof text, UNREACHABLE_LEADER_CAUSE, json_text(answer, "follows"));
    cJSON_AddStringToObject(f, "level", "warning");
    cJSON_AddStringToObject(f, "check", "leader");
    cJSON_AddStringToObject(f, "text", text);
    cJSON_AddStringToObject(f, "remedy", UNREACHABLE_LEADER_REMEDY);
    if (!cJSON_AddItemToArray(coordinator_findings(answer), f))
        cJSON_Delete(f);
    add_count(answer, "warnings", 1);
}

/* Replaces a follower's answer with the leader's, because only the leader can examine resources. Does so only
 * if the operator named several nodes, and the leader answers. */
static void prefer_leader(const struct arguments *a, cJSON **answer)
{
    struct arguments leader = *a;
    enum exit_status status;
    struct tx_error e;
    cJSON *better;

    leader.coordinators = cJSON_GetStringValue(json_member(*answer, "follows"));
    leader.json = false; /* a failure must not print a second JSON document */
    if (leader.coordinators == NULL || strchr(a->coordinators, ',') == NULL)
        return;
    status = request_try(&leader, doctor_question(), &better, &e);
    if (status == EXIT_SILENCE)
        warn_of_unreachable_leader(*answer);
    else if (status != EXIT_DONE)
        complaint_print();
    if (status != EXIT_DONE || request_check(&leader, &better) != EXIT_DONE)
        return;
    add_follower_errors(better, *answer);
    cJSON_Delete(*answer);
    *answer = better;
}

static bool advises_resolving(const cJSON *answer)
{
    const cJSON *f;

    cJSON_ArrayForEach(f, coordinator_findings(answer))
    {
        if (strcmp(json_text(f, "check"), "left by a restore") == 0)
            return true;
    }
    return false;
}

/* Has the agents scan and asks again, before doctor sends the operator to `resolve --all`. The leader remembers
 * a branch for a while after the last scan that saw it. If a request fails, the first answer stays. */
static void confirm_leftovers(const struct arguments *a, cJSON **answer)
{
    struct arguments quiet = *a;
    cJSON *newer;

    quiet.json = false;
    if (!advises_resolving(*answer) || *json_text(*answer, "follows") != '\0' ||
        request_run(&quiet, request_question("look")) != EXIT_DONE)
        return;
    if (request_ask(&quiet, doctor_question(), &newer) != EXIT_DONE)
        return;
    cJSON_Delete(*answer);
    *answer = newer;
    prefer_leader(a, answer);
}

/* Returns 0 after a failure. */
static size_t count_resources(const struct arguments *a)
{
    cJSON *question = request_question("resources"), *answer;
    struct tx_error e;
    size_t n;

    json_add_number(question, "limit", 1);
    if (request_try(a, question, &answer, &e) != EXIT_DONE)
        return 0;
    n = number_of(answer, "total");
    cJSON_Delete(answer);
    return n;
}

/* Adds the resources that did not fit into the first answer. Frees the answer if that fails. */
static enum exit_status add_further_pages(const struct arguments *a, cJSON *answer)
{
    size_t total = *json_text(answer, "next") != '\0' ? count_resources(a) : 0;
    char next[NAME_LIMIT + 1];

    snprintf(next, sizeof next, "%s", json_text(answer, "next"));
    cJSON_DeleteItemFromObjectCaseSensitive(answer, "next");
    while (*next != '\0') {
        cJSON *question = request_question("doctor_page"), *page;
        size_t n = (size_t)cJSON_GetArraySize(json_member(answer, "subjects")) - 1;
        enum exit_status status;

        progress_show("Examining resources", n, MAX(n, total));
        cJSON_AddStringToObject(question, "after", next);
        cJSON_AddTrueToObject(question, "paced");
        status = request_ask(a, question, &page);
        if (status != EXIT_DONE) {
            cJSON_Delete(answer);
            return status;
        }
        list_move_items(json_member(page, "subjects"), json_member(answer, "subjects"));
        add_count(answer, "errors", number_of(page, "errors"));
        add_count(answer, "warnings", number_of(page, "warnings"));
        snprintf(next, sizeof next, "%s", json_text(page, "next"));
        cJSON_Delete(page);
    }
    progress_end();
    return EXIT_DONE;
}

static int compare_positions(const cJSON *a, const cJSON *b)
{
    uint64_t x = number_of(a, "position"), y = number_of(b, "position");

    return (x > y) - (x < y);
}

/* Sorts the subjects by their positions, and removes those. The coordinator has none, and so stays first. */
static void restore_order(cJSON *subjects)
{
    cJSON *subject;

    if (subjects == NULL)
        return;
    DL_SORT(subjects->child, compare_positions); /* cJSON links its items as utlist does */
    cJSON_ArrayForEach(subject, subjects)
    {
        cJSON_DeleteItemFromObjectCaseSensitive(subject, "position");
    }
}

enum exit_status cmd_doctor(const struct arguments *a)
{
    cJSON *answer;
    const cJSON *subject;
    enum exit_status status = request_ask(a, doctor_question(), &answer);
    bool first = true;

    if (status != EXIT_DONE)
        return status;
    prefer_leader(a, &answer);
    confirm_leftovers(a, &answer);
    status = add_further_pages(a, answer);
    if (status != EXIT_DONE)
        return status;
    restore_order(json_member(answer, "subjects"));
    if (a->json)
        return request_print_answer(answer);
    doctor_merge_resources(json_member(answer, "subjects"));
    doctor_notes_add(a, answer);
    cJSON_ArrayForEach(subject, json_member(answer, "subjects"))
    {
        print_subject(subject, first);
        first = false;
    }
    print_summary(answer);
    status = number_of(answer, "errors") > 0 ? EXIT_FINDINGS : EXIT_DONE;
    cJSON_Delete(answer);
    return status;
}
