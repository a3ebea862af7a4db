/* checks: says what the user's databases lack. Of doctor's warnings, only the one about other groups'
 * branches matters in development; the others are about failovers and separate roles. A user without a password
 * does not matter either. */
#include "coordinator/txadmin/dev/dev.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "participant/rm/report.h"

/* Points to the URL in place of the agent's settings and password file, because dev writes those from it. */
static void print_remedy(const char *remedy)
{
    const char *edit = strstr(remedy, RM_REMEDY_IN_SETTINGS);

    if (strstr(remedy, "password_file") != NULL)
        puts("  → correct the user and password in the URL, and check that the server admits this user");
    else if (edit != NULL)
        printf("  → %.*s(in the URL%s\n", (int)(edit - remedy), remedy, strchrnul(edit, ')'));
    else if (*remedy != '\0')
        printf("  → %s\n", remedy);
}

static void print_problem(const char *resource, const cJSON *problem)
{
    printf("\n%s: %s: %s\n", resource, json_text(problem, "check"), json_text(problem, "text"));
    print_remedy(json_text(problem, "remedy"));
}

/* Runs `resource test` for a resource that is down. doctor only recommends that command, but the node will be
 * gone before the user can run it. Returns whether it has printed a problem. */
static bool print_failed_checks(const struct arguments *node, const char *resource)
{
    cJSON *question = request_question("test_resource"), *answer;
    const cJSON *tested, *check;
    bool has_printed = false;

    cJSON_AddStringToObject(question, "name", resource);
    if (request_ask(node, question, &answer) != EXIT_DONE)
        return false;
    tested = json_member(cJSON_GetArrayItem(json_member(answer, "agents"), 0), "tested");
    cJSON_ArrayForEach(check, json_member(tested, "checks"))
    {
        if (json_is_true(check, "ok"))
            continue;
        print_problem(resource, check);
        has_printed = true;
    }
    cJSON_Delete(answer);
    return has_printed;
}

static void print_finding(const struct arguments *node, const char *resource, const cJSON *finding)
{
    const char *check = json_text(finding, "check");

    if (strcmp(json_text(finding, "level"), strcmp(check, "orphans") == 0 ? "warning" : "error") != 0)
        return;
    if (strcmp(check, "agent") != 0 || !print_failed_checks(node, resource))
        print_problem(resource, finding);
}

enum exit_status dev_check_databases(const struct arguments *node)
{
    const cJSON *subject, *finding;
    char scripts[PATH_MAX];
    unsigned n_ignored = 0;
    cJSON *answer;
    enum exit_status status = request_ask(node, request_question("doctor"), &answer);

    if (status != EXIT_DONE)
        return status;
    cJSON_ArrayForEach(subject, json_member(answer, "subjects"))
    {
        cJSON_ArrayForEach(finding, json_member(subject, "findings"))
        {
            if (strcmp(json_text(finding, "check"), RM_CHECK_PASSWORD) == 0)
                n_ignored++;
            else
                print_finding(node, json_text(subject, "subject"), finding);
        }
    }
    status = number_of(answer, "errors") > n_ignored ? EXIT_FINDINGS : EXIT_DONE;
    cJSON_Delete(answer);
    if (status == EXIT_FINDINGS)
        complain("correct the errors above, then run txadmin dev again. A resource's kind and settings come "
                 "from its URL, and the agent's user is the URL's. The SQL scripts are in %s; see "
                 "guide/development.md in the manual",
                 setup_find_script(".", scripts, NULL) == TX_OK ? scripts : "the source's sql/");
    return status;
}
