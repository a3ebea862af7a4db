/* forget_all: the command forget --all. */
#include <stdio.h>
#include <string.h>

#include "coordinator/txadmin/commands/commands.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/scan.h"

/* Whether every branch ended as decided, after an operator's decision or a hazard. */
static bool ended_as_decided(const cJSON *t)
{
    const char *as = strcmp(json_text(t, "verdict"), "commit") == 0 ? "heuristic commit" : "heuristic rollback";
    bool forced = strcmp(json_text(t, "origin"), "operator") == 0;
    const cJSON *branch;

    if (strcmp(json_text(t, "state"), "heuristic") != 0 || !(forced || show_is_harmless(t)))
        return false;
    cJSON_ArrayForEach(branch, json_member(t, "branches"))
    {
        const char *state = json_text(branch, "state");

        if (strcmp(state, as) != 0 && (forced || strcmp(state, "committed") != 0))
            return false;
    }
    return true;
}

/* Refuses if an agent has not answered. Its database may still have a prepared branch, which recovery would
 * roll back once the transaction is forgotten. */
static enum exit_status all_have_answered(const cJSON *fetched)
{
    const cJSON *r = cJSON_GetArrayItem(json_member(fetched, "unanswered"), 0);

    if (r == NULL)
        return EXIT_DONE;
    complain("%s may still have a branch of these transactions, and cannot be asked: %s",
             json_text(r, "resource"), json_text(r, "unanswered"));
    return EXIT_REFUSED;
}

static enum exit_status forget_transaction(const struct arguments *a, const char *id)
{
    cJSON *question = request_question("forget");

    cJSON_AddStringToObject(question, "id", id);
    return request_run(a, question);
}

static enum exit_status confirm_forgetting(const struct arguments *a, size_t n)
{
    char question[256];
    enum exit_status status;

    if (a->yes || n == 0)
        return EXIT_DONE;
    status = confirm_possible();
    snprintf(question, sizeof question,
             "This drops the records of %s whose branches all ended as decided."
             "\nApplications can no longer look up these outcomes.",
             count_text(n, "transaction"));
    return status == EXIT_DONE ? confirm(question) : status;
}

static enum exit_status print_forgotten(const struct arguments *a, size_t n)
{
    cJSON *answer;

    if (!a->json) {
        printf("Forgotten: %s.\n", count_text(n, "transaction"));
        return EXIT_DONE;
    }
    answer = cJSON_CreateObject();
    cJSON_AddTrueToObject(answer, "ok");
    cJSON_AddNumberToObject(answer, "forgotten", (double)n);
    return request_print_answer(answer);
}

static enum exit_status forget_transactions(const struct arguments *a, const cJSON *transactions)
{
    struct arguments quiet = request_for_batch(a);
    enum exit_status status = EXIT_DONE;
    size_t n = 0, total = 0;
    const cJSON *t;

    cJSON_ArrayForEach(t, transactions)
    {
        total += ended_as_decided(t);
    }
    status = confirm_forgetting(a, total);
    cJSON_ArrayForEach(t, transactions)
    {
        if (status != EXIT_DONE || !ended_as_decided(t))
            continue;
        progress_show("Forgetting", n + 1, total);
        status = forget_transaction(&quiet, json_text(t, "id"));
        n += status == EXIT_DONE;
    }
    progress_end();
    return status == EXIT_DONE ? print_forgotten(a, n) : status;
}

enum exit_status forget_all(const struct arguments *a)
{
    struct arguments quiet = request_for_batch(a);
    cJSON *fetched;
    enum exit_status status = scan_transactions(&quiet, NULL, &fetched);

    if (status != EXIT_DONE)
        return request_end_batch(a, status);
    status = all_have_answered(fetched);
    if (status == EXIT_DONE)
        status = forget_transactions(a, json_member(fetched, "transactions"));
    cJSON_Delete(fetched);
    return request_end_batch(a, status);
}
