/* cmd_status: prints the state of one coordinator and of its group. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/txadmin.h"
#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/util/json.h"

static void print_node(const cJSON *s)
{
    printf("Coordinator   node %" PRIu64 ", %s", number_of(s, "node"), json_text(s, "role"));
    if (*json_text(s, "leader") == '\0')
        printf(" (no leader is known)");
    printf(", up %s, version %s\n", age_text(number_of(s, "uptime_ms")), json_text(s, "version"));
    printf("Group         %s\n", json_text(s, "group"));
    printf("Listens on    %s\n", json_text(s, "listen"));
    if (*json_text(s, "leader") != '\0')
        printf("Leader        %s\n", json_text(s, "leader"));
    printf("Data          %s\n", json_text(s, "data_dir"));
}

static void print_log(const cJSON *log)
{
    printf("Log           term %" PRIu64 ", applied %" PRIu64 " of %" PRIu64 ", snapshot at %" PRIu64
           ", %.1f MiB on disk\n",
           number_of(log, "term"), number_of(log, "applied_index"), number_of(log, "last_index"),
           number_of(log, "snapshot_index"), (double)number_of(log, "bytes") / (1 << 20));
}

static void print_ledger(const cJSON *ledger, const cJSON *counters)
{
    printf("Sessions      %" PRIu64 " open, %" PRIu64 " ended and kept; %" PRIu64 " opened and %" PRIu64
           " expired since it started\n",
           number_of(ledger, "open_sessions"),
           number_of(ledger, "sessions") - number_of(ledger, "open_sessions"),
           number_of(counters, "sessions_opened"), number_of(counters, "sessions_expired"));
    printf("Transactions  %" PRIu64 " in flight, %s kept; %" PRIu64 " committed, %" PRIu64 " aborted, %" PRIu64
           " recovered since it "
           "started\n",
           number_of(counters, "in_flight"), count_text(number_of(ledger, "decisions"), "decision"),
           number_of(counters, "committed"), number_of(counters, "aborted"), number_of(counters, "recovered"));
}

/* Prints the progress of all resources together. The remaining time is that of the slowest resource, and
 * missing if one makes no progress. */
static void print_recovery(const cJSON *v)
{
    uint64_t rate = number_of(v, "rate");

    if (!cJSON_IsObject(v))
        return;
    printf("Recovery      %" PRIu64 " of %" PRIu64 " resolved, %" PRIu64 " remaining", number_of(v, "resolved"),
           number_of(v, "found"), number_of(v, "remaining"));
    if (rate > 0)
        printf(", %" PRIu64 "/s", rate);
    if (cJSON_HasObjectItem(v, "left_ms"))
        printf(", about %s to go", age_text(number_of(v, "left_ms")));
    printf("\n");
}

static void print_resources(const cJSON *resources, const cJSON *ledger)
{
    /* Coordinators before 0.3.0 don't count suspects. */
    uint64_t suspects = json_number(json_member(ledger, "suspect"), number_of(ledger, "heuristic"));

    printf("Resources     %" PRIu64 ", of which %" PRIu64 " served and up\n", number_of(resources, "total"),
           number_of(resources, "up"));
    if (number_of(resources, "in_doubt") > 0)
        printf("In doubt      %" PRIu64 " prepared and not finished, the oldest for %s\n",
               number_of(resources, "in_doubt"), age_text(number_of(resources, "oldest_ms")));
    else
        printf("In doubt      no branch\n");
    print_recovery(json_member(resources, "recovery"));
    if (suspects > 0)
        printf("Heuristic     %s to review: see txadmin transactions\n", count_text(suspects, "outcome"));
}

enum exit_status cmd_status(const struct arguments *a)
{
    cJSON *s;
    enum exit_status status;

    if (a->json)
        return caller_print(a, caller_question("status"));
    status = caller_ask(a, caller_question("status"), &s);
    if (status != EXIT_DONE)
        return status;
    print_node(s);
    print_log(json_member(s, "log"));
    print_ledger(json_member(s, "ledger"), json_member(s, "counters"));
    print_resources(json_member(s, "resources"), json_member(s, "ledger"));
    if (cJSON_GetArraySize(json_member(s, "nodes")) > 1) {
        printf("\n");
        nodes_print(s);
    } else if (*json_text(s, "warning") != '\0') {
        printf("\nWarning: %s.\n", json_text(s, "warning"));
    }
    cJSON_Delete(s);
    return EXIT_DONE;
}

/* Lists the applications' sessions. */

static void add_session_row(struct table *table, const cJSON *s)
{
    bool open = strcmp(json_text(s, "state"), "open") == 0;

    table_add_number(table, number_of(s, "session"));
    table_add(table, or_dash(json_text(s, "application")));
    table_add(table, json_text(s, "state"));
    table_add(table, age_text(number_of(s, "age_ms")));
    table_add(table, open ? age_text(number_of(s, "silence_ms")) : "-");
    table_add(table, age_text(number_of(s, "session_timeout_ms")));
    table_add(table, open ? "-" : age_text(number_of(s, "ended_ms")));
    table_add_number(table, number_of(s, "decisions"));
}

enum exit_status cmd_sessions(const struct arguments *a)
{
    static const struct list list = {"sessions",
                                     ">SESSION|APPLICATION|STATE|>AGE|>SILENT|>TIMEOUT|>ENDED|>DECISIONS",
                                     add_session_row, "There are no sessions."};
    cJSON *question = caller_question("sessions");

    return list_print(a, question, &list);
}

/* Prints the findings of the coordinator and the agents, each with its remedy. */

static void print_finding(const cJSON *f)
{
    printf("  %-8s %-25s %s\n", json_text(f, "level"), json_text(f, "check"), json_text(f, "text"));
    if (*json_text(f, "remedy") == '\0' || strcmp(json_text(f, "level"), "ok") == 0)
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
    cJSON *question = caller_question("doctor");

    cJSON_AddTrueToObject(question, "paged");
    return question;
}

/* Only the leader can examine resources. So if the operator named several nodes and a follower found no error,
 * the leader's answer replaces the follower's. If the leader is silent, nothing changes. */
static void prefer_leader(const struct arguments *a, cJSON **answer)
{
    struct arguments leader = *a;
    cJSON *better;

    leader.coordinators = cJSON_GetStringValue(json_member(*answer, "follows"));
    leader.json = false; /* a failure must not print a second JSON document */
    if (leader.coordinators == NULL || strchr(a->coordinators, ',') == NULL || number_of(*answer, "errors") > 0)
        return;
    if (caller_ask(&leader, doctor_question(), &better) != EXIT_DONE)
        return;
    cJSON_Delete(*answer);
    *answer = better;
}

static bool advises_resolving(const cJSON *answer)
{
    const cJSON *f;

    cJSON_ArrayForEach(f, json_member(cJSON_GetArrayItem(json_member(answer, "subjects"), 0), "findings"))
    {
        if (strcmp(json_text(f, "check"), "left by a restore") == 0)
            return true;
    }
    return false;
}

/* The leader remembers a branch for a while after the last scan that saw it. So before doctor sends the
 * operator to `resolve --all`, it has the agents scan as that command does, and asks again. If that fails,
 * nothing changes. */
static void confirm_leftovers(const struct arguments *a, cJSON **answer)
{
    struct arguments quiet = *a;
    cJSON *newer;

    quiet.json = false;
    if (!advises_resolving(*answer) || *json_text(*answer, "follows") != '\0' ||
        caller_ask(&quiet, caller_question("look"), &newer) != EXIT_DONE)
        return;
    cJSON_Delete(newer);
    if (caller_ask(&quiet, doctor_question(), &newer) != EXIT_DONE)
        return;
    cJSON_Delete(*answer);
    *answer = newer;
    prefer_leader(a, answer);
}

static void add_page_count(cJSON *answer, const cJSON *page, const char *name)
{
    uint64_t sum = number_of(answer, name) + number_of(page, name);

    cJSON_DeleteItemFromObjectCaseSensitive(answer, name);
    json_add_number(answer, name, sum);
}

/* Adds the resources that did not fit into the first answer. Frees the answer if that fails. */
static enum exit_status add_further_pages(const struct arguments *a, cJSON *answer)
{
    char next[NAME_LIMIT + 1];

    snprintf(next, sizeof next, "%s", json_text(answer, "next"));
    cJSON_DeleteItemFromObjectCaseSensitive(answer, "next");
    while (*next != '\0') {
        cJSON *question = caller_question("doctor_page"), *page;
        enum exit_status status;

        cJSON_AddStringToObject(question, "after", next);
        status = caller_ask(a, question, &page);
        if (status != EXIT_DONE) {
            cJSON_Delete(answer);
            return status;
        }
        list_move_items(json_member(page, "subjects"), json_member(answer, "subjects"));
        add_page_count(answer, page, "errors");
        add_page_count(answer, page, "warnings");
        snprintf(next, sizeof next, "%s", json_text(page, "next"));
        cJSON_Delete(page);
    }
    return EXIT_DONE;
}

enum exit_status cmd_doctor(const struct arguments *a)
{
    cJSON *answer;
    const cJSON *subject;
    enum exit_status status = caller_ask(a, doctor_question(), &answer);
    bool first = true;

    if (status != EXIT_DONE)
        return status;
    prefer_leader(a, &answer);
    confirm_leftovers(a, &answer);
    status = add_further_pages(a, answer);
    if (status != EXIT_DONE)
        return status;
    if (a->json)
        return caller_print_answer(answer);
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
